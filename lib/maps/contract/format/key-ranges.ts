/** The key ranges of maps, groups and indexes. */
import { keyAfterPrefix } from '../../../client/scans/scan.ts';
import {
  indexPrefix,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { GROUP_SEPARATOR } from '../../../core/base/key.ts';

/** The keys from `from` (inclusive) to `to` (exclusive). */
export interface KeyRange {
  readonly from: RecordKey;
  readonly to: RecordKey;
}

export function isInRange({ from, to }: KeyRange, key: RecordKey): boolean {
  return key >= from && key < to;
}

/** Returns the common prefix of the keys in an item's group, or `null` if it has no group. */
export function groupOf(key: RecordKey): RecordKey | null {
  if (!key.includes(GROUP_SEPARATOR)) return null;
  const { kind, name } = splitRecordKey(key);
  const end = kind === 'map' ? key.indexOf(GROUP_SEPARATOR, 1 + name.length) : -1;
  return end < 0 ? null : (key.slice(0, end + GROUP_SEPARATOR.length) as RecordKey);
}

/** Returns the range of all items of the map to which an item or index entry belongs. */
export function mapRangeOf(key: RecordKey): KeyRange {
  const from = mapPrefix(splitRecordKey(key).name) as RecordKey;
  return { from, to: keyAfterPrefix(from) as RecordKey };
}

/** A range of index entries. It is stored as JSON, so the property names must not change. */
export interface EntryRange {
  /** The only partition of the range, or `null` if it spans all of them. */
  readonly partition: PartitionId | null;
  readonly from: RecordKey;
  /** The exclusive end. */
  readonly to: RecordKey;
}

export function entireIndex(map: string, id: number): EntryRange {
  const from = indexPrefix(map, id) as RecordKey;
  return { partition: null, from, to: keyAfterPrefix(from) as RecordKey };
}

/** True if a key is between the bounds of one of the ranges, in whichever partition. */
export function isInRanges(ranges: readonly EntryRange[], key: RecordKey): boolean {
  return ranges.some(({ from, to }) => from <= key && key < to);
}

/** The entries that one alternative selects. */
export interface SelectedEntries {
  /** Disjoint ranges in ascending order. */
  readonly ranges: readonly EntryRange[];
  /** The common prefix of the entries' keys, which ends with the values of the alternative. */
  readonly start: string;
}
