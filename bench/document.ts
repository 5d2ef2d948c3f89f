/**
 * `npm run bench -- document PATH...`: writes the tables and the chart of `docs/results.md` from the
 * saved results of `npm run bench -- ycsb` and `npm run bench -- cost`.
 *
 * Invariant: all figures of the page come from one commit and one machine. Every block is therefore
 * rewritten, even one that has no results.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { Command } from 'commander';
import { messageOf } from '../lib/core/errors.ts';
import { asInput, InputError } from '../lib/terminal/exit.ts';
import { plural } from '../lib/terminal/output.ts';
import { cpuTable } from './cost/section.ts';
import type { CostSummary } from './cost/summary.ts';
import { runCommand } from './harness/command.ts';
import type { Environment } from './harness/environment.ts';
import { PAGE, pageFile, RUN_COUNT_MIN, withBlock } from './harness/page.ts';
import { fullSize, type PartName } from './ycsb/catalog.ts';
import { type Header, runsOf } from './ycsb/runs.ts';
import { CHART_PATH, drawFaults, sections } from './ycsb/section.ts';

/** A run of the YCSB benchmark, or the `--json` output of the cost benchmark. */
type Report = Environment & Partial<Header> & Partial<CostSummary>;

const NOT_MEASURED = ['This table has not been measured at this commit.'];
const ADVICE =
  'Pass the --results directory of `npm run bench -- ycsb`, or the output of `npm run -s bench -- cost --json`.';

function sourceOf({ commit, cores, cpu, node }: Environment): string {
  return `commit ${commit} on ${plural(cores, 'core')} (${cpu}) with Node.js ${node}`;
}

/** @throws {InputError} if the reports differ in commit or machine, or a part's runs in settings */
export function checkSameSource(reports: readonly Report[]): void {
  const sources = [...new Set(reports.map(sourceOf))];
  const advice = 'Measure again with a new --results directory.';
  if (sources.length > 1)
    throw new InputError(`Cannot mix the results of ${sources.join(' and of ')}. ${advice}`);
  for (const { part, settings } of reports) {
    if (part !== undefined && !isDeepStrictEqual(settings, runsOf(reports, part)[0]!.settings))
      throw new InputError(`Cannot mix runs of "${part}" that have different settings. ${advice}`);
  }
}

/** @throws {InputError} if a result has too few runs, a smoke size or no exact commit */
export function checkPublishable(reports: readonly Report[]): void {
  const checkCount = (name: string, count: number) => {
    if (count >= RUN_COUNT_MIN) return;
    throw new InputError(
      `"${name}" has ${plural(count, 'run')}, but the page needs ${RUN_COUNT_MIN}. Measure more runs.`,
    );
  };
  for (const { commit, part, settings = fullSize, cost = {} } of reports) {
    if (!/^[\da-f]+$/.test(commit))
      throw new InputError('The results are from uncommitted code. Commit it, and measure again.');
    if (settings.records !== fullSize.records)
      throw new InputError('The results are from a smoke test. Measure again without --smoke.');
    if (part !== undefined) checkCount(part, runsOf(reports, part).length);
    for (const [name, { trials }] of Object.entries(cost)) checkCount(name, trials);
  }
}

/**
 * Returns the document with all of its generated blocks replaced.
 * @throws {InputError} if a block is missing, or the reports cannot be combined
 */
export function withFigures(document: string, reports: readonly Report[]): string {
  checkSameSource(reports);
  let text = withBlock(document, 'source', [
    `Unless a section says otherwise, figures were measured at ${sourceOf(reports[0]!)}.`,
  ]);
  for (const [part, section] of Object.entries(sections)) {
    const runs = runsOf(reports, part as PartName);
    text = withBlock(text, part, runs.length > 0 ? section(runs) : NOT_MEASURED);
  }
  const cost: CostSummary['cost'] = Object.assign({}, ...reports.map((report) => report.cost));
  return withBlock(text, 'cost', Object.keys(cost).length > 0 ? cpuTable(cost) : NOT_MEASURED);
}

export function readPage(file: string): string {
  return asInput(`Cannot read ${file}`, () => fs.readFileSync(file, 'utf8'));
}

/** Updates a page, and the chart that it links to. */
export function writePage(file: string, reports: readonly Report[]): void {
  fs.writeFileSync(file, withFigures(readPage(file), reports));
  const runs = runsOf(reports, 'faults');
  if (runs.length === 0) return;
  const chartFile = path.join(path.dirname(file), CHART_PATH);
  fs.mkdirSync(path.dirname(chartFile), { recursive: true });
  fs.writeFileSync(chartFile, drawFaults(runs));
}

/** Reads the given files, and the JSON files in the given directories. */
export function readReports(paths: readonly string[]): Report[] {
  const files = paths.flatMap((given) => {
    if (!fs.statSync(given, { throwIfNoEntry: false })?.isDirectory()) return path.resolve(given);
    return fs
      .readdirSync(given)
      .filter((name) => name.endsWith('.json'))
      .map((name) => path.resolve(given, name));
  });
  return [...new Set(files)].map(readReport);
}

function readReport(file: string): Report {
  try {
    const report = JSON.parse(fs.readFileSync(file, 'utf8')) as Report;
    if ((report.part ?? report.cost) !== undefined) return report;
  } catch (error) {
    throw new InputError(`Cannot read ${file}: ${messageOf(error)}. ${ADVICE}`);
  }
  throw new InputError(
    `The file ${file} has no figures for the page. ${ADVICE} Do not use --scale, --durability, --in-flight or --rate for that run.`,
  );
}

if (import.meta.main) {
  await runCommand(() =>
    new Command('npm run bench -- document')
      .description(`Replace all figures in ${PAGE} with saved results.`)
      .argument('<paths...>', 'files or directories with results of `ycsb` and `cost`')
      .action((paths: readonly string[]) => {
        const reports = readReports(paths);
        if (reports.length === 0) throw new InputError(`There are no results. ${ADVICE}`);
        checkPublishable(reports);
        writePage(pageFile, reports);
      }),
  );
}
