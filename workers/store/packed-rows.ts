/**
 * The block format of sorted runs. A block holds rows that are sorted by keyspace ID and key:
 *
 * | bytes | field                                                                |
 * | ----- | -------------------------------------------------------------------- |
 * | 4     | checksum of the row count and the end offsets                        |
 * | 4     | row count                                                            |
 * | ...   | each row: keyspace ID (3 bytes), key length (3), key, sealed record  |
 * | ...   | free space                                                           |
 * | 4     | for each row, its end offset, in reverse order                       |
 *
 * Invariant: corruption inside a row affects only that row. Each row has its own checksum, which
 * covers the keyspace ID, the key and the record.
 */

import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../lib/core/base/address.ts';
import { firstIndexWhere } from '../../lib/core/base/search.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { correctByte } from './corrupt-byte.ts';
import { isRemovalSealed, unsealRecord } from './sealed-record.ts';

const COUNT = 4;
const HEAD_BYTES = 8;
const END_BYTES = 4;
const NUMBER_BYTES = 3;
const ROW_HEAD_BYTES = 2 * NUMBER_BYTES;

/** A row of a run or table. `sealed` is the record prefixed with its checksum. */
export interface SealedRow {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
  readonly sealed: Uint8Array;
}

/** Packs rows into one block. The rows must be added in sorted order. */
export class RowPacker {
  private bytes: Buffer;
  private readonly ends: number[] = [];
  private end = HEAD_BYTES;

  /**
   * @param size The block size in bytes. If the first row does not fit, the block grows to a
   * multiple of it.
   */
  constructor(size: number) {
    this.bytes = Buffer.alloc(size);
  }

  get count(): number {
    return this.ends.length;
  }

  /** Appends a row, or returns `false` if the block has no room for it. */
  add(keyspaceId: KeyspaceId, key: Uint8Array, sealed: Uint8Array): boolean {
    const start = this.end;
    const end = start + ROW_HEAD_BYTES + key.length + sealed.length;
    const needed = end + END_BYTES * (this.count + 1);
    if (needed > this.bytes.length) {
      if (this.count > 0) return false;
      this.bytes = Buffer.alloc(Math.ceil(needed / this.bytes.length) * this.bytes.length);
    }
    this.bytes.writeUIntLE(keyspaceId, start, NUMBER_BYTES);
    this.bytes.writeUIntLE(key.length, start + NUMBER_BYTES, NUMBER_BYTES);
    this.bytes.set(key, start + ROW_HEAD_BYTES);
    this.bytes.set(sealed, start + ROW_HEAD_BYTES + key.length);
    this.ends.push(end);
    this.end = end;
    return true;
  }

  /**
   * Writes the offsets and the checksum, and returns the block.
   *
   * @param seed The checksum seed, which a reader must also pass.
   */
  finish(seed: number): Buffer {
    const { bytes, ends } = this;
    for (const [index, end] of ends.entries()) {
      bytes.writeUInt32LE(end, bytes.length - END_BYTES * (index + 1));
    }
    bytes.writeUInt32LE(this.count, COUNT);
    bytes.writeUInt32LE(checksumOf(bytes, this.count, seed));
    return bytes;
  }
}

function checksumOf(bytes: Buffer, count: number, seed: number): number {
  const ends = bytes.subarray(bytes.length - END_BYTES * count);
  return crc32(ends, crc32(bytes.subarray(COUNT, HEAD_BYTES), seed));
}

export class PackedRows {
  readonly count: number;
  private readonly bytes: Buffer;

  private constructor(bytes: Buffer, count: number) {
    this.bytes = bytes;
    this.count = count;
  }

  /**
   * Opens a block for reading, or returns `null` if it is corrupt or was packed with another seed.
   */
  static read(bytes: unknown, seed: number): PackedRows | null {
    if (!Buffer.isBuffer(bytes) || bytes.length < HEAD_BYTES) return null;
    const count = bytes.readUInt32LE(COUNT);
    const isIntact =
      HEAD_BYTES + END_BYTES * count <= bytes.length &&
      bytes.readUInt32LE() === checksumOf(bytes, count, seed);
    return isIntact ? new PackedRows(bytes, count) : null;
  }

