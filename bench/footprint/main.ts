/**
 * `npm run bench -- footprint`: measures the memory and disk usage of a cluster, beside plain SQLite.
 * Each step runs in a new process.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Argument, Command } from 'commander';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput, formatTable } from '../../lib/terminal/output.ts';
import { bundleProgram } from '../harness/bundle.ts';
import { integers, runCommand } from '../harness/command.ts';
import { formatFigure } from '../harness/measurement.ts';
import {
  addSideOptions,
  listPhases,
  prepareCheckouts,
  type SideArguments,
} from '../stages/arguments.ts';
import { createRoot } from '../stages/comparison.ts';
import { runStage } from '../stages/run-stage.ts';
import { labels } from '../stages/sides.ts';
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
const defaultRowNames = rowNames.filter((name) => name !== 'upgrade' && name !== 'growth');

async function measure(
  names: string[],
  given: FootprintArguments,
  signal: AbortSignal,
): Promise<void> {
  const output = createOutput(given.json ?? false);
  const checkouts = await prepareCheckouts(given, signal);
  const root = createRoot('footprint');
  const program = await bundleProgram(new URL('step-process.ts', import.meta.url), root);

  async function runRow(row: Row, label: string, containerMiB: number): Promise<Figures> {
    const dataDir = fs.mkdtempSync(path.join(root, 'data-'));
    const options = { ...row.options, ...given.options };
    const sqliteUrl = import.meta.resolve('better-sqlite3');
    const figures: Figures = {};
    for (const step of row.steps) {
      const side = row.isUpgrade && step === row.steps.at(-1) ? labels.own : label;
      const checkout = checkouts.get(side) ?? null;
      const setup: StepSetup = {
        ...given,
        step,
        checkout,
        dataDir,
        options,
        containerMiB,
        sqliteUrl,
      };
      const stage = { title: `${step} on ${side}`, hasSmallHeap: !given.hostHeap, isKilled: true };
      Object.assign(figures, await runStage<Figures>(program, setup, { ...stage, signal }));
    }
    fs.rmSync(dataDir, { recursive: true });
    return figures;
  }

  const results: Record<string, Record<string, Figures>> = {};
  for (const name of names.length > 0 ? names : defaultRowNames) {
    const row = rows[name]!;
    const bySide: Record<string, Figures> = {};
    if (given.sqlite && row.options === undefined)
      bySide[labels.sqlite] = await runRow(row, labels.sqlite, 0);
    for (const containerMiB of given.containers ?? row.containers) {
      for (const label of checkouts.keys()) {
        const side = containerMiB === 0 ? label : `${label} in ${containerMiB} MiB`;
        bySide[side] = await runRow(row, label, containerMiB);
      }
    }
    results[name] = bySide;
    const print = output.isJson ? output.remark : output.say;
    for (const line of [...formatRow(name, bySide), '']) print(line);
  }
  output.result({ records: given.records, valueBytes: given.valueBytes, rows: results });
}

await runCommand((signal) =>
  addSideOptions(new Command('npm run bench -- footprint'), 200_000)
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
    .addHelpText('after', help)
    .action((names: string[], given: FootprintArguments) => measure(names, given, signal)),
);
