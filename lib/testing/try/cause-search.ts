/**
 * Decides which faults each run injects into each test, and isolates those that make tests fail. A
 * *suspect* is one kind of fault at one call site. All tests share each run, and the search needs
 * few runs, because they take nearly all of the command's time.
 *
 * The first run injects nearly all suspects. A failure needs no further run if the requests explain
 * it. Otherwise the test is rerun with its likeliest suspect alone, and then with ever smaller groups
 * of the others.
 *
 * Invariants:
 * 1. Each suspect is tried in each of its tests until it explains a failure or the test passes with
 *    it. A fault that ends a test early therefore hides no other fault.
 * 2. Unless the requests explain it, a cause has made a test fail in isolation. That test has failed
 *    in {@link RUN_COUNT} runs with the fault, and passed in as many without it.
 */
import type { FaultName } from '../../emulators/fault-options.ts';
import { recordedNamesOf, WHOLE_RUN } from './test-names.ts';
import { keyOf, type Suspect, type TestSuspect } from './trial/suspects.ts';
import type { RecordedRequest } from './trial/trial.ts';

/** The number of runs with a fault, and also of runs without it, that confirm it as a cause. */
export const RUN_COUNT = 2;

/**
 * A suspect that many tests share, for example in their setup, gets only this many of them in the
 * first run. If it ended all of them, it would hide their other suspects.
 */
const FIRST_TEST_COUNT = 3;

/** These faults rarely end a test, and only some tests notice them, so none is postponed. */
const staleFaults: readonly FaultName[] = ['staleReads', 'indexLagMs'];

/** The test name that selects every test in a {@link TestSuspect}. */
const EVERY_TEST = '';

export interface Tally {
  runs: number;
  failed: number;
}

export interface SearchedRun {
  readonly asked: readonly RecordedRequest[];
}

/** The failures of a run, and the evidence that can explain them. */
export interface RunResult<Run> {
  readonly run: Run;
  /** The printed names of the tests that failed, except those that fail without faults. */
  readonly failed: readonly string[];
  /** The keys of the suspects that the requests alone have proved to be bugs so far. */
  readonly proven: ReadonlySet<string>;
  /** True if the test's error shows that this fault caused it, so no rerun is needed. */
  isConclusive(test: string, suspect: Suspect): boolean;
}

export interface Cause<Run> {
  readonly suspect: Suspect;
  /** The printed names of the tests that the fault makes fail. */
  readonly tests: string[];
  /** The run in which the first of them failed. */
  readonly run: Run;
  readonly withFault: Tally;
  readonly without: Tally;
  isConfirmed: boolean;
}

/** The faults of one run. */
export interface Round {
  /** The only faults to inject, or `null` for all. */
  readonly only: readonly TestSuspect[] | null;
  readonly except: readonly TestSuspect[];
  /** The test files that must run, or `null` for all. */
  readonly files: readonly string[] | null;
}

type Group = readonly Suspect[];

/** The search state of one test, or of all failures that belong to no known test. */
interface Case<Run> {
  /** The test's recorded name, or {@link EVERY_TEST}. */
  readonly test: string;
  readonly files: Set<string>;
  /** The suspects that remain to be tried, in groups that are injected together. */
  groups: Group[];
  /** The cause that this test is confirming. */
  cause: Cause<Run> | null;
  /** The keys of the suspects that were injected when the test failed. */
  readonly failedWith: Set<string>;
  /** The groups with which the test has passed. */
  readonly passedWith: Group[];
  /** True once the likeliest suspect has been tried alone, so that groups are now halved. */
  isBisecting: boolean;
  /** True if the test has also failed with other suspects while it was confirming its cause. */
  hasOtherCause: boolean;
}

export class CauseSearch<Run extends SearchedRun> {
  /** The causes by the keys of their suspects, including those that are not confirmed yet. */
  readonly causes = new Map<string, Cause<Run>>();
  /** True if a test failed in a run of some files although no fault was injected into its file. */
  needsOtherTests = false;
  private readonly injectable: readonly RecordedRequest[];
  private readonly cases = new Map<string, Case<Run>>();
  /** For each test that has failed, the keys of the suspects that may have caused it. */
  private readonly failures = new Map<string, Set<string>>();
  private proven: ReadonlySet<string> = new Set();
  /** The group that the current run injects into each test, or `null` before the first run. */
  private probes: Map<Case<Run>, Group> | null = null;
  private isFirst = true;

