/**
 * The leased locks for which contending transactions queue, so that they succeed one after the other instead of all
 * racing again. A retry reserves the keys that it writes and the ranges on which it has conflicted before it starts.
 * The first retry *shares* the keys that it has only read with other such readers, so that those run concurrently.
 * A first attempt makes one *optional* reservation, when it first reads a hot key or range (`hot-keys.ts`). That
 * delays only other transactions, which go on without it if the wait takes too long, or if the holder is idle.
 *
 * Validation alone makes transactions correct. A retry's reservation only keeps other writes away. The commit of another
 * transaction fails as a conflict. An ordinary write waits for the holders of its keys before it locks them. Its
 * index entries are known only under those locks, so it waits for their holders there, for a limited time.
 * A holder that stays idle loses its reservation, but can still commit if it passes validation.
 *
 * A read that follows a waiting write waits too. The holder may be awaiting that read, for example through a batching
 * loader, and would then lose every attempt. So before an idle holder loses its reservation, such reads overtake the
 * writes, and the holder gets as much time again.
 *
 * A holder is *idle* if it makes no call through `tx` for a twentieth of `requestTimeoutMs` plus
 * twice the duration of its previous attempt.
 *
 * Invariants:
 *
 * 1. A holder gets all of its ranges at once, and waits only for earlier requests, so holders cannot deadlock.
 * 2. Requests for the same key or range are granted in order, and waiting writes go ahead between two holders.
 * 3. Ordinary writes of a key pass in the order of their calls, even if only the earlier one needs a reserved key.
 *
 * If retries reserved nothing, slow callbacks on one key would take 1.6 times as long (ablation `reservations`).
 */

import type { CallOrigin } from '../../../client/call-origin.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { isIndexKey, keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { Alarm } from '../../../core/base/alarm.ts';
import { assert } from '../../../core/base/assert.ts';
import { callName } from '../../../core/base/check.ts';
import { KeyQueue } from '../../../core/base/key-queue.ts';
import { type Steps, Task, wait } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { checkAborted } from '../../../core/errors.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import { type KeyRange, mapRangeOf } from '../../contract/format/key-ranges.ts';
import { RangeSet } from '../../contract/format/range-set.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import { RangeIndex } from '../tracking/range-index.ts';
import { ClientLines, type Contender } from './client-lines.ts';
import { HotKeys } from './hot-keys.ts';

/** The interval at which idle holders are looked for. Counting the checks omits the time in which this thread was blocked. */
const CHECK_MS = 10;
/** No optional reservation is held or awaited while its holder is idle for longer than this. */
const OPTIONAL_IDLE_MS = 30;
/** The number of holders that a retry with several shared keys waits for, because writes wait for them. */
const FOLLOWED_COUNT_MAX = 2;

export class Reservation implements Contender {
  readonly name: string;
  readonly ranges: RangeSet;
  readonly lockNames: readonly string[];
  /** The keys that the holder only reads. */
  readonly sharedKeys: readonly RecordKey[];
  /** Its ranges without those keys. */
  readonly exclusive: RangeSet;
  /** The locks that it keeps once it has left the queue. */
  readonly exclusiveNames: readonly string[];
  readonly isOptional: boolean;
  /** True once the holder needs a lock, which a write that waits for it may have. */
  isYielding = false;
  /** The number of the holder's calls that are running, and the time for which it has made none. */
  private callCount = 0;
  private idleMs = 0;
  /** The writes that wait under their locks. */
  readonly parked: (() => void)[] = [];
  /** The functions that let the waiting reads overtake. It is `null` once reads may do so. */
  reads: Set<() => void> | null = new Set();
  /** The requests that wait for it outside the queue, because their ranges are shared or only overlap these. */
  readonly overlapping: (() => void)[] = [];
  isReleased = false;
  /** Ends the wait of a request that is released before it has been granted. */
  cancel: (() => void) | null = null;
  leave: (() => void) | null = null;
  /** True once the holder's commit is staged. It then stays in its client's line until its session ends. */
  isCommitting = false;

