/** The scales of charts have steps of 1, 2 and 5 with zeros. */
import test from 'ava';
import { roundStep } from '../../../lib/core/base/round-steps.ts';

test('a step is the next of 1, 2 and 5 with zeros', (t) => {
  const values = [1, 1.1, 2, 3, 5, 5.1, 9.9, 10, 0.03, 0.6, 700];
  t.deepEqual(values.map(roundStep), [1, 2, 2, 5, 5, 10, 10, 10, 0.05, 1, 1000]);
});
