/**
 * Merges the entries of a query's alternatives in the order of their positions (see `entry-ranges.ts`).
 * It reads each alternative through a cursor of the row cache for as long as it can, and then in pages.
 *
 * Invariant: an entry is returned only when the next entry of every other alternative is known. Entries with
 * the same position belong to one item with an array field, and are returned as one entry with twins.
 */
import { rangeAfter } from '../../../client/scans/page.ts';
import type { KeyOrder, RecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { runInWindow } from '../../../core/base/sliding-window.ts';
import type { EntryRange, SelectedEntries } from '../format/key-ranges.ts';
import type { CacheCursor, CachedEntries } from '../store/host-access.ts';
import type { ListedEntry, ListedKey } from '../store/listing.ts';

/** The reads of a merge that is not served from the cache alone. */
export interface EntryStore {
  /** Returns the cache if it may be read now, and otherwise `null`. */
  cache(): CachedEntries | null;
  /** Reports a batch that has used the cache. Returns a promise if other work must run first. */
  onHit(entryCount: number): Promise<void> | null;
  list(range: EntryRange, limit: number): Batches<ListedKey>;
}

/** The progress in one alternative. */
interface Source {
  readonly start: string;
  /** The ranges that have not been read to their end. The last of them is read first. */
  readonly ranges: EntryRange[];
  /** It is `undefined` until it is needed, and `null` if the cache lacks the next entry. */
  cursor: CacheCursor | null | undefined;
  /** The rest of the last page, with the next entry at the end. */
  page: ListedKey[];
  /** The last entry that was taken from the cursor or a page. */
  head: ListedKey | null;
  position: string;
}

const PARALLEL_COUNT = 16;
const BATCH_COUNT_MAX = 256;
/** The pages of all alternatives together hold about this many entries. */
const BUFFERED_COUNT_MAX = 32_768;
const PAGE_LENGTH_MAX = 1024;
/** A page that fills the cache is at least this long, so that it also serves the query's next results. */
const CACHED_PAGE_LENGTH_MIN = 64;

export class EntryMerge {
  private readonly order: KeyOrder;
  private readonly sourceCount: number;
  /** A binary heap of the sources whose head has not been returned. */
  private readonly heap: Source[] = [];
  /** The sources whose next entry must be read before the merge can continue. */
  private readonly waiting: Source[];

  /** @param after The position after which the merge starts, or `null`. */
  constructor(selected: readonly SelectedEntries[], order: KeyOrder, after: string | null) {
    this.order = order;
    this.sourceCount = selected.length;
    this.waiting = selected.map(({ start, ranges: all }) => {
      const ranges = order === 'ascending' ? all.toReversed() : [...all];
      const source = { start, ranges, cursor: undefined, page: [], head: null, position: '' };
      if (after !== null) this.skipTo(source, start + after);
      return source;
    });
  }

  /** Returns up to `count` entries without a request. If it returns fewer, {@link hasEnded} tells why. */
  take(count: number, cache: CachedEntries | null): ListedEntry[] {
    const { heap, waiting } = this;
    const entries: ListedEntry[] = [];
    while (entries.length < count) {
      let blockedCount = 0;
      for (const source of waiting)
        if (!this.advance(source, cache)) waiting[blockedCount++] = source;
      waiting.length = blockedCount;
      if (blockedCount > 0 || heap.length === 0) break;
      const first = this.pop();
      waiting.push(first);
      while (heap[0]?.position === first.position) waiting.push(this.pop());
      if (waiting.length === 1) entries.push(first.head!);
      else entries.push({ ...first.head!, twins: waiting.slice(1).map(({ head }) => head!) });
    }
    return entries;
  }

  get hasEnded(): boolean {
    return this.waiting.length === 0 && this.heap.length === 0;
  }

  /** Yields the next `limit` entries, or all that remain. */
  async *list(limit: number, store: EntryStore): Batches<ListedEntry> {
    for (let leftCount = limit; leftCount > 0 && !this.hasEnded; ) {
      const cache = store.cache();
      const count = Math.min(leftCount, BATCH_COUNT_MAX);
      const entries = this.take(count, cache);
      leftCount -= entries.length;
      if (entries.length > 0) {
        if (cache !== null) await store.onHit(entries.length);
        yield entries;
      }
      if (entries.length === count || this.hasEnded) continue;
      const wantedCount = Math.max(leftCount, cache === null ? 1 : CACHED_PAGE_LENGTH_MIN);
      const fittingCount = Math.ceil(BUFFERED_COUNT_MAX / this.sourceCount);
      const length = Math.min(wantedCount, fittingCount, PAGE_LENGTH_MAX);
      await runInWindow(this.waiting, { countMax: PARALLEL_COUNT }, (source) =>
        this.readPage(source, length, store),
      );
    }
  }

  private async readPage(source: Source, length: number, store: EntryStore): Promise<void> {
    if (source.head !== null) this.skipTo(source, source.head.key);
    const page: ListedKey[] = [];
    const range = source.ranges.at(-1);
    if (range === undefined) return;
    for await (const batch of store.list(range, length))
      for (const entry of batch) page.push(entry);
    if (page.length < length) source.ranges.pop();
    source.page = page.reverse();
    source.cursor = null;
  }

  /** Removes the keys up to and including `last` from the ranges of a source. */
  private skipTo({ ranges }: Source, last: string): void {
    const { order } = this;
    while (ranges.length > 0) {
      const range = ranges.pop()!;
      const { from, to } = rangeAfter({ ...range, order }, '', last as RecordKey);
      if (from >= to) continue;
      ranges.push({ partition: range.partition, from, to });
      return;
    }
  }

  /** Adds the next entry of a source to the heap, if it has one. Returns false if that needs a page. */
  private advance(source: Source, cache: CachedEntries | null): boolean {
    const { ranges } = source;
    let entry: ListedKey | null = source.page.pop() ?? null;
    while (entry === null) {
      if (ranges.length === 0) return true;
      if (cache === null || source.cursor === null) return false;
      const { from, to } = ranges.at(-1)!;
      source.cursor ??= cache.rows.openCursor({ from, to, order: this.order, keysOnly: true });
      entry = source.cursor.next(cache.time);
      if (cache.skips !== undefined) {
        const key = entry?.key ?? source.cursor.unknown?.recordKey;
        if (key !== undefined && cache.skips(key)) {
          entry = null;
          continue;
        }
      }
      if (entry !== null) break;
      const isComplete = source.cursor.isComplete && source.cursor.unknown === null;
      source.cursor = isComplete ? undefined : null;
      if (isComplete) ranges.pop();
    }
    source.head = entry;
    source.position = entry.key.slice(source.start.length);
    this.push(source);
    return true;
  }

  // --------------------------------------------------------------------------------------- Heap

  private precedes(one: Source, other: Source): boolean {
    return this.order === 'ascending'
      ? one.position < other.position
      : one.position > other.position;
  }

  private push(source: Source): void {
    const { heap } = this;
    let at = heap.length;
    for (; at > 0 && this.precedes(source, heap[(at - 1) >> 1]!); at = (at - 1) >> 1)
      heap[at] = heap[(at - 1) >> 1]!;
    heap[at] = source;
  }

  private pop(): Source {
    const { heap } = this;
    const first = heap[0]!;
    const moved = heap.pop()!;
    if (heap.length === 0) return first;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && this.precedes(heap[child + 1]!, heap[child]!)) child++;
      if (!this.precedes(heap[child]!, moved)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = moved;
    return first;
  }
}
