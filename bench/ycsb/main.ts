/**
 * The benchmark `npm run bench -- ycsb`. It runs YCSB workloads on Ringlet, SQLite, Redis and etcd,
 * and a timeline in which a node fails. A complete run rewrites the results in `docs/benchmark.md`.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { timelineChartOf } from '../../lib/bench/timeline/chart.ts';
import { drawChart } from '../../lib/charts/line-chart.ts';
import { messageOf } from '../../lib/core/errors.ts';
import { InputError } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { positive, runCommand } from '../harness/command.ts';
import type { Measurement } from '../harness/measurement.ts';
import { PAGE, pageFile, withBlock } from '../harness/page.ts';
import { describeEnvironment } from '../harness/results.ts';
import { runTrial } from '../harness/trial.ts';
import { findAbsent } from '../peers/presence.ts';
import {
  fullSize,
  type Size,
  type StoreName,
  smokeSize,
  stores,
  type WorkloadName,
  workloads,
} from './catalog.ts';
import { measureFailure } from './failure.ts';
import { CHART_PATH, CHART_TITLE, comparisonSection, failureSection } from './section.ts';

interface YcsbArguments extends Partial<Pick<Size, 'runs' | 'warmup' | 'duration'>> {
  readonly workloads?: readonly WorkloadName[];
  readonly stores?: readonly StoreName[];
  readonly smoke?: boolean;
  readonly page?: string;
}

const BLOCK = 'ycsb';

const help = `
The results are printed as Markdown. A complete run also writes them to
${PAGE}, with a chart of the node failure. A run is not complete if
it uses --workloads, --stores or --smoke, has fewer than ${fullSize.runs} runs, or skips a
store. --workloads and --stores also leave out the node failure.

The command starts its own Redis and etcd servers on the loopback interface, and
stops them afterward. It looks for them on the PATH. To use other executables,
set REDIS_SERVER or ETCD. A store whose server is not installed is skipped.`;

const remark = (line: string): void => console.error(line);

/** Creates an option parser for a comma-separated list of the keys of `known`. */
function namesIn(known: object): (text: string) => string[] {
  return (text) => {
    const names = [...new Set(text.split(','))];
    if (names.every((name) => Object.hasOwn(known, name))) return names;
    throw new InvalidArgumentError(`Expected one or more of ${Object.keys(known).join(', ')}.`);
  };
}

function readPage(file: string): string {
  try {
    return fs.readFileSync(file, 'utf8');
  } catch (error) {
    throw new InputError(`Cannot read ${file}: ${messageOf(error)}. Pass a copy of ${PAGE}.`);
  }
}

/** Returns the selected stores whose servers and clients are installed. */
function installedOf(names: readonly StoreName[]): StoreName[] {
  const absent = findAbsent(Object.fromEntries(names.map((name) => [name, stores[name]])), remark);
  const installed = names.filter((name) => !absent.has(name));
  if (installed.length === 0) throw new InputError('None of the selected stores is installed.');
  return installed;
}

async function benchmark(given: YcsbArguments, signal: AbortSignal): Promise<void> {
  const { workloads: someWorkloads, stores: someStores, smoke = false, page, ...sizes } = given;
  const size: Size = { ...(smoke ? smokeSize : fullSize), ...sizes };
  const isSelection = someWorkloads !== undefined || someStores !== undefined;
  const allStores = Object.keys(stores) as StoreName[];
  const installed = installedOf(someStores ?? allStores);
  const isComplete =
    !isSelection && !smoke && size.runs >= fullSize.runs && installed.length === allStores.length;
  const file = page ?? (isComplete ? pageFile : null);
  // A page that cannot be updated must fail the command before the measurements start.
  if (file === null) remark(`This run is not complete, so it does not update ${PAGE}.`);
  else withBlock(readPage(file), BLOCK, []);
  const environment = describeEnvironment();

  const measurements: Measurement[] = [];
  const options = { workloads: someWorkloads ?? Object.keys(workloads), names: installed, size };
  const trial = { file: import.meta.resolve('./trial.ts'), options };
  for (let run = 1; run <= size.runs; run++) {
    remark(`Run ${run} of ${size.runs}: comparison`);
    measurements.push(...(await runTrial(trial, signal)));
  }
  const lines = comparisonSection(measurements, size, environment);
  // The comparison is printed now, so that it is kept if the timeline fails or is interrupted.
  console.log(lines.join('\n'));
  const failure = isSelection ? null : await measureFailure(size, signal, remark);
  const failureLines = failure === null ? [] : ['', ...failureSection(failure, size)];
  if (failure !== null) console.log(failureLines.join('\n'));
  if (file === null) return;

  if (failure !== null) {
    const chart = timelineChartOf(failure.median.timeline, CHART_TITLE);
    const chartFile = path.join(path.dirname(file), CHART_PATH);
    fs.mkdirSync(path.dirname(chartFile), { recursive: true });
    fs.writeFileSync(chartFile, drawChart(chart));
  }
  fs.writeFileSync(file, withBlock(readPage(file), BLOCK, [...lines, ...failureLines]));
  remark(`Updated ${file}.`);
}

await runCommand((signal) =>
  new Command('npm run bench -- ycsb')
    .description(
      'Run YCSB A, B and C on Ringlet, SQLite, Redis and etcd, and fail a node under load.',
    )
    .option('--workloads <names>', `run only some of ${Object.keys(workloads)}`, namesIn(workloads))
    .option('--stores <names>', `run only some of ${Object.keys(stores)}`, namesIn(stores))
    .option('--runs <count>', `number of runs (default: ${fullSize.runs})`, integer(1, 100))
    .option(
      '--duration <seconds>',
      `measured time per store, workload and run (default: ${fullSize.duration})`,
      positive(3600),
    )
    .option(
      '--warmup <seconds>',
      `warm-up time per store, workload and run (default: ${fullSize.warmup})`,
      positive(3600),
    )
    .option('--smoke', 'run each part briefly, to check that it works')
    .option('--page <file>', `write to this copy of ${PAGE}, even if the run is not complete`)
    .addHelpText('after', help)
    .action((given: YcsbArguments) => benchmark(given, signal)),
);
