/**
 * Finds out which faults at which places make a test fail, by further runs in which each failed test meets only some of
 * those that it has met before.
 *
 * Invariants:
 * 1. A cause was seen alone: the test fails when nothing else goes wrong.
 * 2. A cause is confirmed by {@link RUN_COUNT} runs with it, and as many without it.
 */
import { keyOf, type RecordedRequest, type Suspect, type TestSuspect } from './trial/trial.ts';

/** Runs with a fault, and runs without it, until a cause is confirmed. */
export const RUN_COUNT = 3;

/** The name of a test that stands for the whole run, because the output names none. */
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

/** The faults that failed tests meet in a run. */
export interface Round {
  readonly only: readonly TestSuspect[];
  /** The tests that have to run. */
  readonly tests: readonly string[];
}

/** The suspects that a case meets in each of the two runs of a step. */
type Probes = readonly [readonly Suspect[], readonly Suspect[]];

/** A test that has failed; several if nobody knows which of them a request belongs to. */
interface Case {
  readonly tests: readonly string[];
  /** The names by which its requests know the test; {@link EVERY_TEST} if they know none. */
  readonly recordedAs: readonly string[];
  /** Suspects that are not judged yet, in groups that are tried as a whole, the likeliest first. */
  candidates: readonly (readonly Suspect[])[];
  /** Those that were found here. */
  readonly causes: Cause[];
  /** Runs in which it met none of its causes. */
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
  /** The suspects that were met when the tests failed first. */
  private readonly injectedFirst: ReadonlySet<string>;
  private currentProbes = new Map<Case, Probes>();

  /**
   * @param met What requests met in the run in which the tests failed.
   * @param injectable What they could meet if no earlier fault ended their test.
   * @param isLikely Whether the output of a failed test speaks of a place.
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
        // It passed without faults.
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

  /** A test failed without any fault, as it did not when all tests ran. */
  get needsOtherTests(): boolean {
    return this.cases.some(({ without }) => without.failed > 0);
  }

  /** Decides what the next two runs try. They do not depend on each other. `null`: there is nothing left to find out. */
  next(): readonly Round[] | null {
    const probed = this.cases.flatMap((one) => {
      const probes = this.probesOf(one);
      return probes === null ? [] : [[one, probes] as const];
    });
    // Suspects that all tests meet would disturb the search for others.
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

  /** @param failed The tests that failed in each of the runs that {@link next} has asked for. */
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

  /** @param tests Those that failed while they met nothing but the suspects. */
  private evaluate(one: Case, suspects: readonly Suspect[], tests: readonly string[]): void {
    one.candidates = one.candidates.filter((group) => group !== suspects);
    if (tests.length === 0) {
      // None of them is a cause, so this was a run without any.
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

  /** Divides a group. Suspects that explain another test are the likeliest, and are tried alone. */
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

/** The faults that requests have met, the last one first: what a test does not bear often ends it. */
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

/** Whether the first test of a cause met its fault and no other. */
export function wasOnlyFault(
  recorded: readonly RecordedRequest[],
  { suspect, tests: [first = WHOLE_RUN] }: Pick<Cause, 'suspect' | 'tests'>,
): boolean {
  const own = recorded.filter(({ test }) => first === WHOLE_RUN || isPartOf(test, first));
  const met = new Set(suspectsOf(own).map(keyOf));
  return met.size === 1 && met.has(keyOf(suspect));
}

/**
 * Whether a request belongs to a test, or to a group of it. Runners join the names of groups and tests in ways of their
 * own when they print them, and some leave out the groups.
 */
export function isPartOf(recordedAs: string, printed: string): boolean {
  // Outside of tests a request may belong to any.
  if (recordedAs === '') return true;
  const [recorded, shown] = [` ${wordsOf(recordedAs)} `, ` ${wordsOf(printed)} `];
  return shown.includes(recorded) || recorded.includes(shown);
}

/** Whether a test has the name by which a request knows it. */
export function isSameTest(recordedAs: string, printed: string): boolean {
  const [recorded, shown] = [` ${wordsOf(recordedAs)}`, ` ${wordsOf(printed)}`];
  return shown.endsWith(recorded) || recorded.endsWith(shown);
}

function wordsOf(name: string): string {
  return name.replace(/[\s›>»:/\\|-]+/g, ' ').trim();
}
