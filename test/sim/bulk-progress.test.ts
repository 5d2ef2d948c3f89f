/** The progress reports of `setMany` and of index backfills, in virtual time. */
import test from 'ava';
import type { BackfillProgress, SetManyProgress } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';

const entriesOf = (length: number) => Array.from({ length }, (_, n) => [`k${n}`, { n }] as const);

for (const kind of ['an iterable', 'a stream']) {
  test(`setMany() of ${kind} awaits onProgress, and stops if it throws`, async (t) => {
    // A batch has half as many entries as the client can have requests.
    const cluster = SimulatedCluster.open({ seed: 1, nodes: 1, limits: { clientCountMax: 200 } });
    let closedCount = 0;
    function* iterable() {
      try {
        yield* entriesOf(250);
      } finally {
        closedCount++;
      }
    }
    async function* stream() {
      yield* iterable();
    }
    const source = kind === 'a stream' ? stream : iterable;
    const map = cluster.map('m');
    const counts: number[] = [];
    const onProgress = async ({ completedCount }: SetManyProgress) => {
      await cluster.sleep(50);
      t.is(await map.count(), completedCount);
      counts.push(completedCount);
    };
    await cluster.settle(map.setMany(source(), { onProgress }));
    t.true(counts.length >= 3);
    t.is(counts.at(-1), 250);

    const other = cluster.map('other');
    const cause = new Error('stop');
    const stopped = other.setMany(source(), { onProgress: () => Promise.reject(cause) });
    const error = await t.throwsAsync(cluster.settle(stopped), { message: /`onProgress` threw/ });
    const completedCount = await cluster.settle(other.count());
    t.like(error, { code: 'RINGLET_CALLBACK_FAILED', definite: false, cause, completedCount });
    t.is(closedCount, 2);
  });
}

test('a backfill reports to every map object that shares it, even if a callback throws', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 1 });
  await cluster.settle(cluster.map('m').setMany(entriesOf(1001)));
  const reports: BackfillProgress[][] = [[], []];
  const query = (own: BackfillProgress[]) => {
    const onBackfillProgress = (progress: BackfillProgress) => {
      own.push(progress);
      throw new Error('ignored');
    };
    return cluster
      .map('m', { indexes: { n: 'n' }, onBackfillProgress })
      .count({ index: 'n', equals: 5 });
  };
  t.deepEqual(await cluster.settle(Promise.all(reports.map(query))), [1, 1]);
  await cluster.settle(query(reports[0]!));
  const expected = [0, 1000, 1001].map((completedCount) => ({
    completedCount,
    isDone: completedCount === 1001,
  }));
  t.deepEqual(reports[0], expected);
  t.deepEqual(reports[1]!.slice(-2), expected.slice(-2));
});

test('withIndexes() keeps the onBackfillProgress callback of its map', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 1 });
  const reports: BackfillProgress[] = [];
  const map = cluster.map('m', { onBackfillProgress: (progress) => reports.push(progress) });
  await cluster.settle(map.setMany(entriesOf(3)));
  await cluster.settle(map.withIndexes({ n: 'n' }).count({ index: 'n' }));
  t.deepEqual(reports.at(-1), { completedCount: 3, isDone: true });
});

test('a progress callback must be a function', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 1 });
  const options = { onProgress: 1 as never };
  const invalid = { code: 'RINGLET_OPTION_INVALID', message: /Progress/ };
  t.throws(() => cluster.map('m', { onBackfillProgress: 1 as never }), invalid);
  await t.throwsAsync(cluster.map('m').setMany([], options), invalid);
});
