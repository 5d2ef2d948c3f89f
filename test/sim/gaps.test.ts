/** Tests which keys a cluster serves and restores after its nodes have lost records to corruption. */

import test from 'ava';
import {
  type ActorAddress,
  INDEXED_PREFIX,
  INTENT_PREFIX,
  keyAfter,
  mapPrefix,
  type RecordKey,
  SEQUENCE_KEY,
} from '../../lib/core/base/address.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { JobQueue } from '../../lib/jobs/job-queue.ts';
import { partsOf } from '../../lib/maps/api/public/cluster-map.ts';
import type { UnreadableRange } from '../../lib/simulator/shared/disk/salvage.ts';
import { hasSeparateValue } from '../../lib/simulator/shared/disk/separate-values.ts';
import { json, SimulatedCluster } from '../../lib/simulator.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { rotRecord } from '../helpers/store/rot-record.ts';

const CORRUPT_ERROR = { code: 'RINGLET_RECORD_CORRUPT' };
const [A, B, C] = [0, 1, 2] as [ActorAddress, ActorAddress, ActorAddress];
const NAMES = ['k1', 'k2', 'k3', 'k4'];
const HEAL_MS = 20_000;

function openEmpty(nodes = 3, n = 3) {
  const cluster = SimulatedCluster.open({
    seed: 1,
    nodes,
    partitions: 8,
    readCache: false,
    replication: { n },
    background: { antiEntropyMs: 5000, collectMs: 200 },
  });
  const { world } = cluster;
  const salvage = (node: ActorAddress, ...ranges: UnreadableRange[]) => {
    if (world.isUp(node)) world.crash(node);
    world.disk(node).salvage(ranges);
    world.restart(node);
  };
  const locate = (name: string) =>
    world.nodes
      .flatMap((node) => (world.isUp(node) ? [...world.store(node).all()] : []))
      .find(({ key }) => key.endsWith(name))!;
  /** Returns a range from one key through another. */
  const range = (
    first: string,
    last = first,
    known: UnreadableRange['known'] = 'fingerprints',
  ): UnreadableRange => {
    const { partition, key } = locate(first);
    return { partition, from: key, to: `${locate(last).key}~` as RecordKey, known };
  };
  const gapCounts = () => world.nodes.map((node) => world.node(node).counters.gapCount);
  return { cluster, world, salvage, locate, range, gapCounts };
}

/** Opens a cluster whose map has four items with the value `old` in one partition. */
async function open(nodes = 3, n = 3) {
  const opened = openEmpty(nodes, n);
  const { cluster, world } = opened;
  const map = cluster.map<string>('m');
  const set = (name: string, value: string) => cluster.settle(map.set(['g', name], value));
  const get = (name: string) => cluster.settle(map.get(['g', name]));
  const list = (options = {}) => cluster.settle(listOf(map.values({ group: 'g', ...options })));
  for (const name of NAMES) await set(name, 'old');
  await cluster.run(2000);
  /** Writes `new` to the item `k2` on the nodes A and B only. */
  const outdateC = async () => {
    world.crash(C);
    await set('k2', 'new');
    world.restart(C);
  };
  return { ...opened, map, set, get, list, outdateC };
}

