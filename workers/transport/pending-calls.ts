/**
 * Tracks the remote calls that are in flight, with their timeouts and abort signals. `call-port.ts`
 * and `control.ts` send the calls and pass in the responses.
 *
 * Invariants:
 * 1. Every call settles exactly once: with its response, at its deadline, when its signal is
 *    aborted, or on close.
 * 2. A timeout counts from the call, or from the last sign of progress on the other side
 *    ({@link PendingCalls.recordProgress}).
 */
import { clearTimeout, performance, setDeadline } from '../system/host-time.ts';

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
}

interface PendingCall {
  /** The time at which the call was made, or at which the other side last showed progress. */
  sinceMs: number;
  /** Clears the call's timer and removes its abort listener. */
  readonly finish: () => void;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  readonly abandon: (end: AbandonReason) => void;
}

export class PendingCalls {
  /** The calls in flight by ID, oldest first. */
  private readonly calls = new Map<number, PendingCall>();
  private readonly onAbandoned: (id: number, error: unknown) => void;
  private lastId = 0;
  private isClosed = false;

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
  make<Result>(
    {
      timeoutMs,
      signal,
      errorOf,
      isInBackground,
      leftMs = (waitedMs) => timeoutMs - waitedMs,
    }: CallWait,
    send: (id: number) => void,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) throw errorOf('closed');
      if (signal?.aborted === true) throw errorOf('aborted');
      const id = ++this.lastId;
      send(id);
      const abandon = (end: AbandonReason) => {
        const error = errorOf(end);
        this.reject(id, error);
        this.onAbandoned(id, error);
      };
      const onAbort = () => abandon('aborted');
      const onDeadline = () => {
        // The response may have arrived between the timer firing and this callback.
        if (!this.calls.has(id)) return;
        const restMs = leftMs(performance.now() - call.sinceMs);
        if (restMs > 0) timer = setDeadline(onDeadline, restMs);
        else abandon('late');
      };
      let timer = setDeadline(onDeadline, timeoutMs);
      if (isInBackground === true) timer.unref();
      signal?.addEventListener('abort', onAbort);
      const finish = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', onAbort);
      };
      const call: PendingCall = {
        sinceMs: performance.now(),
        finish,
        resolve: resolve as (value: unknown) => void,
        reject,
        abandon,
      };
      this.calls.set(id, call);
    });
  }

  /** Resolves a call with its response, unless the call has been abandoned. */
  resolve(id: number, value: unknown): void {
    this.take(id)?.resolve(value);
  }

  /** Rejects a call with an error, unless the call has been abandoned. */
  reject(id: number, error: unknown): void {
    this.take(id)?.reject(error);
  }

  private take(id: number): PendingCall | undefined {
    const call = this.calls.get(id);
    this.calls.delete(id);
    call?.finish();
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
    for (const { abandon } of [...this.calls.values()]) abandon('closed');
  }
}
