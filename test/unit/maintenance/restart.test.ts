/** Tests the reads after a restart: the shutdown snapshot, the tree builder and the scrub. */
import test from 'ava';
import { Scrub } from '../../../actors/maintenance/scrub.ts';
import { ScrubCursor } from '../../../actors/maintenance/scrub-cursor.ts';
import { decodeScans, encodeScans } from '../../../actors/replica/saved-scans.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../../lib/core/base/bytes.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import { keyOf, recordOf } from '../../helpers/protocol/copies.ts';
import { ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';
import { rotRecord } from '../../helpers/store/rot-record.ts';

const NODE = nodeAddress(0);
const PARTITION_COUNT = 8;
const PERIOD_MS = 100_000;
const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
/** With values of this size, a store is too large to be scrubbed without pauses. */
const LARGE_BYTES = 100_000;

async function openFilled(valueBytes = 20, nodes = 1): Promise<VirtualFixture> {
  const background = { scrubPeriodMs: PERIOD_MS };
  const fixture = new VirtualFixture({ seed: 1, nodes, partitions: PARTITION_COUNT, background });
  for (const key of keys) await fixture.settle(fixture.bucket.put(key, 'v'.repeat(valueBytes)));
  await fixture.cluster.run(1000);
  return fixture;
}

function reopen({ world }: VirtualFixture, stop: 'shutDown' | 'crash' = 'shutDown') {
  world[stop](NODE);
  world.restart(NODE);
  return world.node(NODE);
}

test('a clean restart restores the Merkle trees and does not rescan for tombstones', async (t) => {
  const fixture = await openFilled();
  const { size } = fixture.world.node(NODE).trees;
  const node = reopen(fixture);
  t.deepEqual(node.trees.size, size);
  await fixture.cluster.run(20_000);
  t.like(node.counters, { scrubBuiltCount: 0, scrubMismatchCount: 0, scrubPassCount: 1 });
  t.is(node.background.works.collection.grantedCount, 0);

  const { commitNumber } = fixture.world.store(NODE);
  t.is(reopen(fixture).trees.completeCount, PARTITION_COUNT);
  t.is(fixture.world.store(NODE).commitNumber, commitNumber, 'an idle node saves nothing');
});

test('the Merkle tree snapshot is ignored if the store has a later commit', async (t) => {
  const fixture = await openFilled();
  reopen(fixture);
  await fixture.settle(fixture.bucket.put('later', 'v'));
  const node = reopen(fixture, 'crash');
  t.is(node.trees.completeCount, 0);
  await fixture.cluster.run(1000);
  t.is(node.trees.size.count, keys.length + 1);
});

for (const note of ['snapshot', 'snapshot 0']) {
  test(`the Merkle trees are rebuilt if the metadata entry "${note}" is corrupt`, async (t) => {
    const fixture = await openFilled();
    const { world } = fixture;
    world.shutDown(NODE);
    t.true(rotRecord(world.disk(NODE), 0 as PartitionId, note as RecordKey, 'notes'));
    world.restart(NODE);
    await fixture.cluster.run(1000);
    t.is(world.node(NODE).counters.scrubBuiltCount, PARTITION_COUNT);
    t.is(reopen(fixture).trees.size.count, keys.length);
  });
}

test('deleted and expiring keys are collected after a clean restart', async (t) => {
  const fixture = await openFilled();
  await fixture.settle(fixture.bucket.delete('k0'));
  for (const key of ['a', 'b', 'c'])
    await fixture.settle(fixture.bucket.put(key, 'v', { ttlMs: 5000 }));
  const node = reopen(fixture);
  await fixture.cluster.run(200_000);
  t.is(node.counters.collectedCount, 4);
});

/** Corrupts ten records. Some of them keep an intact outline. */
function corruptSome(fixture: VirtualFixture): string[] {
  const corrupted = keys.slice(0, 10);
  for (const name of corrupted) {
    const { partition, key } = fixture.locate(name);
    rotRecord(fixture.world.disk(NODE), partition, key);
  }
  return corrupted;
}

test('known corrupt records can be overwritten after a clean restart', async (t) => {
  const fixture = await openFilled();
  const corrupted = corruptSome(fixture);
  await fixture.cluster.run(PERIOD_MS + 2000);
  const node = reopen(fixture);
  t.is(node.trees.size.count, keys.length - corrupted.length);
  for (const key of corrupted) await fixture.settle(fixture.bucket.put(key, 'new'));
  await fixture.cluster.run(PERIOD_MS + 2000);
  t.like(node.counters, { recordCount: keys.length, scrubBuiltCount: 0, scrubMismatchCount: 0 });
});

test('after a crash, Merkle trees are rebuilt without reading values, and the scrub stays throttled', async (t) => {
  const fixture = await openFilled(LARGE_BYTES);
  const node = reopen(fixture, 'crash');
  await fixture.cluster.run(1000);
  t.is(node.trees.size.count, keys.length);
  t.true(node.counters.scrubReadCount < 25);
  await fixture.cluster.run(PERIOD_MS / 2);
  t.true(node.counters.scrubReadCount > 40 && node.counters.scrubReadCount < 80);
  await fixture.cluster.run(PERIOD_MS / 2 - 2000);
  t.like(node.counters, { scrubReadCount: keys.length, scrubPassCount: 1 });
});

for (const stop of ['shutDown', 'crash'] as const) {
  test(`scrub progress persists across short runs that end with ${stop}`, async (t) => {
    const fixture = await openFilled(LARGE_BYTES);
    let [readCount, passCount] = [0, 0];
    for (let run = 0; run < 20 && passCount === 0; run++) {
      const node = reopen(fixture, stop);
      await fixture.cluster.run(500);
      t.true(node.counters.scrubReadCount < 25);
      readCount += node.counters.scrubReadCount;
      passCount += node.counters.scrubPassCount;
    }
    t.is(passCount, 1);
    // The last run may also have begun the next pass.
    t.true(readCount >= keys.length && readCount < keys.length + 25);
  });
}

test('short-lived processes still find corruption once a scrub pass is overdue', (t) => {
  const machine = new ReplicaMachine({ limits: { maintainCountMax: 4 } });
  const { limits, background, partitions: partitionCount } = machine.config;
  const partition = 1 as PartitionId;
  for (const key of keys)
    machine.turn(({ store }) => store.put(partition, keyOf(key), recordOf(9, 'v')));
  machine.damage('records', partition, keyOf('k99'));
  const runBriefly = (): number => {
    machine.restart();
    return machine.turn((parts, context) => {
      const settings = { limits, background, partitionCount, scrubDelayMs: 1000 };
      const scrub = new Scrub({ ...parts, ...settings });
      while (!scrub.isIdle) scrub.tick(context);
      scrub.close();
      return scrub.counters.scrubReadCount;
    });
  };
  t.is(runBriefly(), 0);
  machine.wallMs += 2 * background.scrubPeriodMs;
  const readCounts = Array.from({ length: 10 }, runBriefly);
  t.true(Math.max(...readCounts) <= 16);
  t.is(
    readCounts.reduce((sum, count) => sum + count),
    keys.length,
  );
  t.is(machine.parts.metadata.syncReason(partition), 'missed');
});

test('a store is scrubbed at full speed after an I/O error', async (t) => {
  const fixture = await openFilled(LARGE_BYTES);
  const { world } = fixture;
  const corrupted = corruptSome(fixture);
  world.disk(NODE).failCommit(1, 'io-error');
  while (world.isUp(NODE)) await fixture.settle(fixture.bucket.put('k99', 'v').catch(() => {}));
  t.is(world.restart(NODE)?.status, 'suspect');
  await fixture.cluster.run(2000);
  const recordCount = keys.length - corrupted.length;
  t.like(world.node(NODE).counters, { scrubPassCount: 1, recordCount });
});

test('manual repair finds corrupt values whose record metadata is intact', async (t) => {
  const fixture = await openFilled(20, 3);
  const corrupted = corruptSome(fixture);
  await fixture.settle(fixture.cluster.repair());
  for (const key of corrupted) t.deepEqual(fixture.valuesAt(NODE, key), ['v'.repeat(20)]);
});

test('a scrub position within one partition, from an earlier release, restarts the pass', (t) => {
  const { notes } = new ReplicaMachine({}).parts.store;
  const writer = new ByteWriter();
  writer.float64(1234);
  writer.uint8(1);
  writer.varint(5);
  writer.binaryString('position');
  writer.varint(1);
  writer.varint(5);
  writer.binaryString('corrupt');
  notes.put(0 as PartitionId, 'scrub' as RecordKey, writer.take());
  const found = [{ partition: 5, key: 'corrupt' }];
  t.like(new ScrubCursor(notes), {
    after: null,
    readBytes: 0,
    isUrgent: true,
    checkedMs: 1234,
    found,
  });
});

test('the scrub reports a corrupt record long before its pass ends', async (t) => {
  const fixture = await openFilled(LARGE_BYTES);
  const { partition, key } = fixture.locate('k0');
  rotRecord(fixture.world.disk(NODE), partition, key);
  const node = reopen(fixture);
  await fixture.cluster.run(2000);
  t.like(node.counters, { scrubCorruptCount: 1, scrubPassCount: 0 });
});

test('a tombstone search that a shutdown interrupts is continued in all its partitions', async (t) => {
  const fixture = await openFilled();
  const { world } = fixture;
  await fixture.settle(Promise.all(keys.map((key) => fixture.bucket.delete(key))));
  world.runUntil(world.nowMs + 60_000, () => world.node(NODE).counters.collectedCount > 0);
  const node = reopen(fixture);
  t.true(node.counters.recordCount > 0 && node.counters.recordCount < keys.length);
  await fixture.cluster.run(60_000);
  t.is(node.counters.recordCount, 0);
});

test('a resumed scrub keeps pausing if the store has grown during its pass', async (t) => {
  const fixture = await openFilled(LARGE_BYTES);
  reopen(fixture);
  await fixture.cluster.run(0.75 * PERIOD_MS);
  for (let index = 0; index < 300; index++)
    await fixture.settle(fixture.bucket.put(`later${index}`, 'v'.repeat(LARGE_BYTES)));
  const node = reopen(fixture);
  await fixture.cluster.run(PERIOD_MS / 4);
  t.true(node.counters.scrubReadCount < 200);
  await fixture.cluster.run(0.6 * PERIOD_MS);
  t.is(node.counters.scrubPassCount, 1);
});

test('a node tracks only the partitions in which it has records, also after a restart', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 1, partitions: 256 });
  await fixture.settle(fixture.bucket.put('k', 'v'));
  const held = fixture.world.node(NODE).trees.heldPartitions();
  for (const stop of ['shutDown', 'crash'] as const) {
    const { trees } = reopen(fixture, stop);
    t.is(trees.completeCount, stop === 'crash' ? 0 : 256);
    await fixture.settle(fixture.bucket.put('k', stop));
    await fixture.cluster.run(5000);
    t.deepEqual(trees.trackedPartitions(), held);
    t.is(trees.completeCount, 256);
  }
});

