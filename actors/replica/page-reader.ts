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
 * 4. Both the bytes that are read for a page and the bytes that are sent are limited. A keys-only
 *    page sends much less than it reads.
 * 5. A page does not depend on the node's clock. As in a get, the client decides what has expired.
 */
import {
  isBefore,
  type KeyOrder,
  keyAfter,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { hasNoValue } from '../../lib/core/clock/item-tag.ts';
import { isSameWrite } from '../../lib/core/clock/sibling-cursor.ts';
import { mergeRecords, withoutValues } from '../../lib/core/clock/version-set.ts';
import { emptyPage, type PageRequest, type RecordPage } from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import {
  CORRUPT,
  type StoredRecord,
  type StoreEntry,
} from '../../lib/core/store/partition-store.ts';
import { type DeletedRanges, KEPT_COUNT, positionAfter } from './deleted-ranges.ts';
import type { HintTable } from './hint-table.ts';
import { type RecordSource, RecordWalk } from './record-walk.ts';
import type { Replica } from './replica.ts';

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
  readonly replica: Pick<Replica, 'read' | 'entries'>;
  readonly hints: HintTable;
  readonly deletedRanges: DeletedRanges;
}

/** A source of records for pages: either the node's own records or its hints. */
interface PageSource {
  // The iterator over the source's records. It is reused between pages, because it adapts its batch
  // size to the size of the records.
  readonly walk: RecordWalk;
  readonly read: (partition: PartitionId, key: RecordKey) => StoredRecord;
}

/** Reads pages of everything that a node stores, including its hints. */
export class PageReader {
  private readonly options: PageReaderOptions;
  private readonly own: PageSource;
  private readonly hinted: PageSource;

  constructor(options: PageReaderOptions) {
    const { replica, hints } = options;
    this.options = options;
    this.own = {
      walk: new RecordWalk(replica, STORE_PAGE),
      read: (...args) => replica.read(...args),
    };
    const entries: RecordSource['entries'] = (partition, after, countMax, order) =>
      hints
        .entries(partition, after, countMax, order)
        .map(({ key, hint }) => ({ key, record: hint === CORRUPT ? hint : hint.record }));
    this.hinted = { walk: new RecordWalk({ entries }), read: (...args) => hints.read(...args) };
  }

  /**
   * Reads this node's page for a scan.
   * @param passesDeleted True if the page may omit leading tombstones.
   */
  read(context: Context, wanted: PageRequest, passesDeleted: boolean): OwnerPage {
    // A hint may contain a value for a key that is deleted locally, so no tombstones can be
    // skipped.
    if (this.options.hints.hasAny(wanted.partition)) {
      const pages = [readPage(this.own, wanted), readPage(this.hinted, wanted)];
      return { begin: null, page: mergePages(pages, wanted.order) };
    }
    if (!passesDeleted) return { begin: null, page: readPage(this.own, wanted) };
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
    let page = readPage(this.own, beginningAt(wanted, begin), keptCount);
    let deletedCount = countLeadingDeleted(page);
    let skippedCount = 0;
    if (deletedCount === page.keys.length && page.through !== null) {
      // The page contains only tombstones, so it is read again from where they end.
      const skipped = deletedRanges.readPastDeleted(beginningAt(wanted, begin), keptCount);
      begin = skipped.position;
      skippedCount = skipped.count;
      page = readPage(this.own, beginningAt(wanted, begin), keptCount);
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
function readPage({ walk, read }: PageSource, wanted: PageRequest, keptCount = 0): RecordPage {
  const { partition, from, to, order, countMax, bytesMax, keysOnly } = wanted;
  if (from >= to) return emptyPage;
  const isAscending = order === 'ascending';
  const keys: RecordKey[] = [];
  const records: (Uint8Array | null)[] = [];
  let readBytes = 0;
  let sentBytes = 0;
  let deletedCount = 0;
  let isComplete = false;
  const visit = ({ key, record }: StoreEntry) => {
    // The walk includes its last bound, whereas a page excludes `to`.
    isComplete = key === to;
    if (isComplete) return false;
    keys.push(key);
    // A map stores a delete as a tagged value, so that value is sent even in a keys-only page. The
    // receiver could not recognize the delete otherwise.
    const isLeading = deletedCount === keys.length - 1 && deletedCount < keptCount;
    const hasValue = record === CORRUPT || !(keysOnly || isLeading) || !hasNoValue(key, record, 0);
    const sent = record !== CORRUPT && keysOnly && hasValue ? withoutValues(record) : record;
    if (isLeading && !hasValue) deletedCount++;
    const isFit = sent !== CORRUPT && sent.length <= bytesMax;
    records.push(isFit ? sent : null);
    sentBytes += key.length + (isFit ? sent.length : 0);
    readBytes += record === CORRUPT ? 0 : record.length;
    const isFull = keys.length - deletedCount >= countMax;
    return !isFull && sentBytes < bytesMax && readBytes < READ_BYTES_MAX;
  };
  let after = to;
  if (isAscending) {
    // The record iterator excludes its start key, so `from` normally needs a separate read. That
    // read can be saved if `from` ends in a zero byte, which is how a scan continues after a key.
    // The iterator then starts at `from` without that byte, since no key lies between the two.
    const isAfterKey = from.endsWith('\0');
    after = isAfterKey ? (from.slice(0, -1) as RecordKey) : from;
    const first = isAfterKey ? null : read(partition, from);
    if (first !== null && !visit({ key: from, record: first })) {
      return { through: from, keys, records };
    }
  }
  const interval = { after, through: isAscending ? to : from };
  const leftCount = countMax + keptCount - keys.length;
  const last = walk.walk(partition, interval, leftCount, visit, order);
  return { through: isComplete ? null : last, keys, records };
}

/**
 * Returns the bound at which a page starts: `from` in ascending order, and the exclusive `to` in
 * descending order.
 */
function startOf({ from, to, order }: PageRequest): RecordKey {
  return order === 'ascending' ? from : to;
}

function beginningAt(wanted: PageRequest, position: RecordKey): PageRequest {
  return wanted.order === 'ascending' ? { ...wanted, from: position } : { ...wanted, to: position };
}

function withoutFirst({ through, keys, records }: RecordPage, count: number): RecordPage {
  return { through, keys: keys.slice(count), records: records.slice(count) };
}

/** Returns the number of records without a value at the start of a page. */
function countLeadingDeleted({ keys, records }: RecordPage): number {
  const count = records.findIndex(
    (record, index) => record === null || !hasNoValue(keys[index]!, record, 0),
  );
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
    if (isInBoth) records.push(mergeTwo(a.records[indexA++]!, b.records[indexB++]!));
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
 * Merges two pages' records of a key. If one page has the key without its record, the result is
 * `null`, because the other record may be older.
 */
function mergeTwo(a: Uint8Array | null, b: Uint8Array | null): Uint8Array | null {
  if (a === null || b === null) return null;
  return isSameWrite(a, b) ? a : mergeRecords(a, b);
}

/** Returns the page without its deleted keys. */
export function withoutDeleted(page: RecordPage): RecordPage {
  const { through, keys, records } = page;
  const isLeft = records.map(
    (record, index) => record === null || !hasNoValue(keys[index]!, record, 0),
  );
  if (!isLeft.includes(false)) return page;
  return {
    through,
    keys: keys.filter((_, index) => isLeft[index]),
    records: records.filter((_, index) => isLeft[index]),
  };
}
