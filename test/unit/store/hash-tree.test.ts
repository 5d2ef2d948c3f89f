/** Tests the record digests and Merkle trees of anti-entropy, and their encoding. */
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import {
  DIGEST_BYTES,
  digestBytes,
  isEqualDigest,
  recordDigest,
  writeDigest,
} from '../../../lib/core/store/digest.ts';
import {
  HashTree,
  hasLeaf,
  LEAF_COUNT,
  LEAVES_BYTES,
  leafOf,
} from '../../../lib/core/store/hash-tree.ts';
import { isDigestOfEntry } from '../../../lib/core/store/outline.ts';

const keys = Array.from({ length: 2000 }, (_, index) => `\x05carts${index}` as RecordKey);

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Decodes a bitmap of leaves. */
function leavesIn(set: Uint8Array): number[] {
  return Array.from({ length: LEAF_COUNT }, (_, leaf) => leaf).filter((leaf) => hasLeaf(set, leaf));
}

test('Merkle tree: replacing records gives the same tree as adding only the new ones', (t) => {
  const [replaced, added] = [new HashTree(), new HashTree()];
  for (const key of keys) {
    const [before, after] = [bytesOf('the old record'), bytesOf(`the record of ${key}`)];
    replaced.toggle(key, before);
    replaced.replace(key, before, after);
    added.toggle(key, after);
  }
  t.deepEqual(replaced.leaves(), added.leaves());
});

test('a record digest is the same in every process', (t) => {
  const digest = recordDigest('\x05cartsone' as RecordKey, bytesOf('a record'));
  t.deepEqual(digest, { high: 334_448_327, low: 806_704_376 });
});

test('a record digest depends on every byte, on the length, and on the boundary between key and record', (t) => {
  const digests = new Set<string>();
  const add = (key: string, record: Uint8Array) => {
    const { high, low } = recordDigest(key as RecordKey, record);
    digests.add(`${high} ${low}`);
  };
  let count = 0;
  for (let length = 0; length <= 9; length++) {
    add('key', new Uint8Array(length));
    count++;
    for (let index = 0; index < length; index++) {
      for (const bit of [1, 0x80]) {
        const record = new Uint8Array(length);
        record[index] = bit;
        add('key', record);
        count++;
      }
    }
  }
  for (const [key, record] of [
    ['ab', 'c'],
    ['a', 'bc'],
    ['abc', ''],
    ['', 'abc'],
    ['abcd', 'efgh'],
    ['abcdefgh', ''],
  ] as const) {
    add(key, bytesOf(record));
    count++;
  }
  t.is(digests.size, count);
});

test('each 32-bit half of a record digest rarely collides among 2,000 keys', (t) => {
  const record = bytesOf('the same record');
  const high = new Set(keys.map((key) => recordDigest(key, record).high));
  const low = new Set(keys.map((key) => recordDigest(key, record).low));
  t.true(high.size >= keys.length - 2, 'the high half of the hash is well distributed');
  t.true(low.size >= keys.length - 2, 'the low half of the hash is well distributed');
});

test('a record digest is encoded as eight bytes', (t) => {
  const bytes = new Uint8Array(3 * DIGEST_BYTES);
  writeDigest(bytes, DIGEST_BYTES, { high: 0xfedcba98, low: 0x01020384 });
  t.deepEqual(
    [...bytes.subarray(DIGEST_BYTES, 2 * DIGEST_BYTES)],
    [0x98, 0xba, 0xdc, 0xfe, 0x84, 0x03, 0x02, 0x01],
  );
  const [key] = keys;
  const record = bytesOf('r');
  bytes.set(digestBytes(key!, record), 2 * DIGEST_BYTES);
  t.true(isDigestOfEntry(bytes, 2 * DIGEST_BYTES, { key: key!, record }));
  t.false(isDigestOfEntry(bytes, DIGEST_BYTES, { key: key!, record }));
  t.false(isDigestOfEntry(bytes, 2 * DIGEST_BYTES, { key: key!, record: bytesOf('s') }));
});

test('Merkle tree: keys are spread evenly over the leaves', (t) => {
  const counts = new Uint32Array(LEAF_COUNT);
  const countPerLeaf = 64;
  for (let index = 0; index < countPerLeaf * LEAF_COUNT; index++) {
    counts[leafOf(`\x05carts${index}` as RecordKey)]!++;
  }
  t.true(Math.min(...counts) > countPerLeaf / 3);
  t.true(Math.max(...counts) < countPerLeaf * 3);
});

test('Merkle tree: removing all records gives an empty tree', (t) => {
  const tree = new HashTree();
  const empty = new HashTree();
  t.true(tree.isEmpty);
  for (const key of keys) tree.toggle(key, bytesOf(`record of ${key}`));
  t.false(tree.isEmpty);
  t.false(tree.isEqual(empty));
  t.false(isEqualDigest(tree.root, empty.root));
  for (const key of keys.toReversed()) tree.toggle(key, bytesOf(`record of ${key}`));
  t.true(tree.isEmpty);
  t.true(tree.isEqual(empty));
  t.deepEqual(tree.root, empty.root);
});

test('Merkle tree: the root changes with every write, and is cached between writes', (t) => {
  const tree = new HashTree();
  const roots = new Set<string>();
  for (const key of keys.slice(0, 100)) {
    tree.toggle(key, bytesOf('r'));
    roots.add(JSON.stringify(tree.root));
    t.is(tree.root, tree.root, 'the root hash is cached');
  }
  t.is(roots.size, 100);
});

test('anti-entropy: two Merkle trees differ in exactly the leaves of their differing records', (t) => {
  const one = new HashTree();
  const other = new HashTree();
  for (const key of keys) {
    one.toggle(key, bytesOf(key));
    other.toggle(key, bytesOf(key));
  }
  t.deepEqual(leavesIn(one.differingLeaves(other.leaves())), []);
  const changed = keys.slice(10, 13);
  for (const key of changed) {
    other.toggle(key, bytesOf(key));
    other.toggle(key, bytesOf(`${key} is another`));
  }
  const expected = [...new Set(changed.map(leafOf))].sort((a, b) => a - b);
  t.deepEqual(leavesIn(one.differingLeaves(other.leaves())), expected);
  t.deepEqual(leavesIn(other.differingLeaves(one.leaves())), expected);
  t.throws(() => one.differingLeaves(new Uint8Array(LEAVES_BYTES - 1)));
});
