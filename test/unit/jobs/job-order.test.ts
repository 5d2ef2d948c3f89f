/** Tests that the calls on one job do not each wait for their own timeout. */
import test from 'ava';
import { RingletError } from '../../../lib/core/errors.ts';
import { JobOrder } from '../../../lib/jobs/job-order.ts';

test('a call fails with an earlier one for which it has waited for half of the timeout', async (t) => {
  let nowMs = 0;
  const order = new JobOrder({}, 'queue', () => nowMs);
  const first = Promise.withResolvers<string>();
  const calls = [order.run(['job'], () => first.promise)];
  for (nowMs of [1, 499, 501]) calls.push(order.run(['job'], async () => 'started'));
  nowMs = 1000;
  first.reject(new RingletError('RINGLET_TIMEOUT', 'add(): timed out'));
  const ends = await Promise.all(calls.map((call) => call.catch(({ code }) => code)));
  t.deepEqual(ends, ['RINGLET_TIMEOUT', 'RINGLET_TIMEOUT', 'RINGLET_TIMEOUT', 'started']);
});
