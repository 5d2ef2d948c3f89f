/**
 * Skips tests whose prerequisites are missing on this machine. It appends their names to a file, from
 * which the check runner lists them at the end of its run.
 */
import fs from 'node:fs';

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
