/** Lists a single keyspace of a layered store, with the merge of `merged-scan.ts`. */

import { keyAfter, type PartitionId, type RecordKey } from '../base/address.ts';
import { type BufferLayer, bufferCursors } from './buffer-layer.ts';
import { type KeyspaceId, keyspaceIdOf, type SpaceName } from './keyspace-id.ts';
import type { PageBounds } from './keyspace-store.ts';
import { type EntryContent, mergeCursors, type ScanCursor, type ScanRange } from './merged-scan.ts';
import type { OutlineEntry } from './partition-store.ts';

/** The flushed records of a store. Its cursors always return outlines. */
interface TableLayer extends Pick<BufferLayer, 'nextPartition'> {
  openCursor(keyspaceIds: readonly KeyspaceId[], range: ScanRange): ScanCursor;
}

export interface StoreLayers {
  /** The unflushed records, newest buffer first. */
  readonly buffers: readonly BufferLayer[];
  readonly tables?: TableLayer;
}

const FIRST_KEY = '' as RecordKey;

/**
 * Lists the live records of a keyspace, with the same paging as `RecordSpace.entries`.
 *
 * @param content What to read of a buffered record.
 */
export function listKeyspace(
  { buffers, tables }: StoreLayers,
  keyspaceId: KeyspaceId,
  page: PageBounds,
  content: EntryContent,
): OutlineEntry[] {
  const range = rangeOf(...page);
  if (range.countMax === 0) return [];
  const cursors = bufferCursors(buffers, [keyspaceId], range, content);
  if (tables !== undefined) cursors.push(tables.openCursor([keyspaceId], range));
  return mergeCursors(cursors, range, (_, entry) => entry);
}

function rangeOf(...[after, countMax, order = 'ascending', through = null]: PageBounds): ScanRange {
  if (order === 'descending') return { from: through ?? FIRST_KEY, to: after, order, countMax };
  const from = after === null ? FIRST_KEY : keyAfter(after);
  return { from, to: through === null ? null : keyAfter(through), order, countMax };
}

/** Returns the first partition after `after` that has a record which has not been removed. */
export function nextLivePartition(
  layers: StoreLayers,
  space: SpaceName,
  after: PartitionId | null,
): PartitionId | null {
  for (let partition = after; ; ) {
    const flushed = layers.tables?.nextPartition(space, partition) ?? null;
    const buffered = layers.buffers
      .map((layer) => layer.nextPartition(space, partition))
      .filter((next) => next !== null);
    // Only a partition with buffered changes can have removal markers.
    if (buffered.every((next) => flushed !== null && flushed < next)) return flushed;
    partition = Math.min(...buffered) as PartitionId;
    const keyspaceId = keyspaceIdOf(space, partition);
    if (listKeyspace(layers, keyspaceId, [null, 1], 'record').length > 0) return partition;
  }
}
