/**
 * Admission control for the map operations of one client. Each thread and process has its own, so a call never
 * waits for the host in order to start. Clients share the cluster as TCP connections share a link.
 *
 * Writes, queries and commits have a queue each, and so has each callback of a transaction or a snapshot. The commit
 * of a transaction therefore never waits behind new work. The writes of a bulk call queue like any others.
 *
 * Invariant: a read starts after its client's earlier writes of its keys, a listing after those of its map, and a
 * transaction or a snapshot after all of them.
 */

import { isInTransaction } from '../../api/bucket/nested-writes.ts';
import type { RequestSettings } from '../../api/client/request.ts';
import { queueFullError } from '../../api/client/request-errors.ts';
import { splitRecordKey } from '../../core/base/address.ts';
import type { Batches } from '../../core/base/batches.ts';
import { Deadlines } from '../../core/base/deadlines.ts';
import type { Scope } from '../../core/base/steps.ts';
import type { HostTime } from '../../core/base/time.ts';
import { queueMicrotask } from '../../core/base/time.ts';
import { defaultLimits, type Limits } from '../../core/config/limits.ts';
import type { ItemLocation } from '../format/item.ts';
import { AdmissionQueue, type QueueContext, type Start } from './admission-queue.ts';
import type { WindowSizes } from './concurrency-window.ts';
import { Operation } from './operation.ts';

export interface AdmissionOptions {
  readonly limits: Limits;
  readonly time: HostTime;
  readonly requestTimeoutMs: number;
  readonly traceScope?: Scope<unknown>;
  /**
   * True to give the first writes a small window. The threads and processes that share a cluster tend to start together,
   * before V8 has compiled the host's code, and the host may then be unable to serve their full windows within the timeout.
   */
  readonly hasSlowStart?: boolean | undefined;
  /** Caps all windows, so that simulations with few callers have queues. @default none */
  readonly windowMax?: number | undefined;
}

/** A read of several items of one map. */
export interface Query {
  readonly caller: string;
  readonly map: string;
  readonly settings: RequestSettings;
  /** The items that it reads, unless it reads a range. */
  readonly items?: readonly ItemLocation[];
  /** Returns true if a cache of this thread has the result. It is called only if the query would have to wait. */
  readonly isCached?: () => boolean;
}

/** A transaction or a snapshot that has been admitted. */
export interface AdmittedCallback {
  readonly operation: Operation;
  readonly queue: AdmissionQueue;
}

const WRITES: WindowSizes = { min: 32, initial: 256, usual: 512, max: 1024 };
const QUERIES: WindowSizes = { min: 16, initial: 64, usual: 64, max: 1024 };
/** The first window is small, because each callback may block the event loop, for example to hash a password. */
const CALLBACKS: WindowSizes = { min: 6, initial: 8, usual: 128, max: 1024 };
/** Beyond this many queues of callbacks, the idle ones are removed. */
const CALLBACK_COUNT_MAX = 1000;
/** A value takes one more place in the window for this many bytes. */
const BYTES_PER_WEIGHT = 64 * 1024;
const GET_SAMPLE_COUNT = 16;
const GET_COUNT_MAX = 80;

export class Admission {
  /** Receives the time that each call has waited, and whether it was then rejected. */
  waits: { record: QueueContext['onWaited'] } | null = null;
  private readonly options: AdmissionOptions;
  private readonly context: QueueContext;
  private readonly writes: AdmissionQueue;
  private readonly queries: AdmissionQueue;
  private readonly commits: AdmissionQueue;
  private readonly callbacks = new Map<string, AdmissionQueue>();
  /** The number of waiting writes for each key, and for each map. */
  private readonly waitingKeys = new Map<string, number>();
  private readonly waitingMaps = new Map<string, number>();
  /** The size of the values of the waiting writes. */
  private waitingBytes = 0;
  private getCount = 0;
  /** The rejected calls of one burst share an error, because each error takes several KiB. */
  private full: { readonly caller: string; readonly result: Promise<never> } | null = null;

