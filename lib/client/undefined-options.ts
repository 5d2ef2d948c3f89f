/**
 * Rejects options that are present but `undefined`, if omitting them removes a restriction: a scan
 * with `{ group: user?.id }` would return the items of all users.
 */

import { show } from '../core/base/check.ts';
import { suspiciousCall } from '../core/base/suspicious-call.ts';
import { typeName } from '../core/errors.ts';

const effects = {
  key: 'not be restricted to one item',
  group: 'cover all groups',
  prefix: 'not be restricted to a prefix',
  ifVersion: 'write unconditionally',
  ifContext: 'write unconditionally',
  context: 'also delete values that you have not read',
} as const;

/** The other options that narrow a listing. It is normal for them to be `undefined`. */
const CONDITIONS = [
  'equals',
  'anyOf',
  'gt',
  'gte',
  'lt',
  'lte',
  'limit',
  'offset',
  'cursor',
  'reverse',
];

type Restriction = keyof typeof effects;

/**
 * @param collection The name of the map or bucket.
 * @param call The subject of the message, such as `map.set()`.
 */
export function rejectIfUndefined(
  collection: string,
  call: string,
  options: { readonly [Name in Restriction]?: unknown },
  name: Restriction,
): void {
  if (!(name in options)) return;
  // An inherited option, such as a getter of a class, is ignored too. A property of a polluted
  // `Object.prototype` is not the caller's mistake.
  const isOwn = Object.hasOwn(options, name);
  if (isOwn ? options[name] !== undefined : name in {}) return;
  const problem = `${call}: \`${name}\` is ${isOwn ? 'undefined' : 'an inherited property'}, so the call on ${show(collection)} would ${effects[name]}`;
  const advice = `Pass a value${isOwn ? '' : ' in a plain object'}, or omit \`${name}\` if that is intended.`;
  throw suspiciousCall(problem, advice);
}

/** True for an option that is ignored because it belongs to a prototype, other than a polluted `Object.prototype`. */
export function isInherited(options: object, name: string): boolean {
  return name in options && !Object.hasOwn(options, name) && !(name in {});
}

/** Rejects the conditions that are inherited properties, such as the getters of a class. */
export function rejectIfInherited(
  collection: string,
  call: string,
  options: object,
  names: readonly string[] = CONDITIONS,
): void {
  const prototype: unknown = Object.getPrototypeOf(options ?? {});
  if (prototype === Object.prototype || typeName(options) !== 'Object') return;
  for (const name of names) {
    if (!isInherited(options, name)) continue;
    const problem = `${call}: \`${name}\` is an inherited property, so the call on ${show(collection)} would ignore it`;
    const advice = `Pass a value in a plain object, or omit \`${name}\` if that is intended.`;
    throw suspiciousCall(problem, advice);
  }
}

/** Rejects an undefined `key`, `group` or `prefix`, unless a key or group restricts the call. */
export function rejectIfUnrestricted(collection: string, call: string, options: object): void {
  rejectIfInherited(collection, call, options);
  // The options may not have been validated yet.
  const given: { readonly key?: unknown; readonly group?: unknown } = Object(options);
  if (given.key !== undefined && Object.hasOwn(given, 'key')) return;
  if (given.group !== undefined && Object.hasOwn(given, 'group')) return;
  for (const name of ['key', 'group', 'prefix'] as const)
    rejectIfUndefined(collection, call, given, name);
}
