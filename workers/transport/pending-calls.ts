/**
 * Tracks the remote calls that are in flight, with their timeouts and abort signals. `call-port.ts`
 * and `control.ts` send the calls and pass in the responses. All calls share one timer, which is
 * set for the earliest deadline.
 *
 * Invariants:
 * 1. Every call settles exactly once: with its response, at its deadline, when its signal is
 *    aborted, or on close.
 * 2. A timeout counts from the call, or from the last sign of progress on the other side
 *    ({@link PendingCalls.recordProgress}).
 */
import { addAbortListener, removeAbortListener } from '../../lib/core/base/abort-listeners.ts';
import {
  clearTimeout,
  type HostTimer,
  performance,
  setImmediate,
  setTimeout,
} from '../system/host-time.ts';

/** The reason why a call was abandoned without a response. `late` means that it timed out. */
export type AbandonReason = 'late' | 'aborted' | 'closed';

/** The settings that control how long a call waits for its response. */
export interface CallWait {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
  /** Creates the error for a call that is abandoned without a response. */
  readonly errorOf: (end: AbandonReason) => unknown;
  /**
   * Returns the time that remains after waiting for `waitedMs`. A result of 0 or less times the
   * call out.
   *
   * @default the remainder of `timeoutMs`
   */
  readonly leftMs?: (waitedMs: number) => number;
  /**
   * True if the call is made on behalf of others, so its timer must not keep this process alive.
   *
   * @default false
   */
  readonly isInBackground?: boolean;
  /**
   * True if the other side must be able to stop its work when the call is abandoned.
   *
   * @default true
   */
  readonly isCancelable?: boolean;
  /** Receives a result that arrives after the call was abandoned, in order to release what it holds. */
  readonly onLateResult?: ((result: never) => void) | undefined;
}

interface PendingCall {
  readonly wait: CallWait;
  /** The time at which the call was made, or at which the other side last showed progress. */
  sinceMs: number;
  /** The time at which the call's timeout is checked next. */
  dueMs: number;
  readonly onAbort: (() => void) | null;
  readonly resolve: (value: never) => void;
  readonly reject: (error: unknown) => void;
}

/** The longest delay of the timer, because timers overflow at about 25 days. */
const DELAY_MS_MAX = 86_400_000;

/**
 * Each check of the deadlines scans all calls. For every group of this many calls, the interval
 * between checks therefore grows by 1 ms.
 */
const CHECKS_PER_MS = 1000;

export class PendingCalls {
  /** The calls in flight by ID, oldest first. */
  private readonly calls = new Map<number, PendingCall>();
  private readonly onAbandoned: (id: number, error: unknown, wait: CallWait) => void;
  private lastId = 0;
  private isClosed = false;
  private timer: HostTimer | null = null;
  private timerDueMs = Number.POSITIVE_INFINITY;
  /** The number of calls for which the timer must keep the process alive. */
  private foregroundCount = 0;

  /** @param onAbandoned Called when a call has been abandoned without a response. */
  constructor(onAbandoned: PendingCalls['onAbandoned']) {
    this.onAbandoned = onAbandoned;
  }

  get count(): number {
    return this.calls.size;
  }

  /**
   * Makes a call and waits for its result.
   *
   * @param send Sends the call to the other side, whose response must carry the same ID.
   * @throws the error from `send` or `errorOf`, or the one passed to {@link reject}
   */
  make<Result>(wait: CallWait, send: (id: number) => void): Promise<Result> {
    return new Promise((resolve, reject) => {
      const { timeoutMs, signal, errorOf, isInBackground } = wait;
      if (this.isClosed) throw errorOf('closed');
      if (signal?.aborted === true) throw errorOf('aborted');
      const id = ++this.lastId;
      send(id);
      const onAbort = signal ? () => this.abandon(id, 'aborted') : null;
      addAbortListener(signal, onAbort!);
      const sinceMs = performance.now();
      const dueMs = sinceMs + Math.min(timeoutMs, DELAY_MS_MAX);
      this.calls.set(id, { wait, sinceMs, dueMs, onAbort, resolve, reject });
      if (isInBackground !== true && ++this.foregroundCount === 1) this.timer?.ref();
      if (dueMs < this.timerDueMs) this.setTimer(dueMs);
    });
  }

  private setTimer(dueMs: number): void {
    this.clearTimer();
    // The deadlines are checked only after the messages that have arrived by then were read.
    // Otherwise a thread that was busy would time out calls whose responses came in time.
    const onTimer = () => {
      const firedMs = performance.now();
      setImmediate(() => this.checkDeadlines(firedMs));
    };
    this.timerDueMs = dueMs;
    this.timer = setTimeout(onTimer, Math.max(1, Math.ceil(dueMs - performance.now())));
    if (this.foregroundCount === 0) this.timer.unref();
  }

  private clearTimer(): void {
    if (this.timer !== null) clearTimeout(this.timer);
    this.timer = null;
    this.timerDueMs = Number.POSITIVE_INFINITY;
  }

  /** Times out the calls that were due at `firedMs`, and sets the timer for the others. */
  private checkDeadlines(firedMs: number): void {
    this.clearTimer();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [id, call] of this.calls) {
      if (call.dueMs <= firedMs && !this.extend(call)) this.abandon(id, 'late');
      else nextMs = Math.min(nextMs, call.dueMs);
    }
    if (this.count > 0) this.setTimer(Math.max(nextMs, firedMs + this.count / CHECKS_PER_MS));
  }

  /** Postpones a call that is due, and returns false if it has no time left. */
  private extend(call: PendingCall): boolean {
    const { timeoutMs, leftMs } = call.wait;
    const nowMs = performance.now();
    const waitedMs = nowMs - call.sinceMs;
    const restMs = leftMs?.(waitedMs) ?? timeoutMs - waitedMs;
    call.dueMs = nowMs + Math.min(restMs, DELAY_MS_MAX);
    return restMs > 0;
  }

  private abandon(id: number, end: AbandonReason): void {
    const call = this.take(id);
    if (call === undefined) return;
    const error = call.wait.errorOf(end);
    call.reject(error);
    this.onAbandoned(id, error, call.wait);
  }

  /** Resolves a call with its response, unless the call has been abandoned. */
  resolve(id: number, value: unknown): void {
    this.take(id)?.resolve(value as never);
  }

  /** Rejects a call with an error, unless the call has been abandoned. */
  reject(id: number, error: unknown): void {
    this.take(id)?.reject(error);
  }

  private take(id: number): PendingCall | undefined {
    const call = this.calls.get(id);
    if (call === undefined) return call;
    this.calls.delete(id);
    const { signal, isInBackground } = call.wait;
    removeAbortListener(signal, call.onAbort!);
    if (isInBackground !== true && --this.foregroundCount === 0) this.timer?.unref();
    return call;
  }

  /**
   * Restarts the timeouts of the calls in flight, because the other side has shown progress.
   *
   * @param completedId The call that has just completed. Only later calls get more time.
   */
  recordProgress(completedId = 0): void {
    const nowMs = performance.now();
    for (const [id, call] of this.calls) if (id > completedId) call.sinceMs = nowMs;
  }

  /** Rejects all calls in flight and all future calls. */
  close(): void {
    this.isClosed = true;
    this.clearTimer();
    for (const id of [...this.calls.keys()]) this.abandon(id, 'closed');
  }
}
