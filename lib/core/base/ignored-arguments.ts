/**
 * Protects methods that affect everything, such as `queue.pause()`, from arguments with which a
 * caller means to restrict them. These methods are also used as event listeners and test hooks, so
 * the usual arguments of those are accepted: events, errors, signal names and test contexts.
 */
import { RingletError } from '../errors.ts';
import { show } from './check.ts';

const RESTRICTING_NAME =
  /^((job|node|table)(Id|Name)?|id|name|state|key|group|prefix|map|bucket|partition|db)s?$|^(dryRun|only|except|wipe|(after|delay|duration|for)(Ms)?)$/i;

/** Returns true for an object literal with a property that selects something or sets a time. */
export function isRestrictingObject(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || 'type' in value) return false;
  const isLiteral = Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null;
  return isLiteral && Object.keys(value).some((name) => RESTRICTING_NAME.test(name));
}

function isRestricting(args: readonly unknown[]): boolean {
  const [first] = args;
  if (typeof first === 'string') return !/^SIG[A-Z0-9]+$/.test(first);
  // An exit code is usually 0, or is followed by a signal.
  if (typeof first === 'number') return first !== 0 && args.length === 1;
  return Array.isArray(first) || isRestrictingObject(first);
}

/**
 * Rejects a further node, array or options object after the last parameter of a method. It accepts
 * the index that `forEach` passes.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function rejectExtraArgument(method: string, extra: unknown, advice: string): void {
  if (extra === undefined || typeof extra === 'number') return;
  const problem = `${method}() cannot use the additional argument ${show(extra)}`;
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

/**
 * @param effect What the method does, such as `pauses the whole queue`.
 * @throws {RingletError} RINGLET_OPTION_INVALID if the arguments look like a restriction
 */
export function rejectRestriction(method: string, effect: string, args: readonly unknown[]): void {
  if (!isRestricting(args)) return;
  const problem = `${method}() ${effect}, and cannot be restricted by the argument ${show(args[0])}`;
  throw new RingletError('RINGLET_OPTION_INVALID', problem, {
    advice: 'Omit the argument if that is what you want.',
  });
}
