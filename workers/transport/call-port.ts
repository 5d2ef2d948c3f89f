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
 *    {@link PendingCalls.recordProgress}.
 * 3. A method learns by its signal that nobody waits for it any more.
 */
import { decodeError, type ErrorData, encodeError } from '../../lib/core/error-serialization.ts';
import type { MessageLink } from './message-link.ts';
import { type CallWait, PendingCalls } from './pending-calls.ts';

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
    wait: CallWait,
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
    let response: CallMessage;
    try {
      // Messages are also read in the middle of other work, where no code of an application may run.
      await null;
      if (!Object.hasOwn(this.methods, method))
        throw new Error(`Unknown remote method ${String(method)}`);
      response = { type: 'answer', id, value: await this.methods[method](request, aborter.signal) };
    } catch (error) {
      response = { type: 'failure', id, error: encodeError(error) };
    }
    this.served.delete(id);
    this.post(response);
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
