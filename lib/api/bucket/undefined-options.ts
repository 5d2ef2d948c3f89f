/**
 * Warns of options that are present but `undefined`, if omitting them removes a restriction: a scan
 * with `{ group: user?.id }` returns the items of all users. Such calls cannot be rejected, because
 * applications may rely on them for optional filters.
 */
import type { HostTime } from '../../core/base/time.ts';

const effects = {
  key: 'is not restricted to one item',
  group: 'covers all groups',
  prefix: 'is not restricted to a prefix',
  ifVersion: 'writes unconditionally',
  ifContext: 'writes unconditionally',
} as const;

type Restriction = keyof typeof effects;

/** @param call The subject of the warning, such as `map.set()`. */
export function warnIfUndefined(
  host: HostTime,
  call: string,
  options: { readonly [Name in Restriction]?: unknown },
  name: Restriction,
): void {
  if (options[name] !== undefined || !Object.hasOwn(options, name)) return;
  const message = `${call}: \`${name}\` is undefined, so the call ${effects[name]}. Pass a value, or omit \`${name}\` if that is intended.`;
  host.warn?.('RINGLET_OPTION_UNDEFINED', message);
}

/** Warns of an undefined `key`, `group` or `prefix`, unless a key or group restricts the call. */
export function warnIfUnrestricted(host: HostTime, call: string, options: object): void {
  // The options may not have been validated yet.
  const given: { readonly key?: unknown; readonly group?: unknown } = Object(options);
  if (given.key !== undefined || given.group !== undefined) return;
  for (const name of ['key', 'group', 'prefix'] as const) warnIfUndefined(host, call, given, name);
}
