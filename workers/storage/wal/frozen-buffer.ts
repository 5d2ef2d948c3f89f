/**
 * A frozen write buffer (an immutable memtable) that is being flushed to the tables.
 * It accepts no more puts, and tracks how far the flush has come.
 *
 * Invariant: slices are in the order of the tables, so a flush touches each page only once.
 */
import { assert } from '../../../lib/core/base/assert.ts';
import { LARGE_VALUE_BYTES } from '../../../lib/core/base/padded-bytes.ts';
import type { LogRecord } from './log-file.ts';
import { freeBlock } from './memory-blocks.ts';
import type { WriteBuffer } from './write-buffer.ts';

/**
 * The maximum size of a batch of records that is flushed in one step, so that large records do not
 * make that step block the thread for longer.
 */
export const SLICE_BYTES_MAX = 1024 * 1024;

/** Flushing a record costs about as much as flushing this many further bytes. */
const RECORD_COST_BYTES = 256;

/** The memory for the records of a slice, which all stores of a thread reuse. */
let sliceMemory: ArrayBuffer | null = null;

function allocateInSlice(offset: number, size: number): Uint8Array {
  if (offset + size > SLICE_BYTES_MAX) return new Uint8Array(size);
  sliceMemory ??= new ArrayBuffer(SLICE_BYTES_MAX);
  return new Uint8Array(sliceMemory, offset, size);
}

export class FrozenBuffer {
  readonly buffer: WriteBuffer;
  /** The number of the last commit whose records are in the buffer. */
  readonly lastNumber: number;
  /** The number of records that have been flushed. */
  writtenCount = 0;
  private writtenBytes = 0;
  /** The position of the next record in the buffer's sorted index. */
  private position = 0;

  constructor(buffer: WriteBuffer, lastNumber: number) {
    this.buffer = buffer;
    this.lastNumber = lastNumber;
  }

  /** The size of the keys and records that have not been flushed yet. */
  get unwrittenBytes(): number {
    return this.buffer.bytes - this.writtenBytes;
  }

  /**
   * The progress of the flush, as a number of records of average size. Records are flushed in key
   * order, so a map with large values can make up most of the work in a small part of the count.
   */
  get weightedCount(): number {
    const { count, bytes } = this.buffer;
    if (count === 0) return 0;
    const work = this.writtenBytes + RECORD_COST_BYTES * this.writtenCount;
    return Math.round(work / (bytes / count + RECORD_COST_BYTES));
  }

  /**
   * Returns the next records to flush, at least one and at most `countMax`. It does not advance the
   * position, because their transaction may still fail. The records are valid until the thread takes
   * another slice, or until they are passed to {@link advance}.
   */
  slice(countMax: number): LogRecord[] {
    const slice: LogRecord[] = [];
    let bytes = 0;
    const allocate = (size: number) => allocateInSlice(bytes, size);
    const { buffer } = this;
    const { sorted } = buffer;
    for (let { position } = this; position < sorted.end; position = sorted.next(position)) {
      if (slice.length >= countMax || bytes >= SLICE_BYTES_MAX) break;
      const entry = sorted.entryAt(position);
      const record = buffer.recordAt(entry, allocate);
      slice.push({ keyspaceId: buffer.keyspaceAt(entry), key: buffer.keyAt(entry), record });
      bytes += record.length;
    }
    return slice;
  }

  /** Advances the flush position past a batch of records that has been written. */
  advance(slice: readonly LogRecord[]): void {
    assert(this.writtenCount + slice.length <= this.buffer.count, 'more written than held');
    this.writtenCount += slice.length;
    for (const { key, record } of slice) {
      this.writtenBytes += key.length + record.length;
      if (record.length >= LARGE_VALUE_BYTES && record.buffer !== sliceMemory) freeBlock(record);
      this.position = this.buffer.sorted.next(this.position);
    }
  }
}
