/**
 * A FIFO queue in front of a window of running operations. While calls wait, a periodic check keeps the operations
 * that are blocked from blocking the others:
 *
 * - An operation leaves the window while its callback is idle, while it waits for such a callback, and once much
 *   younger operations have succeeded.
 * - A flow that has nothing running, or whose operations keep failing, goes ahead of the others.
 *
 * Invariants:
 * 1. Operations that share an item start in the order of their calls.
 * 2. A default timeout counts from the admission. If the flow has stalled, it counts from its last progress.
 * 3. An operation that fails in the queue has not started, so its error is definite.
 */

import { rejected } from '../../api/bucket/requests.ts';
import type { RequestSettings } from '../../api/client/request.ts';
import { queueTimeoutError } from '../../api/client/request-errors.ts';
import { bindContext, runDetached } from '../../core/base/async-context.ts';
import { callName } from '../../core/base/check.ts';
import type { Deadlines } from '../../core/base/deadlines.ts';
import { resumeIn, type Scope } from '../../core/base/steps.ts';
import type { HostTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { abortError, isRingletError } from '../../core/errors.ts';
import { RequestList } from '../../core/runtime/request-list.ts';
import { ConcurrencyWindow, type WindowSizes } from './concurrency-window.ts';
import { Flow, type Operation } from './operation.ts';
import { OverloadDetector } from './overload-detector.ts';

/** The state that all queues of a client share. */
export interface QueueContext {
  readonly time: HostTime;
  readonly timeoutMs: number;
  readonly deadlines: Deadlines;
  readonly traceScope: Scope<unknown> | undefined;
  /** Records the time that a call has waited, and whether it was then rejected. */
  onWaited(durationMs: number, hasFailed: boolean): void;
  /** The last time at which a transaction that may have a hot key was idle. */
  idleHolderMs: number;
  /** The duration of the last commit of a transaction. */
  commitMs: number;
  waitingCount: number;
}

interface QueueOptions {
  readonly sizes: WindowSizes;
  /** Resolves once the cluster has responded. Without it, only younger operations show that others are blocked. */
  readonly ping?: (settings: RequestSettings) => Promise<unknown>;
  /** Called with 1 when an operation enters the queue, and with -1 before it leaves. */
  readonly onWaiting?: (operation: Operation, change: number) => void;
}

type SheddingSettings = Pick<RequestSettings, 'priority' | 'countsWaiting' | 'timeoutMs'>;

export type Start<Result> = (operation: Operation) => Promise<Result>;

const CHECK_MS = 10;
/** If a check is later than this, callbacks that look idle may be computing. */
const LAG_MS_MAX = 25;
/** An operation counts as blocked after this time, plus a multiple of the usual latency. */
const BLOCKED_MS = 30;
const BLOCKED_FACTOR = 4;
/** A flow or a queue without progress for this long gets to start an operation out of turn. */
const PROBE_MS = 250;
/** Only commits grow the window beyond this size, because the transactions may turn out to conflict. */
const EARLY_SIZE_MAX = 32;
/** Consecutive writes of one key share their commits, so each takes this much of the window. */
const REPEATED_WEIGHT = 1 / 16;

export class AdmissionQueue {
  readonly window: ConcurrencyWindow;
  /** The admission and the end of the last success that needed most of its timeout during a burst. */
  slowSuccess: { readonly startMs: number; readonly endMs: number } | null = null;
  private readonly context: QueueContext;
  private readonly options: QueueOptions;
  private readonly waiting = new RequestList<Operation>();
  private readonly running = new RequestList<Operation>();
  private readonly flows = new Map<string | number, Flow>();
  /** The total weight of the running operations that are counted. */
  private load = 0;
  /** It exists from the first wait until the queue is idle. */
  private overload: OverloadDetector | null = null;
  private lastRank = 0;
  /** The highest rank of an operation that has succeeded. */
  private succeededRank = 0;
  private succeededMs = 0;
  /** The operations up to this rank have made no progress although the cluster was responsive. */
  private blockedRank = 0;
  private isPinging = false;
  private advancedMs = 0;
  private sweepMs = 0;
  private checkMs = Number.POSITIVE_INFINITY;
  private pastLagMs = 0;
  private isAdvancing = false;

  constructor(context: QueueContext, options: QueueOptions) {
    this.context = context;
    this.options = options;
    this.window = new ConcurrencyWindow(options.sizes, context.timeoutMs);
  }

  get count(): number {
    return this.waiting.count + this.running.count;
  }

  /** The approximate number of requests that the operations need. */
  get demand(): number {
    return this.waiting.count + Math.min(this.load, this.running.count);
  }

  get hasRoom(): boolean {
    return this.waiting.count === 0 && this.load < this.window.size;
  }

  /** The total time for which the event loop has been too busy to run the checks. */
  get lagMs(): number {
    return this.pastLagMs + Math.max(0, this.context.time.nowMs - this.checkMs - CHECK_MS);
  }

  run<Result>(operation: Operation, start: Start<Result>, skipsQueue = false): Promise<Result> {
    const startsNow = skipsQueue || this.hasRoom || operation.settings.signal?.aborted === true;
    const rejection =
      startsNow || operation.weight === 0 ? null : this.shed(operation.caller, operation.settings);
    if (rejection !== null) return rejection;
    const { flows } = this;
    operation.flow = flows.get(operation.flowName) ?? new Flow();
    if (operation.flow.count++ === 0) flows.set(operation.flowName, operation.flow);
    return startsNow ? this.start(operation, start) : this.enqueue(operation, start);
  }

  /** Returns the outcome of a new call if the queue is overloaded, and otherwise `null`. */
  shed(caller: string, settings: SheddingSettings): Promise<never> | null {
    if (!this.sheds(settings, this.waiting.count)) return null;
    this.context.onWaited(0, true);
    return this.overload!.rejectionOf(caller);
  }

  /** Starts all waiting operations, regardless of the window. */
  flush(): void {
    while (this.waiting.first !== null) this.waiting.first.leave!(null);
  }

  /** Grows the window once a callback has turned out to be cheap, without waiting for its commit. */
  onReturned(operation: Operation): void {
    operation.callback = null;
    if (this.waiting.count === 0 || this.window.size >= EARLY_SIZE_MAX) return;
    this.window.growIfFast(this.context.time.nowMs - operation.sinceMs, 2);
    this.advance();
  }

  // ------------------------------------------------------------------------------------ Running

  private start<Result>(operation: Operation, start: Start<Result>): Promise<Result> {
    const { flow, items } = operation;
    const nowMs = this.context.time.nowMs;
    if (operation.weight === 0) {
      this.leaveFlow(operation);
      return attempt(start, operation);
    }
    const key = items.length === 1 ? items[0]!.recordKey : undefined;
    if (key !== undefined && key === flow.lastKey && flow.runningCount > 0)
      operation.weight += REPEATED_WEIGHT - 1;
    if (operation.weight > Math.max(1, this.window.size / 4)) {
      operation.weight = Math.ceil(this.window.size / 4);
      operation.isTypical = false;
    }
    flow.lastKey = key;
    if (flow.runningCount++ === 0 && flow.failureCount === 0) flow.progressMs = nowMs;
    operation.sinceMs = operation.stepMs = this.advancedMs = nowMs;
    this.load += operation.weight;
    operation.rank = ++this.lastRank;
    this.running.add(operation);
    return attempt(start, operation).then(
      (result) => {
        this.end(operation, null);
        return result;
      },
      (error) => {
        this.end(operation, error);
        throw error;
      },
    );
  }

  private end(operation: Operation, error: unknown): void {
    const { flow } = operation;
    this.context.time.onProgress?.();
    this.running.remove(operation);
    if (operation.isCounted) this.load -= operation.weight;
    flow.runningCount--;
    this.leaveFlow(operation);
    if (this.count === 0) {
      this.window.reset();
      this.overload = this.slowSuccess = null;
      return;
    }
    // An explicit timeout may simply be too short, and a limit on requests says nothing about the partition.
    if (!isTransient(error)) this.onSucceeded(operation);
    else if (
      !isRingletError(error, 'RINGLET_OVERLOADED') &&
      !(operation.settings.countsWaiting === true && isRingletError(error, 'RINGLET_TIMEOUT'))
    )
      flow.failureCount++;
    if (this.overload !== null) this.overload.endedCount++;
    this.advance();
  }

  private onSucceeded({ flow, rank, sinceMs, weight, isTypical }: Operation): void {
    const { nowMs } = this.context.time;
    flow.progressMs = nowMs;
    flow.failureCount = 0;
    flow.isStalled = false;
    this.succeededRank = Math.max(this.succeededRank, rank);
    this.succeededMs = nowMs;
    this.window.onCompleted(nowMs - sinceMs, isTypical && this.waiting.count > 0 ? weight : 0);
    if (this.overload !== null && nowMs - sinceMs > this.context.timeoutMs / 2)
      this.slowSuccess = { startMs: sinceMs, endMs: nowMs };
  }

  private leaveFlow({ flow, flowName }: Operation): void {
    if (--flow.count === 0) this.flows.delete(flowName);
  }

  // ------------------------------------------------------------------------------------ Waiting

  private enqueue<Result>(operation: Operation, start: Start<Result>): Promise<Result> {
    const { context, waiting } = this;
    const { time, deadlines, traceScope } = context;
    const { signal, timeoutMs, countsWaiting, meter } = operation.settings;
    const { promise, resolve } = Promise.withResolvers<Result>();
    const sinceMs = time.nowMs;
    const resume = traceScope?.getStore() === undefined ? undefined : resumeIn(traceScope);
    const begin = () => resolve(this.start(operation, start));
    const beginInContext = bindContext(resume === undefined ? begin : () => resume(begin));
    const fail = (error: unknown): void => {
      leave(error);
      this.advance();
    };
    const onAbort = signal && (() => fail(abortError(callName(operation.caller), signal, true)));
    const deadline =
      countsWaiting === true
        ? deadlines.add(sinceMs + timeoutMs, () => fail(queueTimeoutError(operation)))
        : null;
    const leave = (error: unknown): void => {
      if (operation.leave !== null) {
        operation.leave = null;
        waiting.remove(operation);
        context.waitingCount--;
        this.options.onWaiting?.(operation, -1);
        if (error !== null) this.leaveFlow(operation);
      }
      // The timer of the deadline would not keep the process alive.
      if (error === TOO_LATE) return void time.sleep(deadline!.endMs - time.nowMs + CHECK_MS);
      time.onProgress?.();
      deadlines.cancel(deadline);
      signal?.removeEventListener('abort', onAbort!);
      context.onWaited(time.nowMs - sinceMs, error !== null);
      if (meter !== undefined) meter.queuedMs += time.nowMs - sinceMs;
      if (error === null) beginInContext();
      else resolve(error === SHED ? this.overload!.rejectionOf(operation.caller) : rejected(error));
    };
    operation.leave = leave;
    operation.sinceMs = sinceMs;
    operation.hasWaited = true;
    waiting.add(operation);
    context.waitingCount++;
    this.options.onWaiting?.(operation, 1);
    signal?.addEventListener('abort', onAbort!);
    this.overload ??= new OverloadDetector(context.timeoutMs, sinceMs);
    this.scheduleCheck();
    return promise;
  }

  private advance(): void {
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    for (let next = this.waiting.first; next !== null; next = this.waiting.first) {
      if (next.weight > 0 && this.load >= this.window.size) break;
      this.admit(next);
    }
    this.isAdvancing = false;
  }

  private admit(operation: Operation): void {
    const { settings } = operation;
    const timeoutMs = this.remainingMsOf(operation);
    if (timeoutMs < 1) return operation.leave!(queueTimeoutError(operation));
    if (
      settings.countsWaiting === true &&
      operation.weight > 0 &&
      timeoutMs < Math.min(settings.timeoutMs / 2, 1.5 * this.window.latencyMs)
    )
      return operation.leave!(TOO_LATE);
    operation.settings = { ...settings, timeoutMs };
    operation.leave!(null);
  }

  private remainingMsOf({
    flow,
    sinceMs,
    settings: { timeoutMs, countsWaiting },
  }: Operation): number {
    const { nowMs } = this.context.time;
    if (countsWaiting === true) return timeoutMs - (nowMs - sinceMs);
    // Without such evidence, this thread or the host may just have been blocked.
    const hasStalled = flow.failureCount > 0 || flow.isStalled;
    return hasStalled ? timeoutMs - (nowMs - Math.max(sinceMs, flow.progressMs)) : timeoutMs;
  }

  private sheds(settings: SheddingSettings, aheadCount: number): boolean {
    return (
      settings.priority === undefined &&
      this.overload?.rejects(
        aheadCount,
        settings.countsWaiting === true ? settings.timeoutMs : null,
      ) === true
    );
  }

  // ----------------------------------------------------------------------------- Periodic check

  private scheduleCheck(): void {
    const { time } = this.context;
    if (this.checkMs !== Number.POSITIVE_INFINITY) return;
    this.checkMs = time.nowMs + CHECK_MS;
    runDetached(() => void time.sleep(CHECK_MS).then(() => this.check()));
  }

  private check(): void {
    const { waiting } = this;
    const { nowMs } = this.context.time;
    const isLagging = nowMs - this.checkMs > LAG_MS_MAX;
    this.pastLagMs = this.lagMs;
    this.checkMs = Number.POSITIVE_INFINITY;
    const callbackCount = this.recount(nowMs, isLagging);
    if (this.overload?.update(this.demand, this.context.waitingCount, nowMs) === true) {
      for (const [at, operation] of waiting.all().entries())
        if (operation.weight > 0 && this.sheds(operation.settings, at)) operation.leave!(SHED);
    }
    this.advance();
    if (nowMs >= this.sweepMs) this.sweep(nowMs);
    if (!isLagging && waiting.count > 0 && nowMs - this.advancedMs > PROBE_MS) this.probe(nowMs);
    if (waiting.count > 0 || callbackCount > this.options.sizes.min) this.scheduleCheck();
  }

  /** Finds out whether the running operations are blocked by something other than the load. */
  private probe(nowMs: number): void {
    const { ping } = this.options;
    const { time, timeoutMs } = this.context;
    const newest = this.waiting.last!;
    if (ping === undefined) return this.admit(newest);
    if (
      this.isPinging ||
      nowMs - this.advancedMs < Math.min(2 * this.window.latencyMs, timeoutMs / 4)
    )
      return;
    const itemCount = this.running.all().reduce((sum, { items }) => sum + items.length, 0);
    if (itemCount >= BLOCKED_FACTOR * this.options.sizes.max) return;
    const onResponse = (): void => {
      this.isPinging = false;
      if (time.nowMs - nowMs < LAG_MS_MAX && this.advancedMs < nowMs)
        this.blockedRank = this.lastRank;
      this.advancedMs = time.nowMs;
    };
    this.isPinging = true;
    ping({ ...newest.settings, timeoutMs, signal: null, meter: undefined }).then(
      onResponse,
      onResponse,
    );
  }

  /** Decides which operations occupy the window. Returns the number of running callbacks. */
  private recount(nowMs: number, isLagging: boolean): number {
    const { context, window, slowSuccess } = this;
    const { timeoutMs } = context;
    // Callbacks that exceed their timeout are queueing elsewhere, for example in libuv's thread pool.
    const isBackedUp =
      slowSuccess !== null &&
      slowSuccess.endMs - slowSuccess.startMs > timeoutMs &&
      nowMs - slowSuccess.endMs < timeoutMs / 4;
    const hasIdleHolder = !isLagging && nowMs - context.idleHolderMs < BLOCKED_MS;
    let callbackCount = 0;
    this.load = 0;
    for (let operation = this.running.first; operation !== null; operation = operation.next) {
      const { callback, flow, sinceMs } = operation;
      const stepCount = callback === null ? -1 : 2 * callback.startedCount - callback.runningCount;
      if (operation.stepCount !== stepCount) operation.stepMs = nowMs;
      operation.stepCount = stepCount;
      const stepMs = nowMs - operation.stepMs;
      const isIdle =
        callback?.runningCount === 0 &&
        (!isLagging || !operation.isCounted || stepMs > timeoutMs / 10);
      const mayHaveHotKey =
        operation.caller === 'transaction' && (callback !== null || operation.isRetry);
      if (
        isIdle &&
        mayHaveHotKey &&
        (operation.isRetry || (stepMs < BLOCKED_MS && operation.stepCount > 0))
      )
        context.idleHolderMs = nowMs;
      const isBehindHolder =
        mayHaveHotKey &&
        (hasIdleHolder || (!operation.isCounted && stepMs > 0)) &&
        stepMs > BLOCKED_MS + BLOCKED_FACTOR * context.commitMs;
      // A bulk write takes longer than others without being blocked.
      const isBulk = !operation.isTypical && operation.items.length > 0;
      const isPassed = !isBulk && this.succeededRank > operation.rank;
      const isOvertaken =
        isPassed && this.succeededMs - sinceMs > BLOCKED_MS + BLOCKED_FACTOR * window.latencyMs;
      if (isPassed && this.succeededMs - flow.progressMs > timeoutMs / 4) flow.isStalled = true;
      if ((isIdle || isBehindHolder) && operation.isTypical) {
        operation.isTypical = false;
        window.growIfFast(0, 1);
      }
      operation.isCounted = !(
        (isIdle && !isBackedUp) ||
        isBehindHolder ||
        isOvertaken ||
        operation.rank <= this.blockedRank
      );
      if (operation.isCounted) this.load += operation.weight;
      if (callback !== null) callbackCount++;
    }
    return callbackCount;
  }

  /** Fails the operations whose flows have stalled for their timeout, and lets those of idle or failing flows overtake. */
  private sweep(nowMs: number): void {
    const goesAhead = ({ runningCount, failureCount, progressMs }: Flow): boolean =>
      runningCount < failureCount ||
      (runningCount === 0 &&
        nowMs - progressMs > PROBE_MS &&
        Math.min(this.load, this.running.count) < 2 * this.window.size);
    if (
      ![...this.flows.values()].some(
        (flow) => goesAhead(flow) || flow.failureCount > 0 || flow.isStalled,
      )
    )
      return;
    this.sweepMs = nowMs + BLOCKED_MS + this.waiting.count / 100;
    const passed = new Set<string>();
    for (const operation of this.waiting.all()) {
      const { items, flow, leave } = operation;
      if (leave === null) continue;
      const mayOvertake =
        operation.mayOvertake &&
        goesAhead(flow) &&
        !items.some(({ recordKey }) => passed.has(recordKey));
      if (mayOvertake || (flow.runningCount > 0 && this.remainingMsOf(operation) < 1))
        this.admit(operation);
      else for (const { recordKey } of items) passed.add(recordKey);
    }
  }
}

/** An operation that could not finish before its explicit deadline does not start, and fails at that deadline. */
const TOO_LATE = Symbol('too late');
const SHED = Symbol('shed');

function attempt<Result>(start: Start<Result>, operation: Operation): Promise<Result> {
  try {
    return start(operation);
  } catch (error) {
    return Promise.reject(error);
  }
}
