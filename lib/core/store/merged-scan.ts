/**
 * The merge behind all scans of a store, which combines its layers (write buffers and tables) into one
 * page. Each layer contributes a cursor, and a record is decoded or copied only when the merge reaches
 * its key. If several layers contain a key, the newest one wins, and a removal marker in it hides the
 * older records.
 *
 * Invariant: a page is shorter than requested only if no more records follow, even if many records
 * were removed.
 */
import { isBefore, type KeyOrder, type PartitionId, type RecordKey } from '../base/address.ts';
import type { KeyspaceId } from './keyspace-id.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type PartitionEntry,
  type StoreScan,
} from './partition-store.ts';
import { isRemoval } from './removal-marker.ts';

/** The bounds of a page. If `to` is `null`, it has no upper bound. */
export interface ScanRange extends Pick<StoreScan, 'from' | 'order' | 'countMax'> {
  readonly to: RecordKey | null;
}

export type EntryContent = 'outline' | 'record';

/** Iterates over the range of a scan in one layer, ordered by key and then by keyspace. */
export interface ScanCursor {
  /** The keyspace of the current key. */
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
 * @param cursors If several cursors have the same key and keyspace, the first one wins.
 */
export function mergeCursors<Entry>(
  cursors: readonly ScanCursor[],
  scan: ScanRange,
  toEntry: (keyspaceId: KeyspaceId, entry: OutlineEntry) => Entry,
): Entry[] {
  const page: Entry[] = [];
  for (;;) {
    let first: ScanCursor | null = null;
    for (let index = 0; index < cursors.length; index++) {
      const cursor = cursors[index]!;
      if (cursor.key !== undefined && (first === null || precedes(cursor, first, scan.order)))
        first = cursor;
    }
    if (first === null) return page;
    const { key, keyspaceId } = first;
    const entry = first.read();
    const isLive = entry.record === CORRUPT || !isRemoval(entry.record);
    if (isLive && page.push(toEntry(keyspaceId, entry)) === scan.countMax) return page;
    for (let index = 0; index < cursors.length; index++) {
      const cursor = cursors[index]!;
      if (cursor.keyspaceId === keyspaceId && cursor.key === key)
        cursor.advance(scan.countMax - page.length);
    }
  }
}

function precedes(a: ScanCursor, b: ScanCursor, order: KeyOrder): boolean {
  if (a.key !== b.key) return isBefore(a.key!, b.key!, order);
  return order === 'ascending' ? a.keyspaceId < b.keyspaceId : a.keyspaceId > b.keyspaceId;
}

export function isEmptyScan({ partitions, from, to, countMax }: StoreScan): boolean {
  return from >= to || countMax === 0 || partitions.length === 0;
}
