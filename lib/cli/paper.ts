/**
 * `ringlet paper`: reproduces an experiment from the Dynamo paper, prints a table, and writes a CSV
 * file and a chart.
 */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { drawChart } from '../benchmarking/charts/line-chart.ts';
import type { Experiment, ExperimentReport } from '../benchmarking/paper/experiment.ts';
import { quote } from '../core/errors.ts';
import { asInput, ExitStatus } from '../terminal/exit.ts';
import { formatCsv } from '../terminal/input/csv.ts';
import { formatTable } from '../terminal/output.ts';
import { writeOutputFile } from '../terminal/output-file.ts';
import { showProgress } from '../terminal/progress.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

/** The options of `ringlet paper`, as parsed by Commander. */
export interface PaperArguments {
  /** The output directory, which is created if it does not exist. */
  readonly out: string;
  readonly seed: number;
  readonly json?: boolean;
}

export async function paper(
  experiment: Experiment,
  { out, seed }: PaperArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  // The output directory is created first, so that a bad path does not waste a minute-long
  // experiment.
  const advice = 'Pass a writable directory with --out.';
  asInput(`Cannot write to ${quote(out)}`, () => mkdirSync(out, { recursive: true }), advice);
  const report = await runExperiment(experiment, seed, signal);
  const files = {
    csv: resolve(out, `${experiment.name}.csv`),
    svg: resolve(out, `${experiment.name}.svg`),
  };
  writeOutputFile(files.csv, formatCsv(report.csv ?? report.table), { advice, isPublic: true });
  writeOutputFile(files.svg, drawChart({ ...report.chart, panels: [report.chart] }), {
    advice,
    isPublic: true,
  });

  const { table, chart, notes = [], result, deviations } = report;
  const { expected } = experiment;
  output.say(`${chart.title}, seed ${seed}`);
  output.say();
  for (const line of formatTable(table)) output.say(line);
  output.say();
  for (const note of notes) output.say(note);
  if (notes.length > 0) output.say();
  output.say(`table  ${files.csv}`);
  output.say(`chart  ${files.svg}`);
  output.say();
  for (const deviation of deviations) output.say(deviation);
  output.say(`The result is ${deviations.length === 0 ? '' : 'not '}${expected}.`);
  output.result({ experiment: experiment.name, seed, ...result, deviations, files });
  return deviations.length === 0 ? ExitStatus.Ok : ExitStatus.Failed;
}

async function runExperiment(
  { name, run }: Experiment,
  seed: number,
  signal: AbortSignal,
): Promise<ExperimentReport> {
  let percent = 0;
  const onProgress = (fraction: number) => {
    percent = Math.floor(100 * fraction);
  };
  using _progress = showProgress(name, 100, () => percent);
  return await run({ seed, signal, onProgress });
}
