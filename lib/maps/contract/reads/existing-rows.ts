/**
 * Lists a given number of items that exist. A reader's limit also counts records whose item turns out to
 * be deleted or expired, so a short result does not prove that the range has ended.
 */
import { rangeAfter } from '../../../client/scans/page.ts';
import type { Batches } from '../../../core/base/batches.ts';
import type { ItemReader, ItemScan, ListedRecord } from '../store/item-reads.ts';
import type { ListedKey } from '../store/listing.ts';
import type { Row } from './slices.ts';

/** Requests either the items of a range or only their keys from a reader. */
export type ListRows<Found> = (reader: ItemReader, scan: ItemScan) => Batches<Found>;

type ScannedRow = Row & Partial<ListedKey>;

interface Progress {
  recordCount: number;
  itemCount: number;
  last: string;
  /** A key that ends its part of a batch, because only a read can tell whether its item exists. */
  uncertain: ScannedRow | null;
}

export function scanItems(reader: ItemReader, scan: ItemScan): Batches<ListedRecord> {
  return reader.list(scan);
}

export function scanKeys(reader: ItemReader, scan: ItemScan): Batches<ListedKey> {
  return reader.keys(scan);
}

/** Yields the rows of `scan.limit` items that exist, or of all that remain. */
export async function* listExisting<Found extends Row>(
  reader: ItemReader,
  scan: ItemScan,
  list: ListRows<Found>,
): Batches<Found> {
  for (let rest = scan; rest.limit > 0; ) {
    const seen: Progress = { recordCount: 0, itemCount: 0, last: '', uncertain: null };
    for await (const batch of list(reader, rest)) {
      const rows = batch[Symbol.iterator]();
      for (;;) {
        yield existingRows(rows, seen);
        const { uncertain } = seen;
        if (uncertain === null) break;
        seen.uncertain = null;
        const item = await reader.read({
          recordKey: uncertain.key,
          partition: uncertain.partition!,
        });
        if (item.value === null) continue;
        seen.itemCount++;
        yield [{ ...uncertain, isKnownToExist: true, expiresMs: item.expiresMs } as Row as Found];
      }
    }
    const { recordCount, itemCount, last } = seen;
    if (recordCount < rest.limit) return;
    rest = { ...rangeAfter(rest, '', last), limit: rest.limit - itemCount };
  }
}

function* existingRows<Found extends Row>(rows: Iterator<Found>, seen: Progress): Iterable<Found> {
  for (let next = rows.next(); next.done !== true; next = rows.next()) {
    const row = next.value as ScannedRow;
    seen.recordCount++;
    seen.last = row.key;
    if (row.isKnownToExist === false) {
      seen.uncertain = row;
      return;
    }
    if (row.isKnownToExist !== true && row.item!.value === null) continue;
    seen.itemCount++;
    yield next.value;
  }
}
