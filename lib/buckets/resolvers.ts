/**
 * Built-in conflict resolvers for a bucket's `resolve` option, which can also be combined.
 *
 * Invariant: each resolver is commutative, associative and idempotent, so all readers get the same
 * value regardless of the order of the siblings and of earlier merges.
 */

import { invalidOption, show } from '../core/base/check.ts';
import { isDate } from '../core/base/dates.ts';
import { RingletError, typeName } from '../core/errors.ts';
import type { Resolver } from './options.ts';

/** An object with a resolver for each field of `T`, as passed to `resolvers.fields()`. */
export type FieldResolvers<T> = {
  readonly [Field in keyof T]-?: Resolver<Exclude<T[Field], undefined>>;
};

/**
 * Merges arrays as a set union. The result contains each distinct element once, sorted by its JSON
 * representation. An element that one writer removes reappears if another writer concurrently
 * writes an array that contains it.
 *
 * @throws {RingletError} RINGLET_CONFLICT if a sibling is not an array.
 * @example cluster.bucket('tags', { codec: json<string[]>(), resolve: resolvers.union });
 */
function union<Item>(siblings: readonly (readonly Item[])[]): Item[] {
  checkSiblings(siblings, 'arrays', Array.isArray);
  const items = new Map<string, Item>();
  for (const sibling of siblings) for (const item of sibling) items.set(textOf(item), item);
  return [...items].sort(([a], [b]) => compareText(a, b)).map(([, item]) => item);
}

/**
 * Returns the greatest of the siblings, which are numbers, bigints, dates or strings. A string is
 * greater than any date, and a date is greater than any number.
 *
 * @example cluster.bucket('records', { codec: json<number>(), resolve: resolvers.greatest });
 */
function greatest<Value extends number | bigint | Date | string>(
  siblings: readonly Value[],
): Value {
  return siblings.reduce((best, other) =>
    (compareScalars(other, best) || compareText(textOf(other), textOf(best))) > 0 ? other : best,
  );
}

/**
 * Returns a resolver that keeps the sibling with the greatest value in `field`, such as a
 * timestamp, a `Date`, an ISO date or a revision number. The other siblings are discarded. Ties are
 * broken in the same way for every reader.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if `field` is not a field name. The resolver throws
 * RINGLET_CONFLICT if a sibling is not an object.
 * @example
 * const resolve = resolvers.latest<Page>('savedMs');
 * const pages = cluster.bucket('pages', { codec: json<Page>(), resolve });
 */
function latest<T extends object>(field: keyof T & string): Resolver<T> {
  if (typeof field !== 'string' && typeof field !== 'number')
    throw invalidOption('field', field, "a field name, as in resolvers.latest('savedMs')");
  const compare = (a: T, b: T) =>
    compareScalars(a[field], b[field]) || compareText(textOf(a), textOf(b));
  return (siblings) => {
    checkSiblings(siblings, 'objects', isObject);
    return siblings.reduce((last, other) => (compare(other, last) > 0 ? other : last));
  };
}

/**
 * Returns a resolver that merges objects field by field. A field that only one sibling has, or that
 * is equal in all of them, is kept as it is.
 *
 * @param named A resolver for each field.
 * @param others The resolver for fields that are not in `named`, which is useful for objects with
 * arbitrary property names. Without it, a difference in such a field is a conflict.
 * @throws {RingletError} RINGLET_OPTION_INVALID if a resolver is not a function. The returned
 * resolver throws RINGLET_CONFLICT if a sibling is not an object, or a differing field has no
 * resolver.
 */
