/**
 * Orchestrates the runs of `ringlet try`. A run without faults records which faults apply to which
 * requests. Each plan (a set of faults that are injected together) then gets as many runs as
 * `cause-search.ts` needs.
 */
import type { FaultName, FaultsMet } from '../../emulators/fault-options.ts';
import { brokenTestsOf } from './broken-tests.ts';
import { CauseSearch, type Round, RUN_COUNT } from './cause-search.ts';
import type { Finding } from './findings/finding.ts';
import { FindingBuilder, suspectOf } from './findings/finding-builder.ts';
import { defaultFaults, type Plan } from './plans.ts';
import type { Run } from './run.ts';
import { type SuiteOptions, SuiteRunner } from './suite-runner.ts';
import { recordedNamesOf, WHOLE_RUN } from './test-names.ts';
import type { Observation } from './trial/observations.ts';
import { keyOf, type Suspect } from './trial/suspects.ts';
import type { RecordedRequest } from './trial/trial.ts';

/** The result of running the tests with one plan and analyzing their failures. */
export interface PlanResult {
  readonly plan: Plan;
  /** The plan's first run, in which its faults were injected at every call site. */
  readonly run: Run;
  /** The tests that pass without faults, but failed with the plan's faults. */
  readonly failed: readonly string[];
  /** The failed tests for which no cause was confirmed. */
  readonly unexplained: readonly string[];
  /** The findings, before those of the same line are merged. */
  readonly findings: readonly Finding[];
  /**
   * For each fault, the highest number of requests that it affected in any one run. The first run
   * may undercount, because a fault that ends a test hides later ones.
   */
  readonly injectedCounts: FaultsMet['counts'];
  /** False if the time budget or the limit on runs has cut the search short. */
  readonly isComplete: boolean;
}

/** The maximum number of runs for one plan. Only flaky tests make a search this long. */
const RUN_COUNT_MAX = 40;

export class PlanRunner {
  private readonly suite: SuiteRunner;
  private readonly builder: FindingBuilder;
  private faultFree: Run | null = null;

  constructor(options: SuiteOptions) {
    this.suite = new SuiteRunner(options);
    this.builder = new FindingBuilder(options.root);
  }

  /** Runs the tests without faults. It returns `null` if the time budget ends first. */
  async runWithoutFaults(): Promise<Run | null> {
    this.faultFree = await this.suite.runWithoutFaults();
    return this.faultFree;
  }

  /** The findings of the run without faults, such as lost updates. */
  get faultFreeFindings(): Finding[] {
    return this.faultFree!.observations.flatMap(
      (one) => this.builder.ofObservation(one, null) ?? [],
    );
  }

  /** True if the run without faults had a request that this fault can be injected into. */
  isInjectable(fault: FaultName): boolean {
    return this.testable.some(({ met }) => met[fault] !== undefined);
  }

  /** The application's requests in the run without faults, except those of tests that failed. */
  get testable(): readonly RecordedRequest[] {
    const broken = brokenTestsOf(this.faultFree!);
    return this.faultFree!.asked.filter(({ test, isByTest }) => !isByTest && !broken.has(test));
  }

  /** Tests a plan. It returns `null` if the time budget ends before its first run does. */
  run(plan: Plan): Promise<PlanResult | null> {
    return plan.isByRequest ? this.search(plan) : this.runClusterWide(plan);
  }

