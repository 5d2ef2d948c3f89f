/**
 * Skips tests that need something which this machine lacks, and names those things at the end of a
 * run of all tests. Test files run in processes of their own, so they write the names to a file.
 */
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

/**
 * @param name The program, right or data that the tests need.
 * @param test The runner's `test` or `test.serial`.
 * @returns `test` if it is there, otherwise `test.skip`
 */
export function needing<Test extends { readonly skip: unknown }>(
  name: string,
  isThere: boolean,
  test: Test,
): Test | Test['skip'] {
  if (isThere) return test;
  const file = process.env.RINGLET_WANTING;
  if (file !== undefined) fs.appendFileSync(file, `${name}\n`);
  return test.skip;
}

/**
 * Prints what was wanting when the runner's process exits, which is after its summary.
 *
 * @returns the environment variables for the processes of the tests
 */
export function reportWantingAtExit(): Record<string, string> {
  const file = path.join(os.tmpdir(), `ringlet-wanting-${randomUUID()}`);
  process.on('exit', () => {
    if (!fs.existsSync(file)) return;
    const names = new Set(fs.readFileSync(file, 'utf8').trimEnd().split('\n'));
    fs.rmSync(file);
    console.log(`Some tests were skipped for want of: ${[...names].sort().join(', ')}.`);
  });
  return { RINGLET_WANTING: file };
}
