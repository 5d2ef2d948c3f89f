/**
 * The AVA configuration for `npm run test:full`, and the function that also builds the
 * configurations of its parts. Most test files of a directory share one process, because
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
 * Matches test files that cannot share a process. Changed environment variables and per-test hooks
 * would affect the tests of other files, and counts of timers and threads would include theirs.
 * `SyncedFiles` watches all files of a process. `runOverload` lowers the process's priority, which
 * only root could raise again.
 */
const needsOwnProcess =
  /\bprocess\.env\.\w+ = |\btest\.(before|after)Each|\bgetActiveResourcesInfo\(|\/(synced-files|power-losses|load\/overload)\.ts/;

/** This file takes several minutes, so the other files of its directory should not wait for it. */
const documentsFile = 'test/cli/documents.test.ts';

/** The files of the full suite. */
export const testFiles = fs
  .globSync('test/**/*.test.ts')
  .map((file) => file.replaceAll('\\', '/'))
  .filter((file) => !file.startsWith('test/together/') && file !== 'test/bench.test.ts')
  .sort();

/**
 * The groups of files that share a process. Each test file in `test/together/` is the entry point of
 * a group, and names the directories that it loads.
 */
const groups = fs.globSync('*.test.ts', { cwd: 'test/together' }).map((name) => {
  const entry = `test/together/${name}`;
  const folders = fs.readFileSync(entry, 'utf8').match(/(?<=')test\/[^']+/g);
  const files = testFiles
    .filter((file) => folders.some((folder) => file.startsWith(`${folder}/`)))
    .filter((file) => file !== documentsFile)
    .filter((file) => !needsOwnProcess.test(fs.readFileSync(file, 'utf8')));
  return { entry, files };
});

const together = groups.flatMap(({ files }) => files);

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
const longest =
  'cli documents unit nodes programs serve requests files sim shared try property stores'.split(
    ' ',
  );

function rankOf(file) {
  const rank = longest.indexOf(path.basename(file, '.test.ts'));
  return rank >= 0 && /together|\b(try|documents)\./.test(file) ? rank : longest.length;
}

/** Returns the AVA configuration for a run of all test files except `excluded`. */
export function configWithout(excluded) {
  bundleThread();
  const emptyGroups = groups
    .filter(({ files }) => files.every((file) => excluded.includes(file)))
    .map(({ entry }) => entry);
  const ignored = ['test/bench.test.ts', ...together, ...excluded, ...emptyGroups];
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
      RINGLET_NODE_OPTIONS: `${process.env.RINGLET_NODE_OPTIONS ?? ''} --require ${JSON.stringify(loader)}`,
    },
  };
}

export default () => configWithout([]);
