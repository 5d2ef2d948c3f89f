/** Tests that the load generator can overload a target. */
import test from 'ava';
import { pacingOf } from '../../../lib/benchmarking/run/pacing.ts';
import { runPhase } from '../../../lib/benchmarking/run/phase.ts';
import { RingletError } from '../../../lib/core/errors.ts';

test.serial('an open loop gets a limited time to catch up after a long pause', async (t) => {
  let nowMs = 0;
  performance.now = () => nowMs;
  t.teardown(() => void Reflect.deleteProperty(performance, 'now'));
  const { pause } = pacingOf(true);
  nowMs += 10;
  const paused = pause();
  nowMs += 1000;
  await paused;
  nowMs += 399;
  t.is(pause(), null);
  nowMs += 1;
  t.not(pause(), null);
});

test.serial(
  'an open loop with 30,000 operations in flight counts each rejection once',
  async (t) => {
    const count = 30_000;
    const { promise, reject } = Promise.withResolvers<undefined>();
    let startedCount = 0;
    const run = () => {
      if (++startedCount === count)
        reject(new RingletError('RINGLET_OVERLOADED', 'The queue is full'));
      return promise;
    };
    const phase = { label: 'run', clients: count, targetPerSecond: 1e6, count, secondsMax: null };
    const measured = await runPhase(
      phase,
      () => ({ kind: 'a', run }),
      new AbortController().signal,
    );
    t.deepEqual(measured.report().errorsByCode, { RINGLET_OVERLOADED: count });
    t.is(startedCount, count);
  },
);
