/**
 * Tests that every kind of read returns the latest acknowledged writes under faults. Each fault hits
 * every node in turn, so it does not matter which replicas a read chooses, or which messages it sends.
 */
import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import type { ActorAddress, PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import type { DiskImage, SimulatedDisk } from '../../../lib/simulator/shared/disk/disk.ts';
import { a, b, c, nodesOn } from '../../helpers/cluster/on-disks.ts';
import { eachRound, keysUpTo, ReadFixture, readPaths } from '../../helpers/cluster/read-fixture.ts';
import type { FixtureOptions } from '../../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const nodes = [a, b, c];
const othersThan = (node: ActorAddress) => nodes.filter((other) => other !== node);

// The latest writes have deleted the first key, inserted the second, and updated the others.
const keys = keysUpTo(10);
const [deletedKey, insertedKey, updatedKey] = keys as [string, string, string];
const liveKeys = keys.slice(1);
const values = liveKeys.map((key) => `new ${key}`);
const limit = keys.length;

const mapOf = ({ cluster }: ReadFixture) =>
  cluster.map<{ text: string }>('m', { indexes: { text: 'text' } });
const items = values.map((text) => ({ text }));

async function scanBucket({ bucket }: ReadFixture, options = {}): Promise<string[]> {
  return (await listOf(bucket.entries(options))).flatMap(([, { siblings }]) => siblings);
}

/** Each kind of read, with its expected result. */
const reads = {
  'bucket get': [async ({ bucket }) => (await bucket.get(insertedKey)).value, values[0]],
  'bucket getMany': [
    async ({ bucket }) => (await bucket.getMany(keys)).map(({ value }) => value),
    [undefined, ...values],
  ],
  'bucket page': [(on) => scanBucket(on, { limit }), values],
  'bucket scan': [(on) => scanBucket(on, { reverse: true }), values.toReversed()],
  'bucket keys': [({ bucket }) => listOf(bucket.keys()), liveKeys],
  'map getMany': [(on) => mapOf(on).getMany(keys), [undefined, ...items]],
  'map page': [(on) => listOf(mapOf(on).values({ limit })), items],
  'map count': [(on) => mapOf(on).count({ gt: deletedKey }), items.length],
  'map index query': [(on) => listOf(mapOf(on).values({ index: 'text' })), items],
} satisfies Record<string, [(on: ReadFixture) => Promise<unknown>, unknown]>;
type ReadName = keyof typeof reads;

/** Writes the data for a read. `revert` makes a node miss the latest writes, and `images` predate them. */
async function open(name: ReadName, options: Partial<FixtureOptions> = {}) {
  const fixture = await ReadFixture.open(options);
  const { bucket, world } = fixture;
  const map = name.startsWith('map') ? mapOf(fixture) : null;
  const set = (key: string, text: string) => map?.set(key, { text }) ?? bucket.set(key, text);
  const remove = (key: string) => (map ?? bucket).delete(key);
  await fixture.replicate(keys.filter((key) => key !== insertedKey).map((key) => set(key, 'old')));
  const revert = fixture.snapshot();
  const images = fixture.nodes.map((node) => world.disk(node).takeImage());
  const writes = liveKeys.map((key, index) => set(key, values[index]!));
  await fixture.replicate([...writes, remove(deletedKey)]);
  const [start, expected] = reads[name];
  const read = () => fixture.settle<unknown>(start(fixture));
  return { fixture, world, revert, images, set, remove, expected, read };
}

for (const name of Object.keys(reads) as ReadName[]) {
  for (const [path, options] of readPaths) {
    test(`${name}, ${path}: one replica has missed an insert, updates and a delete`, async (t) => {
      for (const node of nodes) {
        const { revert, read, expected } = await open(name, options);
        revert(node);
        t.deepEqual(await read(), expected, `node ${node}`);
      }
    });
  }
}

for (const name of ['bucket getMany', 'bucket page'] as const) {
  test(`${name}: two nodes that have lost a key do not make it look absent`, async (t) => {
    for (const intact of nodes) {
      const { fixture, world, read } = await open(name);
      const { partition, key } = fixture.locate(insertedKey);
      for (const node of othersThan(intact)) {
        world.store(node).remove(partition, key);
        world.node(node).metadata.gaps.addKey(partition, key, null);
      }
      await t.throwsAsync(read(), { code: 'RINGLET_RECORD_CORRUPT' });
    }
  });

  test(`${name}: a replica reverts to older records during the read`, async (t) => {
    for (const node of nodes) {
      for (const inject of eachRound()) {
        const { fixture, revert, read, expected } = await open(name);
        inject(fixture, () => revert(node));
        t.deepEqual(await read(), expected, `node ${node}`);
      }
    }
  });

  for (const [fault, delayMsMax] of [
    ['crash', 100],
    ['pause', 1000],
  ] as const) {
    test(`${name}: a ${fault} of a node during the read delays it only briefly`, async (t) => {
      for (const node of nodes) {
        for (const inject of eachRound()) {
          const { fixture, world, read, expected } = await open(name);
          const beganMs = world.nowMs;
          inject(fixture, () => world[fault](node));
          t.deepEqual(await read(), expected, `node ${node}`);
          t.true(world.nowMs - beganMs < delayMsMax, `${world.nowMs - beganMs} ms`);
          t.is(world.clients[0]!.pendingCount, 0);
        }
      }
    });

    test(`${name}: a stale replica does not count twice after a ${fault} of another`, async (t) => {
      for (const stale of nodes) {
        for (const node of othersThan(stale)) {
          const { fixture, world, revert, read, expected } = await open(name);
          revert(stale);
          const [inject] = eachRound();
          inject!(fixture, () => world[fault](node));
          t.deepEqual(await read(), expected, `nodes ${stale} and ${node}`);
        }
      }
    });
  }

  test(`${name}: the nodes of one disk miss a write, and then restart`, async (t) => {
    const { fixture, world, read, expected } = await open(name, { nodes: nodesOn('xyx') });
    await fixture.replicate([fixture.bucket.set(insertedKey, 'old')]);
    for (const node of [a, c]) world.crash(node);
    await fixture.cluster.run(100);
    await fixture.settle(fixture.bucket.set(insertedKey, values[0]!));
    t.deepEqual(await read(), expected);
    for (const node of [a, c]) world.restart(node);
    t.deepEqual(await read(), expected);
  });
}

for (const name of ['bucket getMany', 'bucket page', 'map getMany', 'map page'] as const) {
  // One difference could make a read fall back to a coordinator, and so mask another.
  for (const [write, key] of [
    ['an insert', insertedKey],
    ['an update', updatedKey],
    ['a delete', deletedKey],
  ] as const) {
    test(`${name}: one replica has missed only ${write}`, async (t) => {
      for (const node of nodes) {
        const { revert, read, expected } = await open(name);
        revert(node, (recordKey) => recordKey.endsWith(key));
        t.deepEqual(await read(), expected, `node ${node}`);
      }
    });
  }

  for (const kind of ['an update', 'a delete'] as const) {
    test(`${name}: ${kind} is visible only once it is durable on two nodes`, async (t) => {
      for (const fast of nodes) {
        const { fixture, world, set, remove, read, expected } = await open(name, { syncMs: 1 });
        // The removal of earlier intents must not count among the commits.
        await fixture.cluster.run(200);
        for (const node of othersThan(fast)) world.slowDisk(node, 200);
        const write = kind === 'an update' ? set(updatedKey, 'latest') : remove(updatedKey);
        await fixture.cluster.run(2);
        const commits = nodes.map((node) => world.store(node).commitNumber);
        const isVisible = !isDeepStrictEqual(await read(), expected);
        const durable = nodes.filter((node) => world.store(node).durableNumber >= commits[node]!);
        t.true(!isVisible || durable.length >= 2, `node ${fast}`);
        await fixture.settle<unknown>(write);
      }
    });
  }

  test(`${name}: the ring changes after the client has chosen its replicas`, async (t) => {
    // The majority of a map grows with the ring, so its only node is no quorum afterward.
    for (const nodeCount of name.startsWith('map') ? [1, 3] : [3]) {
      const options = { nodes: nodeCount, replication: { n: 3 } };
      const { fixture, revert, read, expected } = await open(name, options);
      fixture.detachClient();
      await read();
      fixture.join(['d', 'e', 'f']);
      revert(a);
      t.deepEqual(await read(), expected, `${nodeCount} nodes`);
    }
  });

  test(`${name}: a slow node does not delay the read until it responds`, async (t) => {
    for (const node of nodes) {
      const { world, read, expected } = await open(name, { threads: 3 });
      const beganMs = world.nowMs;
      world.slowThread(world.threadOf(node), 3000);
      for (let round = 0; round < 2; round++) t.deepEqual(await read(), expected);
      t.true(world.nowMs - beganMs < 1500, `${world.nowMs - beganMs} ms`);
    }
  });

  test(`${name}: injected latency delays the read, and a network partition fails it`, async (t) => {
    const { fixture, world, read, expected } = await open(name);
    const { network } = fixture.cluster;
    t.deepEqual(await read(), expected);
    await network.setDefault({ latencyMs: 20 });
    const beganMs = world.nowMs;
    t.deepEqual(await read(), expected);
    t.true(world.nowMs - beganMs >= 40);
    await network.heal();
    t.deepEqual(await read(), expected);
    await network.partition([['a'], ['b'], ['c']]);
    t.regex(
      await read().then(String, (error) => error.code),
      /^RINGLET_(UNAVAILABLE|TIMEOUT|QUORUM_UNMET)$/,
    );
  });
}

const allRecords = Array.from({ length: 8 }, (_, id) => ({
  partition: id as PartitionId,
  from: '' as RecordKey,
  to: null,
  known: 'versions' as const,
}));

const diskFaults: Record<string, (disk: SimulatedDisk, older: DiskImage) => void> = {
  restarted: () => {},
  wiped: (disk) => disk.wipe(),
  'rolled back': (disk, older) => disk.putBack(older, 'file'),
  salvaged: (disk) => disk.salvage(allRecords),
};

for (const name of ['map getMany', 'map page'] as const) {
  for (const [fault, damage] of Object.entries(diskFaults)) {
    test(`${name}: two nodes are ${fault} after the client has chosen its replicas`, async (t) => {
      for (const intact of nodes) {
        const { fixture, world, images, read, expected } = await open(name);
        const [inject] = eachRound();
        inject!(fixture, () => {
          for (const node of othersThan(intact)) {
            world.crash(node);
            damage(world.disk(node), images[node]!);
            world.restart(node);
          }
        });
        t.deepEqual(await read(), expected, `node ${intact}`);
        t.deepEqual(await read(), expected, `node ${intact}, after the restart`);
      }
    });
  }

  for (const fault of ['wiped', 'rolled back', 'salvaged']) {
    test(`${name}: a stale node and one that was ${fault} do not form a quorum`, async (t) => {
      const { fixture, world, images, revert, read } = await open(name);
      // Both nodes end up with the same records, so a comparison cannot reveal the loss.
      if (fault === 'rolled back') revert(a);
      else
        for (const { partition, key } of [...world.store(a).all()]) {
          if (keys.some((one) => key.endsWith(one))) world.store(a).remove(partition, key);
        }
      for (const node of [b, c]) world.crash(node);
      diskFaults[fault]!(world.disk(b), images[b]!);
      world.restart(b);
      await fixture.cluster.run(2000);
      fixture.detachClient();
      t.regex(await read().then(JSON.stringify, (error) => error.code), /^RINGLET_/);
    });
  }

  test(`${name}: the third replica has deferred its fsync, and another node crashes`, async (t) => {
    for (const node of nodes) {
      const { fixture, world } = await open(name, { syncMs: 1, threads: 3 });
      const map = fixture.cluster.map('deferred');
      for (const value of [1, 2, 3]) await fixture.settle(map.set('k', value));
      const stores = nodes.map((one) => world.store(one));
      t.true(stores.some((store) => store.durableNumber < store.commitNumber));
      world.crash(node);
      const beganMs = world.nowMs;
      const found =
        name === 'map page' ? listOf(map.values({ limit: 2 })) : map.getMany(['k', ...keys]);
      t.is((await fixture.settle(found))[0], 3);
      t.true(world.nowMs - beganMs < 30, 'the read starts the fsync');
    }
  });
}

test('a page fails instead of omitting a large value whose current replicas stop responding', async (t) => {
  for (const inject of eachRound()) {
    const fixture = await ReadFixture.open({ nodes: 5 });
    const [stale, ...current] = fixture.replicasOf('k');
    const revert = fixture.snapshot();
    await fixture.fill(['k'], 70_000);
    // The stale replica and a fallback node could form a sloppy quorum, which would not find the key.
    revert(stale!);
    let isInjected = false;
    inject(fixture, () => {
      isInjected = true;
      for (const node of current) fixture.world.pause(node);
    });
    const page = scanBucket(fixture, { limit: 1 });
    const found = await fixture.settle(page).catch(() => 'failed');
    t.deepEqual(found, isInjected ? 'failed' : ['k'.padEnd(70_000)]);
  }
});
