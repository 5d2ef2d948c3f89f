/**
 * A FIFO queue in front of a window of running operations. While calls wait, a periodic check takes blocked operations
 * out of the window. It also lets a flow go ahead if that has nothing running, or if its operations keep failing.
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
import { InFlightMap } from '../../core/base/in-flight-map.ts';
import { resumeIn, type Scope } from '../../core/base/steps.ts';
import type { HostTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { abortError, isRingletError } from '../../core/errors.ts';
import { RequestList } from '../../core/runtime/request-list.ts';
import { ConcurrencyWindow, type WindowSizes } from './concurrency-window.ts';
import { Flow, type Operation } from './operation.ts';
import { OverloadDetector } from './overload-detector.ts';
import { RunningOperations, type TransactionTimes } from './running-operations.ts';

/** The state that all queues of a client share. */
export interface QueueContext extends TransactionTimes {
  readonly time: HostTime;
  readonly deadlines: Deadlines;
  readonly traceScope: Scope<unknown> | undefined;
  /** Records the time that a call has waited, and whether it was then rejected. */
  onWaited(durationMs: number, hasFailed: boolean): void;
  waitingCount: number;
}

interface QueueOptions {
  readonly sizes: WindowSizes;
  readonly hasSlowStart?: boolean | undefined;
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
/** A flow or a queue without progress for this long gets to start an operation out of turn. */
const PROBE_MS = 250;
/** Only commits grow the window beyond this size, because the transactions may turn out to conflict. */
const EARLY_SIZE_MAX = 32;
/** Blocked writes resume together, so they may amount to only this many full windows. */
const BLOCKED_WINDOW_COUNT_MAX = 4;

export class AdmissionQueue {
  readonly running: RunningOperations;
  private readonly window: ConcurrencyWindow;
  private readonly context: QueueContext;
  private readonly options: QueueOptions;
  private readonly waiting = new RequestList<Operation>();
  private readonly flows = new InFlightMap<string | number, Flow>();
  /** It exists only while calls wait, so that an earlier overload cannot shed a later burst. */
  private overload: OverloadDetector | null = null;
  private isPinging = false;
  private advancedMs = 0;
  private sweepMs = 0;
  private checkMs = Number.POSITIVE_INFINITY;
  private pastLagMs = 0;
  private isAdvancing = false;

  constructor(context: QueueContext, options: QueueOptions) {
    this.context = context;
    this.options = options;
    this.window = new ConcurrencyWindow(options.sizes, context.timeoutMs, options.hasSlowStart);
    this.running = new RunningOperations(context, this.window);
  }

  get count(): number {
    return this.waiting.count + this.running.count;
  }

  /** The approximate number of requests that the operations need. */
  get demand(): number {
    return this.waiting.count + Math.min(this.running.load, this.running.count);
  }

  get hasRoom(): boolean {
    return this.waiting.count === 0 && this.running.load < this.window.size;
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
    if (operation.weight === 0) {
      this.leaveFlow(operation);
      return attempt(start, operation);
    }
    this.advancedMs = this.context.time.nowMs;
    this.running.begin(operation, this.advancedMs);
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
    this.running.end(operation);
    this.leaveFlow(operation);
    if (this.count === 0) {
      this.running.reset();
      this.overload = null;
      return;
    }
    // An explicit timeout may simply be too short, and a limit on requests says nothing about the partition.
    if (!isTransient(error))
      this.running.onSucceeded(operation, this.context.time.nowMs, this.waiting.count > 0);
    else if (
      !isRingletError(error, 'RINGLET_OVERLOADED') &&
      !(operation.settings.countsWaiting === true && isRingletError(error, 'RINGLET_TIMEOUT'))
    )
      flow.failureCount++;
    if (this.overload !== null) this.overload.endedCount++;
    this.advance();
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
    operation.hasWaited = this.running.isInBurst = true;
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
      if (next.weight > 0 && this.running.load >= this.window.size) break;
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
    const callbackCount = this.running.recount(nowMs, isLagging);
    if (this.overload?.update(this.demand, this.context.waitingCount, nowMs) === true) {
      for (const [at, operation] of waiting.all().entries())
        if (operation.weight > 0 && this.sheds(operation.settings, at)) operation.leave!(SHED);
    }
    this.advance();
    if (nowMs >= this.sweepMs) this.sweep(nowMs);
    if (!isLagging && waiting.count > 0 && nowMs - this.advancedMs > PROBE_MS) this.probe(nowMs);
    if (waiting.count === 0) this.overload = null;
    if (waiting.count > 0 || callbackCount > this.options.sizes.min) this.scheduleCheck();
  }

  /** Finds out whether the running operations are blocked by something other than the load. */
  private probe(nowMs: number): void {
    const { ping } = this.options;
    const { time, timeoutMs } = this.context;
    const newest = this.waiting.last!;
    if (ping === undefined) {
      // During an outage, a get that started now would fail later than those that keep waiting.
      if (newest.caller !== 'get') this.admit(newest);
      return;
    }
    if (
      this.isPinging ||
      nowMs - this.advancedMs < Math.min(2 * this.window.latencyMs, timeoutMs / 4)
    )
      return;
    const itemCount = this.running.all().reduce((sum, { items }) => sum + items.length, 0);
    if (itemCount >= BLOCKED_WINDOW_COUNT_MAX * this.options.sizes.max) return;
    const onResponse = (): void => {
      this.isPinging = false;
      if (time.nowMs - nowMs < LAG_MS_MAX && this.advancedMs < nowMs) this.running.markAllBlocked();
      this.advancedMs = time.nowMs;
    };
    this.isPinging = true;
    ping({ ...newest.settings, timeoutMs, signal: null, meter: undefined }).then(
      onResponse,
      onResponse,
    );
  }

  /** Fails the operations whose flows have stalled for their timeout, and lets those of idle or failing flows overtake. */
  private sweep(nowMs: number): void {
    const goesAhead = ({ runningCount, failureCount, progressMs }: Flow): boolean =>
      runningCount < failureCount ||
      (runningCount === 0 &&
        nowMs - progressMs > PROBE_MS &&
        Math.min(this.running.load, this.running.count) < 2 * this.window.size);
    if (
      !this.flows
        .values()
        .some((flow) => goesAhead(flow) || flow.failureCount > 0 || flow.isStalled)
    )
      return;
    this.sweepMs = nowMs + 3 * CHECK_MS + this.waiting.count / 100;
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
