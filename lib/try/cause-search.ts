/**
 * Isolates the faults that make a test fail, by bisection. A *suspect* is one kind of fault at one
 * call site. The search reruns each failed test with ever smaller subsets of its suspects injected.
 * Each step has two independent runs, and all failed tests share them.
 *
 * Invariants:
 * 1. A cause has been observed in isolation: the test fails when no other fault is injected.
 * 2. A cause is confirmed by {@link RUN_COUNT} failing runs with it, and as many passing runs
 *    without it.
 */
import { keyOf, type RecordedRequest, type Suspect, type TestSuspect } from './trial/trial.ts';

/** The number of runs with a fault, and also of runs without it, that confirm it as a cause. */
export const RUN_COUNT = 3;

/** The placeholder test name for a run that failed although its output names no failed test. */
export const WHOLE_RUN = '';

export interface Tally {
  runs: number;
  failed: number;
}

export interface Cause {
  readonly suspect: Suspect;
  /** The names of the tests that fail, as their runner prints them. */
  readonly tests: string[];
  readonly withFault: Tally;
  readonly without: Tally;
}

/** One rerun of the search: the tests to run, and the only faults to inject into them. */
export interface Round {
  readonly only: readonly TestSuspect[];
  /** The names of the tests that must be part of the rerun. */
  readonly tests: readonly string[];
}

/**
 * The candidate faults to inject next for one failed test. Each search step has two runs, so there
 * is one list for each run.
 */
type Probes = readonly [readonly Suspect[], readonly Suspect[]];

/**
 * The search state of one failed test. Failed tests whose requests cannot be told apart share one
 * case.
 */
interface Case {
  readonly tests: readonly string[];
  /**
   * The test names that were recorded with the requests of these failed tests. It is
   * {@link EVERY_TEST} if the requests could not be attributed to a test.
   */
  readonly recordedAs: readonly string[];
  /**
   * The candidate faults that have not been confirmed or ruled out, in groups that are injected
   * together. The likeliest group is first.
   */
  candidates: readonly (readonly Suspect[])[];
  /**
   * The faults that were identified as causes by rerunning these tests. A fault that another test's
   * reruns identified first is not included.
   */
  readonly causes: Cause[];
  /**
   * The results of the control runs. In a control run, no fault that makes these tests fail is
   * injected.
   */
  readonly without: Tally;
}

const EVERY_TEST: readonly string[] = [''];

export function isConfirmed({ withFault, without }: Cause): boolean {
  const isDeterministic = withFault.failed === withFault.runs && without.failed === 0;
  return isDeterministic && withFault.runs >= RUN_COUNT && without.runs >= RUN_COUNT;
}

export class CauseSearch {
  readonly causes: Cause[] = [];
  private readonly cases: readonly Case[];
  /**
   * The faults that were injected in the original failing run. Each key identifies a fault and its
   * call site.
   */
  private readonly injectedFirst: ReadonlySet<string>;
  private currentProbes = new Map<Case, Probes>();

  /**
   * Starts a search for the faults that made the given tests fail.
   * @param met The requests of the failing run, each with its injected faults.
   * @param injectable The requests of the baseline run, each with the faults that apply to it. The
   * failing run may lack some of these requests, because a fault can end a test early.
   * @param isLikely Returns true if a failed test's output mentions the suspect's call site.
   */
  constructor(
    failed: readonly string[],
    met: readonly RecordedRequest[],
    injectable: readonly RecordedRequest[],
    isLikely: (test: string, suspect: Suspect) => boolean,
  ) {
    const all = [...met, ...injectable].filter((one) => Object.keys(one.met).length > 0);
    this.injectedFirst = new Set(suspectsOf(met).map(keyOf));
    const caseOf = (
      tests: readonly string[],
      own: readonly RecordedRequest[],
      recordedAs: readonly string[],
    ) => {
      const suspects = suspectsOf(own);
      const likely = suspects.find((one) => tests.some((test) => isLikely(test, one)));
      const first = likely ?? suspects[0];
      const others = suspects.filter((one) => one !== first);
      return {
        tests,
        recordedAs,
        candidates: [first === undefined ? [] : [first], others].filter(({ length }) => length > 0),
        causes: [],
        // The baseline run counts as the first passing run without faults.
        without: { runs: 1, failed: 0 },
      };
    };
    const named = failed.flatMap((test) => {
      const own = all.filter((one) => test !== WHOLE_RUN && isPartOf(one.test, test));
      if (own.every((one) => one.test === '')) return [];
      return caseOf([test], own, [...new Set(own.map((one) => one.test))]);
    });
    const unnamed = failed.filter((test) => !named.some(({ tests }) => tests.includes(test)));
    this.cases = [...named, ...(unnamed.length > 0 ? [caseOf(unnamed, all, EVERY_TEST)] : [])];
  }

  /**
   * True if a test failed in a rerun without faults, which suggests that it depends on tests that
   * were not rerun.
   */
  get needsOtherTests(): boolean {
    return this.cases.some(({ without }) => without.failed > 0);
  }

  /**
   * Returns the next two runs, which are independent of each other, or `null` if the search is
   * complete.
   */
  next(): readonly Round[] | null {
    const probed = this.cases.flatMap((one) => {
      const probes = this.probesOf(one);
      return probes === null ? [] : [[one, probes] as const];
    });
    // Failed tests whose requests could not be identified are searched last, because their faults
    // are injected into every test and would disturb the other searches.
    const named = probed.filter(([{ recordedAs }]) => recordedAs !== EVERY_TEST);
    this.currentProbes = new Map(named.length > 0 ? named : probed);
    if (this.currentProbes.size === 0) return null;
    return [0, 1].map((index) => ({
      tests: [...this.currentProbes.keys()].flatMap(({ tests }) => tests),
      only: [...this.currentProbes].flatMap(([{ recordedAs }, probes]) =>
        recordedAs.flatMap((test) => probes[index]!.map((suspect) => ({ ...suspect, test }))),
      ),
    }));
  }

