/**
 * Scans that merge several partitions of a store into one page. Each layer of each partition
 * contributes a cursor, and a record is decoded or copied only when the merge reaches its key.
 *
 * Invariant: a page is shorter than requested only if no more records follow.
 */
import { isBefore, type PartitionId, type RecordKey } from '../base/address.ts';
import { isRemoval } from './layers.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type OutlineSource,
  type PartitionEntry,
  type StoreScan,
} from './partition-store.ts';
import { lowerBound } from './sorted-records.ts';

/** A cursor's reads may grow to this size even for a smaller page, to skip removed keys quickly. */
const SKIP_COUNT = 64;

/** Iterates over one layer of one partition from the start of a scan. It may pass the scan's end. */
export interface ScanCursor {
  readonly partition: PartitionId;
  /** The current key, or `undefined` at the end. */
  readonly key: RecordKey | undefined;
  /** Returns the outline or removal marker of the current key. */
  read(): OutlineEntry;
  /** @param neededCount The number of entries that the page still needs. */
  advance(neededCount: number): void;
}

export function inPartition(
  partition: PartitionId,
  { key, record, complete }: OutlineEntry,
): PartitionEntry {
  return { partition, key, record, complete };
}

/**
 * Merges cursors into the page of a scan.
 *
 * @param cursors If several cursors of a partition have the same key, the first one wins.
 */
export function mergeCursors(cursors: readonly ScanCursor[], scan: StoreScan): PartitionEntry[] {
  const queue = new CursorQueue(cursors, scan);
  const page: PartitionEntry[] = [];
  let lastKey: RecordKey | undefined;
  let lastPartition = -1;
  for (let index = queue.pop(); index !== undefined; index = queue.pop()) {
    const cursor = cursors[index]!;
    if (cursor.partition !== lastPartition || cursor.key !== lastKey) {
      lastKey = cursor.key;
      lastPartition = cursor.partition;
      const entry = cursor.read();
      if (entry.record === CORRUPT || !isRemoval(entry.record)) {
        if (page.push(inPartition(cursor.partition, entry)) === scan.countMax) break;
      }
    }
    cursor.advance(scan.countMax - page.length);
    queue.add(index);
  }
  return page;
}

/** A priority queue of the indexes of cursors, ordered by key, partition and index. */
class CursorQueue {
  private readonly cursors: readonly ScanCursor[];
  private readonly scan: StoreScan;
  /** The next cursor is at the end. */
  private readonly sorted: number[] = [];

  constructor(cursors: readonly ScanCursor[], scan: StoreScan) {
    this.cursors = cursors;
    this.scan = scan;
    for (let index = 0; index < cursors.length; index++) this.add(index);
  }

  pop(): number | undefined {
    return this.sorted.pop();
  }

  /** Adds a cursor unless it has left the scan's range. */
  add(index: number): void {
    const { sorted, cursors, scan } = this;
    const { key, partition } = cursors[index]!;
    if (key === undefined || (scan.order === 'ascending' ? key >= scan.to : key < scan.from))
      return;
    let low = 0;
    for (let high = sorted.length; low < high; ) {
      const middle = (low + high) >>> 1;
      const other = cursors[sorted[middle]!]!;
      const isEarlier =
        key === other.key
          ? (partition - other.partition || index - sorted[middle]!) < 0
          : isBefore(key, other.key!, scan.order);
      if (isEarlier) low = middle + 1;
      else high = middle;
    }
    for (let at = sorted.length; at > low; at--) sorted[at] = sorted[at - 1]!;
    sorted[low] = index;
  }
}

/** A layer of a store whose keys are all in memory. Its outlines include removal markers. */
export interface BufferLayer {
  sortedKeys(partition: PartitionId): readonly RecordKey[];
  getOutline(partition: PartitionId, key: RecordKey): OutlineEntry | null;
}

/** Opens a cursor on each partition that has keys in a layer, in the order of the layers. */
export function bufferCursors(layers: readonly BufferLayer[], scan: StoreScan): ScanCursor[] {
  const cursors: ScanCursor[] = [];
  for (const layer of layers) {
    for (const partition of scan.partitions) {
      if (layer.sortedKeys(partition).length > 0)
        cursors.push(new BufferCursor(layer, partition, scan));
    }
  }
  return cursors;
}

