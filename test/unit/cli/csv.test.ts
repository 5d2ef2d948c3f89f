/** Tests that the CSV parser reads valid records and recovers after malformed lines. */
import test from 'ava';
import fc from 'fast-check';
import { type CsvItem, CsvParser, formatCsv } from '../../../lib/terminal/input/csv.ts';
import '../../helpers/runner/same-cases.ts';

function parse(text: string, columnCount: number, separator = ','): CsvItem[] {
  const parser = new CsvParser(columnCount, separator);
  const lines = text.split('\n');
  return [...lines.flatMap((line) => parser.push(line)), ...parser.end()];
}

/** Formats items as `line: field|field` or `line! problem`. */
function brief(items: readonly CsvItem[]): string[] {
  return items.map((item) =>
    'problem' in item ? `${item.line}! ${item.problem}` : `${item.line}: ${item.fields.join('|')}`,
  );
}

const open = 'a quoted field is not closed';
const misquoted = 'a field contains an unescaped quote';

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
  ['a quote within a field', 'a"b,c\nd,e\n', [`1! ${misquoted}`, '2: d|e']],
  ['text after a closing quote', '"a"b,c\nd,e\n', [`1! ${misquoted}`, '2: d|e']],
  [
    'an unclosed quote by rejecting only its line',
    'a,"b\nc,d\ne,f\n',
    [`1! ${open}`, '2: c|d', '3: e|f'],
  ],
  [
    'a stray quote before a quoted field',
    'a,"b\nc,"d"\ne,f\n',
    [`1! ${misquoted}`, '2: c|d', '3: e|f'],
  ],
];

for (const [title, text, expected] of cases) {
  test(`the CSV parser handles ${title}`, (t) => {
    t.deepEqual(brief(parse(text, 2)), expected);
    const other = text.replaceAll(',', ';');
    const otherExpected = expected.map((line) => line.replaceAll(',', ';'));
    t.deepEqual(
      brief(parse(other, 2, ';')).map((line) => line.replaceAll(',', ';')),
      otherExpected,
    );
  });
}

test('csv: formatted records round-trip through the parser', (t) => {
  const records = [
    ['plain', 'a,b'],
    ['say "a"', ''],
    ['a\nb', '\r'],
  ];
  t.true(formatCsv(records).startsWith('plain,"a,b"\n'));
  const items = parse(formatCsv(records), 2);
  t.deepEqual(
    items.map((item) => 'fields' in item && item.fields),
    records,
  );
});

test('csv: a stray quote in a long file invalidates only its own line', (t) => {
  const lines = Array.from({ length: 1000 }, (_, index) => `${index},x`);
  lines[500] = '500,"x';
  const items = parse(lines.join('\n'), 2);
  t.is(items.length, 1000);
  t.deepEqual(brief(items.filter((item) => 'problem' in item)), [`501! ${open}`]);
});

test('csv: 50,000 lines with stray quotes give one error each', (t) => {
  const items = parse('a,"b\n'.repeat(50_000), 2);
  t.is(items.length, 50_000);
  t.true(items.every((item) => 'problem' in item));
});

test('csv: quoted fields round-trip with any separator', (t) => {
  const field = fc.string({ unit: fc.constantFrom('a', 'b', ',', ';', '"', '\n', ' ', 'é') });
  const quoted = (text: string) => `"${text.replaceAll('"', '""')}"`;
  fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.constant('x'), field), { maxLength: 8 }),
      fc.constantFrom(',', ';', '\t', '|'),
      (records, separator) => {
        const text = records.map((record) => `${record.map(quoted).join(separator)}\n`).join('');
        const fields = parse(text, 2, separator).map((item) =>
          'fields' in item ? item.fields : item,
        );
        return JSON.stringify(fields) === JSON.stringify(records);
      },
    ),
  );
  t.pass();
});
