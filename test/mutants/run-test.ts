/** Runs an AVA test against a mutant, for bugs that the simulator's own checkers cannot detect. */
import { type ExecFileException, execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Change, changedEnvironment } from '../../bench/harness/source-changes.ts';
import { projectFolder } from '../helpers/project/project-files.ts';
import { batchCommand } from '../together/batch.ts';
import type { NamedTest } from './mutant.ts';

/**
 * Returns the title of the first failed test, or `null` if all matching tests pass.
 * @throws {Error} if the run fails without a failed test, for example because no title matches
 */
export async function runTest(
  { file, title }: NamedTest,
  changes: readonly Change[],
): Promise<string | null> {
  const { NODE_OPTIONS, SOURCE_CHANGES } = changedEnvironment(changes);
  const { args, env } = batchCommand([{ name: file, file, titles: [title] }], {
    isIsolated: true,
    nodeOptions: NODE_OPTIONS,
  });
  try {
    await promisify(execFile)(process.execPath, [...args, '--tap'], {
      cwd: projectFolder,
      env: { ...process.env, ...env, SOURCE_CHANGES },
    });
    return null;
  } catch (cause) {
    const { stdout = '', stderr = '' } = cause as ExecFileException;
    const failures = [...stdout.matchAll(/^not ok \d+ - (.*)$/gm)].map((match) => match[1]!);
    const failed = failures.find((text) => text.includes(title));
    if (failed !== undefined) return failed;
    throw new Error(`${file} failed, but not in the test "${title}":\n${stdout}${stderr}`, {
      cause,
    });
  }
}
