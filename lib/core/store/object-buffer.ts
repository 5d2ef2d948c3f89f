/**
 * Records in memory, by place and key. The in-memory store is made of two of these. The SQLite store has a buffer of its own, which
 * makes no objects (`workers/wal/journal-buffer.ts`) and is tested against this one.
 *
 * Invariant: a place that is held has keys.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../base/address.ts';
import { type KeyspaceId, nextPartitionOf, type SpaceName } from './keyspace-id.ts';
import { isRemoval, type Layer } from './layers.ts';
import type { StoreEntry } from './partition-store.ts';
import { SortedRecords } from './sorted-records.ts';

/**
 * The newest record of each key that was put; one that was removed may be in as a `REMOVAL`. Not bounded by itself: its
 * owner watches `count` and `bytes`.
 */
export class ObjectBuffer implements Layer {
  /** Keys held. */
  count = 0;
  /** Bytes of the keys and records held. */
  bytes = 0;
  private readonly buffered = new Map<KeyspaceId, SortedRecords<Uint8Array>>();

  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    return this.buffered.get(keyspaceId)?.get(key) ?? null;
  }

  /** Keeps `record`, which must not change afterwards. */
  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): void {
    let records = this.buffered.get(keyspaceId);
    if (records === undefined) {
      records = new SortedRecords();
      this.buffered.set(keyspaceId, records);
    }
    const previous = records.set(key, record);
    this.bytes += record.length - (previous?.length ?? 0);
    if (previous !== null) return;
    this.count++;
    this.bytes += key.length;
  }

  /** Forgets a key, if it is there. */
  delete(keyspaceId: KeyspaceId, key: RecordKey): void {
    const records = this.buffered.get(keyspaceId);
    const previous = records?.set(key, null) ?? null;
    if (records === undefined || previous === null) return;
    if (records.size === 0) this.buffered.delete(keyspaceId);
    this.count--;
    this.bytes -= key.length + previous.length;
  }

  /** Places with keys, in order. */
  keyspaceIds(): KeyspaceId[] {
    return [...this.buffered.keys()].sort((a, b) => a - b);
  }

  /** The keys of one place, in order. */
  sortedKeys(keyspaceId: KeyspaceId): readonly RecordKey[] {
    return this.buffered.get(keyspaceId)?.keys() ?? [];
  }

  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
  ): StoreEntry[] {
    return this.buffered.get(keyspaceId)?.entries(after, countMax, order) ?? [];
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return nextPartitionOf(this.buffered.keys(), space, after);
  }

  /** Puts everything that `newer` holds, and forgets what it removed. */
  applyAll(newer: ObjectBuffer): void {
    for (const [keyspaceId, records] of newer.buffered) {
      for (const [key, record] of records) {
        if (isRemoval(record)) this.delete(keyspaceId, key);
        else this.put(keyspaceId, key, record);
      }
    }
  }
}
