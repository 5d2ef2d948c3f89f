/**
 * One watch of a cluster's map. It merges the optional initial scan with live changes, without a
 * gap or a duplicate.
 *
 * The scan proceeds in key order, and each step reads from the nodes again. An item that changes during a
 * step, and before the step has passed it, is reread under its lock at the end of that step. A change
 * beyond the step's last key is dropped, because a later step will include it.
 *
 * Invariant: each item is reported in a state that it had at some point, followed by all of its
 * later changes.
 *
 * A reread item can follow items with greater keys. They do not wait for it, because one slow write would then
 * delay the rest of the range, and the changes that accumulate meanwhile could exceed `limits.watchBytesMax`.
 */
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { RingletError } from '../../../core/errors.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import type { ChangeQueue } from '../../contract/store/change-queue.ts';
import type { StoredChange, WatchRequest } from '../../contract/store/change-source.ts';

/** The maximum number of items that may change during one step of the scan. */
const CHANGING_COUNT_MAX = 100_000;
const WAITING_CHANGING_COUNT_MAX = 1000;

/** A watch of more items than this does not look for the in-doubt items that it has missed. */
const REPORTED_COUNT_MAX = 1_000_000;

export class ItemWatch {
  private readonly to: RecordKey;
  private readonly queue: ChangeQueue;
  /** The Unix time at which the watch was opened. */
  private readonly sinceMs: number;
  /** The first key that the scan has not passed. It equals `to` once the scan is complete. */
  unlisted: RecordKey;
  private isInStep = false;
  /** The keys that changed during the current step, and must be reread. */
  private readonly changing = new Map<RecordKey, ItemLocation>();
  /** The existing items that have been reported, or `null` if they are not tracked. */
  private reported: Set<RecordKey> | null = null;

  /** The reported items whose expiry precedes the watch, because their writes were slow. */
  private readonly overdue = new Set<RecordKey>();

  /** @param isListed True if no initial scan is needed. */
  constructor(
    { from, to }: Pick<WatchRequest, 'from' | 'to'>,
    queue: ChangeQueue,
    isListed: boolean,
    sinceMs: number,
  ) {
    this.sinceMs = sinceMs;
    this.to = to;
    this.queue = queue;
    this.unlisted = isListed ? to : from;
  }

  onChange(change: StoredChange, location: ItemLocation, isExpiry: boolean): void {
    const { recordKey } = location;
    // An item that expired before the watch was opened may be discovered only now.
    if (isExpiry && this.hasExpiredBefore(recordKey, change.item.expiresMs)) return;
    const isUnlisted = recordKey >= this.unlisted;
    if (isUnlisted && !this.isInStep) return;
    if (isUnlisted || this.changing.has(recordKey)) this.readAgain(location);
    else this.report(change);
  }

  /** True for a value that had expired when the watch was opened, and has not been reported. */
  hasExpiredBefore(key: RecordKey, expiresMs: number): boolean {
    return expiresMs <= this.sinceMs && !this.overdue.has(key);
  }

  /** Call this before a step requests the keys from {@link unlisted} on. */
  beginStep(): void {
    this.isInStep = true;
  }

  /** True if so many items have changed that the step should end instead of waiting for the consumer. */
  get shouldEndStep(): boolean {
    return this.changing.size >= WAITING_CHANGING_COUNT_MAX;
  }

  /**
   * Handles an item from the initial scan.
   *
   * @param isChanging True if a write to the item is in flight, so that it must be reread.
   */
  list(change: StoredChange, location: ItemLocation, isChanging: boolean): void {
    const { recordKey } = change;
    this.unlisted = keyAfter(recordKey);
    if (isChanging) this.readAgain(location);
    else if (!this.changing.has(recordKey)) this.report(change);
  }

  /**
   * Handles an item that the watch's initial scan may miss because a delete is in flight. The item
   * is marked for rereading, unless the scan has already passed its key.
   */
  mayMiss(location: ItemLocation): void {
    if (this.isInStep && location.recordKey >= this.unlisted) this.readAgain(location);
  }

  /**
   * Ends a step, and returns the items that it has passed and that changed during it. The caller must
   * reread each one and pass it to {@link show}.
   *
   * @param isLast True if the step has reached the end of the range.
   */
  endStep(isLast: boolean): readonly ItemLocation[] {
    this.isInStep = false;
    if (isLast) this.unlisted = this.to;
    for (const key of this.changing.keys()) if (key >= this.unlisted) this.changing.delete(key);
    return [...this.changing.values()];
  }

  /**
   * Reports the current state of an item that was reread because it changed during the initial
   * scan. No change of the item may be in flight.
   */
  show(change: StoredChange): void {
    this.changing.delete(change.recordKey);
    if (change.item.value !== null) this.report(change);
  }

  /** Starts or stops tracking the reported items, which {@link mayHaveMissed} needs. */
  setTracking(isTracking: boolean): void {
    this.reported = isTracking ? new Set() : null;
  }

  get isTracking(): boolean {
    return this.reported !== null;
  }

  /** True if the consumer does not know that the item exists. */
  mayHaveMissed(key: RecordKey): boolean {
    return this.reported?.has(key) === false;
  }

  private report(change: StoredChange): void {
    const { recordKey, item } = change;
    this.queue.add(change);
    if (item.value !== null && item.expiresMs <= this.sinceMs) this.overdue.add(recordKey);
    else if (this.overdue.size > 0) this.overdue.delete(recordKey);
    if (this.reported === null) return;
    if (item.value === null) this.reported.delete(recordKey);
    else if (this.reported.add(recordKey).size > REPORTED_COUNT_MAX) this.reported = null;
  }

  private readAgain(location: ItemLocation): void {
    this.changing.set(location.recordKey, location);
    if (this.changing.size <= CHANGING_COUNT_MAX) return;
    const problem = `watch(): the consumer fell behind, because ${this.changing.size} items changed while it was reading the initial items`;
    const advice =
      'Call watch() again with `initial: true`, and consume the items without long pauses.';
    this.queue.close(new RingletError('RINGLET_WATCH_BEHIND', problem, { advice }));
  }
}
