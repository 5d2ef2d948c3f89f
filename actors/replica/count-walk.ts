/**
 * Counts one key range in several groups of partitions, for a direct count. Each group uses its summaries
 * as far as they reach, and the groups read the gaps between them together, so a row is passed only once.
 *
 * Invariant: a call reads a bounded number of outlines, and advances at least one unfinished group.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import type { CountedSlice, SliceCount } from '../../lib/core/protocol/messages.ts';
import type { BatchReader } from '../../lib/core/store/partition-store.ts';
import { CountSegment } from './count-segment.ts';

/** The summaries of a node's groups, which `count-index.ts` keeps. */
export interface Summaries {
  /** The number of records of one group that a new segment should have. */
  readonly segmentLength: number;
  /** Returns the segment with which a slice continues at `start`, or else the key up to which it must read. */
  next(slice: CountedSlice, start: RecordKey): CountSegment | RecordKey;
  /** Keeps a new segment, unless it overlaps another. */
  keep(partitions: readonly PartitionId[], segment: CountSegment): void;
}

interface Walker {
  readonly slice: CountedSlice;
  readonly total: CountSegment;
  /** The end of the gap that starts where `total` ends. */
  gapEnd: RecordKey;
  /** False once a record is corrupt or has siblings. */
  isCountable: boolean;
}

/** A scan ends a segment of each group, and a later count rereads the segments that it covers in part. */
const SCAN_SEGMENTS_MAX = 4;

/**
 * @param slices Slices with the same end and the same time.
 * @returns the count of each slice, or `null` for one that only a merge of the keys can count
 */
export function walkSlices(
  store: Pick<BatchReader, 'scanOutlines'>,
  summaries: Summaries,
  slices: readonly CountedSlice[],
  countMax: number,
): { readonly counts: (SliceCount | null)[]; readonly readCount: number } {
  const walkers = slices.map((slice) => {
    const total = new CountSegment(slice.from, slice.from);
    return { slice, total, gapEnd: slice.from, isCountable: true };
  });
  let readCount = 0;
  let open = walkers.filter((walker) => skipToGap(summaries, walker));
  while (open.length > 0 && readCount < countMax) {
    const first = open.reduce((one, other) => (other.total.to < one.total.to ? other : one));
    const sharing = open.filter(({ total }) => total.to < first.gapEnd);
    const length = summaries.segmentLength * Math.min(sharing.length, SCAN_SEGMENTS_MAX);
    const scanCount = Math.min(length, countMax - readCount);
    readCount += Math.max(1, readGaps(store, summaries, sharing, first.total.to, scanCount));
    open = open.filter((walker) => walker.isCountable && skipToGap(summaries, walker));
  }
  return { counts: walkers.map(countOf), readCount };
}

/** Adds the summaries up to the next gap. Returns `false` if the slice is complete. */
function skipToGap(summaries: Summaries, walker: Walker): boolean {
  const { slice, total } = walker;
  while (total.to < slice.to) {
    const next = summaries.next(slice, total.to);
    if (typeof next === 'string') {
      walker.gapEnd = next;
      return true;
    }
    total.append(next);
  }
  return false;
}

/** Reads the start of the walkers' gaps with one scan, and returns the number of outlines. */
function readGaps(
  store: Pick<BatchReader, 'scanOutlines'>,
  summaries: Summaries,
  walkers: readonly Walker[],
  from: RecordKey,
  countMax: number,
): number {
  const to = walkers.reduce((last, { gapEnd }) => (gapEnd > last ? gapEnd : last), from);
  const partitions = [...new Set(walkers.flatMap(({ slice }) => slice.partitions))];
  const entries = store.scanOutlines({ partitions, from, to, order: 'ascending', countMax });
  const end = entries.length < countMax ? to : keyAfter(entries.at(-1)!.key);
  const byPartition = Map.groupBy(entries, ({ partition }) => partition);
  for (const walker of walkers) {
    const { slice, total, gapEnd } = walker;
    if (total.to >= end) continue;
    const part = new CountSegment(total.to, gapEnd < end ? gapEnd : end);
    walker.isCountable = slice.partitions.every((partition) =>
      (byPartition.get(partition) ?? []).every(
        ({ key, record }) =>
          key < part.from || key >= part.to || part.change(key, null, record, slice.wallMs),
      ),
    );
    if (!walker.isCountable) continue;
    total.append(part);
    summaries.keep(slice.partitions, part);
  }
  return entries.length;
}

function countOf({ slice, total, isCountable }: Walker): SliceCount | null {
  const { to, count, nextExpiryMs, high, low } = total;
  return isCountable ? { rest: to < slice.to ? to : null, count, nextExpiryMs, high, low } : null;
}
