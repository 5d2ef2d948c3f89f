/**
 * Orchestrates the runs of `ringlet try`. A baseline run without faults records which faults apply
 * to which requests. The tests then run once for each plan (a set of faults that are injected
 * together). If tests fail, further runs isolate the causes (`cause-search.ts`).
 */
import type { FaultName, FaultsMet } from '../serve/fault-options.ts';
import {
  type Cause,
  CauseSearch,
  isConfirmed,
  isPartOf,
  isSameTest,
  type Round,
  RUN_COUNT,
  WHOLE_RUN,
  wasOnlyFault,
} from './cause-search.ts';
import { reasonOf } from './failed-tests.ts';
import { defaultFaults, type Plan } from './plans.ts';
import type { Run } from './run.ts';
import { type SuiteOptions, SuiteRunner } from './suite-runner.ts';
import { keyOf, type RecordedRequest, type Suspect } from './trial/trial.ts';

/**
 * A fault that is confirmed to make tests fail. `run` is the last run that injected only this
 * fault, and `error` is the error that the run printed.
 */
export interface Finding extends Cause {
  readonly plan: Plan;
  readonly run: Run;
  readonly error: string;
  readonly text: string;
}

/** The result of running the tests with one plan (a set of faults) and analyzing their failures. */
export interface PlanResult {
  readonly plan: Plan;
  /** The plan's first run, in which its faults were injected wherever possible. */
  readonly run: Run;
  /** The tests that passed in the baseline run but failed with the plan's faults. */
  readonly failed: readonly string[];
  /** The failed tests whose causes were searched for. */
  readonly searched: readonly string[];
  readonly findings: readonly Finding[];
  /**
   * For each fault, the highest number of requests that it affected in any one run. The first run
   * may undercount, because a fault that ends a test hides later ones.
   */
  readonly injectedCounts: FaultsMet['counts'];
}

/**
 * The maximum number of failed tests whose causes are searched for. If more fail, they almost
 * certainly share the same causes.
 */
const SEARCHED_COUNT_MAX = 200;

/**
 * The maximum number of bisection steps in the search for the causes of test failures. Only flaky
 * tests make a search this long.
 */
const STEP_COUNT_MAX = 40;

export class PlanRunner {
  private readonly suite: SuiteRunner;
  private readonly onFinding: (finding: Finding) => void;
  private baseline: Run | null = null;
  /** The confirmed causes of test failures for the set of faults that is currently being tested. */
  private findings: Finding[] = [];
  private injectedCounts: Partial<Record<FaultName, number>> = {};

  /** @param onFinding Called as soon as a fault is confirmed as the cause of a test failure. */
  constructor(options: SuiteOptions, onFinding: (finding: Finding) => void) {
    this.suite = new SuiteRunner(options);
    this.onFinding = onFinding;
  }

  /**
   * Runs the tests without faults.
   * @param laterTimeoutMs Returns the timeout of later runs, given the duration of the baseline
   * run.
   */
  async runBaseline(laterTimeoutMs: (durationMs: number) => number): Promise<Run> {
    this.baseline = await this.suite.runBaseline(laterTimeoutMs);
    return this.baseline;
  }

  /** True if the baseline run had a request that this fault can be injected into. */
  isInjectable(fault: FaultName): boolean {
    return this.suite.meetsTests || this.injectable.some(({ met }) => met[fault] !== undefined);
  }

  /**
   * The requests of the baseline run with their applicable faults, excluding those of tests that
   * fail even without faults.
   */
  private get injectable(): readonly RecordedRequest[] {
    const { asked, failed } = this.baseline!;
    return asked.filter(
      ({ test }) => test === '' || !failed.some((name) => isSameTest(test, name)),
    );
  }

  async run(plan: Plan): Promise<PlanResult> {
    const files = this.filesOf(plan);
    const run = await this.suite.run(plan, { name: plan.name, only: null, files });
    const before = new Set(failedIn(this.baseline!));
    const failed = failedIn(run).filter((name) => !before.has(name));
    const searched = plan.isByRequest ? failed.slice(0, SEARCHED_COUNT_MAX) : failed;
    const { findings, injectedCounts } = this;
    const result: PlanResult = { plan, run, failed, searched, findings, injectedCounts };
    countInjected(this.injectedCounts, run);
    if (failed.length > 0 && !plan.isByRequest) await this.confirmClusterWide(plan, run, failed);
    else if (
      failed.length > 0 &&
      !(await this.search(plan, run, searched)) &&
      this.suite.canSelect
    ) {
      // The failed tests seem to depend on setup in other test files, so the faults are tested
      // again with all files.
      this.suite.canSelect = false;
      return this.run(plan);
    }
    this.findings = [];
    this.injectedCounts = {};
    return result;
  }

  /**
   * Reruns the failed tests until the faults and requests that make them fail are isolated.
   * @returns false if a test also failed without faults, which suggests that it depends on other
   * tests
   */
  private async search(plan: Plan, first: Run, tests: readonly string[]): Promise<boolean> {
    const isLikely = (test: string, { place }: Suspect) =>
      place !== '' && reasonOf(first.output, test).text.includes(place);
    const search = new CauseSearch(tests, first.asked, this.injectable, isLikely);
    const runs = new Map<string, Run>();
    for (let step = 1; step <= STEP_COUNT_MAX; step++) {
      const rounds = search.next();
      if (rounds === null) break;
      const ended = await this.runRounds(plan, step, rounds, first);
      for (const run of ended) countInjected(this.injectedCounts, run);
      search.record(ended.map((run) => new Set(failedIn(run))));
      for (const cause of search.causes) {
        const alone = ended.find(
          (run) => failedIn(run).includes(cause.tests[0]!) && wasOnlyFault(run.asked, cause),
        );
        if (alone !== undefined) runs.set(keyOf(cause.suspect), alone);
        if (isConfirmed(cause)) {
          this.add(this.findingOf(plan, cause, runs.get(keyOf(cause.suspect)) ?? first));
        }
      }
    }
    return !search.needsOtherTests;
  }

