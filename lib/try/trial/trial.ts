/**
 * A trial is the fault selector for one run of `ringlet try`. It records each request with its call
 * site and test, and decides which faults may be injected into it. The options and the recorded
 * requests are shared with test processes as JSON.
 *
 * Invariants:
 * 1. No fault is injected into a request from test code, because production has no such requests. A
 *    test reads the latest writes, and the application immediately sees what a test has written.
 * 2. Once a read has missed a write, later reads see that write. A test that polls for it therefore
 *    terminates.
 */
import path from 'node:path';
import type { FaultName } from '../../serve/fault-options.ts';
import type { FaultSelector, RequestSelection } from '../../serve/fault-selector.ts';
import type { Sender } from '../../serve/sender.ts';

/**
 * A possible cause of a test failure: one kind of fault, injected into one kind of request at one
 * call site.
 */
export interface Suspect {
  readonly fault: FaultName;
  /** The operation and the table, such as `GetItem carts`. */
  readonly request: string;
  /** The call site, such as `src/cart.ts:12`, or an empty string if it is unknown. */
  readonly place: string;
}

/**
 * Returns a string that identifies a fault at one call site and operation. The table is ignored if
 * the call site is known, because each test may use its own table.
 */
export function keyOf({ fault, request, place }: Suspect): string {
  return JSON.stringify([fault, place === '' ? request : request.split(' ', 1)[0], place]);
}

const ANY_CALL_SITE = '*';

/** A fault at one call site that is injected in only one test. */
export interface TestSuspect extends Suspect {
  readonly test: string;
}

export interface TrialOptions {
  /** The project's root directory. */
  readonly root: string;
  /**
   * True in the baseline run, which injects no faults but records which faults apply to each
   * request.
   */
  readonly isRehearsal: boolean;
  /** The local ports at which the application expects its one shared DynamoDB server. */
  readonly ports: readonly number[];
  /** The faults that may be injected in this run. */
  readonly faults: readonly FaultName[];
  /**
   * Source lines that send several different requests, such as a shared database helper. Their
   * callers count as the call site instead.
   */
  readonly wrappers: readonly string[];
  /**
   * True if a stale read may also miss the writes of an earlier call into the application. It is
   * off by default, because in production the time between two calls usually exceeds the
   * replication lag.
   */
  readonly missesEarlierCalls: boolean;
  /**
   * True if faults are also injected into requests from test code, because there is no application
   * between the tests and the server.
   */
  readonly meetsTests: boolean;
  /**
   * The only faults to inject, each with its call site and test, or `null` to inject faults
   * wherever possible.
   */
  readonly only: readonly TestSuspect[] | null;
}

/** The aggregated record of all requests of one kind from one call site in one test. */
export interface RecordedRequest extends Omit<Suspect, 'fault'> {
  readonly test: string;
  readonly file: string;
  /** All call sites in the project that led to the request, innermost first. */
  readonly places: readonly string[];
  readonly isByTest: boolean;
  /** True if the request reported its caller, which means that a preload module intercepted it. */
  readonly isKnown: boolean;
  count: number;
  /**
   * For each fault, the number of requests that it was injected into. The baseline run injects
   * nothing, and instead counts the requests that the fault applies to.
   */
  readonly met: Partial<Record<FaultName, number>>;
  /** The target of the most recent request with an injected fault, such as its table and key. */
  about: string;
  timeMs: number;
}

/**
 * One request and its outcome, for the timeline in a bug report. Events are recorded only in reruns
 * that inject selected faults.
 */
export interface RequestEvent {
  readonly request: string;
  readonly about: string;
  readonly place: string;
  readonly test: string;
  readonly isByTest: boolean;
  /** True if the request is an automatic retry by the SDK. */
  readonly isAgain: boolean;
  readonly faults: readonly FaultName[];
  /** The result of the request: `ok`, or the name of an error. */
  readonly outcome: string;
}

