/** A fence never deletes a write that was acknowledged or has been read. */
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { type PartitionId, SEQUENCE_KEY } from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { InDoubtFixture } from '../../helpers/cluster/in-doubt-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

/** Returns a cluster with the item "kept", in which only node c, which is down, has the item "ghost". */
async function open(): Promise<InDoubtFixture> {
  const fixture = new InDoubtFixture();
  await fixture.cluster.settle(fixture.map.set('kept', 1));
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2)]);
  return fixture;
}

/** Returns a cluster in which only nodes a and c have the acknowledged item "rare". Node c is down. */
async function openWithLaggingNode(): Promise<InDoubtFixture> {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  await fixture.get('warm-up');
  cluster.node('b').crash();
  await cluster.settle(fixture.map.set('rare', 1));
  cluster.node('c').crash();
  cluster.node('b').restart();
  fixture.restartProcess();
  await fixture.get('warm-up');
  if (fixture.hasValue('b', 'rare')) throw new Error('Node b has caught up');
  return fixture;
}

/** Holds the results of the listings for fences, until the returned function is called. */
function holdFenceListings({ client }: InDoubtFixture): () => number {
  const startScan = client.startScan.bind(client);
  const held: (() => void)[] = [];
  client.startScan = (wanted, settings, onDone, onFailed) => {
    const hold: typeof onDone = (result) => void held.push(() => onDone(result));
    startScan(
      wanted,
      settings,
      wanted.countMax === 1024 && wanted.bytesMax === 256 * 1024 ? hold : onDone,
      onFailed,
    );
  };
  return () => {
    client.startScan = startScan;
    for (const resume of held) resume();
    return held.length;
  };
}

/** Makes this process's reads of some records report that they are corrupt. Returns a function that ends this. */
function reportCorrupt(
  { client }: InDoubtFixture,
  isCorrupt: (key: string, r: unknown) => boolean,
) {
  const startGet = client.startGet.bind(client);
  client.startGet = (...request: Parameters<Client['startGet']>) => {
    const [, key, , { replication }, , onFailed] = request;
    if (!isCorrupt(key, replication.r)) return startGet(...request);
    onFailed(new RingletError('RINGLET_RECORD_CORRUPT', 'The record is corrupt'));
  };
  return () => Object.assign(client, { startGet });
}

test('a fence spares the items that it has listed, although nothing has read or rewritten them', async (t) => {
  const fixture = await open();
  t.deepEqual(await fixture.keys({ gte: 'x' }), []);
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['kept']);
});

test('a fence spares an expired item, which returns if the clock is set back', async (t) => {
  const fixture = new InDoubtFixture();
  await fixture.cluster.settle(fixture.map.set('brief', 1, { ttlMs: 3_600_000 }));
  await fixture.crashDuring('c', () => []);
  fixture.clock.skewMs = 7_200_000;
  t.deepEqual(await fixture.keys({ gte: 'x' }), []);
  fixture.clock.skewMs = 0;
  await fixture.heal();
  t.is(await fixture.get('brief'), 1);
});

test('a fence spares an acknowledged item that only one of the running nodes has', async (t) => {
  const fixture = await openWithLaggingNode();
  await fixture.keys({ gte: 'x' });
  t.is(fixture.fencesAt('a').length, 1);
  await fixture.heal();
  t.is(await fixture.get('rare'), 1);
});

test('a fence spares an item that is corrupt on the running nodes', async (t) => {
  const fixture = await openWithLaggingNode();
  const end = reportCorrupt(fixture, (key) => key.endsWith('rare'));
  await fixture.keys({ gte: 'x' });
  t.is(fixture.fencesAt('a').length, 1);
  end();
  await fixture.heal();
  t.is(await fixture.get('rare'), 1);
});

test('a fence does not void the later writes of a key, in this process or the next', async (t) => {
  const fixture = await open();
  await fixture.keys();
  await fixture.cluster.settle(fixture.map.set('ghost', 3));
  fixture.restartProcess();
  await fixture.cluster.settle(fixture.map.set('new', 4));
  t.is(await fixture.get('ghost'), 3);
  await fixture.heal();
  t.deepEqual([await fixture.get('ghost'), await fixture.get('new')], [3, 4]);
});

