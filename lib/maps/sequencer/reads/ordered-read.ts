/**
 * Reads items at their position among the writes, as a change that writes nothing. If several items are read, the change
 * only starts the reads of those that are not in memory. A slow item then keeps no other item locked.
 *
 * Invariants:
 *
 * 1. No write of an item is sent to the nodes while such a read of it is in flight.
 * 2. The change cannot hold the expiry of an item that it has not read yet. Such an item therefore counts as expired
 *    if it has expired by the time at which the change commits, unless another change holds it.
 * 3. The items that were in memory then count as expired too, unless they expire later than all such items.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import type { Steps } from '../../../core/base/steps.ts';
import type { Clocks } from '../../../core/base/time.ts';
import { asDefinite } from '../../../core/errors.ts';
import { type Item, type ItemLocation, itemAt } from '../../contract/format/item.ts';
import type { Decide } from '../../contract/store/item-change.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import { SharedTask, type SharedWork } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { ExpiryHolds } from '../tracking/expiry-holds.ts';
import type { LockedReads } from './locked-reads.ts';

/** The reads that a change has started, by the position of their items. */
export type StartedReads = Map<number, SharedTask<Item>>;

interface OrderedReadsOptions {
  readonly time: Clocks;
  readonly holds: ExpiryHolds;
  readonly work: SharedWork;
  readonly requests: ItemRequests;
  readonly lockedReads: Pick<LockedReads, 'committed'>;
}

export class OrderedReads {
  private readonly options: OrderedReadsOptions;
  private readonly inFlight = new InFlightMap<RecordKey, Set<SharedTask<Item>>>();

  constructor(options: OrderedReadsOptions) {
    this.options = options;
  }

  get isEmpty(): boolean {
    return this.inFlight.size === 0;
  }

  /** @param change Runs the change. */
  *read(
    keys: readonly RecordKey[],
    change: (decide: Decide, started: StartedReads | undefined) => Steps<unknown>,
    settings: TimedSettings,
  ): Steps<readonly Item[]> {
    const started: StartedReads = new Map();
    let found: Item[] = [];
    const decide: Decide = (items) => {
      found = [...items];
      return items.map(() => null);
    };
    yield* change(decide, keys.length > 1 ? started : undefined);
    if (started.size === 0) return found;
    const { time, holds } = this.options;
    const { wallMs } = time;
    const due = holds.due(undefined, keys);
    const hasExpired = (item: Item, at: number, byMs: number): boolean =>
      item.value !== null &&
      item.expiresMs <= byMs &&
      !due.some((hold) => holds.keepsLive(hold, keys[at]!, item));
    let lastExpiryMs = 0;
    for (const [at, read] of started) {
      yield* this.awaitEnd(read, settings);
      const item = yield* read.join();
      found[at] = item;
      if (hasExpired(item, at, wallMs)) lastExpiryMs = Math.max(lastExpiryMs, item.expiresMs);
    }
    return found.map((item, at) =>
      hasExpired(item, at, lastExpiryMs) ? { ...item, value: null } : item,
    );
  }

  /** Starts reading a locked item that has no staged, unfinished or in-doubt write, as it is at a Unix time. */
  start(location: ItemLocation, wallMs: number, settings: TimedSettings): SharedTask<Item> {
    const { inFlight } = this;
    const key = location.recordKey;
    const read = new SharedTask(this.readItem(location, wallMs, settings));
    if (read.outcome !== null) return read;
    const reads = inFlight.get(key) ?? new Set();
    inFlight.set(key, reads.add(read));
    read.onEnd(() => void (reads.delete(read) && reads.size === 0 && inFlight.delete(key)));
    return read;
  }

  /**
   * Waits for the reads of an item that has a staged write.
   *
   * @throws {RingletError} Always definite.
   */
  *pass(key: RecordKey, settings: TimedSettings): Steps<void> {
    for (const read of this.inFlight.get(key) ?? []) yield* this.awaitEnd(read, settings);
  }

  private *awaitEnd(read: SharedTask<Item>, settings: TimedSettings): Steps<void> {
    if (read.outcome === null)
      yield* this.options.work.waitInTime(settings, (resume) => read.onEnd(resume), 'read');
  }

  private *readItem(location: ItemLocation, wallMs: number, settings: TimedSettings): Steps<Item> {
    const { work, requests, lockedReads } = this.options;
    const own = work.settingsFor(settings);
    try {
      const found = yield* lockedReads.committed(location, own);
      yield* requests.writeBack(location, found, own);
      return itemAt(found, wallMs);
    } catch (error) {
      throw asDefinite(error);
    }
  }
}
