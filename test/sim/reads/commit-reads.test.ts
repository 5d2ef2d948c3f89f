/** Tests the reads with which the commit of a transaction finds the items that it replaces. */
import test from 'ava';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import type { FixtureOptions } from '../../helpers/cluster/virtual-fixture.ts';

const keys = keysUpTo(12);

async function openItems(options: Partial<FixtureOptions> = {}) {
  const fixture = await ReadFixture.open(options);
  const map = fixture.cluster.map<number>('m');
  await fixture.replicate([map.set('first', 0)]);
  const deleteAll = () =>
    fixture.cluster.transaction(async (tx) => {
      for (const key of keys) await tx.map(map).delete(key);
    });
  const setAll = (value: number) =>
    fixture.cluster.transaction(async (tx) => {
      for (const key of keys) await tx.map(map).set(key, value);
    });
  return { fixture, map, setAll, deleteAll };
}

test('the reads of a commit share one request for each node', async (t) => {
  const { fixture, setAll } = await openItems();
  const { requests, peerRequests, singleGetCount } = await fixture.measure(() => setAll(1));
  t.deepEqual([requests.length, peerRequests.length, singleGetCount], [2, 0, 0]);
});

for (const slow of [0, 1]) {
  // A turn of 2,000 ms outlasts the wait for the node, so the client never sees a reply.
  for (const turnMs of [50, 2000]) {
    test(`commits avoid node ${slow} while its turns take ${turnMs} ms`, async (t) => {
      const { fixture, map } = await openItems({ threads: 3, requestTimeoutMs: 400 });
      const { world } = fixture;
      const node = fixture.nodes[slow]!;
      let count = 0;
      const readsSlowNode = async () => {
        const { requests } = await fixture.measure(() =>
          fixture.cluster.transaction(async (tx) => {
            for (const key of keys) await tx.map(map).set(`${key} ${count++}`, 1);
          }),
        );
        return requests.some(({ target }) => target === node);
      };
      world.slowThread(world.threadOf(node), turnMs);
      for (let round = 0; round < 3; round++) t.true(await readsSlowNode());
      t.false(await readsSlowNode());
      world.heal();
      await fixture.cluster.run(10_000);
      for (let round = 0; round < 3; round++) t.true(await readsSlowNode());
    });
  }
}

for (const stale of [0, 1, 2]) {
  test(`a commit deletes the items that replica ${stale} has missed`, async (t) => {
    const { fixture, map, setAll, deleteAll } = await openItems();
    const revert = fixture.snapshot();
    await fixture.replicate([setAll(1)]);
    revert(fixture.nodes[stale]!);
    await fixture.settle(deleteAll());
    t.deepEqual(new Set(await fixture.settle(map.getMany(keys))), new Set([undefined]));
  });
}

for (const fault of ['crash', 'pause'] as const) {
  for (const node of ['a', 'b', 'c']) {
    test(`a commit reads its items right after a ${fault} of node ${node}`, async (t) => {
      const { fixture, map, setAll } = await openItems();
      fixture.cluster.node(node)[fault]();
      await fixture.settle(setAll(1));
      t.deepEqual(new Set(await fixture.settle(map.getMany(keys))), new Set([1]));
    });
  }
}
