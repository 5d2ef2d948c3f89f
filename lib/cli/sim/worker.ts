/**
 * The file that piscina loads in each thread of a sweep. Each call runs one plan and returns the result.
 *
 * Larger batches would gain nothing: a call takes microseconds, a run a good part of a second. Single runs keep the
 * progress smooth, and all threads busy to the end.
 */
import { runSeedTwice } from '../../sim/internal.ts';
import type { Plan, SeedReport } from '../../simulator.ts';
import { runSeed } from '../../simulator.ts';

export interface RunResult {
  readonly report: SeedReport;
  /** The number of messages. If the plan ran twice, those of both runs. */
  readonly messages: number;
  /** The time that the thread took for them. */
  readonly busySeconds: number;
}

export interface SeedRunner {
  readonly runSeed: typeof runSeed;
  readonly runSeedTwice: typeof runSeedTwice;
}

/** The simulator. Tests use others, in which the plans fail that the test chooses. */
export const seedRunner: SeedRunner = { runSeed, runSeedTwice };

/** Runs a plan once, or twice if it is to be compared with itself. */
export default function run(
  plan: Plan,
  { runSeed, runSeedTwice }: SeedRunner = seedRunner,
): RunResult {
  const startMs = performance.now();
  const play = plan.checkReplay ? runSeedTwice : runSeed;
  const first = withoutStacks(() => play(plan));
  // The story of a failed assertion ends with its stack, and the same plan fails in the same way again.
  const again = first.violation?.checker === 'assertion' ? play(plan) : first;
  const report = again.violation === null ? first : again;
  const busySeconds = (performance.now() - startMs) / 1000;
  return { report, messages: report.messageCount * (plan.checkReplay ? 2 : 1), busySeconds };
}

/** Each failed request makes an error, and even a short stack takes longer than the request. */
function withoutStacks<T>(work: () => T): T {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return work();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}
