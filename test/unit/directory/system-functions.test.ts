/** SHA-256 and random numbers, which a cluster has without loading `node:crypto`. */
import { createHash } from 'node:crypto';
import test from 'ava';
import { randomBytes, randomNumber } from '../../../workers/system/random.ts';
import { sha256 } from '../../../workers/system/sha256.ts';

test('sha256 matches node:crypto for inputs of 0 to 199 characters', (t) => {
  for (let length = 0; length < 200; length++) {
    const text = 'aé0 '.repeat(length).slice(0, length);
    const expected = createHash('sha256').update(text).digest('hex');
    t.is(sha256(text).toString('hex'), expected, `${length} characters`);
  }
});

test('randomNumber returns distinct integers below 2^47', (t) => {
  const numbers = Array.from({ length: 1000 }, randomNumber);
  t.true(numbers.every((number) => Number.isSafeInteger(number) && number >= 0));
  // A probability of 2^-1000 that all are in the lower half.
  const largest = Math.max(...numbers);
  t.true(largest < 2 ** 47 && largest >= 2 ** 46, `${largest}`);
  t.is(new Set(numbers).size, numbers.length);
  t.is(randomBytes(16).length, 16);
});
