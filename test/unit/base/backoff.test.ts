/** Exponential backoff: growth, cap and jitter. */
import test from 'ava';
import { backoffMs } from '../../../lib/core/base/backoff.ts';

test('the delay doubles up to the cap, however many retries there are', (t) => {
  const delays = [0, 1, 2, 3, 5000].map((count) => backoffMs({ firstMs: 10, maxMs: 50 }, count));
  t.deepEqual(delays, [10, 20, 40, 50, 50]);
});

test('jitter shortens a capped delay by at most its fraction', (t) => {
  const savingOf = (jitter: number, draw: number) =>
    backoffMs({ firstMs: 10, maxMs: 100 }, 9) -
    backoffMs({ firstMs: 10, maxMs: 100, jitter }, 9, { float: () => draw });
  t.deepEqual(
    [savingOf(0.25, 0), savingOf(0.25, 1), savingOf(1, 0), savingOf(1, 0.5)],
    [25, 0, 100, 50],
  );
});

test('a backoff without jitter draws no random number', (t) => {
  const random = { float: () => t.fail() };
  t.is(backoffMs({ firstMs: 10, maxMs: 100, jitter: 0 }, 1, random), 20);
});
