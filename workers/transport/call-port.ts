/**
 * Calls over a link. Each end may offer methods and call those of the other, also while it carries
 * out a call itself: the cluster's thread asks a client what becomes of an item that the client is
 * changing. Calls of the host to its own threads go through comlink, see `control.ts`; it would
 * open a channel for each function that is called back.
 *
 * Invariants:
 * 1. Every call ends once: with its answer, at its deadline, when its signal is aborted, or when
 *    the link closes.
 * 2. A deadline counts from the call, or from the last sign that the other end is working: see
 *    {@link PendingCalls.noteProgress}.
 * 3. A method learns by its signal that nobody waits for it any more.
 */
import { decodeError, type ErrorData, encodeError } from '../../lib/core/error-serialization.ts';
import { clearTimeout, performance, setDeadline } from '../system/host-time.ts';
import type { MessageLink } from './message-link.ts';

/** Why a call has ended without an answer. */
export type CallEnd = 'late' | 'aborted' | 'closed';

/** How long a call waits for its answer. */
export interface Wait {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
  /** Makes the error of a call that ends without an answer. */
  readonly errorOf: (end: CallEnd) => unknown;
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
  readonly giveUp: (end: CallEnd) => void;
}

/**
 * The calls of this end that have no answer yet. {@link CallPort} and `control.ts` carry them to
 * the other end, and bring the answers.
 */
export class PendingCalls {
  /** The calls without an answer, under their ids, oldest first. */
  private readonly calls = new Map<number, PendingCall>();
  private readonly onGivenUp: (id: number, error: unknown) => void;
  private lastId = 0;
  private isClosed = false;

  /** @param onGivenUp Called when a call has ended without an answer. */
  constructor(onGivenUp: PendingCalls['onGivenUp']) {
    this.onGivenUp = onGivenUp;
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
    }: Wait,
    send: (id: number) => void,
  ): Promise<Answer> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) throw errorOf('closed');
      if (signal?.aborted === true) throw errorOf('aborted');
      const id = ++this.lastId;
      send(id);
      const giveUp = (end: CallEnd) => {
        const error = errorOf(end);
        this.reject(id, error);
        this.onGivenUp(id, error);
      };
      const onAbort = () => giveUp('aborted');
      const onDeadline = () => {
        // The answer may have come after the timer had run out.
        if (!this.calls.has(id)) return;
        const restMs = leftMs(performance.now() - call.sinceMs);
        if (restMs > 0) timer = setDeadline(onDeadline, restMs);
        else giveUp('late');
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
        giveUp,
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
   * @param answeredId Only later calls than this one get more time.
   */
  noteProgress(answeredId = 0): void {
    const nowMs = performance.now();
    for (const [id, call] of this.calls) if (id > answeredId) call.sinceMs = nowMs;
  }

  /** Ends all calls, and those that are made later. */
  close(): void {
    this.isClosed = true;
    for (const { giveUp } of [...this.calls.values()]) giveUp('closed');
  }
}

/** The messages of both ends. */
export type CallMessage =
  | {
      readonly type: 'call';
      readonly id: number;
      readonly method: string;
      readonly request: unknown;
    }
  /** The caller no longer waits. */
  | { readonly type: 'abandon'; readonly id: number }
  | { readonly type: 'answer'; readonly id: number; readonly value: unknown }
  | { readonly type: 'failure'; readonly id: number; readonly error: ErrorData };

/** Methods take plain data, and promise plain data. */
// biome-ignore lint/suspicious/noExplicitAny: the request of an arbitrary method; callers see the exact types.
type Methods<Names> = { [Name in keyof Names]: (request: any) => Promise<unknown> };

/** Methods as an end carries them out. @param signal Is aborted when nobody waits any more. */
type Served<Offered extends Methods<Offered>> = {
  [Name in keyof Offered]: (
    request: Parameters<Offered[Name]>[0],
    signal: AbortSignal,
  ) => ReturnType<Offered[Name]>;
};

export class CallPort<Offered extends Methods<Offered>, Called extends Methods<Called>> {
  private readonly port: Pick<MessageLink, 'postMessage'>;
  private readonly methods: Served<Offered>;
  /** Calls of this end that have no answer yet. */
  private readonly pending: PendingCalls;
  /** Calls of the other end that are being carried out. */
  private readonly served = new Map<number, AbortController>();

  /** The owner of the port hands its messages to {@link receive}, and calls {@link close} at its end. */
  constructor(port: Pick<MessageLink, 'postMessage'>, methods: Served<Offered>) {
    this.port = port;
    this.methods = methods;
    this.pending = new PendingCalls((id) => this.post({ type: 'abandon', id }));
  }

  get pendingCount(): number {
    return this.pending.count;
  }

  /** Calls a method of the other end. @throws what the method throws, or what `errorOf` makes */
  call<Method extends keyof Called & string>(
    method: Method,
    request: Parameters<Called[Method]>[0],
    wait: Wait,
  ): Promise<Awaited<ReturnType<Called[Method]>>> {
    return this.pending.make(wait, (id) => this.post({ type: 'call', id, method, request }));
  }

  /** Handles what the other end has sent. */
  receive(message: CallMessage): void {
    const { id } = message;
    // Calls that were given up may still be answered, and answered ones given up.
    if (message.type === 'answer') this.pending.resolve(id, message.value);
    else if (message.type === 'failure') this.pending.reject(id, decodeError(message.error));
    else if (message.type === 'abandon') this.served.get(id)?.abort();
    else void this.serve(id, message.method as keyof Offered, message.request);
  }

  private async serve(id: number, method: keyof Offered, request: unknown): Promise<void> {
    const aborter = new AbortController();
    this.served.set(id, aborter);
    let answer: CallMessage;
    try {
      // Messages are also read in the middle of other work, where no code of an application may run.
      await null;
      if (!Object.hasOwn(this.methods, method))
        throw new Error(`Unknown remote method ${String(method)}`);
      answer = { type: 'answer', id, value: await this.methods[method](request, aborter.signal) };
    } catch (error) {
      answer = { type: 'failure', id, error: encodeError(error) };
    }
    this.served.delete(id);
    this.post(answer);
  }

  private post(message: CallMessage): void {
    this.port.postMessage(message);
  }

  /** Ends all calls of both ends. */
  close(): void {
    this.pending.close();
    for (const aborter of this.served.values()) aborter.abort();
  }
}
