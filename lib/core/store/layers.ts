/**
 * Merged scans over a layered store, such as write buffers on top of a table. If
 * several layers contain a key, the newest one wins, and a removal marker in it hides the older
 * records.
 *
 * Invariant: a page is shorter than requested only if no more records follow, even if many records
 * were removed.
 */
import { isBefore, type KeyOrder, type PartitionId, type RecordKey } from '../base/address.ts';
import { type KeyspaceId, keyspaceIdOf, type SpaceName } from './keyspace-id.ts';
import { CORRUPT, type StoreEntry } from './partition-store.ts';

/**
 * The marker for a removed record in a write buffer or the write-ahead log. Real records are never
 * empty.
 */
export const REMOVAL: Uint8Array = new Uint8Array(0);

/** While a scan skips removed records, it doubles its page size up to this many entries. */
const PAGE_COUNT_MAX = 64;

export function isRemoval(record: Uint8Array): boolean {
  return record.length === 0;
}

/** One layer of a store. Its entries include removal markers. */
export interface Layer {
  /** Lists this layer's entries of one keyspace, with the same paging as `RecordSpace.entries`. */
  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
    through?: RecordKey | null,
  ): StoreEntry[];

  /**
   * Returns the first partition after `after` for which this layer has entries in the given table.
   */
  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null;
}

/**
 * Lists the live records of a keyspace across all layers, with the same paging as
 * `RecordSpace.entries`.
 *
 * @param layers The layers, newest first.
 */
export function layeredEntries(
  layers: readonly Layer[],
  keyspaceId: KeyspaceId,
  after: RecordKey | null,
  countMax: number,
  order: KeyOrder = 'ascending',
  through: RecordKey | null = null,
): StoreEntry[] {
  const found: StoreEntry[] = [];
  let last = after;
  // Removal markers often occur in long runs, so the page size doubles to skip them quickly.
  for (let pageCount = countMax; found.length < countMax; ) {
    const page = mergedPage(layers, keyspaceId, last, pageCount, order, through);
    for (const entry of page) {
      if (entry.record !== CORRUPT && isRemoval(entry.record)) continue;
      if (found.push(entry) === countMax) return found;
    }
    if (page.length < pageCount) break;
    last = page.at(-1)!.key;
    pageCount = Math.max(pageCount, Math.min(PAGE_COUNT_MAX, 2 * pageCount));
  }
  return found;
}

/**
 * Returns the first partition after `after` that has a live record in any layer.
 *
 * @param layers The layers, newest first.
 */
export function layeredNextPartition(
  layers: readonly Layer[],
  space: SpaceName,
  after: PartitionId | null,
): PartitionId | null {
  for (let partition = after; ; ) {
    partition = firstOf(layers, space, partition);
    if (partition === null) return null;
    // The partition is skipped if all of its entries are removal markers.
    if (layeredEntries(layers, keyspaceIdOf(space, partition), null, 1).length > 0)
      return partition;
  }
}

function firstOf(
  layers: readonly Layer[],
  space: SpaceName,
  after: PartitionId | null,
): PartitionId | null {
  let first: PartitionId | null = null;
  for (const layer of layers) {
    const next = layer.nextPartition(space, after);
    if (next !== null && (first === null || next < first)) first = next;
  }
  return first;
}

/**
 * Merges the first `countMax` entries of all layers, including removal markers.
 *
 * @param layers The layers, newest first.
 */
export function mergedPage(
  layers: readonly Layer[],
  keyspaceId: KeyspaceId,
  after: RecordKey | null,
  countMax: number,
  order: KeyOrder,
  through: RecordKey | null = null,
): StoreEntry[] {
  if (countMax === 0) return [];
  // Each layer of the store usually supplies only some of a page's entries. It is therefore first
  // asked for an equal share of those that the layers above it left open, and later for more.
  const readers: LayerReader[] = [];
  let openCount = countMax;
  for (const [index, layer] of layers.entries()) {
    const share = Math.max(1, Math.ceil(openCount / (layers.length - index)));
    const reader = new LayerReader(
      (last, count) => layer.entries(keyspaceId, last, count, order, through),
      after,
      share,
    );
    openCount -= reader.fetchedCount;
    if (reader.entry !== undefined) readers.push(reader);
  }
  if (readers.length === 1) return readers[0]!.takeFirst(countMax);
  const merged: StoreEntry[] = [];
  while (merged.length < countMax) {
    let next: StoreEntry | null = null;
    for (const { entry } of readers) {
      if (entry === undefined) continue;
      if (next === null || isBefore(entry.key, next.key, order)) next = entry;
    }
    if (next === null) break;
    merged.push(next);
    for (const reader of readers) {
      if (reader.entry?.key === next.key) reader.advance(countMax - merged.length);
    }
  }
  return merged;
}

/** A cursor over one layer's entries, which fetches them in pages. */
class LayerReader {
  /** The current entry, or `undefined` at the end of the layer. */
  entry: StoreEntry | undefined;
  private readonly readPage: (after: RecordKey | null, countMax: number) => StoreEntry[];
  private page: StoreEntry[];
  private position = 0;
  private isLastPage: boolean;

  constructor(readPage: LayerReader['readPage'], after: RecordKey | null, countMax: number) {
    this.readPage = readPage;
    this.page = this.readPage(after, countMax);
    this.isLastPage = this.page.length < countMax;
    this.entry = this.page[0];
  }

  /** The number of entries in the page that was fetched last. */
  get fetchedCount(): number {
    return this.page.length;
  }

  /** Returns the layer's first `countMax` entries at once. The cursor must not have moved. */
  takeFirst(countMax: number): StoreEntry[] {
    const { page } = this;
    if (this.isLastPage || page.length === countMax) return page;
    return page.concat(this.readPage(page.at(-1)!.key, countMax - page.length));
  }

  /**
   * Moves to the next entry. @param countMax The number of entries that the caller may still need.
   */
  advance(countMax: number): void {
    this.entry = this.page[++this.position];
    if (this.entry !== undefined || this.isLastPage || countMax === 0) return;
    this.page = this.readPage(this.page.at(-1)!.key, countMax);
    this.isLastPage = this.page.length < countMax;
    this.position = 0;
    this.entry = this.page[0];
  }
}
