/**
 * Turns the writes in a table's stream into the changes that one reader is told.
 *
 * A list of the items that exist and the stream fit together although nobody stops writing. Each write names the ticket
 * that it has replaced, so the writes of an item are told from the one on that follows the listed ticket.
 */
import { hostTime } from '../../workers/system/host-time.ts';
import type { RecordKey } from '../base/address.ts';
import { RingletError } from '../errors.ts';
import type { ChangeQueue } from '../map/watch/change-queue.ts';
import type { WatchRequest } from '../map/watch/change-source.ts';
import type { StreamedWrite } from './stream-reader.ts';
import type { TableRecord } from './table-format.ts';

/** In place of a listed ticket: the stream has reached it. */
const REACHED = -1;

/** No write takes longer to get into the stream. */
const STREAM_DELAY_MS_MAX = 60_000;

/** Memory of a write beside its key and its values. */
const WRITE_BYTES = 1000;

export class TableWatch {
  readonly request: WatchRequest;
  readonly queue: ChangeQueue;
  /** Items that have ended by then are no news, by the wall clock. */
  readonly sinceMs = hostTime.wallMs;
  private readonly bytesMax: number;
  /** The tickets of the listed items; `null` once the stream is past them all. */
  private listed: Map<RecordKey, number> | null;
  private listedMs = Number.POSITIVE_INFINITY;
  /** The writes that have come while items are listed. */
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

  /** Takes a record that a list has found, also that of a deleted item. */
  list(recordKey: RecordKey, record: TableRecord): void {
    this.listed!.set(recordKey, record.ticket);
    if (record.expiresMs <= this.sinceMs) return;
    this.queue.add({ recordKey, item: record, before: null, isInitial: true });
  }

  endList(): void {
    const held = this.held!;
    this.held = null;
    this.listedMs = hostTime.nowMs;
    for (const write of held) this.onWrite(write);
  }

  /** All that the stream had at this moment of the monotonic clock has been read. */
  onReadUntil(timeMs: number): void {
    if (timeMs >= this.listedMs + STREAM_DELAY_MS_MAX) this.listed = null;
  }

  onWrite(write: StreamedWrite): void {
    const { recordKey } = write.location;
    if (this.held !== null) {
      this.hold(write);
      return;
    }
    const ticket = this.listed === null ? REACHED : (this.listed.get(recordKey) ?? 0);
    if (ticket !== REACHED && ticket !== write.before.ticket) return;
    this.listed?.set(recordKey, REACHED);
    this.tell(write);
  }

  private hold(write: StreamedWrite): void {
    const { location, before, record } = write;
    this.held!.push(write);
    this.heldBytes += WRITE_BYTES + location.recordKey.length;
    this.heldBytes += (before.value?.length ?? 0) + (record.value?.length ?? 0);
    if (this.heldBytes <= this.bytesMax) return;
    const problem = `watch: ${this.held!.length} changes wait for the list of the items`;
    this.queue.close(new RingletError('RINGLET_WATCH_BEHIND', problem));
  }

  private tell({ location: { recordKey }, before: old, record }: StreamedWrite): void {
    const isForgotten = record.ticket === 0 && old.expiresMs <= hostTime.wallMs;
    const hadEnded = old.value !== null && (record.followsEnd === true || isForgotten);
    if (hadEnded && old.expiresMs > this.sinceMs) {
      const item = { ...old, value: null };
      this.queue.add({ recordKey, item, before: old.value, isInitial: false });
    }
    const before = hadEnded ? null : old.value;
    if (before === null && record.value === null) return;
    this.queue.add({ recordKey, item: record, before, isInitial: false });
  }
}
