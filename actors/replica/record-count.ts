/**
 * Tracks the number and size of a node's records. The Merkle trees provide exact figures once they are
 * built, which takes a while after a crash, so the count is also saved in the store's metadata.
 *
 * Invariants:
 * 1. A saved count that is flagged as exact is correct. The first change afterward clears the flag.
 * 2. After a process crash, the saved count is off by at most {@link DRIFT_FRACTION} or
 *    {@link DRIFT_COUNT_MIN} records.
 * 3. While the node runs, the count is saved only together with changes to records, so it needs no
 *    commit of its own.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../lib/core/base/bytes.ts';
import {
  CORRUPT,
  type PartitionStore,
  type RecordSummary,
  type StoredRecord,
} from '../../lib/core/store/partition-store.ts';
import type { RangeTrees } from './range-trees.ts';

interface RecordCountOptions {
  readonly store: Pick<PartitionStore, 'notes' | 'nextPartition'>;
  readonly trees: Pick<RangeTrees, 'size' | 'completeCount'>;
  readonly partitionCount: number;
}

/** Gauges for the amount of data in a node's store. */
export interface RecordCounters {
  /**
   * The number of intact records in the node's store. It is an estimate while `uncountedCount` is
   * above 0.
   */
  readonly recordCount: number;
  /** The total size in bytes of the intact records in the node's store. */
  readonly recordBytes: number;
  /**
   * The number of partitions whose records this node still has to count again after a process
   * crash. `recordCount` and `recordBytes` are exact when this is 0, and estimates otherwise.
   */
  readonly uncountedCount: number;
}

const SIZE = 'size' as RecordKey;
const NODE = 0 as PartitionId;
/**
 * The count is saved again once it has changed by this fraction, and by at least this many records.
 */
const DRIFT_FRACTION = 1 / 50;
const DRIFT_COUNT_MIN = 10;

export class RecordCount {
  private readonly options: RecordCountOptions;
  private count = 0;
  private bytes = 0;
  private isExact: boolean;
  private isSavedExact = false;
  private savedCount = 0;

  constructor(options: RecordCountOptions) {
    this.options = options;
    const { store } = options;
    const saved = store.notes.get(NODE, SIZE);
    if (!(saved instanceof Uint8Array)) {
      this.isExact = store.nextPartition(null) === null;
      return;
    }
    const reader = new ByteReader(saved);
    this.isSavedExact = reader.uint8() === 1;
    this.isExact = this.isSavedExact;
    this.count = reader.varint();
    this.bytes = reader.varint();
    this.savedCount = this.count;
  }

  /** Updates the count. Call this in the turn that inserts, replaces or removes a record. */
  onChange(before: StoredRecord, after: Uint8Array | null, complete?: RecordSummary): void {
    let { count, bytes } = this;
    if (before instanceof Uint8Array) {
      count--;
      bytes -= complete?.size ?? before.length;
    } else if (before === CORRUPT) {
      // It is unknown whether the corrupt record was included in the count.
      this.isExact = false;
    }
    if (after !== null) {
      count++;
      bytes += after.length;
    }
    this.count = Math.max(0, count);
    this.bytes = Math.max(0, bytes);
    const drift = Math.abs(this.count - this.savedCount);
    const isFar = drift >= Math.max(DRIFT_COUNT_MIN, this.savedCount * DRIFT_FRACTION);
    if (this.isSavedExact || isFar) this.write(false);
  }

  get counters(): RecordCounters {
    const { trees, partitionCount } = this.options;
    const uncountedCount = partitionCount - trees.completeCount;
    if (uncountedCount === 0) {
      const { count, bytes } = trees.size;
      this.count = count;
      this.bytes = bytes;
      this.isExact = true;
    }
    return {
      recordCount: this.count,
      recordBytes: this.bytes,
      uncountedCount: this.isExact ? 0 : uncountedCount,
    };
  }

  /** Saves the count before the store is closed. No record may change afterward. */
  close(): void {
    const { uncountedCount } = this.counters;
    if (!this.isSavedExact) this.write(uncountedCount === 0);
  }

  /** Saves the count in the store's metadata. If the disk is full, the next change retries. */
  private write(isExact: boolean): void {
    const writer = new ByteWriter(32);
    writer.uint8(isExact ? 1 : 0);
    writer.varint(this.count);
    writer.varint(this.bytes);
    if (!this.options.store.notes.put(NODE, SIZE, writer.take())) return;
    this.isSavedExact = isExact;
    this.savedCount = this.count;
  }
}
