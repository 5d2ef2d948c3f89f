/**
 * A copy-on-write table of records by partition and key, for simulated disks. A fork (a copy of the
 * table) shares all partitions with the original, and either table copies a partition when it first
 * writes to it. Disk snapshots are therefore almost free.
 *
 * Invariant: a write to a table is not visible in its forks or in the table that it was forked
 * from.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import {
  CORRUPT,
  type StoredRecord,
  type StoreEntry,
} from '../../../core/store/partition-store.ts';
import type { SortedIndex } from '../../../core/store/sorted-index.ts';
import { SortedKeys } from '../../../core/store/sorted-keys.ts';
import { SortedRecords } from './sorted-records.ts';

/** A record whose value is corrupt, but whose outline is still readable. */
export class CorruptValue {
  /** The record before it was corrupted. */
  readonly original: Uint8Array;

  constructor(original: Uint8Array) {
    this.original = original;
  }
}

type Row = StoreEntry['record'] | CorruptValue;

interface Partition {
  /**
   * Identifies the only table that may modify this partition in place. Other tables must copy it
   * first.
   */
  readonly owner: symbol;
  readonly records: SortedRecords<Row>;
}

export class RecordTable {
  count = 0;
  /** The total size of all keys and records, in bytes. */
  bytes = 0;
  private readonly partitions: (Partition | undefined)[] = [];
  private owner = Symbol('table');
  /** The first scan creates this, so that a fork does not have to copy it. */
  private keys: SortedKeys | null = null;

  /** The keys of all partitions, ordered by key and then by partition. */
  get sorted(): SortedIndex {
    if (this.keys === null) {
      this.keys = new SortedKeys();
      for (const { partition, key } of this.all()) this.keys.add(partition, key);
    }
    return this.keys.index;
  }

  get(partition: PartitionId, key: RecordKey): StoredRecord {
    const row = this.partitions[partition]?.records.get(key) ?? null;
    return row && recordOf(row);
  }

  /** Returns the row of a key if only its value is corrupt, and otherwise `null`. */
  corruptValueOf(partition: PartitionId, key: RecordKey): CorruptValue | null {
    const row = this.partitions[partition]?.records.get(key);
    return row instanceof CorruptValue ? row : null;
  }

  /**
   * Replaces the record of a key, or removes it if `record` is `null`.
   * @returns the previous record
   */
  set(partition: PartitionId, key: RecordKey, record: Row | null): StoredRecord {
    const previous = this.writable(partition).set(key, record);
    if (previous === null && record !== null) this.keys?.add(partition, key);
    if (previous !== null && record === null) this.keys?.delete(partition, key);
    this.count += countOf(record) - countOf(previous);
    this.bytes += bytesOf(key, record) - bytesOf(key, previous);
    return previous && recordOf(previous);
  }

  private writable(partition: PartitionId): Partition['records'] {
    const found = this.partitions[partition];
    if (found?.owner === this.owner) return found.records;
    const own = { owner: this.owner, records: new SortedRecords(found?.records) };
    // The array is padded because JavaScript engines read arrays without holes faster.
    while (this.partitions.length < partition) this.partitions.push(undefined);
    this.partitions[partition] = own;
    return own.records;
  }

  /**
   * Returns up to `countMax` records of a partition in key order. It starts after the key `after`,
   * or at the beginning if that is `null`, and ends with `through` at the latest.
   */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
    through: RecordKey | null = null,
  ): StoreEntry[] {
    const rows = this.partitions[partition]?.records.entries(after, countMax, order, through) ?? [];
    return rows.map(({ key, record }) => ({ key, record: recordOf(record) }));
  }

  /** Returns the first non-empty partition after `after`, or `null` if there is none. */
  nextPartition(after: PartitionId | null): PartitionId | null {
    for (let index = (after ?? -1) + 1; index < this.partitions.length; index++) {
      if ((this.partitions[index]?.records.size ?? 0) > 0) return index as PartitionId;
    }
    return null;
  }

  /** Iterates over all records, ordered by partition and key. */
  *all(): Generator<StoreEntry & { readonly partition: PartitionId }> {
    for (const [index, found] of this.partitions.entries()) {
      if (found === undefined) continue;
      const partition = index as PartitionId;
      for (const key of found.records.keys()) {
        yield { partition, key, record: recordOf(found.records.get(key)!) };
      }
    }
  }

  /**
   * Returns the partition and key of the record at a zero-based index in the order of {@link all}.
   */
  locate(index: number): { partition: PartitionId; key: RecordKey } {
    let left = index;
    for (const [partition, found] of this.partitions.entries()) {
      if (found === undefined) continue;
      const { records } = found;
      if (left < records.size) {
        return { partition: partition as PartitionId, key: records.keys()[left]! };
      }
      left -= records.size;
    }
    assert(false, 'number of a record');
  }

  fork(): RecordTable {
    const copy = new RecordTable();
    copy.partitions.push(...this.partitions);
    copy.count = this.count;
    copy.bytes = this.bytes;
    this.owner = Symbol('table');
    return copy;
  }
}

function recordOf(row: Row): StoreEntry['record'] {
  return row instanceof CorruptValue ? CORRUPT : row;
}

function countOf(record: Row | null): number {
  return record === null ? 0 : 1;
}

function bytesOf(key: RecordKey, record: Row | null): number {
  if (record === null) return 0;
  return key.length + (record instanceof Uint8Array ? record.length : 0);
}
