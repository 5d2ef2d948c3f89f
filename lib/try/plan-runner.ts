/**
 * Tries a program: a run without faults, which tells what its requests could meet, one for each plan, and further ones that
 * find out what made tests fail.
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

/** A cause, and what was printed when it was last met alone. */
export interface Finding extends Cause {
  readonly plan: Plan;
  readonly run: Run;
  readonly error: string;
  readonly text: string;
}

/** What a plan has shown. */
export interface PlanResult {
  readonly plan: Plan;
  /** The run in which all requests could meet its faults. */
  readonly run: Run;
  /** Tests that passed without faults and failed in it. */
  readonly failed: readonly string[];
  /** Those of them whose causes were looked for. */
  readonly searched: readonly string[];
  readonly findings: readonly Finding[];
  /** How many requests met each fault, in the run in which most did: one that ends a test hides others. */
  readonly injectedCounts: FaultsMet['counts'];
}

/** Tests whose causes are looked for. More fail only if all do, and for the same reasons. */
const SEARCHED_COUNT_MAX = 200;

/** No search takes so many steps, unless tests fail by chance. */
const STEP_COUNT_MAX = 40;

export class PlanRunner {
  private readonly suite: SuiteRunner;
  private readonly onFinding: (finding: Finding) => void;
  private baseline: Run | null = null;
  /** Those of the present plan. */
  private findings: Finding[] = [];
  private injectedCounts: Partial<Record<FaultName, number>> = {};

  /** @param onFinding Called as soon as a cause is confirmed. */
  constructor(options: SuiteOptions, onFinding: (finding: Finding) => void) {
    this.suite = new SuiteRunner(options);
    this.onFinding = onFinding;
  }

  /** Runs the tests without faults. @param laterTimeoutMs Decides how long each later run may take. */
  async runBaseline(laterTimeoutMs: (durationMs: number) => number): Promise<Run> {
    this.baseline = await this.suite.runBaseline(laterTimeoutMs);
    return this.baseline;
  }

  /** Whether any request could meet a fault. */
  isInjectable(fault: FaultName): boolean {
    return this.suite.meetsTests || this.injectable.some(({ met }) => met[fault] !== undefined);
  }

  /** What the requests of tests could meet that pass without faults. */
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
      // The tests of other files have prepared something for them.
      this.suite.canSelect = false;
      return this.run(plan);
    }
    this.findings = [];
    this.injectedCounts = {};
    return result;
  }

  /** Runs the tests again until it is known which requests make them fail. @returns false if they need others to pass */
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

  /** A line may write to several tables, and has the same bug in each. */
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
      // They may have wanted the same port, or the same file.
      suite.canRunInParallel = false;
    }
    const ended: Run[] = [];
    for (const [index, round] of rounds.entries()) ended.push(await start(round, index, true));
    return ended;
  }

  /** For faults that no single request meets: with all of them, and without any. */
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

  /** The files whose tests could meet the faults of a plan; `null` for all. */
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

/** How a run ended whose output names no reason. */
function endOf({ outcome, signal, lastLines }: Run): string {
  if (outcome === 'timeout') return 'the tests timed out';
  return signal === null
    ? (lastLines[0] ?? 'the tests failed')
    : `the tests were killed by ${signal}`;
}

function failedIn({ failed, outcome }: Run): readonly string[] {
  return failed.length > 0 || outcome === 'passed' ? failed : [WHOLE_RUN];
}
