/**
 * Control calls from the host to its worker threads, made with comlink over a message port. They
 * are too slow for the data path, because each call costs proxies and structured clones.
 *
 * Invariants:
 * 1. Errors that the thread throws keep their codes.
 * 2. Calls are started in the order in which they were made, so each response restarts the
 *    timeouts of all later calls.
 * 3. A thread sends no heartbeat while it loads, which can take long on a busy machine. Until its
 *    first sign of progress, timeouts are therefore measured in CPU time ({@link LOADING_FACTOR}).
 */
import type { MessagePort } from 'node:worker_threads';
import { type Endpoint, expose, type Remote, releaseProxy, transfer, wrap } from 'comlink';
import { decodeError, type ErrorData, encodeError } from '../../lib/core/error-serialization.ts';
import { isRingletError, RingletError } from '../../lib/core/errors.ts';
import { type AbandonReason, PendingCalls } from './pending-calls.ts';

/** The methods that a thread offers to its host. They take and return plain data. */
// biome-ignore lint/suspicious/noExplicitAny: the parameters of an arbitrary method; callers see the exact types.
type ControlMethods<Api> = { [Name in keyof Api]: (...parameters: any[]) => unknown };

/**
 * The result of a control call. Errors are sent as plain data, because comlink would lose their
 * code and cause.
 */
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
 * Adapts a port for comlink without using the port's own `addEventListener`. That method wraps each
 * message in an event object, and Node.js loads its whole HTTP client to get the event class.
 * Loading it took a third of a thread's startup time.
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
 * A hard limit for calls to a thread that is still loading, as a multiple of the timeout. During
 * loading, the normal timeout counts only CPU time. This limit counts elapsed time, in case the
 * thread waits for something that never happens.
 */
const LOADING_FACTOR = 10;
/** The minimum interval between timeout checks for a thread that is still loading. */
const POLL_MS_MIN = 50;

/** Calls the methods that a thread offers with {@link exposeControl}. */
export class Control<Api extends ControlMethods<Api>> {
  private readonly port: MessagePort;
  private readonly timeoutMs: number;
  /** This reference must be kept: comlink releases the port when its proxy is garbage-collected. */
  private readonly remote: Remote<Dispatcher>;
  private readonly pending: PendingCalls;
  private isClosed = false;
  /** Returns the CPU time of the process. It is `null` once the thread has loaded. */
  private cpuTimeMs: (() => number) | null;

  /**
   * @param onTimeout Called when a call has timed out.
   * @param cpuTimeMs Returns the CPU time of the process. Pass it if the thread has not loaded yet.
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
   * Calls a method of the thread.
   *
   * @throws {RingletError} RINGLET_NODE_STOPPED if the thread has exited, or RINGLET_TIMEOUT
   */
  call<Name extends keyof Api & string>(
    name: Name,
    ...parameters: Parameters<Api[Name]>
  ): Promise<Awaited<ReturnType<Api[Name]>>> {
    return this.transferCall(name, [], ...parameters);
  }

  /** Works like {@link call}, and also transfers the given ports, which occur in the parameters. */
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

  /**
   * Returns the time that remains before a call times out.
   *
   * @param usedMs The CPU time of the process when the call was made.
   */
  private leftMs(waitedMs: number, usedMs: number): number {
    const { timeoutMs, cpuTimeMs } = this;
    const isPatient = cpuTimeMs !== null && waitedMs < LOADING_FACTOR * timeoutMs;
    if (!isPatient || waitedMs < timeoutMs) return timeoutMs - waitedMs;
    const leftMs = timeoutMs - (cpuTimeMs() - usedMs);
    return leftMs <= 0 ? leftMs : Math.max(POLL_MS_MIN, leftMs);
  }

  /**
   * Restarts the timeouts of the calls in flight, because the thread has loaded and shown progress.
   */
  recordProgress(completedId?: number): void {
    this.cpuTimeMs = null;
    this.pending.recordProgress(completedId);
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    // The proxy is released, because comlink would otherwise retain each unanswered call and
    // whatever its caller references.
    this.remote[releaseProxy]();
    this.port.close();
    this.pending.close();
  }
}

/** Creates the error of a node's start that a kill or a later start has canceled. */
export function canceledStartError(): RingletError {
  return new RingletError('RINGLET_NODE_STOPPED', 'The node was stopped while it was starting', {
    advice:
      'Check `cluster.events.recent` for the reason, and restart the node if you still need it.',
  });
}