  /** @param injectable The requests of the run without faults, with the faults that apply to each. */
  constructor(injectable: readonly RecordedRequest[]) {
    this.injectable = injectable;
    for (const [test, requests] of byTest(injectable)) {
      if (test !== '') this.caseOf(test, requests).groups = [suspectsOf(requests)];
    }
  }

  /** The tests that have failed with faults, and that no confirmed cause explains. */
  get unexplained(): string[] {
    const isExplained = (key: string) => this.proven.has(key) || this.causes.get(key)?.isConfirmed;
    return [...this.failures]
      .filter(([, keys]) => ![...keys].some(isExplained))
      .map(([test]) => test);
  }

  /** Returns the faults of the next run, or `null` if the search is complete. */
  next(): Round | null {
    if (this.probes === null) return this.firstRound();
    const probed = [...this.cases.values()].flatMap((one) => {
      const group = this.probeOf(one);
      return group === null ? [] : [[one, group] as const];
    });
    // Failures that belong to no known test are searched last, because their faults are injected
    // into every test and would disturb the other searches.
    const named = probed.filter(([{ test }]) => test !== EVERY_TEST);
    this.probes = new Map(named.length > 0 ? spread(named) : probed);
    if (this.probes.size === 0) return null;
    const only = [...this.probes].flatMap(([{ test }, group]) => inTest(group, test));
    const files = new Set([...this.probes.keys()].flatMap((one) => [...one.files]));
    return { only, except: [], files: files.size === 0 || files.has('') ? null : [...files] };
  }

  private firstRound(): Round {
    const counts = new Map<string, number>();
    const tests = byTest(this.injectable);
    const cases = [...this.cases.values()].toSorted((a, b) => size(a) - size(b));
    const except: TestSuspect[] = [];
    this.probes = new Map();
    for (const one of cases) {
      const [all = []] = one.groups;
      const postponed = all.filter((suspect) => {
        // Each caller of a shared function gets its own tests, because it may handle faults itself.
        const name = `${keyOf(suspect)} ${callerOf(suspect, tests.get(one.test)!)}`;
        counts.set(name, (counts.get(name) ?? 0) + 1);
        const mayWait = all.length > 1 && !staleFaults.includes(suspect.fault);
        return mayWait && counts.get(name)! > FIRST_TEST_COUNT;
      });
      one.groups = [all.filter((suspect) => !postponed.includes(suspect)), postponed];
      this.probes.set(one, one.groups[0]!);
      except.push(...inTest(postponed, one.test));
    }
    return { only: null, except, files: null };
  }

  private probeOf(one: Case<Run>): Group | null {
    one.groups = one.groups
      .map((group) => group.filter((suspect) => !this.isKnown(suspect)))
      .filter(({ length }) => length > 0);
    const { cause, groups } = one;
    if (cause === null) return groups[0] ?? null;
    if (cause.withFault.runs < RUN_COUNT) return [cause.suspect];
    // A run with the remaining suspects can also show that the test passes without the cause.
    return one.hasOtherCause ? [] : (groups[0] ?? []);
  }

  private isKnown(suspect: Suspect): boolean {
    return this.proven.has(keyOf(suspect)) || this.causes.has(keyOf(suspect));
  }

  /** Records the result of the run that {@link next} returned. */
  record(result: RunResult<Run>): void {
    const { run, failed } = result;
    const probes = this.probes!;
    this.proven = result.proven;
    const tests = byTest(run.asked);
    const everywhere = this.cases.get(EVERY_TEST);
    if (everywhere !== undefined && probes.has(everywhere)) {
      this.evaluate(everywhere, suspectsOf(run.asked), failed, result);
      return;
    }
    if (this.isFirst) {
      for (const [test, requests] of tests) {
        const isNew = test !== '' && !this.cases.has(test) && suspectsOf(requests).length > 0;
        if (isNew) probes.set(this.caseOf(test, requests), []);
      }
    }
    const names = [...tests.keys()];
    const failedAs = new Map(failed.map((test) => [test, recordedNamesOf(test, names)]));
    const traced = new Set<string>();
    for (const one of probes.keys()) {
      const own = failed.filter((test) => failedAs.get(test)!.includes(one.test));
      const injected = suspectsOf(tests.get(one.test) ?? []);
      if (injected.length > 0) for (const test of own) traced.add(test);
      // The runner may have stopped at an earlier failure, in which case the test is tried again.
      if (!tests.has(one.test) && failed.length > 0) continue;
      if (injected.length === 0 && own.length > 0) this.onFailureWithoutFault(one, run);
      else this.evaluate(one, injected, own, result);
    }
    const untraced = failed.filter((test) => !traced.has(test));
    this.traceOthers(untraced, (test) => failedAs.get(test)!, result);
    this.isFirst = false;
  }

