/**
 * Counts a node's items in a key range, and computes a digest that the coordinator compares.
 *
 * Invariants:
 * 1. The digest covers only the counted keys. An item that exists on all nodes of a quorum exists
 *    whichever version is the newest, so concurrent updates cause no mismatch.
 * 2. Each call reads a bounded number of outlines, and does not depend on the node's clock.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import { NO_BYTES } from '../../lib/core/base/bytes.ts';
import { hasNoValue, ItemTag } from '../../lib/core/clock/item-tag.ts';
import { SiblingCursor } from '../../lib/core/clock/sibling-cursor.ts';
import type { PageDigest, PageRequest } from '../../lib/core/protocol/messages.ts';
import { type Digest, recordDigest } from '../../lib/core/store/digest.ts';
import {
  type BatchReader,
  CORRUPT,
  type OutlineEntry,
} from '../../lib/core/store/partition-store.ts';
import { type DeletedRanges, KEPT_COUNT } from './deleted-ranges.ts';
import type { HintTable } from './hint-table.ts';

interface PageDigestsOptions {
  readonly store: Pick<BatchReader, 'scanOutlines'>;
  readonly hints: Pick<HintTable, 'hasAny'>;
  readonly deletedRanges: DeletedRanges;
}

interface CountRequest extends Pick<PageRequest, 'from' | 'to' | 'countMax' | 'wallMs'> {
  readonly partition: PartitionId;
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

export class PageDigests {
  private readonly options: PageDigestsOptions;

  constructor(options: PageDigestsOptions) {
    this.options = options;
  }

  /**
   * Computes the digest of this node's page.
   * @returns `null` if the page has records that only a merge or a get can interpret
   */
  read(wanted: CountRequest): PageDigest | null {
    const { store, hints, deletedRanges } = this.options;
    const { partition, from, to, countMax } = wanted;
    if (hints.hasAny(partition)) return null;
    const order = 'ascending';
    const start = deletedRanges.skip(partition, from, order);
    const entries = store.scanOutlines({
      partitions: [partition],
      from: start,
      to,
      order,
      countMax,
    });
    const sum = new DigestSum();
    if (entries.length === countMax) sum.through = entries.at(-1)!.key;
    const leadingDeleted: RecordKey[] = [];
    let isLeading = true;
    for (const entry of entries) {
      isLeading &&= entry.record !== CORRUPT && hasNoValue(entry.key, entry.record, 0);
      if (isLeading) leadingDeleted.push(entry.key);
      else if (!addItem(sum, entry, wanted)) return null;
    }
    const skippedCount = leadingDeleted.length - KEPT_COUNT;
    if (skippedCount > 0) {
      deletedRanges.add(partition, from, keyAfter(leadingDeleted[skippedCount - 1]!), skippedCount);
    }
    return sum;
  }
}

/** Adds a map item if it exists. Returns false if its record is corrupt or has siblings. */
function addItem(sum: DigestSum, { key, record }: OutlineEntry, { wallMs }: CountRequest): boolean {
  if (record === CORRUPT) return false;
  const sibling = new SiblingCursor(record);
  if (sibling.count !== 1 || !sibling.next() || sibling.valueLength <= 0) return false;
  const exists = record[sibling.valueStart] === ItemTag.held && sibling.expiresMs > wallMs;
  if (exists) sum.add(recordDigest(key, NO_BYTES));
  return true;
}
