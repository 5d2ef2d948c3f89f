/** Tests that listings of many pages and partitions are exact although no replica is up to date. */
import test, { type ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Entry } from '../../../lib/index.ts';
import { a, b, c } from '../../helpers/cluster/on-disks.ts';
import { keysUpTo, ReadFixture, readPaths } from '../../helpers/cluster/read-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';

const keys = keysUpTo(320);

function list({ cluster, bucket }: ReadFixture, options = {}): Promise<unknown[]> {
  return cluster.settle(listOf(bucket.keys(options)));
}

for (const [path, options] of readPaths) {
  test(`a ${path} listing has every key although each one is missing on one replica`, async (t) => {
    t.log(`seed ${seed}`);
    const random = new Prng(seed);
    const fixture = await ReadFixture.open({ ...options, nodes: 5, partitions: 32 });
    await fixture.fill(keys);
    for (const name of keys) {
      const { partition, key } = fixture.locate(name);
      fixture.world.store(random.pick(fixture.replicasOf(name))).remove(partition, key);
    }
    t.deepEqual(await list(fixture), keys);
    t.deepEqual(await list(fixture, { reverse: true }), keys.toReversed());
    for (let round = 0; round < 20; round++) {
      const [start, limit] = [random.int(keys.length), 1 + random.int(30)];
      const found = await list(fixture, { gte: keys[start], limit });
      t.deepEqual(found, keys.slice(start, start + limit));
    }
  });

  test(`a ${path} listing omits a stale value among many tombstones`, async (t) => {
    for (const index of [0, 1, 2]) {
      const fixture = await ReadFixture.open(options);
      await fixture.fill(keys.slice(0, 110));
      const revert = fixture.snapshot();
      await fixture.replicate(keys.slice(0, 100).map((key) => fixture.bucket.delete(key)));
      revert(fixture.nodes[index]!, (key) => key.endsWith(keys[0]!));
      t.deepEqual(await list(fixture, { limit: 3, r: 3 }), keys.slice(100, 103));
    }
  });
}

for (const kind of ['bucket', 'map'] as const) {
  /** Stores the entries. `check` compares pages, scans and a batched get with the expected ones. */
  const open = async (t: ExecutionContext, entries: readonly [string, string][], nodes = 3) => {
    const fixture = await ReadFixture.open({ nodes });
    const store = kind === 'map' ? fixture.cluster.map<string>('m') : fixture.bucket;
    const removeRecords = fixture.snapshot();
    await fixture.replicate(entries.map(([key, value]) => store.set(key, value)));
    const valueIn = (found: unknown) => (kind === 'map' ? found : (found as Entry<string>).value);
    const check = async (expected: readonly [string, string][]) => {
      for (const limit of [1, 5, undefined]) {
        for (const reverse of [false, true]) {
          const listed = listOf<[unknown, unknown]>(store.entries({ limit, reverse }));
          t.deepEqual(
            (await fixture.settle(listed)).map(([key, found]) => [key, valueIn(found)]),
            (reverse ? expected.toReversed() : expected).slice(0, limit),
          );
        }
      }
      const [wanted, model] = [entries.map(([key]) => key), new Map(expected)];
      const found = await fixture.settle<unknown[]>(store.getMany(wanted));
      t.deepEqual(
        found.map(valueIn),
        wanted.map((key) => model.get(key)),
      );
    };
    return { fixture, store, removeRecords, check };
  };

  test(`${kind}: tombstones fill the replies, or one replica has collected them`, async (t) => {
    const entries = keys.slice(0, 150).map((key): [string, string] => [key, key]);
    const live = entries.filter((_, index) => index % 60 >= 45 && index % 60 < 48);
    const deleted = entries.filter((entry) => !live.includes(entry));
    for (const node of [null, a, b, c]) {
      const { fixture, store, removeRecords, check } = await open(t, entries);
      await fixture.replicate(deleted.map(([key]) => store.delete(key)));
      if (node !== null) removeRecords(node, (one) => deleted.some(([key]) => one.endsWith(key)));
      await check(live);
    }
  });

  test(`${kind}: values exceed the size limit of a reply, alone or together`, async (t) => {
    const lengths = [300_000, 10, 65_500, 70_000, ...Array(12).fill(60_000), 10];
    const entries = lengths.map((length, at): [string, string] => [
      keys[at]!,
      `${at}`.padEnd(length),
    ]);
    for (const nodes of [1, 3]) await (await open(t, entries, nodes)).check(entries);
  });
}

