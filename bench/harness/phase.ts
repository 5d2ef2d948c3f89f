/**
 * Runs the phases of a scenario on the engine of `ringlet bench`, and adds the figures that only
 * these benchmarks report: the CPU time of other processes, and thread wakeups.
 */
import { runPhase } from '../../lib/benchmarking/engine/run/phase.ts';
import { StoreError } from '../../lib/benchmarking/engine/targets/store.ts';
import { runOperations } from '../../lib/core/base/runner.ts';
import { isRingletError, messageOf } from '../../lib/core/errors.ts';
import { round } from '../../lib/terminal/output.ts';
import type { Measurement } from './measurement.ts';
import { startMeter } from './meter.ts';
import { timerClock } from './timer-clock.ts';
import { countWakeups } from './wakes.ts';

/** The default number of operations in flight in a closed loop. */
export const IN_FLIGHT = 256;

/**
 * The warm-up before a steady-state measurement, as a multiple of the phase's duration. Operations
 * cost up to twice as much until the JIT has compiled them, so closed-loop writes are measured both
 * immediately and after this warm-up.
 */
export const STEADY_AFTER = 3;

/** The setting that marks a measurement as taken after JIT warm-up. */
export const STEADY = { state: 'steady' } as const;

/**
 * The maximum number of operations in flight in an open loop. Further operations are queued, and
 * their wait counts as latency.
 */
const OPEN_LOOP_COUNT_MAX = 4096;

interface PhaseOptions<Operation> {
  readonly seconds: number;
  /**
   * The warm-up time before the measurement. Reads need a warm-up as long as the phase, to fill the
   * caches.
   * @default a fifth of `seconds`
   */
  readonly warmUpSeconds?: number;
  /** The number of operations in flight in a closed loop. */
  readonly inFlight?: number;
  /** The rate of an open loop, in operations per second. */
  readonly perSecond?: number;
  next(): Operation;
  perform(operation: Operation): Promise<void>;
  /**
   * Returns true if an error should be counted as a failed operation. Any other error aborts the
   * trial.
   * @default Ringlet's own errors are counted
   */
  readonly isCounted?: (error: unknown) => boolean;
  /** The IDs of other processes, such as servers, whose CPU time is included in the result. */
  readonly pids?: readonly number[];
  /** True to also count the thread wakeups of this process. */
  readonly hasWakes?: boolean;
}

/**
 * Runs the warm-up and then measures one phase. Failed operations count as errors and are excluded
 * from the throughput.
 * @throws if every operation fails
 */
export async function measurePhase<Operation>(
  options: PhaseOptions<Operation>,
): Promise<Measurement['figures']> {
  const { inFlight, perSecond, next, perform, isCounted = isRingletError } = options;
  let lastError: unknown = null;
  const fail = (error: unknown): never => {
    lastError = error;
    throw isCounted(error) ? new StoreError('FAILED', messageOf(error)) : error;
  };
  const nextTask = () => {
    const operation = next();
    return { kind: 'all', run: () => perform(operation).then(() => undefined, fail) };
  };
  const load = {
    clock: timerClock,
    clients: inFlight ?? OPEN_LOOP_COUNT_MAX,
    targetPerSecond: perSecond ?? null,
    count: Number.POSITIVE_INFINITY,
  };
  const runFor = (label: string, secondsMax: number) =>
    runPhase({ ...load, label, secondsMax }, nextTask, new AbortController().signal);
  await runFor('warm-up', options.warmUpSeconds ?? options.seconds / 5);
  const wakes = options.hasWakes === true ? countWakeups() : () => ({});
  const meter = startMeter(options.pids);
  const measured = await runFor('run', options.seconds);
  const { seconds, cpuSeconds, othersShare } = meter();
  const wakesPerSecond = wakes();
  const { operations, errors: errorCount, p50, p99, p999 } = measured.report();
  const doneCount = operations - errorCount;
  if (doneCount === 0)
    throw new Error(`All operations failed. The last error was: ${messageOf(lastError)}`);
  return {
    opsPerSecond: Math.round(doneCount / seconds),
    cpuMicros: round((cpuSeconds * 1e6) / doneCount, 1),
    ...wakesPerSecond,
    p50Ms: p50,
    p99Ms: p99,
    p999Ms: p999,
    errorCount,
    othersShare,
  };
}

/**
 * Returns a source of operations for {@link performAll} that yields the numbers `from` to `to - 1`.
 */
export function numbers(from: number, to: number): () => number | null {
  let next = from;
  return () => (next < to ? next++ : null);
}

/**
 * Performs operations with bounded concurrency until `next` returns `null`.
 * @throws the error of a failed operation
 */
export async function performAll<Operation>(
  next: () => Operation | null,
  perform: (operation: Operation) => Promise<void>,
  inFlight = IN_FLIGHT,
): Promise<void> {
  await runOperations({ clock: timerClock, clients: inFlight, next, perform });
}