test('the deletion of a void write does not replace a concurrent write', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  await fixture.keys();
  const release = holdFenceListings(fixture);
  cluster.node('c').restart();
  await cluster.run(3000);
  await cluster.settle(fixture.map.set('ghost', 3));
  t.true(release() > 0);
  await fixture.heal();
  t.is(await fixture.get('ghost'), 3);
});

test('the deletion of void writes does not overwrite a corrupt record', async (t) => {
  const fixture = await open();
  await fixture.keys();
  reportCorrupt(fixture, (key) => key.endsWith('ghost'));
  await fixture.heal();
  t.true(fixture.hasValue('a', 'ghost'));
});

for (const lost of ['a', 'ab']) {
  test(`no fence is built from nodes that have lost their data: ${lost}`, async (t) => {
    const fixture = await openWithLaggingNode();
    const { cluster } = fixture;
    for (const id of lost) cluster.node(id).wipe();
    for (const id of lost) cluster.node(id).restart();
    await cluster.run(2000);
    await fixture.keys().catch(() => {});
    await fixture.heal();
    t.is(await fixture.get('rare'), 1);
  });
}

test('no fence is built from a page that its coordinator does not vouch for', async (t) => {
  const fixture = await open();
  const { client } = fixture;
  const startScan = client.startScan.bind(client);
  client.startScan = (wanted, settings, onDone, onFailed) =>
    startScan(wanted, settings, (result) => onDone({ ...result, isWhole: false }), onFailed);
  t.deepEqual(await fixture.keys(), ['kept']);
  t.deepEqual(fixture.fencesAt('a'), []);
});

test('a fence is built again if a node has restarted since its listing', async (t) => {
  const fixture = await openWithLaggingNode();
  const { cluster, client } = fixture;
  const release = holdFenceListings(fixture);
  const listing = listOf(fixture.map.keys({ gte: 'x' }));
  await cluster.run(500);
  cluster.node('a').crash();
  cluster.node('a').restart();
  await cluster.run(500);
  // The first read of the item is that of a quorum which has lost it without noticing.
  const startGet = client.startGet.bind(client);
  client.startGet = (partition, key, mode, settings, onDone, onFailed) => {
    client.startGet = startGet;
    startGet(partition, key, mode, settings, (got) => onDone({ ...got, record: null }), onFailed);
  };
  t.true(release() > 0);
  await cluster.settle(listing);
  await fixture.heal();
  t.is(await fixture.get('rare'), 1);
});

for (const loss of ['wipe', 'rollback', 'salvage']) {
  test(`a fence stays correct if the nodes that built it then lose an item to a ${loss}`, async (t) => {
    const fixture = await open();
    const { cluster } = fixture;
    await fixture.get('warm-up');
    const image = cluster.node('a').takeImage();
    await fixture.keys();
    if (loss === 'wipe') cluster.node('a').wipe();
    else if (loss === 'rollback') cluster.node('a').putBack(image);
    else for (const id of 'abab') cluster.node(id).corrupt();
    await fixture.heal();
    t.is(await fixture.get('kept'), 1);
  });
}

test('a fence spares a write that a get has shown during its listing', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  fixture.holdsComparison = true;
  const release = holdFenceListings(fixture);
  const listing = listOf(fixture.map.keys({ gte: 'x' }));
  await cluster.run(500);
  cluster.node('c').restart();
  await cluster.run(2000);
  t.is(await fixture.get('ghost'), 2);
  t.true(release() > 0);
  await cluster.settle(listing);
  t.is(fixture.fencesAt('a').length, 1);
  await fixture.heal();
  t.is(await fixture.get('ghost'), 2);
});

test('a fence spares a write that an earlier get is still copying to a majority', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  fixture.holdsComparison = true;
  await fixture.get('warm-up');
  // Neither the read repair nor the get's own write arrives before the listing.
  const heal = fixture.dropReplication();
  cluster.node('c').restart();
  await cluster.run(2000);
  fixture.process.delays.request = (key) => (key.endsWith('ghost') ? 3000 : 0);
  const get = cluster.map('m', { location: 'c' }).get('ghost');
  await cluster.run(200);
  cluster.node('c').crash();
  heal();
  await cluster.run(200);
  t.false(fixture.hasValue('a', 'ghost') || fixture.hasValue('b', 'ghost'));
  await fixture.keys({ gte: 'x' });
  t.is(await cluster.settle(get), 2);
  await fixture.heal();
  t.is(await fixture.get('ghost'), 2);
});

