/**
 * Sends requests by the application's client until they are answered or their time is over. The SDK alone gives up
 * after three attempts, and at once when many requests fail together.
 *
 * Invariants:
 * 1. Any request may be carried out twice, so each must do no harm then.
 * 2. The error of a write is definite only if the server has refused every attempt, those of the SDK included.
 */

import { clearTimeout, hostTime, setDeadline } from '../../workers/system/host-time.ts';
import type { RequestSettings } from '../api/client/client.ts';
import { backoffMs, type JitteredBackoff } from '../core/base/backoff.ts';
import { callName } from '../core/base/check.ts';
import type { Prng } from '../core/base/prng.ts';
import { abortError, RingletError } from '../core/errors.ts';
import {
  clockAdvice,
  isRejection,
  isTransientServiceError,
  mayRenew,
  type ServiceError,
  tableError,
} from './table-errors.ts';

/** A call of the application, which may take several requests. */
export interface Call {
  readonly operation: string;
  /** When its time is over, by the monotonic clock. */
  readonly endMs: number;
  readonly signal: AbortSignal | null;
}

/** Notes whether an attempt of a write may have taken place without an answer. */
export interface Doubt {
  mayHaveApplied: boolean;
}

/** A client of the SDK, for tables or their streams. */
export interface Sender {
  send(command: never, options: { abortSignal: AbortSignal }): Promise<unknown>;
}

interface Command {
  readonly middlewareStack: { add(middleware: never, options: never): void };
}

interface HttpRequest {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
}

type Handler = (parts: { readonly request: HttpRequest }) => Promise<{
  readonly response?: { readonly headers?: Readonly<Record<string, string>> };
}>;

/** The attempts of one request, as the innermost step of the SDK sees them. */
interface Attempts {
  /** The last one has failed with this; `null` while one is under way. */
  failure: ServiceError | null;
  /** The least lead of this machine's clock over the server's; negative if it is behind. */
  aheadMs: number;
}

/** The SDK has 50 connections. More requests would wait there, and be taken for lost. */
const IN_FLIGHT_COUNT_MAX = 48;

/** A request without an answer is sent again after a third of its time, but no sooner than this. */
const ATTEMPT_MS_MIN = 1000;

/** The backoff between retries of a request, with full jitter. */
const BACKOFF: JitteredBackoff = { firstMs: 4, maxMs: 500, jitter: 1 };

const CLOCK_ERROR_MS_MAX = 60_000;

const TIMED_OUT = Symbol('late');

export function callOf(operation: string, { timeoutMs, signal }: RequestSettings): Call {
  return { operation, endMs: hostTime.nowMs + timeoutMs, signal };
}

export class TableRequests {
  readonly table: string;
  /** The address to which the client has sent the last request. */
  lastRequest: HttpRequest | null = null;
  isClosed = false;
  private readonly client: Sender;
  private readonly random: Prng;
  /** Each ends a wait. */
  private readonly interruptions = new Set<() => void>();
  /** The same by signals: a listener for each wait would make Node.js warn of a leak. */
  private readonly listeners = new WeakMap<AbortSignal, Set<() => void>>();
  private hasResponded = false;
  private inFlightCount = 0;
  /** Each lets a request begin, the oldest first. */
  private readonly waiting = new Set<() => void>();

  constructor(table: string, client: Sender, random: Prng) {
    this.table = table;
    this.client = client;
    this.random = random;
  }

  /**
   * @throws {RingletError} definite; RINGLET_TABLE if this machine's clock is wrong. The `cause` is the SDK's error.
   */
  async read<Output>(command: Command, call: Call, client = this.client): Promise<Output> {
    const attempts = this.observe(command, null);
    const output = await this.send<Output>(client, command, call, attempts, null);
    if (Math.abs(attempts.aheadMs) <= CLOCK_ERROR_MS_MAX) return output;
    const seconds = Math.round(Math.abs(attempts.aheadMs) / 1000);
    const problem = `${call.operation}(): this machine's clock is ${seconds} s ${attempts.aheadMs > 0 ? 'ahead of' : 'behind'} the clock of the table's server`;
    throw new RingletError('RINGLET_TABLE', problem, { advice: clockAdvice });
  }

