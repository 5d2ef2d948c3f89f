/**
 * The content of a record of a map. Each write has a ticket, a number greater than those of all
 * earlier writes to any key. It stands before the value, so of several siblings one is the newest,
 * whatever the clocks of the nodes say.
 *
 * A deleted item is a value that has expired. Unlike a tombstone it has a ticket, which an older
 * write that turns up late cannot beat.
 */
import { ByteReader, ByteWriter, equalBytes, MalformedError } from '../../core/base/bytes.ts';
import { ItemMark } from '../../core/clock/item-mark.ts';
import { contextOf, decodeVersionSet, siblingsOf } from '../../core/clock/version-set.ts';
import { NOTHING, type VersionVector } from '../../core/clock/version-vector.ts';

export interface ItemValue {
  /** `null` deletes the item. */
  readonly value: Uint8Array | null;
  /** Whole milliseconds since 1970, or `NO_EXPIRY`. Those of a delete have passed. */
  readonly expiresMs: number;
}

/** A write to an item. */
export interface ItemWrite extends ItemValue {
  readonly sequenceNumber: number;
}

/** An item as readers and decisions get it: as its last write has left it, unless that has expired. */
export interface Item extends ItemValue {
  /**
   * The item's version: the sequence number of its last write in a cluster, or its etag in a table.
   * It is 0 if there is no record. The name `ticket` is part of the protocol between processes.
   */
  readonly ticket: number;
}

/** The newest write to an item, and what was seen of its record. */
export interface FoundItem extends ItemWrite {
  /** The next write replaces all that this covers; `null`: all that there is. */
  readonly context: VersionVector | null;
  /** Every later read finds this write or a newer one. */
  readonly isOnMajority: boolean;
}

const writer = new ByteWriter();

/** The bytes that are stored before the value of an item: its kind and its ticket. */
export function headOf({ sequenceNumber, value }: ItemWrite): Uint8Array {
  writer.uint8(value === null ? ItemMark.deleted : ItemMark.held);
  writer.varint(sequenceNumber);
  return writer.take();
}

/** The newest write in a record. Its value is a view of `record`. @throws {MalformedError} */
export function findItem(record: Uint8Array | null, isOnMajority: boolean): FoundItem {
  const none = { sequenceNumber: 0, value: null, expiresMs: 0 };
  if (record === null) return { ...none, context: NOTHING, isOnMajority };
  const set = decodeVersionSet(record);
  let newest: ItemWrite = none;
  for (const { value, expiresMs } of siblingsOf(set)) {
    if (value === null) throw new MalformedError('an item without a ticket');
    const reader = new ByteReader(value);
    const isHeld = reader.uint8() === ItemMark.held;
    const sequenceNumber = reader.varint();
    if (sequenceNumber <= newest.sequenceNumber) continue;
    const held = isHeld ? reader.raw(reader.remaining) : null;
    newest = { sequenceNumber, value: held, expiresMs };
  }
  return { ...newest, context: contextOf(set), isOnMajority };
}

/** A write that deletes an item. */
export function removalWith(sequenceNumber: number, wallMs: number): ItemWrite {
  return { sequenceNumber, value: null, expiresMs: Math.ceil(wallMs) };
}

export function hasSameValue(one: ItemValue, other: ItemValue): boolean {
  if (one.value === null || other.value === null) return one.value === other.value;
  return one.expiresMs === other.expiresMs && equalBytes(one.value, other.value);
}

/** The item as it is at a moment. Its value is `null` if it does not exist. */
export function itemAt({ sequenceNumber, value, expiresMs }: ItemWrite, wallMs: number): Item {
  return { ticket: sequenceNumber, value: expiresMs > wallMs ? value : null, expiresMs };
}

/** Returns a write as an item, without checking whether it has expired. */
export function writeAsItem({ sequenceNumber, value, expiresMs }: ItemWrite): Item {
  return { ticket: sequenceNumber, value, expiresMs };
}
