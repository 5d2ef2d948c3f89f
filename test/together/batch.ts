/**
 * A batch is a set of tests that run in one AVA process. Most test files share a process, because
 * starting one takes longer than their tests do. `load.ts` is its entry point.
 */
import path from 'node:path';

export const AVA = 'node_modules/ava/entrypoints/cli.js';

/** Selects tests from one file. By default, it selects all of them. */
export interface TestSelection {
  /** The name under which the CPU time of these tests is reported. */
  readonly name: string;
  readonly file: string;
  /** Selects the tests whose titles contain one of these strings. Each must match a test. */
  readonly titles?: readonly string[];
  /** Omits the tests whose titles contain one of these strings. */
  readonly exceptTitles?: readonly string[];
}

export interface Batch {
  readonly selections: readonly TestSelection[];
  /** If true, the tests of one file run as in `npx ava`: concurrently, and on new worker threads. */
  readonly isIsolated: boolean;
  /** The environment variables of the test process, which do not apply to AVA's own. */
  readonly env: Readonly<Record<string, string>>;
}

export function isSelected({ titles, exceptTitles }: TestSelection, title: string): boolean {
  const isInTitle = (part: string) => title.includes(part);
  return (titles?.some(isInTitle) ?? true) && !exceptTitles?.some(isInTitle);
}

/** Returns the arguments of Node.js and the environment variables that run a batch. */
export function batchCommand(
  selections: readonly TestSelection[],
  { isIsolated, nodeOptions }: { isIsolated: boolean; nodeOptions?: string },
): { args: string[]; env: Record<string, string> } {
  const batch: Batch = { selections, isIsolated, env: quickModulesEnv(nodeOptions) };
  return {
    args: [AVA, '--config', 'test/together/ava.config.js'],
    env: { RINGLET_BATCH: JSON.stringify(batch) },
  };
}

/** Returns the environment variables that preload `quick-modules.js` into processes and threads. */
export function quickModulesEnv(nodeOptions = ''): Record<string, string> {
  const loader = path.join(import.meta.dirname, 'quick-modules.js');
  // `--import` would prevent worker threads from starting in programs that are run with `--eval`.
  const added = `--require ${JSON.stringify(loader)} ${nodeOptions}`;
  const { NODE_OPTIONS = '', RINGLET_NODE_OPTIONS = '' } = process.env;
  return {
    NODE_OPTIONS: `${NODE_OPTIONS} ${added}`.trim(),
    RINGLET_NODE_OPTIONS: `${RINGLET_NODE_OPTIONS} ${added}`.trim(),
  };
}