for (const known of ['versions', 'fingerprints', 'nothing'] as const) {
  test(`different gaps on all nodes lose nothing (known: ${known})`, async (t) => {
    const { cluster, world, map, salvage, range, get, list, outdateC, gapCounts } = await open();
    await outdateC();
    for (const [node, name] of [
      [A, 'k2'],
      [B, 'k1'],
      [C, 'k3'],
    ] as const)
      salvage(node, range(name, name, known));
    const expected = ['old', 'new', 'old', 'old'];
    t.deepEqual(await list(), expected);
    t.is(await cluster.settle(map.count()), 4);
    for (const [index, name] of NAMES.entries()) t.is(await get(name), expected[index]);
    await cluster.run(HEAL_MS);
    t.deepEqual(gapCounts(), [0, 0, 0]);
    world.crash(B);
    t.deepEqual(await list(), expected);
  });

  test(`a key that a majority has lost fails until it is overwritten (known: ${known})`, async (t) => {
    const { cluster, world, map, salvage, range, get, set, list, outdateC } = await open();
    await outdateC();
    const [first, second] = [range('k1', 'k2', known), range('k2', 'k3', known)];
    salvage(A, first);
    salvage(B, second);
    for (let round = 0; round < 2; round++) {
      await t.throwsAsync(get('k2'), CORRUPT_ERROR);
      await t.throwsAsync(list(), CORRUPT_ERROR);
      await t.throwsAsync(cluster.settle(map.count()), CORRUPT_ERROR);
      t.deepEqual(await list({ limit: 1 }), ['old']);
      t.deepEqual(await list({ limit: 2, reverse: true }), ['old', 'old']);
      await cluster.run(HEAL_MS);
    }
    t.like(world.node(A).counters, { gapCount: 1, lostGapCount: 1 });
    await set('k2', 'again');
    for (const node of [A, B]) salvage(node);
    t.is(await get('k2'), 'again');
    world.crash(C);
    t.deepEqual([await get('k1'), await get('k3')], ['old', 'old']);
  });
}

test('a gap and an outdated replica do not form a quorum', async (t) => {
  const { cluster, world, salvage, range, get, list, outdateC } = await open();
  await outdateC();
  salvage(A, range('k2'));
  world.crash(B);
  await cluster.run(HEAL_MS);
  await t.throwsAsync(get('k2'), { code: 'RINGLET_QUORUM_UNMET' });
  await t.throwsAsync(list());
  t.is(await get('k1'), 'old');
  world.restart(B);
  await cluster.run(1000);
  t.is(await get('k2'), 'new');
});

test('the only intact replica is served if it has the version that the others lost', async (t) => {
  const { salvage, range, get, gapCounts } = await open();
  for (const node of [A, B]) salvage(node, range('k2', 'k2', 'versions'));
  t.is(await get('k2'), 'old');
  t.deepEqual(gapCounts(), [0, 0, 0]);
});

test('a wiped node inherits the gaps of its peers', async (t) => {
  const { cluster, world, salvage, range, get, outdateC } = await open();
  await outdateC();
  salvage(A, range('k2'));
  world.crash(B);
  world.disk(B).wipe();
  world.restart(B);
  await t.throwsAsync(get('k2'), CORRUPT_ERROR);
  await cluster.run(HEAL_MS);
  await t.throwsAsync(get('k2'), CORRUPT_ERROR);
  t.is(await get('k1'), 'old');
});

test('a single node tells lost keys from absent ones, and can delete them', async (t) => {
  const { cluster, map, salvage, range, get } = await open(1, 1);
  salvage(A, range('k2', 'k3'));
  await cluster.run(HEAL_MS);
  t.is(await get('k2-absent'), undefined);
  await cluster.settle(map.delete(['g', 'k2']));
  await cluster.run(HEAL_MS);
  t.is(await get('k2'), undefined);
  await t.throwsAsync(get('k3'), CORRUPT_ERROR);
});

for (const [nodes, n] of [
  [2, 1],
  [3, 3],
] as const) {
  test(`a node cannot leave with the evidence of a loss (N=${n})`, async (t) => {
    const { cluster, world, salvage, range, get } = await open(nodes, n);
    const lost = range('k2');
    const owners = world.preferenceLists.of(lost.partition, n).slice(0, 2);
    for (const node of owners) salvage(node, lost);
    await cluster.run(3000);
    const changes = [{ id: 7, request: { type: 'leave', address: owners[0]! } } as const];
    world.clients[0]!.startChangeRing(
      changes,
      settingsOf({ n, r: 1, w: 1 }),
      () => {},
      () => {},
    );
    await cluster.run(3 * HEAL_MS);
    await t.throwsAsync(get('k2'), CORRUPT_ERROR);
    t.deepEqual(
      [...new Set(world.nodes.flatMap((node) => world.node(node).ringReport.blocked))],
      [lost.partition],
    );
  });
}

