/**
 * Restricts Jest, Vitest and `node:test` to the selected test files, or to one test. Runners take
 * their selection as arguments, but the runner's command may be hidden in a script, so the arguments
 * are changed inside the runner's process.
 *
 * Invariant: no required test is dropped. An unknown runner, or one whose arguments already name
 * files, only runs more tests than necessary.
 */
import { spawnSync } from 'node:child_process';
import type { RunConfig } from '../trial/run-config.ts';
import { isNodeTestFile } from './current-test.ts';

/** Vitest's subcommands. File arguments must be inserted after them. */
const VITEST_COMMANDS = ['run', 'watch', 'dev', 'related', 'bench'];

const NAME_OPTION = /^(?:-t$|--testNamePattern|--test-name-pattern)/;

/** Makes the current process run only the selected tests, if it belongs to a known runner. */
export function selectTests(
  program: string,
  { files, test }: Pick<RunConfig, 'files' | 'test'>,
): void {
  const { argv, execArgv } = process;
  const hasPattern = [...execArgv, ...argv].some((one) => NAME_OPTION.test(one));
  // Runners join the names of suites and tests with either a space or ` > `.
  const pattern =
    test === null || hasPattern ? null : `(?:^| )${escaped(test).replaceAll(' ', '(?: | > )')}$`;
  const byName = pattern === null ? [] : [`--testNamePattern=${pattern}`];
  if (/[\\/]vitest(?:\.m?js)?$/.test(program)) {
    argv.splice(VITEST_COMMANDS.includes(argv[2] ?? '') ? 3 : 2, 0, ...(files ?? []), ...byName);
    // Vitest's retries are disabled, because a retried test would pass despite the fault.
    argv.push('--retry=0');
  } else if (/[\\/]jest(?:\.js)?$/.test(program)) {
    // Jest treats its file arguments as regular expressions, so the paths are escaped.
    argv.splice(2, 0, ...(files ?? []).map(escaped), ...byName);
  } else if (isNodeTestFile()) {
    // `node:test` starts one process per file. If that process exits immediately, the file passes
    // without running a test.
    if (files !== null && !files.includes(program)) process.exit();
    if (pattern === null) return;
    // Node.js reads the pattern only at startup, so the process starts itself again.
    const again = [...execArgv, `--test-name-pattern=${pattern}`, ...argv.slice(1)];
    process.exit(spawnSync(process.execPath, again, { stdio: 'inherit' }).status ?? 1);
  }
}

function escaped(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}