  constructor(options: AdmissionOptions, ping: (settings: RequestSettings) => Promise<unknown>) {
    const { time, traceScope, limits } = options;
    this.options = options;
    this.context = {
      time,
      traceScope,
      timeoutMs: options.requestTimeoutMs,
      deadlines: new Deadlines(time),
      onWaited: (durationMs, hasFailed) => this.waits?.record(durationMs, hasFailed),
      idleHolderMs: Number.NEGATIVE_INFINITY,
      commitMs: 0,
      waitingCount: 0,
    };
    this.writes = new AdmissionQueue(this.context, {
      sizes: this.capped(WRITES, limits.clientSentCountMax),
      hasSlowStart: options.hasSlowStart,
      ping,
      onWaiting: (operation, change) => this.onWaitingWrite(operation, change),
    });
    this.queries = new AdmissionQueue(this.context, { sizes: this.capped(QUERIES) });
    this.commits = new AdmissionQueue(this.context, { sizes: this.capped(WRITES) });
  }

  private capped({ min, initial, usual, max }: WindowSizes, limit = max): WindowSizes {
    const cap = (size: number): number => Math.min(size, limit, this.options.windowMax ?? size);
    return { min: cap(min), initial: cap(initial), usual: cap(usual), max: cap(max) };
  }

  /** Starts all waiting calls, so that closing the client treats them like any call in flight. */
  flush(): void {
    for (const queue of [this.writes, this.queries, this.commits]) queue.flush();
    for (const queue of this.callbacks.values()) queue.flush();
  }

  // ------------------------------------------------------------------------------------- Writes

  /** @param hasMoreItems True if the call goes on to write items that are not known yet. */
  write<Result>(
    caller: string,
    items: readonly ItemLocation[],
    bytes: number,
    settings: RequestSettings,
    start: Start<Result>,
    hasMoreItems = false,
  ): Promise<Result> {
    const { writes } = this;
    const operation = new Operation(
      caller,
      settings,
      hasMoreItems ? 'bulk' : items[0]!.partition,
      items.length + Math.floor(bytes / BYTES_PER_WEIGHT),
      items,
    );
    if (settings.priority === 'urgent') return start(operation);
    operation.bytes = bytes;
    operation.mayOvertake = !hasMoreItems;
    if (!writes.hasRoom) {
      const { clientCountMax, clientSentCountMax, clientHeldCountMax, clientHeldBytesMax } =
        this.options.limits;
      // The writes of one key share their requests.
      const countMax = this.waitingKeys.has(items[0]!.recordKey)
        ? this.pendingCountMax
        : Math.min(clientCountMax, clientSentCountMax + clientHeldCountMax);
      if (writes.demand >= countMax || (bytes > 0 && this.waitingBytes > clientHeldBytesMax))
        return this.reject(caller, writes);
    }
    return writes.run(operation, start);
  }

  /** Rejects a write without options before it is prepared, which would take time from the admitted ones. */
  shedWrite(caller: string): Promise<never> | null {
    return this.writes.shed(caller, this.context);
  }

  private onWaitingWrite({ items, weight, bytes }: Operation, change: number): void {
    if (weight === 0) return;
    this.waitingBytes += change * bytes;
    this.full = null;
    for (const { recordKey } of items) {
      addCount(this.waitingKeys, recordKey, change);
      addCount(this.waitingMaps, splitRecordKey(recordKey).name, change);
    }
  }

  /** The limit for calls that need not send a request each. */
  private get pendingCountMax(): number {
    return Math.max(this.options.limits.clientCountMax, defaultLimits.clientCountMax);
  }

  private reject(caller: string, { count }: AdmissionQueue): Promise<never> {
    this.waits?.record(0, true);
    if (this.full?.caller !== caller)
      this.full = { caller, result: Promise.reject(queueFullError({ caller }, count)) };
    return this.full.result;
  }

  // -------------------------------------------------------------------------------------- Reads

  /**
   * True if a get may start without admission. Following each get would add much to the cost of a cached one, so only
   * those of a long synchronous run are admitted. That run is detected by a microtask after every few gets.
   */
  mayGet(location: ItemLocation): boolean {
    if (++this.getCount === GET_SAMPLE_COUNT)
      queueMicrotask(() => {
        this.getCount = 0;
      });
    return this.getCount <= GET_COUNT_MAX && !this.isWaiting(location);
  }

  isWaiting({ recordKey }: ItemLocation): boolean {
    return this.waitingKeys.size > 0 && this.waitingKeys.has(recordKey);
  }

  /** True if a write of a map, or of any map, has not started yet. */
  hasWaitingWrites(map?: string): boolean {
    return this.waitingMaps.size > 0 && (map === undefined || this.waitingMaps.has(map));
  }