  /** Handles a test that failed although no fault was injected into it. */
  private onFailureWithoutFault(one: Case<Run>, { asked }: Run): void {
    const isDisturbed = suspectsOf(asked.filter(({ file }) => one.files.has(file))).length > 0;
    // Another test of the file may have left bad data, so this test is tried again in the next run.
    if (isDisturbed) return;
    if (!this.isFirst) this.needsOtherTests = true;
    this.discardCause(one);
    one.groups = [];
  }

  /** Handles the failures that faults in other tests, or outside of any test, may have caused. */
  private traceOthers(
    untraced: readonly string[],
    recordedAs: (test: string) => readonly string[],
    result: RunResult<Run>,
  ): void {
    const { asked } = result.run;
    const open = untraced.filter((test) => {
      const files = asked
        .filter((one) => recordedAs(test).includes(one.test))
        .map((one) => one.file);
      const nearby = asked.filter((one) => one.test !== '' && files.includes(one.file));
      this.blame(test, suspectsOf(nearby));
      // Tests of one file often share items, so a known bug in one of them can fail the others.
      return !suspectsOf(nearby).some((suspect) => this.isKnown(suspect));
    });
    const outside = suspectsOf(asked.filter(({ test }) => test === ''));
    const unexplained = outside.length > 0 ? this.unexplained : [];
    const tests = [...new Set([...open, ...result.failed.filter((t) => unexplained.includes(t))])];
    if (tests.length === 0 || this.cases.has(EVERY_TEST)) return;
    const group = suspectsOf(
      [...asked, ...this.injectable].filter(({ test }) => open.length > 0 || test === ''),
    );
    const everywhere = this.caseOf(EVERY_TEST, []);
    everywhere.groups = [group];
    this.probes!.set(everywhere, group);
    // A known bug in one test explains a crash of the whole run, but not another test's failure.
    const isOwn = (suspect: Suspect) => !this.isKnown(suspect) || outside.some(isSame(suspect));
    const injected = suspectsOf(asked).filter((one) => open.includes(WHOLE_RUN) || isOwn(one));
    if (open.length > 0) this.evaluate(everywhere, injected, open, result);
  }

  /**
   * Narrows down the suspects of a test, using the result of one run.
   * @param injected The suspects that were really injected into the test, the likeliest first.
   * @param failed The printed names under which the test failed. It is empty if the test passed.
   */
  private evaluate(
    one: Case<Run>,
    injected: Group,
    failed: readonly string[],
    result: RunResult<Run>,
  ): void {
    const probe = this.probes!.get(one)!;
    const rest = one.groups.filter((group) => group !== probe);
    const isConfirming = one.cause !== null && probe[0] === one.cause.suspect;
    for (const test of failed) this.blame(test, injected);
    if (failed.length === 0) {
      one.groups = [hiddenByLag(probe, injected), ...rest];
      one.passedWith.push(probe);
      if (isConfirming) this.discardCause(one);
    } else if (isConfirming) {
      one.cause!.withFault.runs++;
      one.cause!.withFault.failed++;
    } else if (injected.length === 0) {
      this.discardCause(one);
      one.groups = [];
    } else {
      one.hasOtherCause = one.cause !== null;
      // Faults can provoke requests that the run without faults did not have.
      const group = distinct([...injected, ...probe]);
      one.groups = [...this.narrow(one, group, injected, failed, result), ...rest];
      for (const suspect of injected) one.failedWith.add(keyOf(suspect));
    }
    const { cause } = one;
    if (cause === null) return;
    // The run without faults is the first passing run.
    const controls = one.passedWith.filter((group) => !group.some(isSame(cause.suspect)));
    cause.without.runs = 1 + controls.length;
    cause.isConfirmed = cause.withFault.runs >= RUN_COUNT && cause.without.runs >= RUN_COUNT;
    if (cause.isConfirmed) one.cause = null;
  }

