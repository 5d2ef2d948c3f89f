/** `npm run bench -- order-entry`: measures contended transactions on Ringlet and on plain SQLite. */
import fs from 'node:fs';
import path from 'node:path';
import { Command } from 'commander';
import { integer } from '../../lib/terminal/options.ts';
import { plural } from '../../lib/terminal/output.ts';
import { runCommand } from '../harness/command.ts';
import {
  addComparisonOptions,
  type ComparisonArguments,
  createRoot,
  runComparison,
} from '../stages/comparison.ts';
import { runTrials } from '../stages/trials.ts';
import { SETTINGS_FILE, type Settings, selectRows, stages } from './catalog.ts';
import type { Size } from './tables.ts';

interface OrderEntryArguments extends ComparisonArguments, Size {
  readonly fsyncs?: boolean;
}

const help = `
The workload is derived from TPC-C, but is not comparable with TPC-C results.
The stages with 1, 10 and 100 terminals each open a copy of the loaded store in
a new process. A cold row measures the first 1,000 transactions, and a warm row
the next 1,000. The stage then reopens the store, and fails if a consistency
condition is violated. With one terminal, all responses and rows must also
equal those of SQLite.

Examples:
  npm run bench -- order-entry --checkout ../before
  npm run bench -- order-entry --trials 1 --only terminals-100 --fsyncs`;

function runOrderEntry(given: OrderEntryArguments, signal: AbortSignal): Promise<void> {
  const { warehouses, items, customers } = given;
  const size = { warehouses, items, customers };
  const root = createRoot('order-entry');
  const callCountsUrl = given.fsyncs ? import.meta.resolve('../cost/call-counts.ts') : null;
  const settings: Settings = { size, callCountsUrl };
  fs.writeFileSync(path.join(root, SETTINGS_FILE), JSON.stringify(settings));
  const title = `The wholesaler has ${plural(warehouses, 'warehouse')} and ${plural(items, 'item')}.`;
  const verdict = 'No consistency condition was violated.';
  const program = new URL('stage-process.ts', import.meta.url);
  const selected = selectRows(given.only ?? Object.keys(stages));
  return runComparison(
    { title, verdict, size, root, program, stages, selected, runTrials },
    given,
    signal,
  );
}

await runCommand((signal) =>
  addComparisonOptions(new Command('npm run bench -- order-entry'), [
    ...new Set(Object.entries(stages).flat(2)),
  ])
    .description("Measure a wholesaler's order entry on Ringlet and on plain SQLite.")
    .option('--warehouses <count>', 'number of warehouses', integer(1, 100), 2)
    .option('--items <count>', 'number of items', integer(20, 100_000), 10_000)
    .option('--customers <count>', 'number of customers in each district', integer(5, 3000), 300)
    .option('--fsyncs', "count the fsyncs of Ringlet's logs, which adds some overhead")
    .addHelpText('after', help)
    .action((given: OrderEntryArguments) => runOrderEntry(given, signal)),
);
