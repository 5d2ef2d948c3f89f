/**
 * Translates the conditions of an index query into ranges of entry keys (see `entry-keys.ts`).
 *
 * A bound matches only values of its own type. For an array bound, this applies to each field among
 * the entries that equal the bound in the preceding fields. `lt: ['b', 5]` thus matches `['a', null]`
 * but not `['b', null]`, so one query can need several ranges.
 *
 * The values of `equals` are one *alternative*, and `anyOf` has any number of them. The part of an entry's
 * key after its alternative is its *position*, by which the results are sorted.
 */

import { keyAfterPrefix } from '../../../client/scans/scan.ts';
import { indexPrefix, type PartitionId, type RecordKey } from '../../../core/base/address.ts';
import { isBytes } from '../../../core/base/bytes.ts';
import { conflictingOptions, invalidOption, show } from '../../../core/base/check.ts';
import { GROUP_SEPARATOR } from '../../../core/base/key.ts';
import { typeRangeOf } from '../../../core/base/ordered-value.ts';
import { RingletError } from '../../../core/errors.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import {
  encoded,
  encodedStart,
  entryPartition,
  foldEncoded,
} from '../../contract/format/entry-keys.ts';
import type { EntryRange, SelectedEntries } from '../../contract/format/key-ranges.ts';
import type { MapIndex } from '../../contract/format/map-index.ts';
import type { IndexFilter } from '../options/options.ts';

interface Bound {
  /** The encoded values, with one for each field. */
  readonly values: readonly string[];
  readonly isLower: boolean;
  readonly isInclusive: boolean;
}

/** The conditions of a query, with encoded values. */
export interface Conditions {
  /** The distinct alternatives, each with one value for every leading field. */
  readonly alternatives: readonly (readonly string[])[];
  readonly isAnyOf: boolean;
  readonly bounds: readonly Bound[];
  readonly prefix: string | null;
}

const ALTERNATIVE_COUNT_MAX = 10_000;
const BOUND_NAMES = ['gt', 'gte', 'lt', 'lte'] as const;
const ENCODED_NULL = encoded(null, () => 'null', 0);

/**
 * Validates and encodes the conditions of a query.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_VALUE_TYPE, RINGLET_KEY_TOO_LARGE
 */
export function encodeConditions(query: IndexFilter, bytesMax: number): Conditions {
  const { equals, anyOf, prefix } = query;
  if (equals === undefined && 'equals' in query) throw undefinedError('equals', 'a value');
  if (anyOf === undefined && 'anyOf' in query) throw undefinedError('anyOf', 'an array of values');
  if (equals !== undefined && anyOf !== undefined) throw conflictingOptions('equals', 'anyOf');
  if (prefix !== undefined && typeof prefix !== 'string' && !isBytes(prefix))
    throw invalidOption('prefix', prefix, 'a string or a Uint8Array');
  const bounds: Bound[] = [];
  for (const name of BOUND_NAMES) {
    if (query[name] === undefined) continue;
    const values = encodeValues(name, query[name], bytesMax);
    if (values.length === 0)
      throw invalidOption(name, query[name], 'a value, or an array of at least one value');
    bounds.push({ values, isLower: name.startsWith('g'), isInclusive: name.endsWith('e') });
  }
  return {
    alternatives:
      anyOf === undefined
        ? [equals === undefined ? [] : encodeValues('equals', equals, bytesMax)]
        : encodeAlternatives(anyOf, bytesMax),
    isAnyOf: anyOf !== undefined,
    bounds,
    prefix: prefix === undefined ? null : encodedStart(prefix, () => '`prefix`', bytesMax),
  };
}

/** Treating an unset variable as an omitted option would return every item in the index. */
function undefinedError(option: string, expected: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', `The query option \`${option}\` is undefined`, {
    advice: `Pass ${expected}, or omit \`${option}\` to list all items in the index.`,
  });
}

function encodeValues(option: string, given: unknown, bytesMax: number): string[] {
  const what = () => `\`${option}\``;
  if (!Array.isArray(given)) return [encoded(given, what, bytesMax)];
  return Array.from(given, (value) => encoded(value, what, bytesMax));
}

