/** The description of a phase, which `phase.ts` runs. */
import type { Prng } from '../../core/base/prng.ts';
import type { EventReport } from '../../faults/player.ts';
import type { LoadCurve } from '../plan/load-curve.ts';
import type { Sample } from '../workloads/task.ts';

/** The load of a phase, and its length. */
export interface Phase {
  readonly label: string;
  /** The maximum number of operations in flight. */
  readonly clients: number;
  /** The rate of an open loop, or `null` for a closed loop. */
  readonly targetPerSecond: number | null;
  /** The rate over time, if it is not `targetPerSecond` throughout. */
  readonly curve?: LoadCurve | null;
  /** Returns the due time of the next recorded request, which is infinite after the last one. */
  recordedMs?(): number | Promise<number>;
  /** The events of a timeline, whose reports are completed during the phase. */
  readonly events?: readonly EventReport[];
  /** The time after which an operation of an open loop is late. @default no limit */
  readonly timeoutMs?: number;
  /** The source of an open loop's Poisson arrivals. Without it, they are evenly spaced. */
  readonly arrivalRandom?: Prng | null;
  /** The number of an open loop's operations that start at the same instant. @default 1 */
  readonly burstCount?: number;
  /** The maximum number of operations, which may be infinite. */
  readonly count: number;
  readonly secondsMax: number | null;
  /** The number of equal periods that the measurement reports as its `parts`. @default 1 */
  readonly partCount?: number;
  /** True if the target runs in another process, whose CPU time is not visible here. */
  readonly isRemote?: boolean;
  /** Called just before the first operation. */
  onBegin?(): void;
  onFinished?(sample: Sample): void;
}