  /** @throws {RingletError} definite unless the doubt is raised. The `cause` is the SDK's error. */
  write<Output>(
    command: Command,
    call: Call,
    doubt: Doubt = { mayHaveApplied: false },
  ): Promise<Output> {
    return this.send(this.client, command, call, this.observe(command, doubt), doubt);
  }

  private observe(command: Command, doubt: Doubt | null): Attempts {
    const attempts: Attempts = { failure: null, aheadMs: 0 };
    const middleware =
      (next: Handler): Handler =>
      async (parts) => {
        const sentMs = hostTime.wallMs;
        attempts.failure = null;
        this.lastRequest = parts.request;
        try {
          const result = await next(parts);
          const serverMs = Date.parse(result.response?.headers?.date ?? '');
          attempts.aheadMs =
            Math.max(0, sentMs - serverMs) + Math.min(0, hostTime.wallMs - serverMs) || 0;
          return result;
        } catch (error) {
          attempts.failure = error as ServiceError;
          if (doubt !== null && !isRejection(attempts.failure)) doubt.mayHaveApplied = true;
          throw error;
        }
      };
    const position = { step: 'deserialize', priority: 'high' };
    command.middlewareStack.add(middleware as never, position as never);
    return attempts;
  }

  private async send<Output>(
    client: Sender,
    command: Command,
    call: Call,
    attempts: Attempts,
    doubt: Doubt | null,
  ): Promise<Output> {
    const attemptMs = Math.max(ATTEMPT_MS_MIN, (call.endMs - hostTime.nowMs) / 3);
    let failure: ServiceError | null = null;
    let count = 0;
    for (; await this.acquire(call, doubt); count++) {
      const abort = new AbortController();
      attempts.failure = null;
      try {
        const response = client.send(command as never, { abortSignal: abort.signal });
        const waitMs = backoffMs({ firstMs: attemptMs, maxMs: call.endMs - hostTime.nowMs }, count);
        // The SDK pauses between its attempts. Otherwise one is under way.
        const giveUp = () => {
          failure = attempts.failure ?? failure;
          if (doubt !== null && attempts.failure === null) doubt.mayHaveApplied = true;
          abort.abort();
        };
        const output = await this.wait(response, waitMs, call, doubt, giveUp);
        this.hasResponded ||= output !== TIMED_OUT;
        if (output !== TIMED_OUT) return output as Output;
      } catch (error) {
        if (abort.signal.aborted) throw error;
        failure = error as ServiceError;
        const isTransient = isTransientServiceError(failure);
        if (!isTransient && !(this.hasResponded && mayRenew(failure))) break;
        if (doubt !== null && isTransient && !isRejection(failure)) doubt.mayHaveApplied = true;
      } finally {
        this.release();
      }
      await this.pause(count, call, doubt);
    }
    if (count === 0 && failure === null && this.inFlightCount === IN_FLIGHT_COUNT_MAX) {
      const problem = `${call.operation}(): timed out before the request was sent, because ${IN_FLIGHT_COUNT_MAX} other requests to the table "${this.table}" were in flight`;
      const advice = 'Make fewer calls concurrently, check the network, or increase the timeout.';
      const definite = doubt?.mayHaveApplied !== true;
      throw new RingletError('RINGLET_TIMEOUT', problem, { definite, advice });
    }
    throw tableError(call.operation, this.table, failure, doubt?.mayHaveApplied !== true);
  }

