/** The layers of a store whose keys are all in memory, and the cursor with which a scan reads one. */
import type { PartitionId, RecordKey } from '../base/address.ts';
import {
  type KeyspaceId,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
  type SpaceName,
} from './keyspace-id.ts';
import type { EntryContent, ScanCursor, ScanRange } from './merged-scan.ts';
import type { OutlineEntry } from './partition-store.ts';
import { REMOVAL } from './removal-marker.ts';
import { type SortedIndex, sectionOf } from './sorted-index.ts';

/**
 * After skipping this many keys of other partitions, a cursor presents one of them as a removal
 * marker. The merge discards it, and advances the cursor again only if the page reaches that key.
 */
const SKIP_COUNT_MAX = 256;

/** Records with a sorted index. They may include removal markers. */
export interface SortedLayer {
  readonly sorted: SortedIndex;
  /** Reads an entry of {@link sorted}, whose key is given. */
  readEntry(entry: number, key: RecordKey, content: EntryContent): OutlineEntry;
}

export interface BufferLayer extends SortedLayer {
  /** Returns the first partition after `after` for which the layer has entries in a table. */
  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null;
}

/**
 * Opens one cursor on each layer that has keys in a range, in the order of the layers. The layers must
 * not change while the cursors are in use.
 *
 * @param keyspaceIds Partitions of the `records` table, or a single keyspace of another table.
 */
export function bufferCursors(
  layers: readonly SortedLayer[],
  keyspaceIds: readonly KeyspaceId[],
  range: ScanRange,
  content: EntryContent,
): ScanCursor[] {
  const cursors: ScanCursor[] = [];
  if (keyspaceIds.length === 0) return cursors;
  const section = sectionOf(keyspaceIds[0]!);
  const nextSection = Math.max(section + 1, PARTITION_COUNT_MAX) as KeyspaceId;
  let wanted: Int32Array | undefined;
  for (const layer of layers) {
    const start = layer.sorted.seek(section, range.from);
    const end =
      range.to === null
        ? layer.sorted.seek(nextSection, '' as RecordKey)
        : layer.sorted.seek(section, range.to);
    if (start >= end) continue;
    wanted ??= bitmapOf(keyspaceIds);
    const isAscending = range.order === 'ascending';
    cursors.push(new BufferCursor(layer, { start, end, wanted, isAscending, content }));
  }
  return cursors;
}

function bitmapOf(keyspaceIds: readonly KeyspaceId[]): Int32Array {
  let last = 0;
  for (const id of keyspaceIds) last = Math.max(last, partitionOfKeyspace(id));
  const bitmap = new Int32Array((last >> 5) + 1);
  for (const id of keyspaceIds) bitmap[partitionOfKeyspace(id) >> 5]! |= 1 << (id & 31);
  return bitmap;
}

interface BufferScan {
  /** The first position that has not been visited yet. */
  start: number;
  /** The end of the positions that have not been visited yet. */
  end: number;
  /** A bitmap of the partitions to read. */
  readonly wanted: Int32Array;
  readonly isAscending: boolean;
  readonly content: EntryContent;
}

class BufferCursor implements ScanCursor {
  keyspaceId = 0 as KeyspaceId;
  key: RecordKey | undefined;
  private readonly layer: SortedLayer;
  private readonly scan: BufferScan;
  private entry = 0;

  constructor(layer: SortedLayer, scan: BufferScan) {
    this.layer = layer;
    this.scan = scan;
    this.advance();
  }

  private get isWanted(): boolean {
    const { wanted } = this.scan;
    const word = partitionOfKeyspace(this.keyspaceId) >> 5;
    return word < wanted.length && (wanted[word]! & (1 << (this.keyspaceId & 31))) !== 0;
  }

  read(): OutlineEntry {
    if (!this.isWanted) return { key: this.key!, record: REMOVAL };
    return this.layer.readEntry(this.entry, this.key!, this.scan.content);
  }

  advance(): void {
    const { scan } = this;
    const { sorted } = this.layer;
    for (let skipCount = 0; scan.start < scan.end; skipCount++) {
      const position = scan.isAscending ? scan.start : sorted.previous(scan.end);
      if (scan.isAscending) scan.start = sorted.next(position);
      else scan.end = position;
      this.entry = sorted.entryAt(position);
      this.keyspaceId = sorted.source.keyspaceAt(this.entry);
      if (!this.isWanted && skipCount < SKIP_COUNT_MAX) continue;
      this.key = sorted.source.keyAt(this.entry);
      return;
    }
    this.key = undefined;
  }
}
