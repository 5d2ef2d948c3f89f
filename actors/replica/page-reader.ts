/**
 * Reads a page of a partition's records for a scan, and merges the pages of several nodes.
 *
 * Invariants:
 * 1. A page contains every key that its node stores, from the page's start up to `through`. A
 *    merged page ends at the earliest `through` of its inputs. Beyond that key, one node may have a
 *    record that is missing or outdated on another.
 * 2. Every page makes progress or is the last one, regardless of the size of the records and the
 *    number of deleted keys.
 * 3. A node's page includes tombstones, because another node may still have the deleted value. Only
 *    tombstones before `begin` are omitted. If another node has a value there, the scan is repeated
 *    from that key without omissions (see {@link PageReader.firstOmitted}).
 * 4. The size of a page is limited, and so are the values that are read for it. Only a page of
 *    `values` reads more than outlines.
 * 5. A page does not depend on the node's clock. As in a get, the client decides what has expired.
 */
import { isBefore, type KeyOrder, keyAfter, type RecordKey } from '../../lib/core/base/address.ts';
import { hasNoValue } from '../../lib/core/clock/item-tag.ts';
import { isSameWrite } from '../../lib/core/clock/sibling-cursor.ts';
import { mergeRecords, withoutValues } from '../../lib/core/clock/version-set.ts';
import { emptyPage, type PageRequest, type RecordPage } from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import {
  deferredRecord,
  isDeferred,
  mergeDeferred,
} from '../../lib/core/store/deferred-records.ts';
import { sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type OutlineSource,
  type PartitionStore,
  type StoredRecord,
} from '../../lib/core/store/partition-store.ts';
import { type DeletedRanges, KEPT_COUNT, positionAfter } from './deleted-ranges.ts';
import type { HintTable } from './hint-table.ts';
import { PageDigests } from './page-digests.ts';
import { beginningAt, PageSource, startOf } from './page-source.ts';

/**
 * The maximum number of bytes to read for one page. The record that reaches the limit is still
 * included.
 */
const READ_BYTES_MAX = 1024 * 1024;

/** The size of the pages in which a scan reads the store. Most scans need only one of them. */
const STORE_PAGE = { bytes: 64 * 1024, countMax: 128 };

/** The page that one replica node contributes to a scan. */
export interface OwnerPage {
  /**
   * The page's start if leading tombstones were skipped, or else `null`. See
   * {@link ReplicaScanReply}.
   */
  readonly begin: RecordKey | null;
  readonly page: RecordPage;
}

interface PageReaderOptions {
  readonly store: Pick<PartitionStore, 'get' | 'entries' | 'outlines'>;
  readonly hints: HintTable;
  readonly deletedRanges: DeletedRanges;
}

/** Reads pages of everything that a node stores, including its hints. */
export class PageReader {
  readonly digests: PageDigests;
  private readonly options: PageReaderOptions;
  private readonly records: PageSource;
  private readonly outlines: PageSource;
  private readonly hinted: PageSource;

  constructor(options: PageReaderOptions) {
    const { store, hints, deletedRanges } = options;
    this.options = options;
    this.digests = new PageDigests({ outlines: store.outlines, hints, deletedRanges });
    const records: OutlineSource = {
      get: (partition, key) => entryOf(key, store.get(partition, key)),
      entries: (...page) => store.entries(...page),
    };
    this.records = new PageSource(records, STORE_PAGE);
    this.outlines = new PageSource(store.outlines, STORE_PAGE);
    const entries: OutlineSource['entries'] = (partition, after, countMax, order) =>
      hints
        .entries(partition, after, countMax, order)
        .map(({ key, hint }) => ({ key, record: hint === CORRUPT ? hint : hint.record }));
    this.hinted = new PageSource({
      get: (partition, key) => entryOf(key, hints.read(partition, key)),
      entries,
    });
  }

  private readOwn(wanted: PageRequest, keptCount = 0): RecordPage {
    return readPage(wanted.content === 'values' ? this.records : this.outlines, wanted, keptCount);
  }

  /**
   * Reads this node's records of the listed keys, until it has read `bytesMax`. A record that is
   * missing, corrupt or too large is `null`.
   */
  readListed({ listed, bytesMax }: PageRequest): RecordPage {
    const keys: RecordKey[] = [];
    const records: (Uint8Array | null)[] = [];
    let readBytes = 0;
    for (const { partition, key } of listed) {
      const record = this.options.store.get(partition, key);
      const isIntact = record !== null && record !== CORRUPT;
      keys.push(key);
      records.push(isIntact && record.length <= bytesMax ? record : null);
      readBytes += key.length + (isIntact ? record.length : 0);
      if (readBytes >= bytesMax) break;
    }
    return { through: null, keys, records };
  }

