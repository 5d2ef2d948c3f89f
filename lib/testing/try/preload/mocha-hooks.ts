/**
 * Hooks into Mocha to track the current test, select tests and report failures. Mocha's console
 * output depends on the reporter, and names a failed test without its suites.
 */
import module from 'node:module';
import { writeFailure } from '../trial/reported-failures.ts';
import type { LoadedRunConfig } from '../trial/run-config.ts';
import { setCurrentTest } from './current-test.ts';

/** The parts of Mocha's `Runnable` that are used here: a test, or a hook. */
interface Runnable {
  readonly type: string;
  readonly file?: string;
  readonly ctx?: { readonly currentTest?: Runnable };
  fullTitle(): string;
}

interface Suite {
  tests: Runnable[];
  readonly suites: readonly Suite[];
}

type Method<This> = (this: This, ...given: unknown[]) => unknown;

interface Runner {
  readonly suite: Suite;
  run: Method<Runner>;
  fail: Method<Runner>;
}

interface ModuleLoader {
  _load(request: string, ...rest: unknown[]): unknown;
}

/**
 * Matches Mocha's entry files. When it is given Node.js options, Mocha respawns itself as
 * its `cli.js`.
 */
const MOCHA = /[\\/](?:_?mocha(?:\.c?js)?|mocha[\\/]lib[\\/]cli[\\/]cli\.js)$/;

export function hookMocha(program: string, config: LoadedRunConfig): void {
  if (!MOCHA.test(program)) return;
  const patches = new Map<string, (prototype: never) => void>([
    ['runnable', trackTests],
    ['runner', (runner) => hookRunner(runner, config)],
  ]);
  const loader = module as unknown as ModuleLoader;
  const { _load: load } = loader;
  loader._load = function (request, ...rest) {
    const loaded = load.call(this, request, ...rest);
    const [, name = ''] = /[\\/](runnable|runner)(?:\.js)?$/.exec(request) ?? [];
    const { prototype } = (patches.has(name) ? loaded : {}) as { prototype?: { run?: unknown } };
    if (prototype?.run === undefined) return loaded;
    patches.get(name)!(prototype as never);
    patches.delete(name);
    return loaded;
  };
}

function testOf(runnable: Runnable): Runnable | undefined {
  return runnable.type === 'test' ? runnable : runnable.ctx?.currentTest;
}

function trackTests(prototype: { run: Method<Runnable> }): void {
  const { run } = prototype;
  prototype.run = function (...given) {
    const test = testOf(this);
    setCurrentTest({ test: test?.fullTitle() ?? '', file: test?.file ?? this.file ?? '' });
    return run.apply(this, given);
  };
}

function hookRunner(prototype: Runner, config: LoadedRunConfig): void {
  const { run, fail } = prototype;
  prototype.run = function (...given) {
    select(this.suite, config);
    return run.apply(this, given);
  };
  prototype.fail = function (...given) {
    const [runnable, error] = given as [Runnable, Partial<Error> | undefined];
    const test = (testOf(runnable) ?? runnable).fullTitle();
    const summary = `${error?.name ?? 'Error'}: ${error?.message ?? ''}`;
    writeFailure(config.directory, { test, error: summary, text: error?.stack ?? summary });
    return fail.apply(this, given);
  };
}

/** Removes the tests that the run does not select. Mocha skips the hooks of an empty suite. */
function select(suite: Suite, config: LoadedRunConfig): void {
  const { files, test } = config;
  suite.tests = suite.tests.filter(
    (one) =>
      (files === null || one.file === undefined || files.includes(one.file)) &&
      (test === null || one.fullTitle() === test),
  );
  for (const child of suite.suites) select(child, config);
}
