/**
 * One watch of a table's map. It converts stream records into changes, and merges them with the
 * optional initial scan.
 *
 * Writes continue during the scan. Each stream record includes the etag that it replaced, so an
 * item's records are skipped until the one that replaces the scanned etag. That record and all
 * later ones are reported.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { RingletError } from '../../core/errors.ts';
import type { ChangeQueue } from '../../maps/contract/store/change-queue.ts';
import type { WatchRequest } from '../../maps/contract/store/change-source.ts';
import type { StreamedWrite } from './stream-reader.ts';
import { recordAsItem, type TableRecord } from './table-format.ts';

/**
 * Marks an item for which the stream has caught up with the watch's initial scan. This value is
 * stored in place of the scanned etag. All further stream records of the item are reported.
 */
const REACHED = -1;

/** An upper bound on how long a write takes to appear in the stream. */
const STREAM_DELAY_MS_MAX = 60_000;

/** The estimated memory of a buffered write, excluding its key and values. */
const WRITE_BYTES = 1000;

export class TableWatch {
  readonly request: WatchRequest;
  readonly queue: ChangeQueue;
  /** The Unix time at which the watch was opened. Earlier expirations are not reported. */
  readonly sinceMs = hostTime.wallMs;
  private readonly bytesMax: number;
  /**
   * The etag of each item in the initial scan, used to skip stream records that predate the scan.
   * It becomes `null` once no such record can arrive anymore.
   */
  private listed: Map<RecordKey, number> | null;
  private listedMs = Number.POSITIVE_INFINITY;
  /** The writes that are buffered during the initial scan, or `null` if no scan is running. */
  private held: StreamedWrite[] | null;
  private heldBytes = 0;

  constructor(request: WatchRequest, queue: ChangeQueue, bytesMax: number) {
    this.request = request;
    this.queue = queue;
    this.bytesMax = bytesMax;
    this.listed = request.isInitial ? new Map() : null;
    this.held = request.isInitial ? [] : null;
  }

  has(key: RecordKey): boolean {
    return key >= this.request.from && key < this.request.to;
  }

  /** Handles a record from the initial scan, which may be a tombstone. */
  list(recordKey: RecordKey, record: TableRecord): void {
    this.listed!.set(recordKey, record.etag);
    if (record.expiresMs <= this.sinceMs) return;
    this.queue.add({ recordKey, item: recordAsItem(record), before: null, isInitial: true });
  }

  endList(): void {
    const held = this.held!;
    this.held = null;
    this.listedMs = hostTime.nowMs;
    for (const write of held) this.onWrite(write);
  }

  /** Records that the stream has been read up to this time on the monotonic clock. */
  onReadUntil(timeMs: number): void {
    if (timeMs >= this.listedMs + STREAM_DELAY_MS_MAX) this.listed = null;
  }

  onWrite(write: StreamedWrite): void {
    const { recordKey } = write.location;
    if (this.held !== null) {
      this.hold(write);
      return;
    }
    const etag = this.listed === null ? REACHED : (this.listed.get(recordKey) ?? 0);
    if (etag !== REACHED && etag !== write.before.etag) return;
    this.listed?.set(recordKey, REACHED);
    this.notify(write);
  }

  private hold(write: StreamedWrite): void {
    const { location, before, record } = write;
    this.held!.push(write);
    this.heldBytes += WRITE_BYTES + location.recordKey.length;
    this.heldBytes += (before.value?.length ?? 0) + (record.value?.length ?? 0);
    if (this.heldBytes <= this.bytesMax) return;
    const problem = `watch(): the buffer overflowed, because ${this.held!.length} changes arrived while the initial items were being listed`;
    const advice = 'Start a new watch, and consume its initial items faster or watch fewer items.';
    this.queue.close(new RingletError('RINGLET_WATCH_BEHIND', problem, { advice }));
  }

  private notify({ location: { recordKey }, before: old, record }: StreamedWrite): void {
    const isForgotten = record.etag === 0 && old.expiresMs <= hostTime.wallMs;
    const hadExpired = old.value !== null && (record.replacesExpired === true || isForgotten);
    if (hadExpired && old.expiresMs > this.sinceMs) {
      const item = { ...recordAsItem(old), value: null };
      this.queue.add({ recordKey, item, before: old.value, isInitial: false });
    }
    const before = hadExpired ? null : old.value;
    if (before === null && record.value === null) return;
    this.queue.add({ recordKey, item: recordAsItem(record), before, isInitial: false });
  }
}