function encodeAlternatives(anyOf: unknown, bytesMax: number): string[][] {
  if (!Array.isArray(anyOf)) throw invalidOption('anyOf', anyOf, 'an array of values');
  if (anyOf.length > ALTERNATIVE_COUNT_MAX) {
    const problem = `The query option \`anyOf\` has ${anyOf.length} alternatives, but the limit is ${ALTERNATIVE_COUNT_MAX}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Split the alternatives among several queries.',
    });
  }
  const distinct = new Map<string, string[]>();
  let fieldCount = 0;
  for (let at = 0; at < anyOf.length; at++) {
    const values = encodeValues('anyOf', anyOf[at], bytesMax);
    fieldCount ||= values.length;
    if (values.length === 0)
      throw invalidOption(`anyOf[${at}]`, anyOf[at], 'a value, or an array of at least one value');
    if (values.length !== fieldCount) {
      const expected = `${fieldCount === 1 ? 'one value' : `${fieldCount} values`}, like the first alternative`;
      throw invalidOption(`anyOf[${at}]`, anyOf[at], expected);
    }
    distinct.set(values.join(''), values);
  }
  return [...distinct.values()];
}

/** Returns the conditions as an index compares them, with the case of its folded fields folded. */
export function conditionsFor({ folded }: MapIndex, conditions: Conditions): Conditions {
  if (folded === undefined) return conditions;
  const { alternatives, isAnyOf, bounds, prefix } = conditions;
  const equalCount = equalCountOf(conditions);
  const fold = (values: readonly string[], first: number) =>
    values.map((value, at) => (folded.includes(first + at) ? foldEncoded(value) : value));
  const distinct = new Map(
    alternatives.map((values) => fold(values, 0)).map((values) => [values.join(''), values]),
  );
  return {
    alternatives: [...distinct.values()],
    isAnyOf,
    bounds: bounds.map((bound) => ({ ...bound, values: fold(bound.values, equalCount) })),
    prefix: prefix === null ? null : fold([prefix], equalCount)[0]!,
  };
}

/** Returns the number of leading fields that `equals` or `anyOf` covers. */
export function equalCountOf({ alternatives }: Conditions): number {
  return alternatives[0]?.length ?? 0;
}

/** True if one of the values of `equals` is `null`. */
export function equalsNull({ alternatives, isAnyOf }: Conditions): boolean {
  return !isAnyOf && alternatives[0]!.includes(ENCODED_NULL);
}

/** Returns the inclusive start and the exclusive end of the encoded values after `equals`, as far as they are limited. */
export function limitsOf({ bounds, prefix }: Conditions): string[] {
  const [starts, ends] = prefix === null ? [[''], []] : [[prefix], [keyAfterPrefix(prefix)]];
  for (const { values, isLower, isInclusive } of bounds) {
    const key = values.join('');
    (isLower ? starts : ends).push(isLower === isInclusive ? key : keyAfterPrefix(key));
  }
  const start = starts.sort().at(-1)!;
  return start === '' && ends.length === 0 ? [] : [start, ...ends.sort().slice(0, 1)];
}

export function hasNullBound({ bounds }: Conditions): boolean {
  return bounds.some(({ values }) => values[0] === ENCODED_NULL);
}

/** True if the bounds on the first bounded field have different types, apart from `null`. */
export function mixesTypes({ bounds }: Conditions): boolean {
  if (bounds.length < 2) return false;
  const firsts = bounds.map(({ values }) => values[0]!).filter((value) => value !== ENCODED_NULL);
  return new Set(firsts.map((value) => typeRangeOf(value)[0])).size > 1;
}

/**
 * Returns the entries of each alternative.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if the index has too few fields for the conditions.
 */
export function selectEntries(
  { name: map, ring }: { readonly name: string; readonly ring: Ring },
  index: MapIndex,
  conditions: Conditions,
): SelectedEntries[] {
  const { id, name, fields } = index;
  const { alternatives, bounds, prefix } = conditions;
  let boundCount = prefix === null ? 0 : 1;
  for (const { values } of bounds) boundCount = Math.max(boundCount, values.length);
  if (equalCountOf(conditions) + boundCount > fields.length) {
    const problem = `The query has conditions on more fields than index ${show(name)} has (${fields.join(', ')})`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice:
        'Pass fewer values. Each value of `equals` uses one field, and a bound or `prefix` uses the next ones. To match any of several values, pass them as `anyOf`.',
    });
  }
  const indexStart = indexPrefix(map, id);
  return alternatives.map((values) => {
    const start = [indexStart, ...values].join('');
    // Entries with the same first value are in one partition.
    const partition: PartitionId | null =
      values.length > 0 ? entryPartition(ring, map, index, start) : null;
    const first = start + (prefix ?? '');
    let ranges = [{ from: first, to: keyAfterPrefix(first), partition } as EntryRange];
    for (const bound of bounds) {
      for (const [from, to] of excludedBy(bound, bounds, start))
        ranges = subtract(ranges, from, to);
    }
    return { ranges, start };
  });
}

/**
 * Returns the length of the part of an entry's key that precedes its position.
 *
 * @param offset The length of the index's prefix.
 */
export function startLengthOf(entryKey: string, offset: number, equalCount: number): number {
  let end = offset;
  for (let count = 0; count < equalCount; count++)
    end = entryKey.indexOf(GROUP_SEPARATOR, end) + GROUP_SEPARATOR.length;
  return end;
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

function subtract(ranges: readonly EntryRange[], from: string, to: string): EntryRange[] {
  const rest: EntryRange[] = [];
  for (const range of ranges) {
    if (range.from < from)
      rest.push(range.to <= from ? range : { ...range, to: from as RecordKey });
    if (range.to > to) rest.push(range.from >= to ? range : { ...range, from: to as RecordKey });
  }
  return rest;
}
