/**
 * The running operations of a queue, and their share of its window. An operation does not count while its callback is
 * idle, while it waits for such a callback, or once much younger operations have succeeded.
 */
import { RequestList } from '../../core/runtime/request-list.ts';
import type { ConcurrencyWindow } from './concurrency-window.ts';
import type { Operation } from './operation.ts';

/** The timings with which all queues of a client detect transactions that wait for an idle one. */
export interface TransactionTimes {
  readonly timeoutMs: number;
  /** The last time at which a transaction that may have a hot key was idle. */
  idleHolderMs: number;
  /** The duration of the last commit of a transaction. */
  commitMs: number;
}

/** An operation counts as blocked after this time, plus a multiple of the usual latency. */
const BLOCKED_MS = 30;
const BLOCKED_FACTOR = 4;
/** Consecutive writes of one key share their commits, so each takes this much of the window. */
const REPEATED_WEIGHT = 1 / 16;

export class RunningOperations extends RequestList<Operation> {
  /** The admission and the end of the last success that needed most of its timeout during a burst. */
  slowSuccess: { readonly startMs: number; readonly endMs: number } | null = null;
  /** The total weight of the running operations that are counted. */
  load = 0;
  /** True from the first wait until the queue is idle. */
  isInBurst = false;
  private readonly context: TransactionTimes;
  private readonly window: ConcurrencyWindow;
  private lastRank = 0;
  /** The highest rank of an operation that has succeeded. */
  private succeededRank = 0;
  private succeededMs = 0;
  /** The operations up to this rank have made no progress although the cluster was responsive. */
  private blockedRank = 0;

  constructor(context: TransactionTimes, window: ConcurrencyWindow) {
    super();
    this.context = context;
    this.window = window;
  }

  begin(operation: Operation, nowMs: number): void {
    const { flow, items } = operation;
    const key = items.length === 1 ? items[0]!.recordKey : undefined;
    if (key !== undefined && key === flow.lastKey && flow.runningCount > 0)
      operation.weight += REPEATED_WEIGHT - 1;
    if (operation.weight > Math.max(1, this.window.size / 4)) {
      operation.weight = Math.ceil(this.window.size / 4);
      operation.isTypical = false;
    }
    flow.lastKey = key;
    if (flow.runningCount++ === 0 && flow.failureCount === 0) flow.progressMs = nowMs;
    operation.sinceMs = operation.stepMs = nowMs;
    this.load += operation.weight;
    operation.rank = ++this.lastRank;
    this.add(operation);
  }

  end(operation: Operation): void {
    this.remove(operation);
    if (operation.isCounted) this.load -= operation.weight;
    operation.flow.runningCount--;
  }

  reset(): void {
    this.window.reset();
    this.slowSuccess = null;
    this.isInBurst = false;
  }

  markAllBlocked(): void {
    this.blockedRank = this.lastRank;
  }

  onSucceeded(
    { flow, rank, sinceMs, weight, isTypical }: Operation,
    nowMs: number,
    hasQueue: boolean,
  ): void {
    flow.progressMs = nowMs;
    flow.failureCount = 0;
    flow.isStalled = false;
    this.succeededRank = Math.max(this.succeededRank, rank);
    this.succeededMs = nowMs;
    this.window.onCompleted(nowMs - sinceMs, isTypical && hasQueue ? weight : 0);
    if (this.isInBurst && nowMs - sinceMs > this.context.timeoutMs / 2)
      this.slowSuccess = { startMs: sinceMs, endMs: nowMs };
  }

  /** Decides which operations occupy the window. Returns the number of running callbacks. */
  recount(nowMs: number, isLagging: boolean): number {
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
    for (let operation = this.first; operation !== null; operation = operation.next) {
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
}
