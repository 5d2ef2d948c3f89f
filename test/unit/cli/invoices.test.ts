/**
 * Every supported invoice file format gives the same carts. Invalid input is reported with its
 * line, its value and advice.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { readInvoices, surveyInvoices } from '../../../lib/cli/demo/carts/invoices.ts';

const never = new AbortController().signal;

/** The lines of a file in short: `line invoice stock quantity thousandths`, or `line! problem` for a broken one. */
async function readAll(content: string | Uint8Array, lineMax = Number.POSITIVE_INFINITY) {
  const folder = await mkdtemp(join(tmpdir(), 'ringlet-invoices-'));
  try {
    const file = join(folder, 'invoices');
    await writeFile(file, content);
    const { decimalMark, lineCount } = await surveyInvoices(file, lineMax, never);
    const texts: string[] = [];
    for await (const items of readInvoices(file, decimalMark)) {
      for (const item of items) {
        if ('problem' in item) texts.push(`${item.line}! ${item.problem}`);
        else {
          const { id, stockCode, quantity, priceThousandths } = item.cartLine;
          texts.push([id, item.invoice, stockCode, quantity, priceThousandths].join(' '));
        }
      }
    }
    return lineMax < texts.length ? { lineCount } : texts;
  } finally {
    await rm(folder, { recursive: true });
  }
}

const HEADER = 'InvoiceNo,StockCode,Description,Quantity,InvoiceDate,UnitPrice,CustomerID,Country';
const LINES = [
  '1001,A1,"LAMP, RED",6,2010-12-01 08:26:00,2.55,17850.0,France',
  'C1002,A2,HANGER,-8,2010-12-01 08:26:00,3.39,,France',
];
const plain = [HEADER, ...LINES].join('\n');
const semicolons = plain.replaceAll(',', ';').replace('"LAMP; RED"', 'LAMP');

const same: Readonly<Record<string, string | Uint8Array>> = {
  'the column names of the first data set release': plain,
  'the column names of the second data set release': plain
    .replace('InvoiceNo', 'Invoice')
    .replace('UnitPrice', 'Price')
    .replace('CustomerID', 'Customer ID'),
  tabs: semicolons.replaceAll(';', '\t'),
  'semicolons and decimal commas': semicolons.replace('2.55', '2,55').replace('3.39', '3,39'),
  'integers with a decimal point': plain.replace(',6,', ',6.0,').replace(',-8,', ',-8.0,'),
  'uppercase column names with spaces': plain.replace(
    HEADER,
    HEADER.toUpperCase().replaceAll(',', ' , '),
  ),
  'an extra column': plain
    .replaceAll('Country', 'Country,Total')
    .replaceAll('France', 'France,1.0'),
  'trailing separators': plain.replace(/$/gm, ','),
  'quotes around every field': [HEADER, ...LINES]
    .map((line) => line.replace('"LAMP, RED"', 'LAMP').replace(/[^,]+/g, '"$&"'))
    .join('\n'),
  'only the columns that are used, in another order':
    'UnitPrice,Quantity,StockCode,InvoiceNo\n2.55,6,A1,1001\n3.39,-8,A2,C1002',
};

const expected = ['2 1001 A1 6 2550', '3 C1002 A2 -8 3390'];

for (const [title, content] of Object.entries(same)) {
  test(`the invoice reader accepts ${title}`, async (t) => {
    t.deepEqual(await readAll(content), expected);
  });
}

test('invoices: lines above the header are skipped, and a totals row is reported as invalid', async (t) => {
  const text = `sep=,\nReport "December"\n\n,,\nDetails,,Values\n${plain}\nTotal,,,-2,,5.94,,\n,,,,,,,\n`;
  t.deepEqual(await readAll(text), [
    '7 1001 A1 6 2550',
    '8 C1002 A2 -8 3390',
    '9! StockCode "" is empty or too long',
  ]);
});

test('invoices: invoice numbers are Unicode-normalized', async (t) => {
  const text = `${HEADER}\n\u00c41,a,,1,,1,,\nA\u03081,b,,1,,1,,`;
  t.deepEqual(await readAll(text), ['2 \u00c41 a 1 1000', '3 \u00c41 b 1 1000']);
});

