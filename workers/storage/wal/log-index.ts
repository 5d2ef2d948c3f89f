/**
 * An index of the newest logged record of each key, for readers that cannot flush the write-ahead
 * log. It keeps keys and small records in memory, and reads other records from the log on demand.
 */

import { crc32 } from 'node:zlib';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { type BufferLayer, bufferCursors } from '../../../lib/core/store/buffer-layer.ts';
import type { KeyspaceId, SpaceName } from '../../../lib/core/store/keyspace-id.ts';
import { type EntryContent, mergeCursors } from '../../../lib/core/store/merged-scan.ts';
import { OWN_OUTLINE_BYTES_MAX, outlineEntryOf } from '../../../lib/core/store/outline.ts';
import type { OutlineEntry } from '../../../lib/core/store/partition-store.ts';
import type { SortedIndex, StoredKey } from '../../../lib/core/store/sorted-index.ts';
import { changedLogError, type RowSource, readAgain } from './logged-rows.ts';
import { WriteBuffer } from './write-buffer.ts';

/** The offsets of a pointer's fields, which follow the number of its file. */
const OFFSET = 1;
const LENGTH = 7;
const CHECKSUM = 11;
const POINTER_BYTES = 15;

/** The first byte of an entry that contains the record itself instead of a pointer. */
const INLINE = Uint8Array.of(0xff);

export class LogIndex implements BufferLayer {
  private readonly buffer = new WriteBuffer();
  private readonly paths: string[] = [];
  private readonly pointer = Buffer.alloc(POINTER_BYTES);

  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array, source?: RowSource): void {
    const isInline = source === undefined || record.length < POINTER_BYTES;
    const entry = isInline ? Buffer.concat([INLINE, record]) : this.pointerTo(record, source);
    this.buffer.put(keyspaceId, key, entry);
  }

  endRow(): void {
    this.buffer.endRow();
  }

  /** Frees the index's memory immediately. */
  release(): void {
    this.buffer.release();
  }

  private pointerTo(record: Uint8Array, { path, offset }: RowSource): Uint8Array {
    const { pointer, paths } = this;
    if (!paths.includes(path)) paths.push(path);
    pointer[0] = paths.indexOf(path);
    pointer.writeUIntLE(offset + record.byteOffset, OFFSET, LENGTH - OFFSET);
    pointer.writeUInt32LE(record.length, LENGTH);
    pointer.writeUInt32LE(crc32(record), CHECKSUM);
    return pointer;
  }

  private recordOf(entry: Uint8Array): Uint8Array {
    if (entry[0] === INLINE[0]) return entry.subarray(1);
    const { pointer } = this;
    pointer.set(entry);
    const path = this.paths[pointer[0]!]!;
    const offset = pointer.readUIntLE(OFFSET, LENGTH - OFFSET);
    const record = readAgain({ path, offset }, Buffer.allocUnsafe(pointer.readUInt32LE(LENGTH)));
    if (crc32(record) !== pointer.readUInt32LE(CHECKSUM)) throw changedLogError(path);
    return new Uint8Array(record.buffer, record.byteOffset, record.length);
  }

  has(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    return this.buffer.sizeOf(keyspaceId, key) !== null;
  }

  /** Returns a key's record or removal marker, or `null` if the log has neither. */
  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    const entry = this.buffer.get(keyspaceId, key);
    return entry === null ? null : this.recordOf(entry);
  }

  getOutline(keyspaceId: KeyspaceId, key: RecordKey): OutlineEntry | null {
    const record = this.get(keyspaceId, key);
    if (record === null) return null;
    return record.length <= OWN_OUTLINE_BYTES_MAX ? { key, record } : outlineEntryOf(key, record);
  }

  get sorted(): SortedIndex {
    return this.buffer.sorted;
  }

  /** Lists the keys that the log writes or removes in a range, without reading their records. */
  keysIn(keyspaceIds: readonly KeyspaceId[], from: RecordKey, to: RecordKey | null): StoredKey[] {
    const range = { from, to, order: 'ascending', countMax: Number.POSITIVE_INFINITY } as const;
    const cursors = bufferCursors([this.buffer], keyspaceIds, range, 'record');
    return mergeCursors(cursors, range, (keyspaceId, { key }) => ({ keyspaceId, key }));
  }

  readEntry(entry: number, key: RecordKey, content: EntryContent): OutlineEntry {
    const keyspaceId = this.buffer.keyspaceAt(entry);
    if (content === 'outline') return this.getOutline(keyspaceId, key)!;
    return { key, record: this.get(keyspaceId, key)! };
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return this.buffer.nextPartition(space, after);
  }
}
