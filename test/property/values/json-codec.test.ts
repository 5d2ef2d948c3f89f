/** Compares the JSON codec's bytes, values and errors with those of the reference codec. */
import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import fc from 'fast-check';
import { boundedEncodeOf } from '../../../lib/core/base/codec.ts';
import { json } from '../../../lib/core/base/json.ts';
import { parsePlainJson } from '../../../lib/core/base/json-marks.ts';
import '../../helpers/runner/same-cases.ts';
import { referenceJson } from './reference-json.ts';

const runs = { numRuns: 1000 };
const codec = json<unknown>({ depthMax: 1000 });
const reference = referenceJson<unknown>({ depthMax: 1000 });

const TIME = '2011-12-09T12:50:00.000';
const DATE_SOURCE = `${TIME}\\u005a`;
const BUFFER_SOURCE = '\\u0064ata:;base64,AQID';

function joined(parts: readonly string[]): fc.Arbitrary<string> {
  return fc.string({ unit: fc.constantFrom(...parts), maxLength: 3 });
}

/** Strings that imitate the stored marks and the decoder's labels. */
const strings = joined([
  ...[DATE_SOURCE, BUFFER_SOURCE, TIME, `${TIME}Z`, 'data:;base64,AQID'],
  ...['\0', '\0D', '\0B', '\0S', `\0D${TIME}Z`, '\\u0000', '\x01'],
  ...['"', '\\', ':', '":', 'é', '😀', '\ud800', '\udc00', '%22'],
]);
const names = fc.oneof(strings, fc.constantFrom('__proto__', 'toJSON', 'rawJSON', 'a', '0', '7'));
const dates = fc.date({ noInvalidDate: true });
const buffers = fc.uint8Array({ maxLength: 30 }).map((bytes) => Buffer.from(bytes));
const leaves = fc.oneof(strings, dates, buffers, fc.constantFrom(null, true, 1, -2.5));

type Wrapper = (member: unknown) => unknown;

/** Generates frozen values, so that an encoder that modifies its input throws. */
function trees(leaf: fc.Arbitrary<unknown>, wrappers: Wrapper[], depth = 3): fc.Arbitrary<unknown> {
  if (depth === 0) return leaf;
  const member = trees(leaf, wrappers, depth - 1);
  const entries = fc.array(fc.tuple(names, member), { maxLength: 4 });
  return fc.oneof(
    leaf,
    fc.array(member, { maxLength: 4 }).map(Object.freeze),
    entries.map(Object.fromEntries).map(Object.freeze),
    fc.tuple(fc.constantFrom(...wrappers), member).map(([wrap, value]) => wrap(value)),
  );
}

/** Describes a result or an error, including the types and the order of properties. */
function outcomeOf(call: () => unknown): string {
  try {
    return inspect(call(), { depth: null, maxStringLength: null });
  } catch (error) {
    return `${(error as { code?: string }).code} ${error}`;
  }
}

function assertSameDecoding(text: string): void {
  const [actual, expected] = [codec, reference].map(({ decode }) =>
    outcomeOf(() => decode(Buffer.from(text))),
  );
  assert.equal(actual, expected);
}

test('no string or property name is read back as a date or a Buffer', (t) => {
  const property = fc.property(trees(leaves, [(shared) => [shared, shared]]), (value) => {
    const bytes = codec.encode(value);
    assert.deepEqual(bytes, reference.encode(value));
    assert.deepEqual(codec.decode(bytes), value);
  });
  t.notThrows(() => fc.assert(property, runs));
});

test('unusual and invalid values get the bytes or the error of the reference codec', (t) => {
  const unusual = fc.constantFrom<unknown>(
    ...[undefined, Number.NaN, -0, 1n, Symbol('s'), () => 1, new Array(1), Object('boxed')],
    ...[new Map(), new Uint8Array(1), new Date(Number.NaN), new URL('https://example.com/Z')],
    runInNewContext('({ at: [new Date(5)] })'),
  );
  const wrappers: Wrapper[] = [
    // The reference loses a date or Buffer that `toJSON` returns, which has a test of its own.
    (member) => ({
      toJSON: () => (member instanceof Date || Buffer.isBuffer(member) ? [member] : member),
    }),
    (member) => ({ toJSON: (key: string) => ({ key, member }) }),
    (member) => [{ toJSON: () => `${TIME}Z` }, member],
    (member) => Object.assign(new Date(0), { toJSON: () => member }),
    (member) => Object.assign([new Date(0)], { toJSON: () => member }),
    (member) => Object.assign(Object.create(null), { member }),
    (member) => Object.assign(Object.create({ inherited: new Date(0), method() {} }), { member }),
    (member) => Object.defineProperty({}, 'computed', { enumerable: true, get: () => [member] }),
    (member) => Object.defineProperty({ at: new Date(0) }, 'hidden', { value: member }),
    (member) => new Proxy({ member }, {}),
  ];
  const values = trees(fc.oneof({ arbitrary: leaves, weight: 8 }, unusual), wrappers);
  const limits = [fc.constantFrom(2, 64, 64), fc.constantFrom(60, 1e6, 1e6)] as const;
  const property = fc.property(values, ...limits, (value, depthMax, bytesMax) => {
    const [actual, expected] = [json, referenceJson].map((create) => {
      const encode = boundedEncodeOf(create<unknown>({ depthMax }))!;
      return outcomeOf(() => Buffer.from(encode(value, bytesMax)).toString('latin1'));
    });
    assert.equal(actual, expected);
  });
  t.notThrows(() => fc.assert(property, runs));
});