  private async search(plan: Plan): Promise<PlanResult | null> {
    const { suite, builder } = this;
    const faults = plan.kinds.map(({ fault }) => fault);
    const injectable = this.testable.flatMap((one) => {
      const met = Object.entries(one.met).filter(([fault]) => faults.includes(fault as FaultName));
      return met.length === 0 ? [] : [{ ...one, met: Object.fromEntries(met) }];
    });
    const search = new CauseSearch<Run>(injectable);
    const runs: Run[] = [];
    const observed: Observation[] = [];
    const proven = new Set<string>();
    let round: Round | null = search.next();
    // Only the default faults are recorded in the run without faults.
    if (faults.every((fault) => fault in defaultFaults))
      round = { ...round!, files: filesOf(injectable) };
    for (; round !== null && runs.length < RUN_COUNT_MAX; round = search.next()) {
      const name = runs.length === 0 ? plan.name : `${plan.name}-${runs.length + 1}`;
      const run = await suite.run(plan, name, round);
      if (run === null) break;
      runs.push(run);
      for (const observation of observationsOf(run)) {
        const suspect = suspectOf(observation);
        if (suspect === null || !faults.includes(suspect.fault)) continue;
        observed.push(observation);
        // A lesser finding stays in the search, because a confirmed failure makes it an error.
        if (builder.ofObservation(observation, plan)?.severity === 'error')
          proven.add(keyOf(suspect));
      }
      const isConclusive = (test: string, suspect: Suspect) => {
        const once = { runs: 1, failed: 1 };
        const cause = { suspect, run, tests: [test], withFault: once, without: once };
        return builder.ofCause({ ...cause, isConfirmed: false }, plan).severity !== 'error';
      };
      search.record({ run, failed: this.newFailuresIn(run), proven, isConclusive });
      if (search.needsOtherTests && suite.canSelect) {
        // The failed tests seem to depend on setup in other files, so the search starts over.
        suite.canSelect = false;
        return this.search(plan);
      }
    }
    if (runs.length === 0) return null;
    const causes = [...search.causes].filter(([, { isConfirmed }]) => isConfirmed);
    const confirmed = new Map(causes);
    const findings = [
      ...causes.map(([, cause]) => builder.ofCause(cause, plan)),
      ...observed.flatMap((one) => {
        const cause = confirmed.get(keyOf(suspectOf(one)!));
        const isOwn = cause?.run.observations.includes(one) && hasTest(cause.tests, one);
        return builder.ofObservation(one, plan, isOwn ? cause : undefined) ?? [];
      }),
    ];
    return {
      ...this.resultOf(plan, runs),
      findings,
      unexplained: search.unexplained,
      isComplete: round === null,
    };
  }

  /**
   * Tests faults that affect the whole cluster. They cannot be traced to one request, so a failure is
   * confirmed by alternating between runs with all of the plan's faults and runs with none.
   */
  private async runClusterWide(plan: Plan): Promise<PlanResult | null> {
    const everywhere = { only: null, except: [], files: null };
    const first = await this.suite.run(plan, plan.name, everywhere);
    if (first === null) return null;
    const result = this.resultOf(plan, [first]);
    let tests = result.failed;
    for (let count = 1; count < RUN_COUNT && tests.length > 0; count++) {
      for (const only of [null, []]) {
        const name = `${plan.name}-${only === null ? 'with' : 'without'}-${count}`;
        const run = await this.suite.run(plan, name, { ...everywhere, only });
        if (run === null) return { ...result, findings: [], unexplained: tests, isComplete: false };
        tests = tests.filter((test) => failedIn(run).includes(test) === (only === null));
      }
    }
    return {
      ...result,
      findings: tests.length === 0 ? [] : [this.builder.ofClusterWide(plan, first, tests)],
      unexplained: result.failed.filter((test) => !tests.includes(test)),
      isComplete: true,
    };
  }

  private resultOf(plan: Plan, runs: readonly Run[]) {
    const injectedCounts: Partial<Record<FaultName, number>> = {};
    for (const { met } of runs) {
      for (const [fault, count] of Object.entries(met.counts) as [FaultName, number][]) {
        injectedCounts[fault] = Math.max(count, injectedCounts[fault] ?? 0);
      }
    }
    const failed = [...new Set(runs.flatMap((run) => this.newFailuresIn(run)))];
    return { plan, run: runs[0]!, failed, injectedCounts };
  }

  private newFailuresIn(run: Run): string[] {
    const before = new Set(failedIn(this.faultFree!));
    const failed = failedIn(run).filter((name) => !before.has(name));
    // A test that always fails must not hide a hang or a crash.
    const isCutShort = run.outcome === 'timeout' || run.signal !== null;
    return failed.length === 0 && isCutShort ? [WHOLE_RUN] : failed;
  }
}

/** A run that was killed may not have had the time to continue a listing or to retry a batch. */
function observationsOf({ observations, outcome }: Run): readonly Observation[] {
  const isOpenEnded = ({ mistake: { kind } }: Observation) =>
    kind === 'ignored-page' || kind === 'dropped-unprocessed';
  return outcome === 'timeout' ? observations.filter((one) => !isOpenEnded(one)) : observations;
}

function hasTest(failed: readonly string[], { origin: { test } }: Observation): boolean {
  return test === '' || failed.some((name) => recordedNamesOf(name, [test]).length > 0);
}

function filesOf(requests: readonly RecordedRequest[]): readonly string[] | null {
  const files = [...new Set(requests.map(({ file }) => file))];
  return files.length === 0 || files.includes('') ? null : files;
}

function failedIn({ failed, outcome }: Run): readonly string[] {
  return failed.length > 0 || outcome === 'passed' ? failed : [WHOLE_RUN];
}
