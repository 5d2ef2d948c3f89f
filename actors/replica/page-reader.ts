/**
 * Reads a node's page for a scan, which merges the records of several partitions in key order.
 *
 * Invariants:
 * 1. A page contains every key that its node stores in those partitions, from the page's start up to
 *    `through`.
 * 2. Every page makes progress or is the last one, regardless of the size of the records and the
 *    number of deleted keys.
 * 3. A node's page includes tombstones, because another node may still have the deleted value. Only
 *    tombstones before `begin` are omitted. If another node has a value there, the scan is repeated
 *    from that key without omissions (see `lib/core/scan/merge-pages.ts`).
 * 4. The size of a page is limited, and so are the values that are read for it. Only a page of
 *    `values` reads more than outlines.
 * 5. A page does not depend on the node's clock. As in a get, the client decides what has expired.
 */
import { keyAfter, type RecordKey } from '../../lib/core/base/address.ts';
import { hasNoValue } from '../../lib/core/clock/item-tag.ts';
import { withoutValues } from '../../lib/core/clock/version-set.ts';
import type { CountDigest, PageRequest, RecordPage } from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import {
  countLeadingDeleted,
  filterPage,
  isDeleted,
  mergePages,
  type ReplicaPage,
} from '../../lib/core/scan/merge-pages.ts';
import { deferredRecord, isDeferred } from '../../lib/core/store/deferred-records.ts';
import { scanEachPartition } from '../../lib/core/store/merged-scan.ts';
import { sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  type BatchReader,
  CORRUPT,
  type OutlineEntry,
  type OutlineSource,
  type PartitionEntry,
  type StoredRecord,
} from '../../lib/core/store/partition-store.ts';
import type { CountIndex } from './count-index.ts';
import {
  beginningAt,
  type DeletedRanges,
  KEPT_COUNT,
  positionAfter,
  startOf,
} from './deleted-ranges.ts';
import type { HintTable } from './hint-table.ts';

/** Hints are read with their values, so a page includes only a few of them. */
const HINT_COUNT_MAX = 8;

type PageSource = Pick<BatchReader, 'scanOutlines' | 'readRecords'>;

interface PageReaderOptions {
  readonly store: PageSource;
  readonly hints: HintTable;
  readonly deletedRanges: DeletedRanges;
  readonly countIndex: CountIndex;
}

/** Reads pages of everything that a node stores, including its hints. */
export class PageReader {
  private readonly options: PageReaderOptions;
  private readonly hinted: PageSource;

  constructor(options: PageReaderOptions) {
    const { hints } = options;
    this.options = options;
    const source: OutlineSource = {
      get: (partition, key) => entryOf(key, hints.read(partition, key)),
      entries: (partition, after, countMax, order) =>
        hints
          .entries(partition, after, countMax, order)
          .map(({ key, hint }) => ({ key, record: hint === CORRUPT ? hint : hint.record })),
    };
    this.hinted = {
      scanOutlines: (scan) => scanEachPartition(source, scan),
      readRecords: (entries) => entries.map(({ record }) => record),
    };
  }

  private readOwn(wanted: PageRequest, keptCount = 0): RecordPage {
    return readPage(this.options.store, wanted, keptCount);
  }

  /** Counts the items of one partition. Returns `null` if only a merge of the keys can count them. */
  count({ partitions, from, to, countMax, wallMs }: PageRequest): CountDigest | null {
    const { hints, countIndex } = this.options;
    const partition = partitions[0]!;
    if (hints.hasAny(partition)) return null;
    return countIndex.read({ partition, from, to, countMax, wallMs });
  }

  /**
   * Reads this node's page for a scan.
   * @param passesDeleted True if the page may omit leading tombstones.
   */
  read(context: Context, wanted: PageRequest, passesDeleted: boolean): ReplicaPage {
    // A hint may contain a value for a key that is deleted locally, so no tombstones can be
    // skipped.
    const hinted = wanted.partitions.filter((partition) => this.options.hints.hasAny(partition));
    if (hinted.length > 0) {
      const hints = hinted.map((partition) =>
        readPage(this.hinted, { ...wanted, partitions: [partition], countMax: HINT_COUNT_MAX }),
      );
      const pages = [this.readOwn(wanted), ...hints];
      return { begin: null, page: truncate(mergePages(pages, wanted.order), wanted) };
    }
    if (!passesDeleted) return { begin: null, page: this.readOwn(wanted) };
    return this.readSkippingDeleted(context, wanted);
  }

