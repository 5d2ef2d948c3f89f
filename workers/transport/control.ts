/**
 * Control calls from the host to its threads, made with comlink over a message port. They are too
 * slow for the data path, because each call costs proxies and structured clones.
 *
 * Invariants:
 * 1. Errors that the thread throws keep their codes.
 * 2. Calls are carried out in the order in which they were made. So an answer gives all later calls
 *    their whole time anew.
 * 3. A thread gives no sign while it loads. On a very busy machine that takes long, although nothing
 *    is wrong. So until its first sign the processor's time counts: see {@link LOADING_FACTOR}.
 */
import type { MessagePort } from 'node:worker_threads';
import { type Endpoint, expose, type Remote, releaseProxy, transfer, wrap } from 'comlink';
import { decodeError, type ErrorData, encodeError } from '../../lib/core/error-serialization.ts';
import { isRingletError, RingletError } from '../../lib/core/errors.ts';
import { type AbandonReason, PendingCalls } from './pending-calls.ts';

/** The methods that a thread offers to its host. They take and return plain data. */
// biome-ignore lint/suspicious/noExplicitAny: the parameters of an arbitrary method; callers see the exact types.
type ControlMethods<Api> = { [Name in keyof Api]: (...parameters: any[]) => unknown };

/** Errors travel as data, because comlink loses their code and cause. */
type CallOutcome = { readonly value: unknown } | { readonly error: ErrorData };

interface Dispatcher {
  call(name: string, parameters: unknown[]): Promise<CallOutcome>;
}

/** Makes the methods of `api` callable through a port. */
export function exposeControl<Api extends ControlMethods<Api>>(api: Api, port: MessagePort): void {
  const dispatcher: Dispatcher = {
    async call(name, parameters) {
      try {
        return { value: await api[name as keyof Api](...parameters) };
      } catch (error) {
        return { error: encodeError(error) };
      }
    },
  };
  expose(dispatcher, endpointOf(port));
}

/**
 * Adapts a port for comlink. Ports have an `addEventListener` of their own, but with it Node.js
 * makes an event of each message, and loads its whole HTTP client to get the class for that. This
 * took a third of the time in which a thread starts.
 */
function endpointOf(port: MessagePort): Endpoint {
  const listeners = new Map<unknown, (data: unknown) => void>();
  return {
    postMessage: port.postMessage.bind(port),
    addEventListener: (type, listener) => {
      const listen = (data: unknown) => (listener as (event: object) => void)({ data });
      listeners.set(listener, listen);
      port.on(type, listen);
    },
    removeEventListener: (type, listener) => {
      port.off(type, listeners.get(listener)!);
    },
  };
}

/**
 * A thread that loads has as much processor time as it has time otherwise, and so many times that
 * before it is ended in any case: it may wait for something that never comes.
 */
const LOADING_FACTOR = 10;
/** The pause until a thread that loads is looked at again. */
const POLL_MS_MIN = 50;

/** Calls the methods that a thread offers with {@link exposeControl}. */
export class Control<Api extends ControlMethods<Api>> {
  private readonly port: MessagePort;
  private readonly timeoutMs: number;
  /** This reference must be kept: comlink releases the port when its proxy is garbage-collected. */
  private readonly remote: Remote<Dispatcher>;
  private readonly pending: PendingCalls;
  private isClosed = false;
  /** The processor time that the process has used, while the thread loads; then `null`. */
  private cpuTimeMs: (() => number) | null;

  /**
   * @param onTimeout Called when a call has reached its deadline.
   * @param cpuTimeMs The processor time that the process has used, if the thread is still to load.
   */
  constructor(
    port: MessagePort,
    timeoutMs: number,
    onTimeout: (error: RingletError) => void,
    cpuTimeMs: (() => number) | null = null,
  ) {
    this.cpuTimeMs = cpuTimeMs;
    this.port = port;
    this.timeoutMs = timeoutMs;
    this.pending = new PendingCalls((_, error) => {
      if (isRingletError(error, 'RINGLET_TIMEOUT')) onTimeout(error);
    });
    this.remote = wrap<Dispatcher>(endpointOf(port));
    port.once('close', () => this.close());
  }

  /**
   * Calls a method.
   *
   * @throws {RingletError} RINGLET_NODE_STOPPED if the thread ended, RINGLET_TIMEOUT at the
   * deadline
   */
  call<Name extends keyof Api & string>(
    name: Name,
    ...parameters: Parameters<Api[Name]>
  ): Promise<Awaited<ReturnType<Api[Name]>>> {
    return this.transferCall(name, [], ...parameters);
  }

  /** As {@link call}, and transfers ports that occur in the parameters. */
  transferCall<Name extends keyof Api & string>(
    name: Name,
    ports: readonly MessagePort[],
    ...parameters: Parameters<Api[Name]>
  ): Promise<Awaited<ReturnType<Api[Name]>>> {
    const errorOf = (end: AbandonReason) =>
      end === 'late'
        ? new RingletError(
            'RINGLET_TIMEOUT',
            `A worker thread did not respond to the control call \`${name}\` within ${this.timeoutMs} ms`,
            {
              advice:
                'Check for an overloaded machine or an unresponsive disk, or raise `controlTimeoutMs`.',
            },
          )
        : new RingletError(
            'RINGLET_NODE_STOPPED',
            `A worker thread exited before it responded to the control call \`${name}\``,
            {
              advice:
                'Check `cluster.events.recent` for the reason, and wait until its nodes are up again.',
            },
          );
    const usedMs = this.cpuTimeMs?.() ?? 0;
    const leftMs = (waitedMs: number) => this.leftMs(waitedMs, usedMs);
    const wait = { timeoutMs: this.timeoutMs, signal: null, errorOf, leftMs };
    return this.pending.make(wait, (id) => {
      const moved = transfer(parameters, [...ports] as unknown as Parameters<typeof transfer>[1]);
      this.remote.call(name, moved).then(
        (outcome) => this.end(id, outcome),
        (error) => this.pending.reject(id, error),
      );
    });
  }

  private end(id: number, outcome: CallOutcome): void {
    this.recordProgress(id);
    if ('error' in outcome) this.pending.reject(id, decodeError(outcome.error));
    else this.pending.resolve(id, outcome.value);
  }

  /** @param usedMs The processor time that the process had used when the call was made. */
  private leftMs(waitedMs: number, usedMs: number): number {
    const { timeoutMs, cpuTimeMs } = this;
    const isPatient = cpuTimeMs !== null && waitedMs < LOADING_FACTOR * timeoutMs;
    if (!isPatient || waitedMs < timeoutMs) return timeoutMs - waitedMs;
    const leftMs = timeoutMs - (cpuTimeMs() - usedMs);
    return leftMs <= 0 ? leftMs : Math.max(POLL_MS_MIN, leftMs);
  }

  /** See {@link PendingCalls.recordProgress}. */
  recordProgress(completedId?: number): void {
    this.cpuTimeMs = null;
    this.pending.recordProgress(completedId);
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    // Comlink would keep a call without an answer, and whatever its caller has.
    this.remote[releaseProxy]();
    this.port.close();
    this.pending.close();
  }
}
