/**
 * Digests of scan pages. A coordinator sends the digest of its own page, and another replica node
 * confirms it from outlines alone, without reading or sending a value. A count works the same way,
 * but its page is only a number.
 *
 * Invariants:
 * 1. If all nodes of a quorum have the same digest, merging their records would give the
 *    coordinator's result. A digest omits deleted keys, so a confirmation cannot stand in for a page
 *    in a merge with a node that differs.
 * 2. The digest of a count covers only the counted keys. An item that exists on all nodes of a quorum
 *    exists whichever version is the newest, so concurrent updates cause no mismatch.
 * 3. Each call reads a bounded number of outlines, and does not depend on the node's clock.
 */
import { keyAfter, type RecordKey } from '../../lib/core/base/address.ts';
import { NO_BYTES } from '../../lib/core/base/bytes.ts';
import { hasNoValue, ItemTag } from '../../lib/core/clock/item-tag.ts';
import { SiblingCursor } from '../../lib/core/clock/sibling-cursor.ts';
import type { PageDigest, PageRequest, RecordPage } from '../../lib/core/protocol/messages.ts';
import { type Digest, isEqualDigest, recordDigest } from '../../lib/core/store/digest.ts';
import { digestOfEntry, sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type OutlineSource,
} from '../../lib/core/store/partition-store.ts';
import { type DeletedRanges, KEPT_COUNT } from './deleted-ranges.ts';
import type { HintTable } from './hint-table.ts';
import { beginningAt, PageSource, startOf } from './page-source.ts';

/** The size of the pages in which outlines are read. Buffered records are not copied for this. */
const STORE_PAGE = { bytes: 1024 * 1024, countMax: 512 };

/** A confirming node may have this many more tombstones in an interval than the coordinator. */
const EXTRA_COUNT_MAX = 256;

/** Records up to this size are cheaper to send and merge than to hash on both nodes. */
const SMALL_BYTES_MAX = 256;

interface PageDigestsOptions {
  readonly outlines: OutlineSource;
  readonly hints: Pick<HintTable, 'hasAny'>;
  readonly deletedRanges: DeletedRanges;
}

/** The number and the combined digest of a page's entries. */
class DigestSum implements PageDigest {
  through: RecordKey | null = null;
  count = 0;
  high = 0;
  low = 0;

  add({ high, low }: Digest): void {
    this.count++;
    this.high = (this.high + high) >>> 0;
    this.low = (this.low + low) >>> 0;
  }
}

/** Returns true if confirming a page of values is cheaper than reading it on a second node. */
export function hasLargeRecords({ records }: RecordPage): boolean {
  return records.some((record) => record === null || record.length > SMALL_BYTES_MAX);
}

/** Returns the digest of a page of values. Of an omitted record, it covers only the key. */
export function digestOfPage({ through, keys, records }: RecordPage): PageDigest {
  const sum = new DigestSum();
  sum.through = through;
  for (const [index, key] of keys.entries()) {
    const record = records[index]!;
    if (record === null || !hasNoValue(key, record, 0))
      sum.add(recordDigest(key, record ?? NO_BYTES));
  }
  return sum;
}

/** Counts a node's items, and confirms the digests of other nodes. */
export class PageDigests {
  private readonly options: PageDigestsOptions;
  private readonly source: PageSource;

  constructor(options: PageDigestsOptions) {
    this.options = options;
    this.source = new PageSource(options.outlines, STORE_PAGE);
  }

  /** Returns true if this node has the same entries as the page that `expected` describes. */
  confirms(wanted: PageRequest, expected: PageDigest): boolean {
    const { through } = expected;
    const covered = { ...wanted, countMax: wanted.countMax + EXTRA_COUNT_MAX };
    if (through !== null && wanted.order === 'ascending') covered.to = keyAfter(through);
    else if (through !== null) covered.from = through;
    const own = this.read(covered);
    if (own === null || own.through !== null) return false;
    return own.count === expected.count && isEqualDigest(own, expected);
  }

  /**
   * Computes the digest of this node's page.
   * @returns `null` if the page has records that only a merge or a get can interpret
   */
  read(wanted: PageRequest): PageDigest | null {
    const { hints, deletedRanges } = this.options;
    const { partition, from, order, countMax } = wanted;
    if (hints.hasAny(partition)) return null;
    const add = wanted.content === 'count' ? addItem : addRecord;
    const sum = new DigestSum();
    const leadingDeleted: RecordKey[] = [];
    let isLeading = order === 'ascending';
    let isValid = true;
    const rest = beginningAt(wanted, deletedRanges.skip(partition, startOf(wanted), order));
    sum.through = this.source.walk(rest, countMax, (entry) => {
      const { key, record } = entry;
      isLeading &&= record !== CORRUPT && hasNoValue(key, record, 0);
      if (isLeading) leadingDeleted.push(key);
      else isValid = add(sum, entry, wanted);
      return isValid;
    });
    const skippedCount = leadingDeleted.length - KEPT_COUNT;
    if (skippedCount > 0) {
      deletedRanges.add(partition, from, keyAfter(leadingDeleted[skippedCount - 1]!), skippedCount);
    }
    return isValid ? sum : null;
  }
}

/** Adds a record as {@link digestOfPage} does. Returns false if it is corrupt. */
function addRecord(sum: DigestSum, entry: OutlineEntry, { bytesMax }: PageRequest): boolean {
  const { key, record } = entry;
  if (record === CORRUPT) return false;
  if (sizeOfEntry(entry) > bytesMax) sum.add(recordDigest(key, NO_BYTES));
  else if (!hasNoValue(key, record, 0)) sum.add(digestOfEntry(entry));
  return true;
}

/** Adds a map item if it exists. Returns false if its record is corrupt or has siblings. */
function addItem(sum: DigestSum, { key, record }: OutlineEntry, { wallMs }: PageRequest): boolean {
  if (record === CORRUPT) return false;
  const sibling = new SiblingCursor(record);
  if (sibling.count !== 1 || !sibling.next() || sibling.valueLength <= 0) return false;
  const exists = record[sibling.valueStart] === ItemTag.held && sibling.expiresMs > wallMs;
  if (exists) sum.add(recordDigest(key, NO_BYTES));
  return true;
}