test('a listing is complete if the client has missed a ring change', async (t) => {
  const fixture = await ReadFixture.open({ partitions: 32 });
  const { world, nodes } = fixture;
  await fixture.fill(keys);
  fixture.join(['d', 'e', 'f']);
  t.true(world.clients[0]!.ring.epoch < world.node(nodes[0]!).ring.ring.epoch);
  t.deepEqual(await list(fixture), keys);
});

test('a scan honors a tombstone if the other replicas have no record and the old value', async (t) => {
  const live = keys.slice(0, 40);
  for (const [missing, stale] of ['01', '02', '10', '12', '20', '21']) {
    const fixture = await ReadFixture.open();
    const { bucket, nodes } = fixture;
    await fixture.fill(live);
    const removeRecords = fixture.snapshot();
    // With several keys, the stores keep some values with their keys, and some apart.
    const deleted = [...'abcdef'];
    await fixture.fill(deleted);
    const restoreValues = fixture.snapshot();
    await fixture.replicate(deleted.map((key) => bucket.delete(key)));
    removeRecords(nodes[Number(missing)]!);
    restoreValues(nodes[Number(stale)]!);
    const found = await fixture.settle(
      listOf(bucket.entries({ r: 3, reverse: true, limit: 1000 })),
    );
    t.deepEqual(found.map(([key]) => key).reverse(), live);
  }
});

test('counts and ranges are exact although every replica has missed writes', async (t) => {
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  const fixture = await ReadFixture.open({ readsDirectly: false });
  const { cluster, nodes } = fixture;
  const map = cluster.map<string>('m');
  const keys = keysUpTo(600);
  const model = new Map(keys.map((key) => [key, key.padEnd(300)]));
  await fixture.replicate([map.setMany([...model])]);
  const revert = fixture.snapshot();
  for (const key of random.shuffle(keys).slice(0, 40)) {
    const kind = random.pick(['delete', 'expire', 'update'] as const);
    if (kind === 'delete') await cluster.settle(map.delete(key));
    else await cluster.settle(map.set(key, 'new', kind === 'expire' ? { ttlMs: 100 } : {}));
    if (kind === 'update') model.set(key, 'new');
    else model.delete(key);
  }
  await cluster.run(1000);
  for (const node of nodes) revert(node, (key) => Number(key.at(-1)) % nodes.length === node);
  t.is(await cluster.settle(map.count()), model.size);
  t.deepEqual(await cluster.settle(listOf(map.entries())), [...model]);
  for (let round = 0; round < 10; round++) {
    const [gte, limit, reverse] = [random.pick(keys), 1 + random.int(40), random.chance(0.5)];
    const range = [...model].filter(([key]) => key >= gte);
    t.is(await cluster.settle(map.count({ gte })), range.length);
    t.deepEqual(
      await cluster.settle(listOf(map.entries({ gte, limit, reverse }))),
      (reverse ? range.reverse() : range).slice(0, limit),
    );
  }
});

test('concurrent calls of clear() count each item once', async (t) => {
  const fixture = await ReadFixture.open();
  const map = fixture.cluster.map('m');
  await fixture.replicate(keysUpTo(30).map((key) => map.set(key, key)));
  const [first, second] = await fixture.settle(Promise.all([map.clear(), map.clear()]));
  t.is(first + second, 30);
  t.is(await fixture.settle(map.count()), 0);
});

test('single-replica reads follow a ring change', async (t) => {
  const fixture = await ReadFixture.open({ replication: { n: 1 } });
  const map = fixture.cluster.map('m');
  const keys = keysUpTo(30);
  await fixture.replicate(keys.map((key) => map.set(key, key)));
  const copy = 'oldest';
  const check = async () => {
    for (const read of [
      () => Promise.all(keys.map((key) => map.get(key, { copy }))),
      () => listOf(map.values({ copy })),
    ]) {
      const { result, requests, peerRequests } = await fixture.measure(read);
      t.deepEqual(result, keys);
      t.is(new Set(requests.map(({ target }) => target)).size, fixture.nodes.length);
      t.is(peerRequests.length, 0);
    }
  };
  await check();
  fixture.join(['d']);
  fixture.world.tellClients();
  await check();
});
