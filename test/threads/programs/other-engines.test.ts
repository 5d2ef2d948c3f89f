/** Tests compatibility with JavaScript runtimes other than Node.js. */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { projectFolder } from '../../helpers/project/project-files.ts';

test('the clock works if now() is an own property of `performance`, as in Bun', async (t) => {
  const { href } = pathToFileURL(path.join(projectFolder, 'workers/system/host-time.ts'));
  const program = `
    const { now } = performance;
    performance.now = () => now.call(performance);
    delete Object.getPrototypeOf(performance).now;
    const { hostTime } = await import(${JSON.stringify(href)});
    console.log(typeof hostTime.nowMs);
  `;
  const args = ['--no-warnings', '--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  t.is(stdout, 'number\n');
});
