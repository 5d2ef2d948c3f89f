/**
 * A trial is the fault selector for one run of `ringlet try`. It records each request with its call
 * site and test, decides which faults may be injected into it, and passes it to the detectors that
 * make observations. The options and the report are shared with test processes as JSON.
 *
 * Invariants:
 * 1. No fault is injected into a request from test code, because production has no such requests. A
 *    test reads the latest writes, and the application immediately sees what a test has written.
 * 2. Once a read has missed a write, later reads see that write. A test that polls for it therefore
 *    terminates.
 */
import type { Exchange } from '../../../emulators/dynamo/exchange.ts';
import type { FaultName } from '../../../emulators/fault-options.ts';
import type { FaultSelector, RequestSelection } from '../../../emulators/fault-selector.ts';
import type { Sender } from '../../../emulators/sender.ts';
import { Continuations } from './continuations.ts';
import { LostUpdates } from './lost-updates.ts';
import { type Observation, Observations } from './observations.ts';
import { type Origin, type OriginOptions, Origins } from './origins.ts';
import { RepeatedWrites } from './repeated-writes.ts';
import { describeExchange, type RequestEvent, readable } from './request-events.ts';
import { isRedis, SuspectSet, type TestSuspect } from './suspects.ts';
import { Timelines } from './timelines.ts';

export interface TrialOptions extends OriginOptions {
  /**
   * True in the run without faults, which records the faults that apply to each request, and looks
   * for lost updates.
   */
  readonly isRehearsal: boolean;
  /** The local ports at which the application expects its one shared DynamoDB server. */
  readonly ports: readonly number[];
  /** The faults that may be injected in this run. */
  readonly faults: readonly FaultName[];
  /**
   * True if a stale read may also miss the writes of an earlier call into the application. It is
   * off by default, because in production the time between two calls usually exceeds the
   * replication lag.
   */
  readonly missesEarlierCalls: boolean;
  /** The only faults to inject, or `null` to inject faults wherever possible. */
  readonly only: readonly TestSuspect[] | null;
  /** The faults that must not be injected. */
  readonly except: readonly TestSuspect[];
  /** The test that `--test` selects. Requests from other tests count as test code. */
  readonly test: string | null;
}

/** The aggregated record of all requests of one kind from one call site in one test. */
export interface RecordedRequest extends Omit<Origin, 'call'> {
  /** The operation and the table, such as `GetItem carts`. */
  readonly request: string;
  count: number;
  /**
   * For each fault, the number of requests that it was injected into. The run without faults
   * instead counts the requests that the fault applies to.
   */
  readonly met: Partial<Record<FaultName, number>>;
  /** The time of the most recent request with an injected fault. */
  timeMs: number;
}

export interface TrialReport {
  readonly asked: readonly RecordedRequest[];
  /** The requests around injected faults. See {@link Timelines}. */
  readonly events: readonly RequestEvent[];
  readonly observations: readonly Observation[];
}

/**
 * For each operation, the fault that a lost response would hide. After a lost response the SDK
 * retries, and a successful retry keeps the application from seeing that fault. A lost response is
 * therefore not injected if the listed fault may be injected too. These operations are idempotent,
 * so a lost response alone would be harmless.
 */
const hiddenByLoss: Readonly<Record<string, FaultName>> = {
  BatchWriteItem: 'partialBatches',
  TransactWriteItems: 'conflicts',
};

/**
 * Matches the random parts of table names that tests generate, so that such names compare equal
 * across runs.
 */
const RANDOM = /[0-9a-f-]{16,}|\d{6,}/gi;

/**
 * The maximum number of distinct kinds of request that are recorded. It bounds the trial's memory.
 */
const RECORDED_COUNT_MAX = 20_000;

/** The amount by which the times of requests in the same millisecond differ, to keep their order. */
const TICK_MS = 0.001;

/** A request that is in flight. */
interface Started {
  readonly operation: string;
  readonly about: string;
  readonly origin: Origin;
  readonly recorded: RecordedRequest;
  readonly isAgain: boolean;
  readonly faults: FaultName[];
}

export class Trial implements FaultSelector {
  readonly options: TrialOptions;
  /** True while a test has set its own faults, in which case the server ignores this selector. */
  isPaused = false;
  private readonly origins: Origins;
  private readonly wanted: SuspectSet | null;
  private readonly unwanted: SuspectSet;
  private readonly requests = new Map<string, RecordedRequest>();
  /** The SDK invocation ids of recent requests, which identify automatic retries. */
  private readonly sent = new Set<string>();
  /** The records whose first injected fault is in the timelines. */
  private readonly faulted = new WeakSet<RecordedRequest>();
  private readonly timelines = new Timelines();
  private readonly observations = new Observations();
  private readonly continuations = new Continuations(this.observations);
  private readonly repeatedWrites = new RepeatedWrites(this.observations);
  private readonly lostUpdates = new LostUpdates(this.observations);
  /** The latest Redis command. The server reports no result for those, so the next request ends it. */
  private lastCommand: Started | null = null;
  private lastTimeMs = 0;

  constructor(options: TrialOptions) {
    this.options = options;
    this.origins = new Origins(options);
    this.wanted = options.only && new SuspectSet(options.only);
    this.unwanted = new SuspectSet(options.except);
  }