  /**
   * Reads this node's page for a scan.
   * @param passesDeleted True if the page may omit leading tombstones.
   */
  read(context: Context, wanted: PageRequest, passesDeleted: boolean): OwnerPage {
    // A hint may contain a value for a key that is deleted locally, so no tombstones can be
    // skipped.
    if (this.options.hints.hasAny(wanted.partition)) {
      const pages = [this.readOwn(wanted), readPage(this.hinted, wanted)];
      return { begin: null, page: mergePages(pages, wanted.order) };
    }
    if (!passesDeleted) return { begin: null, page: this.readOwn(wanted) };
    return this.readSkippingDeleted(context, wanted);
  }

  /**
   * Reads a page that starts shortly before the first value, and records the deleted range before
   * it.
   */
  private readSkippingDeleted(context: Context, wanted: PageRequest): OwnerPage {
    const { deletedRanges } = this.options;
    const { partition, order } = wanted;
    const keptCount = context.probe.buggify('scan: leave out all deleted keys') ? 0 : KEPT_COUNT;
    const start = startOf(wanted);
    let begin = deletedRanges.skip(partition, start, order);
    let page = this.readOwn(beginningAt(wanted, begin), keptCount);
    let deletedCount = countLeadingDeleted(page);
    // Ranges that start at arbitrary keys would fill the index with gaps that contain no tombstone.
    const startsWithValue = begin === start && deletedCount === 0 && page.keys.length > 0;
    if (startsWithValue && wanted.content === 'inline-values') return { begin: null, page };
    let skippedCount = 0;
    if (deletedCount === page.keys.length && page.through !== null) {
      // The page contains only tombstones, so it is read again from where they end.
      const skipped = deletedRanges.readPastDeleted(beginningAt(wanted, begin), keptCount);
      begin = skipped.position;
      skippedCount = skipped.count;
      page = this.readOwn(beginningAt(wanted, begin), keptCount);
      deletedCount = countLeadingDeleted(page);
    } else if (deletedCount > keptCount) {
      skippedCount = deletedCount - keptCount;
      begin = positionAfter(page.keys[skippedCount - 1]!, order);
      page = withoutFirst(page, skippedCount);
    }
    this.remember(wanted, page, begin, skippedCount);
    return { begin: begin === start ? null : begin, page };
  }

  /** Records that the range before a page's first key contains no value. */
  private remember(
    { partition, from, to, order }: PageRequest,
    { keys, through }: RecordPage,
    begin: RecordKey,
    skippedCount: number,
  ): void {
    const { deletedRanges } = this.options;
    const first = keys[0];
    if (first === undefined && through === null)
      deletedRanges.add(partition, from, to, skippedCount);
    else if (order === 'ascending')
      deletedRanges.add(partition, from, first ?? begin, skippedCount);
    else
      deletedRanges.add(partition, first === undefined ? begin : keyAfter(first), to, skippedCount);
  }

  /**
   * Finds a conflict between pages: one replica node skipped a key as deleted, but another returned
   * a value for it. The value may be older or newer than the delete. Returns the first such key, or
   * `null` if there is none.
   */
  firstOmitted(pages: readonly OwnerPage[], order: KeyOrder): RecordKey | null {
    const begins = pages.map(({ begin }) => begin).filter((begin) => begin !== null);
    if (begins.length === 0) return null;
    let first: RecordKey | null = null;
    for (const { page } of pages) {
      const key = page.keys[countLeadingDeleted(page)];
      if (key === undefined || !begins.some((begin) => isOmitted(key, begin, order))) continue;
      if (first === null || isBefore(key, first, order)) first = key;
    }
    return first;
  }
}

/**
 * Reads one page from a source.
 * @param keptCount The number of leading tombstones that do not count toward the page's limit.
 */
function readPage(source: PageSource, wanted: PageRequest, keptCount = 0): RecordPage {
  const { order, countMax, bytesMax } = wanted;
  const keys: RecordKey[] = [];
  const records: (Uint8Array | null)[] = [];
  let readBytes = 0;
  let sentBytes = 0;
  let deletedCount = 0;
  let hasRoom = true;
  const visit = (entry: OutlineEntry) => {
    const { key, record } = entry;
    const sent = recordToSend(entry, wanted);
    const isLeading = deletedCount === keys.length && deletedCount < keptCount;
    if (isLeading && isDeleted(key, sent)) deletedCount++;
    keys.push(key);
    records.push(sent);
    sentBytes += key.length + (sent?.length ?? 0);
    readBytes += record === CORRUPT ? 0 : record.length;
    const isFull = keys.length - deletedCount >= countMax;
    hasRoom = !isFull && sentBytes < bytesMax && readBytes < READ_BYTES_MAX;
    return hasRoom;
  };
  // Most pages have no leading tombstones, so the records that make up for them are read separately.
  let through = source.walk(wanted, countMax, visit);
  if (through !== null && hasRoom) {
    through = source.walk(beginningAt(wanted, positionAfter(through, order)), keptCount, visit);
  }
  return { through, keys, records };
}

