/** A closed cluster releases its buffers, even while the application still references it. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';

const program = fileURLToPath(
  new URL('../../helpers/cluster/closed-memory-child.ts', import.meta.url),
);

for (const options of [{ threads: 1 }, { threads: 0 }, { threads: 0, durability: 'memory' }]) {
  const json = JSON.stringify(options);
  test(`a closed cluster releases its caches and buffers with ${json}`, async (t) => {
    const { stdout } = await promisify(execFile)(process.execPath, ['--expose-gc', program, json]);
    // The items take 4 MB.
    t.true(Number.parseInt(stdout, 10) < 3 * 2 ** 20, `${stdout.trim()} bytes are retained`);
  });
}
