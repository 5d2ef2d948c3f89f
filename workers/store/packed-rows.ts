/**
 * Rows in the order of places and keys, packed into one piece of bytes:
 *
 * | bytes | field                                                               |
 * | ----- | ------------------------------------------------------------------- |
 * | 4     | checksum of the number of rows and of their ends                    |
 * | 4     | number of rows                                                      |
 * | ...   | each row: place (3 bytes), length of the key (3), key, sealed record |
 * | ...   | free                                                                |
 * | 4     | for each row, where it ends. The first one comes last.              |
 *
 * Invariant: damage within a row costs that row alone. It has a checksum of its own, which covers
 * place, key and record.
 */

import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../lib/core/base/address.ts';
import { firstIndexWhere } from '../../lib/core/base/search.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { isRemovalSealed, unsealRecord } from './sealed-record.ts';

const COUNT = 4;
const HEAD_BYTES = 8;
const END_BYTES = 4;
const NUMBER_BYTES = 3;
const ROW_HEAD_BYTES = 2 * NUMBER_BYTES;

/** A row of a table: a record with its checksum. */
export interface SealedRow {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
  readonly sealed: Uint8Array;
}

/** Packs rows that come in order. */
export class RowPacker {
  private bytes: Buffer;
  private readonly ends: number[] = [];
  private end = HEAD_BYTES;

  /** @param size Bytes of the whole. It becomes a multiple of that if the first row does not fit. */
  constructor(size: number) {
    this.bytes = Buffer.alloc(size);
  }

  get count(): number {
    return this.ends.length;
  }

  /** @returns `false` if there is no room for the row */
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

  /** @param seed A reader has to pass the same one. */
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

  /** `null` if these are not the rows that were packed with `seed`. */
  static read(bytes: unknown, seed: number): PackedRows | null {
    if (!Buffer.isBuffer(bytes) || bytes.length < HEAD_BYTES) return null;
    const count = bytes.readUInt32LE(COUNT);
    const isIntact =
      HEAD_BYTES + END_BYTES * count <= bytes.length &&
      bytes.readUInt32LE() === checksumOf(bytes, count, seed);
    return isIntact ? new PackedRows(bytes, count) : null;
  }

  /** The first row that does not come before this position; `count` if there is none. */
  find(keyspaceId: KeyspaceId, key: Uint8Array): number {
    return firstIndexWhere(this.count, (index) => this.compare(index, keyspaceId, key) >= 0);
  }

  /**
   * True if a damaged row may have misled {@link find}, or may be the row that it did not find. Looks only at the rows that
   * it has compared: the two beside the result are among them, and no row is between these.
   */
  hasMisled(keyspaceId: KeyspaceId, key: Uint8Array): boolean {
    let hasCorruption = false;
    firstIndexWhere(this.count, (index) => {
      hasCorruption ||= this.isCorrupt(index);
      return this.compare(index, keyspaceId, key) >= 0;
    });
    return hasCorruption;
  }

  /** Negative if the row comes before this position, 0 if it is there. */
  compare(index: number, keyspaceId: KeyspaceId, key: Uint8Array): number {
    const { bytes } = this;
    const start = this.startOf(index);
    const difference = uint24(bytes, start) - keyspaceId;
    if (difference !== 0) return difference;
    // Most keys differ in their first bytes, so a loop is faster than a call of `Buffer.compare`.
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

  /** In a damaged row the length may be anything. */
  private keyEnd(index: number): number {
    const start = this.startOf(index);
    const length = uint24(this.bytes, start + NUMBER_BYTES);
    return Math.min(start + ROW_HEAD_BYTES + length, this.endOf(index));
  }
}

/** As `readUIntLE` with three bytes, without its checks. A search reads dozens of such numbers. */
function uint24(bytes: Buffer, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16);
}
