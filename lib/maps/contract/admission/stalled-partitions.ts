/**
 * One queue for each partition without a quorum. A few calls of such a partition run without a place in the window, and
 * show when it is back. The others wait here, where they cost nothing and their default timeouts have not started.
 *
 * An outage ends when a request that has waited for the partition succeeds, whatever its call does next. It also counts
 * as over when no request waits for the partition any more, because the running calls may be waiting for something else.
 *
 * Invariants:
 *
 * 1. A queue exists only while one of its partition's calls is running, and while requests keep reporting the outage.
 * 2. A call with one item waits only behind running calls with one item, because a larger one may be stuck elsewhere.
 */
import type { PartitionId } from '../../../core/base/address.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { type Call, Listing } from '../order/call.ts';
import type { Place, Stall } from './place.ts';

/** This many calls, or calls of this total weight, run for each partition. */
const RUNNING_COUNT_MAX = 16;
/** When a request has timed out, the next one reports the outage within this time if that lasts. */
const UNREPORTED_MS_MAX = 100;

export class StalledPartitions {
  private readonly stalls = new Map<PartitionId, Stall>();
  private readonly time: Pick<HostTime, 'nowMs'>;

  constructor(time: Pick<HostTime, 'nowMs'>) {
    this.time = time;
  }

  get(partition: PartitionId): Stall | undefined {
    return this.stalls.get(partition);
  }

  /** Returns the stalls that no request has confirmed recently. */
  unreported(): Stall[] {
    const lastMs = this.time.nowMs - UNREPORTED_MS_MAX;
    return [...this.stalls.values()].filter(
      ({ reporters, reportedMs }) => reporters.size === 0 && reportedMs <= lastMs,
    );
  }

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
    const known = this.stalls.get(partition);
    if (this.hasStall(place)) {
      known?.reporters.add(place);
      return false;
    }
    if (!isShort(place.call)) return false;
    const stall = known ?? {
      partition,
      singleCount: 0,
      weight: 0,
      reporters: new Set<Place>(),
      reportedMs: 0,
      queue: new DelayQueue(),
      hasTimedOut: false,
    };
    this.stalls.set(partition, stall);
    this.join(place, stall);
    stall.reporters.add(place);
    return known === undefined;
  }

  /** Records that a call no longer waits for a partition, because it has ended or waits for something else. */
  endReports(place: Place): void {
    if (this.stalls.size === 0) return;
    for (const stall of this.stalls.values())
      if (stall.reporters.delete(place)) stall.reportedMs = this.time.nowMs;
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
   * Removes a call that has ended. Returns true if its stall must {@link end}.
   *
   * @param start Starts or fails a call in the place of one that has failed.
   */
  leave(place: Place, isProgress: boolean, start: (next: Place) => void): boolean {
    if (!this.hasStall(place)) return false;
    const stall = place.stall!;
    const { queue } = stall;
    stall.weight -= place.weight;
    if (place.call.items.length === 1) stall.singleCount--;
    while (!isProgress && queue.size > 0 && !this.isFull(stall, queue.first!.call)) {
      const next = queue.pop();
      if (next.wait !== null) start(next);
    }
    return isProgress || stall.weight === 0;
  }

  /** Reopens a partition, and returns the calls of its queue. */
  end(stall: Stall): Place[] {
    const { queue } = stall;
    if (this.stalls.get(stall.partition) === stall) this.stalls.delete(stall.partition);
    return Array.from({ length: queue.size }, () => queue.pop());
  }
}

/** True for a call whose partitions are known, and whose end soon shows their state. */
function isShort(call: Call): boolean {
  if (call instanceof Listing) return call.needsAllPartitions;
  return call.items.length > 0 && call.kind !== 'long write' && call.kind !== 'stream';
}
