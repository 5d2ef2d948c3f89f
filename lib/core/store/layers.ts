/**
 * Reads a store that consists of layers, such as buffers over a table. If several layers have a
 * key, the newest one counts. A removal in it hides the older records.
 *
 * Invariant: a page is shorter than asked for only if no records follow, even where many were
 * removed.
 */
import { isBefore, type KeyOrder, type PartitionId, type RecordKey } from '../base/address.ts';
import { type KeyspaceId, keyspaceIdOf, type SpaceName } from './keyspace-id.ts';
import { CORRUPT, type StoreEntry } from './partition-store.ts';

/** Stands for a removed record in a buffer or a journal. Real records are never empty. */
export const REMOVAL: Uint8Array = new Uint8Array(0);

/** The largest page that is read to get past removed records. */
const PAGE_COUNT_MAX = 64;

export function isRemoval(record: Uint8Array): boolean {
  return record.length === 0;
}

/** One layer. Its entries include removals. */
export interface Layer {
  /** Like `RecordSpace.entries`. */
  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
  ): StoreEntry[];

  /** Like `RecordSpace.nextPartition`, for one table. */
  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null;
}

/** `RecordSpace.entries` over layers. @param layers The newest first. */
export function layeredEntries(
  layers: readonly Layer[],
  keyspaceId: KeyspaceId,
  after: RecordKey | null,
  countMax: number,
  order: KeyOrder = 'ascending',
): StoreEntry[] {
  const found: StoreEntry[] = [];
  let last = after;
  // Removed records often come in long runs. Growing pages get past them quickly.
  for (let pageCount = countMax; found.length < countMax; ) {
    const page = mergedPage(layers, keyspaceId, last, pageCount, order);
    found.push(...page.filter(({ record }) => record === CORRUPT || !isRemoval(record)));
    if (page.length < pageCount) break;
    last = page.at(-1)!.key;
    pageCount = Math.max(pageCount, Math.min(PAGE_COUNT_MAX, 2 * pageCount));
  }
  return found.slice(0, countMax);
}

/** `RecordSpace.nextPartition` over layers. @param layers The newest first. */
export function layeredNextPartition(
  layers: readonly Layer[],
  space: SpaceName,
  after: PartitionId | null,
): PartitionId | null {
  for (let partition = after; ; ) {
    partition = firstOf(layers, space, partition);
    if (partition === null) return null;
    // All entries of the partition may be removals.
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

/** Merges the first entries of all layers, removals included. @param layers The newest first. */
export function mergedPage(
  layers: readonly Layer[],
  keyspaceId: KeyspaceId,
  after: RecordKey | null,
  countMax: number,
  order: KeyOrder,
): StoreEntry[] {
  // Each layer has only a part of the page. Those that have more of it are asked again.
  const firstCount = Math.ceil(countMax / layers.length);
  const readers = layers.map(
    (layer) => new LayerReader(layer, keyspaceId, after, firstCount, order),
  );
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

/** Reads the entries of a layer in pages. */
class LayerReader {
  /** The present entry; `undefined` at the end. */
  entry: StoreEntry | undefined;
  private readonly readPage: (after: RecordKey | null, countMax: number) => StoreEntry[];
  private page: readonly StoreEntry[];
  private position = 0;
  private isLastPage: boolean;

  constructor(
    layer: Layer,
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder,
  ) {
    this.readPage = (last, count) => layer.entries(keyspaceId, last, count, order);
    this.page = this.readPage(after, countMax);
    this.isLastPage = this.page.length < countMax;
    this.entry = this.page[0];
  }

  /** @param countMax Entries that may still be needed. */
  advance(countMax: number): void {
    this.entry = this.page[++this.position];
    if (this.entry !== undefined || this.isLastPage || countMax === 0) return;
    this.page = this.readPage(this.page.at(-1)!.key, countMax);
    this.isLastPage = this.page.length < countMax;
    this.position = 0;
    this.entry = this.page[0];
  }
}
