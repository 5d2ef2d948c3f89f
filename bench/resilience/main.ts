/**
 * `npm run bench -- resilience`: measures how much of a slow disk, a node failure, a join or a hot key
 * reaches the application. Only one cluster runs at a time, and checkouts alternate between runs.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Argument, Command, Option } from 'commander';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { readArguments } from '../harness/command.ts';
import {
  addSizeOptions,
  listPhases,
  prepareCheckouts,
  type SizeArguments,
} from '../scale/arguments.ts';
import type { Figures } from '../scale/measure.ts';
import {
  type Api,
  apis,
  type Phase,
  phases,
  prerequisites,
  type SessionSetup,
  sessions,
} from './phases.ts';
import { formatRun, formatSummary, type Runs, summarize } from './report.ts';
import { ensureLoaded, withSession } from './sessions.ts';

interface ResilienceArguments extends SizeArguments {
  readonly api?: Api;
  readonly runs: number;
  readonly data?: string;
  readonly chart?: string;
}

interface Side {
  readonly label: string;
  readonly setup: SessionSetup;
  readonly runs: Runs;
}

const phaseNames = Object.keys(phases) as Phase[];

const YCSB_NOTE = `For YCSB A on a map (goal: 0.8 of SQLite's throughput, and its update p99), run:
  npm run bench -- ycsb --workloads a --stores map,sqlite`;

const help = `
Phases (all but the last two send 500 gets and 500 sets per second in an open loop):
${listPhases(phases)}

A phase also runs the phase that it is compared with. Figures are medians of the
runs, and errors are totals. With --chart, only the phases that you name run.

Examples:
  npm run bench -- resilience --checkout ../before
  npm run bench -- resilience slow join --api map --runs 1 --data ../loaded
  npm run bench -- resilience --chart faults.svg`;

const command = addSizeOptions(new Command('npm run bench -- resilience'))
  .description('Measure latency and errors while nodes are slow, fail, restart and join.')
  .addArgument(new Argument('[phases...]', 'the phases to run (default: all)').choices(phaseNames))
  .addOption(new Option('--api <name>', 'measure only maps or only buckets').choices(apis))
  .option('--runs <count>', 'number of runs', integer(1, 100), 3)
  .option('--data <dir>', 'keep the loaded records in this directory, and reuse them')
  .option('--chart <file>', 'draw one continuous run through all faults as an SVG file')
  .addHelpText('after', help);
const given = readArguments<ResilienceArguments>(command);
const isComplete = command.args.length === 0 && given.chart === undefined;
const named = isComplete ? phaseNames : (command.args as Phase[]);
const wanted = new Set(named.flatMap((phase) => [phase, ...(prerequisites[phase] ?? [])]));
const output = createOutput(given.json ?? false);

if (given.chart !== undefined) fs.mkdirSync(path.dirname(given.chart), { recursive: true });
if (given.data !== undefined) fs.mkdirSync(given.data, { recursive: true });
const scratch = fs.mkdtempSync(path.resolve(given.data ?? os.tmpdir(), 'ringlet-resilience-'));
process.on('exit', () => fs.rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }));
process.on('SIGINT', () => process.exit(ExitStatus.Interrupted));
const root = given.data ?? scratch;

async function measureRun({ label, setup, runs }: Side, run: number): Promise<void> {
  for (const { phases: all, needsData, runsOnce } of sessions) {
    const selected = all.filter((phase) => wanted.has(phase));
    if (selected.length === 0 || (runsOnce && run > 1)) continue;
    const loaded = needsData ? await ensureLoaded(setup, root) : null;
    await withSession(setup, loaded, async (session) => {
      for (const phase of selected) {
        const figures = await session<Figures>(phase);
        if (Object.keys(figures).length > 0) runs[phase] = [...(runs[phase] ?? []), figures];
        process.stderr.write(
          `${label}, ${setup.api}, run ${run}, ${phase}: ${formatRun(figures)}\n`,
        );
      }
    });
  }
}

const checkouts = prepareCheckouts(given);
const sidesOf = (api: Api): Side[] =>
  [...checkouts].map(([label, checkout]) => ({
    label,
    setup: { ...given, api, checkout, dataDir: path.join(scratch, 'session') },
    runs: {},
  }));

const results: object[] = [];
for (const api of given.api === undefined ? apis : [given.api]) {
  const sides = sidesOf(api);
  for (let run = 1; run <= given.runs; run++) {
    for (const side of sides) await measureRun(side, run);
  }
  for (const { label, runs } of sides.filter((side) => Object.keys(side.runs).length > 0)) {
    const summary = summarize(runs, api);
    results.push({ label, api, ...summary });
    for (const line of ['', `${label}, ${api}`, ...formatSummary(summary)]) output.say(line);
  }
}
if (given.chart !== undefined) {
  const { setup } = sidesOf(given.api ?? 'map').at(-1)!;
  const loaded = await ensureLoaded(setup, root);
  const chart = await withSession(setup, loaded, (session) => session<string>('chart'));
  fs.writeFileSync(given.chart, chart);
  output.say(`The chart is in ${given.chart}.`);
}
if (isComplete) output.say(YCSB_NOTE);
output.result({ records: given.records, valueBytes: given.valueBytes, sides: results });
