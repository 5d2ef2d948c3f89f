/**
 * The values that writes have replaced while snapshots are open. Nodes keep no history, so a snapshot
 * reads their current state, and undoes the writes that were not committed when it was opened.
 *
 * The log is a linked list that only the snapshots refer to. Each one copies the first record of every
 * key when it is used, so the garbage collector frees what all of them have passed.
 *
 * Invariant: a write is in the log before it is sent. A reader that checks the log after its read from the
 * nodes therefore finds every write that it may have seen.
 */

import { END_KEY, isIndexKey, MAP_START, type RecordKey } from '../../core/base/address.ts';
import type { ItemLocation, ItemWrite } from '../../map-contract/format/item.ts';
import { shownStateOf } from '../tracking/pending-commits.ts';
import type {
  Commit,
  PendingEntry,
  WriteObserver,
  WriteTracker,
  WrittenItem,
} from '../tracking/write-tracker.ts';
import { STATE_BYTES } from './commit-follower.ts';

export interface UndoRecord {
  readonly location: ItemLocation;
  /** The replaced write, or `null` if it is unknown or the key belongs to an index entry. */
  readonly before: ItemWrite | null;
  /** The definitions of the indexes that the write of an item maintains. */
  readonly indexes: object | null;
  /** The number of snapshots that have copied this record. */
  holderCount: number;
}

/** A link is separate from its record, so that a copied record does not keep the later ones in memory. */
export interface UndoLink {
  readonly record: UndoRecord | null;
  next: UndoLink | null;
}

/** An open snapshot. */
export interface UndoReader {
  /** Copies the new records. */
  catchUp(): void;
  onOutOfMemory(): void;
}

export class UndoLog implements WriteObserver {
  readonly from = MAP_START as RecordKey;
  readonly to: RecordKey = END_KEY;
  readonly oldValues = 'wanted';
  last: UndoLink = { record: null, next: null };
  /** The memory of the records and read sets that the snapshots hold. */
  heldBytes = 0;
  readonly indexesOf: (key: RecordKey) => object | null;
  private readonly tracker: WriteTracker;
  private readonly bytesMax: number;
  /** The open snapshots, from the oldest to the newest. */
  private readonly readers = new Set<UndoReader>();
  /** The size of the records that were added since the snapshots last had to catch up. */
  private addedBytes = 0;

  constructor(tracker: WriteTracker, bytesMax: number, indexesOf: UndoLog['indexesOf']) {
    this.indexesOf = indexesOf;
    this.tracker = tracker;
    this.bytesMax = bytesMax;
  }

  add(reader: UndoReader): void {
    if (this.readers.add(reader).size === 1) this.tracker.add(this);
  }

  remove(reader: UndoReader): void {
    if (!this.readers.delete(reader) || this.readers.size > 0) return;
    this.tracker.remove(this);
    this.last = { record: null, next: null };
  }

  /** Returns records for the writes that are pending now, which a new snapshot must undo too. */
  pendingRecords(): UndoRecord[] {
    const records: UndoRecord[] = [];
    for (const commit of this.tracker.pendingCommits) {
      for (const written of commit.items)
        records.push(this.recordOf(written.location, shownStateOf(commit, written)));
      for (const { entry } of commit.entries) records.push(this.recordOf(entry, null));
    }
    return records;
  }

  onBegin(
    location: ItemLocation,
    entry: PendingEntry | null,
    _: Commit,
    written: WrittenItem | null,
  ): void {
    // The repair of an entry does not change which entries its item has.
    if (entry?.state === 'failed') return;
    const record = this.recordOf(location, written?.before ?? null);
    this.last.next = { record, next: null };
    this.last = this.last.next;
    this.addedBytes += bytesOf(record);
    if (this.addedBytes < this.bytesMax / 8) return;
    this.addedBytes = 0;
    for (const reader of this.readers) reader.catchUp();
    this.enforceLimit();
  }

  private recordOf(location: ItemLocation, before: ItemWrite | null): UndoRecord {
    const { recordKey } = location;
    const indexes = isIndexKey(recordKey) ? null : this.indexesOf(recordKey);
    return { location, before, indexes, holderCount: 0 };
  }

  hold(record: UndoRecord): void {
    if (record.holderCount++ === 0) this.heldBytes += bytesOf(record);
  }

  release(record: UndoRecord): void {
    if (--record.holderCount === 0) this.heldBytes -= bytesOf(record);
  }

  /** Ends the oldest snapshots while they hold too much together. */
  enforceLimit(): void {
    for (const reader of this.readers) {
      if (this.heldBytes <= this.bytesMax) return;
      reader.onOutOfMemory();
    }
  }
}

function bytesOf({ location, before }: UndoRecord): number {
  return STATE_BYTES + location.recordKey.length + (before?.value?.length ?? 0);
}
