/**
 * A hash tree over the records of a range (Dynamo §4.7): a root above {@link LEAF_COUNT} leaves.
 * Two levels, because a range has some thousand records: one message tells which leaves differ, the
 * next one compares their keys.
 *
 * Invariants:
 * 1. A leaf is the XOR of the digests of the records whose keys belong to it. So the order in which
 *    records came and went does not matter, and adding a record a second time removes it.
 * 2. Trees over the same records are equal, whatever was in them before.
 */
import type { RecordKey } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { hashBytes, hashEntry, hashKeyHigh } from '../base/hash.ts';
import { DIGEST_BYTES, type Digest } from './digest.ts';

export const LEAF_COUNT = 256;

/** All leaves as bytes, a digest each. */
export const LEAVES_BYTES = LEAF_COUNT * DIGEST_BYTES;

/** A set of leaves as bytes: bit i of byte j is leaf 8 j + i. */
const LEAF_SET_BYTES = LEAF_COUNT / 8;

/** Not the seed of partitions, so that the leaf of a key does not depend on its partition. */
const LEAF_SEED = { high: 0x4c656131, low: 0x66732132 };
const ROOT_SEED_HIGH = 0x526f6f31;
const ROOT_SEED_LOW = 0x74732132;

/** The leaf that a key belongs to. */
export function leafOf(key: RecordKey): number {
  return hashKeyHigh(key, LEAF_SEED) % LEAF_COUNT;
}

/** The set of all leaves. */
export function allLeaves(): Uint8Array {
  return new Uint8Array(LEAF_SET_BYTES).fill(0xff);
}

/** @param leaves A set of {@link LEAF_SET_BYTES} bytes. */
export function hasLeaf(leaves: Uint8Array, leaf: number): boolean {
  return (leaves[leaf >>> 3]! & (1 << (leaf & 7))) !== 0;
}

/** Holds the digest of the last record, so that a change allocates nothing. */
const digest = new Uint32Array(2);

export class HashTree {
  /** The digest of each leaf, as bytes. */
  private readonly bytes = new Uint8Array(LEAVES_BYTES);
  private readonly view = new DataView(this.bytes.buffer);
  /** The last {@link root}; `null` once a record has changed. */
  private knownRoot: Digest | null = null;

  /** Adds a record, or removes it if the tree has it. Hot: `bench/micro/hash-tree.bench.ts`. */
  toggle(key: RecordKey, record: Uint8Array): void {
    const { view } = this;
    hashEntry(digest, key, record);
    const offset = leafOf(key) * DIGEST_BYTES;
    view.setUint32(offset, view.getUint32(offset, true) ^ digest[0]!, true);
    view.setUint32(offset + 4, view.getUint32(offset + 4, true) ^ digest[1]!, true);
    this.knownRoot = null;
  }

  /**
   * Equal for trees over the same records. Trees over different records have the same root in one
   * case of 2^64.
   */
  get root(): Digest {
    this.knownRoot ??= {
      high: hashBytes(this.bytes, ROOT_SEED_HIGH),
      low: hashBytes(this.bytes, ROOT_SEED_LOW),
    };
    return this.knownRoot;
  }

  get isEmpty(): boolean {
    return this.isEqual(emptyTree);
  }

  /** A copy of all leaves, {@link LEAVES_BYTES} bytes. */
  leaves(): Uint8Array {
    return this.bytes.slice();
  }

  /** The set of leaves in which another tree differs. @param other Its {@link leaves}. */
  differingLeaves(other: Uint8Array): Uint8Array {
    assert(other.length === LEAVES_BYTES, 'all leaves of a tree');
    const differing = new Uint8Array(LEAF_SET_BYTES);
    for (let index = 0; index < LEAVES_BYTES; index++) {
      if (this.bytes[index] === other[index]) continue;
      const leaf = Math.floor(index / DIGEST_BYTES);
      differing[leaf >>> 3]! |= 1 << (leaf & 7);
    }
    return differing;
  }

  /** Compares the roots, which are mostly known. */
  isEqual({ root }: HashTree): boolean {
    return this.root.high === root.high && this.root.low === root.low;
  }
}

const emptyTree = new HashTree();
