/**
 * `npm run bench -- footprint`: measures the memory and disk usage of a cluster, beside plain SQLite.
 * Each step runs in a new process.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Argument, Command } from 'commander';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput, formatTable } from '../../lib/terminal/output.ts';
import { bundleProgram } from '../harness/bundle.ts';
import { integers, readArguments } from '../harness/command.ts';
import { formatFigure } from '../harness/measurement.ts';
import { runProgram } from '../harness/run-program.ts';
import {
  addSideOptions,
  listPhases,
  prepareCheckouts,
  type SideArguments,
} from '../stages/arguments.ts';
import type { Checkout } from '../stages/sides.ts';
import { labels } from '../stages/sides.ts';
import { SMALL_HEAP_FLAGS } from './container.ts';
import type { Figures } from './rows.ts';
import { type Row, rows, type StepSetup } from './rows.ts';

interface FootprintArguments
  extends SideArguments,
    Pick<StepSetup, 'valueBytes' | 'idleSeconds' | 'sizes'> {
  readonly containers?: readonly number[];
  readonly sqlite: boolean;
  readonly hostHeap?: boolean;
}

const help = `
Rows (with 64 operations in flight, except in setMany):
${listPhases(Object.fromEntries(Object.entries(rows).map(([name, row]) => [name, row.description])))}

Memory is the resident set size of the whole process. A container's limit is reported to the
cluster, but not enforced. The application's thread has the heap of a 512 MiB container.

Examples:
  npm run bench -- footprint --checkout ../before
  npm run bench -- footprint load --containers 256,512,1024,2048,0
  npm run bench -- footprint upgrade --records 100000 --checkout ../earlier-release
  npm run bench -- footprint growth --sizes 10000,100000 --containers 512,0`;

async function runStep(setup: StepSetup): Promise<Figures> {
  const execArgv = given.hostHeap ? [] : [...SMALL_HEAP_FLAGS];
  const args = [JSON.stringify(setup)];
  const run = await runProgram<Figures>(program, args, { execArgv, messages: 'first' });
  const [figures] = run.messages;
  if (figures === undefined) throw new Error(`The step ${setup.step} exited with ${run.status}`);
  return figures;
}

async function runRow(row: Row, checkout: Checkout | null, containerMiB: number): Promise<Figures> {
  const dataDir = fs.mkdtempSync(path.join(root, 'data-'));
  const options = { ...row.options, ...given.options };
  const sqliteUrl = import.meta.resolve('better-sqlite3');
  const setup = { ...given, checkout, dataDir, options, containerMiB, sqliteUrl };
  const figures: Figures = {};
  for (const step of row.steps) {
    if (row.isUpgrade && step === row.steps.at(-1)) setup.checkout = checkouts.get(labels.own)!;
    Object.assign(figures, await runStep({ ...setup, step }));
  }
  fs.rmSync(dataDir, { recursive: true });
  return figures;
}

function formatRow(title: string, bySide: Readonly<Record<string, Figures>>): string[] {
  const sides = Object.values(bySide);
  return formatTable([
    [title, ...Object.keys(bySide)],
    ...Object.keys(sides[0]!).map((name) => [
      `  ${name}`,
      ...sides.map((side) => (Number.isFinite(side[name]) ? formatFigure(side[name]!) : '')),
    ]),
  ]);
}

const rowNames = Object.keys(rows);
const command = addSideOptions(new Command('npm run bench -- footprint'), 200_000)
  .description('Measure the memory and disk usage of a cluster.')
  .addArgument(
    new Argument('[rows...]', 'the rows to run (default: all but upgrade and growth)').choices(
      rowNames,
    ),
  )
  .option('--value-bytes <count>', 'size of each value', integer(1, 2 ** 20), 1000)
  .option('--containers <list>', 'container sizes in MiB, with 0 for no limit', integers(0))
  .option(
    '--sizes <list>',
    'record counts for growth',
    integers(1),
    [10_000, 100_000, 400_000, 1_000_000],
  )
  .option('--idle-seconds <count>', 'length of an idle period', integer(0, 3600), 20)
  .option('--host-heap', "let Node.js size the application's heap for this machine")
  .option('--no-sqlite', 'do not measure plain SQLite')
  .addHelpText('after', help);
const given = readArguments<FootprintArguments>(command);
const wanted =
  command.args.length > 0
    ? command.args
    : rowNames.filter((name) => name !== 'upgrade' && name !== 'growth');
const output = createOutput(given.json ?? false);
const checkouts = prepareCheckouts(given);

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-footprint-'));
process.on('exit', () => fs.rmSync(root, { recursive: true, force: true }));
process.on('SIGINT', () => process.exit(ExitStatus.Interrupted));
const program = await bundleProgram(new URL('step-process.ts', import.meta.url), root);

const results: Record<string, Record<string, Figures>> = {};
for (const name of wanted) {
  const row = rows[name]!;
  const bySide: Record<string, Figures> = {};
  if (given.sqlite && row.options === undefined) bySide[labels.sqlite] = await runRow(row, null, 0);
  for (const containerMiB of given.containers ?? row.containers) {
    for (const [label, checkout] of checkouts) {
      const side = containerMiB === 0 ? label : `${label} in ${containerMiB} MiB`;
      bySide[side] = await runRow(row, checkout, containerMiB);
    }
  }
  results[name] = bySide;
  const print = output.isJson ? output.remark : output.say;
  for (const line of [...formatRow(name, bySide), '']) print(line);
}
output.result({ records: given.records, valueBytes: given.valueBytes, rows: results });
