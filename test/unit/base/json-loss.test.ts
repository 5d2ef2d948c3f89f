/** Finds everything that `JSON.parse` would silently lose, and nothing else. */
import test from 'ava';
import fc from 'fast-check';
import { findJsonLoss } from '../../../lib/core/base/json-loss.ts';
import '../../helpers/runner/same-cases.ts';

const kept = [
  ...[
    '0',
    '-0',
    '0.0',
    '1.0',
    '1e3',
    '100000000000000000000000',
    '5e-324',
    '1.7976931348623157e308',
  ],
  // C and R write more digits than needed.
  ...['0.10000000000000001', '0.1000000000000000055511151231257827', '123456789012345.67'],
  ...[
    '9007199254740992',
    '{"a":{"a":[{"a":1},{"a":1}]},"b":"a"}',
    '["a","a"]',
    '{"a":"\\\\","b":"\\""}',
  ],
  '"9007199254740993"',
];

const lost: [text: string, what: RegExp][] = [
  ['{"id":9007199254740993}', /number 9007199254740993 /],
  ['[1, -12345678901234567890]', /number -12345678901234567890 /],
  // JavaScript can represent this number, but prints it as 36028797018963970.
  ['36028797018963968', /number 36028797018963968 /],
  ['1e400', /number 1e400 /],
  ['1E-400', /number 1E-400 /],
  ['3.14159265358979323846', /number 3\.14/],
  [`0.${'1'.repeat(10_000)}`, /number 0\.1+… /],
  ['{"a":1,"a":2}', /^the property "a" appears twice/],
  ['{"a" : 1, "\\u0061" : 2}', /^the property "a" appears twice/],
  ['{"x":[{"b":{},"b":{}}]}', /^the property "b" appears twice/],
];

test('findJsonLoss accepts JSON that parses without loss', (t) => {
  for (const text of kept) t.is(findJsonLoss(text), null, text);
});

test('findJsonLoss reports lost number precision and duplicate properties', (t) => {
  for (const [text, what] of lost) {
    t.notThrows(() => JSON.parse(text));
    t.regex(findJsonLoss(text) ?? '', what, text.slice(0, 40));
  }
});

test('findJsonLoss accepts any output of JSON.stringify', (t) => {
  fc.assert(
    fc.property(fc.jsonValue(), fc.constantFrom(0, 2), (value, indent) => {
      return findJsonLoss(JSON.stringify(value, null, indent)) === null;
    }),
  );
  t.pass();
});

test('findJsonLoss accepts a double that lies halfway between two 17-digit decimals', (t) => {
  t.is(findJsonLoss('-258412486889473.62'), null);
  t.not(findJsonLoss('-258412486889473.61'), null);
});

test('findJsonLoss accepts an integer if and only if it round-trips unchanged', (t) => {
  const whole = fc.oneof(
    fc.bigInt({ min: -(10n ** 20n), max: 10n ** 20n }),
    // JavaScript can represent some of these numbers, but prints them differently.
    fc.bigInt({ min: 2n ** 50n, max: 2n ** 60n }).map((value) => value & ~0x3ffn),
  );
  fc.assert(
    fc.property(whole, (value) => {
      const isSame = JSON.stringify(JSON.parse(String(value))) === String(value);
      return (findJsonLoss(String(value)) === null) === isSame;
    }),
    { numRuns: 1000 },
  );
  t.pass();
});

test('findJsonLoss handles strings with a million escapes or spaces', (t) => {
  const text = JSON.stringify(['\\"'.repeat(1_000_000), ' '.repeat(1_000_000)]);
  t.is(findJsonLoss(text), null);
});
