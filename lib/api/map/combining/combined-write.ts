/**
 * The decided changes that one write makes durable. It stores only the last value of each item, as a
 * transaction if there are several items, and then publishes every change.
 *
 * Invariants:
 *
 * 1. Either all of the changes take effect or none does.
 * 2. No outcome is reported before the write is on a majority. That includes reads, failed conditions
 *    and the errors of callbacks, because they depend on the values of earlier changes.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import type { ChangeWriter } from '../change-writer.ts';
import type { EntryChange, ItemIndexes } from '../index/item-indexes.ts';
import type { TimedSettings } from '../item-requests.ts';
import type { LatestWrites } from '../latest-writes.ts';
import type { SequenceNumbers } from '../sequence-numbers.ts';
import { all, type Steps } from '../steps.ts';
import type { WrittenItem } from '../watch/change-feed.ts';
import { CHANGE_BYTES } from '../watch/change-queue.ts';
import type { WaitingChange } from './waiting-change.ts';

export interface CombinedWriteOptions {
  readonly writer: ChangeWriter;
  readonly latest: LatestWrites;
  readonly indexes: ItemIndexes;
  readonly sequenceNumbers: SequenceNumbers;
  readonly watchBytesMax: number;
  /** Called before a write of several changes is sent, with the number of its items. */
  readonly onCombinedWrite?: ((itemCount: number) => void) | undefined;
}

export interface StagedWrite extends WrittenItem {
  /** The index entries before and after the write, or `null` if the map has no indexes. */
  readonly entryChange: EntryChange | null;
}

/** A change whose callback has run, but whose caller does not know the outcome yet. */
export interface DecidedChange {
  readonly change: WaitingChange;
  readonly writes: readonly StagedWrite[];
  /** The sequence number of each item after the change, or `null` if it failed with `error`. */
  readonly sequenceNumbers: readonly number[] | null;
  readonly error: unknown;
}

/** The limit on the total size of the values, which all stay in memory until they are published. */
export const COMBINED_BYTES_MAX = 4 * 1024 * 1024;

export class CombinedWrite {
  private readonly options: CombinedWriteOptions;
  private readonly changes: DecidedChange[] = [];
  private readonly items = new Map<RecordKey, { readonly first: StagedWrite; last: StagedWrite }>();
  private bytes = 0;

  constructor(options: CombinedWriteOptions) {
    this.options = options;
  }

  get isEmpty(): boolean {
    return this.changes.length === 0;
  }

  get keys(): Iterable<RecordKey> {
    return this.items.keys();
  }

  hasRoomFor(decided: DecidedChange): boolean {
    // A watch receives all changes at once, with their old values, and must have room for them.
    const bytesMax = Math.min(COMBINED_BYTES_MAX, this.options.watchBytesMax / 8);
    return this.isEmpty || this.bytes + bytesOf(decided) <= bytesMax;
  }

  /** Adds a change. If it writes nothing and saw only durable values, it is reported at once. */
  add(decided: DecidedChange): void {
    const { change, writes } = decided;
    if (writes.length === 0 && !change.request.keys.some((key) => this.items.has(key))) {
      report(decided);
      return;
    }
    this.changes.push(decided);
    this.bytes += bytesOf(decided);
    for (const staged of writes) {
      change.mayBeStored = true;
      const { recordKey } = staged.location;
      const item = this.items.get(recordKey);
      if (item === undefined) this.items.set(recordKey, { first: staged, last: staged });
      else item.last = staged;
    }
  }

  /** Extends the deadlines of the changes that have been added so far. */
  extendDeadlines(durationMs: number): void {
    for (const { change } of this.changes) change.endMs += durationMs;
  }

  /**
   * Stores the write, and reports the outcome of each change.
   *
   * @returns `superseded` if the item had a higher sequence number, which is possible if the record
   * of reserved numbers was lost. Nothing is reported then, and the changes must be decided again.
   */
  *commit(): Steps<'stored' | 'failed' | 'superseded'> {
    const { changes } = this;
    // The write continues until the last deadline, and no single caller can abort it.
    const { request, endMs } = changes.reduce((one, other) =>
      other.change.endMs > one.change.endMs ? other : one,
    ).change;
    // A write for several locations has none, so that a problem at one cannot fail the others.
    const own = request.settings.location;
    const isMixed = changes.some(({ change }) => change.request.settings.location !== own);
    const location = isMixed ? undefined : own;
    const settings = { ...request.settings, signal: null, endMs, location };
    if (changes.length > 1) this.options.onCombinedWrite?.(this.items.size);
    try {
      if (!(yield* this.store(settings))) return 'superseded';
    } catch (error) {
      for (const { change } of changes) change.rejectShared(error, settings.caller);
      return 'failed';
    }
    for (const decided of changes) report(decided);
    return 'stored';
  }

  /** Returns false if the write was superseded. */
  private *store(settings: TimedSettings): Steps<boolean> {
    const { writer, latest, sequenceNumbers } = this.options;
    const cleanups = yield* this.addEntries(settings);
    const published = this.changes.flatMap(({ writes }) => writes);
    const last = published.at(-1)!;
    const { sequenceNumber } = last.write;
    for (const key of this.keys) latest.forget(key);
    if (this.items.size > 1) {
      const writes = Array.from(this.items.values(), (item) => item.last);
      yield* writer.storeAtomically(sequenceNumber, writes, settings, published);
    } else {
      const newest = yield* writer.store(last, settings, published);
      if (newest > sequenceNumber) {
        sequenceNumbers.take(newest);
        return false;
      }
      latest.put(last.location.recordKey, last.write);
    }
    for (const remove of cleanups) remove();
    return true;
  }

  /**
   * Stores the index entries of each item's last value. Returns the functions that remove the
   * entries of the values that are stored now.
   */
  private addEntries(settings: TimedSettings): Steps<readonly (() => void)[]> {
    const added: Steps<() => void>[] = [];
    for (const { first, last } of this.items.values()) {
      if (last.entryChange === null) continue;
      const { map, entries } = last.entryChange;
      // Entries that were computed for other index definitions count as unknown.
      const oldEntries = first.entryChange?.map === map ? first.entryChange.oldEntries : null;
      const change = { map, entries, oldEntries };
      added.push(
        this.options.indexes.store(change, last.location, first.before, last.write, settings),
      );
    }
    return all(added);
  }
}

function report({ change, sequenceNumbers, error }: DecidedChange): void {
  if (sequenceNumbers === null) change.reject(error);
  else change.resolve(sequenceNumbers);
}

function bytesOf({ writes }: DecidedChange): number {
  return writes.reduce((sum, { write }) => sum + CHANGE_BYTES + (write.value?.length ?? 0), 0);
}
