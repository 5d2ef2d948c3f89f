/**
 * Tests that incrementally updated Merkle trees equal rebuilt ones, and that anti-entropy makes
 * replicas converge after any writes, removals, message loss or corruption.
 */
import { fc, testProp } from '@fast-check/ava';
import type { ExecutionContext } from 'ava';
import { RangeTrees } from '../../../actors/replica/range-trees.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import {
  emptyVersionSet,
  encodeVersionSet,
  replicationFactorOf,
} from '../../../lib/core/clock/version-set.ts';
import { PreferenceLists } from '../../../lib/core/ring/preference-lists.ts';
import { createRing } from '../../../lib/core/ring/ring.ts';
import { HashTree, hasLeaf, LEAF_COUNT, leafOf } from '../../../lib/core/store/hash-tree.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { keyOf, recordOf } from '../../helpers/protocol/copies.ts';
import { equalMembers, viewOf } from '../../helpers/protocol/ring-members.ts';
import { SyncFixture, type SyncNode } from '../../helpers/protocol/sync-fixture.ts';
import '../../helpers/runner/same-cases.ts';

// --------------------------------------------------------------------------------------------- one tree

const anyKey = fc.nat(40).map((index) => `\x01k${index}` as RecordKey);
const anyRecord = fc.uint8Array({ minLength: 2, maxLength: 20 });
const anyRecords = fc
  .dictionary(anyKey, anyRecord)
  .map((records) => new Map(Object.entries(records)));

function treeOver(records: ReadonlyMap<string, Uint8Array>): HashTree {
  const tree = new HashTree();
  for (const [key, record] of records) tree.toggle(key as RecordKey, record);
  return tree;
}

testProp(
  'anti-entropy: Merkle trees of random records differ in exactly the leaves of the differing keys',
  [anyRecords, anyRecords],
  (t, a, b) => {
    const expected = new Set<number>();
    for (const key of [...a.keys(), ...b.keys()]) {
      const [one, other] = [a.get(key), b.get(key)];
      const isSame = one !== undefined && other !== undefined && equalBytes(one, other);
      if (!isSame) expected.add(leafOf(key as RecordKey));
    }
    const differing = treeOver(a).differingLeaves(treeOver(b).leaves());
    for (let leaf = 0; leaf < LEAF_COUNT; leaf++) {
      if (hasLeaf(differing, leaf) !== expected.has(leaf)) t.fail(`leaf ${leaf}`);
    }
    t.is(treeOver(a).isEqual(treeOver(b)), expected.size === 0);
  },
);

// ------------------------------------------------------------------------------------- a partition's trees

const PARTITION = 1 as PartitionId;
const NODE_COUNT = 6;
const ring = createRing({
  members: equalMembers(NODE_COUNT),
  partitionCount: 8,
  replicationFactor: 3,
  hashSeed: createHashSeed(1),
});
const preferenceLists = new PreferenceLists(ring);

/** An operation on a partition. */
type Change =
  | { readonly type: 'put'; readonly key: RecordKey; readonly record: Uint8Array }
  | { readonly type: 'remove'; readonly key: RecordKey }
  | { readonly type: 'rot'; readonly key: RecordKey }
  | { readonly type: 'find-damage'; readonly key: RecordKey }
  | { readonly type: 'scan'; readonly count: number }
  | { readonly type: 'invalidate' };

/** There are few keys, so that each one changes often. */
const oneOfFew = fc.nat(11).map((index) => keyOf(String(index)));

const put = fc.record({
  type: fc.constant('put' as const),
  key: oneOfFew,
  record: fc
    .tuple(fc.integer({ min: 1, max: 7 }), fc.nat(3))
    .map(([factor, value]) => recordOf(value, String(value), factor)),
});
const scan = fc.record({
  type: fc.constant('scan' as const),
  count: fc.integer({ min: 1, max: 5 }),
});
const remove = fc.record({ type: fc.constant('remove' as const), key: oneOfFew });
const rot = fc.record({ type: fc.constant('rot' as const), key: oneOfFew });
const findDamage = fc.record({ type: fc.constant('find-damage' as const), key: oneOfFew });
const invalidate = fc.constant({ type: 'invalidate' as const });

/** One partition of one node, and the trees that follow it. */
class Partition {
  readonly trees: RangeTrees;
  private readonly records = new Map<RecordKey, Uint8Array | typeof CORRUPT>();
  mismatchCount = 0;

