/** Tests how many values listings read, and that their digests never hide a stale replica. */
import test from 'ava';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import type { StoredRecord } from '../../lib/core/store/partition-store.ts';
import { openOnDisks } from '../helpers/cluster/on-disks.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { seed } from '../helpers/runner/seed.ts';

const NEVER_MS = 1_000_000;
const VALUE_LENGTH = 300;

const keyOf = (index: number) => `k${1000 + index}`;
const largeValue = (text: string) => text.padEnd(VALUE_LENGTH, '.');

async function open(itemCount: number, readsDirectly = false) {
  const background = { collectMs: NEVER_MS, antiEntropyMs: NEVER_MS };
  const fixture = new VirtualFixture({ seed, nodes: 3, partitions: 8, background, readsDirectly });
  const { cluster } = fixture;
  const map = cluster.map<string>('m');
  const entries = Array.from({ length: itemCount }, (_, index): [string, string] => [
    keyOf(index),
    largeValue(`${index}`),
  ]);
  await cluster.run(5000);
  await cluster.settle(map.setMany(entries));
  await cluster.run(1000);
  return { fixture, cluster, map, entries };
}

/** Returns a function that reports how many large records the stores have read since its last call. */
function countValueReads({ world, nodes }: VirtualFixture): () => number {
  let count = 0;
  const add = (record: StoredRecord) => {
    if (record instanceof Uint8Array && record.length > VALUE_LENGTH) count++;
    return record;
  };
  for (const node of nodes) {
    const store = world.store(node);
    const [get, entries] = [store.get.bind(store), store.entries.bind(store)];
    store.get = (...location) => add(get(...location));
    store.entries = (...page) => entries(...page).filter(({ record }) => add(record));
  }
  return () => {
    const taken = count;
    count = 0;
    return taken;
  };
}

test('listings read each returned value at most once, and no other value', async (t) => {
  const { fixture, cluster, map, entries } = await open(600);
  const takeReadCount = countValueReads(fixture);
  t.is(await cluster.settle(map.count()), 600);
  t.is((await cluster.settle(listOf(map.keys()))).length, 600);
  t.is(takeReadCount(), 0);
  t.deepEqual(await cluster.settle(listOf(map.entries())), entries);
  // Records that are stored with their keys need no separate read.
  t.true(takeReadCount() <= 600);
  t.false(
    fixture.sent.some(
      ({ message }) =>
        message.kind === MessageKind.ReplicaScan && message.wanted.content === 'values',
    ),
  );
  t.deepEqual(
    await cluster.settle(listOf(map.entries({ gte: keyOf(70), limit: 10 }))),
    entries.slice(70, 80),
  );
  t.true(takeReadCount() <= 10);
  t.is(await cluster.settle(map.clear({ lt: keyOf(50) })), 50);
  t.is(takeReadCount(), 0);
});

test('concurrent calls of clear() count each item once', async (t) => {
  const { cluster, map } = await open(30);
  const [first, second] = await cluster.settle(Promise.all([map.clear(), map.clear()]));
  t.is(first + second, 30);
  t.is(await cluster.settle(map.count()), 0);
});

test('counts and ranges are exact although every replica has missed writes', async (t) => {
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  const { fixture, cluster, map, entries } = await open(600);
  const model = new Map(entries);
  const { world, nodes } = fixture;
  const before = nodes.map((node) => [...world.store(node).all()]);
  for (let step = 0; step < 40; step++) {
    const key = keyOf(random.int(600));
    const kind = random.pick(['delete', 'expire', 'update'] as const);
    const value = largeValue(`step ${step}`);
    if (kind === 'delete') await cluster.settle(map.delete(key));
    else await cluster.settle(map.set(key, value, kind === 'expire' ? { ttlMs: 100 } : {}));
    if (kind === 'update') model.set(key, value);
    else model.delete(key);
  }
  await cluster.run(1000);
  // Each item reverts to its first version on one node.
  for (const [index, node] of nodes.entries()) {
    for (const { partition, key, record } of before[index]!) {
      if (key.charCodeAt(key.length - 1) % nodes.length === index)
        world.store(node).put(partition, key, record as Uint8Array);
    }
  }
  const expected = [...model].sort(([a], [b]) => (a < b ? -1 : 1));
  t.is(await cluster.settle(map.count()), model.size);
  t.deepEqual(await cluster.settle(listOf(map.entries())), expected);
  for (let round = 0; round < 10; round++) {
    const [gte, limit, reverse] = [keyOf(random.int(600)), 1 + random.int(40), random.chance(0.5)];
    const range = expected.filter(([key]) => key >= gte);
    t.is(await cluster.settle(map.count({ gte })), range.length);
    t.deepEqual(
      await cluster.settle(listOf(map.entries({ gte, limit, reverse }))),
      (reverse ? range.reverse() : range).slice(0, limit),
    );
  }
});

