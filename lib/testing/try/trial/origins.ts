/**
 * Works out where a request comes from: its call site, its test, and the call into the application
 * that it belongs to. It also tells test code from application code.
 */
import path from 'node:path';
import type { Sender } from '../../../emulators/sender.ts';

export interface OriginOptions {
  /** The project's root directory. */
  readonly root: string;
  /**
   * Source lines that send several different operations, such as a shared database helper. Their
   * callers count as the call site instead.
   */
  readonly wrappers: readonly string[];
  /**
   * True if requests from test code count as those of the application, because there is no
   * application between the tests and the server.
   */
  readonly meetsTests: boolean;
  /** The patterns of `--test-code`. See {@link isInTest}. */
  readonly testCode: readonly string[];
}

export interface Origin {
  /** The call site, such as `src/cart.ts:12`, or an empty string if it is unknown. */
  readonly place: string;
  /** All lines in the project that led to the request, innermost first. */
  readonly places: readonly string[];
  /** Those of the lines that belong to the application, rather than to test code. */
  readonly chain: readonly string[];
  /** The test's name as recorded by the preload module, or an empty string if it is unknown. */
  readonly test: string;
  readonly file: string;
  readonly isByTest: boolean;
  /**
   * Identifies the call into the application: an incoming HTTP request, or a function call in a
   * test. It is `null` if the call is unknown.
   */
  readonly call: string | null;
}

/** Matches directories of tests and test helpers at any depth of a project. */
const TEST_DIRECTORY =
  /(?:^|\/)(?:__\w+__|specs?|e2e|test(?:s|ing)?(?:[-_]?(?:utils?|helpers?|support|data|lib|kit|fixtures?|setup|common))?)\//i;
/** Matches directories that hold test support code only if they are at the project's top level. */
const TOP_DIRECTORY = /^(?:support|scripts|seeds?|fixtures?|mocks?)\//i;
const TEST_FILE =
  /[._-](?:tests?|specs?|e2e)\.[cm]?(?:[jt]sx?|py|go)$|^(?:conftest|tests?|test_\w+)\.py$|^tests?\.[cm]?[jt]s$|^(?:jest|vitest)[.-]/i;

/**
 * True if a call site, given relative to the project's root, is in test code.
 * @param testCode Paths or glob patterns that override the usual names. One that starts with `!`
 * marks application code, and the last match wins.
 */
export function isInTest(place: string, testCode: readonly string[] = []): boolean {
  const file = place.replace(/(?::\d+)+$/, '');
  const match = testCode.findLast((pattern) => matches(file, pattern.replace(/^!/, '')));
  if (match !== undefined) return !match.startsWith('!');
  const name = path.posix.basename(file);
  return TEST_DIRECTORY.test(file) || TOP_DIRECTORY.test(file) || TEST_FILE.test(name);
}

function matches(file: string, given: string): boolean {
  const pattern = path.posix.normalize(given.replaceAll('\\', '/')).replace(/\/$/, '');
  if (file === pattern || file.startsWith(`${pattern}/`)) return true;
  return path.posix.matchesGlob(file, pattern) || path.posix.matchesGlob(file, `${pattern}/**`);
}

/** Returns the line to blame for a request, which is the innermost one that is not a wrapper. */
export function callSiteOf(chain: readonly string[], wrappers: readonly string[]): string {
  return chain.find((line) => !wrappers.includes(line)) ?? chain.at(-1) ?? '';
}

/** Removes the column from a call site. */
function lineOf(place: string): string {
  return place.replace(/^(.*:\d+):\d+$/, '$1');
}

/** Each cache is emptied when it has this many entries. */
const CACHED_COUNT_MAX = 20_000;

interface Frame {
  readonly position: string;
  readonly line: string;
  readonly isInTest: boolean;
}

export class Origins {
  private readonly options: OriginOptions;
  private readonly frames = new Map<string, Frame>();
  private readonly known = new WeakMap<Sender, Origin>();
  /** The origin of the most recent request with each operation and target. */
  private readonly last = new Map<string, Origin>();

  constructor(options: OriginOptions) {
    this.options = options;
  }

  /**
   * Returns the origin of a new request. A client's automatic retry has no application code in its
   * stack, so it gets the call sites of the last request with the same name.
   * @param name The request's operation and target.
   */
  ofRequest(name: string, sender: Sender | null): Origin {
    const origin = this.of(sender);
    if (sender?.caller == null) return origin;
    if (origin.places.length === 0) {
      const last = this.last.get(name);
      return last === undefined ? origin : { ...last, test: origin.test, file: origin.file };
    }
    if (this.last.size >= CACHED_COUNT_MAX) this.last.clear();
    this.last.set(name, origin);
    return origin;
  }

  of(sender: Sender | null): Origin {
    if (sender === null) return this.compute(null);
    const origin = this.known.get(sender) ?? this.compute(sender.caller);
    this.known.set(sender, origin);
    return origin;
  }

  private compute(caller: Sender['caller']): Origin {
    const { meetsTests, wrappers } = this.options;
    const { places = [], calledCount = 0, test = '', file = '', call = '' } = caller ?? {};
    const frames = places.map((place) => this.frameOf(place));
    const [first] = frames;
    // A setup tool that creates tables before the tests has no call site in the project, and counts
    // as test code.
    const isTool = first === undefined && caller !== null && test === '';
    const isByTest = (isTool || first?.isInTest === true) && !meetsTests;
    const own = frames.filter((frame) => meetsTests || !frame.isInTest).map(({ line }) => line);
    // Synchronous and async stack traces give different columns for the same call, so the frames
    // from the time of the SDK call are used only if those from the time of sending have no test.
    const [inTest] = [frames.slice(calledCount), frames.slice(0, calledCount)]
      .map((part) => part.filter((frame) => frame.isInTest).map(({ position }) => position))
      .filter(({ length }) => length > 0);
    return {
      place: isByTest ? '' : callSiteOf(own, wrappers),
      chain: isByTest ? [] : [...new Set(own)],
      places: [...new Set(frames.map(({ line }) => line))],
      test,
      file: file === '' ? '' : this.frameOf(file).position,
      isByTest,
      call: call || (inTest === undefined ? null : `${test} ${inTest.join(' ')}`),
    };
  }

  private frameOf(place: string): Frame {
    const known = this.frames.get(place);
    if (known !== undefined) return known;
    const { root, testCode } = this.options;
    const position = path.relative(root, place).replaceAll('\\', '/');
    const frame = { position, line: lineOf(position), isInTest: isInTest(position, testCode) };
    if (this.frames.size >= CACHED_COUNT_MAX) this.frames.clear();
    this.frames.set(place, frame);
    return frame;
  }
}
