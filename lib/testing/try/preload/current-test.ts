/** Determines which test is currently running in Vitest, Jest, Mocha or `node:test`. */

export interface CurrentTest {
  /**
   * The names of the test's suites and its own name, joined by spaces. It is empty if no test is
   * running or the runner is unknown.
   */
  readonly test: string;
  /** The path of the test file, or an empty string if it is unknown. */
  readonly file: string;
}

/**
 * The global object of the code that sends a request. Jest runs each test file in a VM context with
 * its own globals.
 */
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

/** The current test of Mocha or `node:test`, which a hook sets whenever a test starts. */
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

/**
 * The variable that marks the process that `node:test` started for a test file. Child processes of
 * a test inherit it, and so do not install the hook again.
 */
const FIRST = 'RINGLET_TRY_TEST';

export function setCurrentTest(current: CurrentTest): void {
  tracked = current;
}

/** True in the process that `node:test` started for a test file, until its tests are tracked. */
export function isNodeTestFile(): boolean {
  return process.env.NODE_TEST_CONTEXT !== undefined && process.env[FIRST] === undefined;
}

export function trackNodeTests(program: string): void {
  if (!isNodeTestFile()) return;
  process.env[FIRST] = String(process.pid);
  // A static import of `node:test` would make every process print a test report. Node.js releases
  // before 20.16 lack `getBuiltinModule`, so their tests are not tracked.
  process.getBuiltinModule?.('node:test').beforeEach((context) => {
    const { name, fullName = name } = context as { name: string; fullName?: string };
    tracked = { test: fullName.replaceAll(' > ', ' '), file: program };
  });
}
