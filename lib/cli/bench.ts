/**
 * `ringlet bench`: runs a YCSB core workload and measures throughput and latency. This file
 * validates the options and selects the mode. The modes are implemented in `lib/bench/`.
 */

import { runComparison } from '../bench/comparison/comparison-run.ts';
import { type BenchArguments, createPlan } from '../bench/plan.ts';
import { checkReportFile } from '../bench/report/file.ts';
import { runOnce } from '../bench/single-run.ts';
import { runSlo } from '../bench/slo/run-slo.ts';
import { defaultDurationOf, readTimeline } from '../bench/timeline/events.ts';
import { runTimeline } from '../bench/timeline/timeline.ts';
import { type ExitStatus, InputError } from '../terminal/exit.ts';
import { clusterOptionsOf } from '../terminal/options.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';

/** The time that a benchmark has after Ctrl-C to print its partial results and write its report. */
const INTERRUPT_GRACE_MS = 5000;

export async function bench(given: BenchArguments, terminal: Terminal): Promise<ExitStatus> {
  const status = await runMode(given, { ...terminal, interruptGraceMs: INTERRUPT_GRACE_MS });
  terminal.signal.throwIfAborted();
  return status;
}

async function runMode(given: BenchArguments, terminal: Terminal): Promise<ExitStatus> {
  const { out } = given;
  const events = await readTimeline(given);
  const plan = await createPlan(given, terminal.output, events && defaultDurationOf(events));
  if (!given.load && given.data === undefined) {
    throw new InputError(
      '--no-load needs --data. Pass a data directory that an earlier run has loaded, for example with --load-only.',
    );
  }
  if (out !== undefined) checkReportFile(out);
  if (given.slo !== undefined) return runSlo(plan, given, given.slo, terminal);
  if (events !== null) return runTimeline(plan, events, given, terminal);
  if (given.compare !== undefined || given.against !== undefined) {
    return runComparison(plan, given, terminal);
  }
  return withCluster(clusterOptionsOf(given), terminal, (cluster) =>
    runOnce(plan, given, cluster, terminal),
  );
}
