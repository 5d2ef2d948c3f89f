/** Tests the rounding of chart axis steps. */
import test from 'ava';
import { roundStep } from '../../../lib/core/base/round-steps.ts';

test('a chart axis step is rounded up to 1, 2 or 5 times a power of ten', (t) => {
  const values = [1, 1.1, 2, 3, 5, 5.1, 9.9, 10, 0.03, 0.6, 700];
  t.deepEqual(values.map(roundStep), [1, 2, 2, 5, 5, 10, 10, 10, 0.05, 1, 1000]);
});
