/** The settings of a call in the sequencer, which add its deadline. */
import type { RequestSettings } from '../../../client/client.ts';

/** The settings of an operation that consists of several requests with one deadline. */
export interface TimedSettings extends RequestSettings {
  readonly caller: string;
  /** The deadline of the entire operation, on the monotonic clock. Only `Semaphore` extends it. */
  endMs: number;
}