  /** Starts a read once the waiting writes of some items, or all of them, have started. Call it only if there are any. */
  afterWrites<Result>(
    caller: string,
    settings: RequestSettings,
    start: Start<Result>,
    items?: readonly ItemLocation[],
  ): Promise<Result> {
    const { writes } = this;
    if (writes.count >= this.pendingCountMax) return this.reject(caller, writes);
    const operation = new Operation(caller, settings, items?.[0]?.partition ?? 'reads', 0, items);
    operation.mayOvertake = items !== undefined;
    return writes.run(operation, start);
  }

  /** Waits until the writes of a map, or of all maps, that have been made so far have started. */
  async awaitWrites(caller: string, settings: RequestSettings, map?: string): Promise<void> {
    if (this.hasWaitingWrites(map)) await this.afterWrites(caller, settings, async () => {});
  }

  query<Result>(
    query: Query,
    start: (settings: RequestSettings) => Promise<Result>,
  ): Promise<Result> {
    const { caller, map, settings, items } = query;
    return this.hasWaitingWrites(map) && (items?.some((item) => this.isWaiting(item)) ?? true)
      ? this.afterWrites(
          caller,
          settings,
          (waited) => this.runQuery(query, afterWait(settings, waited), start),
          items,
        )
      : this.runQuery(query, settings, start);
  }

  private runQuery<Result>(
    { caller, map, isCached }: Query,
    settings: RequestSettings,
    start: (settings: RequestSettings) => Promise<Result>,
  ): Promise<Result> {
    const { queries } = this;
    if (!queries.hasRoom && (isInTransaction() || isCached?.() === true)) return start(settings);
    if (queries.count >= this.pendingCountMax) return this.reject(caller, queries);
    return queries.run(new Operation(caller, settings, map), (admitted) =>
      start(admitted.settings),
    );
  }

  /** Admits the first step of a listing. Later steps occupy the window too, but never wait. */
  listing<Found>(query: Query, open: () => Batches<Found>): Batches<Found> {
    const { queries } = this;
    let batches: AsyncIterator<Iterable<Found>> | undefined;
    const step = () => {
      batches ??= open()[Symbol.asyncIterator]();
      return batches.next();
    };
    const iterator: AsyncIterator<Iterable<Found>> = {
      next: () => {
        if (batches === undefined) return this.query(query, step);
        return queries.hasRoom
          ? step()
          : queries.run(new Operation(query.caller, query.settings, query.map), step, true);
      },
      return: () => batches?.return?.() ?? Promise.resolve({ done: true, value: undefined }),
    };
    return { [Symbol.asyncIterator]: () => iterator };
  }

  // ---------------------------------------------------------------------------------- Callbacks

  /** @param source Identifies the callback, whose calls normally have a similar cost. */
  callback<Result>(
    caller: string,
    source: string,
    settings: RequestSettings,
    start: (admitted: AdmittedCallback) => Promise<Result>,
  ): Promise<Result> {
    const run = (own: RequestSettings): Promise<Result> => {
      const queue = this.queueOf(source);
      if (queue.count >= this.pendingCountMax) return this.reject(caller, queue);
      return queue.run(
        new Operation(caller, own),
        (operation) => start({ operation, queue }),
        !queue.hasRoom && isInTransaction(),
      );
    };
    return this.hasWaitingWrites()
      ? this.afterWrites(caller, settings, (waited) => run(afterWait(settings, waited)))
      : run(settings);
  }

  private queueOf(source: string): AdmissionQueue {
    const { callbacks } = this;
    const known = callbacks.get(source);
    if (known !== undefined) return known;
    if (callbacks.size >= CALLBACK_COUNT_MAX)
      for (const [name, { count }] of callbacks) if (count === 0) callbacks.delete(name);
    return callbacks
      .set(source, new AdmissionQueue(this.context, { sizes: this.capped(CALLBACKS) }))
      .get(source)!;
  }

  /** Commits wait only if many callbacks that were idle have returned together. */
  async commit(
    settings: RequestSettings,
    hasReservation: boolean,
    start: Start<void>,
  ): Promise<void> {
    const operation = new Operation('transaction', settings);
    await this.commits.run(operation, start, hasReservation);
    this.context.commitMs = this.options.time.nowMs - operation.sinceMs;
  }
}

function afterWait(settings: RequestSettings, waited: Operation): RequestSettings {
  return settings.countsWaiting === true ? waited.settings : settings;
}

function addCount(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count > 0) counts.set(name, count);
  else counts.delete(name);
}