  /** Returns the groups that remain to be tried after a test has failed with `group`. */
  private narrow(
    one: Case<Run>,
    group: Group,
    injected: Group,
    failed: readonly string[],
    { run, isConclusive }: RunResult<Run>,
  ): Group[] {
    const [likeliest] = injected as [Suspect];
    const add = (suspect: Suspect, runs: number, isConfirmed: boolean) => {
      const cause = this.causes.get(keyOf(suspect)) ?? {
        ...{ suspect, run, isConfirmed, tests: [] as string[] },
        withFault: { runs, failed: runs },
        without: { runs: 1, failed: 0 },
      };
      cause.tests.push(...failed.filter((test) => !cause.tests.includes(test)));
      this.causes.set(keyOf(suspect), cause);
      return cause;
    };
    const isEvident = !this.isKnown(likeliest) && isConclusive(failed[0]!, likeliest);
    const known = isEvident ? likeliest : injected.find((suspect) => this.isKnown(suspect));
    if (known !== undefined) {
      add(known, 1, true);
      return [group];
    }
    if (injected.length === 1) {
      if (one.cause !== null) return [[likeliest], group.slice(1)];
      one.cause = add(likeliest, one.failedWith.has(keyOf(likeliest)) ? 2 : 1, false);
      return [group];
    }
    const count = one.isBisecting ? Math.ceil(injected.length / 2) : 1;
    one.isBisecting = true;
    return [group.slice(0, count), group.slice(count)];
  }

  private discardCause(one: Case<Run>): void {
    if (one.cause !== null) this.causes.delete(keyOf(one.cause.suspect));
    const { suspect } = one.cause ?? {};
    if (suspect) one.groups = one.groups.map((group) => group.filter((s) => !isSame(suspect)(s)));
    one.cause = null;
  }

  private blame(test: string, suspects: Group): void {
    const keys = this.failures.get(test) ?? new Set();
    this.failures.set(test, keys);
    for (const suspect of suspects) keys.add(keyOf(suspect));
  }

  private caseOf(test: string, requests: readonly RecordedRequest[]): Case<Run> {
    const files = new Set(requests.map(({ file }) => file));
    const one: Case<Run> = {
      ...{ test, files, groups: [], cause: null, passedWith: [], isBisecting: false },
      failedWith: new Set(),
      hasOtherCause: false,
    };
    this.cases.set(test, one);
    return one;
  }
}

/**
 * Lets only two tests isolate the same suspect in one run. The others try their next group in that
 * run instead, which often saves a run.
 */
function spread<Run>(
  probes: readonly (readonly [Case<Run>, Group])[],
): (readonly [Case<Run>, Group])[] {
  const counts = new Map<string, number>();
  return probes.map(([one, group]) => {
    if (group.length !== 1 || one.cause !== null) return [one, group];
    const key = keyOf(group[0]!);
    counts.set(key, (counts.get(key) ?? 0) + 1);
    return [one, counts.get(key)! > 2 ? (one.groups[1] ?? group) : group];
  });
}

/** Returns the small pages that were not injected because a stale read left too few items. */
function hiddenByLag(probe: Group, injected: Group): Group {
  return probe.filter(
    (one) =>
      one.fault === 'smallPages' &&
      !injected.some(isSame(one)) &&
      staleFaults.some((fault) => injected.some(isSame({ ...one, fault }))),
  );
}

function size({ groups }: Case<unknown>): number {
  return groups.flat().length;
}

function isSame(suspect: Suspect): (other: Suspect) => boolean {
  return (other) => keyOf(other) === keyOf(suspect);
}

function inTest(group: Group, test: string): TestSuspect[] {
  return group.map((suspect) => ({ ...suspect, test }));
}

function byTest(requests: readonly RecordedRequest[]): Map<string, RecordedRequest[]> {
  return Map.groupBy(requests, ({ test }) => test);
}

/** Returns the line in the application that calls a suspect's call site, if there is one. */
function callerOf(suspect: Suspect, requests: readonly RecordedRequest[]): string {
  const { chain = [] } = requests.find(({ place }) => place === suspect.place) ?? {};
  return chain[chain.indexOf(suspect.place) + 1] ?? '';
}

function distinct(suspects: Group): Suspect[] {
  return [...Map.groupBy(suspects, keyOf).values()].map(([first]) => first!);
}

/**
 * Returns the faults that were injected into the requests, most recent first, because a mishandled
 * fault often ends its test.
 */
function suspectsOf(recorded: readonly RecordedRequest[]): Suspect[] {
  const found = distinct(
    recorded
      .toSorted((a, b) => b.timeMs - a.timeMs)
      .flatMap(({ request, place, met }) =>
        (Object.keys(met) as FaultName[]).map((fault) => ({ fault, request, place })),
      ),
  );
  const located = new Set(
    found.filter(({ place }) => place !== '').map(({ fault, request }) => `${fault} ${request}`),
  );
  return found.filter(({ fault, request, place }) => place || !located.has(`${fault} ${request}`));
}
