/**
 * Keeps garbage collection (GC) from removing the records of maps that a record in another partition still needs. Every
 * member takes part in each GC round, and can retain any of its keys.
 *
 * Invariants:
 *
 * 1. A deleted or expired item is not collected while any member stores an intent with a value for it. Recovery would
 *    otherwise resurrect the item when it replays that intent. The intent was on a majority before the later write began.
 * 2. An expired index entry is not collected while any member stores a value of its item that may need it, either as a
 *    replica or in an intent. An expired item becomes visible again if the clock is set back, and then needs its entries.
 *
 * An entry never expires before the value that it belongs to. A value that expires later therefore
 * does not retain it, so an entry waits only for values that are due for GC themselves.
 */
import {
  INDEXED_PREFIX,
  INTENT_PREFIX,
  isIndexKey,
  MAP_START,
  type RecordKey,
  SEQUENCE_KEY,
} from '../../lib/core/base/address.ts';
import { ByteReader, NO_BYTES } from '../../lib/core/base/bytes.ts';
import { decodeWrites } from '../../lib/core/clock/intent-writes.ts';
import { hasNoValue, ItemTag } from '../../lib/core/clock/item-tag.ts';
import { expiryOfRecord } from '../../lib/core/clock/sibling-cursor.ts';
import { type DottedSibling, decodeVersionSet } from '../../lib/core/clock/version-set.ts';
import type { CollectCheck } from '../../lib/core/protocol/messages.ts';
import { possibleItemsOf } from '../../lib/core/ring/item-locations.ts';
import { partitionOf, type Ring } from '../../lib/core/ring/ring.ts';
import { CORRUPT, type PartitionStore } from '../../lib/core/store/partition-store.ts';

export type RetentionStore = Pick<PartitionStore, 'get' | 'outlines'>;

const PAGE_COUNT = 64;

/** Returns the expiry time of an index entry that has expired and is not deleted, and otherwise 0. */
export function expiryOfExpiredEntry(key: RecordKey, record: Uint8Array, wallMs: number): number {
  if (!isIndexKey(key) || hasNoValue(key, record, 0)) return 0;
  const expiresMs = expiryOfRecord(record);
  return expiresMs <= wallMs ? expiresMs : 0;
}

/** Returns a bitmap of the keys of a GC round that this store retains. It is empty if there are none. */
export function findRetained(
  store: RetentionStore,
  ring: Ring,
  { keys, entryExpiriesMs }: Pick<CollectCheck, 'keys' | 'entryExpiriesMs'>,
): Uint8Array {
  if (entryExpiriesMs.length === 0 && !keys.some(isItemKey)) return NO_BYTES;
  const intended = readIntendedExpiries(store, ring);
  const retained = new Uint8Array(Math.ceil(keys.length / 8));
  for (const [index, key] of keys.entries()) {
    const entryMs = entryExpiriesMs[index] ?? 0;
    if (isItemKey(key) && intended.has(key)) retained[index >> 3]! |= 1 << (index & 7);
    if (entryMs === 0) continue;
    const isNeeded = possibleItemsOf(ring, key).some(({ partition, recordKey }) => {
      if ((intended.get(recordKey) ?? Number.POSITIVE_INFINITY) <= entryMs) return true;
      const record = store.outlines.get(partition, recordKey)?.record;
      if (record === undefined) return false;
      return record === CORRUPT || valuesOf(record).some(({ expiresMs }) => expiresMs <= entryMs);
    });
    if (isNeeded) retained[index >> 3]! |= 1 << (index & 7);
  }
  return retained.some(Boolean) ? retained : NO_BYTES;
}

function isItemKey(key: RecordKey): boolean {
  return key >= MAP_START && key < INTENT_PREFIX;
}

/** Returns the earliest expiry time that the stored intents give to each of their items. */
function readIntendedExpiries(store: RetentionStore, ring: Ring): Map<RecordKey, number> {
  const expiries = new Map<RecordKey, number>();
  for (const intent of readIntents(store, ring)) {
    for (const { location, write } of decodeWrites(intent)) {
      const knownMs = expiries.get(location.recordKey) ?? Number.POSITIVE_INFINITY;
      if (write.value !== null)
        expiries.set(location.recordKey, Math.min(knownMs, write.expiresMs));
    }
  }
  return expiries;
}

/** Yields the encoded writes of each intent. A corrupt one is left to the other replica nodes. */
function* readIntents(store: RetentionStore, ring: Ring): Generator<Uint8Array> {
  const partition = partitionOf(ring, INTENT_PREFIX);
  const end = INDEXED_PREFIX as RecordKey;
  for (let after: RecordKey | undefined = SEQUENCE_KEY; after !== undefined; ) {
    const keys: RecordKey[] = store.outlines
      .entries(partition, after, PAGE_COUNT, 'ascending', end)
      .map(({ key }) => key);
    for (const key of keys) {
      const record = store.get(partition, key);
      if (!(record instanceof Uint8Array)) continue;
      for (const { value } of valuesOf(record)) {
        // The writes follow the tag and the sequence number.
        const reader = new ByteReader(value!, 1);
        reader.skipVarints(1);
        yield reader.raw(reader.remaining);
      }
    }
    after = keys.at(-1);
  }
}

/** Returns the siblings of a record that are not deletes. */
function valuesOf(record: Uint8Array): DottedSibling[] {
  return decodeVersionSet(record).siblings.filter(({ value }) => value?.[0] === ItemTag.held);
}
