/** `npm run bench -- shop`: measures a small order service on Ringlet and on plain SQLite. */
import { Command } from 'commander';
import { integer } from '../../lib/terminal/options.ts';
import { formatCount } from '../../lib/terminal/output.ts';
import { runCommand } from '../harness/command.ts';
import { listPhases } from '../stages/arguments.ts';
import {
  addComparisonOptions,
  type ComparisonArguments,
  createRoot,
  runComparison,
} from '../stages/comparison.ts';
import { rows, selectRows, stages } from './catalog.ts';
import { generateOrders, ORDER_COUNT } from './generated-orders.ts';
import { readInvoiceOrders } from './invoices.ts';
import { quantitiesOf } from './shop.ts';
import { runTrials } from './trials.ts';
import { sampleOrders, writeWorkload } from './workload.ts';

interface ShopArguments extends ComparisonArguments {
  readonly orders?: number;
}

const groups = Object.entries(stages).filter(([, names]) => names.length > 1);
const help = `
The figures of reads and checkouts are for one operation. Each cold row runs in
a new process, so Ringlet's caches are empty, but the operating system's are not.

Rows (a selected row also runs the rows whose data it needs):
${listPhases(rows)}

Stages with several rows:
${listPhases(Object.fromEntries(groups.map(([stage, names]) => [stage, names.join(', ')])))}

Examples:
  npm run bench -- shop online-retail.csv.gz --checkout ../before
  npm run bench -- shop --trials 1 --container 256
  npm run bench -- shop --orders 4000 --trials 1 --only counts migration --profile ../profiles`;

/** Writes the workload to the directory, and returns its size. */
async function prepareOrders(
  file: string | undefined,
  count: number | undefined,
  directory: string,
  signal: AbortSignal,
): Promise<{ orders: number; productsMax: number }> {
  const orders =
    file === undefined
      ? generateOrders(count ?? ORDER_COUNT)
      : sampleOrders(await readInvoiceOrders(file, signal), count ?? Number.POSITIVE_INFINITY);
  writeWorkload(directory, orders);
  const productsMax = orders.reduce((max, order) => Math.max(max, quantitiesOf(order).size), 0);
  return { orders: orders.length, productsMax };
}

async function runShop(
  file: string | undefined,
  given: ShopArguments,
  signal: AbortSignal,
): Promise<void> {
  const root = createRoot('shop');
  const size = await prepareOrders(file, given.orders, root, signal);
  const title = `The shop has ${formatCount(size.orders)} orders, and the largest has ${formatCount(size.productsMax)} products.`;
  const program = new URL('stage-process.ts', import.meta.url);
  const selected = selectRows(given.only ?? []);
  await runComparison({ title, size, root, program, stages, selected, runTrials }, given, signal);
}

await runCommand((signal) =>
  addComparisonOptions(new Command('npm run bench -- shop'), Object.keys({ ...rows, ...stages }))
    .description('Measure a small order service on Ringlet and on plain SQLite.')
    .argument(
      '[invoices]',
      'the "Online Retail" CSV file, plain or gzipped (default: generate orders)',
    )
    .option(
      '--orders <count>',
      `number of orders (default: all invoices, or ${ORDER_COUNT})`,
      integer(10, 1_000_000),
    )
    .addHelpText('after', help)
    .action((file: string | undefined, given: ShopArguments) => runShop(file, given, signal)),
);
