/** Scans and batched reads of a store on disk, which combine its write buffers with its tables. */

import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { mapList } from '../../../lib/core/base/map-list.ts';
import { type BufferLayer, bufferCursors } from '../../../lib/core/store/buffer-layer.ts';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { listKeyspace, type StoreLayers } from '../../../lib/core/store/keyspace-listing.ts';
import type { PageBounds } from '../../../lib/core/store/keyspace-store.ts';
import { inPartition, isEmptyScan, mergeCursors } from '../../../lib/core/store/merged-scan.ts';
import type {
  BatchReader,
  OutlineEntry,
  PartitionEntry,
  PartitionKey,
  StoredRecord,
  StoreEntry,
  StoreScan,
} from '../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../lib/core/store/removal-marker.ts';
import { isSeparate, type RecordTables } from './tables/record-tables.ts';

interface RecordBuffer extends BufferLayer {
  get(partition: PartitionId, key: RecordKey): Uint8Array | null;
  getOutline(partition: PartitionId, key: RecordKey): OutlineEntry | null;
}

export class LayeredReader implements BatchReader, StoreLayers {
  readonly buffers: readonly RecordBuffer[];
  readonly tables: RecordTables;

  /** @param buffers The unflushed records, newest buffer first. */
  constructor(buffers: readonly RecordBuffer[], tables: RecordTables) {
    this.buffers = buffers;
    this.tables = tables;
  }

  entries(keyspaceId: KeyspaceId, page: PageBounds): StoreEntry[] {
    // The layers are merged first, so that no value is read that a write buffer replaces.
    const merged: StoreEntry[] = listKeyspace(this, keyspaceId, page, 'record');
    return this.tables.withValues(merged, () => keyspaceId);
  }

  scanOutlines(scan: StoreScan): PartitionEntry[] {
    if (isEmptyScan(scan)) return [];
    const cursors = bufferCursors(this.buffers, scan.partitions, scan, 'outline');
    cursors.push(this.tables.openCursor(scan.partitions, scan));
    return mergeCursors(cursors, scan, inPartition);
  }

  keyAhead(from: RecordKey, count: number): RecordKey | null {
    let nearest = this.tables.keyAhead(from, count);
    for (const { sorted } of this.buffers) {
      const key = sorted.keyAhead(from, count);
      if (key !== null && (nearest === null || key < nearest)) nearest = key;
    }
    return nearest;
  }

  getOutlines(keys: readonly PartitionKey[]): (PartitionEntry | null)[] {
    return this.tables.getOutlines(keys, this.bufferedOutline);
  }

  readRecords(entries: readonly PartitionEntry[]): StoreEntry['record'][] {
    const values = this.tables.readValues(entries.filter(isSeparate));
    let next = 0;
    return mapList(entries, (entry) => {
      if (entry.complete === undefined) return entry.record;
      return isSeparate(entry) ? values[next++]! : this.lookUpRecord(entry);
    });
  }

  private readonly bufferedOutline = ({ partition, key }: PartitionKey) => {
    let entry: OutlineEntry | null = null;
    for (const buffer of this.buffers) entry ??= buffer.getOutline(partition, key);
    if (entry === null) return undefined;
    return isRemoval(entry.record as Uint8Array) ? null : inPartition(partition, entry);
  };

  private lookUpRecord({ partition, key }: PartitionKey): StoreEntry['record'] {
    let record: StoredRecord = null;
    for (const buffer of this.buffers) record ??= buffer.get(partition, key);
    record ??= this.tables.get(partition, key);
    assert(record !== null, 'a record is read in the same turn as its outline');
    return record;
  }
}
