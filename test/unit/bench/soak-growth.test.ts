/** The soak test must distinguish a slow leak from memory that has leveled off. */
import test from 'ava';
import { checkGrowth } from '../../faults/soak/memory.ts';

/** Returns 30 minutes of samples, with a warm-up of 10 minutes and a flush every minute. */
function samples(leakMiBPerMinute: number): number[] {
  return Array.from(
    { length: 1800 },
    (_, second) => Math.min(100, second / 6) + (second % 60) / 2 + (leakMiBPerMinute * second) / 60,
  );
}

test('the soak test accepts a warm-up and flushes, and reports a slow leak', (t) => {
  t.deepEqual(checkGrowth(samples(0)), []);
  t.regex(checkGrowth(samples(1.5)).join(), /memory still grows/);
});
