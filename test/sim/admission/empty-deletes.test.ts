/** Tests that a transaction's delete which finds nothing still follows the earlier writes of its client. */

import test from 'ava';
import { expiredError } from '../../../lib/maps/contract/store/isolation-errors.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { open, UNCACHED } from '../../helpers/isolation/order-fixture.ts';

const SLOW_MS = 300;

test('a transaction deletes an item that an earlier, unfinished update creates', async (t) => {
  const { cluster, map, run } = open(UNCACHED);
  await run(async () => {
    await map.set('other', 0);
    await Promise.all([
      map.update('y', () => 1),
      cluster.transaction((tx) => tx.map(map).delete('y')),
    ]);
    t.false(await map.has('y'));
  });
});

test('a transaction deletes an item that an earlier update creates after its timeout', async (t) => {
  const { cluster, map, run } = open(UNCACHED);
  await run(async () => {
    await map.set('other', 0);
    for (const id of cluster.nodeIds) cluster.node(id).slowDisk(300);
    await Promise.all([
      t.throwsAsync(
        map.update('y', () => 1, { timeoutMs: 20 }),
        { code: 'RINGLET_TIMEOUT' },
      ),
      cluster.transaction((tx) => tx.map(map).delete('y')),
    ]);
    t.false(await map.has('y'));
  });
});

test('a delete that finds nothing follows a write in doubt, also after its first snapshot has expired', async (t) => {
  const { cluster, map, run } = open(UNCACHED);
  await run(async () => {
    await map.set('other', 0);
    for (const id of cluster.nodeIds) cluster.node(id).slowDisk(300);
    await t.throwsAsync(
      map.update('y', () => 1, { timeoutMs: 20 }),
      { code: 'RINGLET_TIMEOUT' },
    );
    const { isolation } = (Reflect.get(cluster, 'mapEnvironment') as MapEnvironment).items;
    const { readSnapshot } = isolation!;
    isolation!.readSnapshot = () => {
      isolation!.readSnapshot = readSnapshot;
      return Promise.reject(expiredError('item'));
    };
    let attemptCount = 0;
    await cluster.transaction((tx) => {
      attemptCount++;
      return tx.map(map).delete('y');
    });
    t.true(attemptCount > 1);
    t.false(await map.has('y'));
  });
});

/** Returns a cluster in which the key `slow` has slow disks. */
function openWithSlowKey() {
  const fixture = open(UNCACHED);
  const { cluster, map, outside, keysApart } = fixture;
  const [hot, slow, absent] = keysApart(3) as [string, string, string];
  return {
    ...fixture,
    hot,
    slow,
    absent,
    async slowDown(): Promise<void> {
      await map.set(hot, 0);
      for (const node of cluster.preferenceList(map, slow)) cluster.node(node).slowDisk(SLOW_MS);
    },
    /**
     * Runs a transaction whose first attempt conflicts and deletes nothing. The second one deletes another key, and then awaits
     * `inRetry`. Returns the results of the deletes.
     */
    async deleteInRetry(key: string, inRetry: () => unknown = () => {}): Promise<boolean[]> {
      const results: boolean[] = [];
      await cluster.transaction(async (tx) => {
        await tx.map(map).get(hot);
        results.push(await tx.map(map).delete(results.length === 0 ? absent : key));
        if (results.length === 1) await outside(() => map.set(hot, 1));
        if (results.length === 2) await outside(inRetry);
      });
      return results;
    },
    changeHot: () => map.set(hot, 2),
  };
}

for (const finishes of ['during', 'after'])
  test(`a retry deletes another item, whose earlier write finishes ${finishes} its callback`, async (t) => {
    const { map, run, slow, slowDown, deleteInRetry } = openWithSlowKey();
    await run(async () => {
      await slowDown();
      const writing = map.update(slow, () => 1);
      const results = await deleteInRetry(slow, () => finishes === 'during' && writing);
      await writing;
      t.deepEqual([results, await map.has(slow)], [[false, false, true], false]);
    });
  });

test('a retry deletes another item, whose write in doubt is resolved during its callback', async (t) => {
  const { map, run, slow, slowDown, deleteInRetry } = openWithSlowKey();
  await run(async () => {
    await slowDown();
    await t.throwsAsync(
      map.update(slow, () => 1, { timeoutMs: 20 }),
      { code: 'RINGLET_TIMEOUT' },
    );
    const results = await deleteInRetry(slow, () => map.get(slow));
    t.deepEqual([results, await map.has(slow)], [[false, false, true], false]);
  });
});

test('a retry that deletes nothing does not run again because of the writes of other items', async (t) => {
  const { map, run, slow, slowDown, deleteInRetry, changeHot } = openWithSlowKey();
  await run(async () => {
    await slowDown();
    const writing = map.update(slow, () => 1);
    const results = await deleteInRetry('other', () => Promise.all([writing, changeHot()]));
    t.deepEqual(results, [false, false]);
  });
});

test('a retry that has missed an earlier write reserves what it has conflicted on', async (t) => {
  const { cluster, map, run, slow, absent, hot, slowDown, outside } = openWithSlowKey();
  await run(async () => {
    await slowDown();
    const writes = [map.update(slow, () => 1)];
    const wereBlocked: boolean[] = [];
    await cluster.transaction(async (tx) => {
      await tx.map(map).get(hot);
      await tx.map(map).delete(wereBlocked.length === 1 ? slow : absent);
      const writing = outside(() => map.update(hot, (value) => value! + 1));
      writes.push(writing);
      wereBlocked.push(
        await Promise.race([writing.then(() => false), cluster.sleep(100).then(() => true)]),
      );
    });
    await Promise.all(writes);
    t.deepEqual(wereBlocked, [false, false, true]);
  });
});
