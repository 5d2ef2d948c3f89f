/** Finds out which test runs now, for the runners of Node.js. */
import module from 'node:module';

export interface CurrentTest {
  /** The names of its groups and its own, with spaces between. '' if none runs, or the runner is not known. */
  readonly test: string;
  /** '' if it is not known. */
  readonly file: string;
}

/** The global object of the code that asks. Jest runs tests in a context that has its own. */
export type Realm = typeof globalThis & {
  readonly [JEST_STATE]?: { readonly state?: { currentTestName?: string; testPath?: string } };
  readonly __vitest_worker__?: { readonly current?: VitestTask; readonly filepath?: string };
};

const JEST_STATE = Symbol.for('$$jest-matchers-object');

interface VitestTask {
  readonly name: string;
  readonly suite?: VitestTask;
  readonly file?: VitestTask & { readonly filepath: string };
}

/** The parts of Mocha's `Runnable` that are used here: a test, or a hook. */
interface Runnable {
  readonly type: string;
  readonly file?: string;
  readonly ctx?: { readonly currentTest?: Runnable };
  fullTitle(): string;
}

/** Of Mocha or `node:test`, which tell when a test begins. */
let tracked: CurrentTest = { test: '', file: '' };

export function currentTest({ __vitest_worker__: vitest, [JEST_STATE]: jest }: Realm): CurrentTest {
  if (vitest !== undefined) {
    const { current, filepath = '' } = vitest;
    return { test: namesOf(current).join(' '), file: current?.file?.filepath ?? filepath };
  }
  const { currentTestName: test = '', testPath: file = '' } = jest?.state ?? {};
  return file === '' ? tracked : { test, file };
}

function namesOf(task: VitestTask | undefined): string[] {
  if (task === undefined || task === task.file) return [];
  return [...namesOf(task.suite), task.name];
}

/** The first process of `node:test` for a file. Programs that a test starts inherit the variable. */
const FIRST = 'RINGLET_TRY_TEST';

/** With options for Node.js it starts its second file. */
const MOCHA = /[\\/](?:_?mocha(?:\.c?js)?|mocha[\\/]lib[\\/]cli[\\/]cli\.js)$/;

export function trackTests(program: string): void {
  const { env } = process;
  if (MOCHA.test(program)) {
    trackMocha();
  } else if (env.NODE_TEST_CONTEXT !== undefined && env[FIRST] === undefined) {
    env[FIRST] = String(process.pid);
    // An `import` of it would make each program report like a test. Older releases than 20.16 cannot do this.
    process.getBuiltinModule?.('node:test').beforeEach((context) => {
      const { name, fullName = name } = context as { name: string; fullName?: string };
      tracked = { test: fullName.replaceAll(' > ', ' '), file: program };
    });
  }
}

interface ModuleLoader {
  _load(request: string, ...rest: unknown[]): unknown;
}

function trackMocha(): void {
  const loader = module as unknown as ModuleLoader;
  const { _load: load } = loader;
  loader._load = function (request, ...rest) {
    const loaded = load.call(this, request, ...rest);
    if (!/[\\/]runnable(?:\.js)?$/.test(request)) return loaded;
    const { prototype } = loaded as {
      prototype?: Runnable & { run(...given: unknown[]): unknown };
    };
    if (prototype?.run === undefined) return loaded;
    loader._load = load;
    const { run } = prototype;
    prototype.run = function (...given) {
      const test = this.type === 'test' ? this : this.ctx?.currentTest;
      tracked = { test: test?.fullTitle() ?? '', file: test?.file ?? this.file ?? '' };
      return run.apply(this, given);
    };
    return loaded;
  };
}
