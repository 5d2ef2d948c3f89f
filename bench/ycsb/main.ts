/**
 * The benchmark `npm run bench -- ycsb`, which measures the YCSB tables of `docs/results.md`. It saves
 * each run in a file and leaves the checkout unchanged, so that all runs have the same commit.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Argument, Command, InvalidArgumentError } from 'commander';
import { InputError } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { checkSameSource, readPage, readReports, withFigures, writePage } from '../document.ts';
import { positive, runCommand } from '../harness/command.ts';
import { describeEnvironment } from '../harness/environment.ts';
import { PAGE, RUN_COUNT_MIN } from '../harness/page.ts';
import { runTrial } from '../harness/trial.ts';
import { listPhases } from '../stages/arguments.ts';
import {
  fullSize,
  type PartName,
  parts,
  type Size,
  type StoreName,
  smokeSize,
  stores,
  type WorkloadName,
  workloads,
} from './catalog.ts';
import { findAbsent } from './prerequisites.ts';
import { type Header, runFileOf, runsOf } from './runs.ts';
import { sections } from './section.ts';
import type { TrialOptions } from './trial.ts';

interface YcsbArguments extends Partial<Pick<Size, 'warmup' | 'duration'>> {
  readonly runs?: number;
  readonly workloads?: readonly WorkloadName[];
  readonly stores?: readonly StoreName[];
  readonly smoke?: boolean;
  readonly results?: string;
  readonly page?: string;
}

const partNames = Object.keys(parts) as PartName[];

const help = `
Parts:
${listPhases(parts)}

The results are printed as Markdown. With --results, the command also saves each
run and the large map, and skips the runs that the directory already has.
"npm run bench -- document DIR" then writes them to ${PAGE}.
--workloads and --stores apply to the part ycsb, and make it the default part.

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

/** Returns the selected stores whose servers and clients are installed. */
function installedOf(names: readonly StoreName[]): StoreName[] {
  const absent = findAbsent(Object.fromEntries(names.map((name) => [name, stores[name]])), remark);
  const installed = names.filter((name) => !absent.has(name));
  if (installed.length === 0) throw new InputError('None of the selected stores is installed.');
  return installed;
}

async function measurePart(
  part: PartName,
  given: YcsbArguments,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  const base = given.smoke ? smokeSize : fullSize;
  const {
    warmup = base.warmup,
    duration = base.duration,
    runs = given.smoke ? 1 : RUN_COUNT_MIN,
  } = given;
  const selection = part === 'ycsb' && {
    workloads: (Object.keys(workloads) as WorkloadName[]).filter(
      (name) => given.workloads?.includes(name) ?? true,
    ),
    stores: installedOf(given.stores ?? (Object.keys(stores) as StoreName[])),
  };
  const header: Header = {
    ...describeEnvironment(),
    part,
    settings: { ...base, warmup, duration, ...selection },
  };
  checkSameSource([...readReports([directory]), header]);
  const missing = Array.from({ length: runs }, (_, index) => index + 1).filter(
    (run) => !fs.existsSync(runFileOf(directory, part, run)),
  );
  const dataDir = path.join(directory, `map-${base.largeRecords}-${header.commit}`);
  const start = async (step: TrialOptions['step'], numbers: readonly number[]) => {
    remark(
      step === 'load' ? `Loading ${dataDir}` : `Run ${numbers.join(', ')} of ${runs}: ${part}`,
    );
    const options: TrialOptions = { step, header, directory, dataDir, runs: numbers };
    await runTrial({ file: import.meta.resolve('./trial.ts'), options }, signal);
  };
  if (missing.length === 0) return;
  if ((part === 'large' || part === 'faults') && !fs.existsSync(dataDir)) await start('load', []);
  // The runs of the large comparison share a process, so that SQLite is loaded only once.
  if (part === 'large') await start(part, missing);
  else for (const run of missing) await start(part, [run]);
}

async function benchmark(
  named: readonly PartName[],
  given: YcsbArguments,
  signal: AbortSignal,
): Promise<void> {
  const { page, results } = given;
  const defaults: PartName[] = (given.workloads ?? given.stores) ? ['ycsb'] : partNames;
  // A page that cannot be updated must fail the command before the measurements start.
  if (page !== undefined) withFigures(readPage(page), [describeEnvironment()]);
  if (results === undefined) remark('Without --results, the runs are not saved.');
  const directory = results ?? fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-ycsb-'));
  fs.mkdirSync(directory, { recursive: true });
  try {
    for (const part of named.length > 0 ? named : defaults) {
      await measurePart(part, given, directory, signal);
      console.log(`${sections[part](runsOf(readReports([directory]), part)).join('\n')}\n`);
    }
    if (page !== undefined) writePage(page, readReports([directory]));
  } finally {
    if (results === undefined) fs.rmSync(directory, { recursive: true, maxRetries: 10 });
  }
}

await runCommand((signal) =>
  new Command('npm run bench -- ycsb')
    .description('Run YCSB on Ringlet, SQLite, Redis and etcd, during faults, and on more nodes.')
    .addArgument(new Argument('[parts...]', 'the parts to run (default: all)').choices(partNames))
    .option('--results <dir>', 'save the runs in this directory, and resume from it')
    .option('--workloads <names>', `run only some of ${Object.keys(workloads)}`, namesIn(workloads))
    .option('--stores <names>', `run only some of ${Object.keys(stores)}`, namesIn(stores))
    .option('--runs <count>', `number of runs (default: ${RUN_COUNT_MIN})`, integer(1, 100))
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
    .action((named: PartName[], given: YcsbArguments) => benchmark(named, given, signal)),
);
