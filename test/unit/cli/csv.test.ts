/** Tests that the CSV parser reads valid records and names the line of a malformed one. */
import { Readable } from 'node:stream';
import test from 'ava';
import { type CsvItem, formatCsv, parseCsv } from '../../../lib/terminal/input/csv.ts';

function parse(text: string, separator = ','): Promise<CsvItem[]> {
  const table = { file: 'a.csv', separator, columnCount: 2, firstLine: 1 };
  return Array.fromAsync(parseCsv(Readable.from([text]), table));
}

/** Formats items as `line: field|field` or `line! problem`. */
function brief(items: readonly CsvItem[]): string[] {
  return items.map((item) =>
    'problem' in item
      ? `${item.line}! ${item.problem}`
      : `${item.line}: ${item.fields.slice(0, 2).join('|')}`,
  );
}

const cases: [title: string, text: string, expected: string[]][] = [
  ['empty input', '', []],
  ['plain lines', 'a,b\nc,d\n', ['1: a|b', '2: c|d']],
  ['a missing final newline', 'a,b\nc,d', ['1: a|b', '2: c|d']],
  ['empty fields', 'a,\n"","b"\n', ['1: a|', '2: |b']],
  ['lines that contain only separators', 'a,b\n,\n"",""\n , \nc,d', ['1: a|b', '5: c|d']],
  ['trailing separators', 'a,b,,\nc,d,\n', ['1: a|b', '2: c|d']],
  ['spaces around quotes', 'a, "b,c" \n "d" ,e', ['1: a|b,c', '2: d|e']],
  ['a comma in quotes', '"a,b",c\n', ['1: a,b|c']],
  ['doubled quotes', '"a ""b""",c\n""""" ",d\n', ['1: a "b"|c', '2: "" |d']],
  ['a newline in quotes', '"a\nb",c\nd,e\n', ['1: a\nb|c', '3: d|e']],
  ['blank lines', '\na,b\n \n\nc,d\n', ['2: a|b', '5: c|d']],
  ['too few columns', 'a\nb,c\n', ['1! 1 columns, expected 2', '2: b|c']],
  ['too many columns', 'a,b,c\nd,e\n', ['1! 3 columns, expected 2', '2: d|e']],
  ['an empty first field', ',b\n', ['1: |b']],
];

for (const [title, text, expected] of cases) {
  test(`the CSV parser handles ${title}`, async (t) => {
    for (const separator of [',', ';', '\t']) {
      t.deepEqual(
        brief(await parse(text.replaceAll(',', separator), separator)),
        expected.map((line) => line.replace(/(?<!columns),/g, separator)),
        separator,
      );
    }
  });
}

test('csv: a misplaced quote is an error that names the first line of its record', async (t) => {
  for (const rest of ['a"b,c\n', '"a"b,c\n', 'a,"b\nc,d\n', 'a,"b\nc,"d"\n'])
    await t.throwsAsync(parse(`"x\ny",z\n\n${rest}`), { message: /^Line 4 of a\.csv: a quote/ });
});

test('csv: formatted records round-trip through the parser', async (t) => {
  const records = [
    ['plain', 'a,b'],
    ['say "a"', ''],
    ['a\nb', '\r'],
  ];
  t.true(formatCsv(records).startsWith('plain,"a,b"\n'));
  const items = await parse(formatCsv(records));
  t.deepEqual(
    items.map((item) => 'fields' in item && item.fields),
    records,
  );
});
