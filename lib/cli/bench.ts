/**
 * `ringlet bench`: runs a YCSB core workload and measures throughput and latency. This file
 * validates the options and selects the mode. The modes are implemented in `lib/cli/bench/`.
 */

import { resolve } from 'node:path';
import type { Cluster } from '../index.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { clusterLine, clusterOptionsOf } from '../terminal/options.ts';
import { formatTable, type Output, plural } from '../terminal/output.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import { measureInRounds, ROUND_COUNT } from './bench/comparison.ts';
import { figuresOf, type Measure } from './bench/figures.ts';
import { type BenchArguments, type BenchPlan, createPlan, settingsOf } from './bench/plan.ts';
import { commandOf, drawReport, type Report } from './bench/report.ts';
import { checkReportFile, writeReportFile } from './bench/report-file.ts';
import { runOnce } from './bench/single-run.ts';
import { runSlo } from './bench/slo/run-slo.ts';
import { announce, hasFailedEntirely } from './bench/summary.ts';
import { notesOf, tablesOf } from './bench/tables.ts';
import { defaultDurationOf, readTimeline } from './bench/timeline/events.ts';
import { runTimeline } from './bench/timeline/timeline.ts';

/** The time that a benchmark has after Ctrl-C to print its partial results and write its report. */
const INTERRUPT_GRACE_MS = 5000;

export async function bench(given: BenchArguments, terminal: Terminal): Promise<ExitStatus> {
  const status = await runMode(given, { ...terminal, interruptGraceMs: INTERRUPT_GRACE_MS });
  terminal.signal.throwIfAborted();
  return status;
}

async function runMode(given: BenchArguments, terminal: Terminal): Promise<ExitStatus> {
  const { compare, out } = given;
  if (compare?.length === 1) {
    throw new InputError(
      '--compare needs at least two settings, such as "3,1,1 3,2,2". To benchmark a single setting, use --replication.',
    );
  }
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
  return withCluster(clusterOptionsOf(given), terminal, (cluster) =>
    compare === undefined
      ? runOnce(plan, given, cluster, terminal)
      : runComparison(plan, { ...given, compare }, cluster, terminal),
  );
}

async function runComparison(
  plan: BenchPlan,
  given: BenchArguments & Required<Pick<BenchArguments, 'compare'>>,
  cluster: Cluster,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { config } = cluster;
  const { output } = terminal;
  const { compare } = given;
  const tooGreat = compare.find(({ n }) => n > config.nodes.length);
  if (tooGreat !== undefined) {
    throw new InputError(
      `--compare has a setting with N=${tooGreat.n}, but the cluster has only ${plural(config.nodes.length, 'node')}. Lower N or raise --nodes.`,
    );
  }
  announce(plan, clusterLine(config, null), output);
  const measured = await measureInRounds(plan, compare, cluster, !given.load, terminal);
  const measure = measureOf(plan);
  const settings = figuresOf(compare, measured, measure);
  if (terminal.signal.aborted) output.say('The run was interrupted, so these results are partial.');
  output.say(`Median of ${ROUND_COUNT} rounds, with the interquartile range in parentheses.`);
  output.say('Each setting is compared with the first.');
  output.say();
  for (const table of tablesOf(settings, measure)) {
    const rows = table.map((row) =>
      row.map(({ text, remark }) => (remark === '' ? text : `${text} (${remark})`)),
    );
    for (const line of formatTable(rows)) output.say(line);
    output.say();
  }
  for (const note of notesOf(settings)) output.say(note);
  output.result({
    comparison: settings,
    rounds: ROUND_COUNT,
    workload: plan.name,
    settings: { ...settingsOf(plan, config), replication: undefined },
    command: commandOf({ plan, config, settings }).join(' '),
  });
  if (given.out !== undefined) {
    const rounds = ` per setting, in ${ROUND_COUNT} interleaved rounds after one warm-up round`;
    writeReport(given.out, { plan, config, measure, settings, rounds }, output);
  }
  return settings.some(hasFailedEntirely) ? ExitStatus.Failed : ExitStatus.Ok;
}

function measureOf({ targetPerSecond }: BenchPlan): Measure {
  return targetPerSecond === null ? 'opsPerSecond' : 'p50';
}

function writeReport(file: string, report: Report, output: Output): void {
  writeReportFile(file, drawReport(report));
  output.say(`report  ${resolve(file)}`);
}