/** Opens one node whose scans need many turns. */
async function openSlowScans(): Promise<VirtualFixture> {
  const limits = { maintainCountMax: 4, collectCountMax: 8 };
  const fixture = new VirtualFixture({ seed: 1, nodes: 1, partitions: PARTITION_COUNT, limits });
  await fixture.settle(Promise.all(manyKeys.map((key) => fixture.bucket.put(key, 'v'))));
  await fixture.cluster.run(1000);
  return fixture;
}

const manyKeys = Array.from({ length: 3000 }, (_, index) => `k${index}`);

test('a series of short processes builds the Merkle trees after a crash, despite writes in between', async (t) => {
  const fixture = await openSlowScans();
  let node = reopen(fixture, 'crash');
  let runCount = 0;
  for (; runCount < 200 && node.trees.completeCount < PARTITION_COUNT; runCount++) {
    await fixture.settle(fixture.bucket.set(`k${(runCount * 997) % 4000}`, 'changed'));
    await fixture.cluster.run(1);
    node = reopen(fixture);
  }
  t.true(runCount > 3 && runCount < 200, `It took ${runCount} processes.`);
  const { size } = node.trees;
  await fixture.settle(fixture.cluster.repair());
  t.like(node.counters, { scrubBuiltCount: 0, scrubMismatchCount: 0, scrubPassCount: 1 });
  t.deepEqual(node.trees.size, size);
});