  constructor(place: number) {
    const self = preferenceLists.of(PARTITION, 16)[place]!;
    this.trees = new RangeTrees({
      partitionCount: 8,
      self,
      ring: viewOf(ring),
      replicationFactor: 3,
    });
  }

  apply(change: Change): void {
    switch (change.type) {
      case 'put':
        return this.replace(change.key, change.record);
      case 'remove':
        return this.replace(change.key, null);
      case 'rot':
        if (this.records.has(change.key)) this.records.set(change.key, CORRUPT);
        return;
      case 'find-damage':
        if (this.records.get(change.key) === CORRUPT) {
          this.trees.markCorrupt(PARTITION, change.key);
        }
        return;
      case 'scan':
        return this.scan(change.count);
      case 'invalidate':
        return this.trees.invalidate(PARTITION);
    }
  }

  private replace(key: RecordKey, record: Uint8Array | null): void {
    const before = this.records.get(key) ?? null;
    if (record === null) this.records.delete(key);
    else this.records.set(key, record);
    this.trees.onChange(PARTITION, key, before, record);
  }

  /** Reads so many records, and ends the scan if there are no more. */
  private scan(count: number): void {
    const { trees } = this;
    if (!trees.isScanning) trees.beginScan([PARTITION]);
    const position = trees.scanPosition;
    const entries = [...this.records]
      .filter(([key]) => position === null || key > position)
      .sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [key, record] of entries.slice(0, count))
      trees.addScanned({ partition: PARTITION, key, record });
    if (entries.length >= count) return;
    if (trees.endScan().isMismatch) this.mismatchCount++;
  }

  scanAll(): void {
    this.scan(1000);
    this.scan(1000);
  }

  /** Compares the trees with the records. */
  check(t: ExecutionContext): void {
    for (let factor = 1; factor <= 16; factor++) {
      const range = { partition: PARTITION, replicationFactor: factor };
      const tree = this.trees.treeOf(range);
      const expected = new HashTree();
      for (const [key, record] of this.records) {
        if (record === CORRUPT || replicationFactorOf(record) !== factor) continue;
        expected.toggle(key, record);
      }
      const isRight = tree !== null && equalBytes(tree.leaves(), expected.leaves());
      if (!isRight) t.fail(`the Merkle tree for N=${factor} is wrong`);
    }
  }
}

const anyPlace = fc.nat(NODE_COUNT - 1);
const manyChanges = { maxLength: 80, size: 'max' } as const;

testProp(
  'incrementally updated Merkle trees match their records, even during a rebuild [slow]',
  [anyPlace, fc.array(fc.oneof(put, put, remove, scan, scan, invalidate), manyChanges)],
  (t, place, changes) => {
    const partition = new Partition(place);
    for (const change of changes) {
      partition.apply(change);
      if (partition.trees.isComplete(PARTITION)) partition.check(t);
    }
    partition.scanAll();
    partition.check(t);
    t.is(partition.mismatchCount, 0);
  },
);

testProp(
  'Merkle trees exclude corrupt records, and do not count them as tree mismatches',
  [anyPlace, fc.array(fc.oneof(put, put, remove, rot, findDamage, scan), manyChanges)],
  (t, place, changes) => {
    const partition = new Partition(place);
    for (const change of changes) partition.apply(change);
    partition.scanAll();
    partition.check(t);
    t.is(partition.mismatchCount, 0);
  },
);

// ----------------------------------------------------------------------------------------------- owners

/** A step of a cluster's life. */
const anyStep = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      type: fc.constant('put' as const),
      partition: fc.nat(3),
      key: fc.nat(12),
      /** A bitmask of the replicas that the write reaches. */
      reached: fc.integer({ min: 1, max: 15 }),
      factor: fc.constantFrom(1, 2, 3, 3, 3, 4),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      type: fc.constant('rot' as const),
      partition: fc.nat(3),
      key: fc.nat(12),
      place: fc.nat(3),
    }),
  },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('run' as const), ms: fc.nat(300) }) },
);

interface Damage {
  readonly node: SyncNode;
  readonly partition: PartitionId;
  readonly key: RecordKey;
}

