/** The options, the sides and the output of a benchmark that compares an application with SQLite. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { type Command, Option } from 'commander';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { bundleProgram } from '../harness/bundle.ts';
import { describeEnvironment } from '../harness/environment.ts';
import { addCheckoutOptions, type CheckoutArguments, prepareCheckouts } from './arguments.ts';
import type { Run, Side } from './compare-stage.ts';
import { Report } from './report.ts';
import { labels } from './sides.ts';

export interface ComparisonArguments extends CheckoutArguments {
  readonly trials: number;
  readonly only?: readonly string[];
  readonly container?: number;
  readonly profile?: string;
}

interface Comparison<Stage extends string> extends Pick<Run<Stage>, 'stages' | 'selected'> {
  readonly title: string;
  /** Says what a successful run has checked, if the results of the sides may differ. */
  readonly verdict?: string;
  /** The size of the workload, as the JSON output reports it. */
  readonly size: object;
  /** The directory from {@link createRoot}, which contains the input files. */
  readonly root: string;
  /** The source file of a stage's process. */
  readonly program: URL;
  runTrials(run: Run<Stage>): Promise<void>;
}

/** @param names The rows and stages that `--only` accepts. */
export function addComparisonOptions(command: Command, names: readonly string[]): Command {
  return addCheckoutOptions(command)
    .option('--trials <count>', 'number of repetitions', integer(1, 100), 3)
    .addOption(new Option('--only <names...>', 'the rows or stages to run').choices(names))
    .option('--container <MiB>', 'simulate a container of this size', integer(1, 2 ** 20))
    .option('--profile <dir>', 'write a CPU profile of each row and thread of this checkout');
}

/** Creates a temporary directory, which is removed when the process exits. */
export function createRoot(name: string): string {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), `ringlet-${name}-`));
  process.on('exit', () => fs.rmSync(root, { recursive: true, force: true }));
  return root;
}

export async function runComparison<Stage extends string>(
  comparison: Comparison<Stage>,
  given: ComparisonArguments,
  signal: AbortSignal,
): Promise<void> {
  const { root, stages, selected } = comparison;
  const { trials, container: containerMiB } = given;
  const output = createOutput(given.json ?? false);
  const environment = describeEnvironment();
  if (given.profile !== undefined) fs.mkdirSync(given.profile, { recursive: true });
  output.say(comparison.title);
  const sides = await prepareSides(given, root, signal);
  const program = await bundleProgram(comparison.program, root);
  const report = new Report();
  const onProgress = output.remark;
  try {
    await comparison.runTrials({
      program,
      sides,
      stages,
      selected,
      trials,
      report,
      signal,
      onProgress,
    });
  } finally {
    // A late failure or an interrupt does not discard the figures of the finished stages.
    const print = output.isJson ? output.remark : output.say;
    for (const line of report.format(sides.map(({ label }) => label))) print(line);
  }
  const limit = containerMiB === undefined ? '' : `, with a limit of ${containerMiB} MiB`;
  output.say(`\nRinglet's highest memory usage was ${Math.ceil(report.peakMiB)} MiB${limit}.`);
  output.say(comparison.verdict ?? 'All sides returned the same results.');
  output.result({ ...environment, ...comparison.size, containerMiB, ...report.figures });
}

async function prepareSides(
  given: ComparisonArguments,
  root: string,
  signal: AbortSignal,
): Promise<Side[]> {
  const checkouts = [[labels.sqlite, null] as const, ...(await prepareCheckouts(given, signal))];
  return checkouts.map(([label, checkout], index) => ({
    label,
    checkout,
    workloadDir: root,
    sideDir: path.join(root, `side-${index}`),
    profileDir: label === labels.own ? given.profile : undefined,
    options: given.options,
    containerMiB: given.container ?? 0,
    scale: given.scale,
    sqliteUrl: import.meta.resolve('better-sqlite3'),
  }));
}
