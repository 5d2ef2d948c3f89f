/** A model of index queries, which compares plain values and knows nothing of their encoding. */
import type { IndexedValue, IndexQuery } from '../../../lib/index.ts';

type Tuple = readonly IndexedValue[];

export type Fields = Readonly<Record<string, IndexedValue | Tuple>>;

const TYPES = ['Null', 'Boolean', 'Number', 'BigInt', 'Date', 'String', 'Uint8Array'];

function rankOf(value: IndexedValue): number {
  return TYPES.indexOf(Object.prototype.toString.call(value).slice('[object '.length, -1));
}

function compare(one: IndexedValue, other: IndexedValue): number {
  if (rankOf(one) !== rankOf(other)) return Math.sign(rankOf(one) - rankOf(other));
  if (typeof one === 'string' || one instanceof Uint8Array)
    return Buffer.compare(Buffer.from(one as string), Buffer.from(other as string));
  return Number(one! > other!) - Number(one! < other!);
}

/** Returns the first field in which a tuple differs from a bound, or -1. */
function differenceOf(tuple: Tuple, bound: Tuple): number {
  return bound.findIndex((value, at) => compare(tuple[at]!, value) !== 0);
}

function tupleOf(given: IndexedValue | Tuple | undefined): Tuple {
  return given === undefined ? [] : Array.isArray(given) ? given : [given as IndexedValue];
}

/** @param signs The results of the comparison that satisfy the bound. */
function satisfies(tuple: Tuple, bound: Tuple, signs: number[], opposites: Tuple[]): boolean {
  if (bound.length === 0) return true;
  const at = differenceOf(tuple, bound);
  if (at < 0) return signs.includes(0);
  if (!signs.includes(compare(tuple[at]!, bound[at]!))) return false;
  const isClosed = opposites.some(
    (other) => other.length > at && differenceOf(other, bound.slice(0, at)) < 0,
  );
  return isClosed || bound[at] === null || rankOf(tuple[at]!) === rankOf(bound[at]!);
}

function startsWith(value: IndexedValue, prefix: string | Uint8Array | undefined): boolean {
  if (prefix === undefined) return true;
  if (rankOf(value) !== rankOf(prefix)) return false;
  return compare((value as string | Uint8Array).slice(0, prefix.length), prefix) === 0;
}

/** Returns the keys that a query finds, in order. `items` must be sorted by key. */
export function queryModel<Key>(
  items: readonly (readonly [Key, Fields])[],
  fields: readonly string[],
  query: IndexQuery,
): Key[] {
  const [equals, gt, gte, lt, lte] = (['equals', 'gt', 'gte', 'lt', 'lte'] as const).map((name) =>
    tupleOf(query[name]),
  ) as [Tuple, Tuple, Tuple, Tuple, Tuple];
  const matches = (tuple: Tuple): boolean => {
    const rest = tuple.slice(equals.length);
    return (
      differenceOf(tuple, equals) < 0 &&
      startsWith(rest[0]!, query.prefix) &&
      satisfies(rest, gt, [1], [lt, lte]) &&
      satisfies(rest, gte, [0, 1], [lt, lte]) &&
      satisfies(rest, lt, [-1], [gt, gte]) &&
      satisfies(rest, lte, [-1, 0], [gt, gte])
    );
  };
  const entries = items.flatMap(([key, value]) => {
    let tuples: Tuple[] = [[]];
    for (const field of fields) {
      const distinct = tupleOf(value[field]).filter(
        (one, at, all) => all.findIndex((other) => compare(one, other) === 0) === at,
      );
      tuples = tuples.flatMap((start) => distinct.map((one) => [...start, one]));
    }
    return tuples.filter(matches).map((tuple) => ({ key, tuple }));
  });
  entries.sort((one, other) => {
    const at = differenceOf(one.tuple, other.tuple);
    return at < 0 ? 0 : compare(one.tuple[at]!, other.tuple[at]!);
  });
  if (query.reverse === true) entries.reverse();
  return entries.slice(0, query.limit).map(({ key }) => key);
}