  /**
   * Reads a page that starts shortly before the first value, and records the deleted range before
   * it.
   */
  private readSkippingDeleted(context: Context, wanted: PageRequest): ReplicaPage {
    const { deletedRanges } = this.options;
    const { partitions, order } = wanted;
    const keptCount = context.probe.buggify('scan: leave out all deleted keys') ? 0 : KEPT_COUNT;
    const start = startOf(wanted);
    let begin = deletedRanges.skipAll(partitions, start, order);
    let page = this.readOwn(beginningAt(wanted, begin), keptCount);
    let deletedCount = countLeadingDeleted(page);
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
      page = filterPage(page, (index) => index >= skippedCount);
    }
    // Ranges that start at arbitrary keys would fill the index with gaps that contain no tombstone.
    if (begin !== start || partitions.length === 1)
      this.remember(wanted, page, begin, skippedCount);
    return { begin: begin === start ? null : begin, page };
  }

  /** Records that the range before a page's first key contains no value. */
  private remember(
    { partitions, from, to, order }: PageRequest,
    { keys, through }: RecordPage,
    begin: RecordKey,
    skippedCount: number,
  ): void {
    const { deletedRanges } = this.options;
    const first = keys[0];
    if (first !== undefined || through !== null) {
      if (order === 'ascending') to = first ?? begin;
      else from = first === undefined ? begin : keyAfter(first);
    }
    for (const partition of partitions) deletedRanges.add(partition, from, to, skippedCount);
  }
}

/**
 * Reads one page from a source.
 * @param keptCount The number of leading tombstones that do not count toward the page's limit.
 */
function readPage(source: PageSource, wanted: PageRequest, keptCount = 0): RecordPage {
  const { order, countMax, bytesMax, content } = wanted;
  const entries: PartitionEntry[] = [];
  const records: (Uint8Array | null)[] = [];
  const unread: number[] = [];
  let bytes = 0;
  let deletedCount = 0;
  const isFull = () => entries.length - deletedCount >= countMax || bytes >= bytesMax;
  const list = (scan: PageRequest): RecordKey | null => {
    const listed = scan.from < scan.to ? source.scanOutlines(scan) : [];
    for (const entry of listed) {
      const sent = recordToSend(entry, wanted);
      const isLeading = deletedCount === entries.length && deletedCount < keptCount;
      if (isLeading && isDeleted(entry.key, sent)) deletedCount++;
      const needsValue = content === 'values' && isDeferred(sent);
      if (needsValue) unread.push(entries.length);
      entries.push(entry);
      records.push(sent);
      bytes += entry.key.length + (needsValue ? sizeOfEntry(entry) : (sent?.length ?? 0));
      if (isFull()) return entry.key;
    }
    return listed.length < scan.countMax ? null : listed.at(-1)!.key;
  };
  // Most pages have no leading tombstones, so the records that make up for them are listed separately.
  let through = list(wanted);
  if (through !== null && !isFull()) {
    const restCount = deletedCount < entries.length ? deletedCount : keptCount;
    through = list({ ...beginningAt(wanted, positionAfter(through, order)), countMax: restCount });
  }
  if (unread.length > 0) {
    source.readRecords(unread.map((index) => entries[index]!)).forEach((record, index) => {
      records[unread[index]!] = record === CORRUPT ? null : record;
    });
  }
  const keys = entries.map(({ key }) => key);
  return { through, keys, partitions: entries.map(({ partition }) => partition), records };
}

/** Ends a page with the record that reaches its size limit. */
function truncate(page: RecordPage, { bytesMax }: PageRequest): RecordPage {
  let bytes = 0;
  for (const [last, key] of page.keys.entries()) {
    bytes += key.length + (page.records[last]?.length ?? 0);
    if (bytes >= bytesMax) return { ...filterPage(page, (index) => index <= last), through: key };
  }
  return page;
}

/** Returns as much of a record as the scan asks for, or `null` if it is corrupt or too large. */
function recordToSend(entry: OutlineEntry, { content, bytesMax }: PageRequest): Uint8Array | null {
  const { key, record, complete } = entry;
  if (record === CORRUPT) return null;
  if (content === 'keys') {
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