  /**
   * Returns the table namespace for the address that a client used. Each local port that the
   * project's settings do not list gets its own namespace. A project with such ports expects a
   * separate server for each test process, as jest-dynalite provides.
   */
  readonly spaceOf = (address: string): string => {
    const [, port] = /^(?:localhost|127\.0\.0\.1|\[?::1\]?):(\d+)$/.exec(address) ?? [];
    return port === undefined || this.options.ports.includes(Number(port)) ? '' : port;
  };

  /** Returns and clears what was recorded since the last report. */
  report(): TrialReport {
    this.endLastCommand();
    this.continuations.flush();
    const asked = [...this.requests.values()];
    this.requests.clear();
    return { asked, events: this.timelines.take(), observations: this.observations.take() };
  }

  /** True if test code sent the request, rather than the application under test. */
  isByTest(sender: Sender | null): boolean {
    return this.origins.of(sender).isByTest;
  }

  onInvalidTable(table: string, problems: readonly string[], sender: Sender | null): void {
    const sent = this.origins.of(sender);
    // Tests usually create the tables, so test code is blamed too.
    const origin = { ...sent, place: sent.place || (sent.places[0] ?? '') };
    const request = `CreateTable ${table.replace(RANDOM, '*')}`;
    const mistake = { kind: 'invalid-table', problems } as const;
    this.observations.add({ mistake, fault: null, request, origin, events: [] });
  }

  begin(operation: string, about: string, sender: Sender | null, timeMs: number): RequestSelection {
    this.endLastCommand();
    const name = `${operation} ${about}`;
    const origin = this.withSelection(this.origins.ofRequest(name, sender));
    const request = `${operation} ${about.split(' ', 1)[0]!.replace(RANDOM, '*')}`;
    const recorded = this.record(request, origin);
    // A Redis client resends a command after it has reconnected, with no application code in the stack.
    const isAgain = isRedis(request)
      ? sender?.caller?.places.length === 0 && this.repeatedWrites.isAwaited(name)
      : this.wasSent(sender?.invocation ?? null);
    const started: Started = { operation, about, origin, recorded, isAgain, faults: [] };
    if (isRedis(request)) this.lastCommand = started;
    const { isRehearsal, missesEarlierCalls } = this.options;
    return {
      mayInject: (fault) => this.mayInject(fault, started),
      inject: (fault) => {
        recorded.met[fault] = (recorded.met[fault] ?? 0) + 1;
        this.lastTimeMs = Math.max(timeMs, this.lastTimeMs + TICK_MS);
        recorded.timeMs = this.lastTimeMs;
        if (!isRehearsal) started.faults.push(fault);
        return !isRehearsal;
      },
      mayMiss: (writer) => {
        const { isByTest, call } = this.origins.of(writer);
        return !isByTest && (missesEarlierCalls || (call !== null && call === origin.call));
      },
      end: (exchange) => this.end(started, exchange),
    };
  }

  private withSelection(origin: Origin): Origin {
    const { test } = this.options;
    const isSelected = test === null || origin.test === '' || origin.test === test;
    return isSelected ? origin : { ...origin, isByTest: true };
  }

  private record(request: string, { call: _, ...origin }: Origin): RecordedRequest {
    const name = JSON.stringify([request, origin.places, origin.test, origin.file]);
    const recorded = this.requests.get(name) ?? {
      ...origin,
      request,
      count: 0,
      met: {},
      timeMs: 0,
    };
    if (this.requests.size < RECORDED_COUNT_MAX) this.requests.set(name, recorded);
    recorded.count++;
    return recorded;
  }

  private wasSent(invocation: string | null): boolean {
    if (invocation === null) return false;
    if (this.sent.has(invocation)) return true;
    if (this.sent.size >= RECORDED_COUNT_MAX) this.sent.clear();
    this.sent.add(invocation);
    return false;
  }

  private mayInject(fault: FaultName, { operation, about, origin, recorded }: Started): boolean {
    const { faults } = this.options;
    const { request, place, test } = recorded;
    if (origin.isByTest || !faults.includes(fault)) return false;
    const hidden = hiddenByLoss[operation];
    if (fault === 'lostAnswers' && hidden !== undefined && faults.includes(hidden)) return false;
    if (fault === 'smallPages' && this.continuations.isLooping(request, about, origin))
      return false;
    const suspect = { fault, request, place, test };
    return (this.wanted?.has(suspect) ?? true) && !this.unwanted.has(suspect);
  }

  private endLastCommand(): void {
    if (this.lastCommand !== null) this.end(this.lastCommand, null);
    this.lastCommand = null;
  }

  private end(started: Started, exchange: Exchange | null): void {
    const { operation, about, origin, recorded, isAgain, faults } = started;
    const { request, place, test, isByTest } = recorded;
    const event: RequestEvent = {
      ...{ request, place, test, isByTest, isAgain, faults },
      about: readable(about),
      outcome: exchange?.error?.type ?? 'ok',
      detail: exchange === null ? '' : describeExchange(operation, exchange),
    };
    const ended = { request, origin, event };
    if (exchange !== null) this.continuations.onEnd(ended, about, exchange);
    if (this.options.isRehearsal) {
      if (exchange !== null) this.lostUpdates.onEnd(ended, exchange);
      return;
    }
    this.repeatedWrites.onEnd(ended, `${operation} ${about}`, exchange);
    this.timelines.add(event, faults.length > 0 && !this.faulted.has(recorded));
    if (faults.length > 0) this.faulted.add(recorded);
  }
}
