/** The default mode of `ringlet bench`, which loads the records, warms up and measures one run. */
import { resolve } from 'node:path';
import type { Cluster } from '../index.ts';
import { ExitStatus } from '../terminal/exit.ts';
import { clusterLine, replicationText } from '../terminal/options.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { figuresOf } from './comparison/figures.ts';
import { drawReport } from './comparison/report.ts';
import {
  type BenchArguments,
  type BenchPlan,
  describeLength,
  quorumsOf,
  settingsOf,
} from './plan.ts';
import { writeReportFile } from './report/file.ts';
import { noticesOf } from './report/notices.ts';
import { announce, describeCpu, hasFailedEntirely, printPhases } from './report/summary.ts';
import { runLoad, runTransactions, runWarmup } from './run/phase.ts';
import { ringletTarget } from './targets/ringlet.ts';
import { storeOf } from './targets/store.ts';
import { CoreWorkload } from './workload/core-workload.ts';

export async function runOnce(
  plan: BenchPlan,
  given: BenchArguments,
  cluster: Cluster,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { config } = cluster;
  const { output, signal } = terminal;
  const hasRun = given.loadOnly !== true;
  const store = storeOf(cluster, plan);
  const source = new CoreWorkload(plan.workload, config.seed);
  const quorums = quorumsOf(plan, config.replication);
  announce(plan, clusterLine(config, quorums), output, hasRun ? describeLength(plan) : null);
  const load = given.load ? await runLoad(plan, source, store, terminal) : null;
  const warmup = hasRun && !signal.aborted ? await runWarmup(plan, source, store, terminal) : null;
  const run =
    hasRun && !signal.aborted ? await runTransactions(plan, source, store, terminal) : null;

  const notices = noticesOf(run, plan.warmupSeconds, signal.aborted);
  const cpu = run === null ? null : describeCpu(plan, run);
  printPhases(load, run, output);
  if (cpu !== null) output.say(`\nCPU time  ${cpu}`);
  for (const { message } of notices) output.say(`\n${message}`);
  const settings = settingsOf(plan, config);
  output.result({ ...run, load, warmup, notices, workload: plan.name, settings });
  if (run !== null && run.operations > 0 && given.out !== undefined) {
    const measure = plan.targetPerSecond === null ? 'opsPerSecond' : 'p50';
    const page = drawReport({
      plan,
      config,
      measure,
      settings: figuresOf(
        [ringletTarget(cluster, plan, replicationText(quorums))],
        [[run]],
        measure,
      ),
      rounds: '',
      problems: notices.map(({ message }) => message),
      conditions: [
        ['Run', describeLength(plan)],
        ['CPU time', cpu ?? 'unknown'],
      ],
    });
    writeReportFile(given.out, page);
    output.say(`report  ${resolve(given.out)}`);
  }
  const hasFailed = (load?.errors ?? 0) > 0 || (run !== null && hasFailedEntirely(run));
  return hasFailed ? ExitStatus.Failed : ExitStatus.Ok;
}