test('lost internal records other than intents leave items, transactions and indexes usable', async (t) => {
  const { cluster, locate } = openEmpty(1, 1);
  const options = { indexes: { byColor: 'color' } } as const;
  await cluster.settle(cluster.map<{ color: string }>('m', options).set('k', { color: 'red' }));
  await cluster.run(2000);
  const { partition } = locate(`${INTENT_PREFIX}!`);
  const { key } = locate('\0m');
  cluster.node('a').crash();
  const { world } = cluster;
  world.disk(A).salvage([
    { partition, from: INTENT_PREFIX as RecordKey, to: keyAfter(SEQUENCE_KEY), known: 'nothing' },
    { partition, from: INDEXED_PREFIX as RecordKey, to: keyAfter(key), known: 'nothing' },
  ]);
  // A second cluster has a new sequencer, which runs recovery on the salvaged store.
  const next = openEmpty(1, 1);
  next.world.crash(A);
  next.world.disk(A).putBack(world.disk(A).takeImage());
  next.world.restart(A);
  const map = next.cluster.map<{ color: string }>('m', options);
  t.deepEqual(await next.cluster.settle(map.get('k')), { color: 'red' });
  await next.cluster.settle(
    next.cluster.transaction(
      [
        [map, 'k'],
        [map, 'copy'],
      ],
      ([item]) => [{ color: 'blue' }, item],
    ),
  );
  t.deepEqual(await next.cluster.settle(listOf(map.keys({ index: 'byColor', equals: 'red' }))), [
    'copy',
  ]);
});

test('the gap of a bucket with one replica stays open in a cluster with three', async (t) => {
  const { cluster, world, salvage, range } = openEmpty();
  const bucket = cluster.bucket('b', { codec: json(), replication: { n: 1 } });
  for (let index = 0; index < 20; index++) await cluster.settle(bucket.set(`k${index}`, index));
  const lost = range('k7');
  salvage(world.preferenceLists.of(lost.partition, 1)[0]!, lost);
  await cluster.run(HEAL_MS);
  await t.throwsAsync(cluster.settle(bucket.get('k7')), CORRUPT_ERROR);
  await cluster.settle(bucket.set('k7', 'again'));
  t.deepEqual((await cluster.settle(bucket.get('k7'))).siblings, ['again']);
});

for (const known of ['fingerprints', 'nothing'] as const) {
  test(`a gap stays open if it held all unreplicated records (known: ${known})`, async (t) => {
    const { cluster, world, salvage, range } = openEmpty();
    const bucket = cluster.bucket('b', { codec: json(), replication: { n: 1 } });
    await cluster.settle(bucket.set('k', 'value'));
    const lost = range('k', 'k', known);
    salvage(world.preferenceLists.of(lost.partition, 1)[0]!, lost);
    await cluster.run(HEAL_MS);
    await t.throwsAsync(cluster.settle(bucket.get('k')), CORRUPT_ERROR);
  });
}

for (const isOutdated of [false, true]) {
  const outcome = isOutdated ? 'an outdated replica does not replace' : 'a current replica repairs';
  test(`${outcome} two corrupt ones`, async (t) => {
    const { cluster, world, locate, gapCounts } = openEmpty();
    const bucket = cluster.bucket('b', { codec: json(), replication: { strict: true } });
    const get = async () => (await cluster.settle(bucket.get('k'))).siblings;
    await cluster.settle(bucket.set('k', 'old'));
    await cluster.run(2000);
    if (isOutdated) world.crash(C);
    do {
      await cluster.settle(bucket.set('k', 'new'));
      await cluster.run(100);
    } while (!hasSeparateValue(locate('k').key, locate('k').record as Uint8Array));
    for (const node of [A, B]) world.disk(node).rotRecord(new Prng(1));
    if (isOutdated) {
      world.restart(C);
      await t.throwsAsync(get(), CORRUPT_ERROR);
      await cluster.run(HEAL_MS);
      await t.throwsAsync(get(), CORRUPT_ERROR);
      await cluster.settle(bucket.set('k', 'new'));
    }
    t.deepEqual(await get(), ['new']);
    await cluster.run(HEAL_MS);
    t.deepEqual(gapCounts(), [0, 0, 0]);
  });
}