test('no fence is added to a partition whose replicas have become equal during its listing', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  const release = holdFenceListings(fixture);
  const listing = listOf(fixture.map.keys({ gte: 'x' }));
  await cluster.run(500);
  const { owners } = cluster.world.ring;
  const ownerOfGhost = owners[fixture.locate('ghost').partition];
  fixture.heldPartition = owners.findIndex((owner) => owner !== ownerOfGhost) as PartitionId;
  cluster.node('c').restart();
  await cluster.run(3000);
  t.true(fixture.hasValue('a', 'ghost'));
  t.true(release() > 0);
  await cluster.settle(listing);
  t.is(fixture.fencesAt('a').length, 1);
  t.is(await fixture.get('ghost'), 2);
  fixture.restartProcess();
  t.is(await fixture.get('ghost'), 2);
});

/**
 * Leaves a fence on node a alone, and lets a process that misses it show the write that it voids. Node a then returns.
 */
async function missFence(): Promise<InDoubtFixture> {
  const fixture = await open();
  const { cluster } = fixture;
  fixture.holdsComparison = true;
  await fixture.get('warm-up');
  const heal = fixture.dropReplication();
  listOf(cluster.map('m', { location: 'a' }).keys({ gte: 'x' })).catch(() => {});
  await cluster.run(100);
  if (fixture.fencesAt('a').length !== 1 || fixture.fencesAt('b').length !== 0)
    throw new Error('The fence is not on node a alone');
  fixture.restartProcess();
  for (const id of 'ab') cluster.node(id).crash();
  heal();
  await cluster.run(60_000);
  for (const id of 'bc') cluster.node(id).restart();
  await cluster.run(2000);
  await fixture.get('warm-up');
  cluster.node('a').restart();
  await fixture.spread('ghost');
  while (fixture.fencesAt('b').length === 0) await cluster.run(1000);
  if ((await fixture.get('ghost')) !== 2) throw new Error('The write was not shown');
  return fixture;
}

test('a fence that one process has missed is invalid for the next', async (t) => {
  const fixture = await missFence();
  fixture.restartProcess();
  t.is(await fixture.get('ghost'), 2);
  await fixture.heal();
  t.is(await fixture.get('ghost'), 2);
  t.deepEqual(fixture.fencesAt('a'), []);
});

test('fences are invalid if the record of sequence numbers is lost', async (t) => {
  const fixture = await missFence();
  fixture.restartProcess();
  // The clock decides the next numbers then, and has passed those of all earlier processes.
  fixture.clock.skewMs = 86_400_000;
  const end = reportCorrupt(fixture, (key) => key === SEQUENCE_KEY);
  t.is(await fixture.get('ghost'), 2);
  end();
});

test('no write after a fence gets a number below its bound, even if the reservation has reverted', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  const readSequence = () => fixture.storeOf('a').get(fixture.metadataPartition, SEQUENCE_KEY);
  const old = readSequence() as Uint8Array;
  fixture.clock.skewMs = 86_400_000;
  await fixture.keys();
  // A power loss has reverted the record of sequence numbers, and the clock is correct again.
  fixture.clock.skewMs = 0;
  fixture.restartProcess();
  const { client } = fixture;
  const startGet = client.startGet.bind(client);
  client.startGet = (partition, key, mode, settings, onDone, onFailed) => {
    const revert: typeof onDone = (got) => onDone({ ...got, record: old });
    startGet(partition, key, mode, settings, key === SEQUENCE_KEY ? revert : onDone, onFailed);
  };
  await cluster.settle(fixture.map.set('new', 3));
  await fixture.heal();
  t.true(fixture.hasValue('a', 'new'));
});

test('a fence applies to the nodes that join the ring, and spares the items that move to them', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  const { world } = cluster;
  await fixture.keys({ gte: 'x' });
  fixture.holdsComparison = true;
  cluster.node('c').restart();
  const changes = [...'def'].map((id, at) => {
    const member = { address: world.addNode(id), id, weight: 1, rack: null };
    return { id: at + 1, request: { type: 'join', member } as const };
  });
  await cluster.settle(world.clients[0]!.changeRing(changes, { timeoutMs: 60_000, signal: null }));
  await cluster.run(60_000);
  t.is(world.ring.members.length, 6);
  fixture.restartProcess();
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['kept']);
});
