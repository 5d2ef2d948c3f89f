/**
 * Skips tests whose prerequisites are missing on this machine, and lists those prerequisites at the
 * end of the run. Test files run in separate processes, so they append the names to a shared file.
 */
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

/**
 * Returns `test` if a prerequisite is available, and `test.skip` otherwise.
 * @param name The program, privilege or data that the tests need.
 * @param test The runner's `test` or `test.serial`.
 */
export function needing<Test extends { readonly skip: unknown }>(
  name: string,
  isAvailable: boolean,
  test: Test,
): Test | Test['skip'] {
  if (isAvailable) return test;
  const file = process.env.RINGLET_MISSING;
  if (file !== undefined) fs.appendFileSync(file, `${name}\n`);
  return test.skip;
}

/**
 * Prints the missing prerequisites when the runner's process exits, which is after its summary.
 * @returns the environment variables for the test processes
 */
export function reportMissingAtExit(): Record<string, string> {
  const file = path.join(os.tmpdir(), `ringlet-missing-${randomUUID()}`);
  process.on('exit', () => {
    if (!fs.existsSync(file)) return;
    const names = new Set(fs.readFileSync(file, 'utf8').trimEnd().split('\n'));
    fs.rmSync(file);
    console.log(
      `Some tests were skipped because these prerequisites are missing: ${[...names].sort().join(', ')}.`,
    );
  });
  return { RINGLET_MISSING: file };
}