test('a salvaged node that has lost its GC epoch keeps its records', async (t) => {
  const { cluster, world, map, salvage, range } = await open();
  await cluster.settle(map.delete(['g', 'k4']));
  await cluster.run(5 * HEAL_MS);
  const lost = { ...range('k1'), losesMetadata: true };
  const epoch = world.node(A).metadata.epochOf(lost.partition);
  t.true(epoch > 0);
  salvage(A, lost);
  await cluster.run(HEAL_MS);
  t.is(world.node(A).metadata.epochOf(lost.partition), epoch);
  t.like(world.node(A).counters, { emptiedCount: 0, mergeCount: 1, gapCount: 0 });
});

test('a delete removes the outdated value that all replicas of a lost key store', async (t) => {
  const { cluster, world, salvage, range } = openEmpty();
  const bucket = cluster.bucket('b', { codec: json() });
  await cluster.settle(bucket.set('k', 'old'));
  await cluster.run(2000);
  const lost = range('k');
  for (const node of world.nodes) {
    salvage(node, lost);
    if (node !== A) await cluster.run(HEAL_MS);
  }
  await t.throwsAsync(cluster.settle(bucket.get('k')), CORRUPT_ERROR);
  await cluster.settle(bucket.delete('k'));
  t.deepEqual((await cluster.settle(bucket.get('k'))).siblings, []);
});

test('a gap and a corrupt record together form a majority', async (t) => {
  for (const [corrupt, outdated] of [
    [B, C],
    [C, B],
  ] as const) {
    const { cluster, world, salvage, range } = openEmpty();
    const bucket = cluster.bucket('b', { codec: json(), replication: { strict: true } });
    await cluster.settle(bucket.set('k', 'old'));
    await cluster.run(2000);
    world.crash(outdated);
    await cluster.settle(bucket.set('k', 'new'));
    world.disk(corrupt).rotRecord(new Prng(1));
    // The corrupt replica cannot fetch the outdated record itself.
    await cluster.network.block(['b'], ['c']);
    await cluster.network.block(['c'], ['b']);
    world.restart(outdated);
    salvage(A, range('k'));
    await cluster.run(HEAL_MS);
    cluster.heal();
    await cluster.run(HEAL_MS);
    await t.throwsAsync(cluster.settle(bucket.get('k')), CORRUPT_ERROR);
  }
});

for (const other of ['wiped', 'corrupt'] as const) {
  test(`the first read after corruption is not stale if the second replica is ${other}`, async (t) => {
    const { cluster, world, locate } = openEmpty(5);
    const strict = cluster.bucket('b', { codec: json(), replication: { strict: true } });
    await cluster.settle(strict.set('k', 'old'));
    await cluster.run(2000);
    const owners = world.preferenceLists.of(locate('k').partition, 3);
    const [first, second, outdated] = owners as [ActorAddress, ActorAddress, ActorAddress];
    const absent = world.nodes.filter((node) => node === outdated || !owners.includes(node));
    for (const node of absent) world.crash(node);
    await cluster.settle(strict.set('k', 'new'));
    await cluster.run(HEAL_MS);
    world.disk(first).rotRecord(new Prng(1));
    if (other === 'corrupt') world.disk(second).rotRecord(new Prng(1));
    else {
      world.crash(second);
      world.disk(second).wipe();
      world.restart(second);
    }
    for (const node of absent) world.restart(node);
    const read = strict.get('k', { strict: other === 'wiped' });
    await t.throwsAsync(cluster.settle(read), CORRUPT_ERROR);
  });
}

test('a node that has lost a GC round keeps the records that have no other replica', async (t) => {
  const { cluster, world, map, locate, get } = await open(3, 1);
  const { partition } = locate('k1');
  const owner = world.preferenceLists.of(partition, 1)[0]!;
  await cluster.settle(map.delete(['g', 'k4']));
  const image = world.disk(owner).takeImage();
  await cluster.run(5 * HEAL_MS);
  t.true(world.node(owner).metadata.epochOf(partition) > 0);
  world.crash(owner);
  world.disk(owner).putBack(image);
  world.restart(owner);
  await cluster.run(HEAL_MS);
  t.deepEqual([await get('k1'), await get('k4')], ['old', undefined]);
});

