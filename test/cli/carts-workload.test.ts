/** The example that replays invoices as shopping carts, with its own resolver and with broken ones. */
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { type CommandResult, runCommand } from '../helpers/command/command.ts';
import { projectFolder, readText } from '../helpers/project/project-files.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const EXAMPLE = 'examples/carts-workload.ts';
const example = path.join(projectFolder, EXAMPLE);
const RESOLVER = '[...new Set(siblings.flat())]';
const SMALL = ['bench', '--threads=1', '--warmup=0', '--clients=8', '--seed=1'];
const BRIEF = ['--durability=memory', '--duration=500ms'];

/** Saves ten invoices of 25 lines each, and returns the path of their file. */
function saveInvoices(t: ExecutionContext, header = 'InvoiceNo,StockCode,Description,Quantity') {
  const lines = Array.from(
    { length: 250 },
    (_, index) => `${536_365 + Math.floor(index / 25)},8512${index % 10}A,"LAMP, 7""",2`,
  );
  const file = path.join(quickFolder(t), 'invoices.csv.gz');
  fs.writeFileSync(file, gzipSync([header, ...lines].join('\n')));
  return file;
}

function replay(module: string, file: string, flags: readonly string[]): Promise<CommandResult> {
  return runCommand([...SMALL, `--workload=${module}`, ...flags], { env: { INVOICES: file } });
}

test.serial('no cart loses or invents an item under random faults [slow]', async (t) => {
  const dataFolder = process.env.RINGLET_DATA;
  if (dataFolder === undefined) t.log('Set RINGLET_DATA to replay the invoices of a real shop.');
  const file = dataFolder ? path.join(dataFolder, 'online-retail.csv.gz') : saveInvoices(t);
  const flags = ['--records=5000', '--durability=normal', '--duration=5s', '--at=0s chaos'];
  const { status, stdout, stderr } = await replay(example, file, flags);
  t.is(status, 0, stderr);
  t.regex(stdout, /\b(?:kill|partition|isolate|freeze) [a-e]/);
});

for (const [title, resolver, message] of [
  ['keeps one sibling', 'siblings[0]!', /Cart \d+\/\d+ has lost the item "\d+: 2 x 8512\dA"/],
  ['adds an item', `[...${RESOLVER}, 'gift']`, /Cart \d+\/\d+ has invented the item "gift"/],
] as const) {
  test.serial(`the check of the carts fails if their resolver ${title}`, async (t) => {
    const module = path.join(quickFolder(t), 'broken.mts');
    const text = readText(EXAMPLE)
      .replace(RESOLVER, resolver)
      .replace('csv-parse/sync', import.meta.resolve('csv-parse/sync'))
      .replaceAll("'../lib/", `'${pathToFileURL(path.join(projectFolder, 'lib'))}/`);
    fs.writeFileSync(module, text);
    const { status, stdout, stderr } = await replay(module, saveInvoices(t), BRIEF);
    t.is(status, 1);
    t.regex(stdout + stderr, message);
  });
}

test.serial('the carts need a file with the columns of the data set', async (t) => {
  for (const [file, message] of [
    ['', /Set INVOICES to the CSV file/],
    [saveInvoices(t, 'a,b,c,d'), /must have invoice lines with the columns InvoiceNo, /],
  ] as const) {
    const { status, stderr } = await replay(example, file, BRIEF);
    t.not(status, 0);
    t.regex(stderr, message);
  }
});
