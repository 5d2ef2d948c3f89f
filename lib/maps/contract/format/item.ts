/**
 * The stored format of map items. Each write has a sequence number that is greater than that of all
 * earlier writes to any key. It is stored before the value, so the newest of several siblings can
 * be identified regardless of the nodes' clocks. `lib/core/clock/sequenced-record.ts` encodes it.
 *
 * A deleted item is stored as a value that has already expired. Unlike a bucket's tombstone, it has
 * a sequence number, so a delayed older write cannot override it.
 */
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import { ByteReader, equalBytes, MalformedError } from '../../../core/base/bytes.ts';
import { ItemTag } from '../../../core/clock/item-tag.ts';
import { hasOverridden } from '../../../core/clock/sequenced-record.ts';
import { SiblingCursor } from '../../../core/clock/sibling-cursor.ts';
import {
  type DottedSibling,
  decodeVersionSet,
  NO_EXPIRY,
} from '../../../core/clock/version-set.ts';
import { counterOf, REWRITER, SEQUENCER } from '../../../core/clock/version-vector.ts';

export interface ItemValue {
  /** The encoded value, or `null` for a deleted item. */
  readonly value: Uint8Array | null;
  /**
   * The expiry as Unix time in whole milliseconds, or `NO_EXPIRY`. For a delete, it is the time of
   * the delete.
   */
  readonly expiresMs: number;
}

/** A write to an item, with the sequence number that orders it. */
export interface ItemWrite extends ItemValue {
  readonly sequenceNumber: number;
}

/**
 * An item as reads, `decide` callbacks and watches receive it. Its value is `null` if it is missing
 * or has expired.
 */
export interface Item extends ItemValue {
  /**
   * The item's version: the sequence number of its last write in a cluster, or its etag in a table.
   * It is 0 if there is no record.
   */
  readonly itemVersion: number;
}

/** The newest write in an item's record, with what the read learned about that record. */
export interface FoundItem extends ItemWrite {
  /**
   * True if a majority of the replicas has this write, so that every later read sees it or a newer
   * one.
   */
  readonly isOnMajority: boolean;
  /** Only a rewrite has this: the sequence number up to which it replaces ordinary writes (`sequenced-record.ts`). */
  readonly rewriteOf?: number;
}

/** Stands for an item that a listing has not read, because it does not need the value. */
export const UNREAD_ITEM: Item = { itemVersion: 0, value: null, expiresMs: 0 };

/** The state of a key that has never been written. */
export const NO_ITEM: FoundItem = Object.freeze({
  sequenceNumber: 0,
  value: null,
  expiresMs: 0,
  isOnMajority: true,
});

/**
 * Returns the newest write in a record. Its value is a view into `record`.
 *
 * @throws {MalformedError}
 */
export function findItem(record: Uint8Array | null, isOnMajority: boolean): FoundItem {
  let newest: FoundItem = { sequenceNumber: 0, value: null, expiresMs: 0, isOnMajority };
  if (record === null) return newest;
  const { siblings, vector } = decodeVersionSet(record);
  for (const sibling of siblings) {
    const write = writeIn(sibling, isOnMajority);
    if (write.sequenceNumber <= newest.sequenceNumber) continue;
    newest = write;
    if (sibling.actor !== REWRITER) continue;
    // A copy of the rewrite must not replace the write that it overrides.
    const rewriteOf = siblings[0]!.actor === SEQUENCER ? 0 : counterOf(vector, SEQUENCER);
    newest = { ...write, rewriteOf };
  }
  return newest;
}

function writeIn({ value, expiresMs }: DottedSibling, isOnMajority: boolean): FoundItem {
  if (value === null) throw new MalformedError('an item without a version');
  const reader = new ByteReader(value);
  const isHeld = reader.uint8() === ItemTag.held;
  const sequenceNumber = reader.varint();
  const held = isHeld ? reader.raw(reader.remaining) : null;
  return { sequenceNumber, value: held, expiresMs, isOnMajority };
}

/**
 * Returns the writes in a record that a rewrite overrides although it has not seen them, oldest first. Returns `null` if
 * the record has no rewrite, or nothing else.
 */
export function findOverridden(record: Uint8Array): ItemWrite[] | null {
  const set = decodeVersionSet(record);
  if (!hasOverridden(set)) return null;
  const writes = set.siblings.map((sibling) => writeIn(sibling, false));
  const [first, rewrite] = [counterOf(set.vector, SEQUENCER), writes.at(-1)!.sequenceNumber];
  return writes
    .filter(({ sequenceNumber }) => first <= sequenceNumber && sequenceNumber < rewrite)
    .sort((one, other) => one.sequenceNumber - other.sequenceNumber);
}

/**
 * Returns the item in a record as of now. It works like {@link findItem} and {@link itemAt}, but
 * does not decode the version vector. The value is a view into `record`.
 *
 * @throws {MalformedError}
 */
export function currentItem(record: Uint8Array, time: { readonly wallMs: number }): Item {
  let itemVersion = 0;
  let value: Uint8Array | null = null;
  let expiresMs = 0;
  for (const sibling = new SiblingCursor(record); sibling.next(); ) {
    const { valueStart, valueLength } = sibling;
    if (valueLength < 0) throw new MalformedError('an item without a version');
    const reader = new ByteReader(record, valueStart, valueStart + valueLength);
    const isHeld = reader.uint8() === ItemTag.held;
    const sequenceNumber = reader.varint();
    if (sequenceNumber <= itemVersion) continue;
    itemVersion = sequenceNumber;
    value = isHeld ? reader.raw(reader.remaining) : null;
    expiresMs = sibling.expiresMs;
  }
  const isLive = expiresMs === NO_EXPIRY || expiresMs > time.wallMs;
  return { itemVersion, value: isLive ? value : null, expiresMs };
}

/** Returns a write that deletes an item. */
export function removalWith(sequenceNumber: number, wallMs: number): ItemWrite {
  return { sequenceNumber, value: null, expiresMs: Math.ceil(wallMs) };
}

export function hasSameValue(one: ItemValue, other: ItemValue): boolean {
  if (one.value === null || other.value === null) return one.value === other.value;
  return one.expiresMs === other.expiresMs && equalBytes(one.value, other.value);
}

/** Returns an item as of the given time, with a `null` value if it has expired by then. */
export function itemAt({ sequenceNumber, value, expiresMs }: ItemWrite, wallMs: number): Item {
  return { itemVersion: sequenceNumber, value: expiresMs > wallMs ? value : null, expiresMs };
}

/** Returns a write as an item, without checking whether it has expired. */
export function writeAsItem({ sequenceNumber, value, expiresMs }: ItemWrite): Item {
  return { itemVersion: sequenceNumber, value, expiresMs };
}

/** True if an item has expired, but its value is still stored. */
export function hasExpired({ value, expiresMs }: ItemValue, wallMs: number): boolean {
  return value !== null && expiresMs <= wallMs;
}

/** The partition and record key of an item. */
export interface ItemLocation {
  readonly partition: PartitionId;
  readonly recordKey: RecordKey;
}

/** One write of a transaction, with the location of its item. */
export interface LocatedWrite {
  readonly location: ItemLocation;
  readonly write: ItemWrite;
}

/** The state of an item, including a value that has expired. It is `null` if it is unknown. */
export interface ItemState {
  readonly location: ItemLocation;
  readonly item: Item | null;
}