test('a key fails if a rolled-back node has discarded its only intact replica', async (t) => {
  const { cluster, world, map, salvage, range, get, list } = await open();
  const lost = range('k2');
  const image = world.disk(C).takeImage();
  await cluster.settle(map.delete(['g', 'k4']));
  await cluster.run(5 * HEAL_MS);
  world.crash(C);
  world.disk(C).putBack(image, 'file');
  for (const node of [A, B]) salvage(node, lost);
  world.restart(C);
  for (let round = 0; round < 3; round++) {
    await t.throwsAsync(get('k2'), CORRUPT_ERROR);
    await t.throwsAsync(list(), CORRUPT_ERROR);
    await cluster.run(HEAL_MS);
  }
  t.true(world.node(C).counters.emptiedCount > 0);
  t.deepEqual([await get('k1'), await get('k4')], ['old', undefined]);
});

for (const [kind, options] of [
  ['plain', {}],
  ['indexed', { priority: 1 }],
] as const) {
  test(`a queue skips a lost ${kind} job, and runs it once it is readable`, async (t) => {
    const { cluster, world, salvage } = openEmpty();
    const queue = new JobQueue<string>(cluster, 'mail');
    for (const name of NAMES) await cluster.settle(queue.add(`${name} task`.padEnd(2000), options));
    await cluster.run(2000);
    const { partition, key } = [...world.store(A).all()].find(
      ({ key, record }) =>
        key.startsWith(mapPrefix('mail')) && Buffer.from(record as Uint8Array).includes('k1 task'),
    )!;
    const map = cluster.map('mail');
    const [first] = await cluster.settle(listOf(map.items()));
    // After a loss, a scan of plain jobs needs all nodes, so no intact replica can be offline.
    if (kind === 'indexed') world.crash(C);
    for (const node of kind === 'indexed' ? [A, B] : [A, B, C])
      salvage(node, { partition, from: key, to: keyAfter(key), known: 'versions' });
    const started: string[] = [];
    const stop = new AbortController();
    const working = queue.work((task) => void started.push(task.slice(0, 2)), {
      signal: stop.signal,
    });
    await cluster.run(3000);
    t.deepEqual(started, ['k2', 'k3', 'k4']);
    if (kind === 'indexed') world.restart(C);
    else await cluster.settle(map.set(first!.key, first!.value));
    await cluster.run(HEAL_MS);
    t.deepEqual(started, ['k2', 'k3', 'k4', 'k1']);
    stop.abort();
    await cluster.settle(working);
  });
}

test('a watch reports the delete of a lost item without a previous value', async (t) => {
  const { cluster, world, map, get, salvage, range } = await open();
  const lost = range('k2');
  for (const node of world.nodes) salvage(node, lost);
  await t.throwsAsync(get('k2'), { code: 'RINGLET_RECORD_CORRUPT' });
  const changes = map.watch({ group: 'g' });
  await cluster.settle(map.delete(['g', 'k2']));
  const { value } = await cluster.settle(changes.next());
  t.like(value, { key: ['g', 'k2'], before: undefined, value: undefined });
});

test('a delete ends the errors of a key whose only replica is corrupt, whichever nodes it reads', async (t) => {
  const { cluster, world, locate } = openEmpty();
  const map = cluster.map<string>('m');
  await cluster.settle(map.set('other', 'old'));
  await cluster.run(2000);
  for (const node of [B, C]) world.crash(node);
  const { record } = locate('other');
  const { partition, recordKey } = partsOf(map).format.locate('lone');
  world.store(A).put(partition, recordKey, record as Uint8Array);
  world.store(A).commit();
  t.true(rotRecord(world.disk(A), partition, recordKey));
  for (const node of [B, C]) world.restart(node);
  const viaA = { coordinator: cluster.nodeIds[0]! };
  await cluster.run(2000);
  await t.throwsAsync(cluster.settle(map.get('lone', viaA)), CORRUPT_ERROR);
  world.crash(A);
  await cluster.settle(map.delete('lone'));
  world.restart(A);
  await cluster.run(HEAL_MS);
  t.is(await cluster.settle(map.get('lone', viaA)), undefined);
});
