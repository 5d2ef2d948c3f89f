/** A loop describes the load of a phase. All times count from the start of the phase. */

import type { Sample } from '../workloads/task.ts';
import type { Measurement } from './measurement.ts';

export interface Loop {
  /** Returns the due time of the next operation. Only an open loop has this method. */
  dueMs?(index: number): number | Promise<number>;
  /** Called when a client is ready for its next operation. Returns false if the phase is over. */
  mayStart(client: number, elapsedMs: number, startedCount: number, inFlightCount: number): boolean;
  /** Returns the progress of the phase from 0 to 1, and the time at which a new part would begin. */
  partTimeOf(elapsedMs: number, startedCount: number): [progress: number, ms: number];
  onFinished?(sample: Sample, elapsedMs: number): void;
  /** Adds the loop's findings to the measurement of the phase. */
  finish(total: Measurement, startedCount: number, interruptedMs: number | null): void;
}
