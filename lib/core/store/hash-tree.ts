/**
 * The Merkle tree (hash tree) that anti-entropy uses to compare the records of a range (Dynamo
 * §4.7). It consists of a root and {@link LEAF_COUNT} leaves.
 *
 * Two levels are enough, because a range has a few thousand records. One message finds the leaves
 * that differ, and the next one compares their keys.
 *
 * Invariants:
 * 1. A leaf is the XOR of the digests of the records whose keys hash to it. The order of updates
 *    therefore does not matter, and adding a record a second time removes it.
 * 2. Trees over the same records are equal, regardless of their history.
 */
import type { RecordKey } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import type { ByteReader, ByteWriter } from '../base/bytes.ts';
import { hashBytes, hashEntryKey, hashEntryRecord } from '../base/hash.ts';
import { DIGEST_BYTES, type Digest } from './digest.ts';

export const LEAF_COUNT = 256;

/** The size in bytes of all leaves, with one digest for each. */
export const LEAVES_BYTES = LEAF_COUNT * DIGEST_BYTES;

/** The size in bytes of a bitmap of leaves, in which bit i of byte j represents leaf 8j + i. */
const LEAF_SET_BYTES = LEAF_COUNT / 8;

const ROOT_SEED_HIGH = 0x526f6f31;
const ROOT_SEED_LOW = 0x74732132;

/**
 * Returns the index of the leaf that a key belongs to. The hash has a different seed than the ring,
 * so a key's leaf is independent of its partition.
 */
export function leafOf(key: RecordKey): number {
  return hashEntryKey(key) & (LEAF_COUNT - 1);
}

/** Returns true if `leaf` is set in `leaves`, which is a bitmap of {@link LEAF_SET_BYTES} bytes. */
export function hasLeaf(leaves: Uint8Array, leaf: number): boolean {
  return (leaves[leaf >>> 3]! & (1 << (leaf & 7))) !== 0;
}

/** A scratch buffer for the last record's digest, so that updates do not allocate. */
const digest = new Uint32Array(2);

export class HashTree {
  /** The encoded digests of all leaves. */
  private readonly bytes = new Uint8Array(LEAVES_BYTES);
  private readonly view = new DataView(this.bytes.buffer);
  /** The cached {@link root}, or `null` if a record has changed since it was computed. */
  private knownRoot: Digest | null = null;

  /**
   * Adds a record to the tree, or removes it if it is already there.
   * @param known The record's digest, which is required if `record` is only an outline.
   */
  toggle(key: RecordKey, record: Uint8Array, known?: Digest): void {
    this.toggleLastKey(leafOf(key), record, known);
  }

  /**
   * Replaces a record that is in the tree, and hashes the key only once. This is a hot path (see
   * `bench/micro/hash-tree.bench.ts`).
   */
  replace(key: RecordKey, before: Uint8Array, after: Uint8Array, beforeDigest?: Digest): void {
    const leaf = leafOf(key);
    this.toggleLastKey(leaf, before, beforeDigest);
    this.toggleLastKey(leaf, after);
  }

  /** Toggles a record of the key that {@link leafOf} has just hashed. */
  private toggleLastKey(leaf: number, record: Uint8Array, known?: Digest): void {
    const { view } = this;
    const offset = leaf * DIGEST_BYTES;
    if (known === undefined) hashEntryRecord(digest, record);
    else {
      digest[0] = known.high;
      digest[1] = known.low;
    }
    view.setInt32(offset, view.getInt32(offset, true) ^ digest[0]!, true);
    view.setInt32(offset + 4, view.getInt32(offset + 4, true) ^ digest[1]!, true);
    this.knownRoot = null;
  }

  /**
   * The root hash, which is equal for trees over the same records. Different trees collide with a
   * probability of 2^-64.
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

  /** Returns a copy of all leaf digests, which is {@link LEAVES_BYTES} bytes long. */
  leaves(): Uint8Array {
    return this.bytes.slice();
  }

  /**
   * Returns a bitmap of the leaves in which another tree differs from this one.
   *
   * @param other The other tree's {@link leaves}.
   */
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

  /** Encodes the tree. Empty leaves are omitted, so a tree of few records takes few bytes. */
  write(writer: ByteWriter): void {
    const { view } = this;
    for (let leaf = 0; leaf < LEAF_COUNT; leaf++) {
      const high = view.getUint32(leaf * DIGEST_BYTES, true);
      const low = view.getUint32(leaf * DIGEST_BYTES + 4, true);
      if (high === 0 && low === 0) continue;
      writer.varint(leaf);
      writer.uint32(high);
      writer.uint32(low);
    }
    writer.varint(LEAF_COUNT);
  }

  /** Fills a new tree from the output of {@link write}. */
  read(reader: ByteReader): void {
    for (let leaf = reader.varint(); leaf < LEAF_COUNT; leaf = reader.varint()) {
      this.view.setUint32(leaf * DIGEST_BYTES, reader.uint32(), true);
      this.view.setUint32(leaf * DIGEST_BYTES + 4, reader.uint32(), true);
    }
  }

  /** Compares two trees by their roots, which are usually cached. */
  isEqual({ root }: HashTree): boolean {
    return this.root.high === root.high && this.root.low === root.low;
  }
}

const emptyTree = new HashTree();
