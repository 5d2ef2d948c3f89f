/**
 * Admission control for the map calls of one client. Each thread and process has its own, so a call never waits for
 * the host in order to start. A call first waits for its predecessors (`call-order.ts`), and then for a place in a
 * window (`call-window.ts`). Writes, reads and callbacks have a window each, so that slow disks delay no read.
 *
 * Each call ends by its deadline (`call-deadlines.ts`).
 *
 * Invariant: a default timeout counts from the start of a call, and omits the time in which this thread is blocked.
 */

import type { CallOrigin } from '../../../client/call-origin.ts';
import type { RequestSettings } from '../../../client/request.ts';
import { budgetError, queueFullError, rejected } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { splitRecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { CallBudget, REJECTIONS_PER_YIELD } from '../../../core/base/call-budget.ts';
import { Deadlines } from '../../../core/base/deadlines.ts';
import { Barrier, Latch } from '../../../core/base/latch.ts';
import type { Scope } from '../../../core/base/steps.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { TrackedCalls } from '../../../core/base/tracked-calls.ts';
import { isTransient } from '../../../core/base/transient.ts';
import { skipYield } from '../../../core/base/yielding-calls.ts';
import { defaultLimits, hasSmallBudget } from '../../../core/config/limits.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { ItemLocation } from '../format/item.ts';
import {
  Call,
  Listing,
  type ListingOptions,
  LongWrite,
  type Read,
  TransactionCall,
  type UsedItems,
} from '../order/call.ts';
import { CallOrder, type Outcome } from '../order/call-order.ts';
import { CallDeadlines } from './call-deadlines.ts';
import { CallWindow } from './call-window.ts';
import { CallbackPlace, ListingOrigin, Place, type Start } from './place.ts';
import { Wait, type WaitContext } from './queue-wait.ts';
import type { WindowEnvironment } from './window-size.ts';

export interface AdmissionOptions extends WindowEnvironment {
  readonly traceScope?: Scope<unknown>;
}

/** A read of a range of one map. */
export interface Query extends ListingOptions {
  /** Returns true if a cache of this thread has the result. It is called only if the query would have to wait. */
  readonly isCached?: () => boolean;
}

export type TransactionPlace = CallbackPlace<TransactionCall>;

/** With fewer running callbacks than this, they do not yield to the event loop. */
const PACED_COUNT_MIN = 8;
/** Unfinished calls can take this fraction of a small memory budget, whose heap also holds the caches and the application. */
const SMALL_BUDGET_FRACTION = 1 / 2;
/** Writes can overtake queued snapshots up to this fraction of the memory budget, which is a quarter of the history. */
const WRITTEN_FRACTION_MAX = 1 / 64;

export class Admission implements WaitContext {
  readonly time: HostTime;
  readonly deadlines: Deadlines;
  readonly traceScope: Scope<unknown> | undefined;
  readonly order: CallOrder = new CallOrder();
  /** The calls that have several steps, or that do not pass through here. */
  readonly tracked: TrackedCalls = new TrackedCalls();
  /** The public methods count their calls here, before those arrive. */
  readonly budget: CallBudget;
  waits: WaitContext['waits'] = null;
  queuedValueBytes = 0;
  isClosed = false;
  private readonly options: AdmissionOptions;
  private readonly writes: CallWindow;
  private readonly reads: CallWindow;
  private readonly callbacks: CallWindow;
  private readonly callDeadlines: CallDeadlines;
  /** The rejected calls of one burst share an error, because each error takes several KiB. */
  private full: { readonly caller: string; readonly result: Promise<never> } | null = null;
  private rejectedCount = 0;
  /** The snapshots that have not started, and the size of the values that have been written since there were none. */
  private readonly queuedSnapshots = new Barrier();
  private writtenBytes = 0;
  private readonly draining: (() => void)[] = [];

  constructor(options: AdmissionOptions) {
    const context = { environment: options, order: this.order, waitingCount: 0 };
    this.options = options;
    this.time = options.time;
    this.traceScope = options.traceScope;
    this.deadlines = new Deadlines(options.time);
    const { limits, time } = options;
    this.budget = new CallBudget({
      bytesMax: (hasSmallBudget(limits) ? SMALL_BUDGET_FRACTION : 1) * limits.memoryBytesMax,
      time,
      errorOf: budgetError,
      onRejected: () => this.waits?.record(0, true),
    });
    const half = { fraction: 1 / 2, sizeMax: Number.POSITIVE_INFINITY };
    const sizeMax = options.limits.clientSentCountMax;
    this.writes = new CallWindow(context, { fraction: 1, sizeMax, awaitsDisks: true });
    this.reads = new CallWindow(context, { ...half, awaitsDisks: false });
    this.callbacks = new CallWindow(context, { ...half, awaitsDisks: true });
    this.callDeadlines = new CallDeadlines(options, [this.callbacks, this.writes, this.reads]);
  }

  // -------------------------------------------------------------------------------------- Calls

  write<Result>(
    caller: string,
    items: readonly ItemLocation[],
    bytes: number,
    settings: RequestSettings,
    start: Start<Result>,
    kind: 'write' | 'stream' = 'write',
  ): Promise<Result> {
    const call = new Call(kind, caller, settings, mapOf(items), items);
    return this.submit(new Place(this.writes, call, bytes), start);
  }

  /** Runs a write that passes its items in parts. It must release each part that it has stored. */
  writeInParts(
    caller: string,
    items: readonly ItemLocation[],
    bytes: number,
    settings: RequestSettings,
    start: Start<void, Place<LongWrite>>,
    partCountMax: number,
  ): Promise<void> {
    const call = new LongWrite(caller, settings, mapOf(items), items, partCountMax);
    return this.submit(new Place(this.writes, call, bytes), start);
  }

  /** Runs a write whose callback decides under the locks of its items. It must then call `place.onDecided()`. */
  change<Result>(
    caller: string,
    items: readonly ItemLocation[],
    settings: RequestSettings,
    start: Start<Result>,
  ): Promise<Result> {
    const place = new Place(this.writes, new Call('write', caller, settings, mapOf(items), items));
    return this.submit(place, start, { locksInHost: this.options.items.sharedHost !== undefined });
  }

  /** Runs a callback of a long write. It may be waiting for later calls, so those wait for it at most one timeout. */
  async runInside<Result>(
    place: Place<LongWrite>,
    callback: () => Result,
  ): Promise<Awaited<Result>> {
    const write = place.call;
    const { signal } = write.settings;
    const release = () => write.releaseParts();
    const deadline = this.deadlines.add(this.time.nowMs + this.options.requestTimeoutMs, release);
    addAbortListener(signal, release);
    this.writes.pause(place);
    try {
      return await this.order.runInside(write, callback);
    } finally {
      removeAbortListener(signal, release);
      this.deadlines.cancel(deadline);
      await this.regain(place);
    }
  }

  /** Queues a long write for a place again. If that wait fails, the write's next part reports the cause. */
  private async regain(place: Place): Promise<void> {
    const { caller, settings, map } = place.call;
    const resume = async () => this.writes.resume(place);
    if (place.state === 'paused' && !this.writes.hasRoom) {
      const own: RequestSettings = { ...settings, priority: 'underway', after: undefined };
      const step = new Place(this.writes, new Call('step', caller, own, map));
      await this.submit(step, resume).catch(() => {});
    }
    this.writes.resume(place);
  }

  /** Returns the outcome of a write without options if the queue is overloaded, and otherwise `null`. */
  shedWrite(caller: string, map: string): Promise<never> | null {
    return this.counted(this.writes.shed({ kind: 'write', caller, map, settings: {} }));
  }

  /** Runs a read of known items (`ordered-reads.ts`). One that waits for a commit takes its place among the writes. */
  read<Result>(
    call: Read,
    start: Start<Result>,
    onHeldUp: Place['onHeldUp'] = null,
  ): Promise<Result> {
    const place = new Place(call.kind === 'read' ? this.reads : this.writes, call);
    place.onHeldUp = onHeldUp;
    return this.submit(place, start);
  }

  /** Returns the `origin` for the settings of a {@link Query}. */
  createOrigin(): CallOrigin {
    return new ListingOrigin(this.reads.client);
  }

  /** Runs a read of a range once the earlier writes in it have started. */
  query<Result>(query: Query, start: () => Promise<Result>): Promise<Result> {
    const { map, settings, isCached } = query;
    const mayPass = !this.reads.hasRoom && !this.order.hasUnstartedWrites(map);
    if (mayPass && isCached?.() === true) return start();
    const place = new Place(this.reads, new Listing(query));
    if (settings.origin instanceof ListingOrigin) settings.origin.place = place;
    return this.submit(place, start);
  }

  /** Works like {@link query} for the first step of a listing. Later steps never wait. */
  listing<Found>(query: Query, open: () => Batches<Found>): Batches<Found> {
    let batches: AsyncIterator<Iterable<Found>> | undefined;
    const begin = () => {
      batches = open()[Symbol.asyncIterator]();
      return batches.next();
    };
    const iterator: AsyncIterator<Iterable<Found>> = {
      next: () => batches?.next() ?? this.query(query, begin),
      return: () => batches?.return?.() ?? Promise.resolve({ done: true, value: undefined }),
    };
    return { [Symbol.asyncIterator]: () => iterator };
  }

  /** Waits until the earlier calls on the items of a map have finished, or else until all earlier writes have started. */
  awaitEarlier(caller: string, settings: RequestSettings, map = ''): Promise<void> {
    return this.submit(new Place(this.reads, new Call('range', caller, settings, map)), nothing);
  }

  /** Runs the callback of a snapshot. If that has to wait, `open` is called before the client's next write. */
  snapshot<Result>(
    settings: RequestSettings,
    open: (place: CallbackPlace) => void,
    start: Start<Result, CallbackPlace>,
  ): Promise<Result> {
    const { deferred } = this.order;
    const place = new CallbackPlace(this.callbacks, new Call('snapshot', 'snapshot', settings, ''));
    const running = this.submit(place, start);
    if (place.wait === null) return running;
    const openNow = () => place.wait !== null && open(place);
    deferred.add(openNow);
    this.queuedSnapshots.add(place.call.started);
    place.call.started.onOpen = () => deferred.delete(openNow);
    return running;
  }

  /** Runs a transaction with a callback, which waits only for a place. */
  transaction<Result>(
    settings: RequestSettings,
    start: Start<Result, TransactionPlace>,
  ): Promise<Result> {
    return this.submit(new CallbackPlace(this.callbacks, new TransactionCall(settings)), start);
  }

  /** Returns a promise if a callback must let others run before it continues. */
  readonly pace = (): Promise<void> | undefined =>
    this.callbacks.running.count >= PACED_COUNT_MIN ? this.time.pace?.() : undefined;

  /**
   * Commits an attempt after the calls that were made before its transaction. It needs a place, because many callbacks
   * that were idle can return together. An attempt without writes needs one only if it has to wait.
   */
  commit(
    transaction: TransactionPlace,
    used: UsedItems,
    settings: RequestSettings,
    start: (settings: RequestSettings) => Promise<void>,
  ): Promise<void> {
    const step = new Call('step', 'transaction', settings, '', used.written);
    const followsWrites = this.order.followEarlier(step, transaction.call, used, false);
    const commit = (own: RequestSettings): Promise<void> => {
      if (transaction.expiry !== null) return Promise.reject(transaction.expiry);
      transaction.isCommitting = used.written.length > 0;
      return start(followsWrites ? { ...own, followsWrites } : own);
    };
    if (used.written.length === 0 && !step.ready.isBlocked) return commit(settings);
    return this.submitStep(transaction, step, commit);
  }

  /** Waits until the calls that were made before a transaction cannot run into the reservation of its retry. */
  beforeRetry(
    transaction: TransactionPlace,
    used: UsedItems,
    settings: RequestSettings,
  ): Promise<void> | null {
    const step = new Call('step', 'transaction', settings, '');
    this.order.followEarlier(step, transaction.call, used, true);
    transaction.hasReservation = false;
    return step.ready.isBlocked ? this.submitStep(transaction, step, nothing) : null;
  }

  private submitStep(transaction: TransactionPlace, step: Call, start: Start<void>): Promise<void> {
    const place = new Place(this.writes, step);
    place.onHeldUp = () => transaction.onWait('other');
    if (step.ready.isBlocked) transaction.onWait('other');
    // The writes in the window may be waiting for the reservation that a commit releases.
    return this.submit(place, start, {
      needsNoRoom: transaction.hasReservation,
    });
  }

  // ------------------------------------------------------------------------------------ Closing

  private get places(): Place[] {
    const windows = [this.callbacks, this.writes, this.reads];
    return windows.flatMap(({ waiting, running }) => [...waiting.all(), ...running.all()]);
  }

  /** Waits until all calls so far have settled, or the client is closed. */
  async drain(): Promise<void> {
    // A library such as Keyv passes a call on only after some microtasks.
    await this.time.sleep(0);
    const drained = new Latch();
    drained.follow(this.tracked.cut());
    for (const place of this.places) {
      place.ended ??= new Latch();
      drained.follow(place.ended);
    }
    return new Promise((resolve) => {
      if (this.isClosed) resolve();
      this.draining.push(resolve);
      drained.onOpen = resolve;
      drained.release();
    });
  }

  /** Rejects the calls that have not started. The store rejects the others, and all later ones. */
  close(): void {
    this.isClosed = true;
    for (const place of this.places) place.wait?.end(null);
    for (const resolve of this.draining) resolve();
  }

  // -------------------------------------------------------------------------- Starting and waiting

  private submit<Result, Own extends Place>(
    place: Own,
    start: Start<Result, Own>,
    { locksInHost, needsNoRoom }: Submission = ORDINARY,
  ): Promise<Result> {
    const { order } = this;
    const { call } = place;
    const { settings } = call;
    const window = place.window as CallWindow;
    if (this.isClosed || order.isExempt(settings)) {
      order.announce(call);
      return settings.after?.then(() => start(settings, place)) ?? attempt(start, settings, place);
    }
    const rejection =
      window.hasRoom && window.waiting.count === 0 ? null : this.refuse(window, place);
    if (rejection !== null) return rejection;
    order.announce(call);
    if (call.isWrite || call.kind === 'range') this.protectSnapshots(place);
    this.time.lag?.retain(1, window === this.callbacks);
    if (locksInHost)
      place.decided = order.lockWaiters.add(call, this.options.client.hasSlowLinks === true);
    const mayStart = order.add(call) && (needsNoRoom === true || window.mayStart(place));
    const calledMs = this.options.client.log ? this.time.nowMs : null;
    this.callDeadlines.add(place, !mayStart);
    if (!mayStart) return this.enqueue(place, start, calledMs);
    call.ready.release();
    window.begin(place);
    const running = this.callDeadlines.guard(place, this.run(place, start, settings, calledMs));
    call.started.release();
    return running;
  }

  /** Makes a large write wait until the queued snapshots have started, or it could exceed the history that they need. */
  private protectSnapshots({ call, bytes }: Place): void {
    const { queuedSnapshots } = this;
    this.writtenBytes = queuedSnapshots.isClear ? 0 : this.writtenBytes + bytes;
    const isLarge =
      call.kind !== 'write' ||
      this.writtenBytes > WRITTEN_FRACTION_MAX * this.options.limits.memoryBytesMax;
    if (isLarge) call.ready.follow(queuedSnapshots.cut());
  }

  /** Returns the outcome of a call for which the queue has no room, and otherwise `null`. */
  private refuse(window: CallWindow, { call, bytes }: Place): Promise<never> | null {
    const { caller } = call;
    const { clientCountMax, clientSentCountMax, clientHeldCountMax, clientHeldBytesMax } =
      this.options.limits;
    // Other calls, such as the writes of one key, need not send a request each.
    const countMax =
      call.isWrite && this.order.isFree(call.items.slice(0, 1))
        ? Math.min(clientCountMax, clientSentCountMax + clientHeldCountMax)
        : Math.max(clientCountMax, defaultLimits.clientCountMax);
    const count = window.waiting.count + window.running.count;
    if (count < countMax && (bytes === 0 || this.queuedValueBytes <= clientHeldBytesMax)) {
      this.full = null;
      return this.counted(window.shed(call));
    }
    if (this.full?.caller !== caller)
      this.full = { caller, result: Promise.reject(queueFullError(call, count)) };
    return this.counted(this.full.result);
  }

  private counted(rejection: Promise<never> | null): Promise<never> | null {
    if (rejection === null) return null;
    this.waits?.record(0, true);
    if (++this.rejectedCount % REJECTIONS_PER_YIELD !== 0) skipYield(this.time);
    return rejection;
  }

  /** @param calledMs The time of the call if its client records requests. */
  private enqueue<Result, Own extends Place>(
    place: Own,
    start: Start<Result, Own>,
    calledMs: number | null,
  ): Promise<Result> {
    const { promise, resolve } = Promise.withResolvers<Result>();
    const window = place.window as CallWindow;
    place.wait = new Wait(this, place, (next) => {
      if (!(next instanceof Promise))
        return resolve(this.callDeadlines.guard(place, this.run(place, start, next, calledMs)));
      resolve(next);
      if (calledMs !== null) next.catch((error) => this.logFailure(place.call, calledMs, error));
      this.end(place, 'failed', false);
    });
    window.addWaiting(place);
    this.order.whenReady(
      place.call,
      () => window.onReady(place),
      (error) => place.wait?.end(rejected(error)),
    );
    return promise;
  }

  private run<Result, Own extends Place>(
    place: Own,
    start: Start<Result, Own>,
    settings: RequestSettings,
    calledMs: number | null,
    blockedMs = this.time.lag?.blockedMs ?? 0,
  ): Promise<Result> {
    return attempt(start, { ...settings, origin: place }, place).then(
      (result) => {
        this.end(place, 'done', true);
        return result;
      },
      (error) => {
        const { call } = place;
        const isDefault = !settings.countsWaiting;
        const isInDoubt = isRingletError(error) && !error.definite;
        // Other threads keep timing a request while this one is blocked, so the call gets one more try.
        const wasBlocked = (this.time.lag?.blockedMs ?? 0) - blockedMs > settings.timeoutMs / 4;
        if (
          isDefault &&
          wasBlocked &&
          isTransient(error) &&
          !isInDoubt &&
          this.order.mayRepeat(call)
        )
          return this.run(place, start, settings, calledMs, Number.POSITIVE_INFINITY);
        if (isDefault && isRingletError(error, 'RINGLET_TIMEOUT'))
          (place.window as CallWindow).onTimeout(place);
        const hasRun = !isTransient(error) && settings.signal?.aborted !== true;
        if (calledMs !== null) this.logFailure(call, calledMs, error);
        this.end(place, isInDoubt ? 'in doubt' : 'failed', hasRun);
        throw error;
      },
    );
  }

  private logFailure(call: Call, calledMs: number, error: unknown): void {
    this.options.client.log?.addFailedCall(call, this.time.nowMs - calledMs, error);
  }

  private end(place: Place, outcome: Outcome, isProgress: boolean): void {
    const { call } = place;
    const window = place.window as CallWindow;
    const hasStarted = place.state !== 'queued';
    this.time.onProgress?.();
    this.time.lag?.retain(-1, window === this.callbacks);
    this.callDeadlines.remove(place);
    window.remove(place, isProgress);
    if (!hasStarted) call.started.release();
    place.onDecided();
    this.order.onSettled(call, outcome);
    place.ended?.release();
    window.advanceAfter(place, isProgress);
  }
}

/** The details that only some calls have. */
interface Submission {
  /** True for a change whose callback the host calls back under its locks (`lock-waiters.ts`). */
  readonly locksInHost?: boolean;
  /** True if the call may start although its window is full. */
  readonly needsNoRoom?: boolean;
}

const ORDINARY: Submission = {};

async function nothing(): Promise<void> {}

function mapOf(items: readonly ItemLocation[]): string {
  return splitRecordKey(items[0]!.recordKey).name;
}

function attempt<Result, Own extends Place>(
  start: Start<Result, Own>,
  settings: RequestSettings,
  place: Own,
): Promise<Result> {
  try {
    return start(settings, place);
  } catch (error) {
    return Promise.reject(error);
  }
}
