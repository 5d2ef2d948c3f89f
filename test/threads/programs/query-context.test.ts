/** A finished index query does not keep the `AsyncLocalStorage` stores of its request alive. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';

const program = fileURLToPath(
  new URL('../../helpers/cluster/query-context-child.ts', import.meta.url),
);

test('an index query that has waited for a backfill releases its async context', async (t) => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--expose-gc', program]);
  t.deepEqual(JSON.parse(stdout), []);
});
