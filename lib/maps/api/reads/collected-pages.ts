/** Reads the pages that a listing or a snapshot corrects in one step. */
import type { Batches } from '../../../core/base/batches.ts';
import type { Limits } from '../../../core/config/limits.ts';
import type { Row } from '../../contract/reads/slices.ts';

export const PAGE_COUNT_MAX = 1024;
export const PAGE_BYTES_MAX: number = 4 * 1024 * 1024;
/** A page also ends at this fraction of what one window of reads may hold (`read-window.ts`). */
const WINDOW_FRACTION = 0.75;

/** Whether a page is the last, or the error that has ended it. */
export type PageEnd = boolean | { readonly error: unknown };

/** Reads a page of `count` rows, which ends early if its values are large. */
export async function collectPage<Found extends Row>(
  batches: Batches<Found>,
  count: number,
  rows: Found[],
  { linkCreditBytes }: Limits,
): Promise<PageEnd> {
  let bytes = 0;
  try {
    for await (const batch of batches) {
      for (const row of batch) {
        rows.push(row);
        bytes += row.item?.value?.length ?? 0;
        if (bytes > Math.min(PAGE_BYTES_MAX, WINDOW_FRACTION * linkCreditBytes)) return false;
      }
    }
    return rows.length < count;
  } catch (error) {
    return { error };
  }
}

/** A scan that stays open between pages. Its own batches bound the memory of their values. */
export class OpenScan<Found extends Row> {
  private readonly batches: AsyncIterator<Iterable<Found>>;
  private unread: Found[] = [];

  constructor(batches: Batches<Found>) {
    this.batches = batches[Symbol.asyncIterator]();
  }

  /** Reads up to `count` rows of one batch. */
  async collect(count: number, rows: Row[]): Promise<PageEnd> {
    try {
      while (this.unread.length === 0) {
        const batch = await this.batches.next();
        if (batch.done) return true;
        this.unread = [...batch.value];
      }
    } catch (error) {
      return { error };
    }
    rows.push(...this.unread.splice(0, count));
    return false;
  }

  async close(): Promise<void> {
    await this.batches.return?.();
  }
}
