/**
 * The claim records of unique indexes in a table. Each value has one record, whose condition serializes
 * the writers that want the value. Its key is the common prefix of the value's entries, under a partition
 * key that queries do not read.
 *
 * | state | record | the items that may have the value |
 * | --- | --- | --- |
 * | free | none, or a tombstone | none |
 * | held | an item's key, with the item's expiry time | that item |
 * | contested | an empty value | those that have an entry with the value |
 *
 * Invariants:
 *
 * 1. Once an index is filled, the table above covers all items. A record can be stale, so the items
 *    themselves are authoritative.
 * 2. An item gets a value only in a transaction that also writes the value's record.
 * 3. A freed record stays as a tombstone until its TTL. A condition that has failed therefore never holds
 *    again, and a delayed request cannot apply a write that was reported as rejected.
 */

import type { RequestSettings } from '../../client/client.ts';
import { keyAfterPrefix } from '../../client/scans/scan.ts';
import {
  indexPrefix,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
  splitRecordKey,
} from '../../core/base/address.ts';
import { binaryStringOf, bytesOfBinaryString, NO_BYTES } from '../../core/base/bytes.ts';
import { inBatches, inParallel } from '../../core/base/parallel.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { entryPartition } from '../../maps/contract/format/entry-keys.ts';
import { isValueError } from '../../maps/contract/format/index-failure.ts';
import type { MapIndex } from '../../maps/contract/format/map-index.ts';
import { type Claim, claimsOf } from '../../maps/contract/format/unique-values.ts';
import type { Indexer } from '../../maps/contract/format/value-indexer.ts';
import { fits, NO_RECORD, type TableLocation, type TableRecord } from './table-format.ts';
import type { RecordScan, TableLists } from './table-lists.ts';
import type { TableRecords } from './table-records.ts';
import { type Call, callOf } from './table-requests.ts';

/** The number of records that a purge frees concurrently. */
const PURGE_COUNT_MAX = 64;

/** Returns the unique values of an item. It has none in an index that cannot store it. */
export async function uniqueValuesOf(
  item: RecordKey,
  value: Uint8Array | null,
  indexes: readonly MapIndex[],
  indexer: Indexer,
): Promise<Claim[]> {
  const claims: Claim[] = [];
  for (const index of indexes) {
    if (value === null || !index.unique) continue;
    try {
      const entries = await indexer(value, [index]);
      if (entries !== null) claims.push(...claimsOf(item, [index], entries, null));
    } catch (error) {
      if (!isValueError(error)) throw error;
    }
  }
  return claims.filter(({ prefix }) => fits({ recordKey: prefix }));
}

/** Returns the value of a claim record that an item holds. */
export function holderBytesOf(item: RecordKey): Uint8Array {
  return bytesOfBinaryString(splitRecordKey(item).key);
}

export function isContested({ value }: TableRecord): boolean {
  return value?.length === 0;
}

/** Returns the item that holds the record of a claim's value, or `null` if it is free or contested. */
export function holderOf({ item }: Claim, { value }: TableRecord): RecordKey | null {
  if (value === null || value.length === 0) return null;
  return recordKey(mapPrefix(splitRecordKey(item).name), binaryStringOf(value));
}

export class ClaimRecords {
  private readonly records: TableRecords;
  private readonly lists: TableLists;
  private readonly ring: Ring;

  constructor(records: TableRecords, lists: TableLists, ring: Ring) {
    this.records = records;
    this.lists = lists;
    this.ring = ring;
  }

  locationOf({ item, index, prefix }: Claim): TableLocation {
    const partition = entryPartition(this.ring, splitRecordKey(item).name, index, prefix);
    return { partition, recordKey: prefix, isClaim: true };
  }

  free(): TableRecord {
    return this.recordOf(null, 0);
  }

  heldBy(item: RecordKey, expiresMs: number): TableRecord {
    return this.recordOf(holderBytesOf(item), expiresMs);
  }

  contested(): TableRecord {
    return this.recordOf(NO_BYTES, NO_EXPIRY);
  }

  private recordOf(value: Uint8Array | null, expiresMs: number): TableRecord {
    return { etag: this.records.newEtag(), value, expiresMs, writers: NO_BYTES };
  }

  /**
   * Records a value that an item already has, once its entry is stored. It always changes the etag, so
   * that a concurrent claim is checked again. It never shortens the expiry, because the caller may have
   * read an outdated item.
   *
   * @returns `false` if another item may have the value too.
   */
  async register(claim: Claim, expiresMs: number, call: Call): Promise<boolean> {
    const { records } = this;
    const location = this.locationOf(claim);
    let before: TableRecord | null = NO_RECORD;
    while (before.value === null || holderOf(claim, before) === claim.item) {
      const record = this.heldBy(claim.item, Math.max(expiresMs, before.expiresMs));
      before = await records.put({ location, before, record }, call);
      if (before === null) return true;
    }
    // A contested record is correct for any state of the items, so this write needs no condition.
    const added = [{ location, record: this.contested() }];
    await records.transact({ writes: [], checks: [], added, removed: [] }, call);
    return false;
  }

  /** Yields the keys of the items that have an entry with a claim's value, even an expired one. */
  async *itemsWithEntry(
    claim: Claim,
    settings: RequestSettings,
  ): AsyncGenerator<RecordKey, void, void> {
    const { item, prefix } = claim;
    const scan = scanOf(prefix, this.locationOf(claim).partition);
    for await (const { key, record } of this.lists.list(scan, settings)) {
      if (record.value !== null)
        yield recordKey(mapPrefix(splitRecordKey(item).name), key.slice(prefix.length));
    }
  }

  /** Frees all records of a dropped index. */
  async purge(map: string, id: number, settings: RequestSettings): Promise<void> {
    const listed = this.lists.list({ ...scanOf(indexPrefix(map, id)), isOfClaims: true }, settings);
    for await (const batch of inBatches(listed, PURGE_COUNT_MAX)) {
      await inParallel(batch, PURGE_COUNT_MAX, async ({ key, partition, record }) => {
        const location = { partition, recordKey: key, isClaim: true };
        for (let before: TableRecord | null = record; before !== null && before.value !== null; ) {
          const write = { location, before, record: this.free() };
          before = await this.records.put(write, callOf('removeIndex', settings));
        }
      });
    }
  }
}

function scanOf(prefix: string, home?: PartitionId): RecordScan {
  return {
    from: prefix as RecordKey,
    to: keyAfterPrefix(prefix) as RecordKey,
    order: 'ascending',
    limit: Number.POSITIVE_INFINITY,
    keysOnly: true,
    isConsistent: true,
    ...(home !== undefined && { home, isHomeOnly: true }),
  };
}
