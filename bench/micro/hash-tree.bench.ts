/**
 * A microbenchmark of the Merkle trees for anti-entropy: hashing a record, updating a tree on a
 * put, building trees from a scan, and comparing trees.
 */
import { RangeTrees } from '../../actors/replica/range-trees.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import { createHashSeed, hashEntry } from '../../lib/core/base/hash.ts';
import {
  contextOf,
  emptyVersionSet,
  encodeVersionSet,
  updateVersionSet,
} from '../../lib/core/clock/version-set.ts';
import { createActorId } from '../../lib/core/clock/version-vector.ts';
import { createMembers, createRing } from '../../lib/core/ring/ring.ts';
import { RingCache } from '../../lib/core/ring/ring-cache.ts';
import { RingView } from '../../lib/core/ring/ring-view.ts';
import { HashTree } from '../../lib/core/store/hash-tree.ts';
import { measure } from './harness.ts';

const COUNT = 1000;
const PARTITION = 3 as PartitionId;
const actor = createActorId(1, 12_345);
const sibling = { value: new Uint8Array(100).fill(7), timestamp: 0 };
const set = updateVersionSet(emptyVersionSet(false, 3), [], actor, sibling);
const before = encodeVersionSet(set);
const after = encodeVersionSet(updateVersionSet(set, contextOf(set), actor, sibling));
const keys = Array.from(
  { length: COUNT },
  (_, index) => `\u0005carts cart:${536_365 + index}` as RecordKey,
);

const ring = createRing({
  members: createMembers(['a', 'b', 'c'].map((id) => ({ id, weight: 1, rack: null }))),
  partitionCount: 8,
  replicationFactor: 3,
  hashSeed: createHashSeed(1),
});

const view = { settled: ring, planned: null, isReading: false, removed: new Set<never>() };

function createTrees(): RangeTrees {
  const ringView = new RingView(view, new RingCache());
  return new RangeTrees({
    partitionCount: 8,
    self: nodeAddress(0),
    ring: ringView,
    replicationFactor: 3,
  });
}

function build(trees: RangeTrees): RangeTrees {
  trees.beginScan([PARTITION]);
  for (const key of keys) trees.addScanned({ partition: PARTITION, key, record: before });
  trees.endScan();
  return trees;
}

const trees = build(createTrees());
const digest = new Uint32Array(2);

await measure(
  'Maintaining hash trees with 18-byte keys and 100-byte records, per record',
  {
    digest: () => {
      for (const key of keys) hashEntry(digest, key, before);
      return digest[0];
    },
    'put that replaces a record': () => {
      for (const key of keys) trees.onChange(PARTITION, key, before, after);
      return trees;
    },
    'put before any tree is built': () => {
      const none = createTrees();
      for (const key of keys) none.onChange(PARTITION, key, null, after);
      return none;
    },
    'building the trees from a scan': () => build(trees),
  },
  COUNT,
);

const tree = new HashTree();
for (const key of keys) tree.toggle(key, before);
const leaves = tree.leaves();

await measure('Operations on one hash tree', {
  'root after a change': () => {
    tree.toggle(keys[0]!, before);
    return tree.root;
  },
  leaves: () => tree.leaves(),
  'differing leaves': () => tree.differingLeaves(leaves),
});
