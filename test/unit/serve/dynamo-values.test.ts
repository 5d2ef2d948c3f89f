/** Attribute values of DynamoDB: numbers, checks, sizes and the order of keys. */
import test from 'ava';
import { DynamoError } from '../../../lib/emulators/dynamo/errors.ts';
import { changeOf } from '../../../lib/emulators/dynamo/tables/change-log.ts';
import {
  checkValueTypes,
  readAttributeValue,
  readItem,
} from '../../../lib/emulators/dynamo/values/attribute-value.ts';
import { compareValues, equalValues } from '../../../lib/emulators/dynamo/values/compare.ts';
import {
  addDecimals,
  formatDecimal,
  parseDecimal,
} from '../../../lib/emulators/dynamo/values/decimal.ts';
import { itemSize } from '../../../lib/emulators/dynamo/values/item-size.ts';
import { keyBytes } from '../../../lib/emulators/dynamo/values/key-bytes.ts';

const nines = '9'.repeat(38);

test('DynamoDB: numbers are normalized to one canonical form', (t) => {
  const forms = [
    ['1.50E2', '150'],
    ['-0', '0'],
    ['0E+1000000000', '0'],
    ['+007', '7'],
    ['.5', '0.5'],
    ['5.', '5'],
    ['-1.20', '-1.2'],
    ['1e-130', `0.${'0'.repeat(129)}1`],
    ['9.9E125', `99${'0'.repeat(124)}`],
    [nines, nines],
    [`0.000${nines}000`, `0.000${nines}`],
  ] as const;
  for (const [written, expected] of forms) {
    t.is(formatDecimal(parseDecimal(written)), expected, written);
  }
});

test('DynamoDB: malformed numbers, and numbers or sums beyond the range or precision, are rejected', (t) => {
  const refused = [
    ['', 'The parameter cannot be converted to a numeric value'],
    ['one', 'The parameter cannot be converted to a numeric value: one'],
    ['.', 'The parameter cannot be converted to a numeric value: .'],
    ['0x10', 'The parameter cannot be converted to a numeric value: 0x10'],
    [`${nines}1`, 'Attempting to store more than 38 significant digits in a Number'],
  ] as const;
  for (const [text, message] of refused) t.throws(() => parseDecimal(text), { message }, text);
  t.throws(() => parseDecimal('1E126'), { message: /^Number overflow/ });
  t.throws(() => parseDecimal('1E+1000000000'), { message: /^Number overflow/ });
  t.throws(() => parseDecimal('1E-131'), { message: /^Number underflow/ });
  const sum = (a: string, b: string) =>
    formatDecimal(addDecimals(parseDecimal(a), parseDecimal(b)));
  t.is(sum('0.1', '0.2'), '0.3');
  t.is(sum(nines, '1'), `1${'0'.repeat(38)}`);
  t.is(sum('5', '-5'), '0');
  t.throws(() => sum(nines, '0.1'), { instanceOf: DynamoError });
  t.throws(() => sum('1E125', '1E-130'), { instanceOf: DynamoError });
  t.throws(() => sum('1E50', '1'), { message: /^Number overflow/ });
});

test('DynamoDB: attribute values are validated and normalized', (t) => {
  t.deepEqual(readAttributeValue({ NS: ['1.0', '2'] }), { NS: ['1', '2'] });
  for (const value of [{ S: '' }, { B: '' }, { SS: ['', 'a'] }, { BS: ['', 'YQ=='] }]) {
    t.deepEqual(readAttributeValue({ ...value, N: null }), value as never);
  }
  const refused = [
    [{}, /AttributeValue is empty/],
    [{ S: 'a', N: '1' }, /more than one datatypes/],
    [{ NULL: false }, /Null attribute value types must have the value of true/],
    [{ SS: [] }, /string set {2}may not be empty/],
    [{ SS: ['a', 'a'] }, /\[a, a\] contains duplicates/],
    [{ NS: ['1', '1.0'] }, /contains duplicates/],
  ] as const;
  for (const [value, message] of refused) {
    t.throws(() => readAttributeValue(value), { name: 'ValidationException', message });
  }
  const wrong = [
    null,
    'a',
    [],
    { S: 1 },
    { N: 1 },
    { B: 'a' },
    { B: '!!!!' },
    { L: {} },
    { M: [] },
  ];
  for (const value of wrong) {
    t.throws(() => checkValueTypes(value), { name: 'SerializationException' });
  }
});

