/**
 * Runs operations in a closed or an open loop for some seconds and measures them, after a time to warm up. In an open loop
 * latency counts from the intended start.
 */
import { setTimeout } from 'node:timers/promises';
import { runOperations } from '../../lib/core/base/runner.ts';
import type { Timing } from '../../lib/core/base/time.ts';
import { isRingletError, messageOf } from '../../lib/core/errors.ts';
import { Latencies } from '../../lib/terminal/latencies.ts';
import { round } from '../../lib/terminal/output.ts';
import type { Measurement } from './measurement.ts';
import { startMeter } from './meter.ts';
import { countWakes } from './wakes.ts';

/**
 * A clock that uses timers only. An open loop is late by up to a millisecond, which counts as latency. The clock of
 * `ringlet bench` is more exact, but it keeps a core busy that the nodes could use.
 */
export const timerClock: Timing = {
  get nowMs() {
    return performance.now();
  },
  async sleep(durationMs) {
    if (durationMs > 0) await setTimeout(Math.ceil(durationMs));
  },
};

/** The default number of operations under way in a closed loop. */
export const IN_FLIGHT = 256;

/**
 * A process costs up to twice as much in its first seconds, while Node.js compiles it. So closed loops of writes are
 * measured at once and again after this many times their duration.
 */
export const STEADY_AFTER = 3;

/** The setting of measurements in a process that has warmed up. */
export const STEADY = { state: 'steady' } as const;

/** The greatest number of operations under way in an open loop. Further ones wait, which counts as latency. */
export const OPEN_LOOP_COUNT_MAX = 4096;

interface PhaseOptions<Operation> {
  readonly seconds: number;
  /** The time before that to warm up. Reads need the full time again, to fill caches. @default a fifth of `seconds` */
  readonly warmUpSeconds?: number;
  /** The number of operations under way in a closed loop. */
  readonly inFlight?: number;
  /** The rate of an open loop, in operations per second. */
  readonly perSecond?: number;
  next(): Operation;
  perform(operation: Operation): Promise<void>;
  /** True for errors that are counted. Others end the trial. @default Ringlet's own errors are counted */
  readonly isCounted?: (error: unknown) => boolean;
  /** Other processes whose processor time counts too, such as servers. */
  readonly pids?: readonly number[];
  /** Also count how often the threads of this process wake. */
  readonly hasWakes?: boolean;
}

/**
 * Warms up and measures. Failed operations count as errors, and not towards the rate.
 *
 * @throws if every operation fails
 */
export async function measurePhase<Operation>(
  options: PhaseOptions<Operation>,
): Promise<Measurement['figures']> {
  await runFor(options.warmUpSeconds ?? options.seconds / 5, options);
  const wakes = options.hasWakes === true ? countWakes() : () => ({});
  const meter = startMeter(options.pids);
  const { latencies, errorCount, lastError } = await runFor(options.seconds, options);
  const { seconds, cpuSeconds, othersShare } = meter();
  const wakesPerSecond = wakes();
  const { operations, p50, p99, p999 } = latencies.total(seconds);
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

async function runFor<Operation>(
  seconds: number,
  options: PhaseOptions<Operation>,
): Promise<{ latencies: Latencies; errorCount: number; lastError: unknown }> {
  const { inFlight, perSecond, next, perform, isCounted = isRingletError } = options;
  const latencies = new Latencies();
  let errorCount = 0;
  let lastError: unknown = null;
  const endMs = performance.now() + seconds * 1000;
  await runOperations<Operation>({
    clock: timerClock,
    clients: inFlight ?? OPEN_LOOP_COUNT_MAX,
    targetPerSecond: perSecond ?? null,
    next,
    perform,
    finish: (_, latencyMs, error) => {
      latencies.record('', latencyMs, null);
      if (error === null) return;
      if (!isCounted(error)) throw error;
      errorCount++;
      lastError = error;
    },
    isStopped: () => performance.now() >= endMs,
  });
  return { latencies, errorCount, lastError };
}

/** The numbers from `from` up to `to - 1` as operations, for {@link performAll}. */
export function numbers(from: number, to: number): () => number | null {
  let next = from;
  return () => (next < to ? next++ : null);
}

/** Carries out all operations, several at a time. @throws what one of them fails with */
export async function performAll<Operation>(
  next: () => Operation | null,
  perform: (operation: Operation) => Promise<void>,
  inFlight = IN_FLIGHT,
): Promise<void> {
  await runOperations({ clock: timerClock, clients: inFlight, next, perform });
}
