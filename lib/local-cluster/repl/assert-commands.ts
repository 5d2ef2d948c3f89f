/**
 * The REPL's assertions, with which a script sets its exit status.
 *
 * Invariant: reading a key for an assertion does not change the context of the next `put`, so adding
 * an assertion does not change which values a script replaces.
 */
import { shorten, show } from '../../core/base/check.ts';
import { shortList } from '../../core/base/short-list.ts';
import { isTransient } from '../../core/base/transient.ts';
import { type ErrorCode, isRingletError, messageOf, problemOf } from '../../core/errors.ts';
import { topologyOf } from '../../faults/topology.ts';
import { InputError } from '../../terminal/exit.ts';
import { plural } from '../../terminal/output.ts';
import { shownLine } from '../../terminal/shell-arguments.ts';
import {
  CheckError,
  type CommandOutput,
  done,
  type ReplCommand,
  type ReplCommands,
  type ReplTarget,
} from './command.ts';
import type { ConvergenceCheck } from './convergence.ts';
import type { Selection } from './selection.ts';
import { readNodes, shownState } from './status-command.ts';

/** The maximum length of a value in the message of a failed assertion. */
const VALUE_LENGTH_MAX = 1000;

/** Besides transient errors, these are the errors with which a cluster fails a valid command. */
const FAILURE_CODES: readonly ErrorCode[] = [
  'RINGLET_CONTEXT_STALE',
  'RINGLET_DISK_FULL',
  'RINGLET_RECORD_CORRUPT',
  'RINGLET_RING_CHANGE',
  'RINGLET_STORE_CORRUPT',
  'RINGLET_STORE_FAILED',
  'RINGLET_TOO_MANY_SIBLINGS',
  'RINGLET_UNIQUE_VIOLATION',
];

interface AssertScope {
  readonly target: ReplTarget;
  readonly selection: Selection;
  readonly check: ConvergenceCheck;
  readonly signal: AbortSignal;
  execute(line: string): Promise<CommandOutput>;
}

export function assertCommands({
  target,
  selection,
  check,
  signal,
  execute,
}: AssertScope): ReplCommands {
  const assertKey = async (
    key: string,
    expected: string,
    holds: (siblings: readonly string[]) => boolean,
  ): Promise<CommandOutput> => {
    const { siblings } = await selection.entries.get(key);
    if (holds(siblings)) return done('ok');
    throw failed(`${show(key)} to have ${expected}`, `it has ${describeValues(siblings)}.`);
  };
  const assertState = (about: string, expected: string): ReplCommand => ({
    usage: 'NODES',
    about,
    async run(text) {
      const ids = topologyOf(target).select(text!);
      const { nodes } = await readNodes(target);
      const wrong = nodes.filter(({ id, state }) => ids.includes(id) && state !== expected);
      if (wrong.length === 0) return done('ok');
      const actual = wrong.map(({ id, state }) => `${id} is ${shownState(state)}`);
      throw failed(`${shortList(ids)} to be ${expected}`, `${shortList(actual)}.`);
    },
  });
  return {
    'assert converged': {
      about: 'check the conditions of `converge` once, without waiting or repairing',
      async run() {
        const remaining = await check.explain(signal);
        if (remaining === null) return done('ok');
        throw failed('the cluster to have converged', `it has not. ${remaining}`);
      },
    },
    'assert value': {
      usage: 'KEY VALUE',
      about: 'check that a key has this value and no other; write it as you would for `set`',
      run(key, value) {
        const shown = selection.entries.normalize?.(value!) ?? value!;
        return assertKey(
          key!,
          describeValues([shown]),
          (found) => found.length === 1 && [value, shown].includes(found[0]!),
        );
      },
    },
    'assert siblings': {
      usage: 'KEY COUNT',
      about: 'check that a key has this many concurrent values',
      async run(key, text) {
        if (!/^\d+$/.test(text!)) {
          throw new InputError(`Invalid count ${show(text)}. Use a whole number, such as 2.`);
        }
        const count = Number(text);
        return assertKey(key!, plural(count, 'sibling'), (found) => found.length === count);
      },
    },
    'assert missing': {
      usage: 'KEY',
      about: 'check that a key has no value',
      run: (key) => assertKey(key!, describeValues([]), (found) => found.length === 0),
    },
    'assert fails': {
      usage: 'COMMAND',
      about: 'check that the cluster fails a command; an invalid command does not count',
      async run(line) {
        const failure = await execute(line!).then(({ error }) => error, describeFailure);
        if (failure !== undefined) return done(`ok, it failed: ${failure}`, 'ok');
        throw failed(`\`${shorten(shownLine(line!))}\` to fail`, 'it succeeded.');
      },
    },
    'assert up': assertState('check that nodes are running and not frozen', 'running'),
    'assert down': assertState('check that nodes are down', 'down'),
  };
}

/** @throws {InputError} if the error says nothing about the cluster, as after a typo */
function describeFailure(error: unknown): string {
  const isFailure =
    error instanceof CheckError ||
    isTransient(error) ||
    (isRingletError(error) && FAILURE_CODES.includes(error.code));
  if (isFailure) return problemOf(error);
  throw new InputError(
    `Assertion failed: expected the cluster to fail the command, but the command could not be run. ${messageOf(error)}`,
    { cause: error },
  );
}

function failed(expected: string, actual: string): CheckError {
  return new CheckError(`Assertion failed: expected ${expected}, but ${actual}`);
}

function describeValues(values: readonly string[]): string {
  const shown = values.map((value) => JSON.stringify(shorten(value, VALUE_LENGTH_MAX))).join(', ');
  if (values.length === 0) return 'no value';
  return values.length === 1 ? `the value ${shown}` : `${values.length} siblings: ${shown}`;
}
