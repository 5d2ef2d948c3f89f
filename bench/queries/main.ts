/** `npm run bench -- queries`: measures bulk writes, pages, index queries, batched gets and counts. */
import path from 'node:path';
import { Argument, Command, Option } from 'commander';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { readArguments } from '../harness/command.ts';
import {
  addSideOptions,
  listPhases,
  prepareCheckouts,
  type SideArguments,
} from '../stages/arguments.ts';
import { createRoot } from '../stages/comparison.ts';
import { profilingFlags } from '../stages/run-stage.ts';
import { labels } from '../stages/sides.ts';
import { measureBulkRows } from './bulk.ts';
import {
  type BulkRowName,
  bulkRows,
  type RowName,
  rows,
  type SideSetup,
  type Variant,
  variants,
} from './catalog.ts';
import { type Figures, formatRow, measureCold, measureRow, WARM_UP_ROUNDS } from './measure.ts';
import { loadOnce, Side } from './side.ts';

interface QueryArguments extends SideArguments {
  readonly variants: readonly Variant[];
  readonly rounds: number;
  readonly data?: string;
  readonly profile?: string;
}

const allRows = { ...bulkRows, ...rows };
const rowNames = Object.keys(allRows) as (BulkRowName | RowName)[];

const help = `
The records are orders of about 370 bytes with three indexes, and one query runs
at a time. The YCSB rows are concurrent, and have one record for every ten orders.
SQLite and each variant of each checkout take turns, and must return the same
results. Figures are medians for one call, after ${WARM_UP_ROUNDS} rounds of warm-up. Each round
draws new random arguments, and "messages" are those that nodes receive.

"cold" is the CPU time in the first round of a new process, and "repeated" is that of
rounds that repeat the same queries. Neither includes the writes before a count.
Only the variants healthy and large have a cold figure.

The rows load and update-all run once on a healthy store, and include opening and
closing it. Their figures are for one order.

Rows:
${rowNames.map((name) => `  ${name.padEnd(14)} ${allRows[name].text}`).join('\n')}

Variants:
${listPhases(variants)}

Examples:
  npm run bench -- queries --checkout ../before --data ../loaded
  npm run bench -- queries key-page ycsb-b-map --variants healthy down`;

async function createSides(given: QueryArguments, root: string): Promise<Side[]> {
  const sides: Side[] = [];
  const add = (label: string, checkout: SideSetup['checkout'], variant: Variant) => {
    const records = variant === 'large' ? 10 * given.records : given.records;
    const dataDir = path.join(root, `side-${sides.length}`);
    sides.push(new Side(label, { checkout, variant, dataDir, records, options: given.options }));
  };
  const checkouts = await prepareCheckouts(given);
  add(labels.sqlite, null, 'healthy');
  for (const variant of new Set(given.variants)) {
    if (variant === 'large') add(labels.sqlite, null, variant);
    for (const [label, checkout] of checkouts) add(label, checkout, variant);
  }
  return sides;
}

const command = addSideOptions(new Command('npm run bench -- queries'), 100_000)
  .description('Measure bulk writes, pages, index queries, batched gets and counts.')
  .addArgument(new Argument('[rows...]', 'the rows to run (default: all)').choices(rowNames))
  .addOption(
    new Option('--variants <names...>', 'the variants to compare')
      .choices(Object.keys(variants))
      .default(['healthy']),
  )
  .option('--rounds <count>', 'number of measured rounds', integer(1, 1000), 5)
  .option('--data <dir>', 'keep the loaded records in this directory, and reuse them')
  .option('--profile <dir>', 'write a CPU profile of each thread of this checkout')
  .addHelpText('after', help);
const given = readArguments<QueryArguments>(command);
const wanted = rowNames.filter((name) => command.args.length === 0 || command.args.includes(name));
const output = createOutput(given.json ?? false);

const root = createRoot('queries');
process.on('SIGINT', () => process.exit(ExitStatus.Interrupted));

const sides = await createSides(given, root);
const execArgvOf = (side: Side): string[] =>
  side.label === labels.own ? profilingFlags(given.profile) : [];
const results: Record<string, Figures[]> = {};

function report(row: string, figures: Figures[]): void {
  results[row] = figures;
  const print = output.isJson ? output.remark : output.say;
  for (const line of [...formatRow(row, figures), '']) print(line);
}

const wantedBulk = wanted.filter((row): row is BulkRowName => row in bulkRows);
for (const [row, figures] of await measureBulkRows(wantedBulk, sides, execArgvOf))
  report(row, figures);

const wantedQueries = wanted.filter((row): row is RowName => row in rows);
if (wantedQueries.length > 0) {
  // All loads come first, because an idle side would flush its write buffers during a later load.
  const loaded = new Map<Side, string>();
  for (const side of sides) loaded.set(side, await loadOnce(side.setup, given.data ?? root));
  for (const [side, directory] of loaded) side.copy(directory);
  const cold = new Map<RowName, Map<Side, number>>();
  for (const row of wantedQueries) cold.set(row, await measureCold(row, sides, given));
  for (const side of sides) await side.start(execArgvOf(side));
  for (const row of wantedQueries) report(row, await measureRow(row, sides, given, cold.get(row)!));
  await Promise.all(sides.map((side) => side.close()));
}
output.result({ records: given.records, rows: results });
