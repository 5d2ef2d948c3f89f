/**
 * The test runner's settings for a run of all tests. In such a run, most test files of a folder
 * share one process: starting a process takes longer than most of these files do. For a run of
 * single files see `ava.config.js`.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import config from './ava.config.js';
import { reportWantingAtExit } from './test/helpers/runner/wanting.ts';
import { bundle } from './test/together/bundled-thread.js';

/** For each of these folders, a file in `test/together/` loads the test files into one process. */
const folders = ['test/unit', 'test/property', 'test/sim', 'test/paper'];

/**
 * Matches test files that cannot share a process. Changed environment variables and hooks would
 * affect the tests of other files. A time limit would count the time that other files take, and
 * who counts the timers of a process would count those of others. `SyncedFiles` watches all files of
 * a process.
 */
const needsOwnProcess =
  /\bprocess\.env\.\w+ = |\btest\.(before|after)|\bt\.timeout\(|\bgetActiveResourcesInfo\(|\bSyncedFiles\b/;

const together = folders.flatMap((folder) =>
  fs
    .readdirSync(folder, { recursive: true })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => path.posix.join(folder, name.replaceAll('\\', '/')))
    .filter((file) => !needsOwnProcess.test(fs.readFileSync(file, 'utf8'))),
);

/**
 * Bundles the code of worker threads into one file, as `build.js` does. The file gets its name only
 * when it is complete, because another run may be loading the previous one.
 */
function bundleThread() {
  const file = `${fileURLToPath(bundle)}.${process.pid}`;
  const options = '--bundle --packages=external --platform=node --format=esm --log-level=warning';
  execFileSync(
    'node_modules/.bin/esbuild',
    ['workers/thread/node-thread.ts', `--outfile=${file}`, ...options.split(' ')],
    { stdio: 'inherit' },
  );
  fs.renameSync(file, bundle);
}

bundleThread();

const loader = path.join(import.meta.dirname, 'test/together/bundled-thread.js');

const isTogether = (file) => file.includes('together');

export default {
  ...config,
  files: ['test/**/*.test.ts', '!test/bench.test.ts', ...together.map((file) => `!${file}`)],
  // The files that load many others take longest, so they begin first.
  sortTestFiles: (a, b) => isTogether(b) - isTogether(a) || (a < b ? -1 : 1),
  environmentVariables: {
    ...config.environmentVariables,
    ...reportWantingAtExit(),
    RINGLET_TOGETHER: together.join(),
    // `--import` would not do: no thread starts in a program that is passed with `--eval` then.
    NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(loader)}`,
  },
};
