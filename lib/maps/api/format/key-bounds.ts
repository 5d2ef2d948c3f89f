/**
 * Translates the group, the bounds and the prefix of a scan into a range of record keys.
 *
 * A plain bound is compared with the bytes of the keys. In a map with numbers or tuples as keys, a bound consists
 * of leading parts instead, and stands for all keys that have them: `lte: [7]` includes `[7, 1]`, and `gt: [7]`
 * excludes it. With `group`, those parts follow the group, unless they are an entire key.
 */

import { keyAfterPrefix, readScanOptions, type Scan } from '../../../client/scans/scan.ts';
import { showKey } from '../../../client/value-format.ts';
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { bytesOfBinaryString } from '../../../core/base/bytes.ts';
import { invalidOption, show } from '../../../core/base/check.ts';
import {
  isPlainKey,
  partsOfKey,
  storedFirstPart,
  storedItemKey,
  storedLaterParts,
} from '../../../core/base/item-key.ts';
import { GROUP_SEPARATOR, type Key, type KeyPart, type MapKey } from '../../../core/base/key.ts';
import { RingletError } from '../../../core/errors.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import { type TypedKeys, typeOfPart } from '../../contract/format/key-type.ts';
import type { ItemRange } from '../../contract/store/change-source.ts';
import type { MapFormat } from './map-format.ts';

export const RANGE_NAMES = ['gt', 'gte', 'lt', 'lte', 'prefix'] as const;

type RangeName = (typeof RANGE_NAMES)[number];

/** The options that select which keys a scan returns. */
export type Bounds = { readonly [Name in RangeName]?: MapKey | undefined } & {
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
};

export function hasBounds(bounds: Bounds): boolean {
  return RANGE_NAMES.some((name) => bounds[name] !== undefined);
}

/**
 * Returns the key range of a scan and the partition that contains it, which is `null` if the
 * range spans all partitions.
 *
 * @throws {RingletError} if the group or a bound is invalid.
 */
export function scanOf(
  format: MapFormat,
  group: KeyPart | undefined,
  bounds: Bounds,
): Scan & ItemRange {
  const { keys } = format;
  if (group !== undefined) checkGroup(format, group);
  if (keys.arePlain && keys.types?.length !== 2) return plainScanOf(format, group, bounds);
  const spans = RANGE_NAMES.flatMap((name) => {
    const span = spanOf(format, group, name, bounds[name]);
    return span === null ? [] : [{ name, ...span }];
  });
  const others = Object.fromEntries(spans.map(({ name }) => [name, undefined]));
  const scan = plainScanOf(format, group, { ...bounds, ...others });
  let { from, to, partition } = scan;
  for (const span of spans) {
    const { name } = span;
    const [start, end] = [name === 'gt' ? span.to : span.from, name === 'lt' ? span.from : span.to];
    if (!name.startsWith('l') && start > from) from = start;
    if (!name.startsWith('g') && end < to) to = end;
    if (name === 'prefix') partition = format.partitionOf(span.from);
  }
  return { ...scan, from, to, partition };
}

function checkGroup({ keys }: MapFormat, group: KeyPart): void {
  const { types, arePlain, option } = keys;
  const hasType = types !== null && types.length > 1 && typeOfPart(group) === types[0];
  const acceptsAnyKey = types === null && !arePlain;
  if (hasType || acceptsAnyKey || (arePlain && typeof group !== 'number')) return;
  const problem = `Invalid group: got ${show(group)}, but the map has ${option}`;
  const advice =
    types?.length === 1
      ? 'Omit `group`.'
      : "Pass the first part of the keys. A number needs a `keyType` such as `['number', 'string']`.";
  throw new RingletError('RINGLET_KEY_TYPE', problem, { advice });
}