  /** Returns the index of the first row at or after this key, or `count` if there is none. */
  find(keyspaceId: KeyspaceId, key: Uint8Array): number {
    return firstIndexWhere(this.count, (index) => this.compare(index, keyspaceId, key) >= 0);
  }

  /**
   * Verifies all rows, and corrects a corrupt byte in a row's keyspace ID, key length or key.
   *
   * @returns the indexes of the rows that failed their checksum, whether or not they were corrected
   */
  correctKeys(): number[] {
    const failed: number[] = [];
    for (let index = 0; index < this.count; index++) {
      if (!this.isCorrupt(index)) continue;
      failed.push(index);
      const fields = this.bytes.subarray(this.startOf(index), this.keyEnd(index));
      correctByte(fields, () => !this.isCorrupt(index));
    }
    return failed;
  }

  /** Works like {@link compare}, with the key of another row. */
  compareTo(index: number, other: PackedRows, otherIndex: number): number {
    const key = Buffer.from(other.keyAt(otherIndex), 'latin1');
    return this.compare(index, other.keyspaceIdAt(otherIndex), key);
  }

  /**
   * Compares a row with a key. The result is negative if the row sorts first, and 0 if they are
   * equal.
   */
  compare(index: number, keyspaceId: KeyspaceId, key: Uint8Array): number {
    const { bytes } = this;
    const start = this.startOf(index);
    const difference = uint24(bytes, start) - keyspaceId;
    if (difference !== 0) return difference;
    // Most keys differ in their first bytes, so a loop is faster than calling `Buffer.compare`.
    const keyStart = start + ROW_HEAD_BYTES;
    const length = this.keyEnd(index) - keyStart;
    const commonLength = Math.min(length, key.length);
    for (let at = 0; at < commonLength; at++) {
      const byteDifference = bytes[keyStart + at]! - key[at]!;
      if (byteDifference !== 0) return byteDifference;
    }
    return length - key.length;
  }

  keyspaceIdAt(index: number): KeyspaceId {
    return uint24(this.bytes, this.startOf(index)) as KeyspaceId;
  }

  keyAt(index: number): RecordKey {
    const start = this.startOf(index) + ROW_HEAD_BYTES;
    return this.bytes.toString('latin1', start, this.keyEnd(index)) as RecordKey;
  }

  sealedAt(index: number): Uint8Array {
    return this.bytes.subarray(this.keyEnd(index), this.endOf(index));
  }

  private isCorrupt(index: number): boolean {
    const keyspaceId = this.keyspaceIdAt(index);
    const key = this.bytes.subarray(this.startOf(index) + ROW_HEAD_BYTES, this.keyEnd(index));
    const sealed = this.sealedAt(index);
    return (
      unsealRecord(keyspaceId, key, sealed) === null && !isRemovalSealed(keyspaceId, key, sealed)
    );
  }

  private startOf(index: number): number {
    return index === 0 ? HEAD_BYTES : this.endOf(index - 1);
  }

  private endOf(index: number): number {
    const { bytes } = this;
    const at = bytes.length - END_BYTES * (index + 1);
    return uint24(bytes, at) + bytes[at + 3]! * 2 ** 24;
  }

  /**
   * Returns the end offset of a row's key, clamped to the row because a corrupt length can have any
   * value.
   */
  private keyEnd(index: number): number {
    const start = this.startOf(index);
    const length = uint24(this.bytes, start + NUMBER_BYTES);
    return Math.min(start + ROW_HEAD_BYTES + length, this.endOf(index));
  }
}

/**
 * Works like `readUIntLE` for three bytes, but skips the bounds checks, because a search reads
 * dozens of such numbers.
 */
function uint24(bytes: Buffer, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16);
}
