/** Tests that every change settles when the sequencer closes, and that no callback runs afterward. */
import type { ExecutionContext } from 'ava';
import { RingletError } from '../../../lib/index.ts';
import { handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { type Fixture, outcomesOf, pipelineTest, WRITE_MS } from './fixture.ts';

/** Closes the sequencer after a delay, and returns the outcomes of the calls, which must settle at once. */
async function closeDuring(
  t: ExecutionContext,
  { cluster, seen }: Fixture,
  calls: readonly Promise<unknown>[],
  delayMs: number = WRITE_MS / 2,
): Promise<unknown[]> {
  const outcomes = outcomesOf(calls);
  await cluster.sleep(delayMs);
  const [closedMs, runCount] = [cluster.nowMs, seen.length];
  void Reflect.get(cluster, 'items').close();
  const settled = await outcomes;
  t.is(cluster.nowMs, closedMs);
  await cluster.sleep(10 * WRITE_MS);
  t.is(seen.length, runCount);
  return settled;
}

function update({ numbers, seen }: Fixture, key: string): Promise<unknown> {
  return numbers.update(key, (value) => seen.push(value!));
}

pipelineTest('only a write that has been sent is in doubt', async (t, fixture) => {
  const { cluster, numbers, sent } = fixture;
  const sale = cluster.transaction(
    [
      [numbers, 'a'],
      [numbers, 'b'],
    ],
    ([price]) => [price, 1],
  );
  const calls = [
    sale,
    numbers.add('b', 2),
    cluster.sleep(10).then(() => numbers.set('a', 12)),
    update(fixture, 'b'),
    numbers.set('c', 1),
  ];
  t.deepEqual(await closeDuring(t, fixture, calls), [
    'in doubt',
    'failed',
    'failed',
    'failed',
    'in doubt',
  ]);
  t.deepEqual(sent.sort(), ['b', 'c']);
});

pipelineTest('changes that wait for a lock settle', async (t, fixture) => {
  const { cluster, environment, numbers } = fixture;
  const { location, settingsOf } = handleOf(numbers, 'a');
  const decide = () => cluster.sleep(2 * WRITE_MS).then(() => [null]);
  const stalled = environment.items.change('update', [location], decide, settingsOf({}));
  const calls = [stalled, update(fixture, 'a'), numbers.set('a', 1)];
  t.deepEqual(await closeDuring(t, fixture, calls), ['failed', 'failed', 'failed']);
});

pipelineTest('changes that wait for a unique value settle', async (t, fixture) => {
  const users = fixture.cluster.map<{ email: string }>('users', {
    indexes: { email: { fields: 'email', unique: true } },
  });
  await users.count({ index: 'email' });
  const calls = ['ann', 'bob'].map((key) => users.set(key, { email: 'x' }));
  t.deepEqual((await closeDuring(t, fixture, calls)).sort(), ['failed', 'in doubt']);
});

pipelineTest('transactions do not start, and do not run again', async (t, fixture) => {
  const { cluster, increment } = fixture;
  let startCount = 0;
  const waiting = () =>
    fixture.inTransaction(async (tx) => {
      startCount++;
      await tx.map(fixture.numbers).update('a', (value) => value! + 1);
    });
  void outcomesOf([increment('a', () => cluster.sleep(20))]);
  const outcomes = outcomesOf([waiting(), waiting()]);
  await cluster.sleep(10);
  void Reflect.get(cluster, 'items').close();
  t.deepEqual(await outcomes, ['failed', 'failed']);
  t.deepEqual(await outcomesOf([waiting()]), ['failed']);
  t.is(startCount, 2);
});

pipelineTest('a write that waits for a reservation settles', async (t, fixture) => {
  const { cluster, increment, numbers, outside } = fixture;
  const reserved = Promise.withResolvers<void>();
  let attemptCount = 0;
  const retry = increment('c', () => {
    if (++attemptCount === 1) return outside(() => numbers.set('c', 0));
    reserved.resolve();
    return cluster.sleep(WRITE_MS);
  });
  void outcomesOf([retry]);
  await reserved.promise;
  t.deepEqual(await closeDuring(t, fixture, [update(fixture, 'c')], 10), ['failed']);
});

pipelineTest('a callback that closes the sequencer writes nothing', async (t, fixture) => {
  const { cluster, numbers, sent } = fixture;
  const closing = numbers.update('a', () => {
    void Reflect.get(cluster, 'items').close();
    return 1;
  });
  const error = await t.throwsAsync(closing, { instanceOf: RingletError });
  t.like(error, { code: 'RINGLET_INTERRUPTED', definite: true });
  t.deepEqual(sent, []);
});