  constructor(
    name: string,
    ranges: RangeSet,
    isOptional: boolean,
    shared: readonly KeyRange[] = [],
  ) {
    this.name = name;
    this.ranges = ranges;
    this.lockNames = lockNamesOf(ranges);
    // The list can come from another process, and each of these locks is released exactly once.
    const requested = shared.length === 0 ? [] : [...new RangeSet(shared).keys];
    this.sharedKeys = requested.filter((key) => ranges.keys.has(key));
    const isExclusive = this.sharedKeys.length === 0;
    this.exclusive = isExclusive ? ranges : ranges.without(this.sharedKeys);
    this.exclusiveNames = isExclusive ? this.lockNames : lockNamesOf(this.exclusive);
    this.isOptional = isOptional;
  }

  /** Shows that the holder is not idle, until the returned function is called. */
  beginCall(): () => void {
    this.callCount++;
    this.idleMs = 0;
    return () => void this.callCount--;
  }

  /** Records that some time has passed, and returns how long the holder has been idle. */
  tick(elapsedMs: number): number {
    if (this.callCount === 0) this.idleMs += elapsedMs;
    return this.idleMs;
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
  private readonly probe: Probe | undefined;
  /** Orders the requests for the same keys and ranges. */
  private readonly requests: KeyQueue;
  /** The requests that have left that queue, including the holders. */
  private readonly admitted = new Set<Reservation>();
  private readonly admittedByKey = new RangeIndex<Reservation>();
  /** Has a lock for each holder, and for each key of the ordinary writes that wait for one. */
  private readonly holders: KeyQueue;
  /** For each key of a write that waits for holders, those holders. */
  private readonly awaited = new Map<RecordKey, readonly Reservation[]>();
  private readonly passages = new Set<Passage>();
  /** The time for which each running holder may be idle. */
  private readonly idleLimits = new Map<Reservation, number>();
  /** The optional reservations that are waiting, with their deadlines. */
  private readonly waiting = new Map<Reservation, number>();
  /** The optional reservations that have been granted, with their deadlines. */
  private readonly leases = new Map<Reservation, number>();
  private readonly hotKeys: HotKeys;
  private readonly lines = new ClientLines<Reservation>();
  private readonly alarm: Alarm;

  constructor(time: StepTiming, probe?: Probe) {
    this.probe = probe;
    this.time = time;
    this.requests = new KeyQueue({ time, waitingCountMax: Number.POSITIVE_INFINITY });
    this.holders = new KeyQueue({ time });
    this.alarm = new Alarm(time, () => this.check());
    this.hotKeys = new HotKeys(time);
  }

  get isEmpty(): boolean {
    return this.holders.isIdle;
  }

  get hasHotKeys(): boolean {
    return !this.hotKeys.isEmpty;
  }

  isHot(range: KeyRange): boolean {
    return this.hotKeys.isHot(lockNameOf(range));
  }

  onConflict(range: KeyRange): void {
    this.hotKeys.heat(lockNameOf(range));
  }

  /** Reports whether a transaction with an optional reservation has written anything. */
  onDecided({ lockNames }: Reservation, hasWrites: boolean): void {
    const shared = lockNames.filter((name) => this.hotKeys.count(name, hasWrites));
    this.probe?.sometimes('reservations: most holders of a key write nothing', shared.length > 0);
    if (shared.length > 0) this.endWaitsAt(new Set(shared));
  }

  /** True if another transaction has, or waits for, one of the locks of a granted reservation. */
  hasSuccessor(reservation: Reservation): boolean {
    const { lockNames } = reservation;
    if (!this.admitted.has(reservation))
      return lockNames.some((name) => this.requests.isLocked(name));
    for (const waiter of this.waiting.keys())
      if (waiter.lockNames.some((name) => lockNames.includes(name))) return true;
    return false;
  }

  /** Works like {@link acquire} for an optional reservation, and returns true if it has been granted. */
  *tryAcquire(reservation: Reservation, patienceMs: number, origin?: CallOrigin): Steps<boolean> {
    const inLine = this.enterLine(reservation, origin);
    if (inLine !== null) {
      yield* inLine;
      // The wait can outlast the period of a hot key. This does not affect a key that has become shared.
      for (const name of reservation.lockNames) this.hotKeys.heat(name);
      if (!reservation.lockNames.some((name) => this.hotKeys.isHot(name)))
        this.release(reservation);
      if (reservation.isReleased) return false;
    }
    // A canceled request for one key can stay in the queue until it is passed, which is cheaper than a signal.
    const aborter = reservation.lockNames.length > 1 ? new AbortController() : null;
    const task = new Task(this.enqueue(reservation, aborter?.signal ?? null));
    if (!task.isDone) {
      origin?.onWait('queue');
      for (const name of reservation.lockNames) this.hotKeys.heat(name);
      this.waiting.set(reservation, this.time.nowMs + patienceMs);
      this.alarm.set(this.time.nowMs + CHECK_MS);
      reservation.cancel = () => {
        aborter?.abort(null);
        task.wake();
      };
      yield* task.waitUntilWoken();
      this.waiting.delete(reservation);
      this.probe?.sometimes(
        'reservations: a first attempt is granted one after a wait',
        !reservation.isReleased,
      );
      this.probe?.sometimes('reservations: a first attempt stops waiting', reservation.isReleased);
    }
    if (reservation.isReleased) return false;
    this.leases.set(reservation, this.time.nowMs + patienceMs);
    this.limitIdleTime(reservation, OPTIONAL_IDLE_MS);
    return true;
  }

  /** Waits until a reservation is granted or released. The caller must {@link release} it in any case. */
  *acquire(reservation: Reservation, origin?: CallOrigin): Steps<void> {
    const inLine = this.enterLine(reservation, origin);
    if (inLine !== null) yield* inLine;
    if (reservation.isReleased) return;
    if (reservation.lockNames.some((name) => this.requests.isLocked(name))) origin?.onWait('queue');
    const aborter = new AbortController();
    reservation.cancel = () => aborter.abort(null);
    yield* this.enqueue(reservation, aborter.signal);
    reservation.cancel = null;
  }

  private enterLine(reservation: Reservation, origin: CallOrigin | undefined): Steps<void> | null {
    const { lockNames, sharedKeys } = reservation;
    const name = lockNames.find((one) => this.hotKeys.isHot(one)) ?? sharedKeys[0] ?? lockNames[0]!;
    const inLine = origin === undefined ? null : this.lines.enter(name, origin.client, reservation);
    if (inLine !== null) origin!.onWait('queue');
    return inLine;
  }

  private *enqueue(reservation: Reservation, signal: AbortSignal | null): Steps<void> {
    const { ranges, lockNames, sharedKeys } = reservation;
    const isAdmitted = yield* wait<boolean>((onDone) =>
      this.requests.acquire(
        lockNames,
        { operation: 'transaction', signal },
        () => onDone(true),
        () => onDone(false),
      ),
    );
    if (!isAdmitted) return;
    if (reservation.isReleased) return this.requests.release(lockNames);
    const earlier = this.predecessorsOf(reservation);
    this.admitted.add(reservation);
    this.admittedByKey.add(reservation);
    // The next readers of these keys join it, but none overtakes a writer in the queue.
    if (sharedKeys.length > 0) this.requests.release(sharedKeys);
    for (const other of earlier)
      if (this.admitted.has(other)) yield* wait<void>((onDone) => other.overlapping.push(onDone));
    if (sharedKeys.length > 0) yield* this.followWaitingWrites(reservation);
    if (reservation.isReleased) return;
    assert(
      earlier.every(({ isReleased }) => isReleased),
      'two holders have overlapping ranges',
    );
    if (reservation.isOptional) return;
    const isAcquired = this.holders.tryAcquire([reservation.name]);
    assert(isAcquired, 'a transaction has two reservations');
    if (ranges.wide.length === 0) return;
    const maps = new RangeSet(
      ranges.wide.filter(({ from }) => isIndexKey(from)).map(({ from }) => mapRangeOf(from)),
    );
    for (const passage of maps.size === 0 ? [] : [...this.passages]) {
      if (this.passages.has(passage) && passage.keys.some((key) => maps.has(key)))
        yield* wait<void>((onDone) => passage.waiters.push(onDone));
    }
  }

  /** Returns the earlier requests that must end before a reservation is granted. */
  private predecessorsOf({ exclusive, sharedKeys }: Reservation): Reservation[] {
    const earlier = this.admittedByKey.overlapping(exclusive);
    for (const key of sharedKeys)
      for (const other of this.admittedByKey.ownersOf([key]))
        if (other.exclusive.has(key)) earlier.add(other);
    return [...earlier];
  }

  /**
   * A waiting write waits only for the holders that it has found, so it would make a later one conflict.
   * Several keys may never be free of waiting writes at the same time, so the wait for them is limited.
   * If the retry then conflicts, its next attempt shares nothing.
   */
  private *followWaitingWrites(reservation: Reservation): Steps<void> {
    const countMax = reservation.sharedKeys.length > 1 ? FOLLOWED_COUNT_MAX : Infinity;
    for (let count = 0; count < countMax && !reservation.isReleased; count++) {
      const awaited = reservation.sharedKeys.filter((key) => this.hasWaitingWrite(key));
      const holder = this.holdersOf(awaited).at(-1);
      if (holder === undefined) return;
      yield* wait<void>((onDone) => holder.overlapping.push(onDone));
    }
  }

  /** Releases a granted reservation once its holder has made no call for some time. */
  limitIdleTime(reservation: Reservation, idleMsMax: number): void {
    this.idleLimits.set(reservation, idleMsMax);
    this.alarm.set(this.time.nowMs + CHECK_MS);
  }

  private check(): void {
    const { nowMs } = this.time;
    const idle = [...this.idleLimits].map(([holder, idleMsMax]) => ({
      holder,
      idleMsMax,
      idleMs: holder.tick(CHECK_MS),
    }));
    // The others may be just as slow, so they would gain nothing by waiting for each other.
    const slow = idle.filter(({ idleMs }) => idleMs >= OPTIONAL_IDLE_MS);
    if (slow.length > 0) this.endWaitsAt(new Set(slow.flatMap(({ holder }) => holder.lockNames)));
    for (const [waiter, endMs] of [...this.waiting])
      if (nowMs >= endMs && this.waiting.has(waiter)) this.release(waiter);
    for (const [holder, endMs] of [...this.leases]) if (nowMs >= endMs) this.release(holder);
    for (const { holder, idleMs, idleMsMax } of idle) {
      const { reads } = holder;
      if (idleMs >= idleMsMax && reads?.size) {
        holder.reads = null;
        this.idleLimits.set(holder, 2 * idleMsMax);
        for (const overtake of [...reads]) overtake();
        continue;
      }
      const isRevoked =
        idleMs >= idleMsMax || this.probe?.buggify('reservations: revoke early') === true;
      this.probe?.sometimes('reservations: a retry loses one', isRevoked && !holder.isOptional);
      if (isRevoked) this.release(holder);
    }
    if (this.idleLimits.size + this.waiting.size > 0) this.alarm.set(nowMs + CHECK_MS);
  }

  private endWaitsAt(names: ReadonlySet<string>): void {
    // The last ones leave first, so that none is granted meanwhile.
    for (const waiter of [...this.waiting.keys()].reverse())
      if (waiter.lockNames.some((name) => names.has(name))) this.release(waiter);
    for (const waiter of this.lines.takeFirstAttempts(names)) this.release(waiter);
  }

  release(reservation: Reservation): void {
    this.idleLimits.delete(reservation);
    this.leases.delete(reservation);
    if (reservation.isReleased) return;
    reservation.isReleased = true;
    reservation.cancel?.();
    if (this.admitted.delete(reservation)) this.unlock(reservation);
    if (!reservation.isCommitting) reservation.leave?.();
  }

  private unlock(reservation: Reservation): void {
    this.admittedByKey.delete(reservation);
    reservation.yieldToWrites();
    if (this.holders.isLocked(reservation.name)) this.holders.release([reservation.name]);
    for (const resume of reservation.overlapping) resume();
    this.requests.release(reservation.exclusiveNames);
  }

  /** True if an ordinary write of a key is waiting in {@link pass}. */
  hasWaitingWrite(key: RecordKey): boolean {
    return this.holders.isLocked(key);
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
    { caller: operation, endMs, signal, origin }: TimedSettings,
  ): Steps<void> {
    const { holders } = this;
    const caller = { operation, endMs, signal };
    const lock = (names: readonly string[]): Steps<void> =>
      wait((begin, reject) => holders.acquire(names, caller, begin, reject));
    const current = this.holdersOf(keys);
    if (current.length > 0 || keys.some((key) => this.awaited.has(key))) origin?.onWait('other');
    yield* lock(keys);
    try {
      if (current.length > 0) for (const key of keys) this.awaited.set(key, current);
      for (const { name } of current) {
        yield* lock([name]);
        holders.release([name]);
      }
    } finally {
      if (current.length > 0) for (const key of keys) this.awaited.delete(key);
      holders.release(keys);
    }
  }

  /** Works like {@link pass} for a read, which can overtake the writes that wait for an idle holder. */
  *passRead(keys: readonly RecordKey[], settings: TimedSettings): Steps<void> {
    const indirect = keys.flatMap((key) => this.awaited.get(key) ?? []);
    const holders = [...this.holdersOf(keys), ...indirect].filter((one) => !one.isReleased);
    if (holders.length === 0) return yield* this.pass(keys, settings);
    if (holders.some(({ reads }) => reads === null)) return;
    const aborter = new AbortController();
    const overtake = () => aborter.abort(null);
    for (const { reads } of holders) reads!.add(overtake);
    addAbortListener(settings.signal, overtake);
    try {
      yield* this.pass(keys, { ...settings, signal: aborter.signal });
    } catch (error) {
      if (!aborter.signal.aborted) throw error;
    } finally {
      removeAbortListener(settings.signal, overtake);
      for (const { reads } of holders) reads?.delete(overtake);
    }
    checkAborted(callName(settings.caller), settings.signal);
  }

  /** Works like {@link pass} for the entries of locked items, but goes ahead after half of the remaining time. */
  *passEntries(
    entries: readonly RecordKey[],
    lockedKeys: readonly RecordKey[],
    { endMs, origin }: TimedSettings,
  ): Steps<void> {
    const { time } = this;
    const lastMs = (time.nowMs + endMs) / 2;
    for (const holder of this.holdersOf(entries)) {
      // A holder waits for the locks of its reserved items before it starts.
      if (holder.isYielding || lockedKeys.some((key) => holder.ranges.has(key))) continue;
      origin?.onWait('other');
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

function lockNamesOf({ keys, wide }: RangeSet): string[] {
  return [...new Set([...keys, ...wide.map(lockNameOf)])];
}

/**
 * A listing with a limit ends at a key that changes with each write, as when transactions take the first free seat. The
 * name of a range therefore has only the bound at which such a listing starts. Ranges with the same name overlap.
 */
function lockNameOf({ from, to }: KeyRange): string {
  if (to === keyAfter(from)) return from;
  return to === keyAfter(to.slice(0, -1)) ? `from ${from}` : `to ${to}`;
}
