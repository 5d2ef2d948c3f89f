/**
 * Runs a project's test suite repeatedly, within the time budget. The run without faults shows how
 * the application sends its requests, and later runs use that knowledge.
 */
import path from 'node:path';
import type { FaultName } from '../../emulators/fault-options.ts';
import { DYNAMO_PORT } from '../../emulators/ports.ts';
import { InputError } from '../../terminal/exit.ts';
import type { Round } from './cause-search.ts';
import { defaultFaults, type Plan } from './plans.ts';
import { type Run, type RunOptions, type RunPlan, runPlan } from './run.ts';
import { callSiteOf } from './trial/origins.ts';
import { operationOf } from './trial/suspects.ts';
import type { RecordedRequest, TrialOptions } from './trial/trial.ts';

/** The name of the run without faults, which is the base name of its log files. */
export const FAULT_FREE = 'none';

/** Receives the start and the end of each run, to show progress. */
export interface RunListener {
  /** @returns a function to call when the run has ended, with `null` if it has no result */
  onStart(plan: RunPlan): (run: Run | null) => void;
}

export interface SuiteOptions
  extends Omit<RunOptions, 'timeoutMs'>,
    Pick<TrialOptions, 'root' | 'missesEarlierCalls' | 'testCode' | 'test'> {
  readonly seed: number;
  /** The time limit of each run, or `null` for the default. */
  readonly timeoutMs: number | null;
  /** The time on the clock of `performance.now()` at which the budget ends. */
  readonly endMs: number;
  /** The only test file to run, relative to the project's root, or `null` for all. */
  readonly testFile: string | null;
  readonly listener: RunListener;
}

/** The default timeout of the run without faults. */
const FIRST_TIMEOUT_MS = 3_600_000;
/**
 * Faults slow tests down, so the default timeout of a later run is this multiple of the first run's
 * duration, but no less than the minimum.
 */
const SLOWDOWN_MAX = 10;
const LATER_TIMEOUT_MS_MIN = 60_000;

const PORT_IN_USE = /EADDRINUSE|address already in use|port is already allocated/i;

export class SuiteRunner {
  private options: SuiteOptions;
  private timeoutMs: number;
  private wrappers: readonly string[] = [];
  /**
   * True if test code sends all requests itself, with no application in between. Faults are then
   * injected into the tests' own requests.
   */
  private meetsTests = false;
  /** False if the test that `--test` selects needs the other tests of its file to run too. */
  private canRunAlone = true;
  /**
   * True while a subset of the test files can be run: the runner supports it, and the tests do not
   * depend on other files.
   */
  canSelect = true;

  constructor(options: SuiteOptions) {
    this.options = options;
    this.timeoutMs = options.timeoutMs ?? FIRST_TIMEOUT_MS;
  }

  /**
   * Runs the tests without faults, and records how the application sends requests. It returns `null`
   * if the time budget ends first.
   */
  async runWithoutFaults(): Promise<Run | null> {
    let run = await this.rehearse();
    if (run?.outcome === 'failed' && PORT_IN_USE.test(run.output)) {
      // The tests probably start their own server on the DynamoDB port, so the run is repeated with
      // that port left free.
      const settings = { ...this.options.settings, ports: [] };
      this.options = { ...this.options, port: this.options.port ?? 0, settings };
      run = await this.rehearse();
    }
    if (run?.outcome === 'failed' && !isPastSetup(run) && !process.env.AWS_REGION) {
      run = await this.rehearseWithoutRegion(run);
    }
    if (this.options.test !== null && (run?.outcome === 'failed' || run?.asked.length === 0)) {
      this.canRunAlone = false;
      run = await this.rehearse();
    }
    if (
      run !== null &&
      run.asked.length > 0 &&
      run.asked.every(({ chain }) => chain.length === 0)
    ) {
      this.meetsTests = run.asked.every(({ isByTest }) => isByTest);
      // The first run has not recorded which faults apply to the requests of test code.
      if (this.meetsTests) run = await this.rehearse();
    }
    if (run === null) return null;
    const laterMs = Math.max(LATER_TIMEOUT_MS_MIN, SLOWDOWN_MAX * run.durationMs);
    this.timeoutMs = this.options.timeoutMs ?? laterMs;
    this.wrappers = wrappersIn(run.asked);
    // The wrappers were unknown during the run, so its call sites are corrected now.
    const located = <T extends Pick<RecordedRequest, 'chain' | 'place'>>(one: T): T =>
      one.place === '' || one.chain.length === 0
        ? one
        : { ...one, place: callSiteOf(one.chain, this.wrappers) };
    const observations = run.observations.map((one) => ({ ...one, origin: located(one.origin) }));
    return { ...run, asked: run.asked.map(located), observations };
  }

