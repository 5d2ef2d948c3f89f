/**
 * The leased locks with which a transaction that has conflicted runs again. Retries queue here for the
 * keys that they write and the ranges on which they conflicted, so that each of them succeeds in turn
 * instead of all racing again.
 *
 * Validation alone makes transactions correct. A reservation only keeps other writes away. The commit of another
 * transaction fails as a conflict. An ordinary write waits for the holders of its keys before it locks them. Its
 * index entries are known only under those locks, so it waits for their holders there, for a limited time.
 * A holder that stays idle loses its reservation (`hot-keys.ts`), but can still commit if it passes validation.
 *
 * Invariants:
 *
 * 1. A holder gets all of its ranges at once, and waits only for earlier requests, so holders cannot deadlock.
 * 2. Requests for the same key or range are granted in order, and waiting writes go ahead between two holders.
 * 3. Ordinary writes of a key pass in the order of their calls, even if only the earlier one needs a reserved key.
 */
import { isIndexKey, keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { KeyQueue } from '../../../core/base/key-queue.ts';
import { type Steps, Task, wait } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { type KeyRange, mapRangeOf } from '../../contract/format/key-ranges.ts';
import { RangeSet } from '../../contract/format/range-set.ts';
import type { TimedSettings } from '../requests/item-requests.ts';
import { RangeIndex } from '../tracking/range-index.ts';

export class Reservation {
  readonly name: string;
  readonly ranges: RangeSet;
  /** True once the holder needs a lock, which a write that waits for it may have. */
  isYielding = false;
  /** The writes that wait under their locks. */
  readonly parked: (() => void)[] = [];
  /** The later requests whose ranges overlap these without being the same. */
  readonly followers: (() => void)[] = [];
  readonly released: AbortController = new AbortController();

  constructor(name: string, ranges: RangeSet) {
    this.name = name;
    this.ranges = ranges;
  }

  get lockNames(): string[] {
    return [...new Set([...this.ranges.keys, ...this.ranges.wide.map(lockNameOf)])];
  }

  yieldToWrites(): void {
    this.isYielding = true;
    for (const resume of this.parked.splice(0)) resume();
  }
}

/** A change that has passed the reservations, and is checking its unique values. */
export interface Passage {
  readonly keys: readonly RecordKey[];
  readonly waiters: (() => void)[];
}

export class Reservations {
  private readonly time: StepTiming;
  /** Orders the requests for the same keys and ranges, together with the turns at hot keys (`hot-keys.ts`). */
  readonly requests: KeyQueue;
  /** The requests that have left that queue, including the holders. */
  private readonly admitted = new Set<Reservation>();
  private readonly admittedByKey = new RangeIndex<Reservation>();
  /** Has a lock for each holder, and for each key of the ordinary writes that wait for one. */
  private readonly holders: KeyQueue;
  private readonly passages = new Set<Passage>();

  constructor(time: StepTiming) {
    this.time = time;
    this.requests = new KeyQueue({ time, waitingCountMax: Number.POSITIVE_INFINITY });
    this.holders = new KeyQueue({ time });
  }

  get isEmpty(): boolean {
    return this.holders.isIdle;
  }

  /** Waits until a reservation is granted or released. The caller must {@link release} it in any case. */
  *acquire(reservation: Reservation): Steps<void> {
    const {
      ranges,
      lockNames,
      released: { signal },
    } = reservation;
    const isAdmitted = yield* wait<boolean>((onDone) =>
      this.requests.acquire(
        lockNames,
        { operation: 'transaction', signal },
        () => onDone(true),
        () => onDone(false),
      ),
    );
    if (!isAdmitted) return;
    if (signal.aborted) return this.requests.release(lockNames);
    const earlier = this.admittedByKey.overlapping(ranges);
    this.admitted.add(reservation);
    this.admittedByKey.add(reservation);
    for (const other of earlier)
      if (this.admitted.has(other)) yield* wait<void>((onDone) => other.followers.push(onDone));
    if (signal.aborted) return;
    this.holders.tryAcquire([reservation.name]);
    const maps = new RangeSet(
      ranges.wide.filter(({ from }) => isIndexKey(from)).map(({ from }) => mapRangeOf(from)),
    );
    for (const passage of maps.size === 0 ? [] : [...this.passages]) {
      if (this.passages.has(passage) && passage.keys.some((key) => maps.has(key)))
        yield* wait<void>((onDone) => passage.waiters.push(onDone));
    }
  }

  release(reservation: Reservation): void {
    reservation.released.abort(null);
    if (!this.admitted.delete(reservation)) return;
    this.admittedByKey.delete(reservation);
    reservation.yieldToWrites();
    if (this.holders.isLocked(reservation.name)) this.holders.release([reservation.name]);
    for (const resume of reservation.followers) resume();
    this.requests.release(reservation.lockNames);
  }

  holdersOf(keys: readonly RecordKey[]): Reservation[] {
    return [...this.admittedByKey.ownersOf(keys)].filter(({ name }) => this.holders.isLocked(name));
  }

  /**
   * Waits until the current holders of some keys have ended, and the earlier writes of those keys have passed.
   * The next write continues only when the caller has suspended again, so the caller queues for its locks first.
   *
   * @throws {RingletError} Always definite.
   */
  *pass(
    keys: readonly RecordKey[],
    { caller: operation, endMs, signal }: TimedSettings,
  ): Steps<void> {
    const { holders } = this;
    const caller = { operation, endMs, signal };
    const lock = (names: readonly string[]): Steps<void> =>
      wait((begin, reject) => holders.acquire(names, caller, begin, reject));
    const current = this.holdersOf(keys);
    yield* lock(keys);
    try {
      for (const { name } of current) {
        yield* lock([name]);
        holders.release([name]);
      }
    } finally {
      holders.release(keys);
    }
  }

  /** Works like {@link pass} for the entries of locked items, but goes ahead after half of the remaining time. */
  *passEntries(
    entries: readonly RecordKey[],
    lockedKeys: readonly RecordKey[],
    { endMs }: TimedSettings,
  ): Steps<void> {
    const { time } = this;
    const lastMs = (time.nowMs + endMs) / 2;
    for (const holder of this.holdersOf(entries)) {
      // A holder waits for the locks of its reserved items before it starts.
      if (holder.isYielding || lockedKeys.some((key) => holder.ranges.has(key))) continue;
      yield* new Task(wait<void>((onDone) => holder.parked.push(onDone))).waitAtMost(
        time,
        Math.max(0, lastMs - time.nowMs),
      );
    }
  }

  /** Makes the next holders of index ranges wait for a change. The caller must call {@link endPassage}. */
  beginPassage(keys: readonly RecordKey[]): Passage {
    const passage = { keys, waiters: [] };
    this.passages.add(passage);
    return passage;
  }

  endPassage(passage: Passage): void {
    this.passages.delete(passage);
    for (const resume of passage.waiters) resume();
  }
}

/**
 * A listing with a limit ends at a key that changes with each write, as when transactions take the first free seat. The
 * name of a range therefore has only the bound at which such a listing starts. Ranges with the same name overlap.
 */
export function lockNameOf({ from, to }: KeyRange): string {
  if (to === keyAfter(from)) return from;
  return to === keyAfter(to.slice(0, -1)) ? `from ${from}` : `to ${to}`;
}
