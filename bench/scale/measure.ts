/** Measures the time, CPU time and I/O of this process during one phase of the scale benchmark. */
import { setTimeout as sleep } from 'node:timers/promises';
import { generateLoad, type Perform } from '../cost/load.ts';
import { measure } from './process-cost.ts';

export type Figures = Readonly<Record<string, number>>;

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

/** Waits until the process has been idle for three consecutive intervals. */
export async function untilIdle(intervalMs: number): Promise<void> {
  for (let idleCount = 0; idleCount < 3; idleCount++) {
    const { readMB, writtenMB, seconds } = await measure(() => sleep(intervalMs));
    if ((readMB + writtenMB) / seconds > IDLE_MB_PER_SECOND) idleCount = -1;
  }
}
