/** The threads that outlive a closed cluster never count as open handles, which Jest would blame on a test. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';

const program = fileURLToPath(
  new URL('../../helpers/cluster/open-handles-child.ts', import.meta.url),
);

for (const kind of ['cluster', 'I/O']) {
  test(`an idle ${kind} thread is no open handle while it terminates [slow]`, async (t) => {
    const { stdout } = await promisify(execFile)(process.execPath, [program, kind]);
    t.is(stdout, '0\n');
  });
}
