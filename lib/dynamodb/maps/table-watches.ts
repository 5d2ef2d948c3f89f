/**
 * Implements `map.watch()` on a table's DynamoDB stream. All watches of a store share one stream
 * reader, because DynamoDB allows only a few. Watched items are deleted when they expire, so that
 * the stream reports the expiry in order with other changes.
 *
 * Invariant: a watch *starts* when the reader has caught up with the stream, and this store's
 * requests for the watched items wait until then. The watch therefore receives every change that
 * those requests make or do not yet see.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { runDetached } from '../../core/base/async-context.ts';
import { FailureStreak } from '../../core/base/failure-streak.ts';
import { isTransient } from '../../core/base/transient.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { problemOf, RingletError } from '../../core/errors.ts';
import type { Item, ItemLocation, ItemValue } from '../../maps/contract/format/item.ts';
import { ChangeQueue } from '../../maps/contract/store/change-queue.ts';
import type { ChangeSource, WatchRequest } from '../../maps/contract/store/change-source.ts';
import { ExpiryQueue } from '../../maps/contract/store/expiry-queue.ts';
import type { MapCatalog } from './map-catalog.ts';
import { type StreamAccess, type StreamedWrite, StreamReader } from './stream-reader.ts';
import { rewatchAdvice } from './table-errors.ts';
import type { TableLists } from './table-lists.ts';
import { type Call, callOf, type TableRequests } from './table-requests.ts';
import { TableWatch } from './table-watch.ts';

interface TableWatchesOptions {
  readonly requests: TableRequests;
  readonly lists: TableLists;
  readonly catalog: MapCatalog;
  readonly loadStreams: () => Promise<StreamAccess>;
  /** Deletes an item if it has expired. See `TableItems.expire`. */
  readonly expire: (location: ItemLocation) => Promise<Item>;
  /** The settings of background requests. */
  readonly settings: RequestSettings;
  readonly pollMs: number;
  readonly bytesMax: number;
}

/**
 * Watches fail after this many consecutive failed polls, instead of staying silent. Each poll is
 * retried until its deadline, so that takes a minute by default.
 */
const FAILED_COUNT_MAX = 12;

/**
 * The number of expired items that are deleted concurrently. More would delay the application's
 * requests.
 */
const EXPIRING_COUNT_MAX = 8;

/** The delay before a retry after a transient error. */
const RETRY_DELAY_MS = 1000;
/** How long the initial scan pauses while the consumer's queue is too full. */
const BACKPRESSURE_DELAY_MS = 5;

export class TableWatches {
  private readonly options: TableWatchesOptions;
  /**
   * The watches that are waiting for the reader to catch up with the stream, each with a promise
   * that resolves when the watch starts.
   */
  private readonly opening = new Map<TableWatch, PromiseWithResolvers<void>>();
  private readonly started = new Set<TableWatch>();
  private readonly expiries: ExpiryQueue;
  /** The expired items that are waiting to be deleted. */
  private readonly due = new Map<RecordKey, ItemLocation>();
  private readonly expiryFailures = new FailureStreak(
    hostTime,
    'Deleting the expired items of a watch',
  );
  private expiringCount = 0;
  private isReading = false;
  /** The number of consecutive polls of the stream that have failed. */
  private failedCount = 0;
  /** Resolving this promise wakes the stream reader before its next scheduled poll. */
  private wake = Promise.withResolvers<void>();

  constructor(options: TableWatchesOptions) {
    this.options = options;
    this.expiries = new ExpiryQueue({
      time: hostTime,
      onDue: (location) => this.expire(location),
      onReloadNeeded: () => {
        for (const watch of this.started) void runDetached(() => this.loadExpiries(watch));
      },
    });
  }