test('a scan honors a tombstone on one replica if the second has no record and the third has the old value', async (t) => {
  const { fixture, cluster } = await open(0);
  const { bucket, world, nodes } = fixture;
  const keys = Array.from({ length: 40 }, (_, index) => keyOf(index));
  await cluster.settle(Promise.all([...keys, 'a'].map((key) => bucket.put(key, largeValue(key)))));
  await cluster.run(1000);
  const value = fixture.recordAt(nodes[0]!, 'a')!;
  await cluster.settle(bucket.delete('a'));
  await cluster.run(1000);
  const tombstone = fixture.recordAt(nodes[0]!, 'a')!;
  const { partition, key } = fixture.locate('a');
  // The nodes take turns, because the case needs the node without a record to be the coordinator.
  for (let round = 0; round < 12; round++) {
    const storeAt = (offset: number) => world.store(nodes[(round + offset) % nodes.length]!);
    storeAt(0).remove(partition, key);
    storeAt(1).put(partition, key, tombstone);
    storeAt(2).put(partition, key, value);
    const found = await cluster.settle(
      listOf(bucket.entries({ r: 3, reverse: true, limit: 1000 })),
    );
    t.deepEqual(found.map(([name]) => name).reverse(), keys);
  }
});

/** Opens a bucket whose values were overwritten. `revert` restores the old records on one node. */
async function openOverwritten(length = VALUE_LENGTH, readsDirectly = false) {
  const { fixture, cluster } = await open(0, readsDirectly);
  const { bucket, world, nodes } = fixture;
  const keys = Array.from({ length: 15 }, (_, index) => keyOf(index));
  const write = async (text: string) => {
    const values = keys.map((key) => `${text} ${key}`.padEnd(length, '.'));
    for (const [index, key] of keys.entries()) {
      const { context } = await cluster.settle(bucket.get(key));
      await cluster.settle(bucket.put(key, values[index]!, { context }));
    }
    await cluster.run(1000);
    return values;
  };
  await write('old');
  const old = [...world.store(nodes[0]!).all()];
  const values = await write('new');
  const revert = (node: ActorAddress) => {
    for (const { partition, key, record } of old)
      world.store(node).put(partition, key, record as Uint8Array);
  };
  const range = async () => {
    const found = await cluster.settle(listOf(bucket.entries({ limit: keys.length })));
    return found.flatMap(([, { siblings }]) => siblings);
  };
  fixture.forget();
  return { fixture, values, revert, range };
}

test('a range scan fetches its values with one request per node', async (t) => {
  const { fixture, values, range } = await openOverwritten();
  t.deepEqual(await range(), values);
  const targets = fixture.sentOf('BatchGet').map(({ target }) => target);
  t.true(targets.length > 0);
  t.is(new Set(targets).size, targets.length);
  t.is(fixture.sentOf('ClientGet').length, 0);
});

test('a bucket range scan uses strict quorum reads for values that do not fit in a page', async (t) => {
  const { fixture, values, range } = await openOverwritten(70_000);
  t.deepEqual(await range(), values);
  const gets = fixture.sentOf('ClientGet');
  t.true(gets.length > 0);
  t.true(gets.every(({ message }) => message.kind === MessageKind.ClientGet && message.isStrict));
});

test('a range scan merges the records of divergent replicas', async (t) => {
  const { fixture, values, revert, range } = await openOverwritten();
  for (const node of fixture.nodes) {
    const store = fixture.world.store(node);
    const current = [...store.all()];
    revert(node);
    t.deepEqual(await range(), values);
    for (const { partition, key, record } of current)
      store.put(partition, key, record as Uint8Array);
  }
});

for (const fault of ['reverts', 'crashes', 'pauses'] as const) {
  test(`a range scan falls back to quorum reads if a node ${fault} after it has listed the keys`, async (t) => {
    const { fixture, values, revert, range } = await openOverwritten();
    const { cluster, world, nodes } = fixture;
    const client = world.clients[0]!;
    const startGetBatch = client.startGetBatch.bind(client);
    let isInjected = false;
    client.startGetBatch = (listed, ...rest) => {
      startGetBatch(listed, ...rest);
      if (isInjected) return;
      isInjected = true;
      const { holder } = listed[0]!;
      const node = cluster.node('abc'[nodes.indexOf(holder)]!);
      if (fault === 'reverts') revert(holder);
      else if (fault === 'crashes') node.crash();
      else node.pause();
    };
    t.deepEqual(await range(), values);
    t.true(isInjected);
  });
}

test('a range scan in a healthy cluster reads its first pages with one request per node', async (t) => {
  const { fixture, cluster, map, entries } = await open(100, true);
  for (const reverse of [false, true]) {
    fixture.forget();
    const found = await cluster.settle(listOf(map.entries({ gte: keyOf(7), limit: 4, reverse })));
    t.deepEqual(found, reverse ? entries.slice(-4).reverse() : entries.slice(7, 11));
    t.true(fixture.sentOf('ClientScan').length <= fixture.nodes.length);
    t.is(fixture.sentOf('ReplicaScan').length, 0);
  }
});

