/**
 * The worker file that Piscina loads in each thread of a sweep. Each call runs one plan and returns
 * its result.
 *
 * Batching plans would gain nothing, because a call takes microseconds and a run takes a large
 * fraction of a second. Single runs keep the progress bar smooth and all threads busy until the
 * end.
 */

import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { BULK_CHECKER } from '../bulk/play-workload.ts';
import { runBulkSeed } from '../bulk/run-bulk-seed.ts';
import { runSeedTwice } from '../swarm/determinism.ts';
import type { RunHooks, SeedReport } from '../swarm/run-seed.ts';
import { runSeed } from '../swarm/run-seed.ts';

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
  readonly runBulkSeed: typeof runBulkSeed;
}

/** The real simulator. Tests substitute a runner in which chosen plans fail. */
export const seedRunner: SeedRunner = { runSeed, runSeedTwice, runBulkSeed };

/** Runs a plan once, or twice if the plan asks for a determinism check. */
export default async function run(plan: Plan, engine: SeedRunner = seedRunner): Promise<RunResult> {
  const { runSeed, runSeedTwice } = engine;
  const startMs = performance.now();
  const play = plan.checkReplay ? runSeedTwice : runSeed;
  const first = withoutStacks(() => play(plan));
  // The timeline of a failed assertion should end with its stack trace, so the plan is run again
  // with stack traces enabled. It fails in the same way, because runs are deterministic.
  const again = first.violation?.checker === 'assertion' ? play(plan) : first;
  const report = again.violation === null ? first : again;
  const busySeconds = (performance.now() - startMs) / 1000;
  const messages = report.messageCount * (plan.checkReplay ? 2 : 1);
  return { report: await withBulkRun(report, engine), messages, busySeconds };
}

/**
 * Follows a run that passed with the bulk run of its plan, and adds the violation and the coverage
 * counters of the bulk run to its report. All other fields describe only the first run.
 */
export async function withBulkRun(
  report: SeedReport,
  { runBulkSeed }: SeedRunner,
  hooks: RunHooks = {},
): Promise<SeedReport> {
  const { plan } = report;
  if (report.violation !== null) return report;
  const bulk = await runBulkSeed(plan, hooks);
  let { violation } = bulk;
  if (plan.checkReplay && (await runBulkSeed(plan)).fingerprint !== bulk.fingerprint) {
    const message = 'two bulk runs of the same plan diverged';
    violation ??= { checker: BULK_CHECKER, message, step: 0, timeMs: 0, story: [] };
  }
  return { ...report, violation, sometimes: { ...report.sometimes, ...bulk.sometimes } };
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
