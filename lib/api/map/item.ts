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
  readonly ticket: number;
}

/** An item as readers and decisions get it: as its last write has left it, unless that has expired. */
export type Item = ItemWrite;

/** The newest write to an item, and what was seen of its record. */
export interface FoundItem extends ItemWrite {
  /** The next write replaces all that this covers; `null`: all that there is. */
  readonly context: VersionVector | null;
  /** Every later read finds this write or a newer one. */
  readonly isOnMajority: boolean;
}

const writer = new ByteWriter();

/** The bytes that are stored before the value of an item: its kind and its ticket. */
export function headOf({ ticket, value }: ItemWrite): Uint8Array {
  writer.uint8(value === null ? ItemMark.deleted : ItemMark.held);
  writer.varint(ticket);
  return writer.take();
}

/** The newest write in a record. Its value is a view of `record`. @throws {MalformedError} */
export function findItem(record: Uint8Array | null, isOnMajority: boolean): FoundItem {
  const none = { ticket: 0, value: null, expiresMs: 0 };
  if (record === null) return { ...none, context: NOTHING, isOnMajority };
  const set = decodeVersionSet(record);
  let newest: ItemWrite = none;
  for (const { value, expiresMs } of siblingsOf(set)) {
    if (value === null) throw new MalformedError('an item without a ticket');
    const reader = new ByteReader(value);
    const isHeld = reader.uint8() === ItemMark.held;
    const ticket = reader.varint();
    if (ticket <= newest.ticket) continue;
    const held = isHeld ? reader.raw(reader.remaining) : null;
    newest = { ticket, value: held, expiresMs };
  }
  return { ...newest, context: contextOf(set), isOnMajority };
}

/** A write that deletes an item. */
export function removalWith(ticket: number, wallMs: number): ItemWrite {
  return { ticket, value: null, expiresMs: Math.ceil(wallMs) };
}

export function hasSameValue(one: ItemValue, other: ItemValue): boolean {
  if (one.value === null || other.value === null) return one.value === other.value;
  return one.expiresMs === other.expiresMs && equalBytes(one.value, other.value);
}

/** The item as it is at a moment. Its value is `null` if it does not exist. */
export function itemAt({ ticket, value, expiresMs }: ItemWrite, wallMs: number): Item {
  return { ticket, value: expiresMs > wallMs ? value : null, expiresMs };
}