class BufferCursor implements ScanCursor {
  readonly partition: PartitionId;
  key: RecordKey | undefined;
  private readonly layer: BufferLayer;
  private readonly keys: readonly RecordKey[];
  private readonly step: number;
  private index: number;

  constructor(layer: BufferLayer, partition: PartitionId, { from, to, order }: StoreScan) {
    this.partition = partition;
    this.layer = layer;
    this.keys = layer.sortedKeys(partition);
    this.step = order === 'ascending' ? 1 : -1;
    this.index = this.step > 0 ? lowerBound(this.keys, from) - 1 : lowerBound(this.keys, to);
    this.advance();
  }

  read(): OutlineEntry {
    return this.layer.getOutline(this.partition, this.key!)!;
  }

  advance(): void {
    this.index += this.step;
    this.key = this.index < 0 ? undefined : this.keys[this.index];
  }
}

/**
 * Returns the number of rows to read from each partition at first. Keys are spread by their hash, so
 * a partition's share of a page has roughly a Poisson distribution. The result adds 1.5 standard
 * deviations to the mean, and one row that shows where the partition continues.
 */
export function firstReadCount(countMax: number, partitionCount: number): number {
  const mean = countMax / partitionCount;
  return Math.min(countMax, Math.ceil(mean + 1.5 * Math.sqrt(mean) + 1));
}

/** A layer of a store that is read in pages of rows, in the order of one scan. */
export interface PagedLayer<Row> {
  /** Returns fewer than `countMax` rows only at the end of the scan's range. */
  readAfter(partition: PartitionId, after: RecordKey, countMax: number): Row[];
  decode(partition: PartitionId, row: Row): OutlineEntry;
}

export class PagedCursor<Row extends { readonly key: RecordKey }> implements ScanCursor {
  readonly partition: PartitionId;
  key: RecordKey | undefined;
  private readonly layer: PagedLayer<Row>;
  private rows: Row[];
  private readCount: number;
  private index = 0;

  /** @param rows The first rows. If there are fewer than `readCount`, no more follow. */
  constructor(layer: PagedLayer<Row>, partition: PartitionId, rows: Row[], readCount: number) {
    this.partition = partition;
    this.key = rows[0]?.key;
    this.layer = layer;
    this.rows = rows;
    this.readCount = readCount;
  }

  read(): OutlineEntry {
    return this.layer.decode(this.partition, this.rows[this.index]!);
  }

  advance(neededCount: number): void {
    if (++this.index === this.rows.length && this.rows.length >= this.readCount) {
      this.readCount = Math.min(2 * this.readCount, Math.max(neededCount, SKIP_COUNT));
      this.rows = this.layer.readAfter(this.partition, this.key!, this.readCount);
      this.index = 0;
    }
    this.key = this.rows[this.index]?.key;
  }
}

/** Implements `BatchReader.scanOutlines` for a source that reads one partition at a time. */
export function scanEachPartition(source: OutlineSource, scan: StoreScan): PartitionEntry[] {
  if (isEmptyScan(scan)) return [];
  const { partitions, from, to, order } = scan;
  const [start, end] = order === 'ascending' ? [from, to] : [to, from];
  const layer: PagedLayer<OutlineEntry> = {
    readAfter: (partition, after, count) => source.entries(partition, after, count, order, end),
    decode: (_, entry) => entry,
  };
  const readCount = firstReadCount(scan.countMax, partitions.length);
  const cursors = partitions.map((partition) => {
    const first = order === 'ascending' ? source.get(partition, from) : null;
    const rows = layer.readAfter(partition, start, readCount);
    return new PagedCursor(layer, partition, first === null ? rows : [first, ...rows], readCount);
  });
  return mergeCursors(cursors, scan);
}

export function isEmptyScan({ from, to, countMax }: StoreScan): boolean {
  return from >= to || countMax === 0;
}
