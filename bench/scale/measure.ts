/** Measures the time, CPU time and I/O of this process during one phase of the scale benchmark. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Latencies } from '../../lib/terminal/latencies.ts';
import { generateLoad, type Perform } from '../cost/load.ts';
import { runDuring } from '../harness/phase.ts';
import { measure } from './process-cost.ts';

export type Figures = Readonly<Record<string, number>>;

export type OnLatency = (latencyMs: number, hasFailed: boolean) => void;

/** The rate of the open loop that runs during faults. */
export const OPEN_LOOP_PER_SECOND = 1000;

/** The time by which a timer of Node.js can be late on an idle thread. */
const TIMER_RESOLUTION_MS = 1;

/** A process counts as idle while it reads and writes less than this. */
const IDLE_MB_PER_SECOND = 5;

/** Runs a closed loop, and returns its rate and the cost of each operation. */
export async function measureLoop(
  count: number,
  inFlight: number,
  perform: Perform,
): Promise<Figures> {
  const used = await measure(() => generateLoad({ first: 0, count, inFlight }, perform));
  return {
    perSecond: count / used.seconds,
    cpuMicros: (1e6 * used.cpuSeconds) / count,
    readKB: (1000 * used.readMB) / count,
    writtenKB: (1000 * used.writtenMB) / count,
  };
}

/**
 * Runs an open loop until `event` has finished, and returns its latencies and the total cost.
 *
 * A latency counts from the operation's actual start, but at the latest from 1 ms after its scheduled
 * start. It thus excludes the timer's inaccuracy, and includes the stalls of this thread.
 */
export async function measureDuring(
  event: () => Promise<unknown>,
  perform: Perform,
  onLatency?: OnLatency,
): Promise<Figures> {
  const latencies = new Latencies();
  let next = 0;
  const used = await measure(() =>
    runDuring(event, {
      targetPerSecond: OPEN_LOOP_PER_SECOND,
      next: () => ({ index: next++, startMs: performance.now() }),
      perform: async ({ index }) => perform(index),
      finish: ({ startMs }, sinceScheduledMs, error) => {
        const sinceStartMs = performance.now() - startMs;
        const latencyMs = Math.max(sinceStartMs, sinceScheduledMs - TIMER_RESOLUTION_MS);
        latencies.record('all', latencyMs, error);
        onLatency?.(latencyMs, error !== null);
      },
    }),
  );
  const { p50, p99, p999, errors } = latencies.total(used.seconds);
  return { ...used, p50Ms: p50, p99Ms: p99, p999Ms: p999, errors };
}

/** Waits until the process has been idle for three consecutive intervals. */
export async function untilIdle(intervalMs: number): Promise<void> {
  for (let idleCount = 0; idleCount < 3; idleCount++) {
    const { readMB, writtenMB, seconds } = await measure(() => sleep(intervalMs));
    if ((readMB + writtenMB) / seconds > IDLE_MB_PER_SECOND) idleCount = -1;
  }
}
