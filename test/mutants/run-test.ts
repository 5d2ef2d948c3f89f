/** Runs an AVA test against a mutant, for bugs that the simulator's own checkers cannot detect. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { Change } from './loader.ts';
import type { NamedTest } from './mutant.ts';

/**
 * Returns the title of the first failed test, or `null` if all matching tests pass.
 * @throws {Error} if the run fails without a failed test, for example because no title matches
 */
export function runTest({ file, title }: NamedTest, changes: readonly Change[]): string | null {
  const ava = fileURLToPath(new URL('cli.js', import.meta.resolve('ava')));
  const preload = `--import=${new URL('./preload.ts', import.meta.url)}`;
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [ava, file, '--tap', `--match=*${title}*`],
    {
      cwd: new URL('../../', import.meta.url),
      encoding: 'utf8',
      env: {
        ...process.env,
        NODE_OPTIONS: preload,
        RINGLET_NODE_OPTIONS: preload,
        MUTANT_CHANGES: JSON.stringify(changes),
      },
    },
  );
  if (status === 0) return null;
  const failures = [...stdout.matchAll(/^not ok \d+ - (.*)$/gm)].map((match) => match[1]!);
  const failed = failures.find((text) => text.includes(title));
  if (failed !== undefined) return failed;
  throw new Error(`${file} failed, but not in the test "${title}":\n${stdout}${stderr}`);
}
