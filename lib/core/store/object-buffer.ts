/**
 * A simple in-memory buffer of records by keyspace and key. The in-memory store consists of two of
 * them. The SQLite store has its own allocation-free write buffer in `workers/wal/`, which is
 * tested against this one.
 *
 * Invariant: every keyspace in the buffer has at least one key.
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import { type KeyspaceId, nextPartitionOf, type SpaceName } from './keyspace-id.ts';
import type { BufferLayer } from './merged-scan.ts';
import type { StoreEntry } from './partition-store.ts';
import { isRemoval } from './removal-marker.ts';
import { SortedRecords } from './sorted-records.ts';

/**
 * Holds the latest record of each key, which may be a `REMOVAL` marker. The buffer is unbounded, so
 * the caller must monitor `count` and `bytes`.
 */
export class ObjectBuffer implements BufferLayer {
  /** The number of keys in the buffer. */
  count = 0;
  /** The total size in bytes of the keys and records in the buffer. */
  bytes = 0;
  private readonly buffered = new Map<KeyspaceId, SortedRecords<Uint8Array>>();

  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    return this.buffered.get(keyspaceId)?.get(key) ?? null;
  }

  /** Stores `record` without copying it, so the caller must not modify it afterward. */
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

  /** Deletes a key from the buffer if it is present, without leaving a removal marker. */
  delete(keyspaceId: KeyspaceId, key: RecordKey): void {
    const records = this.buffered.get(keyspaceId);
    const previous = records?.set(key, null) ?? null;
    if (records === undefined || previous === null) return;
    if (records.size === 0) this.buffered.delete(keyspaceId);
    this.count--;
    this.bytes -= key.length + previous.length;
  }

  /** Returns the IDs of the non-empty keyspaces, in ascending order. */
  keyspaceIds(): KeyspaceId[] {
    return [...this.buffered.keys()].sort((a, b) => a - b);
  }

  /** Returns the keys of one keyspace, in ascending order. */
  sortedKeys(keyspaceId: KeyspaceId): readonly RecordKey[] {
    return this.buffered.get(keyspaceId)?.keys() ?? [];
  }

  entryAt(keyspaceId: KeyspaceId, index: number): StoreEntry {
    const records = this.buffered.get(keyspaceId)!;
    const key = records.keys()[index]!;
    return { key, record: records.get(key)! };
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return nextPartitionOf(this.buffered.keys(), space, after);
  }

  /** Applies all changes in `newer` to this buffer, deleting the keys that have removal markers. */
  applyAll(newer: ObjectBuffer): void {
    for (const [keyspaceId, records] of newer.buffered) {
      for (const [key, record] of records) {
        if (isRemoval(record)) this.delete(keyspaceId, key);
        else this.put(keyspaceId, key, record);
      }
    }
  }
}
