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
import { bundle } from './test/together/quick-modules.js';

/** The folders that the files in `test/together/` name. Each of those loads test files into one process. */
const folders = fs
  .readdirSync('test/together')
  .filter((name) => name.endsWith('.test.ts'))
  .flatMap((name) => fs.readFileSync(`test/together/${name}`, 'utf8').match(/(?<=')test\/[^']+/g));

/**
 * Matches test files that cannot share a process. Changed environment variables and hooks for each test would
 * affect the tests of other files, whose timers and threads would be counted too. `SyncedFiles` watches all
 * files of a process. `runOverload` lowers its priority, which only root could raise again.
 */
const needsOwnProcess =
  /\bprocess\.env\.\w+ = |\btest\.(before|after)Each|\bgetActiveResourcesInfo\(|\/(synced-files|power-losses|load\/overload)\.ts/;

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

const loader = path.join(import.meta.dirname, 'test/together/quick-modules.js');

/** The files that take longest begin first. */
const longest = 'cli nodes programs serve unit requests files sim shared try property stores'.split(
  ' ',
);

function rankOf(file) {
  const rank = longest.indexOf(path.basename(file, '.test.ts'));
  return rank >= 0 && /together|\btry\./.test(file) ? rank : longest.length;
}

export default {
  ...config,
  files: ['test/**/*.test.ts', '!test/bench.test.ts', ...together.map((file) => `!${file}`)],
  sortTestFiles: (a, b) => rankOf(a) - rankOf(b) || (a < b ? -1 : 1),
  environmentVariables: {
    ...config.environmentVariables,
    ...reportWantingAtExit(),
    RINGLET_TOGETHER: together.join(),
    // `--import` would not do: no thread starts in a program that is passed with `--eval` then.
    NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(loader)}`,
  },
};