const stringSources = fc
  .oneof(
    fc.constantFrom(DATE_SOURCE, BUFFER_SOURCE, `${TIME}Z`, '__proto__', '0', '\\u0030'),
    joined([
      ...[DATE_SOURCE, BUFFER_SOURCE, `${TIME}\\u005A`, '\\u005a', '+27', '\\u0000', '\\u0000D'],
      ...['\\"', '\\\\', '\\/', '\\n', '\\u0022', 'u0000', ':', '=', '😀'],
    ]),
  )
  .map((source) => `"${source}"`);

/** The reference misreads some names after one with a backslash. The round trips cover those names. */
const nameSources = stringSources.filter((source) => !source.includes('\\\\'));

/** Generates JSON of other writers, with whitespace, optional escapes and duplicate properties. */
function foreignTexts(depth: number): fc.Arbitrary<string> {
  if (depth === 0) return stringSources;
  const member = foreignTexts(depth - 1);
  const property = fc.tuple(nameSources, fc.constantFrom(':', ' \t\r\n: '), member);
  return fc.oneof(
    fc.oneof(stringSources, fc.constantFrom('null', '-0', '1e999')),
    fc.array(member, { maxLength: 4 }).map((members) => `[${members.join(' ,')}]`),
    fc.array(property, { maxLength: 4 }).map((all) => `{${all.map((parts) => parts.join(''))}}`),
  );
}

test('foreign JSON is decoded as by the reference codec [slow]', (t) => {
  t.notThrows(() => fc.assert(fc.property(foreignTexts(3), assertSameDecoding), runs));
});

test('corrupt JSON gets the value or the error of the reference codec [slow]', (t) => {
  const insertions = joined(['"', '\\', '\0', '\n', ':', '\\u0000', DATE_SOURCE, BUFFER_SOURCE]);
  const edits = fc.tuple(foreignTexts(2), fc.nat(), fc.nat(3), insertions);
  const texts = edits.map(([text, position, removedCount, inserted]) => {
    const at = position % text.length;
    return text.slice(0, at) + inserted + text.slice(at + removedCount);
  });
  t.notThrows(() => fc.assert(fc.property(texts, assertSameDecoding), runs));
});

test('the last of two duplicate properties determines the type', (t) => {
  const decode = (text: string) => codec.decode(Buffer.from(text));
  t.deepEqual(decode(`{"a":"${DATE_SOURCE}","a":"${TIME}Z"}`), { a: `${TIME}Z` });
  t.deepEqual(decode(`{"a":"${TIME}Z","a":"${DATE_SOURCE}"}`), { a: new Date(`${TIME}Z`) });
});

test('an escaped property name is not confused with a similar one', (t) => {
  const value = ['C:\\', 'C:\t', 'C:"', 'C:\0'].map((name) =>
    Object.fromEntries([
      ['similarNames', 1],
      [name, 2],
    ]),
  );
  // This object stays alive, so that V8 keeps expecting its property names.
  const earlier: unknown = JSON.parse(JSON.stringify(value[0]));
  for (const object of value) t.deepEqual(codec.decode(codec.encode(object)), object);
  t.deepEqual(earlier, value[0]);
});

test('a date or Buffer that toJSON returns is preserved', (t) => {
  for (const value of [new Date(5), Buffer.of(1)])
    t.deepEqual(codec.decode(codec.encode({ toJSON: () => value })), value);
});

test('parsePlainJson agrees with JSON.parse, and restores no dates or Buffers', (t) => {
  const agrees = (text: string) => assert.deepEqual(parsePlainJson(text), JSON.parse(text));
  t.notThrows(() => fc.assert(fc.property(foreignTexts(2), agrees), runs));
});

test('an escape sequence between two strings is a syntax error', (t) => {
  for (const text of ['["a"\\u002c":"]', `["a"${DATE_SOURCE}"]`, '["\\n"\\u0000"]', '\\', '"\\"'])
    t.throws(() => codec.decode(Buffer.from(text)), { instanceOf: SyntaxError });
});

test('dates and Buffers are restored at the maximum depth', (t) => {
  let value: unknown = [new Date(0), Buffer.of(1), '\0D'];
  for (let depth = 2; depth < 1000; depth++) value = depth % 2 === 0 ? { value } : [value];
  const bytes = codec.encode(value);
  t.is(Buffer.compare(bytes, reference.encode(value)), 0);
  t.is(Buffer.compare(bytes, reference.encode(codec.decode(bytes))), 0);
  t.throws(() => codec.encode([value]), { code: 'RINGLET_VALUE_DEPTH' });
});
