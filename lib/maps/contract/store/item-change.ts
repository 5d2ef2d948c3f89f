/**
 * The types that describe a change of map items. A map uses them to pass the change to the store (a
 * cluster or a DynamoDB table).
 */
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { type Item, type ItemWrite, removalWith } from '../format/item.ts';
import type { KeySignature } from '../format/key-type.ts';
import type { Indexer } from '../format/value-indexer.ts';

/** The new value and expiry that a change gives an item. */
export interface NewValue extends Expiry {
  /** The encoded value, or `null` to delete the item. */
  readonly value: Uint8Array | null;
  /** Extracts the indexed fields from values. By default, the values are treated as raw bytes. */
  readonly indexer?: Indexer | undefined;
  /** The number or tuple type that the writer has declared for the map's keys. @default none */
  readonly keyType?: KeySignature | undefined;
  /**
   * True if the caller guarantees that the key has never been used. An unconditional write then
   * reads nothing, even if the map is watched or indexed. @default false
   */
  readonly isNew?: boolean | undefined;
  /**
   * True to write only if the store can confirm that the item exists, for which a cluster reads no
   * value. Otherwise `set` returns 0, which does not prove that the item is missing. @default false
   */
  readonly ifConfirmed?: boolean | undefined;
}

/** The new value that deletes an item. */
export const REMOVAL: NewValue = Object.freeze({ value: null, ttlMs: 0, expiresMs: NO_EXPIRY });

/** Returns a new value with an exact expiry time, which can be `NO_EXPIRY`. */
export function expiringAt(next: NewValue, expiresMs: number): NewValue {
  return { ...next, ttlMs: NO_EXPIRY, expiresMs };
}

/** The operation of a bulk update. The sequencer batches its reads, and does not cache its writes. */
export const BULK_UPDATE = 'updateMany';

/** The new value for each item of a change, or `null` to leave that item unchanged. */
export type Decision = readonly (NewValue | null)[];

/**
 * A callback that computes new values from the current items. If it throws, nothing is written and
 * the caller gets the error.
 */
export type Decide = (items: readonly Item[]) => Decision | Promise<Decision>;

/** Returns the write that stores a new value. A value that has already expired becomes a delete. */
export function writeOf(
  { value, ttlMs, expiresMs }: NewValue,
  sequenceNumber: number,
  wallMs: number,
): ItemWrite {
  const expiryMs = Math.min(expiresMs, wallMs + ttlMs);
  if (value === null || expiryMs <= wallMs) return removalWith(sequenceNumber, wallMs);
  return { sequenceNumber, value, expiresMs: Math.ceil(expiryMs) };
}

/** A validated expiry. A value expires at whichever of the two limits comes first. */
export interface Expiry {
  /** The time to live in milliseconds, counted from the write. */
  readonly ttlMs: number;
  /** The expiry as Unix time in whole milliseconds, or `NO_EXPIRY`. */
  readonly expiresMs: number;
}

/** Collects the writes that overlap a scan. Only the store that has created it can interpret it. */
export interface ScanTracker {
  close(): void;
}

/** An item as a scan has returned it, with the writes that have overlapped that scan. */
export interface ScannedItem {
  readonly written: ScanTracker;
  readonly item: Item;
}

/** Works like {@link ScannedItem} for an existing item whose value the scan has not read. */
export interface ScannedKey {
  readonly written: ScanTracker;
  readonly expiresMs: number;
}
