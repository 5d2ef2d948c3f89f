/**
 * Restricts a test runner to the given test files. Runners take files as arguments, but the
 * runner's command may be hidden in a script, so the arguments are changed inside the runner's
 * process.
 *
 * Invariant: no required test is dropped. An unknown runner, or one whose arguments already name
 * files, only runs more tests than necessary.
 */

/** Vitest's subcommands. File arguments must be inserted after them. */
const VITEST_COMMANDS = ['run', 'watch', 'dev', 'related', 'bench'];

/**
 * Makes the current process run only these test files, if it belongs to a known runner.
 * @param files Absolute paths, or `null` for all files.
 */
export function selectTests(program: string, files: readonly string[] | null): void {
  const { argv, env } = process;
  if (/[\\/]vitest(?:\.m?js)?$/.test(program)) {
    argv.splice(VITEST_COMMANDS.includes(argv[2] ?? '') ? 3 : 2, 0, ...(files ?? []));
    // Vitest's retries are disabled, because a retried test would pass despite the fault.
    argv.push('--retry=0');
  } else if (files === null) {
    return;
  } else if (/[\\/]jest(?:\.js)?$/.test(program)) {
    // Jest treats its file arguments as regular expressions, so the paths are escaped.
    argv.splice(2, 0, ...files.map((file) => file.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')));
  } else if (env.NODE_TEST_CONTEXT !== undefined && env.RINGLET_TRY_TEST === undefined) {
    // `node:test` starts one process per file. If that process exits immediately, the file passes
    // without running a test.
    if (!files.includes(program)) process.exit();
  }
}
