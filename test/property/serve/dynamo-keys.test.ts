/** Tests that encoded DynamoDB keys sort in the same order as their values. */
import { fc, testProp } from '@fast-check/ava';
import { compareValues } from '../../../lib/emulators/dynamo/values/compare.ts';
import { formatDecimal, parseDecimal } from '../../../lib/emulators/dynamo/values/decimal.ts';
import { keyBytes } from '../../../lib/emulators/dynamo/values/key-bytes.ts';
import '../../helpers/runner/same-cases.ts';

const DIGITS_MAX = 10n ** 38n - 1n;

/** All numbers that fit; many of them differ in the last digit, the sign or the exponent alone. */
const number = fc
  .tuple(
    fc.oneof(fc.bigInt(-DIGITS_MAX, DIGITS_MAX), fc.bigInt(-200n, 200n)),
    fc.oneof(fc.integer({ min: -130, max: 88 }), fc.integer({ min: -3, max: 3 })),
  )
  .map(([digits, exponent]) => formatDecimal(parseDecimal(`${digits}E${exponent}`)));

testProp('DynamoDB: encoded number keys sort in numeric order', [number, number], (t, a, b) => {
  const [first, second] = [keyBytes('N', a), keyBytes('N', b)];
  t.is(Math.sign(Buffer.compare(first, second)), compareValues({ N: a }, { N: b })!);
  t.true(first.length <= 21);
});

const text = fc.string({ unit: 'binary', maxLength: 5 });

testProp(
  'DynamoDB: encoded string keys sort in the same order as their values',
  [text, text],
  (t, a, b) => {
    const order = Buffer.compare(keyBytes('S', a), keyBytes('S', b));
    t.is(Math.sign(order), Math.sign(compareValues({ S: a }, { S: b })!));
  },
);
