/** Snapshots and callback transactions, together with writes of another client and with expiry. */
import type { Cluster, SnapshotMap } from '../../../lib/index.ts';
import { onceOutside } from '../../helpers/isolation/simulated-rows.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, keyAt, type Suite, upTo } from './fixture.ts';

interface Row {
  readonly n: number;
}

const indexes = { n: 'n' };
const keys = upTo(6).map(keyAt);
const rows = keys.map((key, n) => [key, { n }] as const);

/** Returns the result of each kind of read. A table can read only named keys in a view. */
async function readAll(map: SnapshotMap<Row>, hasRanges: boolean): Promise<unknown[]> {
  const results: unknown[] = [await map.getMany([...keys, 'new']), await map.get(keys[1]!)];
  for (const query of hasRanges ? [{}, { index: 'n' }, { index: 'n', anyOf: [1, 2, 9] }] : []) {
    const { items, cursor } = await map.page({ ...query, limit: 2 });
    const next = await map.page({ ...query, limit: 2, cursor });
    results.push(
      [...items, ...next.items].map(({ key, value }) => [key, value]),
      await map.count(query),
      (await map.first({ ...query, reverse: true }))?.key,
      await listOf(map.entries(query)),
      await listOf(map.keys({ ...query, limit: 4 })),
      await listOf(map.values({ ...query, offset: 1, limit: 2 })),
    );
  }
  return results;
}

export function testIsolation(suite: Suite): void {
  const test = suite.needing('transactions');

  suite('every read of a snapshot ignores later writes', async (t, { one, both, traits }) => {
    const [mine, theirs] = both<Row>({ indexes });
    await mine.setMany(rows);
    const before = await readAll(mine, traits.hasNodes);
    await (one as Cluster).snapshot(async (view) => {
      t.deepEqual(await readAll(view.map(mine), traits.hasNodes), before);
      await Promise.all([
        theirs.delete(keys[0]!),
        theirs.set(keys[1]!, { n: 9 }),
        theirs.set('new', { n: 2 }),
      ]);
      t.deepEqual(await readAll(view.map(mine), traits.hasNodes), before);
      if (!traits.hasNodes) await t.throwsAsync(view.map(mine).count(), invalid);
    });
  });

  suite('every read of a snapshot shows the items that have expired since', async (t, {
    one,
    both,
    traits,
  }) => {
    const [mine, theirs] = both<Row>({ indexes });
    await mine.setMany(rows);
    const before = await readAll(mine, traits.hasNodes);
    // The items must still exist when the snapshot opens, however slow the machine is.
    for (let ttlMs = 100, wasInTime = false; !wasInTime; ttlMs *= 2) {
      await mine.setMany(rows.slice(1, 4), { ttlMs });
      await (one as Cluster).snapshot(async (view) => {
        wasInTime = (await view.map(mine).getMany([...keys, 'new'])).slice(0, -1).every(Boolean);
        if (!wasInTime) return;
        await askUntil(async () => !(await theirs.getMany(keys.slice(1, 4))).some(Boolean));
        t.deepEqual(await readAll(view.map(mine), traits.hasNodes), before);
      });
    }
  });

  test('every read of a transaction shows what its commit then stores', async (t, {
    one,
    both,
    traits,
  }) => {
    const [mine, theirs] = both<Row>({ indexes });
    await mine.setMany(rows);
    const seen = await (one as Cluster).transaction(async (tx) => {
      await tx.map(mine).set(keys[0]!, { n: 1 }, { expiresMs: Date.now() - 1000 });
      await tx.map(mine).update(keys[1]!, () => ({ n: 9 }));
      await tx.map(mine).delete(keys[3]!);
      await tx.map(mine).set('new', { n: 2 });
      return readAll(tx.map(mine), traits.hasNodes);
    });
    t.deepEqual(seen, await readAll(theirs, traits.hasNodes));
  });

  test('a transaction runs again if another client changes the result of one of its reads', async (t, {
    one,
    both,
    traits,
  }) => {
    const [mine, theirs] = both<Row>({ indexes });
    const reads: ((map: SnapshotMap<Row>) => Promise<unknown>)[] = [
      (map) => map.get('a'),
      (map) => map.count({ lt: 'b' }),
      (map) => map.first({ lt: 'b' }),
      (map) => map.count({ index: 'n', equals: 1 }),
      (map) => map.first({ index: 'n', anyOf: [0, 1] }),
    ];
    for (const read of traits.hasNodes ? reads : reads.slice(0, 1)) {
      await mine.delete('a');
      const insert = onceOutside(() => theirs.set('a', { n: 1 }));
      const found = await (one as Cluster).transaction(async (tx) => {
        const result = await read(tx.map(mine));
        await insert();
        await tx.map(mine).set('z', { n: 5 });
        return result;
      });
      t.truthy(found, String(read));
    }
  });
}
