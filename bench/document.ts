/**
 * `npm run bench -- document FILE...`: writes the comparison tables of `docs/benchmark.md` from
 * the `--json` output of `npm run bench`, `npm run bench -- cost` and `npm run bench -- peers`, so
 * that no figure is copied by hand. A run may be split into parts. If several files have the same
 * figure, the last one wins.
 */
import fs from 'node:fs';
import { Command } from 'commander';
import { messageOf } from '../lib/core/errors.ts';
import { InputError } from '../lib/terminal/exit.ts';
import type { CostSummary } from './cost/parts.ts';
import { cpuTable, latencyTable } from './cost/section.ts';
import { runCommand } from './harness/command.ts';
import type { GoalCheck } from './harness/goals.ts';
import { formatFigure } from './harness/measurement.ts';
import { markdownTable, PAGE, pageFile, withBlock } from './harness/page.ts';
import type { Environment } from './harness/results.ts';

/** A goal as it appears in JSON, where `null` means that it was not measured. */
type ReportedGoal = Omit<GoalCheck, 'value'> & { readonly value: number | null };

/** The fields of a benchmark's `--json` output that this tool reads. */
interface Report extends Environment, Partial<CostSummary> {
  /** The output of `bench -- cost` does not have this field. */
  readonly goals?: readonly ReportedGoal[];
  /** The number of rounds. Only the output of `bench -- peers` has this field. */
  readonly rounds?: number;
  readonly trials?: number;
}

/** A reported goal, with the number of trials in its run. */
type Figure = ReportedGoal & { readonly trials: number | undefined };

/** A row of a table in the document. */
interface TableRow {
  readonly label: string;
  /** The unit that is appended to each number. */
  readonly unit: string;
  /** The names of the goals to show. Put throughput has two: before and after JIT warm-up. */
  readonly names: readonly string[];
}

const row = (label: string, unit: string, ...names: string[]): TableRow => ({ label, unit, names });

/** The figures that help a reader choose a store. The commands themselves print many more. */
const wanted: readonly TableRow[] = [
  row('Put latency (p50), one request in flight, durability `normal`', ' ms', 'oneInFlightMs.put'),
  row('Get latency (p50), one request in flight', ' ms', 'oneInFlightMs.get'),
  row('Time to open a new cluster of 5 nodes', ' ms', 'openMs.nodes5'),
  row('CPU usage of an idle cluster', '% of a core', 'host.restPercent'),
  row('Memory (RSS) of a process with an empty cluster', ' MB', 'host.processMegabytes'),
  row('Put throughput vs. LMDB', '× LMDB', 'ratio.lmdb.put', 'steadyRatio.lmdb.put'),
  row('`PutItem` throughput of `ringlet serve`', '× dynalite', 'ratio.dynamoHttp.put'),
  row('`GetItem` throughput of `ringlet serve`', '× dynalite', 'ratio.dynamoHttp.get'),
];

/** A generated table of the document. */
interface Block {
  readonly name: string;
  /** Returns true if a report has figures for this table. */
  isSource(report: Report): boolean;
  table(reports: readonly Report[], rows: readonly TableRow[]): string[];
}

const blocks: readonly Block[] = [
  {
    name: 'cost',
    isSource: ({ cost = {} }) => Object.keys(cost).length > 0,
    table: (reports) => cpuTable(Object.assign({}, ...reports.map(({ cost }) => cost))),
  },
  {
    name: 'latency',
    isSource: ({ latency = {} }) => Object.keys(latency).length > 0,
    table: (reports) => latencyTable(Object.assign({}, ...reports.map(({ latency }) => latency))),
  },
  {
    name: 'bench',
    isSource: ({ goals, rounds }) => goals !== undefined && rounds === undefined,
    table: goalTable,
  },
  { name: 'peers', isSource: ({ rounds }) => rounds !== undefined, table: goalTable },
];

/**
 * Returns the document with updated tables. Each table is between `<!-- measured: NAME -->` and
 * `<!-- end -->`, and stays unchanged if no report has figures for it.
 * @throws {InputError} if the document has no such block
 */
export function withFigures(
  document: string,
  reports: readonly Report[],
  rows: readonly TableRow[] = wanted,
): string {
  return blocks.reduce((text, { name, isSource, table }) => {
    const sources = reports.filter(isSource);
    if (sources.length === 0) return text;
    return withBlock(text, name, [describe(sources), '', ...table(sources, rows)]);
  }, document);
}

/** Merges the reports of one command. A later figure replaces an earlier one if it was measured. */
function figuresOf(reports: readonly Report[]): Figure[] {
  const figures = new Map<string, Figure>();
  for (const { goals = [], rounds, trials = rounds } of reports) {
    for (const goal of goals) {
      const id = `${goal.name} ${goal.state}`;
      if (goal.value !== null || !figures.has(id)) figures.set(id, { ...goal, trials });
    }
  }
  return [...figures.values()];
}

function describe(reports: readonly Report[]): string {
  const { node, cpu, cores } = reports[0]!;
  const commits = [...new Set(reports.map(({ commit }) => commit))];
  const code = `${commits.length === 1 ? 'commit' : 'commits'} ${commits.join(', ')}`;
  return `Measured at ${code} on ${cores} cores (${cpu}) with Node.js ${node}.`;
}

function goalTable(reports: readonly Report[], rows: readonly TableRow[]): string[] {
  const figures = figuresOf(reports);
  const lines = rows.flatMap(({ label, unit, names }) => {
    const own = figures.filter(({ name }) => names.includes(name));
    if (own.length === 0) return [];
    const measured = own.filter(({ value }) => value !== null);
    const results = measured.map(
      ({ value, state }) => `${formatFigure(value!)}${unit}${state ? ` (${state})` : ''}`,
    );
    const better = own[0]!.isAtLeast ? 'higher' : 'lower';
    const trials = [...new Set(measured.map((figure) => figure.trials))].join(', ');
    return [[label, results.join(', ') || 'not measured', better, trials]];
  });
  return markdownTable(['Measurement', 'Result', 'Better if', 'Trials'], lines);
}

function readReport(file: string): Report {
  const advice =
    'Pass the --json output of `npm run -s bench`, or of its `cost` or `peers` command.';
  try {
    const report = JSON.parse(fs.readFileSync(file, 'utf8')) as Report;
    // A scaled run of the standard suite has an empty list of goals.
    if (report.goals?.length !== 0 && blocks.some(({ isSource }) => isSource(report)))
      return report;
  } catch (error) {
    throw new InputError(`Cannot read ${file}: ${messageOf(error)}. ${advice}`);
  }
  throw new InputError(
    `The file ${file} has no figures for the page. ${advice} Do not use --scale, --suite macro, --durability, --in-flight or --rate for that run.`,
  );
}

if (import.meta.main) {
  await runCommand(() =>
    new Command('npm run bench -- document')
      .description(`Update the comparison tables in ${PAGE}.`)
      .argument(
        '<files...>',
        'files with the --json output of `bench`, `bench -- cost` or `bench -- peers`',
      )
      .action((files: readonly string[]) => {
        const text = withFigures(fs.readFileSync(pageFile, 'utf8'), files.map(readReport));
        fs.writeFileSync(pageFile, text);
      }),
  );
}
