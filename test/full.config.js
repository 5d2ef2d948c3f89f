/**
 * The AVA configuration for `npm run test:full`, and the function that also builds the
 * configuration of the quick tier. Most test files of a directory share one process, because
 * starting a process takes longer than their tests do. `ava.config.js` is the configuration for
 * running individual files.
 */
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import config from '../ava.config.js';
import { reportMissingAtExit } from './helpers/runner/prerequisites.ts';
import { bundle } from './together/quick-modules.js';

/**
 * The directories whose tests share processes. Each test file in `test/together/` loads some of
 * these directories into one process.
 */
const folders = fs
  .readdirSync('test/together')
  .filter((name) => name.endsWith('.test.ts'))
  .flatMap((name) => fs.readFileSync(`test/together/${name}`, 'utf8').match(/(?<=')test\/[^']+/g));

/**
 * Matches test files that cannot share a process. Changed environment variables and per-test hooks
 * would affect the tests of other files, and counts of timers and threads would include theirs.
 * `SyncedFiles` watches all files of a process. `runOverload` lowers the process's priority, which
 * only root could raise again.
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
 * Bundles the code of worker threads into one file, as `build.js` does. The file is renamed into
 * place when it is complete, because another run may be loading the previous one.
 */
function bundleThread() {
  const file = `${fileURLToPath(bundle)}.${process.pid}`;
  buildSync({
    entryPoints: ['workers/thread/node-thread.ts'],
    outfile: file,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    logLevel: 'warning',
  });
  fs.renameSync(file, bundle);
}

const loader = path.join(import.meta.dirname, 'together/quick-modules.js');

/**
 * The slowest test files, in descending order of duration. They start first to shorten the whole
 * run.
 */
const longest = 'cli unit nodes programs serve requests files sim shared try property stores'.split(
  ' ',
);

function rankOf(file) {
  const rank = longest.indexOf(path.basename(file, '.test.ts'));
  return rank >= 0 && /together|\btry\./.test(file) ? rank : longest.length;
}

/** Returns the AVA configuration for a run of all test files except `excluded`. */
export function configWithout(excluded) {
  bundleThread();
  const ignored = ['test/bench.test.ts', ...together, ...excluded];
  return {
    ...config,
    files: ['test/**/*.test.ts', ...ignored.map((file) => `!${file}`)],
    sortTestFiles: (a, b) => rankOf(a) - rankOf(b) || (a < b ? -1 : 1),
    environmentVariables: {
      ...config.environmentVariables,
      ...reportMissingAtExit(),
      RINGLET_TOGETHER: together.filter((file) => !excluded.includes(file)).join(),
      // The loader uses `--require`, because `--import` would prevent worker threads from starting
      // in programs that are run with `--eval`.
      NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(loader)}`,
    },
  };
}

export default () => configWithout([]);