  /** Waits until a request may be sent. {@link release} must follow. @returns `false` if the time is over before */
  private async acquire(call: Call, doubt: Doubt | null): Promise<boolean> {
    this.checkNotInterrupted(call, doubt);
    const leftMs = call.endMs - hostTime.nowMs;
    if (leftMs <= 0) return false;
    if (this.inFlightCount < IN_FLIGHT_COUNT_MAX) {
      this.inFlightCount++;
      return true;
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    this.waiting.add(resolve);
    const leave = () => {
      if (!this.waiting.delete(resolve)) this.release();
    };
    return (await this.wait(promise, leftMs, call, doubt, leave)) !== TIMED_OUT;
  }

  private release(): void {
    const [next] = this.waiting;
    if (next === undefined) this.inFlightCount--;
    else if (this.waiting.delete(next)) next();
  }

  /** Waits before the next attempt: longer each time, by chance, and not beyond the end of the call. */
  async pause(count: number, call: Call, doubt: Doubt | null = null): Promise<void> {
    const pauseMs = backoffMs(BACKOFF, count, this.random);
    await this.wait(null, Math.min(pauseMs, call.endMs - hostTime.nowMs), call, doubt);
  }

  /**
   * Waits for some time, whatever the deadline of the call is.
   *
   * @param until Ends the wait early.
   * @throws {RingletError} definite: RINGLET_ABORTED, RINGLET_CLOSED
   */
  async sleep(
    durationMs: number,
    call: Call,
    until: Promise<unknown> | null = null,
  ): Promise<void> {
    await this.wait(until, durationMs, call, null);
  }

  /** @param giveUp Called if the wait ends before the work. */
  private wait<Result>(
    work: Promise<Result> | null,
    waitMs: number,
    call: Call,
    doubt: Doubt | null,
    giveUp?: () => void,
  ): Promise<Result | typeof TIMED_OUT> {
    return new Promise((resolve, reject) => {
      const listeners = call.signal === null ? null : this.listenersOf(call.signal);
      const end = (): boolean => {
        clearTimeout(timer);
        listeners?.delete(interrupt);
        return this.interruptions.delete(interrupt);
      };
      const interrupt = () => {
        if (!end()) return;
        giveUp?.();
        const error = this.interruptionOf(call, doubt);
        if (error === null) resolve(TIMED_OUT);
        else reject(error);
      };
      const timer = setDeadline(interrupt, Math.max(0, waitMs));
      this.interruptions.add(interrupt);
      listeners?.add(interrupt);
      work?.then(
        (result) => end() && resolve(result),
        (error: unknown) => end() && reject(error),
      );
      if (this.isClosed || call.signal?.aborted === true) interrupt();
    });
  }

  private listenersOf(signal: AbortSignal): Set<() => void> {
    const known = this.listeners.get(signal);
    if (known !== undefined) return known;
    const listeners = new Set<() => void>();
    this.listeners.set(signal, listeners);
    signal.addEventListener('abort', () => callAll(listeners), { once: true });
    return listeners;
  }

  /** @throws {RingletError} RINGLET_ABORTED, RINGLET_CLOSED, RINGLET_INTERRUPTED */
  checkNotInterrupted(call: Call, doubt: Doubt | null = null): void {
    const error = this.interruptionOf(call, doubt);
    if (error !== null) throw error;
  }

  private interruptionOf({ operation, signal }: Call, doubt: Doubt | null): RingletError | null {
    const definite = doubt?.mayHaveApplied !== true;
    if (signal?.aborted === true) return abortError(callName(operation), signal, definite);
    if (!this.isClosed) return null;
    const code = definite ? 'RINGLET_CLOSED' : 'RINGLET_INTERRUPTED';
    const advice = 'Await all requests before you call close(), or open the table again.';
    return new RingletError(code, `${operation}(): the store is closed`, { definite, advice });
  }

  close(): void {
    this.isClosed = true;
    callAll(this.interruptions);
  }
}

function callAll(functions: ReadonlySet<() => void>): void {
  for (const one of [...functions]) one();
}
