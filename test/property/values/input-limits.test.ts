/** Fuzzes the checks that run before input is parsed or encoded. */
import test from 'ava';
import fc from 'fast-check';
import { structured } from '../../../lib/adapters/structured.ts';
import { boundedEncodeOf, type Codec } from '../../../lib/core/base/codec.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { findExceededLimit } from '../../../lib/core/base/json-limits.ts';
import '../../helpers/runner/same-cases.ts';

const runs = { numRuns: 500 };
const punctuation = fc.string({ unit: fc.constantFrom(...'[]{}",:\\u\n\x01é😀'), maxLength: 30 });
const values = fc.oneof(fc.jsonValue(), fc.dictionary(punctuation, fc.array(punctuation)));

function depthOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  return 1 + Math.max(0, ...Object.values(value).map(depthOf));
}

test('the depth of JSON is measured exactly, and its size is never overestimated', (t) => {
  const property = fc.property(fc.array(values), fc.nat(2), (value, indent) => {
    const text = JSON.stringify(value, null, indent).replaceAll('é', '\\u00e9');
    const [depthMax, bytesMax] = [depthOf(value), Buffer.byteLength(JSON.stringify(value))];
    return [text, Buffer.from(text)].every(
      (input) =>
        findExceededLimit(input, { depthMax, bytesMax }) === null &&
        findExceededLimit(input, { depthMax: depthMax - 1 }) === 'depth' &&
        findExceededLimit(input, { bytesMax: 1 }) === 'size',
    );
  });
  t.notThrows(() => fc.assert(property, runs));
});

const tagged = fc.array(
  fc.oneof(
    fc.date({ noInvalidDate: true }),
    punctuation.map((text) => Buffer.from(text)),
  ),
);
const cloned = fc.anything({
  withMap: true,
  withSet: true,
  withTypedArray: true,
  withBoxedValues: true,
  withSparseArray: true,
});
const codecs: [Codec<unknown>, fc.Arbitrary<unknown>][] = [
  [string, punctuation],
  [json(), fc.oneof(values, tagged)],
  [structured(), fc.oneof(values, tagged, fc.array(cloned))],
];

for (const [codec, arbitrary] of codecs) {
  test(`the ${codec.name} codec fails early only if the value exceeds the limit`, (t) => {
    const encode = boundedEncodeOf(codec)!;
    t.throws(() => encode('x'.repeat(11), 10), { code: 'RINGLET_VALUE_TOO_LARGE' });
    const property = fc.property(arbitrary, (value) => {
      // `map` passes the index 0, which must not be taken for a limit.
      const [bytes] = [value].map(codec.encode);
      encode(value, bytes!.length);
    });
    t.notThrows(() => fc.assert(property, runs));
  });
}
