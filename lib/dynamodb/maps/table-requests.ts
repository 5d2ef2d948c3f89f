/**
 * Sends requests through the application's DynamoDB client, and retries them with exponential
 * backoff until they succeed or reach their deadline. The SDK's own retries are not enough: it
 * gives up after three attempts, or immediately when many requests fail together. A semaphore
 * limits the requests in flight.
 *
 * Invariants:
 *
 * 1. Any request may be executed twice, so every request must be idempotent.
 * 2. The error of a write is definite only if the server rejected every attempt, including the
 *    SDK's own retries.
 */

import { clearTimeout, hostTime, setDeadline } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { addAbortListener, removeAbortListener } from '../../core/base/abort-listeners.ts';
import { backoffMs, type JitteredBackoff } from '../../core/base/backoff.ts';
import { callName } from '../../core/base/check.ts';
import type { Prng } from '../../core/base/prng.ts';
import { isTransientServiceError, type ServiceError } from '../../core/base/transient.ts';
import { abortError, RingletError } from '../../core/errors.ts';
import { clockAdvice, isRejection, mayRenew, tableError } from './table-errors.ts';

/** One call by the application, which may need several requests. */
export interface Call {
  readonly operation: string;
  /** The call's deadline on the monotonic clock. */
  readonly endMs: number;
  readonly signal: AbortSignal | null;
}

/**
 * Tracks whether a write is in doubt, because an attempt may have been applied without a response.
 */
export interface InDoubtFlag {
  mayHaveApplied: boolean;
}

/** An AWS SDK client for DynamoDB or DynamoDB Streams. */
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

/** The state of a request's HTTP attempts, as observed by the innermost SDK middleware. */
interface Attempts {
  /** The error of the last attempt, or `null` while an attempt is in flight. */
  failure: ServiceError | null;
  /**
   * A lower bound on how far this machine's clock is ahead of the server's. It is negative if the
   * clock is behind.
   */
  aheadMs: number;
}

/**
 * The maximum number of requests in flight. The SDK's pool has 50 connections, and further requests
 * would queue there and be mistaken for lost requests.
 */
const IN_FLIGHT_COUNT_MAX = 48;

/**
 * A request without a response is retried after a third of its timeout, but no sooner than this.
 */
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
  /** The last HTTP request that the client sent, which reveals the server's endpoint. */
  lastRequest: HttpRequest | null = null;
  isClosed = false;
  private readonly client: Sender;
  private readonly random: Prng;
  /** Callbacks that cancel the pending waits when the store closes. */
  private readonly interruptions = new Set<() => void>();
  private hasResponded = false;
  private inFlightCount = 0;
  /** Callbacks that resume the requests waiting for a slot, with the oldest first. */
  private readonly waiting = new Set<() => void>();

  constructor(table: string, client: Sender, random: Prng) {
    this.table = table;
    this.client = client;
    this.random = random;
  }

  /**
   * Sends a read request with retries.
   *
   * @throws {RingletError} Always definite, with the SDK's error as its `cause`. RINGLET_TABLE if
   * this machine's clock is skewed.
   */
  async read<Output>(command: Command, call: Call, client = this.client): Promise<Output> {
    const attempts = this.observe(command, null);
    const output = await this.send<Output>(client, command, call, attempts, null);
    if (Math.abs(attempts.aheadMs) <= CLOCK_ERROR_MS_MAX) return output;
    const seconds = Math.round(Math.abs(attempts.aheadMs) / 1000);
    const problem = `${call.operation}(): this machine's clock is ${seconds} s ${attempts.aheadMs > 0 ? 'ahead of' : 'behind'} the clock of the table's server`;
    throw new RingletError('RINGLET_TABLE', problem, { advice: clockAdvice });
  }

  /**
   * Sends a write request with retries.
   *
   * @throws {RingletError} Definite unless `doubt.mayHaveApplied` is set. Its `cause` is the SDK's
   * error.
   */
  write<Output>(
    command: Command,
    call: Call,
    doubt: InDoubtFlag = { mayHaveApplied: false },
  ): Promise<Output> {
    return this.send(this.client, command, call, this.observe(command, doubt), doubt);
  }

  private observe(command: Command, doubt: InDoubtFlag | null): Attempts {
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
    doubt: InDoubtFlag | null,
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
        // Cancels the request. If the SDK is between two of its own attempts, the last failure is
        // known. Otherwise an attempt is in flight, so a write is in doubt.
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

  /**
   * Acquires a slot for a request in flight. The caller must {@link release} it.
   *
   * @returns `false` if the deadline passed first.
   */
  private async acquire(call: Call, doubt: InDoubtFlag | null): Promise<boolean> {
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

  /**
   * Waits before a retry, using exponential backoff with jitter. It never waits beyond the call's
   * deadline.
   */
  async pause(count: number, call: Call, doubt: InDoubtFlag | null = null): Promise<void> {
    const pauseMs = backoffMs(BACKOFF, count, this.random);
    await this.wait(null, Math.min(pauseMs, call.endMs - hostTime.nowMs), call, doubt);
  }

  /**
   * Waits for a duration, regardless of the call's deadline.
   *
   * @param until A promise that ends the wait early.
   * @throws {RingletError} RINGLET_ABORTED or RINGLET_CLOSED, both definite.
   */
  async sleep(
    durationMs: number,
    call: Call,
    until: Promise<unknown> | null = null,
  ): Promise<void> {
    await this.wait(until, durationMs, call, null);
  }

  /**
   * Waits for `work` until a timeout, an abort or the store's shutdown.
   *
   * @param giveUp Called if the wait ends before `work` settles.
   */
  private wait<Result>(
    work: Promise<Result> | null,
    waitMs: number,
    call: Call,
    doubt: InDoubtFlag | null,
    giveUp?: () => void,
  ): Promise<Result | typeof TIMED_OUT> {
    return new Promise((resolve, reject) => {
      const end = (): boolean => {
        clearTimeout(timer);
        removeAbortListener(call.signal, interrupt);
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
      addAbortListener(call.signal, interrupt);
      work?.then(
        (result) => end() && resolve(result),
        (error: unknown) => end() && reject(error),
      );
      if (this.isClosed || call.signal?.aborted === true) interrupt();
    });
  }

  /** @throws {RingletError} RINGLET_ABORTED, RINGLET_CLOSED, RINGLET_INTERRUPTED */
  checkNotInterrupted(call: Call, doubt: InDoubtFlag | null = null): void {
    const error = this.interruptionOf(call, doubt);
    if (error !== null) throw error;
  }

  private interruptionOf(
    { operation, signal }: Call,
    doubt: InDoubtFlag | null,
  ): RingletError | null {
    const definite = doubt?.mayHaveApplied !== true;
    if (signal?.aborted === true) return abortError(callName(operation), signal, definite);
    if (!this.isClosed) return null;
    const code = definite ? 'RINGLET_CLOSED' : 'RINGLET_INTERRUPTED';
    const advice = 'Await all requests before you call close(), or open the table again.';
    return new RingletError(code, `${operation}(): the store is closed`, { definite, advice });
  }

  close(): void {
    this.isClosed = true;
    for (const interrupt of [...this.interruptions]) interrupt();
  }
}
