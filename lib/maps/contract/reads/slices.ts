/** Applies the `offset` of a listing. Skipped rows are listed without their values, and are not kept. */
import type { RecordKey } from '../../../core/base/address.ts';
import { type Batches, mapBatches } from '../../../core/base/batches.ts';
import { checkInteger } from '../../../core/base/check.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { Item } from '../format/item.ts';

/** The part of a listing that starts `offset` rows after a position, or after its start. */
export interface Slice {
  readonly after: string | null;
  readonly offset: number;
  readonly limit: number;
}

export interface Row {
  readonly key: RecordKey;
  readonly item?: Item;
  readonly expiresMs?: number | undefined;
}

/** A row of an existing item, without its value. */
export interface SkippedRow {
  readonly key: RecordKey;
  readonly expiresMs: number;
  readonly skippedAt: string;
}

export interface SlicedSource<Found> {
  /** Yields `limit` rows after a position, or all that remain. */
  list(after: string | null, limit: number): Batches<Found>;
  /** Works like {@link list} for the rows that an offset skips. Only a slice with an offset needs it. */
  skip?(after: string | null, limit: number): Batches<SkippedRow>;
}

export function checkOffset(offset: number | undefined): number {
  return offset === undefined ? 0 : checkInteger('offset', offset, 0, Number.MAX_SAFE_INTEGER);
}

export function expiryOfRow({ item, expiresMs = NO_EXPIRY }: Row): number {
  return item?.value ? item.expiresMs : expiresMs;
}

export function skippedRowsOf<Found extends Row>(
  rows: Batches<Found>,
  positionOf: (row: Found) => string,
): Batches<SkippedRow> {
  return mapBatches(rows, (row) => ({
    key: row.key,
    expiresMs: expiryOfRow(row),
    skippedAt: positionOf(row),
  }));
}

/** Yields the rows of a slice, which need not belong to one state. */
export function listSlice<Found>(
  source: SlicedSource<Found>,
  { after, offset, limit }: Slice,
): Batches<Found> {
  if (offset === 0 || limit === 0) return source.list(after, limit);
  return afterSkipping(source, after, offset, (last) => source.list(last, limit));
}

/** Skips rows, and continues with `list` unless the listing has ended among them. */
async function* afterSkipping<Found>(
  source: SlicedSource<Found>,
  after: string | null,
  count: number,
  list: (last: string | null) => Batches<Found>,
): Batches<Found> {
  let last = after;
  let skippedCount = 0;
  for await (const batch of source.skip!(after, count)) {
    for (const { skippedAt } of batch) {
      last = skippedAt;
      skippedCount++;
    }
  }
  if (skippedCount === count) yield* list(last);
}
