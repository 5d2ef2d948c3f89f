/**
 * Counts a node's map items. A count leaves summaries of the key segments that it has read, and
 * writes keep them up to date, so later counts read only the segments that they cover in part or in
 * which an item has expired. The summaries exist only in memory.
 *
 * A count covers one partition, or a group of partitions that have the same replica nodes. A partition
 * can have summaries of both kinds, but belongs only to the group with which it was last counted.
 * A direct count names all of its groups in one request, and they read the range together
 * (`count-walk.ts`). Coordinators send a request for each group, so the groups that have begun to count
 * the same range share a pass (`count-pass.ts`). Until it ends, each of their requests advances it and
 * reports an empty slice.
 *
 * Invariants:
 * 1. The segments of a group are sorted, do not overlap, and match the store.
 * 2. The segments stay within a size limit. At the limit, adjacent segments are merged, and if that
 *    frees too little, the shortest are discarded.
 * 3. Each call reads a bounded number of outlines, and does not depend on the node's clock.
 *
 * Without summaries, counts of varying ranges need 12 times the CPU time (ablation `count-summaries`).
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import { firstIndexOf } from '../../lib/core/base/search.ts';
import type { CountDigest, CountedSlice, SliceCount } from '../../lib/core/protocol/messages.ts';
import type { PartitionStore, StoredRecord } from '../../lib/core/store/partition-store.ts';
import { type CountGroup, CountPass } from './count-pass.ts';
import { CountSegment } from './count-segment.ts';
import { type Summaries, walkSlices } from './count-walk.ts';

interface CountedRange {
  readonly partitions: readonly PartitionId[];
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** The number of outlines to read. A count may need one more to find a key at which to stop. */
  readonly countMax: number;
  /** The reader's time, which decides which items have expired. */
  readonly wallMs: number;
}

interface CountIndexLimits {
  /** The number of records in a new segment. */
  readonly segmentLength: number;
  readonly bytesMax: number;
}

/** The size limit is part of each node's fixed share of the memory budget. */
const defaultLimits: CountIndexLimits = {
  segmentLength: 256,
  bytesMax: 256 * 1024,
};

/** The approximate memory of a segment without the characters of its keys. */
const SEGMENT_BYTES = 200;
/** Beyond this number of passes, the oldest is dropped. Its count may have been abandoned. */
const PASS_COUNT_MAX = 16;

export class CountIndex {
  private readonly store: Pick<PartitionStore, 'scanOutlines'>;
  private readonly limits: CountIndexLimits;
  private readonly singles = new Map<PartitionId, CountGroup>();
  private readonly groups = new Map<PartitionId, CountGroup>();
  /** The shared passes, by the end of their range. */
  private readonly passes = new Map<RecordKey, CountPass>();
  private usedBytes = 0;

  constructor(store: Pick<PartitionStore, 'scanOutlines'>, limits = defaultLimits) {
    this.store = store;
    this.limits = limits;
  }

  get bytes(): number {
    return this.usedBytes;
  }

  onChange(
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    after: StoredRecord,
  ): void {
    if (this.usedBytes === 0) return;
    this.change(this.singles.get(partition), key, before, after);
    this.change(this.groups.get(partition), key, before, after);
  }

  private change(
    group: CountGroup | undefined,
    key: RecordKey,
    before: StoredRecord,
    after: StoredRecord,
  ): void {
    if (group === undefined) return;
    const { segments } = group;
    const index = indexAt(segments, key);
    const segment = segments[index];
    if (segment === undefined || key < segment.from) return;
    if (!segment.change(key, before, after)) this.remove(segments, index);
  }

  /**
   * Counts as much of a range as its limit allows. It stops before a segment with a record that is
   * corrupt or has siblings.
   * @returns `null` if such a record leaves nothing to report
   */
  read(range: CountedRange): CountDigest | null {
    const group = this.groupOf(range.partitions);
    const digest = this.advancePass(group, range) ?? this.readSlice(group, range);
    if (group.segments.length === 0) this.discard(group);
    if (this.usedBytes > this.limits.bytesMax) this.shrink();
    return digest;
  }

