/**
 * The worker file that Piscina loads in each thread of a sweep. Each call runs one plan and returns
 * its result.
 *
 * Batching plans would gain nothing, because a call takes microseconds and a run takes a large
 * fraction of a second. Single runs keep the progress bar smooth and all threads busy until the
 * end.
 */
import { runSeedTwice } from '../../sim/internal.ts';
import type { Plan, SeedReport } from '../../simulator.ts';
import { runSeed } from '../../simulator.ts';

export interface RunResult {
  readonly report: SeedReport;
  /** The number of simulated messages, including those of the second run if the plan ran twice. */
  readonly messages: number;
  /** The time that the thread spent running the plan. */
  readonly busySeconds: number;
}

export interface SeedRunner {
  readonly runSeed: typeof runSeed;
  readonly runSeedTwice: typeof runSeedTwice;
}

/** The real simulator. Tests substitute a runner in which chosen plans fail. */
export const seedRunner: SeedRunner = { runSeed, runSeedTwice };

/** Runs a plan once, or twice if the plan asks for a determinism check. */
export default function run(
  plan: Plan,
  { runSeed, runSeedTwice }: SeedRunner = seedRunner,
): RunResult {
  const startMs = performance.now();
  const play = plan.checkReplay ? runSeedTwice : runSeed;
  const first = withoutStacks(() => play(plan));
  // The timeline of a failed assertion should end with its stack trace, so the plan is run again
  // with stack traces enabled. It fails in the same way, because runs are deterministic.
  const again = first.violation?.checker === 'assertion' ? play(plan) : first;
  const report = again.violation === null ? first : again;
  const busySeconds = (performance.now() - startMs) / 1000;
  return { report, messages: report.messageCount * (plan.checkReplay ? 2 : 1), busySeconds };
}

/**
 * Runs `work` with stack traces disabled. Each failed request creates an error, and capturing even
 * a short stack takes longer than simulating the request.
 */
function withoutStacks<T>(work: () => T): T {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return work();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}