  open(request: WatchRequest, settings: RequestSettings): ChangeSource {
    const { bytesMax, requests } = this.options;
    const { isLatestOnly } = request;
    const queue = new ChangeQueue({ bytesMax, isLatestOnly, onEnd: () => this.remove(watch) });
    const watch = new TableWatch(request, queue, bytesMax);
    const beginning = Promise.withResolvers<void>();
    this.opening.set(watch, beginning);
    if (requests.isClosed) {
      const advice = 'Open the table again with openTable().';
      queue.close(new RingletError('RINGLET_CLOSED', 'watch(): the store is closed', { advice }));
    }
    void beginning.promise.then(() =>
      request.isInitial ? this.list(watch, settings) : this.loadExpiries(watch),
    );
    this.wake.resolve();
    if (!this.isReading) void runDetached(() => this.keepReading());
    return { started: beginning.promise, take: () => queue.take(), close: () => queue.close(null) };
  }

  /**
   * Waits until all watches that overlap a key range have started. Returns `null` if there is
   * nothing to wait for.
   */
  awaitStart(from: RecordKey, to: RecordKey, call: Call): Promise<void> | null {
    if (this.opening.size === 0) return null;
    const awaited = [...this.opening]
      .filter(([{ request }]) => request.from < to && request.to > from)
      .map(([, { promise }]) => promise);
    if (awaited.length === 0) return null;
    // If the deadline passes first, the caller's next request fails with a timeout.
    return this.options.requests.sleep(call.endMs - hostTime.nowMs, call, Promise.all(awaited));
  }

  private remove(watch: TableWatch): void {
    this.opening.get(watch)?.resolve();
    this.opening.delete(watch);
    this.started.delete(watch);
    if (this.all.length > 0) return;
    this.expiries.clear();
    this.due.clear();
    this.wake.resolve();
  }

  private get all(): TableWatch[] {
    return [...this.opening.keys(), ...this.started];
  }

  /**
   * Closes all watches.
   *
   * @param error The error that they throw, or `null` if the store is closing.
   */
  close(error: unknown): void {
    for (const { queue } of this.all) queue.close(error);
  }

  // ------------------------------------------------------ Polling the stream and starting watches

  private async keepReading(): Promise<void> {
    const { requests, loadStreams, settings, pollMs } = this.options;
    const nextCall = () => callOf('watch', settings);
    this.isReading = true;
    this.failedCount = 0;
    try {
      const reader = await StreamReader.open(requests, loadStreams, nextCall());
      this.start([...this.opening.keys()]);
      while (this.started.size + this.opening.size > 0) {
        this.wake = Promise.withResolvers();
        const isAtEnd = await this.readOnce(reader, nextCall);
        if (isAtEnd) await requests.sleep(pollMs, nextCall(), this.wake.promise);
      }
    } catch (error) {
      this.close(error);
    }
    this.isReading = false;
  }

  /** Polls the stream once. Returns `true` if the reader should wait before the next poll. */
  private async readOnce(reader: StreamReader, nextCall: () => Call): Promise<boolean> {
    const startMs = hostTime.nowMs;
    const waiting = [...this.opening.keys()];
    // A watch with an initial scan need not wait for the reader to catch up with the stream,
    // because it recognizes writes that predate its scan by their etags.
    this.start(waiting.filter(({ request }) => request.isInitial));
    try {
      const isAtEnd = await reader.read((write) => this.onWrite(write), nextCall);
      this.failedCount = 0;
      if (!isAtEnd) return false;
    } catch (error) {
      if (!isTransient(error)) throw error;
      if (++this.failedCount >= FAILED_COUNT_MAX) {
        const problem = `watch(): reading the table's stream failed ${this.failedCount} times in a row. ${problemOf(error)}`;
        throw new RingletError('RINGLET_WATCH_BEHIND', problem, {
          cause: error,
          advice: rewatchAdvice,
        });
      }
      // After a failed poll, running watches simply wait for the next poll, and lose no changes.
      // Watches that have not started yet are failed instead. Otherwise they would keep blocking
      // all requests for their items.
      for (const watch of waiting) if (this.opening.has(watch)) watch.queue.close(error);
      return true;
    }
    for (const watch of this.started) watch.onReadUntil(startMs);
    this.start(waiting);
    return true;
  }

