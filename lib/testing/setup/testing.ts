/**
 * The `ringlet/testing` entry point: gives each test process its own DynamoDB and Redis server, and
 * deletes its data after each test. Load it with one line of configuration:
 *
 * | Runner | Configuration |
 * | --- | --- |
 * | Vitest | `setupFiles: ['ringlet/testing']` |
 * | Jest | `setupFilesAfterEnv: ['ringlet/testing']`, which loads only `test-server.ts` |
 * | node:test | `node --import ringlet/testing --test` |
 */
import { testRuns } from './test-server.ts';
import type { Runner, Vitest } from './vitest.ts';

export type { FaultName, FaultOptions } from '../../emulators/fault-options.ts';
export { server } from './test-server.ts';

if (process.env.VITEST !== undefined) {
  // Vitest has no global hooks by default, so they are imported. Vite resolves the module from this
  // literal specifier.
  const vitest = (await import('vitest')) as unknown as Vitest;
  hook(vitest);
  if (!testRuns.knowsLaterFiles) hookLaterFiles(vitest, vitest.TestRunner ?? (await olderRunner()));
}

function hook({ beforeEach, afterEach, afterAll }: Vitest): void {
  beforeEach(({ task }) => testRuns.begin(task.id));
  afterEach(({ task }) => testRuns.end(task.id));
  afterAll(() => testRuns.endFile());
}

/**
 * Patches Vitest's runner to install the hooks for each later test file. Hooks belong to one file,
 * and with `isolate: false` this module is loaded only once for all files of a process.
 */
function hookLaterFiles(vitest: Vitest, { prototype }: Runner): void {
  const { importFile } = prototype;
  prototype.importFile = function (file, source) {
    if (source === 'collect') hook(vitest);
    return importFile.call(this, file, source);
  };
  testRuns.knowsLaterFiles = true;
}

/** Returns the runner class of Vitest releases before 4.1, which export it from another module. */
async function olderRunner(): Promise<Runner> {
  const name = 'vitest/runners';
  return ((await import(name)) as { readonly VitestTestRunner: Runner }).VitestTestRunner;
}