  /**
   * Counts as much of each slice as `countMax` outlines allow in total.
   * @returns `null` for a slice in which it has found a record that is corrupt or has siblings
   */
  readAll(slices: readonly CountedSlice[], countMax: number): Map<CountedSlice, SliceCount | null> {
    const summaries: Summaries = {
      segmentLength: this.limits.segmentLength,
      next: (slice, start) => {
        const { segments } = this.groupOf(slice.partitions);
        return (
          this.find(segments, { ...slice, countMax }, start) ??
          boundAfter(segments, start, slice.to)
        );
      },
      keep: (partitions, segment) => this.add(this.groupOf(partitions).segments, segment, true),
    };
    const found = new Map<CountedSlice, SliceCount | null>();
    const ranges = [...Map.groupBy(slices, ({ to, wallMs }) => `${wallMs} ${to}`).values()];
    let leftCount = countMax;
    for (const [index, range] of ranges.entries()) {
      const share = Math.max(1, Math.floor(leftCount / (ranges.length - index)));
      const { counts, readCount } = walkSlices(this.store, summaries, range, share);
      leftCount -= readCount;
      for (const [at, slice] of range.entries()) {
        found.set(slice, counts[at]!);
        const group = this.groupOf(slice.partitions);
        if (group.segments.length === 0) this.discard(group);
      }
      if (this.usedBytes > this.limits.bytesMax) this.shrink();
    }
    return found;
  }

  /** Returns an empty slice if the request was used to advance a shared pass. */
  private advancePass(group: CountGroup, range: CountedRange): CountDigest | null {
    const { from, to } = range;
    const pass = this.passes.get(to);
    if (isLookup(range) || !from.endsWith('\0') || !pass?.serves(group, from)) return null;
    pass.advance(this.store, range, ({ segments }, part, isFirst) =>
      this.add(segments, part, isFirst),
    );
    return {
      through: from.slice(0, -1) as RecordKey,
      middle: null,
      count: 0,
      nextExpiryMs: 0,
      high: 0,
      low: 0,
    };
  }

  /** Adds a segment of a pass. Returns `false` if it overlaps an existing one. */
  private add(segments: CountSegment[], part: CountSegment, isFirst: boolean): boolean {
    const index = indexAt(segments, part.from);
    if (index < segments.length && segments[index]!.from < part.to) return false;
    segments.splice(index, 0, part);
    this.usedBytes += bytesOf(part);
    // The group's count will continue at the start of its first segment, so that bound must stay.
    if (!isFirst && index > 0) this.mergeAt(segments, index, this.limits.segmentLength);
    return true;
  }

  /** Records where a group's count continues, so that it can share the rest with other groups. */
  private updatePass(group: CountGroup, start: RecordKey, to: RecordKey): void {
    const { passes } = this;
    passes.get(to)?.leave(group);
    if (passes.get(to)?.isEmpty) passes.delete(to);
    const next = group.segments[indexAt(group.segments, start)];
    if (start >= to || (next !== undefined && next.from <= start)) return;
    if (!passes.has(to)) passes.set(to, new CountPass(to));
    passes.get(to)!.join(group, start);
    if (passes.size > PASS_COUNT_MAX) passes.delete(passes.keys().next().value!);
  }

  private readSlice(group: CountGroup, range: CountedRange): CountDigest | null {
    const { segments } = group;
    const total = new CountSegment(range.from, range.from);
    const stops: RecordKey[] = [];
    let through: RecordKey | null = null;
    let leftCount = range.countMax;
    while (total.to < range.to && (leftCount > 0 || through === null)) {
      const known = this.find(segments, range, total.to);
      const part = known ?? this.readPart(segments, range, total.to, Math.max(1, leftCount));
      if (part === null) break;
      if (known === null) leftCount -= part.recordCount;
      total.append(part);
      // A count can stop only at a bound that directly follows some key.
      const canStop = part.to < range.to && part.to.endsWith('\0');
      through = canStop ? (part.to.slice(0, -1) as RecordKey) : null;
      if (through !== null) stops.push(through);
    }
    this.updatePass(group, leftCount > 0 ? range.to : total.to, range.to);
    if (through === null && total.to < range.to) return null;
    if (through !== null) stops.pop();
    const middle = this.isLong(total) ? (stops[stops.length >> 1] ?? null) : null;
    const { count, nextExpiryMs, high, low } = total;
    return { through, middle, count, nextExpiryMs, high, low };
  }

  /** Returns the group of exactly these partitions. A new group replaces those that it overlaps. */
  private groupOf(partitions: readonly PartitionId[]): CountGroup {
    const groups = partitions.length === 1 ? this.singles : this.groups;
    const known = groups.get(partitions[0]!);
    const isSame =
      known?.partitions.length === partitions.length &&
      known.partitions.every((partition, index) => partition === partitions[index]);
    if (isSame) return known;
    for (const partition of partitions) {
      if (groups.has(partition)) this.discard(groups.get(partition)!);
    }
    const group = { partitions, segments: [] };
    for (const partition of partitions) groups.set(partition, group);
    return group;
  }