/** Returns the keys that a bound or a prefix stands for, or `null` if it is plain. */
function spanOf(
  format: MapFormat,
  group: KeyPart | undefined,
  name: RangeName,
  given: MapKey | undefined,
): KeyRange | null {
  const { keys, keyBytesMax } = format;
  const { types } = keys;
  const isPrefix = name === 'prefix';
  const isArray = Array.isArray(given);
  if (given === undefined || (given === '' && (isPrefix || group === undefined))) return null;
  if (isPlainBound(keys, group, isPrefix, given)) return null;

  const own = partsOfKey(given);
  const isEntire = types === null ? isArray : own.length === types.length;
  const parts = group === undefined || isEntire ? own : [group, ...own];
  const isWrong = (part: KeyPart, at: number): boolean =>
    Number.isNaN(part) || (types !== null && typeOfPart(part) !== types[at]);
  if (own.length === 0 || parts.findIndex(isWrong) >= 0) {
    const after = parts === own ? '' : ' after the group';
    const problem = `Invalid ${name}: got ${showKey(given)}${after}, but the map has ${keys.option}`;
    const advice =
      types?.length === 1
        ? 'Pass a number.'
        : 'Pass the leading parts of a key, each with the type of its position.';
    throw new RingletError('RINGLET_KEY_TYPE', problem, { advice });
  }
  if (isPrefix && typeof given === 'number')
    throw invalidOption(
      name,
      given,
      'an array of leading parts, or the start of a string or bytes',
    );
  if (isPrefix && !isArray && group === undefined) return null;
  const { start } = format.rangeOf(parts[0]);
  if (group !== undefined && start !== format.rangeOf(group).start)
    throw outsideOf(group, name, given);

  if (isPrefix && !isArray) return withPrefix(start + storedLaterParts(own, keyBytesMax));
  if (types === null ? !isPrefix : parts.length === types.length) {
    const key = (parts.length > 1 ? parts : parts[0]) as MapKey;
    const from = (format.prefix + storedItemKey(key, keyBytesMax)) as RecordKey;
    return { from, to: keyAfter(from) };
  }
  if (parts.length === 1) return withPrefix(start);
  return withPrefix(start + storedLaterParts(parts.slice(1), keyBytesMax) + GROUP_SEPARATOR);
}

/** True if a bound or a prefix is compared with the bytes of the keys, instead of standing for leading parts. */
function isPlainBound(
  { types, arePlain }: TypedKeys,
  group: KeyPart | undefined,
  isPrefix: boolean,
  given: MapKey,
): boolean {
  if (!arePlain && types !== null) return false;
  if (Array.isArray(given)) return !isPrefix && isPlainKey(given);
  return arePlain || (typeof group !== 'number' && typeof given !== 'number');
}

function withPrefix(start: string): KeyRange {
  return { from: start as RecordKey, to: keyAfterPrefix(start) as RecordKey };
}

function plainScanOf(
  format: MapFormat,
  group: KeyPart | undefined,
  { gt, gte, lt, lte, prefix, limit, reverse }: Bounds,
): Scan & ItemRange {
  const { keys, keyBytesMax } = format;
  const { start, partition } = format.rangeOf(group);
  const convert = (name: RangeName, bound: MapKey | undefined): Key | undefined => {
    if (bound === undefined || bound === '') return bound;
    if (name === 'prefix' ? !isPlainKey(bound) || Array.isArray(bound) : !isPlainKey(bound)) {
      const problem = `Invalid ${name}: got ${showKey(bound)}, but the map has ${keys.option}`;
      const advice = 'Pass a string or bytes, or open the map with the `keyType` of its keys.';
      throw new RingletError('RINGLET_KEY_TYPE', problem, { advice });
    }
    if (group === undefined) return bytesOfBinaryString(storedItemKey(bound, keyBytesMax));
    if (!Array.isArray(bound)) return bound as Key;
    // Encoding the pair rejects a missing or empty part, which would otherwise remove the bound.
    storedItemKey(bound, keyBytesMax);
    if (storedFirstPart(bound[0], keyBytesMax) === storedFirstPart(group, keyBytesMax))
      return bound[1];
    throw outsideOf(group, name, bound);
  };
  const options = {
    limit,
    reverse,
    gt: convert('gt', gt),
    gte: convert('gte', gte),
    lt: convert('lt', lt),
    lte: convert('lte', lte),
    prefix: convert('prefix', prefix),
  };
  // Escaping can make stored keys longer than the limit for the application's keys.
  const bytesMax = group === undefined ? Number.POSITIVE_INFINITY : keyBytesMax;
  return { ...readScanOptions(start, options, bytesMax).scan, partition };
}

function outsideOf(group: KeyPart, name: RangeName, bound: MapKey): RingletError {
  const expected = `a key in the group ${show(group)}, which is the group being listed`;
  return invalidOption(name, bound, expected);
}
