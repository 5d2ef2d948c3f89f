/**
 * Tests how Merkle trees are built, and how they track stray records, which the node stores but no
 * longer owns.
 */
import test from 'ava';
import { RangeTrees } from '../../../actors/replica/range-trees.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { emptyVersionSet, encodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { HashTree } from '../../../lib/core/store/hash-tree.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';

const partition = 0 as PartitionId;
const key = 'k' as RecordKey;

function treesOfOneDamagedRecord(firstFactor: number): RangeTrees {
  const ring = { firstFactor: () => firstFactor };
  const trees = new RangeTrees({
    partitionCount: 8,
    self: nodeAddress(0),
    ring,
    replicationFactor: 3,
  });
  trees.beginScan([partition]);
  trees.addScanned({ partition, key, record: CORRUPT });
  trees.endScan();
  return trees;
}

test('a corrupt record in a partition that the node does not own is flagged for handover', (t) => {
  const trees = treesOfOneDamagedRecord(4);
  t.deepEqual(trees.strayPartitions(), [partition]);
  t.false(trees.isEmpty(1));
  trees.onChange(partition, key, CORRUPT, null);
  t.deepEqual(trees.strayPartitions(), []);
  t.true(trees.isEmpty(1));
});

test('a corrupt record in a partition that the node owns is not flagged for handover', (t) => {
  t.deepEqual(treesOfOneDamagedRecord(3).strayPartitions(), []);
});

test('a corrupt record is not flagged for handover if the node could own it with a higher N', (t) => {
  const trees = treesOfOneDamagedRecord(4);
  const record = encodeVersionSet(emptyVersionSet(false, 4));
  trees.onChange(partition, 'other' as RecordKey, null, record);
  t.deepEqual(trees.strayPartitions(), []);
});

test('a record that the node does not own is flagged for handover on write or after a ring change', (t) => {
  let firstFactor = 3;
  const ring = { firstFactor: () => firstFactor };
  const trees = new RangeTrees({
    partitionCount: 8,
    self: nodeAddress(0),
    ring,
    replicationFactor: 3,
  });
  trees.beginScan([partition]);
  trees.endScan();
  const recordOf = (n: number) => encodeVersionSet(emptyVersionSet(false, n));
  trees.onChange(partition, key, null, recordOf(3));
  t.deepEqual(trees.strayPartitions(), []);
  trees.onChange(partition, 'other' as RecordKey, null, recordOf(2));
  t.deepEqual(trees.strayPartitions(), [partition]);
  trees.onChange(partition, 'other' as RecordKey, recordOf(2), null);
  t.deepEqual(trees.strayPartitions(), []);
  firstFactor = 4;
  trees.onRingChanged();
  t.deepEqual(trees.strayPartitions(), [partition]);
});

test('a partition is not known to be empty before it was scanned', (t) => {
  t.false(treesOfOneDamagedRecord(1).isEmpty(2));
});

test('a new tree includes the records that are written behind and ahead of its scan', (t) => {
  const ring = { firstFactor: () => 3 };
  const trees = new RangeTrees({
    partitionCount: 8,
    self: nodeAddress(0),
    ring,
    replicationFactor: 3,
  });
  const record = encodeVersionSet(emptyVersionSet(false, 3));
  const [behind, ahead] = ['a' as RecordKey, 'z' as RecordKey];
  trees.beginScan([partition]);
  trees.addScanned({ partition, key, record });
  trees.onChange(partition, behind, null, record);
  trees.onChange(partition, ahead, null, record);
  trees.addScanned({ partition, key: ahead, record });
  trees.endScan();
  const expected = new HashTree();
  for (const each of [behind, key, ahead]) expected.toggle(each, record);
  t.deepEqual(trees.treeOf({ partition, replicationFactor: 3 })?.root, expected.root);
});

test('corruption behind a scan removes only its own partition from the scan', (t) => {
  const ring = { firstFactor: () => 3 };
  const trees = new RangeTrees({
    partitionCount: 8,
    self: nodeAddress(0),
    ring,
    replicationFactor: 3,
  });
  const record = encodeVersionSet(emptyVersionSet(false, 3));
  const other = 1 as PartitionId;
  trees.beginScan([partition, other]);
  trees.addScanned({ partition, key, record });
  trees.markCorrupt(partition, key);
  trees.addScanned({ partition, key: 'y' as RecordKey, record });
  trees.addScanned({ partition: other, key: 'z' as RecordKey, record });
  while (trees.isScanning) trees.endScan();
  t.false(trees.isComplete(partition));
  t.is(trees.countOf(other), 1);
});

test('an untracked partition that leaves a scan does not count as empty', (t) => {
  const ring = { firstFactor: () => 3 };
  const trees = new RangeTrees({
    partitionCount: 8,
    self: nodeAddress(0),
    ring,
    replicationFactor: 3,
  });
  const record = encodeVersionSet(emptyVersionSet(false, 3));
  const written = 1 as PartitionId;
  trees.beginScan([], true);
  trees.addScanned({ partition, key, record });
  trees.markCorrupt(partition, key);
  trees.onChange(written, 'a' as RecordKey, null, record);
  while (trees.hasScanResults) trees.endScan();
  t.is(trees.endUntrackedScan(), 6);
  t.false(trees.isComplete(partition));
  t.is(trees.countOf(written), 1);
});
