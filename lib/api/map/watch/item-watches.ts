/**
 * Opens watches. Lists for each what there is, and deletes watched items that have expired, so that their
 * readers are told.
 *
 * To learn when items expire it reads their keys. It does so once for watches of the same items, and not
 * where it knows that nothing expires.
 */
import { type PartitionId, type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { decodeVersionSet, expiryOf, NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { Limits } from '../../../core/config/limits.ts';
import { RingletError } from '../../../core/errors.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import { type Scan, scanRecords } from '../../bucket/scan.ts';
import type { Client, RequestSettings } from '../../client/client.ts';
import { closedError } from '../../client/request-errors.ts';
import { findItem, type Item, itemAt } from '../item.ts';
import type { ItemAccess } from '../item-access.ts';
import type { ItemLocation } from '../item-requests.ts';
import { scanItems } from '../item-scan.ts';
import type { Sequencer } from '../sequencer.ts';
import { run } from '../steps.ts';
import type { ChangeListener, StoredChange } from './change-feed.ts';
import { ChangeQueue } from './change-queue.ts';
import type { ChangeSource, WatchRequest } from './change-source.ts';
import { ExpiryQueue } from './expiry-queue.ts';

interface WatchesEnvironment {
  readonly client: Pick<Client, 'get' | 'scan' | 'ring'>;
  readonly ring: Ring;
  /** Tests lower `watchExpiryCountMax`: see {@link ExpiryQueue}. */
  readonly limits: Pick<Limits, 'watchBytesMax'> & { readonly watchExpiryCountMax?: number };
  readonly time: HostTime;
}

/** Keys from `from` to just before `to`, of one partition or (`null`) of all. */
interface Range {
  readonly from: RecordKey;
  readonly to: RecordKey;
  readonly partition: PartitionId | null;
}

interface OpenWatch extends ChangeListener, Range {
  readonly request: WatchRequest;
  readonly settings: RequestSettings;
  readonly watch: ItemWatch;
  readonly queue: ChangeQueue;
  /** The time of the first change that the reader has to hear of, by the wall clock. */
  readonly sinceMs: number;
  /** `true` once it is known when the items expire, `false` if the watch ends before; `null`: nobody looks. */
  areExpiriesLoaded: Promise<boolean> | null;
}

/** Ranges without ends that are remembered. */
const RANGE_COUNT_MAX = 64;
/** Maps with values that expire. With more of them it is not remembered which these are. */
const EXPIRING_COUNT_MAX = 1024;

/** The pause before the ends of items are asked for again, or an expired item is tried again. */
const RETRY_DELAY_MS = 1000;
/** The pause of a list while its reader has enough to do. */
const BACKPRESSURE_DELAY_MS = 5;

export class ItemWatches {
  private readonly environment: WatchesEnvironment;
  private readonly sequencer: Sequencer;
  private readonly items: Pick<ItemAccess, 'ready' | 'read'>;
  private readonly all = new Set<OpenWatch>();
  private readonly expiries: ExpiryQueue;
  /** No item in them expires. The first value that does takes a range out of both lists. */
  private rangesWithoutExpiry: readonly Range[] = [];
  private beingRead: readonly Range[] = [];
  /** The names of maps to which this process has written values that expire; `null`: too many. */
  private expiring: Set<string> | null = new Set();

  constructor(environment: WatchesEnvironment, sequencer: Sequencer, items: ItemWatches['items']) {
    this.environment = environment;
    this.sequencer = sequencer;
    this.items = items;
    const { time } = environment;
    this.expiries = new ExpiryQueue({
      time,
      countMax: environment.limits.watchExpiryCountMax,
      onDue: (location) => this.expire(location),
      onReloadNeeded: () => {
        for (const open of this.all) open.areExpiriesLoaded = null;
        for (const open of this.all) open.areExpiriesLoaded = this.loadExpiries(open);
      },
    });
    sequencer.changes.onExpiring = (key) => {
      this.expiring?.add(splitRecordKey(key).name);
      if (this.expiring !== null && this.expiring.size > EXPIRING_COUNT_MAX) this.expiring = null;
      if (this.rangesWithoutExpiry.length === 0 && this.beingRead.length === 0) return;
      const isElsewhere = ({ from, to }: Range) => key < from || key >= to;
      this.rangesWithoutExpiry = this.rangesWithoutExpiry.filter(isElsewhere);
      this.beingRead = this.beingRead.filter(isElsewhere);
    };
  }

  get count(): number {
    return this.all.size;
  }

  /** Tells of all changes from now on. */
  open(request: WatchRequest, settings: RequestSettings): ChangeSource {
    const { limits, time } = this.environment;
    const { from, to, partition, isInitial, isLatestOnly } = request;
    const onEnd = () => this.remove(open);
    const queue = new ChangeQueue({ bytesMax: limits.watchBytesMax, isLatestOnly, onEnd });
    const watch = new ItemWatch(to, queue, !isInitial);
    const onChange: OpenWatch['onChange'] = (change, location, isExpiry) => {
      this.trackExpiry(location, change.item);
      // An item may have expired before, and only now somebody comes across it.
      if (!isExpiry || change.item.expiresMs > sinceMs) watch.onChange(change, location);
    };
    const sinceMs = time.wallMs;
    const range = { from, to, partition };
    const own = { request, settings, watch, queue, sinceMs, areExpiriesLoaded: null };
    const open: OpenWatch = { ...range, ...own, onChange };
    this.all.add(open);
    this.sequencer.changes.add(open);
    if (this.sequencer.isClosed) queue.close(closedError('watch'));
    if (isInitial) void this.list(open);
    else open.areExpiriesLoaded = this.loadExpiries(open);
    return { take: () => queue.take(), close: () => queue.close(null) };
  }

  private remove(open: OpenWatch): void {
    this.all.delete(open);
    this.sequencer.changes.remove(open);
    if (this.all.size === 0) this.expiries.clear();
  }

  /** Ends all watches, because the cluster closes. */
  close(): void {
    for (const { queue } of this.all) queue.close(null);
  }

  // --------------------------------------------------------------------------- what there is

  private async list(open: OpenWatch): Promise<void> {
    const { request, watch, queue } = open;
    const { partitionCount } = this.environment.ring;
    const all = Array.from({ length: partitionCount }, (_, index) => index as PartitionId);
    try {
      for (const partition of request.partition === null ? all : [request.partition]) {
        watch.enter(partition);
        await this.listPartition(open, partition);
        for (const recordKey of watch.endPartition()) {
          await new Promise<void>((onDone, onFailed) => {
            const show = (item: Item) => {
              // Nobody has changed it yet, although somebody else may have the key already.
              watch.show(initialChange(recordKey, item));
              onDone();
            };
            run(this.sequencer.expire({ partition, recordKey }), show, onFailed);
          });
        }
        if (queue.hasEnded) return;
      }
      watch.endList();
    } catch (error) {
      queue.close(error);
    }
  }

  private async listPartition(open: OpenWatch, home: PartitionId): Promise<void> {
    const { settings, watch, queue, sinceMs } = open;
    const scan = { ...scanOf(open, false), home, isHomeOnly: true };
    // Items that have expired since then are there, and their end is told next.
    const time = { wallMs: sinceMs };
    const environment = { ...this.environment, ...this.readerFor(open, home), time };
    for await (const { key, partition, record } of scanItems(environment, scan, settings)) {
      const item = itemAt(findItem(record, true), sinceMs);
      this.trackExpiry({ partition, recordKey: key }, item);
      if (item.value !== null) watch.list(initialChange(key, item), this.sequencer.isChanging(key));
      while (!queue.hasRoom && !queue.hasEnded) {
        await this.environment.time.sleep(BACKPRESSURE_DELAY_MS);
      }
      if (queue.hasEnded) return;
    }
  }

  /**
   * Reads for the list of a partition. An answer lacks items whose delete is stored and not told yet. They are
   * read again, or the reader would hear of the end of an item that it never got.
   */
  private readerFor({ from, to, watch }: OpenWatch, home: PartitionId) {
    const { client } = this.environment;
    const noteRemovals = () => {
      for (const { partition, recordKey } of this.sequencer.unpublishedRemovals) {
        if (partition === home && recordKey >= from && recordKey < to) watch.mayMiss(recordKey);
      }
    };
    const noting: WatchesEnvironment['client'] = {
      ring: client.ring,
      get: (...request) => client.get(...request).finally(noteRemovals),
      scan: (...request) => client.scan(...request).finally(noteRemovals),
    };
    const items: ItemWatches['items'] = {
      ready: (settings) => this.items.ready(settings),
      read: (...request) => this.items.read(...request).finally(noteRemovals),
    };
    return { client: noting, items };
  }

  // --------------------------------------------------------------------------- what expires

  private trackExpiry(location: ItemLocation, { value, expiresMs }: Item): void {
    this.expiries.schedule(location, value === null ? NO_EXPIRY : expiresMs);
  }

  /**
   * Learns when the items of a watch expire. Those that have expired since it began count too.
   *
   * @returns `false` if the watch has ended before
   */
  private async loadExpiries(open: OpenWatch): Promise<boolean> {
    if (this.rangesWithoutExpiry.some((range) => covers(range, open))) return true;
    // Another watch of these items has read them, or does so now. Since then it is told of changes.
    // Only those that are there by now: a later one may wait for this one.
    const others = [...this.all].filter((other) => other !== open && covers(other, open));
    for (const areKnown of others.map(({ areExpiriesLoaded }) => areExpiriesLoaded)) {
      if (areKnown !== null && (await areKnown)) return true;
    }
    return this.scanExpiries(open);
  }

  private async scanExpiries(open: OpenWatch): Promise<boolean> {
    const { settings, sinceMs, request, queue } = open;
    const { time } = this.environment;
    const home = request.partition === null ? {} : { home: request.partition, isHomeOnly: true };
    const environment = { ...this.environment, time: { wallMs: sinceMs } };
    const { name } = splitRecordKey(open.from);
    while (!queue.hasEnded) {
      const range: Range = { from: open.from, to: open.to, partition: open.partition };
      this.beingRead = [...this.beingRead, range];
      let hasNoExpiry = true;
      try {
        await this.items.ready(settings);
        if (this.sequencer.hasWrittenAll && this.expiring?.has(name) === false) return true;
        const scan = { ...scanOf(open, true), ...home };
        for await (const { key, partition, record } of scanRecords(environment, scan, settings)) {
          if (queue.hasEnded) return false;
          const expiresMs = expiryOf(decodeVersionSet(record));
          if (expiresMs === NO_EXPIRY) continue;
          hasNoExpiry = false;
          this.expiries.schedule({ partition, recordKey: key }, expiresMs);
        }
        if (hasNoExpiry && this.beingRead.includes(range)) {
          this.rangesWithoutExpiry = [...this.rangesWithoutExpiry, range].slice(-RANGE_COUNT_MAX);
        }
        return true;
      } catch {
        // Nodes are away. No item can expire before it can be read.
        await time.sleep(RETRY_DELAY_MS, true);
      } finally {
        this.beingRead = this.beingRead.filter((other) => other !== range);
      }
    }
    return false;
  }

  private expire(location: ItemLocation): void {
    const onDone = (item: Item) => this.trackExpiry(location, item);
    const onFailed = () =>
      this.expiries.schedule(location, this.environment.time.wallMs + RETRY_DELAY_MS);
    if (this.all.size > 0) run(this.sequencer.expire(location), onDone, onFailed);
  }
}

function covers(range: Range, { from, to, partition }: Range): boolean {
  const hasPartition = range.partition === null || range.partition === partition;
  return hasPartition && range.from <= from && range.to >= to;
}

function scanOf({ from, to }: OpenWatch, keysOnly: boolean): Scan {
  return { from, to, order: 'ascending', limit: Number.POSITIVE_INFINITY, keysOnly };
}

function initialChange(recordKey: RecordKey, item: Item): StoredChange {
  return { recordKey, item, before: null, isInitial: true };
}

/** Items of one partition that change while it is listed. */
const CHANGING_COUNT_MAX = 100_000;

/**
 * What one reader is told: first the items that exist, if it wants them, then each change.
 *
 * The items are listed partition by partition. A change in a partition that was not listed yet is no news,
 * because the list will show it. An item that changes while its own partition is listed is read again at
 * the end, while nobody else changes it. So each item is shown as it is at some moment, and all its changes
 * from then on follow.
 */
export class ItemWatch {
  private readonly to: RecordKey;
  private readonly queue: ChangeQueue;
  /** The items of partitions before this one have been listed. `Infinity`: all of them. */
  private listedEnd: number;
  /** The last item of that partition that has been listed. */
  private position = '' as RecordKey;
  /** Items of that partition that have to be read again. */
  private readonly changing = new Set<RecordKey>();

  /**
   * @param to All watched items come before this.
   * @param isListed False if the items that exist are to be told first.
   */
  constructor(to: RecordKey, queue: ChangeQueue, isListed: boolean) {
    this.to = to;
    this.queue = queue;
    this.listedEnd = isListed ? Number.POSITIVE_INFINITY : 0;
  }

  onChange(change: StoredChange, { partition, recordKey }: ItemLocation): void {
    if (partition > this.listedEnd) return;
    const isUnlisted = partition === this.listedEnd && recordKey > this.position;
    if (isUnlisted || this.changing.has(recordKey)) this.readAgain(recordKey);
    else this.queue.add(change);
  }

  /** Begins to list a partition. Those before it are done. */
  enter(partition: PartitionId): void {
    this.listedEnd = partition;
    this.position = '' as RecordKey;
  }

  /** @param isChanging Somebody is writing the item. */
  list(change: StoredChange, isChanging: boolean): void {
    const { recordKey } = change;
    this.position = recordKey;
    if (isChanging) this.readAgain(recordKey);
    else if (!this.changing.has(recordKey)) this.queue.add(change);
  }

  /** The list may lack an item of its partition, because somebody is deleting it. */
  mayMiss(key: RecordKey): void {
    if (key > this.position) this.readAgain(key);
  }

  /** @returns the items of the partition that have changed meanwhile. Each must be given to {@link show}. */
  endPartition(): readonly RecordKey[] {
    this.position = this.to;
    return [...this.changing];
  }

  /** Shows an item as it is now. Nobody may be changing it. */
  show(change: StoredChange): void {
    this.changing.delete(change.recordKey);
    if (change.item.value !== null) this.queue.add(change);
  }

  endList(): void {
    this.listedEnd = Number.POSITIVE_INFINITY;
  }

  private readAgain(key: RecordKey): void {
    this.changing.add(key);
    if (this.changing.size <= CHANGING_COUNT_MAX) return;
    const problem = `watch(): the consumer fell behind, because ${this.changing.size} items changed while it was reading the initial items`;
    const advice =
      'Call watch() again with `initial: true`, and consume the items without long pauses.';
    this.queue.close(new RingletError('RINGLET_WATCH_BEHIND', problem, { advice }));
  }
}
