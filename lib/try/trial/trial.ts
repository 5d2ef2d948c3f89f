/**
 * The requests of a program whose tests run under `ringlet try`: which of them may meet a fault, and where each came from.
 *
 * Invariants:
 * 1. A test's own requests meet no fault, since production has no tests: it reads the last writes, and the
 *    program knows at once what a test has written.
 * 2. A change that a read has missed once is known from then on. So a test that waits for it comes to an end.
 */
import path from 'node:path';
import type { FaultName } from '../../serve/fault-options.ts';
import type { FaultSelector, RequestSelection } from '../../serve/fault-selector.ts';
import type { Sender } from '../../serve/sender.ts';

/** A fault at one place of the program. */
export interface Suspect {
  readonly fault: FaultName;
  /** Operation and table, such as `GetItem carts`. */
  readonly request: string;
  /** Such as `src/cart.ts:12`; '' if it is unknown. */
  readonly place: string;
}

/** Equal suspects have the same. A line that is known may have a table of its own in each test. */
export function keyOf({ fault, request, place }: Suspect): string {
  return JSON.stringify([fault, place === '' ? request : request.split(' ', 1)[0], place]);
}

const ANY_CALL_SITE = '*';

/** A suspect in one test alone. */
export interface TestSuspect extends Suspect {
  readonly test: string;
}

export interface TrialOptions {
  /** The folder of the project. */
  readonly root: string;
  /** Requests meet none of the faults, but it is noted which they could have met. */
  readonly isRehearsal: boolean;
  /** The ports at which its programs expect the usual server. */
  readonly ports: readonly number[];
  /** The faults that requests may meet. */
  readonly faults: readonly FaultName[];
  /** Lines through which a program sends different requests. Their callers are the place of a request. */
  readonly wrappers: readonly string[];
  /**
   * A read may also miss what an earlier call of the program has written. In production there is some time between two calls,
   * and old data mostly less old.
   */
  readonly missesEarlierCalls: boolean;
  /** The tests meet faults too: there is no program between them and the server. */
  readonly meetsTests: boolean;
  /** Nothing else meets a fault. `null`: all may. */
  readonly only: readonly TestSuspect[] | null;
}

/** Requests of one kind from one place in one test. */
export interface RecordedRequest extends Omit<Suspect, 'fault'> {
  readonly test: string;
  readonly file: string;
  /** All lines of the project that led to the request, the innermost first. */
  readonly places: readonly string[];
  readonly isByTest: boolean;
  /** The program says where its requests come from. */
  readonly isKnown: boolean;
  count: number;
  /** How many of them met each fault, or could have. */
  readonly met: Partial<Record<FaultName, number>>;
  /** The item of the last request that met one. */
  about: string;
  timeMs: number;
}

/** A request, as it went in a run that only some of them may fail in. */
export interface RequestEvent {
  readonly request: string;
  readonly about: string;
  readonly place: string;
  readonly test: string;
  readonly isByTest: boolean;
  /** The SDK has sent it before. */
  readonly isAgain: boolean;
  readonly faults: readonly FaultName[];
  /** `ok`, or the name of an error. */
  readonly outcome: string;
}

export interface TrialReport {
  readonly asked: readonly RecordedRequest[];
  readonly events: readonly RequestEvent[];
}

/**
 * Faults that a program would not notice if the answer to the same request got lost: the second attempt goes through. These
 * requests may come twice, so the loss alone does no harm.
 */
const hiddenByLoss: Readonly<Record<string, FaultName>> = {
  BatchWriteItem: 'partialBatches',
  TransactWriteItems: 'conflicts',
};

const EVENT_COUNT_MAX = 1000;

/** Tests may give each table a name by chance. */
const RANDOM = /[0-9a-f-]{16,}|\d{6,}/gi;

/** Further requests of a kind that is not known are not told apart. */
const RECORDED_COUNT_MAX = 20_000;

/** Folders of tests and of what they use, anywhere in a project. */
const TEST_DIRECTORY =
  /(?:^|\/)(?:__\w+__|specs?|e2e|test(?:s|ing)?(?:[-_]?(?:utils?|helpers?|support|data|lib|kit|fixtures?|setup|common))?)\//i;