  private probesOf({ candidates, causes, without }: Case): Probes | null {
    if (candidates.length > 0) return [candidates[0]!, candidates[1] ?? []];
    const next = causes.find(({ withFault }) => withFault.runs < RUN_COUNT);
    if (next !== undefined) return [[next.suspect], []];
    return causes.length > 0 && without.runs < RUN_COUNT ? [[], []] : null;
  }

  /**
   * Records the results of the runs that {@link next} returned.
   * @param failed For each run, the tests that failed.
   */
  record(failed: readonly ReadonlySet<string>[]): void {
    for (const [one, probes] of this.currentProbes) {
      const isSearch = one.candidates.length > 0;
      for (const [index, suspects] of probes.entries()) {
        const tests = one.tests.filter((test) => failed[index]!.has(test));
        if (suspects.length === 0) count(one.without, tests);
        else if (isSearch) this.evaluate(one, suspects, tests);
        else count(this.causeOf(suspects[0]!)!.withFault, tests);
      }
    }
  }

  /**
   * Narrows down the candidate faults of a failed test, using the result of one run.
   * @param suspects The only faults that the run injected into the test.
   * @param tests The tests of `one` that failed in the run.
   */
  private evaluate(one: Case, suspects: readonly Suspect[], tests: readonly string[]): void {
    one.candidates = one.candidates.filter((group) => group !== suspects);
    if (tests.length === 0) {
      // The test passed, so none of these faults is the cause. The run therefore counts as a
      // passing run without the real cause.
      one.without.runs++;
      return;
    }
    if (suspects.length > 1) {
      one.candidates = [...this.split(suspects), ...one.candidates];
      return;
    }
    const [suspect] = suspects as [Suspect];
    const known = this.causeOf(suspect);
    if (known !== undefined) {
      known.tests.push(...tests.filter((test) => !known.tests.includes(test)));
      return;
    }
    const runs = this.injectedFirst.has(keyOf(suspect)) ? 2 : 1;
    const withFault = { runs, failed: runs };
    const cause = { suspect, tests: [...tests], withFault, without: one.without };
    this.causes.push(cause);
    one.causes.push(cause);
  }

  /**
   * Splits a group of candidate faults in half. Faults that already explain another test's failure
   * are the likeliest, so they are tried individually instead.
   */
  private split(suspects: readonly Suspect[]): readonly (readonly Suspect[])[] {
    const known = suspects.filter((suspect) => this.causeOf(suspect) !== undefined);
    const others = suspects.filter((suspect) => !known.includes(suspect));
    if (known.length > 0) return [...known.map((one) => [one]), others].filter((one) => one.length);
    const half = Math.ceil(others.length / 2);
    return [others.slice(0, half), others.slice(half)];
  }

  private causeOf(suspect: Suspect): Cause | undefined {
    return this.causes.find((cause) => keyOf(cause.suspect) === keyOf(suspect));
  }
}

function count(tally: Tally, failed: readonly string[]): void {
  tally.runs++;
  if (failed.length > 0) tally.failed++;
}

/**
 * Returns the faults that were injected into the requests, most recent first, because a mishandled
 * fault often ends its test.
 */
function suspectsOf(recorded: readonly RecordedRequest[]): Suspect[] {
  const suspects = new Map<string, Suspect>();
  for (const { request, place, met } of recorded.toSorted((a, b) => b.timeMs - a.timeMs)) {
    for (const fault of Object.keys(met) as (keyof typeof met)[]) {
      const suspect = { fault, request, place };
      suspects.set(keyOf(suspect), suspects.get(keyOf(suspect)) ?? suspect);
    }
  }
  const found = [...suspects.values()];
  const isKnown = ({ fault, request }: Suspect) =>
    found.some((one) => one.fault === fault && one.request === request && one.place !== '');
  return found.filter((suspect) => suspect.place !== '' || !isKnown(suspect));
}

/** True if no other fault than `suspect` was injected into the first test in `tests`. */
export function wasOnlyFault(
  recorded: readonly RecordedRequest[],
  { suspect, tests: [first = WHOLE_RUN] }: Pick<Cause, 'suspect' | 'tests'>,
): boolean {
  const own = recorded.filter(({ test }) => first === WHOLE_RUN || isPartOf(test, first));
  const met = new Set(suspectsOf(own).map(keyOf));
  return met.size === 1 && met.has(keyOf(suspect));
}

/**
 * True if a recorded request belongs to a given test or to one of its suites. The match is fuzzy,
 * because runners join suite and test names in different ways, and some omit the suites.
 * @param recordedAs The test name that was recorded with the request.
 * @param printed The test's name as the runner printed it.
 */
export function isPartOf(recordedAs: string, printed: string): boolean {
  // A request that was sent outside of any test may affect every test.
  if (recordedAs === '') return true;
  const [recorded, shown] = [` ${wordsOf(recordedAs)} `, ` ${wordsOf(printed)} `];
  return shown.includes(recorded) || recorded.includes(shown);
}

/**
 * True if the name that a request recorded and the name that the runner printed refer to the same
 * test.
 */
export function isSameTest(recordedAs: string, printed: string): boolean {
  const [recorded, shown] = [` ${wordsOf(recordedAs)}`, ` ${wordsOf(printed)}`];
  return shown.endsWith(recorded) || recorded.endsWith(shown);
}

function wordsOf(name: string): string {
  return name.replace(/[\s›>»:/\\|-]+/g, ' ').trim();
}