/** Returns as much of a record as the scan asks for, or `null` if it is corrupt or too large. */
function recordToSend(entry: OutlineEntry, { content, bytesMax }: PageRequest): Uint8Array | null {
  const { key, record, complete } = entry;
  if (record === CORRUPT) return null;
  if (content === 'keys' || content === 'count') {
    // A map stores a delete as a tagged value, so that value is sent even in a keys-only page. The
    // receiver could not recognize the delete otherwise.
    const sent = hasNoValue(key, record, 0) ? record : withoutValues(record);
    return sent.length <= bytesMax ? sent : null;
  }
  if (sizeOfEntry(entry) > bytesMax) return null;
  // The outline of a delete is its complete record.
  return complete === undefined || hasNoValue(key, record, 0) ? record : deferredRecord(complete);
}

function entryOf(key: RecordKey, record: StoredRecord): OutlineEntry | null {
  return record === null ? null : { key, record };
}

/** True if a page's record shows that its key is deleted. */
function isDeleted(key: RecordKey, record: Uint8Array | null): boolean {
  return record !== null && !isDeferred(record) && hasNoValue(key, record, 0);
}

function withoutFirst({ through, keys, records }: RecordPage, count: number): RecordPage {
  return { through, keys: keys.slice(count), records: records.slice(count) };
}

/** Returns the number of records without a value at the start of a page. */
function countLeadingDeleted({ keys, records }: RecordPage): number {
  const count = records.findIndex((record, index) => !isDeleted(keys[index]!, record));
  return count < 0 ? records.length : count;
}

/** True if a key comes before the start of a page that begins at `begin`. */
function isOmitted(key: RecordKey, begin: RecordKey, order: KeyOrder): boolean {
  return order === 'ascending' ? key < begin : key >= begin;
}

/**
 * Merges the pages of several nodes, up to the last key that all of them cover.
 * @param order The key order of each page.
 */
export function mergePages(pages: readonly RecordPage[], order: KeyOrder): RecordPage {
  const through = nearestEnd(pages, order);
  const [first = emptyPage, ...others] = pages;
  return others.reduce((merged, page) => mergeTwoPages(merged, page, through, order), first);
}

/** Merges two sorted pages in one pass, up to the key `through`. */
function mergeTwoPages(
  a: RecordPage,
  b: RecordPage,
  through: RecordKey | null,
  order: KeyOrder,
): RecordPage {
  const keys: RecordKey[] = [];
  const records: (Uint8Array | null)[] = [];
  let indexA = 0;
  let indexB = 0;
  while (indexA < a.keys.length || indexB < b.keys.length) {
    const keyA = indexA < a.keys.length ? a.keys[indexA]! : null;
    const keyB = indexB < b.keys.length ? b.keys[indexB]! : null;
    const isInBoth = keyA === keyB;
    const isInA = isInBoth || keyB === null || (keyA !== null && isBefore(keyA, keyB, order));
    const key = isInA ? keyA! : keyB;
    if (through !== null && isBefore(through, key, order)) break;
    keys.push(key);
    if (isInBoth) records.push(mergeTwo(key, a.records[indexA++]!, b.records[indexB++]!));
    else records.push(isInA ? a.records[indexA++]! : b.records[indexB++]!);
  }
  return { through, keys, records };
}

function nearestEnd(pages: readonly RecordPage[], order: KeyOrder): RecordKey | null {
  let nearest: RecordKey | null = null;
  for (const { through } of pages) {
    if (through === null) continue;
    if (nearest === null || isBefore(through, nearest, order)) nearest = through;
  }
  return nearest;
}

/**
 * Merges two pages' records of a key. If one page has the key without its record, so does
 * the result, because the other record may be older.
 */
function mergeTwo(key: RecordKey, a: Uint8Array | null, b: Uint8Array | null): Uint8Array | null {
  if (a === null || b === null) return null;
  if (isDeferred(a)) return mergeDeferred(key, a, b);
  if (isDeferred(b)) return mergeDeferred(key, b, a);
  return isSameWrite(a, b) ? a : mergeRecords(a, b);
}

/** Returns the page without its deleted keys. */
export function withoutDeleted(page: RecordPage): RecordPage {
  const { through, keys, records } = page;
  const isLeft = records.map((record, index) => !isDeleted(keys[index]!, record));
  if (!isLeft.includes(false)) return page;
  return {
    through,
    keys: keys.filter((_, index) => isLeft[index]),
    records: records.filter((_, index) => isLeft[index]),
  };
}
