/**
 * The merge behind all scans of a store, which combines its layers (write buffers and tables) and
 * its partitions into one page. Each layer of each keyspace contributes a cursor, and a record is
 * decoded or copied only when the merge reaches its key. If several layers contain a key, the newest
 * one wins, and a removal marker in it hides the older records.
 *
 * Invariant: a page is shorter than requested only if no more records follow, even if many records
 * were removed.
 */
import { isBefore, type PartitionId, type RecordKey } from '../base/address.ts';
import type { KeyspaceId } from './keyspace-id.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type OutlineSource,
  type PartitionEntry,
  type StoreScan,
} from './partition-store.ts';
import { isRemoval } from './removal-marker.ts';

/** A cursor's reads may grow to this size even for a smaller page, to skip removed keys quickly. */
const SKIP_COUNT = 64;

/** The bounds of a page. If `to` is `null`, it has no upper bound. */
export interface ScanRange extends Pick<StoreScan, 'from' | 'order' | 'countMax'> {
  readonly to: RecordKey | null;
}

export type EntryContent = 'outline' | 'record';

/** Iterates over one layer of one keyspace from the start of a scan. It may pass the scan's end. */
export interface ScanCursor {
  readonly keyspaceId: KeyspaceId;
  /** The current key, or `undefined` at the end. */
  readonly key: RecordKey | undefined;
  /** Returns the entry or removal marker of the current key. */
  read(): OutlineEntry;
  /** @param neededCount The number of entries that the page still needs. */
  advance(neededCount: number): void;
}

/** @param keyspaceId A keyspace of the table of replicas, whose ID equals its partition. */
export function inPartition(
  keyspaceId: KeyspaceId,
  { key, record, complete }: OutlineEntry,
): PartitionEntry {
  return { partition: keyspaceId as PartitionId, key, record, complete };
}

/**
 * Merges cursors into the page of a scan.
 *
 * @param cursors If several cursors of a keyspace have the same key, the first one wins.
 */
export function mergeCursors<Entry>(
  cursors: readonly ScanCursor[],
  scan: ScanRange,
  toEntry: (keyspaceId: KeyspaceId, entry: OutlineEntry) => Entry,
): Entry[] {
  const queue = new CursorQueue(cursors, scan);
  const page: Entry[] = [];
  let lastKey: RecordKey | undefined;
  let lastKeyspaceId = -1;
  for (let index = queue.pop(); index !== undefined; index = queue.pop()) {
    const cursor = cursors[index]!;
    if (cursor.keyspaceId !== lastKeyspaceId || cursor.key !== lastKey) {
      lastKey = cursor.key;
      lastKeyspaceId = cursor.keyspaceId;
      const entry = cursor.read();
      if (entry.record === CORRUPT || !isRemoval(entry.record)) {
        if (page.push(toEntry(cursor.keyspaceId, entry)) === scan.countMax) break;
      }
    }
    cursor.advance(scan.countMax - page.length);
    queue.add(index);
  }
  return page;
}

/** A priority queue of the indexes of cursors, ordered by key, keyspace and index. */
class CursorQueue {
  private readonly cursors: readonly ScanCursor[];
  private readonly scan: ScanRange;
  /** The next cursor is at the end. */
  private readonly sorted: number[] = [];

  constructor(cursors: readonly ScanCursor[], scan: ScanRange) {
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
    const { key, keyspaceId } = cursors[index]!;
    if (key === undefined) return;
    if (scan.order === 'ascending' ? scan.to !== null && key >= scan.to : key < scan.from) return;
    let low = 0;
    for (let high = sorted.length; low < high; ) {
      const middle = (low + high) >>> 1;
      const other = cursors[sorted[middle]!]!;
      const isEarlier =
        key === other.key
          ? ((keyspaceId - other.keyspaceId) * (scan.order === 'ascending' ? 1 : -1) ||
              index - sorted[middle]!) < 0
          : isBefore(key, other.key!, scan.order);
      if (isEarlier) low = middle + 1;
      else high = middle;
    }
    for (let at = sorted.length; at > low; at--) sorted[at] = sorted[at - 1]!;
    sorted[low] = index;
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
  readAfter(keyspaceId: KeyspaceId, after: RecordKey, countMax: number): Row[];
  decode(keyspaceId: KeyspaceId, row: Row): OutlineEntry;
}

export class PagedCursor<Row extends { readonly key: RecordKey }> implements ScanCursor {
  readonly keyspaceId: KeyspaceId;
  key: RecordKey | undefined;
  private readonly layer: PagedLayer<Row>;
  private rows: Row[];
  private readCount: number;
  private index = 0;

  /** @param rows The first rows. If there are fewer than `readCount`, no more follow. */
  constructor(layer: PagedLayer<Row>, keyspaceId: KeyspaceId, rows: Row[], readCount: number) {
    this.keyspaceId = keyspaceId;
    this.key = rows[0]?.key;
    this.layer = layer;
    this.rows = rows;
    this.readCount = readCount;
  }

  read(): OutlineEntry {
    return this.layer.decode(this.keyspaceId, this.rows[this.index]!);
  }

  advance(neededCount: number): void {
    if (++this.index === this.rows.length && this.rows.length >= this.readCount) {
      this.readCount = Math.min(2 * this.readCount, Math.max(neededCount, SKIP_COUNT));
      this.rows = this.layer.readAfter(this.keyspaceId, this.key!, this.readCount);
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
    readAfter: (id, after, count) => source.entries(id as PartitionId, after, count, order, end),
    decode: (_, entry) => entry,
  };
  const readCount = firstReadCount(scan.countMax, partitions.length);
  const cursors = partitions.map((partition) => {
    const first = order === 'ascending' ? source.get(partition, from) : null;
    const rows = layer.readAfter(partition, start, readCount);
    return new PagedCursor(layer, partition, first === null ? rows : [first, ...rows], readCount);
  });
  return mergeCursors(cursors, scan, inPartition);
}

export function isEmptyScan({ from, to, countMax }: StoreScan): boolean {
  return from >= to || countMax === 0;
}