  private start(watches: readonly TableWatch[]): void {
    for (const watch of watches) {
      this.opening.get(watch)?.resolve();
      if (this.opening.delete(watch)) this.started.add(watch);
    }
  }

  private onWrite(write: StreamedWrite): void {
    const { location, record } = write;
    for (const watch of this.started) {
      if (!watch.has(location.recordKey)) continue;
      this.trackExpiry(location, record);
      watch.onWrite(write);
    }
  }

  // ------------------------------------------------------- Scanning the existing items of a watch

  private async list(watch: TableWatch, settings: RequestSettings): Promise<void> {
    const { queue } = watch;
    try {
      for await (const { key, record } of this.recordsOf(watch, false, settings)) {
        watch.list(key, record);
        while (!queue.hasRoom && !queue.hasEnded) await hostTime.sleep(BACKPRESSURE_DELAY_MS);
      }
      watch.endList();
    } catch (error) {
      queue.close(error);
    }
  }

  /** Scans the items of a watch to schedule their expiry times. */
  private async loadExpiries(watch: TableWatch): Promise<void> {
    const { catalog, settings } = this.options;
    const { name } = splitRecordKey(watch.request.from);
    const failures = new FailureStreak(hostTime, 'Reading the expiry times of watched items');
    while (!watch.queue.hasEnded) {
      try {
        const { map } = await catalog.read(name, callOf('watch', settings));
        if (map.hasEnds) for await (const _ of this.recordsOf(watch, true, settings));
        return;
      } catch (error) {
        if (!isTransient(error)) return watch.queue.close(error);
        failures.add(error);
        await hostTime.sleep(RETRY_DELAY_MS, true);
      }
    }
  }

  /**
   * Yields the records in a watch's range until the watch closes, and schedules their expiry times.
   */
  private async *recordsOf(
    { request, queue, sinceMs }: TableWatch,
    keysOnly: boolean,
    settings: RequestSettings,
  ) {
    if (queue.hasEnded) return;
    const { from, to, partition: home } = request;
    const range = { from, to, ...(home !== null && { home, isHomeOnly: true }) };
    const all = {
      order: 'ascending',
      limit: Number.POSITIVE_INFINITY,
      isConsistent: true,
    } as const;
    for await (const found of this.options.lists.list({ ...range, ...all, keysOnly }, settings)) {
      if (queue.hasEnded) return;
      const { key: recordKey, partition, record } = found;
      // Items that expired before the watch was opened are not reported.
      if (record.expiresMs > sinceMs) this.trackExpiry({ partition, recordKey }, record, true);
      yield found;
    }
  }

  // ------------------------------------------------------ Deleting watched items when they expire

  /**
   * Schedules the expiry of a watched item.
   *
   * @param isRead True if the item comes from a read, which may be older than the stream. The
   * scheduled time can then only move earlier.
   */
  private trackExpiry(
    location: ItemLocation,
    { value, expiresMs }: ItemValue,
    isRead = false,
  ): void {
    const endMs = value === null ? NO_EXPIRY : expiresMs;
    if (isRead) this.expiries.scheduleIfEarlier(location, endMs);
    else this.expiries.schedule(location, endMs);
  }

  private expire(location: ItemLocation): void {
    this.due.set(location.recordKey, location);
    if (this.expiringCount < EXPIRING_COUNT_MAX) void runDetached(() => this.expireDue());
  }

  private async expireDue(): Promise<void> {
    this.expiringCount++;
    for (const [key, location] of this.due) {
      this.due.delete(key);
      try {
        this.trackExpiry(location, await this.options.expire(location), true);
        this.expiryFailures.reset();
      } catch (error) {
        if (isTransient(error)) {
          this.expiryFailures.add(error);
          this.expiries.scheduleIfEarlier(location, hostTime.wallMs + RETRY_DELAY_MS);
        } else for (const watch of this.started) if (watch.has(key)) watch.queue.close(error);
      }
    }
    this.expiringCount--;
  }
}
