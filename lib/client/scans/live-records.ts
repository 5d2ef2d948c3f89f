/**
 * Passes the fetched records of a scan to its consumer, which may reach a record long after it was
 * fetched. The signal, the limit and the record's expiry are checked at that moment.
 *
 * Invariant: a record that has expired since it was fetched is read again, because a write may have
 * extended its TTL in time. The scan would otherwise omit a key that existed throughout.
 */
import type { Batches } from '../../core/base/batches.ts';
import type { HostTime } from '../../core/base/time.ts';
import { expiryOfRecord, mayExpire } from '../../core/clock/sibling-cursor.ts';
import { checkAborted } from '../../core/errors.ts';
import type { FoundRecord } from '../../core/scan/compare-rows.ts';

/** A live key that a scan has found, with its record. */
export interface ScannedRecord extends FoundRecord {
  readonly record: Uint8Array;
}

/** Reads the current record of a listed key, or returns `null` if it has none. */
type ReadRecord = (found: FoundRecord) => Promise<Uint8Array | null>;

export interface ScanTime {
  /** The Unix time that decides which values have expired. @default the current time */
  readonly asOfMs?: number | undefined;
}

/** Returns the clock by which the values of a scan expire. */
export function clockOf(
  { asOfMs }: ScanTime,
  time: Pick<HostTime, 'wallMs'>,
): Pick<HostTime, 'wallMs'> {
  return asOfMs === undefined ? time : { wallMs: asOfMs };
}

export class LiveRecords {
  private readonly time: Pick<HostTime, 'wallMs'>;
  private readonly signal: AbortSignal | null;
  private readonly read: ReadRecord;
  private leftCount: number;
  /** The index of the next record in the current page. */
  private position = 0;

  constructor(
    scan: ScanTime & { readonly limit: number; readonly includesExpired?: boolean },
    time: Pick<HostTime, 'wallMs'>,
    signal: AbortSignal | null,
    read: ReadRecord,
  ) {
    this.time = scan.includesExpired ? { wallMs: 0 } : clockOf(scan, time);
    this.signal = signal;
    this.read = read;
    this.leftCount = scan.limit;
  }

  get isAtLimit(): boolean {
    return this.leftCount === 0;
  }

  /**
   * Yields the live records of a page. A record that the page omits can be large, so it is read only
   * when the consumer reaches it.
   *
   * @param fetchedMs A wall-clock time before any record of the page was requested.
   */
  async *of(page: readonly FoundRecord[], fetchedMs: number): Batches<ScannedRecord> {
    this.position = 0;
    while (this.position < page.length && !this.isAtLimit) {
      yield this.untilNextRead(page, fetchedMs);
      const found = page[this.position++];
      if (found === undefined || this.isAtLimit) return;
      const record = await this.read(found);
      checkAborted('Scan', this.signal);
      if (record === null || this.hasExpired(record)) continue;
      this.leftCount--;
      yield [{ ...found, record }];
    }
  }

  private *untilNextRead(page: readonly FoundRecord[], fetchedMs: number): Iterable<ScannedRecord> {
    for (; this.position < page.length && !this.isAtLimit; this.position++) {
      checkAborted('Scan', this.signal);
      const found = page[this.position]!;
      if (found.record === null) return;
      if (!this.hasExpired(found.record)) {
        this.leftCount--;
        yield found as ScannedRecord;
      } else if (expiryOfRecord(found.record) > fetchedMs) return;
    }
  }

  private hasExpired(record: Uint8Array): boolean {
    return mayExpire(record) && expiryOfRecord(record) <= this.time.wallMs;
  }
}
