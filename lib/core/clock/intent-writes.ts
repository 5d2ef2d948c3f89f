/** The stored format of an intent, which lists the items of some commits and most of their new index entries. */
import type { PartitionId, RecordKey } from '../base/address.ts';
import { ByteReader, ByteWriter } from '../base/bytes.ts';
import { allocatePadded, LARGE_VALUE_BYTES } from '../base/padded-bytes.ts';
import { NO_EXPIRY } from './version-set.ts';

export interface IntentWrite {
  readonly location: { readonly partition: PartitionId; readonly recordKey: RecordKey };
  readonly write: {
    readonly sequenceNumber: number;
    /** The encoded value, or `null` for a delete. */
    readonly value: Uint8Array | null;
    readonly expiresMs: number;
  };
}

const writer = new ByteWriter();

export function encodeWrites(writes: readonly IntentWrite[]): Uint8Array {
  // Large values bypass the writer, which would copy them each time that it grows.
  const large: { readonly offset: number; readonly value: Uint8Array }[] = [];
  writer.reset();
  writer.varint(writes.length);
  for (const { location, write } of writes) {
    const { sequenceNumber, value, expiresMs } = write;
    writer.uint16(location.partition);
    writer.binaryString(location.recordKey);
    writer.varint(sequenceNumber);
    writer.varint(expiresMs === NO_EXPIRY ? 0 : expiresMs);
    writer.varint(value === null ? 0 : value.length + 1);
    if (value === null) continue;
    if (value.length < LARGE_VALUE_BYTES) writer.raw(value);
    else large.push({ offset: writer.length, value });
  }
  const rest = writer.take();
  if (large.length === 0) return rest;
  const bytes = allocatePadded(large.reduce((sum, { value }) => sum + value.length, rest.length));
  let start = 0;
  let shift = 0;
  for (const { offset, value } of large) {
    bytes.set(rest.subarray(start, offset), start + shift);
    bytes.set(value, offset + shift);
    start = offset;
    shift += value.length;
  }
  bytes.set(rest.subarray(start), start + shift);
  return bytes;
}

/**
 * Decodes the writes of a stored intent.
 *
 * @throws {MalformedError}
 */
export function decodeWrites(bytes: Uint8Array): IntentWrite[] {
  const reader = new ByteReader(bytes);
  return Array.from({ length: reader.varint() }, () => {
    const partition = reader.uint16() as PartitionId;
    const recordKey = reader.binaryString() as RecordKey;
    const sequenceNumber = reader.varint();
    const expiresMs = reader.varint() || NO_EXPIRY;
    const size = reader.varint();
    const value = size === 0 ? null : reader.raw(size - 1);
    const location = { partition, recordKey };
    return { location, write: { sequenceNumber, value, expiresMs } };
  });
}
