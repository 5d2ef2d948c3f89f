/**
 * A cluster keeps running while the timers and clocks of its program are fakes, as in tests of
 * applications.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';

const program = fileURLToPath(
  new URL('../../helpers/cluster/fake-timers-child.ts', import.meta.url),
);

for (const whose of ['node:test', '@sinonjs/fake-timers']) {
  for (const when of ['before', 'after']) {
    for (const threads of ['1', '0']) {
      const name = `a cluster works with fake timers of ${whose}, installed ${when} the package is loaded, threads: ${threads}`;
      test(name, async (t) => {
        const run = promisify(execFile)(process.execPath, [program, whose, when, threads], {
          timeout: 60_000,
        });
        t.is((await run).stdout, 'v, w, thread\nRINGLET_TIMEOUT\na killed\n');
      });
    }
  }
}
