/** The test runner's settings. `full.config.js` changes some of them for a run of all tests. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

/** All tests together never have this many bytes in files at the same time. */
const FILES_BYTES_MAX = 4 * 1024 ** 3;

/**
 * The folder for the files of tests. It is in memory if the system has enough room there, so that
 * tests do not wait for a disk.
 */
function temporaryFolder() {
  const folder = '/dev/shm';
  if (!fs.existsSync(folder)) return os.tmpdir();
  const { bavail, bsize } = fs.statfsSync(folder);
  return bavail * bsize >= FILES_BYTES_MAX ? folder : os.tmpdir();
}

export default {
  extensions: ['ts'],
  files: ['test/**/*.test.ts', '!test/together/**', '!test/bench.test.ts'],
  workerThreads: false,
  // Some test files only wait for processes that they have started. One more file than there are
  // cores keeps all cores busy.
  concurrency: os.availableParallelism() + 1,
  timeout: '4m',
  environmentVariables: {
    TMPDIR: temporaryFolder(),
    // Each test file runs in a process of its own, and many start further processes. With this
    // cache each source file is compiled only once.
    NODE_COMPILE_CACHE: path.join(import.meta.dirname, 'node_modules/.cache/compile'),
  },
};