export interface TrialReport {
  readonly asked: readonly RecordedRequest[];
  readonly events: readonly RequestEvent[];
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

const EVENT_COUNT_MAX = 1000;

/**
 * Matches the random parts of table names that tests generate, so that such names compare equal
 * across runs.
 */
const RANDOM = /[0-9a-f-]{16,}|\d{6,}/gi;

/**
 * The maximum number of distinct kinds of request that are recorded. It bounds the trial's memory.
 */
const RECORDED_COUNT_MAX = 20_000;

/** Matches directories of tests and test helpers at any depth of a project. */
const TEST_DIRECTORY =
  /(?:^|\/)(?:__\w+__|specs?|e2e|test(?:s|ing)?(?:[-_]?(?:utils?|helpers?|support|data|lib|kit|fixtures?|setup|common))?)\//i;
/** Matches directories that hold test support code only if they are at the project's top level. */
const TOP_DIRECTORY = /^(?:support|scripts|seeds?|fixtures?|mocks?)\//i;
const TEST_FILE =
  /[._-](?:tests?|specs?|e2e)\.[cm]?(?:[jt]sx?|py|go)$|^(?:conftest|test_\w+)\.py$|^(?:jest|vitest)[.-]/i;

/** True if a call site, given relative to the project's root, is in test code. */
export function isInTest(place: string): boolean {
  const file = place.replace(/(?::\d+)+$/, '');
  const name = path.posix.basename(file);
  return TEST_DIRECTORY.test(file) || TOP_DIRECTORY.test(file) || TEST_FILE.test(name);
}

export class Trial implements FaultSelector {
  readonly options: TrialOptions;
  /** True while a test has set its own faults, in which case the server ignores this selector. */
  isPaused = false;
  /** The lookup keys of the faults that `options.only` selects. */
  private readonly wanted: ReadonlySet<string>;
  private readonly requests = new Map<string, RecordedRequest>();
  private readonly events: RequestEvent[] = [];
  /** The SDK invocation ids that have been seen, which identify automatic retries. */
  private readonly sent = new Set<string>();
  /** The most recent call sites of each request, keyed by its operation and target. */
  private readonly lastCallSites = new Map<string, readonly string[]>();

