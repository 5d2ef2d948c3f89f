/**
 * Admission control for the map calls of one client. Each thread and process has its own, so a call never waits for
 * the host in order to start. A call first waits for its predecessors (`call-order.ts`), and then for a place in a
 * window (`call-window.ts`). Writes, reads and callbacks have a window each, so that slow disks delay no read.
 *
 * Invariant: a default timeout counts from the start of a call, and omits the time in which this thread is blocked.
 */

import type { RequestSettings } from '../../../client/request.ts';
import { queueFullError } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { splitRecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { Deadlines } from '../../../core/base/deadlines.ts';
import { Latch } from '../../../core/base/latch.ts';
import type { Scope } from '../../../core/base/steps.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { TrackedCalls } from '../../../core/base/tracked-calls.ts';
import { isTransient } from '../../../core/base/transient.ts';
import { defaultLimits } from '../../../core/config/limits.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { ItemLocation } from '../format/item.ts';
import { Call, type Start } from '../order/call.ts';
import { CallOrder, type Outcome } from '../order/call-order.ts';
import { CallWindow, type WindowEnvironment } from './call-window.ts';
import { beginWait, type WaitContext } from './waiting-call.ts';

export interface AdmissionOptions extends WindowEnvironment {
  readonly traceScope?: Scope<unknown>;
}

/** A read of a range of one map. */
export interface Query {
  readonly caller: string;
  readonly map: string;
  readonly settings: RequestSettings;
  /** Returns true if a cache of this thread has the result. It is called only if the query would have to wait. */
  readonly isCached?: () => boolean;
}

/** With fewer running callbacks than this, they do not yield to the event loop. */
const PACED_COUNT_MIN = 8;

export class Admission implements WaitContext {
  readonly time: HostTime;
  readonly deadlines: Deadlines;
  readonly traceScope: Scope<unknown> | undefined;
  readonly order: CallOrder = new CallOrder();
  /** The calls that have several steps, or that do not pass through here. */
  readonly tracked: TrackedCalls = new TrackedCalls();
  waits: WaitContext['waits'] = null;
  waitingBytes = 0;
  isClosed = false;
  private readonly options: AdmissionOptions;
  private readonly writes: CallWindow;
  private readonly reads: CallWindow;
  private readonly callbacks: CallWindow;
  /** The rejected calls of one burst share an error, because each error takes several KiB. */
  private full: { readonly caller: string; readonly result: Promise<never> } | null = null;
  private readonly draining: (() => void)[] = [];

  constructor(options: AdmissionOptions) {
    const context = { environment: options, order: this.order, waitingCount: 0 };
    this.options = options;
    this.time = options.time;
    this.traceScope = options.traceScope;
    this.deadlines = new Deadlines(options.time);
    this.writes = new CallWindow(context, 1, options.limits.clientSentCountMax);
    this.reads = new CallWindow(context, 1 / 2);
    this.callbacks = new CallWindow(context, 1 / 2);
  }

  // -------------------------------------------------------------------------------------- Calls

  write<Result>(
    caller: string,
    items: readonly ItemLocation[],
    bytes: number,
    settings: RequestSettings,
    start: Start<Result>,
    kind: 'write' | 'long write' | 'stream' = 'write',
    partCountMax?: number,
  ): Promise<Result> {
    const call = new Call(kind, caller, settings, splitRecordKey(items[0]!.recordKey).name, items);
    call.bytes = bytes;
    if (partCountMax !== undefined) call.divide(partCountMax);
    return this.submit(this.writes, call, start);
  }

  /** Runs a write whose callback decides under the locks of its items. It must then call `call.onDecided()`. */
  change<Result>(
    caller: string,
    items: readonly ItemLocation[],
    settings: RequestSettings,
    start: Start<Result>,
  ): Promise<Result> {
    const call = new Call(
      'write',
      caller,
      settings,
      splitRecordKey(items[0]!.recordKey).name,
      items,
    );
    return this.submit(this.writes, call, start, this.options.items.sharedHost !== undefined);
  }

  /** Runs a callback of a long write. It may be waiting for later calls, so those wait for it at most one timeout. */
  async runInside<Result>(write: Call, callback: () => Result): Promise<Awaited<Result>> {
    const { signal } = write.settings;
    const release = () => write.releaseParts();
    const deadline = this.deadlines.add(this.time.nowMs + this.options.requestTimeoutMs, release);
    addAbortListener(signal, release);
    try {
      return await this.order.runInside(write, callback);
    } finally {
      removeAbortListener(signal, release);
      this.deadlines.cancel(deadline);
    }
  }

  /** Returns the outcome of a write without options if the queue is overloaded, and otherwise `null`. */
  shedWrite(caller: string, map: string): Promise<never> | null {
    return this.counted(this.writes.shed({ kind: 'write', caller, map, settings: {} }));
  }

  /** Runs a read of known items (`ordered-reads.ts`). One that waits for a commit takes its place among the writes. */
  read<Result>(call: Call, start: Start<Result>): Promise<Result> {
    return this.submit(call.kind === 'read' ? this.reads : this.writes, call, start);
  }

  /** Runs a read of a range once the earlier writes of its map have started. */
  query<Result>(query: Query, start: Start<Result>): Promise<Result> {
    const { caller, map, settings, isCached } = query;
    const call = new Call('listing', caller, settings, map);
    const mayPass = !this.reads.hasRoom && !this.order.hasUnstartedWrites(map);
    return mayPass && isCached?.() === true
      ? start(settings, call)
      : this.submit(this.reads, call, start);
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
    return this.submit(this.reads, new Call('range', caller, settings, map), async () => {});
  }

  /** Runs a transaction or a snapshot. A snapshot must call `order.holdWrites()` when it starts. */
  callback<Result>(
    kind: 'snapshot' | 'transaction',
    settings: RequestSettings,
    start: Start<Result>,
  ): Promise<Result> {
    return this.submit(this.callbacks, new Call(kind, kind, settings, ''), start);
  }

  /** Returns a promise if a callback must let others run before it continues. */
  readonly pace = (): Promise<void> | undefined =>
    this.callbacks.running.count >= PACED_COUNT_MIN ? this.time.pace?.() : undefined;

  /** Commits a transaction. It needs a place, because many callbacks that were idle can return together. */
  commit(
    transaction: Call,
    items: readonly ItemLocation[],
    settings: RequestSettings,
    start: Start<void>,
  ): Promise<void> {
    const call = new Call('commit', 'transaction', settings, '', items);
    call.hasReservation = transaction.hasReservation;
    call.earlier = call.hasReservation ? null : transaction.earlier;
    // While the commit waits for earlier calls, those may need the transaction's place.
    transaction.activity = { runningCount: 0 };
    const committing = this.submit(this.writes, call, start);
    if (!call.hasWaited || call.ready.isOpen) transaction.activity = null;
    return committing;
  }

  // ------------------------------------------------------------------------------------ Closing

  private get calls(): Call[] {
    const windows = [this.callbacks, this.writes, this.reads];
    return windows.flatMap(({ waiting, running }) => [...waiting.all(), ...running.all()]);
  }

  /** Waits until all calls so far have settled, or the client is closed. */
  async drain(): Promise<void> {
    // A library such as Keyv passes a call on only after some microtasks.
    await this.time.sleep(0);
    const drained = new Latch();
    drained.follow(this.tracked.cut());
    for (const { finished } of this.calls) drained.follow(finished);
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
    for (const call of this.calls) call.endWait?.(null);
    for (const resolve of this.draining) resolve();
  }

  // -------------------------------------------------------------------------- Starting and waiting

  private submit<Result>(
    window: CallWindow,
    call: Call,
    start: Start<Result>,
    locksInHost = false,
  ): Promise<Result> {
    const { settings } = call;
    if (this.isClosed || this.order.isExempt(settings))
      return settings.after?.then(() => start(settings, call)) ?? attempt(start, settings, call);
    const rejection =
      window.hasRoom && window.waiting.count === 0 ? null : this.refuse(window, call);
    if (rejection !== null) return rejection;
    if (this.options.client.log) call.submittedMs = this.time.nowMs;
    this.time.lag?.retain(1, window === this.callbacks);
    if (locksInHost) this.order.lockWaiters.add(call, this.options.client.hasSlowLinks === true);
    const mayStart = this.order.add(call) && window.hasRoom;
    // The writes in the window may be waiting for the reservation that a commit releases.
    if (!mayStart && !call.hasReservation) return this.enqueue(window, call, start);
    window.begin(call);
    const running = this.run(window, call, start, settings);
    call.started.release();
    return running;
  }

  /** Returns the outcome of a call for which the queue has no room, and otherwise `null`. */
  private refuse(window: CallWindow, call: Call): Promise<never> | null {
    const { caller, bytes } = call;
    const { clientCountMax, clientSentCountMax, clientHeldCountMax, clientHeldBytesMax } =
      this.options.limits;
    // Other calls, such as the writes of one key, need not send a request each.
    const countMax =
      call.isWrite && this.order.isFree(call.items.slice(0, 1))
        ? Math.min(clientCountMax, clientSentCountMax + clientHeldCountMax)
        : Math.max(clientCountMax, defaultLimits.clientCountMax);
    const count = window.waiting.count + window.running.count;
    if (count < countMax && (bytes === 0 || this.waitingBytes <= clientHeldBytesMax)) {
      this.full = null;
      return this.counted(window.shed(call));
    }
    if (this.full?.caller !== caller)
      this.full = { caller, result: Promise.reject(queueFullError(call, count)) };
    return this.counted(this.full.result);
  }

  private counted(rejection: Promise<never> | null): Promise<never> | null {
    if (rejection !== null) this.waits?.record(0, true);
    return rejection;
  }

  private enqueue<Result>(window: CallWindow, call: Call, start: Start<Result>): Promise<Result> {
    const { promise, resolve } = Promise.withResolvers<Result>();
    const reject = (outcome: Promise<never>): void => {
      resolve(outcome);
      if (this.options.client.log) outcome.catch((error) => this.logFailure(call, error));
      this.end(window, call, 'failed', false);
    };
    beginWait(this, call, (own) => resolve(this.run(window, call, start, own)), reject);
    window.addWaiting(call);
    this.order.whenReady(call, () => window.onReady(call));
    return promise;
  }

  private run<Result>(
    window: CallWindow,
    call: Call,
    start: Start<Result>,
    settings: RequestSettings,
    blockedMs = this.time.lag?.blockedMs ?? 0,
  ): Promise<Result> {
    return attempt(start, settings, call).then(
      (result) => {
        this.end(window, call, 'done', true);
        return result;
      },
      (error) => {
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
          return this.run(window, call, start, settings, Number.POSITIVE_INFINITY);
        if (isDefault && isRingletError(error, 'RINGLET_TIMEOUT')) window.hasTimedOut = true;
        const hasRun = !isTransient(error) && settings.signal?.aborted !== true;
        this.logFailure(call, error);
        this.end(window, call, isInDoubt ? 'in doubt' : 'failed', hasRun);
        throw error;
      },
    );
  }

  private logFailure(call: Call, error: unknown): void {
    if (call.submittedMs >= 0)
      this.options.client.log?.addFailedCall(call, this.time.nowMs - call.submittedMs, error);
  }

  private end(window: CallWindow, call: Call, outcome: Outcome, isProgress: boolean): void {
    this.time.onProgress?.();
    this.time.lag?.retain(-1, window === this.callbacks);
    window.remove(call, isProgress);
    this.order.onSettled(call, outcome);
    window.advance();
  }
}

function attempt<Result>(
  start: Start<Result>,
  settings: RequestSettings,
  call: Call,
): Promise<Result> {
  try {
    return start(settings, call);
  } catch (error) {
    return Promise.reject(error);
  }
}
