/**
 * A simple in-memory buffer of records by keyspace and key. The in-memory store consists of two of
 * them. The SQLite store has its own allocation-free write buffer in `workers/storage/wal/`, which is
 * tested against this one.
 *
 * Invariant: every keyspace in the buffer has at least one key.
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import type { BufferLayer } from './buffer-layer.ts';
import { type KeyspaceId, nextPartitionOf, type SpaceName } from './keyspace-id.ts';
import type { StoreEntry } from './partition-store.ts';
import { isRemoval } from './removal-marker.ts';
import type { SortedIndex } from './sorted-index.ts';
import { SortedKeys } from './sorted-keys.ts';

/**
 * Holds the latest record of each key, which may be a `REMOVAL` marker. The buffer is unbounded, so
 * the caller must monitor `count` and `bytes`.
 */
export class ObjectBuffer implements BufferLayer {
  /** The number of keys in the buffer. */
  count = 0;
  /** The total size in bytes of the keys and records in the buffer. */
  bytes = 0;
  private readonly buffered = new Map<KeyspaceId, Map<RecordKey, Uint8Array>>();
  /** The first scan creates this, because most buffers of uncommitted changes are never scanned. */
  private keys: SortedKeys | null = null;

  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    return this.buffered.get(keyspaceId)?.get(key) ?? null;
  }

  /** Stores `record` without copying it, so the caller must not modify it afterward. */
  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): void {
    let records = this.buffered.get(keyspaceId);
    if (records === undefined) {
      records = new Map();
      this.buffered.set(keyspaceId, records);
    }
    const previous = records.get(key) ?? null;
    records.set(key, record);
    this.bytes += record.length - (previous?.length ?? 0);
    if (previous !== null) return;
    this.keys?.add(keyspaceId, key);
    this.count++;
    this.bytes += key.length;
  }

  /** Deletes a key from the buffer if it is present, without leaving a removal marker. */
  delete(keyspaceId: KeyspaceId, key: RecordKey): void {
    const records = this.buffered.get(keyspaceId);
    const previous = records?.get(key) ?? null;
    if (records === undefined || previous === null) return;
    records.delete(key);
    this.keys?.delete(keyspaceId, key);
    if (records.size === 0) this.buffered.delete(keyspaceId);
    this.count--;
    this.bytes -= key.length + previous.length;
  }

  get sorted(): SortedIndex {
    if (this.keys === null) {
      this.keys = new SortedKeys();
      for (const [keyspaceId, records] of this.buffered)
        for (const key of records.keys()) this.keys.add(keyspaceId, key);
    }
    return this.keys.index;
  }

  readEntry(entry: number, key: RecordKey): StoreEntry {
    return { key, record: this.get(this.keys!.keyspaceAt(entry), key)! };
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return nextPartitionOf(this.buffered.keys(), space, after);
  }

  /** Applies all changes in `newer` to this buffer, deleting the keys that have removal markers. */
  applyAll(newer: ObjectBuffer): void {
    // This buffer can become large, so its first scan must not have to sort it.
    if (this.count === 0) this.keys = new SortedKeys();
    for (const [keyspaceId, records] of newer.buffered) {
      for (const [key, record] of records) {
        if (isRemoval(record)) this.delete(keyspaceId, key);
        else this.put(keyspaceId, key, record);
      }
    }
  }
}
