/**
 * One queue for each partition without a quorum. A few calls of such a partition run without a place in the window, and
 * show when it is back. The others wait here, where they cost nothing and their default timeouts have not started.
 *
 * Invariants:
 *
 * 1. A queue exists only while one of its partition's calls is running. The first of them that succeeds empties it.
 * 2. A call with one item waits only behind running calls with one item, because a larger one may be stuck elsewhere.
 */
import type { PartitionId } from '../../../core/base/address.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import { type Call, Listing } from '../order/call.ts';
import type { Place, Stall } from './place.ts';

/** This many calls, or calls of this total weight, run for each partition. */
const RUNNING_COUNT_MAX = 16;

export class StalledPartitions {
  private readonly stalls = new Map<PartitionId, Stall>();

  /** Returns a stall on which a call depends, or `null`. */
  of(call: Call): Stall | null {
    if (this.stalls.size === 0 || !isShort(call)) return null;
    if (call instanceof Listing) return this.stalls.values().next().value!;
    for (const { partition } of call.items) {
      const stall = this.stalls.get(partition);
      if (stall !== undefined) return stall;
    }
    return null;
  }

  /** Records that a running call waits for a partition. Returns true if that was not known to be stalled. */
  onStalled(place: Place, partition: PartitionId): boolean {
    if (this.hasStall(place) || !isShort(place.call)) return false;
    const known = this.stalls.get(partition);
    const stall = known ?? {
      partition,
      singleCount: 0,
      weight: 0,
      queue: new DelayQueue(),
      hasTimedOut: false,
    };
    this.stalls.set(partition, stall);
    this.join(place, stall);
    return known === undefined;
  }

  hasStall({ stall }: Place): boolean {
    return stall !== null && this.stalls.get(stall.partition) === stall;
  }

  join(place: Place, stall: Stall): void {
    place.stall = stall;
    stall.weight += place.weight;
    if (place.call.items.length === 1) stall.singleCount++;
  }

  /** True if enough calls of a partition are running, so that another one should wait. */
  isFull({ singleCount, weight }: Stall, { items }: Call): boolean {
    return (items.length === 1 ? singleCount : weight) >= RUNNING_COUNT_MAX;
  }

  /**
   * Removes a call that has ended. If that ends the stall, it returns the calls of the queue, and otherwise `null`.
   *
   * @param start Starts or fails a call in the place of one that has failed.
   */
  leave(place: Place, isProgress: boolean, start: (next: Place) => void): Place[] | null {
    if (!this.hasStall(place)) return null;
    const stall = place.stall!;
    const { queue } = stall;
    stall.weight -= place.weight;
    if (place.call.items.length === 1) stall.singleCount--;
    while (!isProgress && queue.size > 0 && !this.isFull(stall, queue.first!.call)) {
      const next = queue.pop();
      if (next.wait !== null) start(next);
    }
    if (!isProgress && stall.weight > 0) return null;
    if (this.stalls.get(stall.partition) === stall) this.stalls.delete(stall.partition);
    return Array.from({ length: queue.size }, () => queue.pop());
  }
}

/** True for a call whose partitions are known, and whose end soon shows their state. */
function isShort(call: Call): boolean {
  if (call instanceof Listing) return call.needsAllPartitions;
  return call.items.length > 0 && call.kind !== 'long write' && call.kind !== 'stream';
}
