/**
 * Bidirectional remote procedure calls (RPC) over a message link. Each side can offer methods and
 * call those of the other, even while it is serving a call. For example, the cluster's thread calls
 * back a client to compute the new value of an item that the client is updating. The host's calls
 * to its worker threads use comlink instead (`control.ts`), which would open a channel for each
 * callback here.
 *
 * Invariants:
 * 1. Every call settles exactly once: with its response, at its deadline, when its signal is
 *    aborted, or when the link closes (`pending-calls.ts`).
 * 2. A method's signal is aborted when its caller has stopped waiting. A call that is not
 *    cancelable has no signal, which saves the cost of creating one.
 */
import { decodeError, type ErrorData, encodeError } from '../../lib/core/error-serialization.ts';
import type { MessageLink } from './message-link.ts';
import { type CallWait, PendingCalls } from './pending-calls.ts';

/** The messages that the two sides of a call port exchange. */
export type CallMessage =
  | {
      readonly type: 'call';
      readonly id: number;
      readonly method: string;
      /** See {@link CallWait.isCancelable}. */
      readonly isCancelable?: boolean | undefined;
      readonly request: unknown;
    }
  /** Cancels a call whose caller has stopped waiting. */
  | { readonly type: 'abandon'; readonly id: number }
  | {
      readonly type: 'answer';
      readonly id: number;
      readonly method: string;
      readonly value: unknown;
    }
  | { readonly type: 'failure'; readonly id: number; readonly error: ErrorData };

/** A set of remote methods, each of which takes plain data and resolves to plain data. */
// biome-ignore lint/suspicious/noExplicitAny: the request of an arbitrary method; callers see the exact types.
type Methods<Names> = { [Name in keyof Names]: (request: any) => Promise<unknown> };

/**
 * The implementations of remote methods. For a cancelable call, each also gets a signal that is
 * aborted when the caller stops waiting.
 */
export type Served<Offered extends Methods<Offered>> = {
  [Name in keyof Offered]: (
    request: Parameters<Offered[Name]>[0],
    signal: AbortSignal | null,
  ) => ReturnType<Offered[Name]>;
};

/** The ID of the calls that get no response. */
export const ONE_WAY_ID = 0;

export class CallPort<Offered extends Methods<Offered>, Called extends Methods<Called>> {
  private readonly port: Pick<MessageLink, 'postMessage'>;
  private readonly methods: Served<Offered>;
  /** The outgoing calls that are waiting for a response. */
  private readonly pending: PendingCalls;
  /** The abandoned calls whose results must be released, until their responses arrive. */
  private readonly abandoned = new Map<number, (result: never) => void>();
  /** The abort controllers of the incoming calls that are being served, by call ID. */
  private readonly served = new Map<number, AbortController>();

  /**
   * The port's owner must pass incoming messages to {@link receive}, and call {@link close} when
   * the port closes.
   */
  constructor(port: Pick<MessageLink, 'postMessage'>, methods: Served<Offered>) {
    this.port = port;
    this.methods = methods;
    this.pending = new PendingCalls((id, _, { onLateResult }) => {
      if (onLateResult !== undefined) this.abandoned.set(id, onLateResult);
      this.post({ type: 'abandon', id });
    });
  }

  get pendingCount(): number {
    return this.pending.count;
  }

  /**
   * Calls a method on the other side. It rejects with the method's error, or with the error from
   * `wait.errorOf`.
   */
  call<Method extends keyof Called & string>(
    method: Method,
    request: Parameters<Called[Method]>[0],
    wait: CallWait,
  ): Promise<Awaited<ReturnType<Called[Method]>>> {
    const { isCancelable } = wait;
    return this.pending.make(wait, (id) =>
      this.post({ type: 'call', id, method, isCancelable, request }),
    );
  }

  /** Calls a method on the other side, which sends no response. */
  notify<Method extends keyof Called & string>(
    method: Method,
    request: Parameters<Called[Method]>[0],
  ): void {
    this.post({ type: 'call', id: ONE_WAY_ID, method, isCancelable: false, request });
  }

  /** Handles a message from the other side. */
  receive(message: CallMessage): void {
    const { id } = message;
    if (this.abandoned.size > 0 && (message.type === 'answer' || message.type === 'failure')) {
      if (message.type === 'answer') this.abandoned.get(id)?.(message.value as never);
      this.abandoned.delete(id);
    }
    // Unknown IDs are ignored, because a response and a cancellation can cross in transit.
    if (message.type === 'answer') this.pending.resolve(id, message.value);
    else if (message.type === 'failure') this.pending.reject(id, decodeError(message.error));
    else if (message.type === 'abandon') this.served.get(id)?.abort();
    else void this.serve(message);
  }

  private async serve(call: Extract<CallMessage, { type: 'call' }>): Promise<void> {
    const { id, method, isCancelable = true, request } = call;
    const aborter = isCancelable ? new AbortController() : null;
    if (aborter !== null) this.served.set(id, aborter);
    try {
      // The method is deferred, because messages are also read in the middle of other work, where
      // application code must not run.
      await null;
      if (!Object.hasOwn(this.methods, method))
        throw new Error(`Unknown remote method ${String(method)}`);
      const value = await this.methods[method as keyof Offered](request, aborter?.signal ?? null);
      // A result that cannot be encoded fails the call, instead of crashing this process.
      if (id !== ONE_WAY_ID) this.post({ type: 'answer', id, method, value });
    } catch (error) {
      if (id !== ONE_WAY_ID) this.post({ type: 'failure', id, error: encodeError(error) });
    }
    if (aborter !== null) this.served.delete(id);
  }

  private post(message: CallMessage): void {
    this.port.postMessage(message);
  }

  /** Rejects all outgoing calls and aborts all incoming ones. */
  close(): void {
    this.pending.close();
    for (const aborter of this.served.values()) aborter.abort();
  }
}