  constructor(options: TrialOptions) {
    this.options = options;
    this.wanted = new Set(
      options.only?.flatMap((one) => [
        JSON.stringify([keyOf(one), one.test]),
        JSON.stringify([keyOf({ ...one, place: ANY_CALL_SITE }), one.test]),
      ]),
    );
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

  /** True if {@link TrialOptions.only} selects this fault for this request. */
  private isWanted(fault: FaultName, { request, place, test }: RecordedRequest): boolean {
    const isThere = (from: string) => {
      const key = keyOf({ fault, request, place: from });
      return ['', test].some((name) => this.wanted.has(JSON.stringify([key, name])));
    };
    // A request without a call site matches any call site. Some clients queue requests until they
    // are connected, and queued requests lose their call sites.
    return isThere(place) || (place === '' && isThere(ANY_CALL_SITE));
  }

  /** Returns and clears the requests and events that were recorded since the last report. */
  report(): TrialReport {
    const recorded = [...this.requests.values()];
    this.requests.clear();
    return { asked: recorded, events: this.events.splice(0) };
  }

  begin(operation: string, about: string, given: Sender | null, timeMs: number): RequestSelection {
    const sender = this.withCallSites(`${operation} ${about}`, given);
    const { places, isByTest } = this.originOf(sender);
    const place = isByTest ? '' : callSiteOf(places, this.options);
    const request = `${operation} ${about.split(' ', 1)[0]!.replace(RANDOM, '*')}`;
    const { test = '', file = '' } = sender?.caller ?? {};
    const name = JSON.stringify([request, places, test, file]);
    let recorded = this.requests.get(name);
    if (recorded === undefined) {
      const relative = file === '' ? '' : this.relative(file);
      recorded = {
        request,
        place,
        places,
        isByTest,
        isKnown: sender?.caller != null,
        test,
        file: relative,
        count: 0,
        met: {},
        about,
        timeMs,
      };
      if (this.requests.size < RECORDED_COUNT_MAX) this.requests.set(name, recorded);
    }
    recorded.count++;
    const invocation = sender?.invocation ?? '';
    const isAgain = this.sent.has(invocation);
    if (invocation !== '' && this.sent.size < RECORDED_COUNT_MAX) this.sent.add(invocation);
    return this.follow(recorded, { about, timeMs, isAgain }, this.callOf(sender));
  }

  /**
   * Returns the object that selects and records the faults of one request.
   * @param call The call into the application that the request belongs to. See {@link callOf}.
   */
  private follow(
    recorded: RecordedRequest,
    {
      about,
      timeMs,
      isAgain,
    }: Pick<RecordedRequest, 'about' | 'timeMs'> & Pick<RequestEvent, 'isAgain'>,
    call: string | null,
  ): RequestSelection {
    const { faults: possible, only, isRehearsal, missesEarlierCalls } = this.options;
    const { request, place, test, isByTest } = recorded;
    const faults: FaultName[] = [];
    return {
      mayInject: (fault) => {
        if (isByTest || !possible.includes(fault)) return false;
        const hidden = hiddenByLoss[request.split(' ', 1)[0]!];
        if (fault === 'lostAnswers' && hidden !== undefined && possible.includes(hidden))
          return false;
        return only === null || this.isWanted(fault, recorded);
      },
      inject: (fault) => {
        faults.push(fault);
        recorded.met[fault] = (recorded.met[fault] ?? 0) + 1;
        recorded.about = about;
        recorded.timeMs = timeMs;
        return !isRehearsal;
      },
      mayMiss: (writer) => {
        if (this.isByTest(writer)) return false;
        return missesEarlierCalls || (call !== null && call === this.callOf(writer));
      },
      end: (outcome) => {
        if (only === null || only.length === 0 || this.events.length >= EVENT_COUNT_MAX) return;
        this.events.push({ request, about, place, test, isByTest, isAgain, faults, outcome });
      },
    };
  }

  /**
   * Fills in missing call sites from the last identical request. A client's automatic retry has no
   * application code in its stack.
   */
  private withCallSites(name: string, sender: Sender | null): Sender | null {
    if (sender?.caller == null) return sender;
    const { caller } = sender;
    if (caller.places.length === 0) {
      const places = this.lastCallSites.get(name) ?? [];
      return { ...sender, caller: { ...caller, places, calledCount: places.length } };
    }
    this.lastCallSites.set(name, caller.places);
    if (this.lastCallSites.size > RECORDED_COUNT_MAX) {
      this.lastCallSites.delete(this.lastCallSites.keys().next().value!);
    }
    return sender;
  }

  /**
   * Identifies the call into the application that a request belongs to: an incoming HTTP request,
   * or a function call in a test. It returns `null` if the call is unknown.
   */
  private callOf(sender: Sender | null): string | null {
    const { call = '', places = [], calledCount = 0, test = '' } = sender?.caller ?? {};
    if (call !== '') return call;
    // Only the stack frames that were captured when the request was sent are searched. Frames
    // captured earlier are skipped, because synchronous and async stack traces give different
    // columns for the same call.
    const from = places.slice(calledCount).find((place) => isInTest(this.relative(place)));
    return from === undefined ? null : `${test} ${from}`;
  }

  /** True if test code sent the request, rather than the application under test. */
  isByTest(sender: Sender | null): boolean {
    return this.originOf(sender).isByTest;
  }

  private originOf(sender: Sender | null): { places: string[]; isByTest: boolean } {
    const { places: given = [], test = '' } = sender?.caller ?? {};
    const places = [...new Set(given.map((place) => this.relative(place)))];
    const [first] = places;
    // A setup tool that creates tables before the tests has no call site in the project, and counts
    // as test code.
    const isTool = first === undefined && sender?.caller != null && test === '';
    const isByTest = isTool || (first !== undefined && isInTest(first));
    return { places, isByTest: isByTest && !this.options.meetsTests };
  }

  private relative(place: string): string {
    return path.relative(this.options.root, place).replaceAll('\\', '/');
  }
}

/**
 * Returns the source line to blame for a request, which is the innermost one that is not a shared
 * helper (a wrapper). It returns an empty string if none is known.
 * @param places All call sites of the request, innermost first.
 */
function callSiteOf(
  places: readonly string[],
  { wrappers, meetsTests }: Pick<TrialOptions, 'wrappers' | 'meetsTests'>,
): string {
  const lines = places.map(lineOf);
  const own = meetsTests ? lines : lines.filter((line) => !isInTest(line));
  return own.find((line) => !wrappers.includes(line)) ?? own[0] ?? '';
}

/** Removes the column from a call site. */
export function lineOf(place: string): string {
  return place.replace(/^(.*:\d+):\d+$/, '$1');
}
