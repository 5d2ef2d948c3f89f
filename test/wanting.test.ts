/** A run of all tests ends with a line that names the programs for want of which tests were skipped. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { projectFolder } from './helpers/project/project-files.ts';
import { quickFolder } from './helpers/store/quick-folder.ts';

/** Runs test files with the settings of `npm test`, and with no program in reach but Node.js. */
function runWithoutPrograms(t: ExecutionContext, files: readonly string[]) {
  const folder = quickFolder(t);
  fs.symlinkSync(process.execPath, path.join(folder, 'node'));
  const args = ['node_modules/.bin/ava', '--config', 'test/full.config.js', ...files];
  const options = { cwd: projectFolder, env: { PATH: folder }, encoding: 'utf8' } as const;
  return spawnSync(process.execPath, args, options);
}

test('the last line names each program that was wanting once, and the run passes', (t) => {
  const { status, stdout, stderr } = runWithoutPrograms(t, [
    'test/cli/repl.test.ts',
    'test/threads/programs/page-jobs.test.ts',
    'test/threads/programs/page-keys.test.ts',
  ]);
  t.is(status, 0, stdout + stderr);
  t.regex(stdout, /tests skipped\nSome tests were skipped for want of: chromium, script\.\n$/);
});

test('there is no such line if nothing was skipped, and a run that fails still does', (t) => {
  const { status, stdout } = runWithoutPrograms(t, ['test/none.test.ts']);
  t.is(status, 1);
  t.regex(stdout, /did not match the filters/);
  t.notRegex(stdout, /for want of/);
});
