/** Locale-formatted numbers are either parsed unambiguously or rejected with a reason. */
import test from 'ava';
import fc from 'fast-check';
import {
  type DecimalMark,
  decimalMarkOf,
  type NoDecimal,
  readInteger,
  splitDecimal,
} from '../../../lib/terminal/input/decimals.ts';
import '../../helpers/runner/same-cases.ts';

/** Returns the value of the digits that `splitDecimal` finds, or its reason. */
function numberOf(text: string, mark: DecimalMark | null): number | NoDecimal {
  const parts = splitDecimal(text, mark);
  if (typeof parts === 'string') return parts;
  return Number(`${parts.isNegative ? '-' : ''}0${parts.whole}.${parts.fraction}`) + 0;
}

const numbers: [text: string, mark: DecimalMark | null, expected: number | NoDecimal][] = [
  ['6', null, 6],
  ['6.0', null, 6],
  ['-2.55', null, -2.55],
  ['2,55', null, 2.55],
  ['0.001', null, 0.001],
  ['0,125', null, 0.125],
  [' 2.55 ', null, 2.55],
  ['\u22122.55', null, -2.55],
  ['+1', null, 1],
  ['.5', null, 0.5],
  ['1.234', '.', 1.234],
  ['1.234', ',', 1234],
  ['1.234', null, 'ambiguous'],
  ['1,234', null, 'ambiguous'],
  ['1,234', '.', 1234],
  ['1.234,5', null, 1234.5],
  ['1,234.50', null, 1234.5],
  ['1.234.567', null, 1234567],
  ['1\u00a0234,5', null, 1234.5],
  ['1\u202f234', null, 1234],
  ["1'234.5", null, 1234.5],
  ['2.55E0', null, 2.55],
  ['2.55e+2', null, 255],
  ['25500000e-7', null, 2.55],
  ['2.5500000000000000', null, 2.55],
  ['0e999', null, 0],
  ['-0', null, 0],
  ...['', ' ', '-', '.', ',', '1.2.3', '12.34.567', '1,23,456', '6 pcs', '£2.55', '(6)', '6-'].map(
    (text): [string, null, NoDecimal] => [text, null, 'no number'],
  ),
  ...['0x10', 'NaN', 'Infinity', '1_000', '\uff16', '½', '1e', '9'.repeat(10_000)].map(
    (text): [string, null, NoDecimal] => [text, null, 'no number'],
  ),
];

for (const [text, mark, expected] of numbers) {
  test(`parsing ${JSON.stringify(text.slice(0, 30))} with decimal separator ${JSON.stringify(mark)} gives: ${expected}`, (t) => {
    t.is(numberOf(text, mark), expected);
  });
}

test('decimal: an integer may have a zero fraction, such as 6.0', (t) => {
  t.is(readInteger('6.0', null), 6);
  t.is(readInteger('-6,00', null), -6);
  t.is(readInteger('1.000', '.'), 1);
  t.is(readInteger('1.000', ','), 1000);
  t.is(readInteger('6.5', null), 'too precise');
  t.is(readInteger('1e-9', null), 'too precise');
  t.is(readInteger('1234567890123456', null), 'too large');
  t.is(readInteger('1e999', null), 'too large');
  t.is(readInteger('-0', null), 0);
});

test('decimal: the decimal separator is inferred only from unambiguous numbers', (t) => {
  const marks = ['6', '2.55', '2,55', '1.234', '1,234', '1,234.5', '1.234.567', 'x'].map((text) =>
    decimalMarkOf(text, null),
  );
  t.deepEqual(marks, [null, '.', ',', null, null, '.', ',', null]);
  t.deepEqual(
    ['1.234', '1,234'].map((text) => decimalMarkOf(text, '.')),
    ['.', null],
  );
});

test('decimal: a price parses to the same value with any decimal and thousands separators', (t) => {
  const forms = fc.constantFrom<[DecimalMark, string]>(
    ['.', ''],
    [',', ''],
    ['.', ','],
    [',', '.'],
  );
  const price = fc.integer({ min: -999_999_999, max: 999_999_999 });
  fc.assert(
    fc.property(price, forms, (cents, [mark, grouping]) => {
      const digits = String(Math.abs(cents)).padStart(3, '0');
      const whole = digits.slice(0, -2).replace(/\B(?=(?:\d{3})+$)/g, grouping);
      const text = `${cents < 0 ? '-' : ''}${whole}${mark}${digits.slice(-2)}`;
      return numberOf(text, null) === cents / 100 && decimalMarkOf(text, null) === mark;
    }),
  );
  t.pass();
});

test('decimal: random input gives a safe integer or a rejection reason, and never throws', (t) => {
  const text = fc.string({ unit: fc.constantFrom(...'0123456789.,-+eE \u00a0'), maxLength: 20 });
  fc.assert(
    fc.property(text, fc.constantFrom(null, '.', ','), (text, mark) => {
      const value = readInteger(text, mark);
      return typeof value === 'string' || Number.isSafeInteger(value);
    }),
  );
  t.pass();
});