  private discard(group: CountGroup): void {
    const { partitions, segments } = group;
    for (const pass of this.passes.values()) pass.leave(group);
    const groups = partitions.length === 1 ? this.singles : this.groups;
    for (const partition of partitions) groups.delete(partition);
    for (const segment of segments) this.usedBytes -= bytesOf(segment);
  }

  /**
   * Returns the segment with which a count can continue at `start`, if there is one. It discards a
   * segment that the count should replace.
   */
  private find(
    segments: CountSegment[],
    range: CountedRange,
    start: RecordKey,
  ): CountSegment | null {
    const index = indexAt(segments, start);
    const segment = segments[index];
    if (segment === undefined || start < segment.from) return null;
    const isCovered = segment.from === start && segment.to <= range.to;
    if (isCovered && segment.isValidAt(range.wallMs)) return segment;
    // Shorter segments would serve the next count of this range.
    const isTooLong = this.isLong(segment) && !isLookup(range);
    if (isCovered || isTooLong) this.remove(segments, index);
    return null;
  }

  /** Reads from `start` to the next bound of a segment at most, and keeps the result if it is new. */
  private readPart(
    segments: CountSegment[],
    range: CountedRange,
    start: RecordKey,
    countMax: number,
  ): CountSegment | null {
    const index = indexAt(segments, start);
    const next = segments[index];
    const isInside = next !== undefined && next.from <= start;
    const to = boundAfter(segments, start, range.to);
    const part = this.summarize({ ...range, from: start, to, countMax });
    if (part === null || isInside || isLookup(range)) return part;
    segments.splice(index, 0, part);
    this.usedBytes += bytesOf(part);
    return part;
  }

  private isLong({ recordCount }: CountSegment): boolean {
    return recordCount > 4 * this.limits.segmentLength;
  }

  /** Reads the first segment of a range. Returns `null` if a record is corrupt or has siblings. */
  private summarize(range: CountedRange): CountSegment | null {
    const { partitions, from, to, wallMs } = range;
    const countMax = Math.min(range.countMax, this.limits.segmentLength);
    const entries = this.store.scanOutlines({
      partitions,
      from,
      to,
      order: 'ascending',
      countMax,
    });
    const segment = new CountSegment(
      from,
      entries.length < countMax ? to : keyAfter(entries.at(-1)!.key),
    );
    return entries.every(({ key, record }) => segment.change(key, null, record, wallMs))
      ? segment
      : null;
  }

  private remove(segments: CountSegment[], index: number): void {
    this.usedBytes -= bytesOf(segments.splice(index, 1)[0]!);
  }

  /** Merges and discards ever longer segments, until a quarter of the size limit is free. */
  private shrink(): void {
    const isFull = () => this.usedBytes > 0.75 * this.limits.bytesMax;
    for (let lengthMax = this.limits.segmentLength; isFull(); lengthMax *= 2) {
      for (const group of new Set([...this.singles.values(), ...this.groups.values()])) {
        const { segments } = group;
        for (let index = segments.length - 1; index > 0; index--)
          this.mergeAt(segments, index, lengthMax);
        for (let index = segments.length - 1; index >= 0 && isFull(); index--)
          if (segments[index]!.recordCount < lengthMax / 16) this.remove(segments, index);
        if (segments.length === 0) this.discard(group);
      }
    }
  }

  /** Merges a segment into its predecessor, if they are adjacent and short enough. */
  private mergeAt(segments: CountSegment[], index: number, lengthMax: number): void {
    const first = segments[index - 1]!;
    const second = segments[index]!;
    if (first.recordCount + second.recordCount > lengthMax || !first.canAppend(second)) return;
    this.usedBytes += second.to.length - first.to.length;
    first.append(second);
    this.remove(segments, index);
  }
}

/** True for the check whether one item exists, which `clear()` does once for each key. */
function isLookup({ countMax }: CountedRange): boolean {
  return countMax === 1;
}

/** Returns the index of the segment that contains `key`, or else of the first segment after it. */
function indexAt(segments: readonly CountSegment[], key: RecordKey): number {
  return firstIndexOf(segments, ({ to }) => to > key);
}

/** Returns the first bound of a segment after `start`, or `to` if that comes first. */
function boundAfter(segments: readonly CountSegment[], start: RecordKey, to: RecordKey): RecordKey {
  const next = segments[indexAt(segments, start)];
  const bound = next === undefined ? to : next.from <= start ? next.to : next.from;
  return bound < to ? bound : to;
}

function bytesOf({ from, to }: CountSegment): number {
  return SEGMENT_BYTES + from.length + to.length;
}
