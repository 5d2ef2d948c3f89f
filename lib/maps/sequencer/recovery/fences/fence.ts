/**
 * A fence and its stored format. A fence is a range tombstone with exceptions: it voids the writes of earlier
 * processes in a key range, except for the keys that a majority of the replicas had when it was built.
 *
 * A range read stores a fence if a replica node is down, cut off, or silent for half of the timeout
 * and at least two seconds. The fence covers the range and up to 1,024 keys on either side.
 *
 * Invariant: a hash collision can only spare a key, and never voids one.
 */
import type { PartitionId, RecordKey } from '../../../../core/base/address.ts';
import { ByteReader, ByteWriter } from '../../../../core/base/bytes.ts';
import { hashString } from '../../../../core/base/hash.ts';
import { firstIndexWhere } from '../../../../core/base/search.ts';
import type { ItemLocation, ItemWrite } from '../../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../../contract/format/key-ranges.ts';

/** A key range in some partitions. */
export interface Area extends KeyRange {
  readonly partitions: ReadonlySet<PartitionId>;
}

export interface Fence extends Area {
  /**
   * Writes with lower sequence numbers are void. It separates the fence's process from the earlier ones.
   * It is 0 for a marker (`rewrites.ts`).
   */
  readonly bound: number;
  /** The hashes of the keys that it spares, in ascending order. */
  readonly spared: Uint32Array;
}

/** Earlier releases read a fence as an intent with this many writes, and remove it. */
const WRITE_COUNT = 0;
const FORMAT = 1;
/** The seed is part of the stored format. */
const HASH_SEED = 0;

export function isInArea(area: Area, { partition, recordKey }: ItemLocation): boolean {
  return isInRange(area, recordKey) && area.partitions.has(partition);
}

export function createFence(
  { from, to, partitions }: Area,
  bound: number,
  spared: readonly RecordKey[],
): Fence {
  return { from, to, partitions, bound, spared: Uint32Array.from(spared, hashOf).sort() };
}

/** Returns the sequence number below which a fence voids the writes of an item, or 0. */
export function boundOf(fence: Fence, location: ItemLocation): number {
  if (!isInArea(fence, location)) return 0;
  const hash = hashOf(location.recordKey);
  const { spared, bound } = fence;
  return spared[firstIndexWhere(spared.length, (at) => spared[at]! >= hash)] === hash ? 0 : bound;
}

/** Returns the delete that replaces the writes below a bound. Its time is fixed, so that all its copies are equal. */
export function removalBelow(bound: number): ItemWrite {
  return { sequenceNumber: bound, value: null, expiresMs: 1 };
}

export function containsArea(outer: Area, inner: Area): boolean {
  const containsRange = outer.from <= inner.from && inner.to <= outer.to;
  return containsRange && inner.partitions.isSubsetOf(outer.partitions);
}

function hashOf(key: RecordKey): number {
  return hashString(key, HASH_SEED);
}

export function encodeFence({ from, to, partitions, bound, spared }: Fence): Uint8Array {
  const writer = new ByteWriter();
  writer.varint(WRITE_COUNT);
  writer.uint8(FORMAT);
  writer.varint(bound);
  writer.binaryString(from);
  writer.binaryString(to);
  writer.varint(partitions.size);
  for (const partition of partitions) writer.varint(partition);
  writer.varint(spared.length);
  for (const hash of spared) writer.uint32(hash);
  return writer.take();
}

/**
 * Returns `null` for the format of a later release.
 *
 * @throws {MalformedError}
 */
export function decodeFence(bytes: Uint8Array): Fence | null {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== WRITE_COUNT || reader.uint8() !== FORMAT) return null;
  const list = <Element>(read: () => Element): Element[] =>
    Array.from({ length: reader.varint() }, read);
  return {
    bound: reader.varint(),
    from: reader.binaryString() as RecordKey,
    to: reader.binaryString() as RecordKey,
    partitions: new Set(list(() => reader.varint() as PartitionId)),
    spared: Uint32Array.from(list(() => reader.uint32())),
  };
}
