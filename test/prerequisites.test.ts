/** A run of the test suite ends with a line that lists the missing prerequisites of skipped tests. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { projectFolder } from './helpers/project/project-files.ts';
import { quickFolder } from './helpers/store/quick-folder.ts';

/** Runs test files with the settings of `npm test`, and with only Node.js on the PATH. */
function runWithoutPrograms(t: ExecutionContext, files: readonly string[]) {
  const folder = quickFolder(t);
  fs.symlinkSync(process.execPath, path.join(folder, 'node'));
  const args = ['node_modules/.bin/ava', '--config', 'test/full.config.js', ...files];
  const options = { cwd: projectFolder, env: { PATH: folder }, encoding: 'utf8' } as const;
  return spawnSync(process.execPath, args, options);
}

test('a run with skipped tests passes, and its last line lists each missing program once', (t) => {
  const { status, stdout, stderr } = runWithoutPrograms(t, [
    'test/cli/repl.test.ts',
    'test/threads/programs/page-jobs.test.ts',
    'test/threads/programs/page-keys.test.ts',
  ]);
  t.is(status, 0, stdout + stderr);
  t.regex(
    stdout,
    /tests skipped\nSome tests were skipped because these prerequisites are missing: chromium, script\.\n$/,
  );
});

test('a failed run without skipped tests exits with status 1 and lists no prerequisites', (t) => {
  const { status, stdout } = runWithoutPrograms(t, ['test/none.test.ts']);
  t.is(status, 1);
  t.regex(stdout, /did not match the filters/);
  t.notRegex(stdout, /prerequisites are missing/);
});