for (const length of [20, VALUE_LENGTH]) {
  test(`a direct range scan returns the newer value if the replicas differ (${length} bytes)`, async (t) => {
    for (const index of [0, 1, 2]) {
      const { fixture, values, revert, range } = await openOverwritten(length, true);
      revert(fixture.nodes[index]!);
      t.deepEqual(await range(), values);
    }
  });
}

for (const fault of ['crash', 'pause'] as const) {
  test(`a direct range scan does not rely on a single stale replica after a ${fault} of another node`, async (t) => {
    for (const id of ['b', 'c']) {
      const { fixture, values, revert, range } = await openOverwritten(VALUE_LENGTH, true);
      revert(fixture.nodes[0]!);
      const client = fixture.world.clients[0]!;
      const startScan = client.startScan.bind(client);
      client.startScan = (...request) => {
        client.startScan = startScan;
        startScan(...request);
        fixture.cluster.node(id)[fault]();
      };
      t.deepEqual(await range(), values);
    }
  });
}

test('a direct range scan ignores the pages of nodes that have lost their data', async (t) => {
  const { fixture, cluster, map, entries } = await open(100, true);
  const { world } = fixture;
  // The client has chosen the nodes just before they are wiped.
  world.clients[0]!.directReaders = () => fixture.nodes.slice(0, 2);
  for (const node of [cluster.node('a'), cluster.node('b')]) {
    node.crash();
    node.wipe();
    node.restart();
  }
  t.deepEqual(await cluster.settle(listOf(map.entries({ limit: 4 }))), entries.slice(0, 4));
});

test('nodes reject direct range scans from a client with an outdated ring', async (t) => {
  const { fixture, cluster, map, entries } = await open(100, true);
  const { world, nodes } = fixture;
  const client = world.clients[0]!;
  // The client has chosen the nodes just before the ring changes.
  client.directReaders = () => nodes.slice(0, 2);
  const member = { address: world.addNode('d'), id: 'd', weight: 1, rack: null };
  world.node(nodes[0]!).gossip.add(world.cell(nodes[0]!), 1, { type: 'join', member });
  world.runUntil(world.nowMs + 10_000);
  t.true(client.ring.epoch < world.node(nodes[0]!).ring.ring.epoch);
  fixture.forget();
  t.deepEqual(await cluster.settle(listOf(map.entries({ limit: 4 }))), entries.slice(0, 4));
  t.false(
    fixture.sent.some(
      ({ message }) => message.kind === MessageKind.ClientScanReply && message.direct !== null,
    ),
  );
});

test('with two disks, a range scan bypasses the coordinator only if it reads replicas on both', async (t) => {
  const fixture = openOnDisks('xyx', { partitions: 8, readsDirectly: true });
  const { cluster, world, bucket, nodes } = fixture;
  const range = async (r: number) => {
    fixture.forget();
    const [entry] = await fixture.settle(listOf(bucket.entries({ limit: 1, r })));
    const isDirect = fixture.sent.some(
      ({ message }) => message.kind === MessageKind.ClientScanReply && message.direct !== null,
    );
    return [entry?.[1].value, isDirect];
  };
  await fixture.putEverywhere('k', 'old');
  t.deepEqual(await range(2), ['old', true]);
  t.deepEqual(await range(1), ['old', false]);
  const excluded = [nodes[0]!, nodes[2]!];
  for (const node of excluded) world.crash(node);
  await cluster.run(100);
  await fixture.settle(bucket.set('k', 'new'));
  t.deepEqual(await range(2), ['new', false]);
  for (const node of excluded) world.restart(node);
  t.is((await range(2))[0], 'new');
});

for (const content of ['keys', 'values'] as const) {
  test(`a batched scan request for ${content} shares one timeout with its fallback`, async (t) => {
    const { fixture } = await openOverwritten(VALUE_LENGTH, true);
    const { world, bucket, nodes } = fixture;
    const client = world.clients[0]!;
    const thenPause =
      <Args extends unknown[]>(start: (...args: Args) => void) =>
      (...args: Args) => {
        start.apply(client, args);
        for (const node of nodes) world.pause(node);
      };
    if (content === 'keys') client.startScan = thenPause(client.startScan);
    else client.startGetBatch = thenPause(client.startGetBatch);
    const beganMs = world.nowMs;
    const error = await fixture.errorOf(listOf(bucket.entries({ limit: 4, timeoutMs: 1000 })));
    t.is(error.code, 'RINGLET_TIMEOUT');
    t.true(world.nowMs - beganMs <= 1100);
  });
}
