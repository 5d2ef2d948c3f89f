/**
 * The base configuration for AVA, which runs individual test files. `test/together/ava.config.js`
 * extends it for the batches of the check runner.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

/** An upper bound on the total size of the tests' temporary files at any one time. */
const FILES_BYTES_MAX = 4 * 1024 ** 3;

/**
 * Returns the directory for the tests' temporary files. It prefers the RAM-backed `/dev/shm` if
 * that has enough free space, so that tests do not wait for disk I/O.
 */
function temporaryFolder() {
  const folder = '/dev/shm';
  if (!fs.existsSync(folder)) return os.tmpdir();
  const { bavail, bsize } = fs.statfsSync(folder);
  return bavail * bsize >= FILES_BYTES_MAX ? folder : os.tmpdir();
}

export default {
  extensions: ['ts'],
  files: ['test/**/*.test.ts'],
  workerThreads: false,
  // Some test files mostly wait for their child processes, so running one more file than there are
  // cores keeps all cores busy.
  concurrency: os.availableParallelism() + 1,
  // AVA fails a run in which no test finishes for this long. Some take minutes on a busy machine.
  timeout: '10m',
  environmentVariables: {
    TMPDIR: temporaryFolder(),
    // Each test file runs in its own process, and many spawn more processes. The compile cache lets
    // them all share the compiled source files.
    NODE_COMPILE_CACHE: path.join(import.meta.dirname, 'node_modules/.cache/compile'),
  },
};
