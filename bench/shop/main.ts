/** `npm run bench -- shop`: measures a small order service on Ringlet and on plain SQLite. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Command, Option } from 'commander';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput, formatCount } from '../../lib/terminal/output.ts';
import { labels } from '../cost/sides.ts';
import { bundleProgram } from '../harness/bundle.ts';
import { runCommand } from '../harness/command.ts';
import { describeEnvironment } from '../harness/environment.ts';
import {
  addCheckoutOptions,
  type CheckoutArguments,
  listPhases,
  prepareCheckouts,
} from '../scale/arguments.ts';
import { rows, selectRows, stages } from './catalog.ts';
import { generateOrders, ORDER_COUNT } from './generated-orders.ts';
import { readInvoiceOrders } from './invoices.ts';
import { Report } from './report.ts';
import { quantitiesOf } from './shop.ts';
import { runTrials, type Side } from './trials.ts';
import { sampleOrders, writeWorkload } from './workload.ts';

interface ShopArguments extends CheckoutArguments {
  readonly orders?: number;
  readonly trials: number;
  readonly only?: readonly string[];
  readonly container?: number;
  readonly profile?: string;
}

const groups = Object.entries(stages).filter(([, names]) => names.length > 1);
const help = `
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

function prepareSides(given: ShopArguments, root: string): Side[] {
  const checkouts = [[labels.sqlite, null] as const, ...prepareCheckouts(given)];
  return checkouts.map(([label, checkout], index) => ({
    label,
    checkout,
    workloadDir: root,
    sideDir: path.join(root, `side-${index}`),
    profileDir: label === labels.own ? given.profile : undefined,
    options: given.options,
    containerMiB: given.container ?? 0,
    scale: given.scale,
    sqliteUrl: import.meta.resolve('better-sqlite3'),
  }));
}

async function runShop(
  file: string | undefined,
  given: ShopArguments,
  signal: AbortSignal,
): Promise<void> {
  const { trials, container: containerMiB } = given;
  const output = createOutput(given.json ?? false);
  const environment = describeEnvironment();
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-shop-'));
  process.on('exit', () => fs.rmSync(root, { recursive: true, force: true }));
  if (given.profile !== undefined) fs.mkdirSync(given.profile, { recursive: true });
  const size = await prepareOrders(file, given.orders, root, signal);
  output.say(
    `The shop has ${formatCount(size.orders)} orders, and the largest has ${formatCount(size.productsMax)} products.`,
  );
  const sides = prepareSides(given, root);
  const program = await bundleProgram(new URL('stage-process.ts', import.meta.url), root);
  const selected = selectRows(given.only ?? []);
  const report = new Report();
  try {
    await runTrials({
      program,
      sides,
      selected,
      trials,
      report,
      signal,
      onProgress: output.remark,
    });
  } finally {
    // A late failure or an interrupt does not discard the figures of the finished stages.
    for (const line of report.format(sides.map(({ label }) => label))) output.say(line);
  }
  const limit = containerMiB === undefined ? '' : `, with a limit of ${containerMiB} MiB`;
  output.say(`\nRinglet's highest memory usage was ${Math.ceil(report.peakMiB)} MiB${limit}.`);
  output.say('All sides returned the same results.');
  output.result({ ...environment, ...size, containerMiB, ...report.figures });
}

await runCommand((signal) =>
  addCheckoutOptions(new Command('npm run bench -- shop'))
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
    .option('--trials <count>', 'number of repetitions', integer(1, 100), 3)
    .addOption(
      new Option('--only <names...>', 'the rows or stages to run').choices(
        Object.keys({ ...rows, ...stages }),
      ),
    )
    .option('--container <MiB>', 'simulate a container of this size', integer(1, 2 ** 20))
    .option('--profile <dir>', 'write a CPU profile of each row and thread of this checkout')
    .addHelpText('after', help)
    .action((file: string | undefined, given: ShopArguments) => runShop(file, given, signal)),
);
