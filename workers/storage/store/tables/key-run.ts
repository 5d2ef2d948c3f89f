/**
 * A run is a part of a key table that is sorted by key and has its own manifest. The record table is
 * one run, in which equal keys are sorted by partition. Hints and metadata have a run for each
 * partition, and so do the records of formats 6 to 9.
 *
 * Segments are loaded a few at a time when they are first needed, so a large manifest causes no pause.
 * They take about five bytes of memory for each key.
 *
 * Invariants:
 * 1. All rows of a key are in the same segment.
 * 2. A run without keys has one empty segment, which is not stored.
 */
import {
  END_KEY,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../../../lib/core/store/keyspace-id.ts';
import { RowOrderError } from '../store-errors.ts';
import {
  type KeyManifest,
  listsAt,
  type RowList,
  type RunId,
  type Segment,
} from './key-manifest.ts';
import type { KeyTable } from './key-table.ts';
import type { ListedRow } from './packed-rows.ts';
import { SegmentIndex } from './segment-index.ts';
import { NO_KEY } from './statements.ts';

/** A segment with more rows is split, because a flush rewrites each segment that it changes. */
export const SEGMENT_COUNT_MAX = 128;

/** Neighboring segments are merged once they have no more than this many rows together. */
const MERGED_COUNT_MAX = SEGMENT_COUNT_MAX / 2;

/** Its methods throw `RowOrderError` if a segment that they need is corrupt or missing. */
export class KeyRun implements RunId {
  readonly table: KeyTable;
  readonly keyspaceId: KeyspaceId;
  readonly partition: PartitionId | null;
  readonly loaded: SegmentIndex = new SegmentIndex();
  private readonly manifest: KeyManifest;
  /** The number of rows in each partition, by ID, or `null` until {@link nextPartition} needs them. */
  private rowCounts: number[] | null = null;

  constructor(table: KeyTable, manifest: KeyManifest, { keyspaceId, partition }: RunId) {
    this.table = table;
    this.manifest = manifest;
    this.keyspaceId = keyspaceId;
    this.partition = partition;
  }

  /** Returns the segment that contains a key. */
  at(key: RecordKey): Segment {
    return this.loaded.at(key) ?? this.load(key, 'at');
  }

  /** Returns the segment that contains the keys just below `key`, which must not be empty. */
  below(key: RecordKey): Segment {
    return this.loaded.below(key) ?? this.load(key, 'below');
  }

  /** Returns the following segment in the given order, or `null` at the end of the run. */
  next({ from, to }: Segment, order: KeyOrder = 'ascending'): Segment | null {
    if (order === 'ascending') return to === END_KEY ? null : this.at(to);
    return from === NO_KEY ? null : this.below(from);
  }

  private load(key: RecordKey, side: 'at' | 'below'): Segment {
    const segments = this.manifest.loadAround(this, key);
    // If corruption hides all segments of a run, only the key table can reveal that.
    if (segments.length === 0 && !this.table.hasRows(this.partition))
      segments.push({ from: NO_KEY, to: END_KEY, fingerprints: '', partitions: '' });
    for (const one of segments) if (this.loaded.at(one.from) === undefined) this.loaded.add(one);
    const segment = this.loaded[side](key);
    if (segment === undefined) throw new RowOrderError();
    return segment;
  }

  /** Reads and verifies the rows of a segment, without their column `sealed`. */
  readSegment(segment: Segment): ListedRow[] {
    const count = segment.fingerprints.length;
    if (count === 0) return [];
    const rows = this.table.readKeysFrom(this.partition, segment.from, count);
    if (rows.length < count || !rows.every((row, index) => listsAt(segment, index, row)))
      throw new RowOrderError();
    return rows;
  }

  /** Returns a key that is at least `count` rows after `from`, or `null` near the end of the run. */
  keyAhead(from: RecordKey, count: number): RecordKey | null {
    let leftCount = count;
    for (let one = this.next(this.at(from)); one !== null; one = this.next(one)) {
      if (leftCount <= 0) return one.from;
      leftCount -= one.fingerprints.length;
    }
    return null;
  }

  /** Returns the first partition after `after` that has rows. The first call loads all segments. */
  nextPartition(after: number): PartitionId | null {
    if (this.rowCounts === null) {
      const counts: number[] = [];
      for (let one: Segment | null = this.at(NO_KEY); one !== null; one = this.next(one))
        addCounts(counts, one, 1);
      this.rowCounts = counts;
    }
    for (let partition = after + 1; partition < this.rowCounts.length; partition++)
      if ((this.rowCounts[partition] ?? 0) > 0) return partition as PartitionId;
    return null;
  }

  /**
   * Replaces the rows of a segment, and splits or merges it as needed. Call this in a transaction.
   *
   * @param keys The key of each row. Without them, the segment is not split.
   */
  replace(segment: Segment, rows: RowList, keys: readonly RecordKey[] | null): void {
    if (this.rowCounts !== null) {
      addCounts(this.rowCounts, segment, -1);
      addCounts(this.rowCounts, rows, 1);
    }
    segment.fingerprints = rows.fingerprints;
    segment.partitions = rows.partitions;
    const count = rows.fingerprints.length;
    if (count > SEGMENT_COUNT_MAX && keys !== null) return this.split(segment, keys);
    if (count <= MERGED_COUNT_MAX && this.merge(segment)) return;
    if (count === 0) this.manifest.remove(this, segment);
    else this.manifest.put(this, segment);
  }

  private split(segment: Segment, keys: readonly RecordKey[]): void {
    const partSize = Math.ceil(keys.length / Math.ceil(keys.length / SEGMENT_COUNT_MAX));
    this.loaded.remove(segment);
    for (let start = 0, end = 0; start < keys.length; start = end) {
      end = start + partSize;
      while (end < keys.length && keys[end] === keys[end - 1]) end++;
      const part = {
        from: start === 0 ? segment.from : keys[start]!,
        to: keys[end] ?? segment.to,
        fingerprints: segment.fingerprints.slice(start, end),
        partitions: segment.partitions.slice(start, end),
      };
      this.loaded.add(part);
      this.manifest.put(this, part);
    }
  }

  /** Merges a segment with its predecessor, or the first one with its successor, if they are small. */
  private merge(segment: Segment): boolean {
    const left = this.next(segment, 'descending') ?? segment;
    const right = this.next(left);
    if (right === null) return false;
    const count = left.fingerprints.length + right.fingerprints.length;
    if (count > MERGED_COUNT_MAX && segment.fingerprints !== '') return false;
    this.loaded.remove(right);
    this.manifest.remove(this, right);
    left.to = right.to;
    left.fingerprints += right.fingerprints;
    left.partitions += right.partitions;
    this.manifest.put(this, left);
    return true;
  }
}

function addCounts(counts: number[], { partitions }: RowList, amount: number): void {
  for (let index = 0; index < partitions.length; index++) {
    const partition = partitions.charCodeAt(index);
    counts[partition] = (counts[partition] ?? 0) + amount;
  }
}
