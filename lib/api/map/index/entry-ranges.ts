/**
 * Translates the conditions of an index query into ranges of entry keys (see `entry-keys.ts`).
 *
 * A bound matches only values of its own type. For an array bound, this applies to each field among
 * the entries that equal the bound in the preceding fields. `lt: ['b', 5]` thus matches `['a', null]`
 * but not `['b', null]`, so one query can need several ranges.
 */
import { indexPrefix, type RecordKey } from '../../../core/base/address.ts';
import { isBytes } from '../../../core/base/bytes.ts';
import { invalidOption, show } from '../../../core/base/check.ts';
import { RingletError } from '../../../core/errors.ts';
import { keyAfterPrefix } from '../../bucket/scan.ts';
import type { IndexQuery } from '../options.ts';
import { encoded, encodedStart } from './entry-keys.ts';
import type { MapIndex } from './map-index.ts';
import { typeRangeOf } from './ordered-value.ts';

interface Bound {
  /** The encoded values, with one for each field. */
  readonly values: readonly string[];
  readonly isLower: boolean;
  readonly isInclusive: boolean;
}

/** The conditions of a query, with encoded values. */
export interface Conditions {
  readonly equals: readonly string[];
  readonly bounds: readonly Bound[];
  readonly prefix: string | null;
}

/** The keys from `from` up to, but not including, `to`. */
interface KeyRange {
  readonly from: RecordKey;
  readonly to: RecordKey;
}

/** The entries that a query selects. */
export interface SelectedEntries {
  /** Disjoint ranges in ascending order. */
  readonly ranges: KeyRange[];
  /** The common prefix of the entries' keys, which ends with the encoded values of `equals`. */
  readonly start: string;
  /** True if all entries have the same first value, and are therefore in one partition. */
  readonly isHomeOnly: boolean;
}

const BOUND_NAMES = ['gt', 'gte', 'lt', 'lte'] as const;
const ENCODED_NULL = encoded(null, () => 'null', 0);

/**
 * Validates and encodes the conditions of a query.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_VALUE_TYPE, RINGLET_KEY_TOO_LARGE
 */
export function encodeConditions(query: IndexQuery, bytesMax: number): Conditions {
  const { equals, prefix } = query;
  // Treating an unset variable as an omitted option would return every item in the index.
  if (equals === undefined && 'equals' in query) {
    throw new RingletError('RINGLET_OPTION_INVALID', 'The query option `equals` is undefined', {
      advice: 'Pass a value, or omit `equals` to list all items in the index.',
    });
  }
  if (prefix !== undefined && typeof prefix !== 'string' && !isBytes(prefix))
    throw invalidOption('prefix', prefix, 'a string or a Uint8Array');
  const encodeAll = (option: string, given: unknown): string[] =>
    Array.from(Array.isArray(given) ? given : [given], (value) =>
      encoded(value, () => `\`${option}\``, bytesMax),
    );
  const bounds = BOUND_NAMES.filter((name) => query[name] !== undefined).map((name) => {
    const values = encodeAll(name, query[name]);
    if (values.length === 0)
      throw invalidOption(name, query[name], 'a value, or an array of at least one value');
    return { values, isLower: name.startsWith('g'), isInclusive: name.endsWith('e') };
  });
  return {
    equals: equals === undefined ? [] : encodeAll('equals', equals),
    bounds,
    prefix: prefix === undefined ? null : encodedStart(prefix, () => '`prefix`', bytesMax),
  };
}

export function hasNullBound({ bounds }: Conditions): boolean {
  return bounds.some(({ values }) => values[0] === ENCODED_NULL);
}

/** True if the bounds on the first bounded field have different types, apart from `null`. */
export function mixesTypes({ bounds }: Conditions): boolean {
  const firsts = bounds.map(({ values }) => values[0]!).filter((value) => value !== ENCODED_NULL);
  return new Set(firsts.map((value) => typeRangeOf(value)[0])).size > 1;
}

/** @throws {RingletError} RINGLET_OPTION_INVALID if the index has too few fields for the conditions. */
export function selectEntries(
  map: string,
  { id, name, fields }: MapIndex,
  { equals, bounds, prefix }: Conditions,
): SelectedEntries {
  const boundCount = Math.max(
    prefix === null ? 0 : 1,
    ...bounds.map(({ values }) => values.length),
  );
  if (equals.length + boundCount > fields.length) {
    const problem = `The query has conditions on more fields than index ${show(name)} has (${fields.join(', ')})`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice:
        'Pass fewer values. Each value of `equals` uses one field, and a bound or `prefix` uses the next ones. To match any of several values, run one query for each.',
    });
  }
  const start = indexPrefix(map, id) + equals.join('');
  const first = start + (prefix ?? '');
  let ranges = [{ from: first, to: keyAfterPrefix(first) } as KeyRange];
  for (const bound of bounds) {
    for (const [from, to] of excludedBy(bound, bounds, start)) ranges = subtract(ranges, from, to);
  }
  return { ranges, start, isHomeOnly: equals.length > 0 };
}

/** Returns the key ranges that a bound excludes: those beyond it, and those of other types. */
function excludedBy(
  { values, isLower, isInclusive }: Bound,
  bounds: readonly Bound[],
  start: string,
): [from: string, to: string][] {
  const key = start + values.join('');
  const edge = isLower === isInclusive ? key : keyAfterPrefix(key);
  const excluded: [string, string][] = [isLower ? [start, edge] : [edge, keyAfterPrefix(start)]];
  let opposites = bounds.filter((other) => other.isLower !== isLower);
  let parent = start;
  for (const [at, value] of values.entries()) {
    // An opposite bound on the same field ends the range itself, even if it has another type.
    opposites = opposites.filter((other) => other.values.length > at);
    if (opposites.length === 0 && value !== ENCODED_NULL) {
      const [from, to] = typeRangeOf(value);
      excluded.push(isLower ? [parent + to, keyAfterPrefix(parent)] : [parent, parent + from]);
    }
    opposites = opposites.filter((other) => other.values[at] === value);
    parent += value;
  }
  return excluded;
}

function subtract(ranges: readonly KeyRange[], from: string, to: string): KeyRange[] {
  const rest: KeyRange[] = [];
  for (const range of ranges) {
    if (range.from < from)
      rest.push(range.to <= from ? range : { ...range, to: from as RecordKey });
    if (range.to > to) rest.push(range.from >= to ? range : { ...range, from: to as RecordKey });
  }
  return rest;
}
