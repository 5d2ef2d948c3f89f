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
import { filterPage, mergePages, type ReplicaPage } from '../../lib/core/scan/merge-pages.ts';
import { sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  type BatchReader,
  CORRUPT,
  type OutlineEntry,
  type PartitionEntry,
  type StoreScan,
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

/** The outlines of a page, up to the key `through`. */
interface Outlines extends Pick<RecordPage, 'through'> {
  readonly entries: readonly PartitionEntry[];
}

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
    this.hinted = {
      scanOutlines: (scan) => scanHints(hints, scan),
      readRecords: (entries) => entries.map(({ record }) => record),
    };
  }

  /** Counts the items of a range. Returns `null` if only a merge of the keys can count them. */
  count(wanted: PageRequest): CountDigest | null {
    const { hints, countIndex } = this.options;
    if (wanted.partitions.some((partition) => hints.hasAny(partition))) return null;
    return countIndex.read(wanted);
  }

  /**
   * Reads this node's page for a scan.
   * @param passesDeleted True if the page may omit leading tombstones.
   */
  read(context: Context, wanted: PageRequest, passesDeleted: boolean): ReplicaPage {
    const { store } = this.options;
    // A hint may contain a value for a key that is deleted locally, so no tombstones can be
    // skipped.
    const hinted = wanted.partitions.filter((partition) => this.options.hints.hasAny(partition));
    if (hinted.length > 0) {
      const hints = hinted.map((partition) =>
        readPage(this.hinted, { ...wanted, partitions: [partition], countMax: HINT_COUNT_MAX }),
      );
      const pages = [readPage(store, wanted), ...hints];
      return { begin: null, page: truncate(mergePages(pages, wanted.order), wanted) };
    }
    if (!passesDeleted) return { begin: null, page: readPage(store, wanted) };
    const listed = this.listSkippingDeleted(context, wanted);
    return { begin: listed.begin, page: readPage(store, wanted, listed) };
  }

  /**
   * Lists the outlines of a page that starts shortly before the first value, and records the deleted
   * range before it. Hints are not included.
   */
  listSkippingDeleted(
    context: Context,
    wanted: PageRequest,
  ): Outlines & Pick<ReplicaPage, 'begin'> {
    const { store, deletedRanges } = this.options;
    const { partitions, order } = wanted;
    const keptCount = context.probe.buggify('scan: leave out all deleted keys') ? 0 : KEPT_COUNT;
    const start = startOf(wanted);
    let begin = deletedRanges.skipAll(partitions, start, order);
    let page = listOutlines(store, beginningAt(wanted, begin), keptCount);
    let deletedCount = countLeadingTombstones(page.entries);
    let skippedCount = 0;
    if (deletedCount === page.entries.length && page.through !== null) {
      // The page contains only tombstones, so it is read again from where they end.
      const skipped = deletedRanges.readPastDeleted(beginningAt(wanted, begin), keptCount);
      begin = skipped.position;
      skippedCount = skipped.count;
      page = listOutlines(store, beginningAt(wanted, begin), keptCount);
      deletedCount = countLeadingTombstones(page.entries);
    } else if (deletedCount > keptCount) {
      skippedCount = deletedCount - keptCount;
      begin = positionAfter(page.entries[skippedCount - 1]!.key, order);
      page = { entries: page.entries.slice(skippedCount), through: page.through };
    }
    // Ranges that start at arbitrary keys would fill the index with gaps that contain no tombstone.
    if (begin !== start || partitions.length === 1)
      this.remember(wanted, page, begin, skippedCount);
    return { begin: begin === start ? null : begin, entries: page.entries, through: page.through };
  }

  /** Records that the range before a page's first key contains no value. */
  private remember(
    { partitions, from, to, order }: PageRequest,
    { entries, through }: Outlines,
    begin: RecordKey,
    skippedCount: number,
  ): void {
    const { deletedRanges } = this.options;
    const first = entries[0]?.key;
    if (first !== undefined || through !== null) {
      if (order === 'ascending') to = first ?? begin;
      else from = first === undefined ? begin : keyAfter(first);
    }
    for (const partition of partitions) deletedRanges.add(partition, from, to, skippedCount);
  }
}

