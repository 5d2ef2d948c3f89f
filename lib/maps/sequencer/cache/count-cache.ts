/**
 * Remembers the counts of key ranges, and keeps them current with each commit. A repeated count
 * therefore needs no message, even if its rows do not fit in the row cache.
 *
 * Invariant: a stored count includes exactly the committed writes, at all times from `validFromMs` until
 * just before `validUntilMs`. It is dropped if a write's effect on it is unknown.
 */

import {
  END_KEY,
  indexPrefix,
  isIndexKey,
  MAP_START,
  mapPrefix,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { GROUP_SEPARATOR } from '../../../core/base/key.ts';
import { type Steps, Task, wait } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { ItemLocation, ItemValue } from '../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';
import type { Tally } from '../../contract/reads/count-slices.ts';
import {
  ABSENT_MS,
  type Commit,
  type PendingEntry,
  type WriteObserver,
  type WriteTracker,
  type WrittenItem,
} from '../tracking/write-tracker.ts';

export interface CachedCount extends KeyRange, Tally {
  /** The prefix under which writes find the count. */
  readonly prefix: string;
  /** An object that the owner replaces if the count may have become wrong. */
  readonly basis: object | null;
  /** True until the nodes have returned the count. */
  isMeasuring: boolean;
  /** The other counts of the range that wait for this measurement. */
  waiters?: (() => void)[];
}

/** A count of items that a clean shutdown passes to the next process. */
export interface SavedCount extends KeyRange, Omit<Tally, 'validUntilMs'> {}

interface CountCacheOptions {
  readonly tracker: WriteTracker;
  readonly time: { readonly wallMs: number };
  readonly bytesMax: number;
  /** Returns the expiry time of a key's value if it is cached. See `RowCache.expiryOf`. */
  readonly expiryOf: (key: RecordKey) => number | null;
}

/** The approximate memory of a count without its keys. */
const COUNT_BYTES = 320;
/** A write checks all counts that have its prefix, so their number is limited. */
const PREFIX_COUNT_MAX = 32;
const SAVED_COUNT_MAX = 64;

export class CountCache implements WriteObserver {
  readonly from = MAP_START as RecordKey;
  readonly to: RecordKey = END_KEY;
  usedBytes = 0;
  private readonly options: CountCacheOptions;
  /** The counts, from the least to the most recently used. */
  private readonly counts = new Set<CachedCount>();
  /** The counts by the prefix of their group or, if they span several groups, of their map or index. */
  private readonly byPrefix = new Map<string, CachedCount[]>();
  /** The cached expiry times of the values that pending writes replace without having read them. */
  private readonly replaced = new Map<RecordKey, number>();

  constructor(options: CountCacheOptions) {
    this.options = options;
  }

  /**
   * Returns the count of a range, or `null` if the nodes must count it.
   *
   * @param asOfMs The time as of which keys count as expired, if it is not the current one.
   */
  get(range: KeyRange, basis: object | null, asOfMs?: number): number | null {
    const { tracker, time } = this.options;
    tracker.checkLosses();
    const cached = this.find(range);
    if (cached === undefined || cached.isMeasuring) return null;
    if (cached.basis !== basis || !this.isValidAt(cached, time.wallMs)) {
      this.drop(cached);
      return null;
    }
    if (asOfMs !== undefined && !this.isValidAt(cached, asOfMs)) return null;
    this.counts.delete(cached);
    this.counts.add(cached);
    assert(cached.count >= 0, 'a cached count is negative');
    return cached.count;
  }

  /**
   * Call this before the nodes count a range. The caller must pass a result to {@link end}, which includes
   * exactly the writes that are committed now.
   */
  begin({ from, to }: KeyRange, basis: object | null, asOfMs?: number): CachedCount | null {
    const { tracker, time, bytesMax } = this.options;
    tracker.checkLosses();
    if (this.find({ from, to }) !== undefined) return null;
    const prefix = prefixOf({ from, to });
    const validity = { validFromMs: Math.floor(asOfMs ?? time.wallMs), validUntilMs: NO_EXPIRY };
    const cached = { from, to, prefix, basis, count: 0, ...validity, isMeasuring: true };
    const others = this.byPrefix.get(prefix) ?? [];
    this.byPrefix.set(prefix, [...others, cached]);
    this.counts.add(cached);
    this.usedBytes += bytesOf(cached);
    if (others.length >= PREFIX_COUNT_MAX) this.drop(others[0]!);
    for (const oldest of this.counts) {
      if (this.usedBytes <= bytesMax) break;
      this.drop(oldest);
    }
    return cached;
  }

  /** @param tally The result, or `null` if the count has failed. */
  end(cached: CachedCount, tally: Tally | null): void {
    if (tally === null) this.drop(cached);
    else {
      cached.count += tally.count;
      cached.validFromMs = Math.max(cached.validFromMs, tally.validFromMs);
      cached.validUntilMs = Math.min(cached.validUntilMs, tally.validUntilMs);
      cached.isMeasuring = false;
    }
    for (const resume of cached.waiters?.splice(0) ?? []) resume();
  }

  /** Returns the largest counts of items that do not expire. No write may be pending or start afterward. */
  save(): SavedCount[] {
    this.options.tracker.checkLosses();
    return [...this.counts]
      .filter((one) => one.basis === null && !one.isMeasuring && one.validUntilMs === NO_EXPIRY)
      .sort((one, other) => one.count - other.count)
      .slice(-SAVED_COUNT_MAX)
      .map(({ from, to, count, validFromMs }) => ({ from, to, count, validFromMs }));
  }

  /** Adopts the result of the previous process's {@link save}. Call this before the first write. */
  load(saved: readonly SavedCount[]): void {
    for (const one of saved) {
      const cached = this.begin(one, null, one.validFromMs);
      if (cached !== null) this.end(cached, { ...one, validUntilMs: NO_EXPIRY });
    }
  }

  /** Waits briefly if the nodes are counting a range, so that a burst of counts shares one result. */
  *awaitMeasurement(range: KeyRange, time: StepTiming, timeoutMs: number): Steps<void> {
    const cached = this.find(range);
    if (cached?.isMeasuring !== true) return;
    cached.waiters ??= [];
    yield* new Task(wait<void>((onDone) => cached.waiters!.push(onDone))).waitAtMost(
      time,
      timeoutMs / 2,
    );
  }

  private find(range: KeyRange): CachedCount | undefined {
    const counts = this.byPrefix.get(prefixOf(range));
    return counts?.find(({ from, to }) => from === range.from && to === range.to);
  }

  private isValidAt({ validFromMs, validUntilMs }: CachedCount, wallMs: number): boolean {
    if (this.options.tracker.mayBeCollected(validUntilMs)) return false;
    return validFromMs <= wallMs && wallMs < validUntilMs;
  }

  private drop(cached: CachedCount): void {
    if (!this.counts.delete(cached)) return;
    const others = this.byPrefix.get(cached.prefix)!.filter((other) => other !== cached);
    if (others.length > 0) this.byPrefix.set(cached.prefix, others);
    else this.byPrefix.delete(cached.prefix);
    this.usedBytes -= bytesOf(cached);
  }

  /** Returns the expiry time of the value that a write replaces on the nodes, or `null` if unknown. */
  private beforeMsOf({ location, before }: WrittenItem, commit: Commit): number | null {
    const { tracker, time } = this.options;
    const beforeMs = before === null ? this.replaced.get(location.recordKey) : expiryOf(before);
    if (beforeMs === undefined || tracker.hasOverlappedLoss(commit)) return null;
    return beforeMs > time.wallMs && tracker.mayBeCollected(beforeMs) ? null : beforeMs;
  }

  // ------------------------------------------------------------------------------------- Writes

  /** The row cache must be notified later, because it forgets the value that is being replaced. */
  onBegin({ recordKey }: ItemLocation, entry: PendingEntry | null): void {
    if (entry !== null || this.countsOf(recordKey).length === 0) return;
    const expiresMs = this.options.expiryOf(recordKey);
    if (expiresMs !== null) this.replaced.set(recordKey, expiresMs);
  }

  onCommit(commit: Commit): void {
    const { items, entries, isCertain } = commit;
    if (this.counts.size === 0 && this.replaced.size === 0) return;
    for (const written of items) {
      const { recordKey } = written.location;
      const beforeMs = isCertain ? this.beforeMsOf(written, commit) : null;
      this.apply(recordKey, beforeMs, expiryOf(written.write));
      this.replaced.delete(recordKey);
    }
    for (const { entry, beforeMs, afterMs } of entries)
      this.apply(entry.recordKey, isCertain ? beforeMs : null, afterMs);
  }

  /** A write also fails if its item has a newer one, which the sequencer did not know. */
  onAbort({ items }: Commit): void {
    for (const { location } of items) {
      this.apply(location.recordKey, null, ABSENT_MS);
      this.replaced.delete(location.recordKey);
    }
  }

  onShown({ items, entries }: Commit): void {
    for (const { location } of items) this.apply(location.recordKey, null, ABSENT_MS);
    for (const { entry } of entries) this.apply(entry.recordKey, null, ABSENT_MS);
  }

  private apply(key: RecordKey, beforeMs: number | null, afterMs: number): void {
    for (const cached of this.countsOf(key)) {
      const { wallMs } = this.options.time;
      if (beforeMs === null || !this.isValidAt(cached, wallMs)) {
        this.drop(cached);
        continue;
      }
      cached.count += Number(afterMs > wallMs) - Number(beforeMs > wallMs);
      // Before a value that has already expired did so, it would have been counted.
      if (afterMs <= wallMs) cached.validFromMs = Math.max(cached.validFromMs, afterMs);
      if (afterMs > wallMs) cached.validUntilMs = Math.min(cached.validUntilMs, afterMs);
    }
  }

  private countsOf(key: RecordKey): readonly CachedCount[] {
    if (this.counts.size === 0) return NO_COUNTS;
    const start = startOf(key);
    const wide = this.byPrefix.get(start) ?? NO_COUNTS;
    const group = groupOf(key, start);
    const narrow = (group !== null && this.byPrefix.get(group)) || NO_COUNTS;
    if (wide.length + narrow.length === 0) return NO_COUNTS;
    return [...wide, ...narrow].filter((cached) => isInRange(cached, key));
  }

  onLoss(): void {
    this.counts.clear();
    this.byPrefix.clear();
    this.replaced.clear();
    this.usedBytes = 0;
  }
}

const NO_COUNTS: readonly CachedCount[] = [];

function expiryOf({ value, expiresMs }: ItemValue): number {
  return value === null ? ABSENT_MS : expiresMs;
}

/** Returns the prefix of a key's map or index. */
function startOf(key: RecordKey): string {
  const { name } = splitRecordKey(key);
  return key.slice(0, (isIndexKey(key) ? indexPrefix(name, 0) : mapPrefix(name)).length);
}

/** Returns the prefix of a key's group or first indexed value, up to the first byte of the separator. */
function groupOf(key: RecordKey, start: string): string | null {
  const end = key.indexOf(GROUP_SEPARATOR, start.length);
  return end < 0 ? null : key.slice(0, end + 1);
}

function prefixOf({ from, to }: KeyRange): string {
  const start = startOf(from);
  const group = groupOf(from, start);
  // The keys of a group end where the last byte of its separator is increased.
  return group !== null && to <= `${group}\x02` ? group : start;
}

function bytesOf({ from, to, prefix }: CachedCount): number {
  return COUNT_BYTES + from.length + to.length + prefix.length;
}
