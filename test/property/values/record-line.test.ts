/** Tests that each exported record is one line of JSON, and that arbitrary bytes round-trip. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { formatRecord, type LineRecord, parseRecord } from '../../../lib/cluster/record-line.ts';
import { json } from '../../../lib/core/base/json.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { anyCharacter } from '../../helpers/runner/any-character.ts';
import '../../helpers/runner/same-cases.ts';

const encode = (text: string) => new TextEncoder().encode(text);

const { typedValue } = fc.letrec((tie) => ({
  typedValue: fc.oneof(
    { maxDepth: 3 },
    fc.date({ noInvalidDate: true }),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.constantFrom(null, 1, '茶\u0001', '1970-01-01T00:00:00.000Z', 'data:;base64,', '\\u005a'),
    fc.array(tie('typedValue'), { maxLength: 3 }),
    fc.dictionary(fc.constantFrom('a', '0', '', '__proto__', 'length', '茶'), tie('typedValue')),
  ),
}));

const bytes = fc.oneof(
  typedValue.map((value) => json().encode(value)),
  fc.constantFrom('"2026-13-45T00:00:00.000\\u005a"', '"\\u0064ata:;base64,%"').map(encode),
  fc.uint8Array({ maxLength: 20 }),
  fc.string({ unit: anyCharacter }).map((text) => encode(text.toWellFormed())),
  fc.json().map(encode),
  fc.jsonValue().map((value) => encode(JSON.stringify(value))),
  // Line ends of all kinds, a byte order mark, and JSON that others would write in another way.
  fc
    .constantFrom(
      '"\u2028\u2029\r\n"',
      '"\u2028"',
      '\ufeff1',
      '1.0',
      '-0',
      ' 1',
      '1e400',
      '"\\ud800"',
    )
    .map(encode),
  fc.constantFrom('{"b":1,"2":2}', '{"__proto__":{"a":1}}', '{"a":1,"a":2}', '').map(encode),
);

const key = fc.oneof(fc.string({ minLength: 1 }), fc.constant(Uint8Array.of(0, 0xff)));
const value = fc.record({ bytes, expiresMs: fc.constantFrom(NO_EXPIRY, 1_766_000_000_000) });
const place = { name: fc.constantFrom('b', 'ü "\n'), n: fc.constantFrom(null, 5) };

const record: fc.Arbitrary<LineRecord> = fc.oneof(
  fc.record({
    ...place,
    kind: fc.constant('bucket' as const),
    key,
    lastWriterWins: fc.boolean(),
    values: fc.array(value, { minLength: 1, maxLength: 3 }),
  }),
  fc.record({
    ...place,
    kind: fc.constant('map' as const),
    key: fc.oneof(key, fc.tuple(key, key)),
    lastWriterWins: fc.constant(false),
    values: fc.tuple(value),
  }),
);

testProp(
  'an exported record round-trips through its JSON line, as a string or as bytes',
  [record],
  (t, record) => {
    const line = formatRecord(record);
    t.notRegex(line, /[\n\r\u2028\u2029]/);
    t.deepEqual(parseRecord(line), record);
    t.deepEqual(parseRecord(encode(line)), record);
    // A file may begin with a byte order mark.
    t.deepEqual(parseRecord(`\ufeff${line}`), record);
    t.deepEqual(parseRecord(encode(`\ufeff${line}`)), record);
    t.deepEqual(
      parseRecord(JSON.stringify(JSON.parse(line))),
      record,
      'the line still parses after another tool has re-serialized it',
    );
  },
);

test('an export writes each value as JSON, text or base64, depending on its content', (t) => {
  const plain = {
    ...({ kind: 'bucket', name: 'carts' } as const),
    key: 'cart:42',
    n: null,
    lastWriterWins: false,
  };
  const lineOf = (...values: (string | Uint8Array)[]) =>
    formatRecord({
      ...plain,
      values: values.map((value) => ({
        bytes: typeof value === 'string' ? encode(value) : value,
        expiresMs: NO_EXPIRY,
      })),
    });
  t.is(
    lineOf('{"items":["book"]}'),
    '{"bucket":"carts","key":"cart:42","json":{"items":["book"]}}',
  );
  t.is(lineOf('a book'), '{"bucket":"carts","key":"cart:42","text":"a book"}');
  t.is(lineOf(Uint8Array.of(255)), '{"bucket":"carts","key":"cart:42","base64":"/w=="}');
  t.is(lineOf('1', 'a'), '{"bucket":"carts","key":"cart:42","siblings":[{"json":1},{"text":"a"}]}');
});

const itemOf = (value: unknown): LineRecord => ({
  kind: 'map',
  name: 'm',
  key: 'k',
  n: null,
  lastWriterWins: false,
  values: [{ bytes: json().encode(value), expiresMs: NO_EXPIRY }],
});

testProp('every value of the JSON codec is exported as `json`', [typedValue], (t, value) => {
  const record = itemOf(value);
  const line = JSON.parse(formatRecord(record));
  t.deepEqual(line.json, JSON.parse(new TextDecoder().decode(record.values[0]!.bytes)));
  t.deepEqual(parseRecord(JSON.stringify(line)), record);
});

test('a date can be changed, removed or set to null in an exported line', (t) => {
  const line = JSON.parse(formatRecord(itemOf({ a: new Date(0), b: new Date(0), c: new Date(0) })));
  const edited = { a: new Date(5), b: null };
  t.deepEqual(parseRecord(JSON.stringify({ ...line, json: edited })), itemOf(edited));
  const withDate = (a: string) => parseRecord(JSON.stringify({ ...line, json: { a } }));
  for (const text of [
    '1970-01-01 00:00:00Z',
    '1970-01-01T05:30:00.000000+05:30',
    '1969-12-31T23:00:00-0100',
  ])
    t.deepEqual(withDate(text), itemOf({ a: new Date(0) }));
  for (const text of ['1970-02-30T00:00:00Z', '1970-01-01T00:00:00', '1970-01-01T00:00:00.0001Z'])
    t.throws(() => withDate(text), { message: /to be a Date/ });
});

test('the field `types` does not count toward the size limit of a value', (t) => {
  const record = itemOf({ ['x'.repeat(2 ** 21)]: new Date(0) });
  t.notThrows(() => parseRecord(formatRecord(record), record.values[0]!.bytes.length));
});

const refused: [line: string | Uint8Array, message: RegExp][] = [
  ['{"id":1}', /plain JSON object.*Convert the file/],
  ['id,name', /looks like CSV.*Convert the file to JSON Lines/],
  ['"id";"name"', /looks like CSV/],
  ['email', /CSV with one column.*Convert the file/],
  ['ann@example.com', /CSV with one column/],
  ['id\tname', /looks like tab-separated/],
  ['- id: 1', /looks like YAML/],
  ['INSERT INTO users VALUES (1, 2);', /looks like SQL/],
  ['"key": "a",', /^The line is not valid JSON/],
  ['{"bucket":"b"', /^The line is not valid JSON/],
  [
    '{"bucket":"b"}\n{"bucket":"b"}',
    /^The line is not valid JSON: it contains several lines\. Pass each/,
  ],
  [
    '{"bucket":"b"}{"bucket":"b"}',
    /^The line is not valid JSON: there is more text after the record\. Write each/,
  ],
  [Uint8Array.of(0x22, 0xff, 0x22), /^The line is not valid UTF-8/],
  [{ bucket: 'b' } as unknown as string, /^Invalid line: got Object, expected a string/],
  ['{"map":"m","key":"k","json":{"a":"May"},"types":{"a":"Date"}}', /`json.a` to be a Date/],
  ['{"map":"m","key":"k","json":"data:;base64,%","types":"Buffer"}', /`json` to be a Buffer/],
  ['{"map":"m","key":"k","json":1,"types":"Map"}', /^Invalid `types`/],
  ['{"map":"m","key":"k","text":"","types":{}}', /only valid together with `json`/],
  ['{"map":"m","indexes":{"a":[]}}', /^Invalid indexes.a/],
  ['{"map":"m","json":1,"indexes":{"a":"a"}}', /^The field `key` is missing/],
  ['{"bucket":"b","indexes":{"a":"a"}}', /^A bucket cannot have/],
  ['{"export":"begin","format":5,"more":1}', /has format 5.*Upgrade/],
  ['{"export":"end"}', /^Invalid lineCount/],
  ['[]', /a JSON array instead of an object/],
  ['{"bucket":1,"key":"k","json":1}', /^Invalid bucket: got number/],
  ['{"bucket":"b","json":1}', /^The field `key` is missing/],
  ['{"bucket":"b","key":["g","k"],"json":1}', /^Invalid key: got Array/],
  ['{"map":1,"key":"k","json":1}', /^Invalid map: got number/],
  ['{"map":"m","key":["g"],"json":1}', /^Invalid key: got Array/],
  ['{"map":"m","key":["g",["k","l"]],"json":1}', /^Invalid key: got Array/],
  ['{"map":"m","bucket":"b","key":"k","json":1}', /^A map item cannot have the field `bucket`/],
  ['{"map":"m","key":"k","siblings":[{"json":1}]}', /^A map item cannot have the field `siblings`/],
  ['{"bucket":"b","key":{"base64":"%"},"json":1}', /^The field `base64` is not/],
  ['{"bucket":"b","key":"k"}', /^A value needs exactly one of/],
  ['{"bucket":"b","key":"k","json":1,"text":"1"}', /^A value needs exactly one of/],
  ['{"bucket":"b","key":"k","txet":"1"}', /Did you mean `text`/],
  ['{"bucket":"b","key":"k","json":1,"expiresMs":0.5}', /^Invalid expiresMs: got 0.5/],
  ['{"bucket":"b","key":"k","text":1}', /^Invalid `text` field: got number/],
  ['{"bucket":"b","key":"k","text":"\\ud800"}', /^The field `text` contains a lone surrogate/],
  ['{"bucket":"b","key":"k","siblings":[]}', /^Invalid siblings: got Array/],
  ['{"bucket":"b","key":"k","siblings":[{"json":1}],"json":1}', /^A line can have either/],
  ['{"bucket":"b","key":"k","siblings":[{"json":1,"since":1}]}', /Unknown sibling field/],
];

for (const [line, message] of refused) {
  test(`import rejects the invalid line ${line}`, (t) => {
    const error = t.throws(() => parseRecord(line), { message });
    t.true(isRingletError(error, 'RINGLET_LINE_INVALID') && error.definite);
  });
}
