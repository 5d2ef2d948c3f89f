/**
 * Runs a project's test suite repeatedly. The baseline run, which has no faults, shows how the
 * application sends its requests, and later runs use that knowledge.
 */
import path from 'node:path';
import type { FaultName } from '../serve/fault-options.ts';
import { DYNAMO_PORT } from '../serve/ports.ts';
import { InputError } from '../terminal/exit.ts';
import { defaultFaults, type Plan } from './plans.ts';
import { type Run, type RunOptions, runPlan } from './run.ts';
import {
  isInTest,
  lineOf,
  type RecordedRequest,
  type TestSuspect,
  type TrialOptions,
} from './trial/trial.ts';

export interface SuiteOptions extends RunOptions {
  /** The project's root directory. */
  readonly root: string;
  readonly seed: number;
  /**
   * True if a stale read may also miss the writes of earlier calls into the application. See
   * {@link TrialOptions}.
   */
  readonly missesEarlierCalls: boolean;
}

/** Limits one run of a plan to some of its faults and test files. */
export interface RunScope {
  /** The run's name, which is the base name of its log files. */
  readonly name: string;
  /**
   * The only faults to inject, each with its request and test, or `null` to inject wherever
   * possible.
   */
  readonly only: readonly TestSuspect[] | null;
  /** The test files to run, relative to the project's root, or `null` for all. */
  readonly files: readonly string[] | null;
}

const PORT_IN_USE = /EADDRINUSE|address already in use|port is already allocated/i;

export class SuiteRunner {
  private options: SuiteOptions;
  private wrappers: readonly string[] = [];
  /**
   * True if test code sends all requests itself, with no application in between. Faults are then
   * injected into the tests' own requests.
   */
  meetsTests = false;
  /**
   * True if two runs may execute concurrently. It is false if some requests bypass the preload
   * module, because their clients may need a fixed port.
   */
  canRunInParallel = false;
  /**
   * True while a subset of the test files can be run: the runner supports it, and the tests do not
   * depend on other files.
   */
  canSelect = true;

  constructor(options: SuiteOptions) {
    this.options = options;
  }

  /**
   * Runs the tests without faults, and records how the application sends requests.
   * @param laterTimeoutMs Returns the timeout of later runs, given the duration of the baseline
   * run.
   */
  async runBaseline(laterTimeoutMs: (durationMs: number) => number): Promise<Run> {
    const faults = Object.keys(defaultFaults) as FaultName[];
    const start = () => {
      const trial = { ...this.trialOf(faults, null), isRehearsal: true };
      const plan = {
        name: 'none',
        faults: defaultFaults,
        seed: this.options.seed,
        trial,
        files: null,
      };
      return runPlan(plan, this.options);
    };
    let run = await start();
    if (run.outcome === 'failed' && PORT_IN_USE.test(run.output)) {
      // The tests probably start their own server on the DynamoDB port, so the run is repeated with
      // that port left free.
      const settings = { ...this.options.settings, ports: [] };
      this.options = { ...this.options, port: this.options.port ?? 0, settings };
      run = await start();
    }
    this.wrappers = wrappersIn(run.asked);
    this.meetsTests = run.asked.every(({ isByTest }) => isByTest);
    this.canRunInParallel = run.asked.every(({ isKnown }) => isKnown);
    this.options = { ...this.options, timeoutMs: laterTimeoutMs(run.durationMs) };
    return run;
  }

  /**
   * Runs the tests with the faults of a plan.
   * @param hasPorts False to listen on free ports. Only one of two concurrent runs can use the
   * configured ports.
   */
  async run(plan: Plan, { name, only, files }: RunScope, hasPorts = true): Promise<Run> {
    const { options } = this;
    // Cluster-wide faults cannot be turned off per request, so a run without them must leave them
    // out of the server's options.
    const isWithout = !plan.isByRequest && only?.length === 0;
    const faults = plan.kinds.map(({ fault }) => fault);
    const given = {
      name,
      trial: this.trialOf(faults, only),
      seed: plan.seed,
      faults: { ...defaultFaults, ...(isWithout ? {} : plan.faults) },
      files: this.canSelect && files !== null ? this.absolute(files) : null,
    };
    const ports = hasPorts ? {} : { port: 0, redisPort: 0 };
    const run = await runPlan(given, { ...options, ...ports });
    if (run.met.requestCount > 0 || run.outcome !== 'passed') return run;
    if (given.files !== null) {
      // The runner found no tests in the selected files, so this run and later ones use all files.
      this.canSelect = false;
      return this.run(plan, { name, only, files }, hasPorts);
    }
    throw new InputError(
      `The tests sent requests in the baseline run but none in a later run, so the test runner may have cached their results. Disable its cache and run again. The output is in ${run.logFile}.`,
    );
  }

  private trialOf(faults: readonly FaultName[], only: readonly TestSuspect[] | null): TrialOptions {
    const { root, missesEarlierCalls, settings } = this.options;
    const { wrappers, meetsTests } = this;
    const ports = [DYNAMO_PORT, ...settings.ports];
    return {
      root,
      missesEarlierCalls,
      wrappers,
      meetsTests,
      ports,
      faults,
      only,
      isRehearsal: false,
    };
  }

  private absolute(files: readonly string[]): readonly string[] {
    return files.map((file) => path.resolve(this.options.root, file));
  }
}

/**
 * Returns the wrappers: source lines that send several different requests, such as a shared
 * database helper. A bug report blames their callers instead.
 */
function wrappersIn(recorded: readonly RecordedRequest[]): string[] {
  const requests = new Map<string, Set<string>>();
  for (const { places, request } of recorded) {
    const lines = places.map(lineOf);
    // A line that a test calls directly never counts as a shared helper, because it has no caller
    // in the application to blame instead.
    for (const [index, line] of lines.entries()) {
      const next = lines[index + 1];
      if (next === undefined || isInTest(next)) continue;
      requests.set(line, (requests.get(line) ?? new Set()).add(request));
    }
  }
  return [...requests].filter(([, { size }]) => size > 1).map(([line]) => line);
}
