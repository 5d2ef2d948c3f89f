/**
 * Detects stale reads and lost writes. It stamps each value that a benchmark writes with a write
 * number, and compares the stamps that come back with the history of each record.
 *
 * Invariants:
 * 1. A linearizable store has neither stale reads nor lost writes.
 * 2. Memory is bounded. A record whose history was dropped is not checked until its next write.
 */
import { randomInt } from 'node:crypto';
import { RecordHistory } from './record-history.ts';

/**
 * The size of a stamp, which replaces the last bytes of a value. It has a 32-bit ID of the run, to
 * recognize values from earlier runs, and a 64-bit write number.
 */
const STAMP_BYTES = 12;

/** The maximum number of keys that a report names. The rest are only counted. */
const KEY_COUNT_MAX = 10;

/** The number of records with a history, in addition to those that a loss check has to cover. */
const HISTORY_COUNT = 100_000;

/** The number of latest writes for which the exact time of their replacement is known. */
const RECENT_WRITE_COUNT = 2 ** 20;

/** A stored record with all of its values. Only a versioned bucket can have more than one. */
export type StoredRecord = readonly [key: string, values: readonly Uint8Array[]];

export interface LossReport {
  readonly acknowledgedWrites: number;
  /** The number of records with an acknowledged write, including those that `--no-load` found. */
  readonly checkedRecords: number;
  /** The number of records whose latest acknowledged write is lost. */
  readonly lostWrites: number;
  /** The number of those records that have no value. The others have an older value. */
  readonly missingRecords: number;
  /** The first few keys that have lost a write. */
  readonly lostKeys: readonly string[];
  /** False if the run inserted so many records that the oldest inserts were not checked. */
  readonly isComplete: boolean;
}

export class WriteTracker {
  private readonly runId = randomInt(2 ** 32);
  private readonly histories = new Map<string, RecordHistory>();
  /** The number of histories at the start of the map that are never dropped. */
  private keptCount: number;
  private readonly otherCountMax: number;
  /** The position of the oldest history, or `null` if none has been dropped yet. */
  private oldest: Iterator<[string, RecordHistory]> | null = null;
  /** The number of the latest failed write among the dropped histories. */
  private droppedFailure = 0;
  /** True if a dropped history had a delete. With a failed write among them, it may still be applied. */
  private hasDroppedDelete = false;
  /** A ring buffer, indexed by write number, of the times at which writes were superseded. */
  private readonly supersededMs = new Float64Array(RECENT_WRITE_COUNT);
  private writeCount = 0;
  private acknowledgedCount = 0;

  /** @param keptCount The number of loaded records that a loss check has to cover. */
  constructor(keptCount = 0, otherCountMax = HISTORY_COUNT) {
    this.keptCount = keptCount;
    this.otherCountMax = otherCountMax;
  }

  /** Requires the records of an earlier run to survive too. Call it before the first write. */
  async expect(records: AsyncIterable<StoredRecord>): Promise<void> {
    for await (const [key, values] of records) {
      if (values.length === 0) continue;
      this.keptCount = Math.max(this.keptCount, this.histories.size + 1);
      this.historyOf(key).expectValue();
    }
  }

  /** Stamps a value, passes it to `store`, and records whether the write was acknowledged. */
  write<T>(key: string, value: Uint8Array, store: (stamped: Uint8Array) => Promise<T>): Promise<T> {
    return this.track(key, false, (write) => store(this.stamp(value, write)));
  }

  /** Runs a delete, and records whether it was acknowledged. */
  delete<T>(key: string, store: () => Promise<T>): Promise<T> {
    return this.track(key, true, store);
  }

  /** Returns true if a delete of the record has started. It may also be true if its history was dropped. */
  hasDeleted(key: string): boolean {
    return this.hasDroppedDelete || (this.histories.get(key)?.deletedUntilMs ?? null) !== null;
  }

  /** The keys of the records that the loss check covers. */
  get keys(): Iterable<string> {
    return this.histories.keys();
  }

  private async track<T>(
    key: string,
    isDelete: boolean,
    store: (write: number) => Promise<T>,
  ): Promise<T> {
    const history = this.historyOf(key);
    const write = ++this.writeCount;
    history.start(write, isDelete);
    this.supersededMs[write % RECENT_WRITE_COUNT] = Number.POSITIVE_INFINITY;
    try {
      const result = await store(write);
      const nowMs = performance.now();
      for (const { write: old } of history.acknowledge(write, nowMs)) {
        if (this.isRecent(old)) this.supersededMs[old % RECENT_WRITE_COUNT] = nowMs;
      }
      this.acknowledgedCount += 1;
      return result;
    } catch (error) {
      history.fail(write);
      throw error;
    }
  }