test('DynamoDB: string and binary sets are sorted bytewise, and number sets numerically', (t) => {
  const [smaller, greater] = [`${nines.slice(1)}8`, nines];
  const sets = [
    [{ SS: ['tea', 'Milk', 'bread'] }, { SS: ['Milk', 'bread', 'tea'] }],
    [{ NS: ['10', greater, '9', smaller, '-1'] }, { NS: ['-1', '9', '10', smaller, greater] }],
    [{ BS: ['/w==', 'YQ==', 'AA=='] }, { BS: ['AA==', 'YQ==', '/w=='] }],
  ] as const;
  for (const [given, sorted] of sets) t.deepEqual(readAttributeValue(given), sorted);
});

test('DynamoDB: values nested deeper than 32 levels are rejected without a stack overflow', (t) => {
  const nested = (depth: number): unknown => {
    let value: unknown = { S: 'a' };
    for (let level = 0; level < depth; level++) value = { L: [value] };
    return value;
  };
  checkValueTypes(nested(32));
  t.notThrows(() => readAttributeValue(nested(32)));
  t.throws(() => readAttributeValue(nested(33)), { message: /Nesting Levels/ });
  t.throws(() => checkValueTypes(nested(100_000)), { message: /Nesting Levels/ });
});

test('DynamoDB: `__proto__` is an ordinary attribute name', (t) => {
  const item = readItem(JSON.parse('{"__proto__":{"M":{"__proto__":{"S":"a"}}}}'));
  t.is(JSON.stringify(item), '{"__proto__":{"M":{"__proto__":{"S":"a"}}}}');
  t.is(Object.getPrototypeOf(item), null);
});

test('DynamoDB: item sizes are calculated as on AWS', (t) => {
  const sizes = [
    [{ a: { S: 'é' } }, 3],
    [{ a: { N: '100' } }, 3],
    [{ a: { N: '-123.45' } }, 5],
    [{ a: { B: 'AAECAw==' } }, 5],
    [{ a: { BOOL: true } }, 2],
    [{ a: { L: [{ NULL: true }, { NULL: true }] } }, 8],
    [{ a: { M: { bc: { S: 'd' } } } }, 8],
    [{ a: { SS: ['b', 'cd'] } }, 4],
  ] as const;
  for (const [item, size] of sizes) t.is(itemSize(item), size, JSON.stringify(item));
});

test('DynamoDB: sets compare without order, numbers numerically, and strings by their UTF-8 bytes', (t) => {
  t.true(equalValues({ SS: ['a', 'b'] }, { SS: ['b', 'a'] }));
  t.false(equalValues({ SS: ['1'] }, { NS: ['1'] }));
  t.true(equalValues({ M: { a: { L: [{ N: '1' }] } } }, { M: { a: { L: [{ N: '1' }] } } }));
  t.false(equalValues({ M: { a: { N: '1' } } }, { M: { b: { N: '1' } } }));
  t.true(compareValues({ N: '9' }, { N: '10' })! < 0);
  t.is(compareValues({ N: '9' }, { S: '10' }), undefined);
  // UTF-8 has the emoji last, UTF-16 the other character.
  t.true(compareValues({ S: '\uffee' }, { S: '😀' })! < 0);
  t.true(compareValues({ B: 'gA==' }, { B: 'fw==' })! > 0);
});

test('DynamoDB: encoded number keys sort numerically even if one is a prefix of another', (t) => {
  const numbers = [
    '-100.5',
    '-100',
    '-1.5',
    '-1.01',
    '-1',
    '0',
    '1',
    '1.01',
    '1.5',
    '100',
    '100.5',
  ];
  const keys = numbers.map((text) => Buffer.from(keyBytes('N', text)));
  t.deepEqual(keys.toSorted(Buffer.compare), keys);
});

test('DynamoDB: a write that only reorders attributes or set members produces no stream record', (t) => {
  const item = { id: { S: 'ann' }, tags: { SS: ['a', 'b'] } };
  t.is(changeOf(item, { tags: { SS: ['b', 'a'] }, id: { S: 'ann' } }, false), null);
  t.is(changeOf(undefined, undefined, false), null);
  t.like(changeOf(item, { id: { S: 'ann' } }, false), { before: item });
  t.like(changeOf(undefined, item, false), { before: null, after: item });
  t.like(changeOf(item, undefined, true), { after: null, isExpiry: true });
});
