/**
 * Describes lost keys in the application's terms: by bucket, map or job queue. The field names are
 * part of the JSON output of `ringlet inspect` and `ringlet recover`.
 */

import { walkOutlines } from '../../../actors/replica/record-walk.ts';
import { keyAfterPrefix } from '../../../lib/client/scans/scan.ts';
import {
  FIRST_INTENT_KEY,
  INDEXED_END,
  INDEXED_PREFIX,
  INTENT_PREFIX,
  keyAfter,
  MAP_START,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  SEQUENCE_KEY,
  splitRecordKey,
} from '../../../lib/core/base/address.ts';
import { publicItemKey } from '../../../lib/core/base/item-key.ts';
import { formatItemKey } from '../../../lib/core/base/json-form.ts';
import { publicKey } from '../../../lib/core/base/key.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { isSingleKey } from '../../../lib/core/store/gaps.ts';
import { unconfirmedOf } from '../../../lib/core/store/unconfirmed.ts';
import { findItem } from '../../../lib/maps/contract/format/item.ts';
import type { MapIndex } from '../../../lib/maps/contract/format/map-index.ts';
import { decodeDefinitions } from '../../../lib/maps/contract/format/stored-definitions.ts';
import { decodeRecord } from '../../../lib/maps/sequencer/requests/sequence-numbers.ts';
import { partitionsOf, type StoreSet, survivorOf } from '../../../lib/recovery/store-set.ts';
import { type ClusterFile, ringOf } from '../directory/cluster-file.ts';
import type { LostRange } from './lost-keys.ts';

/** A key as an export writes it: a string, an object for bytes, or a `[group, key]` pair. */
type JsonKey = string | object;

/** One lost key, or a range of one partition that has lost keys. */
export interface LostRecords {
  /**
   * What the records belong to. `index` stands for index entries, `sequence` for the reservation of
   * sequence numbers, and `unknown` for any bucket or map of which no record survives.
   */
  readonly kind:
    | 'bucket'
    | 'map'
    | 'index'
    | 'index-definition'
    | 'transaction'
    | 'sequence'
    | 'unknown';
  /** The name of the bucket or map, or `null` if there is none or it is unknown. */
  readonly name: string | null;
  /** The job queue that the map belongs to, if any. */
  readonly queue?: string;
  readonly partition: number;
  /** The key in a bucket or map, if it is known. */
  readonly key?: JsonKey;
  /** The inclusive bounds of the keys if they are not known. `null` means unbounded. */
  readonly from?: JsonKey | null;
  readonly to?: JsonKey | null;
  /** The maximum number of affected keys, or `null` if any key of the range may be affected. */
  readonly count: number | null;
  /** True if a replica of the key survives, which may be outdated. */
  readonly hasSurvivor: boolean;
  /**
   * Present for transaction intents that a clean shutdown has applied, whose loss is harmless. The loss of other intents
   * can affect the latest commits of any map.
   */
  readonly isApplied?: true;
}

/** True if the records are intents that may have been the only copy of acknowledged commits. */
export function mayHaveCommits({ kind, isApplied }: LostRecords): boolean {
  return kind === 'transaction' && isApplied !== true;
}

/** The record keys of one bucket or map, or of one kind of internal record. */
interface Section extends Pick<LostRecords, 'kind' | 'name'> {
  readonly start: string;
  readonly end: string;
}

/** The sections that exist only in the partition of the transaction intents. */
const metadataSections: readonly Section[] = [
  { kind: 'sequence', name: null, start: SEQUENCE_KEY, end: keyAfter(SEQUENCE_KEY) },
  { kind: 'transaction', name: null, start: FIRST_INTENT_KEY, end: INDEXED_PREFIX },
  { kind: 'index-definition', name: null, start: INDEXED_PREFIX, end: INDEXED_END },
];

/** Returns the job queue that a map belongs to, or `null`. */
export type QueueOf = (
  map: string,
  indexesOf: (map: string) => readonly MapIndex[],
) => string | null;

export function describeLostRanges(
  cluster: ClusterFile,
  ranges: readonly LostRange[],
  stores: StoreSet,
  queueOf: QueueOf,
): LostRecords[] {
  const metadataPartition = partitionOf(ringOf(cluster), INTENT_PREFIX);
  const indexesOf = (map: string): readonly MapIndex[] => {
    const key = (INDEXED_PREFIX + Buffer.from(map).toString('latin1')) as RecordKey;
    const { value } = findItem(survivorOf(stores, metadataPartition, key), true);
    return value === null ? [] : decodeDefinitions(value).indexes;
  };
  const isApplied = hasShutDownCleanly(metadataPartition, ranges, stores);
  const named = ranges.every(isSingleKey) ? [] : namedSections(stores, ranges);
  return ranges
    .toSorted((a, b) => (a.from < b.from ? -1 : Number(a.from > b.from)))
    .flatMap((range) => {
      if (isSingleKey(range)) return [describeKey(range)];
      const isMetadata = range.partition === metadataPartition;
      return describeRange(range, isMetadata ? [...named, ...metadataSections] : named);
    })
    .map((records) => {
      if (records.kind === 'transaction' && isApplied) return { ...records, isApplied };
      const queue = records.kind === 'map' ? queueOf(records.name!, indexesOf) : null;
      return queue === null ? records : { ...records, queue };
    });
}

