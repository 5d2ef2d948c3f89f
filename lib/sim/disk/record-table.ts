/**
 * Records by partition and key, as a simulated disk holds them. A fork shares all partitions with
 * its origin, and a partition is copied when one of the two first writes to it (copy on write). So
 * an image of a disk costs next to nothing.
 *
 * Invariant: a write to a table shows neither in its forks nor in its origin.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { CORRUPT, type StoredRecord, type StoreEntry } from '../../core/store/contract.ts';
import { SortedRecords } from '../../core/store/sorted-records.ts';

interface Partition {
  /** Names the only table that may write here. Others must copy the partition first. */
  readonly owner: symbol;
  readonly records: SortedRecords<StoreEntry['record']>;
}

export class RecordTable {
  count = 0;
  /** The size of all keys and records. */
  bytes = 0;
  private readonly partitions: (Partition | undefined)[] = [];
  private owner = Symbol('table');

  get(partition: PartitionId, key: RecordKey): StoredRecord {
    return this.partitions[partition]?.records.get(key) ?? null;
  }

  /** Replaces the record of a key; `null` removes it. @returns what was there */
  set(partition: PartitionId, key: RecordKey, record: StoredRecord): StoredRecord {
    const previous = this.writable(partition).set(key, record);
    this.count += countOf(record) - countOf(previous);
    this.bytes += bytesOf(key, record) - bytesOf(key, previous);
    return previous;
  }

  private writable(partition: PartitionId): Partition['records'] {
    const found = this.partitions[partition];
    if (found?.owner === this.owner) return found.records;
    const own = { owner: this.owner, records: new SortedRecords(found?.records) };
    // Engines read an array without holes faster.
    while (this.partitions.length < partition) this.partitions.push(undefined);
    this.partitions[partition] = own;
    return own.records;
  }

  /**
   * Records of one partition in the order of their keys, beginning after `after`, or with the first
   * one if that is `null`.
   */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
  ): StoreEntry[] {
    return this.partitions[partition]?.records.entries(after, countMax, order) ?? [];
  }

  /** The first partition after `after` that holds a record; `null` if there is none. */
  nextPartition(after: PartitionId | null): PartitionId | null {
    for (let index = (after ?? -1) + 1; index < this.partitions.length; index++) {
      if ((this.partitions[index]?.records.size ?? 0) > 0) return index as PartitionId;
    }
    return null;
  }

  /** Every record, in the order of partitions and keys. */
  *all(): Generator<StoreEntry & { readonly partition: PartitionId }> {
    for (const [index, found] of this.partitions.entries()) {
      if (found === undefined) continue;
      const partition = index as PartitionId;
      for (const key of found.records.keys()) {
        yield { partition, key, record: found.records.get(key)! };
      }
    }
  }

  /** The key of the record with this number, counted from 0 in the order of {@link all}. */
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

function countOf(record: StoredRecord): number {
  return record === null ? 0 : 1;
}

function bytesOf(key: RecordKey, record: StoredRecord): number {
  if (record === null) return 0;
  return key.length + (record === CORRUPT ? 0 : record.length);
}
