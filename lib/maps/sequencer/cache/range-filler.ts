/**
 * Adds the pages of one scan to the row cache, up to the allowance of a scan. A scan of a large map
 * therefore evicts little, and a repeated one caches more of its range each time.
 *
 * Invariant: the writes of the remaining range are tracked from before a page is requested until it has
 * been added. They are not tracked while the scan waits for its consumer, who may never return.
 */

import type { Client, RequestSettings } from '../../../client/client.ts';
import type { RangeRequest } from '../../../client/direct-ranges.ts';
import type { PageListener, Scan } from '../../../client/scans/scan.ts';
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { MalformedError } from '../../../core/base/bytes.ts';
import type { DirectPage, FoundRecord } from '../../../core/scan/compare-rows.ts';
import type { WrittenKeys } from '../tracking/written-keys.ts';
import type { ReadAhead } from './read-ahead.ts';
import type { RowCache } from './row-cache.ts';

export class RangeFiller implements PageListener {
  private readonly rows: RowCache;
  private readonly scan: Scan;
  private readonly readAhead: ReadAhead | undefined;
  /** The range that no page has covered yet. */
  private from: RecordKey;
  private to: RecordKey;
  private leftBytes: number;
  private written: WrittenKeys | null = null;

  constructor(rows: RowCache, scan: Scan, readAhead?: ReadAhead) {
    this.rows = rows;
    this.readAhead = readAhead;
    this.scan = scan;
    this.from = scan.from;
    this.to = scan.to;
    this.leftBytes = rows.allowanceBytes;
  }

  onRequest(): void {
    const { from, to } = this;
    this.close();
    if (this.leftBytes > 0) this.written = this.rows.beginRangeFill({ from, to });
  }

  onPage(page: readonly FoundRecord[], position: RecordKey): void {
    const { written, scan } = this;
    const isAscending = scan.order === 'ascending';
    const from = isAscending ? this.from : position;
    const to = isAscending ? position : this.to;
    if (written !== null && from < to) {
      const ascending = isAscending ? page : page.toReversed();
      const filled = this.rows.fillRange(written, { from, to }, ascending, !scan.keysOnly);
      this.leftBytes -= filled.bytes;
      this.readAhead?.onFilled(scan, filled);
    }
    if (isAscending) this.from = to;
    else this.to = from;
    if (page.length > 0) this.close();
  }

  close(): void {
    if (this.written !== null) this.rows.endRangeFill(this.written);
    this.written = null;
  }
}

/**
 * Reads the first page of a range directly from the replica nodes, only in order to cache it.
 *
 * @param onEnd Receives the page's last key, `null` if the page covers the entire range, or `undefined`
 * if the replicas did not respond or agree.
 */
export function fillDirectly(
  rows: RowCache,
  client: Pick<Client, 'startRange'>,
  wanted: Omit<RangeRequest, 'order' | 'content'>,
  settings: RequestSettings,
  onEnd: (through: RecordKey | null | undefined) => void,
): void {
  const written = rows.beginRangeFill(wanted);
  if (written === null) return onEnd(undefined);
  const end = (page: DirectPage | null): void => {
    const isAgreed = page?.declined.size === 0 && page.differing.size === 0;
    if (isAgreed) {
      const to = page.through === null ? wanted.to : keyAfter(page.through);
      try {
        rows.fillRange(written, { from: wanted.from, to }, page.found, true);
      } catch (error) {
        // The range stays incomplete, so a read of the malformed record reports it.
        if (!(error instanceof MalformedError)) throw error;
      }
    }
    rows.endRangeFill(written);
    onEnd(isAgreed ? page.through : undefined);
  };
  const request = { ...wanted, order: 'ascending', content: 'values' } as const;
  client.startRange(request, settings, end, () => end(null));
}
