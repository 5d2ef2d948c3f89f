/** Validates the default export of a workload module, and applies the defaults. */
import { inspect } from 'node:util';
import { isInteger } from '../../../core/base/check.ts';
import { suggestion } from '../../../core/base/suggestion.ts';
import { quote } from '../../../core/errors.ts';
import { instanceNamesOf } from '../../../faults/processes.ts';
import type { Workload, WorkloadOperation } from '../../define-workload.ts';

const OPERATION_COUNT_MAX = 64;
const INSTANCE_COUNT_MAX = 32;
const NAME_LENGTH_MAX = 64;
const hookNames = ['setup', 'start', 'verify', 'teardown'] as const;

export const defaultTimeouts = { operationTimeoutMs: 30_000, hookTimeoutMs: 120_000 };

interface NamedOperation extends WorkloadOperation<unknown, unknown> {
  readonly name: string;
  readonly weight: number;
}

export interface Definition {
  readonly hooks: Pick<Workload<unknown, unknown>, (typeof hookNames)[number]>;
  /** The enabled operations, whose weights add up to 1. */
  readonly operations: readonly NamedOperation[];
  /** The names of the instances. A module without `start` has none. */
  readonly instances: readonly string[];
  readonly timeouts: typeof defaultTimeouts;
}

/** @throws an error whose message describes the first problem */
export function definitionOf(exported: unknown): Definition {
  if (exported === undefined) {
    throw new Error('it has no default export. Add `export default defineWorkload({ ... })`');
  }
  const timeouts = { ...defaultTimeouts };
  const timeoutNames = Object.keys(timeouts) as (keyof typeof timeouts)[];
  const known = ['operations', ...hookNames, 'instances', ...timeoutNames];
  const workload = membersOf('the default export', exported, known);
  for (const name of hookNames) {
    const hook = workload[name];
    if (hook !== undefined && typeof hook !== 'function') reject(`\`${name}\``, 'a function', hook);
  }
  for (const name of timeoutNames) {
    const ms = workload[name] ?? timeouts[name];
    if (typeof ms !== 'number' || !(ms > 0)) reject(`\`${name}\``, 'a positive number', ms);
    timeouts[name] = ms;
  }
  const operations = operationsOf(workload.operations);
  return { hooks: workload, operations, instances: instancesOf(workload), timeouts };
}

function instancesOf({ start, instances }: Record<string, unknown>): string[] {
  if (start === undefined && instances === undefined) return [];
  if (start === undefined)
    throw new Error('it has `instances`, but no `start` function that runs in each of them');
  const count = instances ?? 1;
  if (!isInteger(count, 1, INSTANCE_COUNT_MAX))
    reject('`instances`', `an integer from 1 to ${INSTANCE_COUNT_MAX}`, count);
  return instanceNamesOf(count);
}

function operationsOf(value: unknown): NamedOperation[] {
  if (!isObject(value)) reject('`operations`', 'an object such as { name: { run } }', value);
  const entries = Object.entries(value);
  // In an object literal, the name `__proto__` sets the prototype instead of a property.
  const prototype: unknown = Object.getPrototypeOf(value);
  if (isObject(prototype) && 'run' in prototype) entries.push(['__proto__', prototype]);
  if (entries.length === 0 || entries.length > OPERATION_COUNT_MAX) {
    reject('the number of operations', `between 1 and ${OPERATION_COUNT_MAX}`, entries.length);
  }
  const operations = entries.map(operationOf).filter(({ weight }) => weight > 0);
  const sum = operations.reduce((total, { weight }) => total + weight, 0);
  if (sum === 0 || !Number.isFinite(sum))
    reject('the sum of the weights', 'positive and finite', sum);
  return operations.map((operation) => ({ ...operation, weight: operation.weight / sum }));
}

function operationOf([name, value]: [string, unknown]): NamedOperation {
  if (name.trim() === '' || name.length > NAME_LENGTH_MAX || /[\p{Cc}\p{Zl}\p{Zp}]/u.test(name)) {
    reject('the name of an operation', `1 to ${NAME_LENGTH_MAX} printable characters`, name);
  }
  const subject = `operation ${quote(name)}`;
  const { weight = 1, run } = membersOf(subject, value, ['run', 'weight']);
  if (typeof run !== 'function') reject(`\`run\` of ${subject}`, 'a function', run);
  if (typeof weight !== 'number' || !Number.isFinite(weight) || weight < 0) {
    reject(`the weight of ${subject}`, 'a finite number of at least 0', weight);
  }
  return { name, weight, run: run.bind(value) };
}

/** @param known The allowed members, of which the first is required. */
function membersOf(subject: string, value: unknown, known: string[]): Record<string, unknown> {
  if (!isObject(value)) reject(subject, `an object with the member \`${known[0]}\``, value);
  const unknown = Object.keys(value).find((name) => !known.includes(name));
  if (unknown === undefined) return value;
  const advice = suggestion(unknown, known) || `The valid members are ${known.join(', ')}.`;
  throw new Error(`${subject} has the unknown member ${quote(unknown)}. ${advice}`);
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !(Symbol.iterator in value);
}

function reject(subject: string, expected: string, value: unknown): never {
  const actual = inspect(value, { depth: -1, maxStringLength: NAME_LENGTH_MAX });
  throw new Error(`${subject} must be ${expected}, but it is ${actual}`);
}