function fields<T extends object>(
  named: FieldResolvers<T>,
  others?: Resolver<T[keyof T]>,
): Resolver<T> {
  const resolvers = new Map<string, Resolver<unknown>>(Object.entries(named));
  for (const [name, resolver] of resolvers) checkResolver(show(name), resolver);
  if (others !== undefined) checkResolver('other fields', others);
  return (siblings, key) => {
    checkSiblings(siblings, 'objects', isObject);
    const names = new Set(siblings.flatMap((sibling) => Object.keys(sibling)));
    const merged = [...names].sort(compareText).map((name) => {
      const values = siblings.flatMap((sibling) => valuesOf(sibling, name));
      if (new Set(values.map(textOf)).size === 1) return [name, values[0]];
      const resolver = resolvers.get(name) ?? (others as Resolver<unknown> | undefined);
      if (resolver !== undefined) return [name, resolver(values, key)];
      const problem = `Cannot merge the siblings: they differ in the field ${show(name)}, which has no resolver`;
      throw new RingletError('RINGLET_CONFLICT', problem, {
        advice:
          'Give resolvers.fields() a resolver for this field, or a default one as its second argument.',
      });
    });
    return Object.fromEntries(merged) as T;
  };
}

/** Throws if a sibling has an unexpected type, because another writer may have stored any value. */
function checkSiblings(
  siblings: readonly unknown[],
  expected: string,
  isExpected: (sibling: unknown) => boolean,
): void {
  if (siblings.every(isExpected)) return;
  const problem = `Cannot merge the siblings: the resolver needs ${expected}, but at least one sibling has another type`;
  throw new RingletError('RINGLET_CONFLICT', problem, {
    advice: 'Replace the siblings with set(), or use a resolver that handles these values.',
  });
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function checkResolver(name: string, resolver: unknown): void {
  if (typeof resolver === 'function') return;
  throw invalidOption(`resolver for ${name}`, resolver, 'a function');
}

/** Returns a field's value as a one-element array, or an empty array if the field is missing. */
function valuesOf(sibling: object, name: string): unknown[] {
  const value = Object.hasOwn(sibling, name)
    ? (sibling as Record<string, unknown>)[name]
    : undefined;
  return value === undefined ? [] : [value];
}

/** Returns canonical JSON with sorted object keys, so that equal values give equal strings. */
function textOf(value: unknown): string {
  const sorted = (_: string, member: unknown) => {
    // JSON cannot represent these values of the structured codec, and would make them look equal.
    if (typeof member === 'bigint' || typeName(member) === 'RegExp' || isNonFinite(member))
      return { [`\0${typeof member}`]: String(member) };
    if (typeName(member) === 'Set' || typeName(member) === 'Map')
      return { [`\0${typeName(member)}`]: Array.from(member as Iterable<unknown>, textOf).sort() };
    if (typeof member !== 'object' || member === null || Array.isArray(member)) return member;
    return Object.fromEntries(Object.entries(member).sort(([a], [b]) => compareText(a, b)));
  };
  return JSON.stringify(value, sorted) ?? '';
}

function isNonFinite(value: unknown): boolean {
  return typeof value === 'number' && !Number.isFinite(value);
}

function compareText(a: string, b: string): number {
  return a === b ? 0 : a < b ? -1 : 1;
}

/** Orders values of other types first, then booleans, numbers and bigints, dates, and strings. */
function compareScalars(a: unknown, b: unknown): number {
  const [rankA, rankB] = [rankOf(a), rankOf(b)];
  if (rankA !== rankB || rankA === 0) return rankA - rankB;
  return Number((a as number) > (b as number)) - Number((a as number) < (b as number));
}

function rankOf(value: unknown): number {
  if (typeof value === 'string') return 4;
  if (isDate(value)) return Number.isNaN(Number(value)) ? 0 : 3;
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isNaN(value))) return 2;
  return typeof value === 'boolean' ? 1 : 0;
}

/**
 * Built-in conflict resolvers for a bucket's `resolve` option: `union` merges arrays, `greatest`
 * keeps the maximum, `latest` keeps the newest object, and `fields` combines resolvers field by
 * field.
 *
 * @example
 * const resolve = resolvers.fields<Cart>({ items: resolvers.union, savedMs: resolvers.greatest });
 * const carts = cluster.bucket('carts', { codec: json<Cart>(), resolve });
 */
export const resolvers = Object.freeze({ union, greatest, latest, fields });