test('a series of short processes collects all tombstones, and a later one does not search again', async (t) => {
  const fixture = await openSlowScans();
  const deleted = manyKeys.filter((_, index) => index % 30 === 0);
  await fixture.settle(Promise.all(deleted.map((key) => fixture.bucket.delete(key))));
  let runCount = 0;
  const isLeft = (key: string) => fixture.recordAt(NODE, key) !== null;
  for (; runCount < 60 && deleted.some(isLeft); runCount++) {
    const node = reopen(fixture);
    const hasWorked = () => node.background.works.collection.grantedCount >= 5;
    fixture.world.runUntil(fixture.world.nowMs + 5000, hasWorked);
  }
  t.true(runCount > 3 && runCount < 60, `It took ${runCount} processes.`);
  await fixture.cluster.run(20_000);
  const node = reopen(fixture);
  await fixture.cluster.run(20_000);
  t.is(node.background.works.collection.grantedCount, 0);
  t.is(node.trees.size.count, manyKeys.length - deleted.length);
});

/** The archive of format 1, with one scan of each kind. Never regenerate it. */
const SCANS_FORMAT_1 = '0100026b3502010100000000020000026b3701030000000000408f400102026b31026b32';

test('saved scans of format 1 are resumed, and those of an unknown format start again', (t) => {
  const decode = (hex: string) => decodeScans(new ByteReader(Buffer.from(hex, 'hex')), () => false);
  const scans = decode(SCANS_FORMAT_1);
  t.like(scans.trees, {
    position: 'k5',
    partitions: [
      [1, { count: 0 }],
      [2, null],
    ],
  });
  const partitions = [{ partition: 3, firstExpiryMs: 1000, isCandidate: true, keys: ['k1', 'k2'] }];
  t.deepEqual(scans.search, { after: 'k7', partitions });
  t.is(Buffer.from(encodeScans(scans)).toString('hex'), SCANS_FORMAT_1);
  t.deepEqual(decode(`63${SCANS_FORMAT_1.slice(2)}`), { trees: null, search: null });
});
