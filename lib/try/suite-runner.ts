/** Runs the tests of a program, with what is known of it from earlier runs. */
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
  /** The folder of the project. */
  readonly root: string;
  readonly seed: number;
  /** See {@link TrialOptions}. */
  readonly missesEarlierCalls: boolean;
}

/** A part of a plan, or all of it. */
export interface RunScope {
  /** Names its files. */
  readonly name: string;
  /** The requests that meet faults; `null` for all that can. */
  readonly only: readonly TestSuspect[] | null;
  /** The files whose tests have to run, relative to the project; `null` for all. */
  readonly files: readonly string[] | null;
}

const PORT_IN_USE = /EADDRINUSE|address already in use|port is already allocated/i;

export class SuiteRunner {
  private options: SuiteOptions;
  private wrappers: readonly string[] = [];
  /** The tests ask the server themselves, and there is no program between. */
  meetsTests = false;
  /** Two runs may take place at a time. Programs that only know a port need it for themselves. */
  canRunInParallel = false;
  /** The runner runs some files alone, and their tests need no others. */
  canSelect = true;

  constructor(options: SuiteOptions) {
    this.options = options;
  }

  /** Runs the tests without faults, and learns how the program asks. @param laterTimeoutMs How long each later run may take. */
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
      // The tests start a server of their own there.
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

  /** @param hasPorts Of two runs at a time only one has them. */
  async run(plan: Plan, { name, only, files }: RunScope, hasPorts = true): Promise<Run> {
    const { options } = this;
    // Such faults have no single request that could be spared.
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
      // The runner has found no tests.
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

/** Lines that send different requests, such as the one of a function that all others use. */
function wrappersIn(recorded: readonly RecordedRequest[]): string[] {
  const requests = new Map<string, Set<string>>();
  for (const { places, request } of recorded) {
    const lines = places.map(lineOf);
    // The line next to the test has nobody else to name.
    for (const [index, line] of lines.entries()) {
      const next = lines[index + 1];
      if (next === undefined || isInTest(next)) continue;
      requests.set(line, (requests.get(line) ?? new Set()).add(request));
    }
  }
  return [...requests].filter(([, { size }]) => size > 1).map(([line]) => line);
}