export function isTombstone({ key, record }: OutlineEntry): boolean {
  return record !== CORRUPT && hasNoValue(key, record, 0);
}

function countLeadingTombstones(entries: readonly OutlineEntry[]): number {
  let count = 0;
  while (count < entries.length && isTombstone(entries[count]!)) count++;
  return count;
}

/** @param keptCount The number of leading tombstones that do not count toward the page's limit. */
function listOutlines(source: PageSource, wanted: PageRequest, keptCount = 0): Outlines {
  const entries = wanted.from < wanted.to ? source.scanOutlines(wanted) : [];
  if (entries.length < wanted.countMax) return { entries, through: null };
  const through = entries.at(-1)!.key;
  const deletedCount = countLeadingTombstones(entries);
  const countMax = deletedCount < entries.length ? Math.min(deletedCount, keptCount) : keptCount;
  if (countMax === 0) return { entries, through };
  // Most pages have no leading tombstones, so the records that make up for them are listed separately.
  const rest = beginningAt(wanted, positionAfter(through, wanted.order));
  const more = listOutlines(source, { ...rest, countMax });
  return { entries: entries.concat(more.entries), through: more.through };
}

/** Reads the records of as many outlines as fit in a page. */
function readPage(
  source: PageSource,
  wanted: PageRequest,
  listed: Outlines = listOutlines(source, wanted),
): RecordPage {
  const records: (Uint8Array | null)[] = [];
  const unread: number[] = [];
  const countMax = wanted.countMax + Math.min(KEPT_COUNT, countLeadingTombstones(listed.entries));
  let bytes = 0;
  for (const entry of listed.entries) {
    const sent = recordToSend(entry, wanted);
    const needsValue = sent !== null && wanted.content === 'values';
    if (needsValue) unread.push(records.length);
    bytes += entry.key.length + (needsValue ? sizeOfEntry(entry) : (sent?.length ?? 0));
    if (records.push(sent) === countMax || bytes >= wanted.bytesMax) break;
  }
  const entries = listed.entries.slice(0, records.length);
  source.readRecords(unread.map((index) => entries[index]!)).forEach((record, index) => {
    records[unread[index]!] = record === CORRUPT ? null : record;
  });
  const keys = entries.map(({ key }) => key);
  const through = entries.length < listed.entries.length ? keys.at(-1)! : listed.through;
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

/** Returns as much of an outline as the scan asks for, or `null` if its record is corrupt or too large. */
function recordToSend(entry: OutlineEntry, { content, bytesMax }: PageRequest): Uint8Array | null {
  const { key, record } = entry;
  if (record === CORRUPT) return null;
  if (content === 'keys') {
    // A map stores a delete as a tagged value, so that value is sent even in a keys-only page. The
    // receiver could not recognize the delete otherwise.
    const sent = hasNoValue(key, record, 0) ? record : withoutValues(record);
    return sent.length <= bytesMax ? sent : null;
  }
  return sizeOfEntry(entry) > bytesMax ? null : record;
}

/** Implements `BatchReader.scanOutlines` for the hints of one partition. */
function scanHints(
  hints: HintTable,
  { partitions, from, to, order, countMax }: StoreScan,
): PartitionEntry[] {
  const partition = partitions[0]!;
  const entries: PartitionEntry[] = hints
    .entries(partition, order === 'ascending' ? from : to, countMax, order)
    .filter(({ key }) => key >= from && key < to)
    .map(({ key, hint }) => ({ partition, key, record: hint === CORRUPT ? hint : hint.record }));
  const first = order === 'ascending' ? hints.read(partition, from) : null;
  if (first !== null) entries.unshift({ partition, key: from, record: first });
  return entries.slice(0, countMax);
}