testProp(
  'anti-entropy: replicas converge over lossy links, and then exchange only root hashes [slow]',
  [fc.nat(2 ** 31), fc.array(anyStep, { maxLength: 40 }), fc.constantFrom(0, 0.3)],
  (t, seed, steps, loss) => {
    const random = { refusal: 0.1, repetition: loss / 2, buggify: seed % 2 === 0 ? 0.05 : 0 };
    const fixture = new SyncFixture({ seed, loss, ...random, nodeCount: 4, partitionCount: 4 });
    const damages: Damage[] = [];
    for (const [index, step] of steps.entries()) {
      if (step.type === 'run') {
        fixture.run(step.ms);
        continue;
      }
      const partition = step.partition as PartitionId;
      const key = keyOf(String(step.key));
      if (step.type === 'rot') {
        const node = fixture.nodes[step.place]!;
        if (node.read(partition, key) === null) continue;
        node.rot(partition, key);
        damages.push({ node, partition, key });
        continue;
      }
      const owners = fixture.owners(partition, step.factor);
      for (const [place, owner] of owners.entries()) {
        if ((step.reached & (1 << place)) === 0) continue;
        const before = owner.read(partition, key);
        const known = before instanceof Uint8Array ? before : null;
        owner.put(partition, key, recordOf(index, `v${index}`, step.factor, known));
      }
    }
    // A read detects the corruption here, instead of the scrubber's next pass.
    for (const { node, partition, key } of damages) {
      if (node.read(partition, key) !== CORRUPT) continue;
      if (node.trees.markCorrupt(partition, key)) node.metadata.requireSync(partition);
    }
    fixture.faults.loss = 0;
    const tookMs = fixture.runUntil(() => fixture.isConverged, 60_000);
    if (!Number.isFinite(tookMs)) t.fail(fixture.differences().join('; '));
    t.true(
      Number.isFinite(fixture.runUntil(() => isQuiet(fixture), 60_000)),
      'the nodes become idle',
    );
    for (const node of fixture.nodes) t.deepEqual(node.wrongRanges(4), []);
    const writeCount = fixture.nodes.reduce((sum, node) => sum + node.changes.length, 0);
    fixture.sent = [];
    fixture.run(4_000);
    const kinds = Object.keys(fixture.counts()).sort();
    t.true(
      kinds.every((kind) => kind === 'SyncRoots' || kind === 'SyncRootsReply'),
      kinds.join(),
    );
    t.is(
      fixture.nodes.reduce((sum, node) => sum + node.changes.length, 0),
      writeCount,
    );
    for (const node of fixture.nodes) t.is(node.scrub.counters.scrubMismatchCount, 0);
  },
  { numRuns: 60 },
);

function isQuiet(fixture: SyncFixture): boolean {
  return fixture.nodes.every((node) => node.scrub.isIdle && node.antiEntropy.isIdle);
}

testProp(
  'anti-entropy: a key that was written with two replication factors reaches all replicas of the larger one [slow]',
  [fc.nat(2 ** 31), fc.integer({ min: 1, max: 5 }), fc.integer({ min: 1, max: 5 })],
  (t, seed, one, other) => {
    const fixture = new SyncFixture({ seed, nodeCount: 5, partitionCount: 4 });
    const key = keyOf('k');
    const [first] = fixture.owners(0, 1);
    const last = fixture.owners(0, other).at(-1)!;
    first!.put(0 as PartitionId, key, recordOf(1, 'one', one));
    last.turn(({ replica }, context) =>
      replica.merge(context, 0 as PartitionId, key, recordOf(2, 'other', other), 0),
    );
    t.true(Number.isFinite(fixture.runUntil(() => fixture.isConverged, 60_000)));
    for (const node of fixture.nodes) {
      const isOwner = fixture.owners(0, Math.max(one, other)).includes(node);
      t.is(node.read(0 as PartitionId, key) !== null, isOwner, `node ${node.address}`);
    }
    fixture.runUntil(() => isQuiet(fixture), 60_000);
    for (const node of fixture.nodes) t.deepEqual(node.wrongRanges(4), []);
  },
  { numRuns: 40 },
);

testProp(
  'a record without siblings keeps its replication factor, and counts as stray only on a non-replica',
  [fc.integer({ min: 1, max: 16 })],
  (t, factor) => {
    const record = encodeVersionSet(emptyVersionSet(false, factor));
    t.is(replicationFactorOf(record), factor);
    const trees = new RangeTrees({
      partitionCount: 8,
      self: nodeAddress(0),
      ring: viewOf(ring),
      replicationFactor: 3,
    });
    trees.beginScan([PARTITION]);
    trees.addScanned({ partition: PARTITION, key: keyOf('k'), record });
    const { strayCount } = trees.endScan();
    const range = { partition: PARTITION, replicationFactor: factor };
    t.is(strayCount, trees.isOwner(range) ? 0 : 1);
  },
);
