/** Tracks the calls that are in flight. */
import { clearTimeout, performance, setDeadline } from '../system/host-time.ts';

/** Why a call has ended without an answer. */
export type AbandonReason = 'late' | 'aborted' | 'closed';

/** How long a call waits for its answer. */
export interface CallWait {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
  /** Makes the error of a call that ends without an answer. */
  readonly errorOf: (end: AbandonReason) => unknown;
  /**
   * The time that is left after a wait of `waitedMs`, 0 or less if the call has to end.
   *
   * @default what is left of `timeoutMs`
   */
  readonly leftMs?: (waitedMs: number) => number;
  /** The call is made for others, and does not show that this process has something to do. @default false */
  readonly isInBackground?: boolean;
}

interface PendingCall {
  /** When the call was made, or when the other thread last showed progress. */
  sinceMs: number;
  /** Takes the call's deadline and signal away. */
  readonly finish: () => void;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  readonly abandon: (end: AbandonReason) => void;
}

/**
 * The calls of this end that have no answer yet. {@link CallPort} and `control.ts` carry them to
 * the other end, and bring the answers.
 */
export class PendingCalls {
  /** The calls without an answer, under their ids, oldest first. */
  private readonly calls = new Map<number, PendingCall>();
  private readonly onAbandoned: (id: number, error: unknown) => void;
  private lastId = 0;
  private isClosed = false;

  /** @param onAbandoned Called when a call has ended without an answer. */
  constructor(onAbandoned: PendingCalls['onAbandoned']) {
    this.onAbandoned = onAbandoned;
  }

  get count(): number {
    return this.calls.size;
  }

  /**
   * Makes a call, and waits for its end.
   *
   * @param send Sends it to the other thread. Its answer has the same id.
   * @throws what `send` or `errorOf` says, or the error that {@link reject} is given
   */
  make<Answer>(
    {
      timeoutMs,
      signal,
      errorOf,
      isInBackground,
      leftMs = (waitedMs) => timeoutMs - waitedMs,
    }: CallWait,
    send: (id: number) => void,
  ): Promise<Answer> {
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
        // The answer may have come after the timer had run out.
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

  /** Ends a call with its answer, unless it was given up. */
  resolve(id: number, value: unknown): void {
    this.take(id)?.resolve(value);
  }

  /** Ends a call with an error, unless it was given up. */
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
   * Restarts the deadlines of waiting calls, because the other thread has shown that it is working.
   *
   * @param completedId Only later calls than this one get more time.
   */
  recordProgress(completedId = 0): void {
    const nowMs = performance.now();
    for (const [id, call] of this.calls) if (id > completedId) call.sinceMs = nowMs;
  }

  /** Ends all calls, and those that are made later. */
  close(): void {
    this.isClosed = true;
    for (const { abandon } of [...this.calls.values()]) abandon('closed');
  }
}
