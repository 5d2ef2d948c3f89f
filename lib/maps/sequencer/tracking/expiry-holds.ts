/**
 * Gives expiry its place in the serial order. An expiry acts like a delete that follows every change which has
 * seen the item as live. Such a change therefore *holds* the expiry until it has committed, and a read that
 * would see the item as expired waits for it. A hold costs readers nothing until one of its items expires.
 *
 * Invariants:
 *
 * 1. A hold is added at a time when its items are live, so no reader can have seen them as expired.
 * 2. A transaction that has not been validated delays nobody indefinitely. A reader revokes its hold before it
 *    would time out, and a change that has locks does so at once. The transaction then runs again.
 */

import type { RequestSettings } from '../../../client/request.ts';
import { TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import {
  indexPrefix,
  isIndexKey,
  keyAfter,
  MAP_START,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { type Steps, Task, wait } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { checkAborted, RingletError } from '../../../core/errors.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import { type ItemValue, type ItemWrite, itemAt } from '../../contract/format/item.ts';
import { type KeyRange, mapRangeOf } from '../../contract/format/key-ranges.ts';
import { rangeOfKey } from '../../contract/format/range-set.ts';
import { BEGUN, ENDED } from '../../contract/format/stamp-counters.ts';
import { conflictError } from '../../contract/store/isolation-errors.ts';
import type { WriteStamps } from './write-stamps.ts';
import type { Commit, WriteTracker } from './write-tracker.ts';

export interface ExpiryHold {
  /** The items or index entries whose expiry is held. */
  readonly ranges: readonly KeyRange[];
  /** None of the held items expires before this Unix time. */
  readonly fromMs: number;
  /** The Unix time at which the holder has checked that its items are live. */
  readonly addedMs: number;
  /** The session of the holder, or 0 for a change that has locked the items. */
  readonly owner: number;
  state: 'revocable' | 'firm' | 'in-doubt' | 'ended';
  /** Run when the hold ends or is in doubt. */
  readonly waiters: (() => void)[];
}

/** A staged change, whose commit continues if its caller gives up. */
interface HoldingChange {
  readonly isRunning: boolean;
  readonly commit: Commit | null;
  onSettled(resume: () => void): void;
}

interface ExpiryHoldsOptions {
  readonly time: StepTime;
  readonly tracker: WriteTracker;
  /** True if an item may have several entries in an index. */
  readonly isMultiValued: (map: string, id: number) => boolean;
  readonly probe?: Probe | undefined;
}

/** A reader revokes a hold after this fraction of its timeout. */
const PATIENCE_FRACTION = 0.75;
const NO_HOLDS: readonly ExpiryHold[] = [];

export class ExpiryHolds {
  /** Tells other threads about the holds, once there are any such threads. */
  stamps: WriteStamps | null = null;
  /** The number of callers that are waiting in {@link pass}. */
  waitingCount = 0;
  private readonly options: ExpiryHoldsOptions;
  /** Each hold has the stamps that have counted it. */
  private readonly holds = new Map<ExpiryHold, WriteStamps | null>();
  /** The holds of single items by their keys, and all others under `null`. */
  private readonly byKey = new Map<RecordKey | null, Set<ExpiryHold>>();
  /** No hold is due before this time. */
  private dueMs = NO_EXPIRY;

  constructor(options: ExpiryHoldsOptions) {
    this.options = options;
  }

  add(ranges: readonly KeyRange[], fromMs: number, owner: number, addedMs: number): ExpiryHold {
    assert(ranges.length > 0 && fromMs !== NO_EXPIRY, 'a hold has no expiring item');
    const hold: ExpiryHold = {
      ranges,
      fromMs,
      addedMs,
      owner,
      state: owner === 0 ? 'firm' : 'revocable',
      waiters: [],
    };
    this.holds.set(hold, this.stamps);
    for (const key of ranges.map(itemKeyOf))
      this.byKey.set(key, (this.byKey.get(key) ?? new Set()).add(hold));
    this.stamps?.countHold(ranges, BEGUN);
    this.dueMs = Math.min(this.dueMs, fromMs);
    return hold;
  }

  /**
   * Returns the Unix time as of which a change sees a locked item. That is the present, unless the change's transaction
   * holds the item's expiry and therefore precedes it. Callbacks, watches and unique indexes all use this time.
   */
  seenMsOf(
    key: RecordKey,
    item: ItemValue | null,
    wallMs: number,
    session: number | undefined,
  ): number {
    if (session === undefined || item?.value == null || item.expiresMs > wallMs) return wallMs;
    const isHeld = this.due(undefined, [key]).some(
      (hold) => hold.owner === session && this.keepsLive(hold, key, item),
    );
    this.options.probe?.sometimes('holds: a commit precedes an expiry that has passed', isHeld);
    return isHeld ? item.expiresMs - 1 : wallMs;
  }

  /** True if a hold has kept every get from showing an item's expiry. */
  keepsLive(hold: ExpiryHold, key: RecordKey, { expiresMs }: ItemValue): boolean {
    return hold.addedMs < expiresMs && this.hides(hold, key, { value: null, expiresMs });
  }

  /** Holds a locked item that a change has seen at a time, if it is live then and has an expiry. */
  addLocked(key: RecordKey, { value, expiresMs }: ItemValue, seenMs: number): ExpiryHold | null {
    return value === null || expiresMs === NO_EXPIRY || expiresMs <= seenMs
      ? null
      : this.add([rangeOfKey(key)], expiresMs, 0, seenMs);
  }

  release(hold: ExpiryHold): void {
    this.holds.get(hold)?.countHold(hold.ranges, ENDED);
    this.holds.delete(hold);
    for (const key of hold.ranges.map(itemKeyOf)) {
      const others = this.byKey.get(key);
      if (others?.delete(hold) && others.size === 0) this.byKey.delete(key);
    }
    hold.state = 'ended';
    for (const wake of hold.waiters.splice(0)) wake();
  }

  /** Lets others pass the hold of a change that has been withdrawn, because it may now have to wait for them. */
  loosen(hold: ExpiryHold): void {
    if (hold.owner === 0) this.release(hold);
    if (hold.state === 'firm') hold.state = 'revocable';
    for (const wake of hold.waiters.splice(0)) wake();
  }

  /** Undoes {@link loosen} for a transaction. It conflicts if its hold has been revoked meanwhile. */
  tighten(hold: ExpiryHold): void {
    if (hold.state === 'ended') throw conflictError();
    hold.state = 'firm';
  }

  /** Releases the holds of a change that has ended. If its write is in doubt, they last until that is completed. */
  releaseAfter(holds: readonly ExpiryHold[], change: HoldingChange | undefined): void {
    if (change?.isRunning === true) return change.onSettled(() => this.releaseAfter(holds, change));
    for (const hold of holds) {
      if (change?.commit?.state !== 'in-doubt') this.release(hold);
      else {
        assert(hold.state !== 'revocable', 'a change was sent with a revocable hold');
        this.options.probe?.sometimes('holds: a hold is in doubt', true);
        hold.state = 'in-doubt';
        this.options.tracker.afterEnd(change.commit, () => this.release(hold));
        for (const wake of hold.waiters.splice(0)) wake();
      }
    }
  }

  get isAnyDue(): boolean {
    if (this.holds.size === 0) return false;
    const { wallMs } = this.options.time;
    if (wallMs < this.dueMs) return false;
    let firstMs = NO_EXPIRY;
    for (const { fromMs } of this.holds.keys()) {
      if (fromMs <= wallMs) return true;
      firstMs = Math.min(firstMs, fromMs);
    }
    this.dueMs = firstMs;
    return false;
  }

  /**
   * Returns the holds whose items may have expired, except those of one session.
   *
   * @param keys The only items that concern the caller.
   */
  due(own?: number, keys?: readonly RecordKey[]): readonly ExpiryHold[] {
    if (!this.isAnyDue) return NO_HOLDS;
    const { wallMs } = this.options.time;
    const candidates =
      keys === undefined
        ? [...this.holds.keys()]
        : [null, ...keys].flatMap((key) => [...(this.byKey.get(key) ?? NO_HOLDS)]);
    return candidates.filter(({ fromMs, owner }) => fromMs <= wallMs && owner !== own);
  }

  /** True if a range may contain one of a hold's items, or an index entry of one. */
  overlaps(hold: ExpiryHold, { from, to }: KeyRange): boolean {
    // A page of an export can span maps.
    if (from === MAP_START || (!isIndexKey(from) && to > mapRangeOf(from).to))
      return hold.ranges.some((held) => {
        const map = mapRangeOf(held.from);
        return map.from < to && from < map.to;
      });
    const { name } = splitRecordKey(from);
    const id = indexIdOf(from);
    return hold.ranges.some((held) => {
      if (splitRecordKey(held.from).name !== name) return false;
      const isComparable =
        indexIdOf(held.from) === id && (id === 0 || !this.options.isMultiValued(name, id));
      return !isComparable || (held.from < to && from < held.to);
    });
  }

  /** True if an item is absent because of an expiry that may be held. */
  hides(hold: ExpiryHold, key: RecordKey, { value, expiresMs }: ItemValue): boolean {
    return value === null && expiresMs >= hold.fromMs && this.overlaps(hold, rangeOfKey(key));
  }

  /**
   * Waits until no expiry is held in some ranges. For `null`, it waits for all holds that are not in doubt.
   *
   * @throws {RingletError} Always definite.
   */
  pass(ranges: readonly KeyRange[] | null, settings: RequestSettings): Steps<void> {
    const { nowMs } = this.options.time;
    return this.awaitEach(
      () => this.firstAwaited(ranges, settings),
      nowMs + PATIENCE_FRACTION * settings.timeoutMs,
      nowMs + settings.timeoutMs,
      settings,
    );
  }

  private firstAwaited(
    ranges: readonly KeyRange[] | null,
    { enclosing }: RequestSettings,
  ): ExpiryHold | undefined {
    const isAwaited = (hold: ExpiryHold) =>
      ranges?.some((range) => this.overlaps(hold, range)) ?? hold.state !== 'in-doubt';
    const keys = ranges?.every(itemKeyOf) ? ranges.map(({ from }) => from) : undefined;
    return this.due(enclosing, keys).find(isAwaited);
  }

  /**
   * Works like {@link pass}, and returns the Unix time as of which the caller must then read. The clock may already
   * have passed another held expiry.
   */
  *timeToRead(ranges: readonly KeyRange[], settings: RequestSettings): Steps<number> {
    for (;;) {
      const { wallMs } = this.options.time;
      if (!this.isAnyDue || this.firstAwaited(ranges, settings) === undefined) return wallMs;
      yield* this.pass(ranges, settings);
    }
  }

  /**
   * Works like {@link timeToRead} for all items. The later writes of the snapshot's client wait too, so it gives up
   * before they time out. The items that are still held are then unreadable in the snapshot.
   */
  *timeOfSnapshot(settings: RequestSettings): Steps<number> {
    const { time } = this.options;
    const endMs = time.nowMs + PATIENCE_FRACTION * settings.timeoutMs;
    const nextHold = () =>
      this.due(settings.enclosing).find(
        ({ state }) => state === 'revocable' || (state === 'firm' && time.nowMs < endMs),
      );
    for (;;) {
      const { wallMs } = time;
      if (nextHold() === undefined) return wallMs;
      yield* this.awaitEach(nextHold, endMs, endMs, settings);
    }
  }

  /** Works like {@link pass} for the items that a change has locked and read. */
  passLocked(
    keys: readonly RecordKey[],
    found: readonly (ItemWrite | null)[],
    settings: RequestSettings,
  ): Steps<void> {
    const isAwaited = (hold: ExpiryHold) =>
      found.some(
        (item, at) =>
          item?.value && this.hides(hold, keys[at]!, itemAt(item, this.options.time.wallMs)),
      );
    return this.awaitEach(
      () => this.due(settings.snapshot ?? settings.enclosing, keys).find(isAwaited),
      0,
      this.options.time.nowMs + settings.timeoutMs,
      settings,
    );
  }

  /** Waits for holds. It revokes them from `revokeMs` on, and fails at `endMs` if it cannot. */
  private *awaitEach(
    nextHold: () => ExpiryHold | undefined,
    revokeMs: number,
    endMs: number,
    { signal, origin }: RequestSettings,
  ): Steps<void> {
    const { time, probe } = this.options;
    for (;;) {
      const hold = nextHold();
      if (hold === undefined) return;
      checkAborted('Map request', signal);
      const leftMs = (hold.state === 'revocable' ? revokeMs : endMs) - time.nowMs;
      probe?.sometimes('holds: a hold is revoked', leftMs <= 0 && hold.state === 'revocable');
      if (leftMs > 0) {
        const task = new Task(wait<void>((onDone) => hold.waiters.push(onDone)));
        const wake = () => task.wake();
        origin?.onWait('other');
        addAbortListener(signal, wake);
        this.waitingCount++;
        yield* task.waitAtMost(time, leftMs);
        this.waitingCount--;
        removeAbortListener(signal, wake);
      } else if (hold.state === 'revocable') this.release(hold);
      else {
        const problem =
          'The request timed out waiting for a write that depends on an item which has just expired';
        throw new RingletError('RINGLET_TIMEOUT', problem, {
          definite: true,
          advice: TIMEOUT_ADVICE,
        });
      }
    }
  }
}

/** Returns the key of a range that holds a single item. */
function itemKeyOf({ from, to }: KeyRange): RecordKey | null {
  return to === keyAfter(from) && !isIndexKey(from) ? from : null;
}

/** Returns the ID of an entry's index, or 0 for an item. */
function indexIdOf(key: RecordKey): number {
  if (!isIndexKey(key)) return 0;
  const end = indexPrefix(splitRecordKey(key).name, 1).length;
  return (key.charCodeAt(end - 2) << 8) | key.charCodeAt(end - 1);
}