test('invoices: an ambiguous number uses the decimal separator of the other values, or is rejected', async (t) => {
  const withPrices = (...prices: string[]) =>
    ['InvoiceNo;StockCode;Quantity;UnitPrice', ...prices.map((price) => `1;a;1.000;${price}`)].join(
      '\n',
    );
  t.deepEqual(await readAll(withPrices('1.234', '2,5')), ['2 1 a 1000 1234000', '3 1 a 1000 2500']);
  t.deepEqual(await readAll(withPrices('1.234', '2.5')), ['2 1 a 1 1234', '3 1 a 1 2500']);
  const doubtful = 'Quantity "1.000" is ambiguous (write it without a thousands separator)';
  t.deepEqual(await readAll(withPrices('2', '3')), [`2! ${doubtful}`, `3! ${doubtful}`]);
  t.deepEqual(await readAll(withPrices('2,5', '2.5')), [`2! ${doubtful}`, `3! ${doubtful}`]);
  // Where commas separate fields, a point is the decimal mark.
  t.deepEqual(await readAll(`${HEADER}\n1,a,,1,,1.234,,`), ['2 1 a 1 1234']);
});

test('invoices: invalid values are reported with their line numbers', async (t) => {
  const lines = [
    '1,a,,1,,1,,',
    '1,a,,x,,1,,',
    '1,a,,1.5,,1,,',
    '1,a,,1,,one,,',
    '1,a,,1,,2.5555,,',
    ',a,,1,,1,,',
    '1,,,1,,1,,',
    '1,a',
    '\ufffd1,a,,1,,1,,',
  ];
  t.deepEqual(await readAll([HEADER, ...lines].join('\n')), [
    '2 1 a 1 1000',
    '3! Quantity "x" is not a number',
    '4! Quantity "1.5" is not an integer',
    '5! UnitPrice "one" is not a number',
    '6! UnitPrice "2.5555" has more than three decimal places',
    '7! InvoiceNo "" is empty or too long',
    '8! StockCode "" is empty or too long',
    '9! 2 columns, expected 8',
    '10! InvoiceNo "\ufffd1" is not valid UTF-8 (save the file as UTF-8)',
  ]);
});

const refused: [title: string, content: string | Uint8Array, message: RegExp][] = [
  ['no content', '', /the file is empty\. Pass a CSV file/],
  ['only a header', HEADER, /has a header but no invoice lines\.$/],
  ['unrelated columns', 'a,b\n1,2', /line 1 \("a,b"\), has no column InvoiceNo or Invoice, /],
  [
    'a missing column',
    plain.replace('Quantity', 'Amount'),
    /line 1 \(".+"\), has no column Quantity\. /,
  ],
  [
    'a duplicate column',
    'InvoiceNo,StockCode,Quantity,Quantity,Price',
    /contains the column "quantity" twice\. /,
  ],
  ['lines of nothing but commas', `${','.repeat(2 ** 19)}x\n`.repeat(100), /has no column/],
  ['no header', LINES.join('\n'), /has no column/],
  [
    'Latin-1 invoice numbers',
    Buffer.from(`${HEADER}\nÄ1,S1,X,1,,1,,\nÖ1,S1,X,1,,1,,`, 'latin1'),
    /^Line 2 .* is not valid UTF-8/,
  ],
];

for (const [title, content, message] of refused) {
  test(`the invoice reader rejects a file with ${title}`, async (t) => {
    await t.throwsAsync(readAll(content), { name: 'InputError', message });
  });
}

test('invoices: the initial scan stops at the line limit', async (t) => {
  t.deepEqual(await readAll(plain, 1), { lineCount: 1 });
});

test('invoices: column names may contain line breaks, even below a title line', async (t) => {
  const broken = plain.replace('InvoiceNo', '"Invoice\nNo"').replace('UnitPrice', '"Unit\nPrice"');
  t.deepEqual(await readAll(`Sales\n${broken}`), ['5 1001 A1 6 2550', '6 C1002 A2 -8 3390']);
});