  /**
   * Adds a confirmed cause of failure, or merges it into one with the same fault, call site and
   * operation. A source line that accesses several tables counts as one bug.
   */
  private add(next: Finding): void {
    const { findings } = this;
    const [operation, table = ''] = next.suspect.request.split(' ');
    const index = findings.findIndex(
      ({ suspect: { fault, place, request } }) =>
        fault === next.suspect.fault &&
        place === next.suspect.place &&
        (place === '' ? request === next.suspect.request : request.startsWith(`${operation} `)),
    );
    const known = findings[index];
    if (known === undefined) {
      findings.push(next);
      this.onFinding(next);
      return;
    }
    const tables = known.suspect.request.slice(operation!.length + 1).split(', ');
    const all = [...new Set([...tables, table])].join(', ');
    const suspect = { ...known.suspect, request: `${operation} ${all}` };
    findings[index] = { ...known, suspect, tests: [...new Set([...known.tests, ...next.tests])] };
  }

  private async runRounds(
    plan: Plan,
    step: number,
    rounds: readonly Round[],
    first: Run,
  ): Promise<readonly Run[]> {
    const { suite } = this;
    const start = ({ only, tests }: Round, index: number, hasPorts = index === 0) => {
      const files = this.filesWith(first.asked, tests);
      return suite.run(plan, { name: `${plan.name}-${step}${'ab'[index]}`, only, files }, hasPorts);
    };
    if (suite.canRunInParallel) {
      const ended = await Promise.all(rounds.map((round, index) => start(round, index)));
      const known = [...failedIn(first), ...failedIn(this.baseline!)];
      const isDisturbed = ended.some((run) => failedIn(run).some((test) => !known.includes(test)));
      if (!isDisturbed) return ended;
      // A new test failed, perhaps because the two concurrent runs competed for a port or a file,
      // so runs are sequential from now on.
      suite.canRunInParallel = false;
    }
    const ended: Run[] = [];
    for (const [index, round] of rounds.entries()) ended.push(await start(round, index, true));
    return ended;
  }

  /**
   * Confirms that cluster-wide faults make tests fail. Such faults cannot be traced to one request,
   * so the method alternates between runs with all of the plan's faults and runs with none.
   */
  private async confirmClusterWide(
    plan: Plan,
    first: Run,
    failed: readonly string[],
  ): Promise<void> {
    let [tests, last] = [failed, first];
    for (let count = 1; count < RUN_COUNT; count++) {
      for (const only of [null, []]) {
        const name = `${plan.name}-${only === null ? 'with' : 'without'}-${count}`;
        const run = await this.suite.run(plan, { name, only, files: null });
        if (only === null) last = run;
        tests = tests.filter((test) => failedIn(run).includes(test) === (only === null));
      }
    }
    if (tests.length === 0) return;
    const cause = {
      suspect: { fault: plan.kinds[0]!.fault, request: '', place: '' },
      tests: [...tests],
      withFault: { runs: RUN_COUNT, failed: RUN_COUNT },
      without: { runs: RUN_COUNT, failed: 0 },
    };
    this.add(this.findingOf(plan, cause, last));
  }

  private findingOf(plan: Plan, cause: Cause, run: Run): Finding {
    const [test] = cause.tests as [string];
    const { error, text } = reasonOf(run.output, test);
    return { ...cause, plan, run, error: error || endOf(run), text };
  }

  /**
   * Returns the test files that have requests to which the plan's faults apply, or `null` for all
   * files.
   */
  private filesOf({ kinds, isByRequest }: Plan): readonly string[] | null {
    if (!isByRequest || this.suite.meetsTests) return null;
    if (kinds.some(({ fault }) => !(fault in defaultFaults))) return null;
    return filesIn(
      this.injectable.filter(({ met }) => kinds.some(({ fault }) => met[fault] !== undefined)),
    );
  }

  private filesWith(
    asked: readonly RecordedRequest[],
    tests: readonly string[],
  ): readonly string[] | null {
    if (tests.includes(WHOLE_RUN)) return null;
    const isOwn = ({ test }: RecordedRequest) =>
      test !== '' && tests.some((name) => isPartOf(test, name));
    return filesIn(asked.filter(isOwn));
  }
}

function filesIn(asked: readonly RecordedRequest[]): readonly string[] | null {
  const files = [...new Set(asked.map(({ file }) => file))];
  return files.length === 0 || files.includes('') ? null : files;
}

function countInjected(counts: Partial<Record<FaultName, number>>, { met }: Run): void {
  for (const [fault, count] of Object.entries(met.counts) as [FaultName, number][]) {
    counts[fault] = Math.max(count, counts[fault] ?? 0);
  }
}

/** Describes how a run ended, for when its output has no error message for the test. */
function endOf({ outcome, signal, lastLines }: Run): string {
  if (outcome === 'timeout') return 'the tests timed out';
  return signal === null
    ? (lastLines[0] ?? 'the tests failed')
    : `the tests were killed by ${signal}`;
}

function failedIn({ failed, outcome }: Run): readonly string[] {
  return failed.length > 0 || outcome === 'passed' ? failed : [WHOLE_RUN];
}