/** Folders that only mean that at the top. */
const TOP_DIRECTORY = /^(?:support|scripts|seeds?|fixtures?|mocks?)\//i;
const TEST_FILE =
  /[._-](?:tests?|specs?|e2e)\.[cm]?(?:[jt]sx?|py|go)$|^(?:conftest|test_\w+)\.py$|^(?:jest|vitest)[.-]/i;

/** @param place Relative to the project. */
export function isInTest(place: string): boolean {
  const file = place.replace(/(?::\d+)+$/, '');
  const name = path.posix.basename(file);
  return TEST_DIRECTORY.test(file) || TOP_DIRECTORY.test(file) || TEST_FILE.test(name);
}

export class Trial implements FaultSelector {
  readonly options: TrialOptions;
  /** A test has set faults of its own. */
  isPaused = false;
  /** The members of `only` by name. */
  private readonly wanted: ReadonlySet<string>;
  private readonly requests = new Map<string, RecordedRequest>();
  private readonly events: RequestEvent[] = [];
  /** Requests that SDKs may send again. */
  private readonly sent = new Set<string>();
  /** Where each request came from when it was sent last. */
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
   * A program that asks other ports of this machine than its settings name has servers of its own, which share no tables:
   * one for each process of its tests, as jest-dynalite starts them.
   */
  readonly spaceOf = (address: string): string => {
    const [, port] = /^(?:localhost|127\.0\.0\.1|\[?::1\]?):(\d+)$/.exec(address) ?? [];
    return port === undefined || this.options.ports.includes(Number(port)) ? '' : port;
  };

  /** Whether {@link TrialOptions.only} has a request with this fault. */
  private isWanted(fault: FaultName, { request, place, test }: RecordedRequest): boolean {
    const isThere = (from: string) => {
      const key = keyOf({ fault, request, place: from });
      return ['', test].some((name) => this.wanted.has(JSON.stringify([key, name])));
    };
    // Clients keep requests until they are connected, and nobody knows any more who has sent them.
    return isThere(place) || (place === '' && isThere(ANY_CALL_SITE));
  }

  /** The requests since the last report. */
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

  /** @param call The call of the program that the request belongs to: see {@link callOf}. */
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

  /** Clients that send a request again do it by themselves, and no line of the program leads there. */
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
   * Names the call of the program that a request belongs to: that of a test, or a request to the program's server. `null`:
   * it is not known.
   */
  private callOf(sender: Sender | null): string | null {
    const { call = '', places = [], calledCount = 0, test = '' } = sender?.caller ?? {};
    if (call !== '') return call;
    // A call has another column while it runs than while somebody waits for it.
    const from = places.slice(calledCount).find((place) => isInTest(this.relative(place)));
    return from === undefined ? null : `${test} ${from}`;
  }

  /** Whether a test itself has sent a request, and not the program. */
  isByTest(sender: Sender | null): boolean {
    return this.originOf(sender).isByTest;
  }

  private originOf(sender: Sender | null): { places: string[]; isByTest: boolean } {
    const { places: given = [], test = '' } = sender?.caller ?? {};
    const places = [...new Set(given.map((place) => this.relative(place)))];
    const [first] = places;
    // A tool that prepares tables before the tests has no line in the project.
    const isTool = first === undefined && sender?.caller != null && test === '';
    const isByTest = isTool || (first !== undefined && isInTest(first));
    return { places, isByTest: isByTest && !this.options.meetsTests };
  }

  private relative(place: string): string {
    return path.relative(this.options.root, place).replaceAll('\\', '/');
  }
}

/** The line that a request is said to come from; '' if none is known. @param places All that led to it, the innermost first. */
function callSiteOf(
  places: readonly string[],
  { wrappers, meetsTests }: Pick<TrialOptions, 'wrappers' | 'meetsTests'>,
): string {
  const lines = places.map(lineOf);
  const own = meetsTests ? lines : lines.filter((line) => !isInTest(line));
  return own.find((line) => !wrappers.includes(line)) ?? own[0] ?? '';
}

/** A place without its column. */
export function lineOf(place: string): string {
  return place.replace(/^(.*:\d+):\d+$/, '$1');
}