  /**
   * Returns how long before the start of a read all of its values had been superseded, or
   * `undefined` if the read is not stale.
   */
  stalenessOf(key: string, values: readonly Uint8Array[], startMs: number): number | undefined {
    const history = this.histories.get(key);
    if (history === undefined) return undefined;
    let sinceMs = history.firstAcknowledgedMs;
    if (values.length === 0) sinceMs = Math.max(sinceMs, this.deletedUntilMsOf(history));
    for (const value of values) {
      sinceMs = Math.max(sinceMs, this.supersededMsOf(this.numberOf(value), history));
    }
    return sinceMs < startMs ? startMs - sinceMs : undefined;
  }

  /**
   * Compares the stored records with the acknowledged writes. No write may be in flight.
   * @param records All records of the store, in any order.
   * @param keepsSiblings True for a versioned bucket, in which a value survives a delete that has not read it.
   */
  async check(records: AsyncIterable<StoredRecord>, keepsSiblings = false): Promise<LossReport> {
    const unseen = new Map([...this.histories].filter(([, history]) => history.isAcknowledged));
    const checkedRecords = unseen.size;
    const stale: string[] = [];
    for await (const [key, values] of records) {
      const history = unseen.get(key);
      if (history === undefined || values.length === 0) continue;
      unseen.delete(key);
      if (keepsSiblings && this.mayBeDeleted(history)) continue;
      const found = values.map((value) => this.numberOf(value));
      if (found.some((write) => this.mayHaveFailed(write, history))) continue;
      if (history.hasLostWrite(found)) stale.push(key);
    }
    for (const [key, history] of unseen) if (this.mayBeDeleted(history)) unseen.delete(key);
    return {
      acknowledgedWrites: this.acknowledgedCount,
      checkedRecords,
      lostWrites: unseen.size + stale.length,
      missingRecords: unseen.size,
      lostKeys: [...unseen.keys(), ...stale].slice(0, KEY_COUNT_MAX),
      isComplete: this.oldest === null,
    };
  }

  /** Returns a time by which a write was certainly superseded, or infinity. */
  private supersededMsOf(write: number, history: RecordHistory): number {
    if (this.mayHaveFailed(write, history)) return Number.POSITIVE_INFINITY;
    if (write < history.firstWrite) return history.firstAcknowledgedMs;
    if (this.isRecent(write)) return this.supersededMs[write % RECENT_WRITE_COUNT]!;
    return history.mayWin(write) ? Number.POSITIVE_INFINITY : history.lastAcknowledgedMs;
  }

  /** Returns a time by which the absence of a record was certainly superseded, or infinity. */
  private deletedUntilMsOf(history: RecordHistory): number {
    if (this.hasDroppedDelete && this.droppedFailure > 0) return Number.POSITIVE_INFINITY;
    return history.deletedUntilMs ?? 0;
  }

  private mayBeDeleted(history: RecordHistory): boolean {
    return this.deletedUntilMsOf(history) === Number.POSITIVE_INFINITY;
  }

  private isRecent(write: number): boolean {
    return write > Math.max(0, this.writeCount - RECENT_WRITE_COUNT);
  }

  /** True if the write may be a failed one from a dropped history, which can win at any time. */
  private mayHaveFailed(write: number, { firstWrite }: RecordHistory): boolean {
    return write > 0 && write < firstWrite && write <= this.droppedFailure;
  }

  private historyOf(key: string): RecordHistory {
    let history = this.histories.get(key);
    if (history === undefined) {
      history = new RecordHistory(this.writeCount + 1);
      if (this.histories.size >= this.keptCount + this.otherCountMax) this.dropOldest();
      this.histories.set(key, history);
    }
    return history;
  }

  /** Drops the oldest history that has no write in flight. */
  private dropOldest(): void {
    // The iterator is kept, because a new one would have to skip all deleted entries.
    if (this.oldest === null) {
      this.oldest = this.histories.entries();
      for (let count = 0; count < this.keptCount; count++) this.oldest.next();
    }
    for (let left = this.histories.size - this.keptCount; left > 0; left--) {
      const [key, history] = this.oldest.next().value as [string, RecordHistory];
      this.histories.delete(key);
      if (history.inFlightCount === 0) {
        this.droppedFailure = Math.max(this.droppedFailure, history.lastFailedWrite);
        this.hasDroppedDelete ||= history.deletedUntilMs !== null;
        return;
      }
      this.histories.set(key, history);
    }
  }

  /** Returns a stamped copy of a value, because the workload shares its values between operations. */
  private stamp(value: Uint8Array, write: number): Uint8Array {
    const stamped = new Uint8Array(Math.max(value.length, STAMP_BYTES));
    stamped.set(value);
    const stamp = stampOf(stamped);
    stamp.setUint32(0, this.runId);
    stamp.setFloat64(4, write);
    return stamped;
  }

  /** Returns the write number of a value, or 0 if this run did not write it. */
  private numberOf(value: Uint8Array): number {
    if (value.length < STAMP_BYTES) return 0;
    const stamp = stampOf(value);
    return stamp.getUint32(0) === this.runId ? stamp.getFloat64(4) : 0;
  }
}

function stampOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset + length - STAMP_BYTES, STAMP_BYTES);
}
