/**
 * The position of the scrub's pass over a node's records. It is saved in the store's metadata, so
 * that the pass continues after a restart. If the saved position is old or corrupt, some records
 * are only read sooner than necessary.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter, equalBytes } from '../../lib/core/base/bytes.ts';
import type { PartitionKey, RecordSpace } from '../../lib/core/store/partition-store.ts';

const CURSOR = 'scrub' as RecordKey;
const NODE = 0 as PartitionId;
/** The maximum number of corrupt records that the cursor lists. */
const FOUND_COUNT_MAX = 1024;

const IS_URGENT = 1;
/** Without this flag, the position is within one partition, so the pass must start again. */
const IS_IN_KEY_ORDER = 2;
const IS_AT_END = 4;

export class ScrubCursor {
  private readonly notes: RecordSpace;
  private saved: Uint8Array | null = null;
  /** The key through which all partitions have been read. */
  after: RecordKey | null = null;
  /** True once the pass has read all records. */
  isAtEnd = false;
  /** The amount of data that the pass has read. A fraction would be wrong once the store has grown. */
  readBytes = 0;
  /** True if this pass runs at full speed, because the store is likely to be corrupt. */
  isUrgent = false;
  /** Roughly when the last pass ended or the first one began, as Unix time in milliseconds. */
  checkedMs: number | null = null;
  /** The corrupt records that the pass has found, and that the Merkle trees may still include. */
  found: PartitionKey[] = [];
  /** True if a restart would continue a pass, so the end of that pass must be saved too. */
  isPassSaved = false;

  constructor(notes: RecordSpace) {
    this.notes = notes;
    const saved = notes.get(NODE, CURSOR);
    if (!(saved instanceof Uint8Array)) return;
    this.saved = saved.slice();
    const reader = new ByteReader(saved);
    this.checkedMs = reader.float64();
    const flags = reader.uint8();
    this.isUrgent = (flags & IS_URGENT) !== 0;
    this.isAtEnd = (flags & IS_AT_END) !== 0;
    this.readBytes = reader.varint();
    this.after = (reader.binaryString() as RecordKey) || null;
    for (let left = reader.varint(); left > 0; left--) {
      const partition = reader.varint() as PartitionId;
      this.found.push({ partition, key: reader.binaryString() as RecordKey });
    }
    if ((flags & IS_IN_KEY_ORDER) === 0) this.rewind();
    this.isPassSaved = this.isInPass;
  }

  private get isInPass(): boolean {
    return this.isUrgent || this.isAtEnd || this.after !== null;
  }

  rewind(): void {
    this.after = null;
    this.isAtEnd = false;
    this.readBytes = 0;
  }

  addFound({ partition, key }: PartitionKey): void {
    if (this.found.length < FOUND_COUNT_MAX) this.found.push({ partition, key });
  }

  /** Saves the cursor if it has changed. If the disk is full, the next call retries. */
  save(): void {
    if (this.checkedMs === null) return;
    const writer = new ByteWriter(64);
    writer.float64(this.checkedMs);
    writer.uint8(
      IS_IN_KEY_ORDER | (this.isUrgent ? IS_URGENT : 0) | (this.isAtEnd ? IS_AT_END : 0),
    );
    writer.varint(this.readBytes);
    writer.binaryString(this.after ?? '');
    writer.varint(this.found.length);
    for (const { partition, key } of this.found) {
      writer.varint(partition);
      writer.binaryString(key);
    }
    const bytes = writer.take();
    if (this.saved !== null && equalBytes(this.saved, bytes)) return;
    if (!this.notes.put(NODE, CURSOR, bytes)) return;
    this.saved = bytes;
    this.isPassSaved = this.isInPass;
  }
}