/** True if the record of a clean shutdown survives, and cannot be outdated. */
function hasShutDownCleanly(
  partition: PartitionId,
  ranges: readonly LostRange[],
  stores: StoreSet,
): boolean {
  const mayBeOutdated = ranges.some(
    ({ from, to, ...range }) =>
      range.partition === partition && from <= SEQUENCE_KEY && (to === null || SEQUENCE_KEY < to),
  );
  const { value } = findItem(survivorOf(stores, partition, SEQUENCE_KEY), true);
  return !mayBeOutdated && decodeRecord(value).isClosed;
}

/** Adds the keys and ranges of a later diagnosis that an earlier one did not report. */
export function withFurtherLosses(
  earlier: readonly LostRecords[],
  later: readonly LostRecords[],
): LostRecords[] {
  const idOf = ({ kind, name, partition, key, from, to, isApplied }: LostRecords) =>
    JSON.stringify([kind, name, partition, key, from, to, isApplied]);
  const reported = new Set(earlier.map(idOf));
  return [...earlier, ...later.filter((records) => !reported.has(idOf(records)))];
}

function describeKey({ partition, from, count, hasSurvivor }: LostRange): LostRecords {
  const section = sectionOf(from);
  const { kind } = section;
  const name =
    kind === 'index-definition' ? textOf(from.slice(INDEXED_PREFIX.length)) : section.name;
  const key = hasKeys(section) && { key: keyIn(section, from) };
  return { kind, name, partition, ...key, count, hasSurvivor };
}

function describeRange(range: LostRange, sections: readonly Section[]): LostRecords[] {
  const { partition, from, to, count, hasSurvivor } = range;
  const touched = sections.filter(({ start, end }) => from < end && (to === null || to > start));
  const records = touched.map((section): LostRecords => {
    const { kind, name, start, end } = section;
    // A gap often starts directly after an intact key, which is a more readable bound.
    const bounds = hasKeys(section) && {
      from: from > start ? keyIn(section, from.replace(/\0$/, '')) : null,
      to: to !== null && to < end ? keyIn(section, to.replace(/\0$/, '')) : null,
    };
    return { kind, name, partition, ...bounds, count, hasSurvivor };
  });
  const isInside = touched.some(({ start, end }) => from >= start && to !== null && to <= end);
  if (isInside) return records;
  // The range may have held all records of a bucket, a map or an index, whose name is then unknown.
  const unnamed = { name: null, partition, count, hasSurvivor };
  if (from < INTENT_PREFIX) records.push({ kind: 'unknown', ...unnamed });
  if (to === null || to > INDEXED_END) records.push({ kind: 'index', ...unnamed });
  return records;
}

/** Finds the buckets, maps and indexed maps of which any trace survives. */
function namedSections(stores: StoreSet, ranges: readonly LostRange[]): Section[] {
  const sections = new Map<string, Section>();
  const add = (key: RecordKey): Section => {
    const section = sectionOf(key);
    if (section.name !== null) sections.set(section.start, section);
    if (section.kind === 'index' && section.name)
      add(mapPrefix(splitRecordKey(key).name) as RecordKey);
    return section;
  };
  for (const bound of ranges.flatMap(({ from, to }) => [from, to]))
    if (bound && bound !== MAP_START) add(bound);
  for (const store of stores.values()) {
    for (const { key } of unconfirmedOf(store)) add(key);
    const partitions = [...partitionsOf(store)];
    let [entry] = walkOutlines(store, partitions);
    while (entry !== undefined)
      [entry] = walkOutlines(store, partitions, add(entry.key).end as RecordKey);
  }
  return [...sections.keys()].sort().map((start) => sections.get(start)!);
}

function sectionOf(recordKey: RecordKey): Section {
  const { kind, name, key } = splitRecordKey(recordKey);
  if (kind === 'tickets') return metadataSections[0]!;
  if (kind === 'transaction') return metadataSections[1]!;
  if (recordKey.startsWith(INDEXED_PREFIX)) return metadataSections[2]!;
  const start = recordKey.slice(0, recordKey.length - key.length);
  return { kind, name: textOf(name), start, end: keyAfterPrefix(start) };
}

function hasKeys({ kind }: Section): boolean {
  return kind === 'bucket' || kind === 'map';
}

function keyIn({ kind, start }: Section, recordKey: string): JsonKey {
  const stored = recordKey.slice(start.length);
  return JSON.parse(formatItemKey(kind === 'map' ? publicItemKey(stored) : publicKey(stored)));
}

function textOf(binary: string): string {
  return Buffer.from(binary, 'latin1').toString();
}
