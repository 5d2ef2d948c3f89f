/** Tests the handover of a corrupt record that a node no longer owns. */
import test from 'ava';
import { RangeTrees } from '../../../actors/replica/range-trees.ts';
import { RequestIds } from '../../../actors/replica/request-ids.ts';
import { PartitionHandover } from '../../../actors/ring/partition-handover.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { emptyVersionSet, encodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';

const partition = 0 as PartitionId;
const key = 'k' as RecordKey;

test('rebalancing: a corrupt record that the node may still own is left to the scrub instead of deleted', (t) => {
  const self = nodeAddress(0);
  // The node is a replica only for N=5. This record has N=3, and was intact when it was scanned.
  const trees = new RangeTrees({
    partitionCount: 8,
    self,
    ring: { firstFactor: () => 5 },
    replicationFactor: 5,
  });
  trees.beginScan([partition]);
  trees.addScanned({ partition, key, record: encodeVersionSet(emptyVersionSet(false, 3)) });
  trees.endScan();
  const { context } = new ReplicaMachine();
  const handover = new PartitionHandover({
    self,
    ring: { owners: () => [], ownersNewestFirst: () => [] },
    store: {
      scanOutlines: () => [{ partition, key, record: CORRUPT }],
      getOutlines: () => [],
      readRecords: () => [],
    },
    replica: {
      read: () => CORRUPT,
      epochOf: () => 0,
      observeEpoch: () => true,
    },
    removal: {
      release: () => t.fail('the record was deleted, although it may be the only replica'),
    },
    trees,
    losses: { detectLoss: () => true },
    peers: { isDown: () => false },
    ids: new RequestIds(),
    limits: { syncCountMax: 10 },
  });
  t.false(handover.isIdle);
  handover.tick(context);
  t.true(handover.isIdle, 'the record is not read in a busy loop');
  t.deepEqual([...trees.invalidPartitions], [partition]);
});
