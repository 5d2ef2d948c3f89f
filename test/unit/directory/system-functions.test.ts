/** The random numbers from which a cluster draws its seeds and IDs. */
import test from 'ava';
import { randomBytes, randomNumber } from '../../../workers/system/random.ts';

test('randomNumber returns distinct integers below 2^47', (t) => {
  const numbers = Array.from({ length: 1000 }, randomNumber);
  t.true(numbers.every((number) => Number.isSafeInteger(number) && number >= 0));
  // A probability of 2^-1000 that all are in the lower half.
  const largest = Math.max(...numbers);
  t.true(largest < 2 ** 47 && largest >= 2 ** 46, `${largest}`);
  t.is(new Set(numbers).size, numbers.length);
  t.is(randomBytes(16).length, 16);
});
