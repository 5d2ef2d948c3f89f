/**
 * The leased locks with which a transaction that has conflicted runs again. Retries queue here for the
 * keys that they write and the ranges on which they conflicted, so that each of them succeeds in turn instead of all racing again.
 *
 * Validation alone makes transactions correct. A reservation only keeps other writes away: an ordinary
 * write waits for the current holder before it locks its keys, and the commit of another transaction
 * fails as a conflict.
 *
 * Invariants:
 *
 * 1. A holder gets all of its ranges at once, and its commit waits for no reservation, so holders cannot
 *    deadlock.
 * 2. Overlapping requests are granted in order, and waiting writes go ahead between two holders.
 */

import type { RecordKey } from '../../core/base/address.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import { type Steps, wait } from '../../core/base/steps.ts';
import type { StepTiming } from '../../core/base/time.ts';
import { RangeSet } from '../../map-contract/format/range-set.ts';
import type { TimedSettings } from '../requests/item-requests.ts';

export interface Reservation {
  readonly name: string;
  readonly ranges: RangeSet;
  readonly onGranted: () => void;
}

export class Reservations {
  private readonly held = new Set<Reservation>();
  private readonly waiting = new Set<Reservation>();
  /** Has a lock for each holder, for which ordinary writes wait. */
  private readonly queue: KeyQueue;

  constructor(time: StepTiming) {
    this.queue = new KeyQueue({ time });
  }

  get isEmpty(): boolean {
    return this.held.size === 0;
  }

  /** The caller must {@link release} the reservation, even if it has not been granted. */
  request(reservation: Reservation): void {
    const isFree = (others: Set<Reservation>) =>
      ![...others].some(({ ranges }) => reservation.ranges.overlaps(ranges));
    if (isFree(this.held) && isFree(this.waiting)) this.grant(reservation);
    else this.waiting.add(reservation);
  }

  release(reservation: Reservation): void {
    if (this.held.delete(reservation)) this.queue.release([reservation.name]);
    else if (!this.waiting.delete(reservation)) return;
    const taken = new RangeSet();
    for (const holder of this.held) taken.addAll(holder.ranges);
    const granted: Reservation[] = [];
    for (const waiter of this.waiting) {
      if (!waiter.ranges.overlaps(taken)) granted.push(waiter);
      taken.addAll(waiter.ranges);
    }
    for (const waiter of granted) if (this.waiting.delete(waiter)) this.grant(waiter);
  }

  private grant(reservation: Reservation): void {
    this.held.add(reservation);
    this.queue.tryAcquire([reservation.name]);
    reservation.onGranted();
  }

  /** True if a key is reserved, other than by one holder. */
  isReserved(key: RecordKey, own: Reservation | null): boolean {
    for (const holder of this.held) if (holder !== own && holder.ranges.has(key)) return true;
    return false;
  }

  /**
   * Waits until the current holders of some keys have ended.
   *
   * @throws {RingletError} Always definite.
   */
  *pass(
    keys: readonly RecordKey[],
    { caller: operation, endMs, signal }: TimedSettings,
  ): Steps<void> {
    const holders = [...this.held].filter(({ ranges }) => keys.some((key) => ranges.has(key)));
    if (holders.length === 0) return;
    const names = holders.map(({ name }) => name);
    yield* wait<void>((begin, reject) =>
      this.queue.acquire(names, { operation, endMs, signal }, begin, reject),
    );
    this.queue.release(names);
  }
}