  /**
   * Repeats a failed run without `AWS_REGION`, which some applications take as a sign that they run
   * on AWS. The variable stays unset only if that lets the tests get past their setup.
   */
  private async rehearseWithoutRegion(failed: Run): Promise<Run | null> {
    // Without any request, the tests did not reach the server, which has other causes.
    if (failed.met.requestCount === 0) return failed;
    const { options } = this;
    this.options = { ...options, setsRegion: false };
    const run = await this.rehearse(`${FAULT_FREE}-without-region`);
    if (run === null || isPastSetup(run)) return run;
    this.options = options;
    return failed;
  }

  private rehearse(name = FAULT_FREE): Promise<Run | null> {
    const faults = Object.keys(defaultFaults) as FaultName[];
    const trial = { ...this.trialOf(faults, { only: null, except: [] }), isRehearsal: true };
    const { seed } = this.options;
    return this.start({ name, faults: defaultFaults, seed, trial }, null);
  }

  /** Runs the tests with the faults of a plan. It returns `null` if the time budget ends first. */
  async run(plan: Plan, name: string, round: Round): Promise<Run | null> {
    // Cluster-wide faults cannot be turned off per request, so a run without them must leave them
    // out of the server's options.
    const isWithout = !plan.isByRequest && round.only?.length === 0;
    const faults = { ...defaultFaults, ...(isWithout ? {} : plan.faults) };
    const trial = this.trialOf(
      plan.kinds.map(({ fault }) => fault),
      round,
    );
    const files = this.canSelect ? round.files : null;
    const run = await this.start({ name, trial, faults, seed: plan.seed }, files);
    if (run === null || run.met.requestCount > 0) return run;
    if (files !== null) {
      // The runner found no tests in the selected files, so this run and later ones use all files.
      this.canSelect = false;
      return this.run(plan, name, round);
    }
    if (run.outcome === 'timeout') return run;
    if (run.outcome === 'failed') {
      throw new InputError(
        `The tests sent requests in the first run, but failed before sending any in a later run. Make sure that the test command can run repeatedly. The output is in ${run.logFile}.`,
      );
    }
    throw new InputError(
      `The tests sent requests in the run without faults but none in a later run, so the test runner may have cached their results. Disable its cache and run again. The output is in ${run.logFile}.`,
    );
  }

  private async start(
    given: Omit<RunPlan, 'files' | 'test'>,
    selected: readonly string[] | null,
  ): Promise<Run | null> {
    const { root, test, testFile, endMs, listener } = this.options;
    const remainingMs = endMs - performance.now();
    if (remainingMs <= 0) return null;
    const files = testFile === null ? selected : [testFile];
    const plan = {
      ...given,
      files: files?.map((file) => path.resolve(root, file)) ?? null,
      test: this.canRunAlone ? test : null,
    };
    const onEnd = listener.onStart(plan);
    let run: Run | null = null;
    try {
      run = await runPlan(plan, {
        ...this.options,
        timeoutMs: Math.min(this.timeoutMs, remainingMs),
      });
      if (run.outcome === 'timeout' && remainingMs < this.timeoutMs) run = null;
      return run;
    } finally {
      onEnd(run);
    }
  }

  private trialOf(faults: readonly FaultName[], round: Omit<Round, 'files'>): TrialOptions {
    const { root, missesEarlierCalls, settings, testCode, test } = this.options;
    const { wrappers, meetsTests } = this;
    return {
      ...{ root, missesEarlierCalls, testCode, test, wrappers, meetsTests, faults },
      ports: [DYNAMO_PORT, ...settings.ports],
      only: round.only,
      except: round.except,
      isRehearsal: false,
    };
  }
}

/** True if the application or a test has sent a request, rather than only a setup tool. */
function isPastSetup({ asked }: Run): boolean {
  return asked.some(({ chain, test }) => chain.length > 0 || test !== '');
}

/**
 * Returns the wrappers: source lines that send several different operations, such as a shared
 * database helper. A finding blames their callers instead. A line that sends one operation to several
 * tables is not a wrapper, because it is the place to handle that operation's response.
 */
function wrappersIn(recorded: readonly RecordedRequest[]): string[] {
  const operations = new Map<string, Set<string>>();
  for (const { chain, request } of recorded) {
    for (const line of chain) {
      operations.set(line, (operations.get(line) ?? new Set()).add(operationOf(request)));
    }
  }
  return [...operations].filter(([, { size }]) => size > 1).map(([line]) => line);
}
