/**
 * A priority queue of the expiry times of watched items, served by a single timer.
 *
 * Invariant: the queue holds a bounded number of expiry times. A full queue evicts the times that
 * are furthest in the future. When the earliest evicted time is due, the queue requests a reload
 * ({@link ExpiryQueueOptions.onReloadNeeded}).
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { Alarm } from '../../../core/base/alarm.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import type { StepTime } from '../../../core/base/time.ts';
import type { ItemLocation } from '../format/item.ts';

interface ExpiryQueueOptions {
  readonly time: Pick<StepTime, 'wallMs' | 'sleep'>;
  readonly onDue: (location: ItemLocation, expiresMs: number) => void;
  /**
   * Called when an evicted expiry time is due. It must schedule the expiry times of all items
   * again.
   */
  readonly onReloadNeeded: () => void;
  /** The maximum number of expiry times in the queue. @default 100000 */
  readonly countMax?: number | undefined;
}

interface QueuedExpiry {
  readonly location: ItemLocation;
  /** The item's expiry as Unix time in milliseconds, or `Infinity` if it no longer expires. */
  expiresMs: number;
}

const COUNT_MAX = 100_000;
/** The maximum duration of a timer, which limits the delay if the wall clock is adjusted. */
const TIMER_MS_MAX = 60_000;

export class ExpiryQueue {
  private readonly options: ExpiryQueueOptions;
  private readonly countMax: number;
  private readonly expiries = new Map<RecordKey, QueuedExpiry>();
  /**
   * The items' expiries in order of time. A postponed expiry stays queued under its old time, and
   * is requeued with the new one when the old time is reached.
   */
  private readonly queue = new DelayQueue<QueuedExpiry>();
  /** The earliest expiry time that was evicted because the queue was full. */
  private evictedMs = Number.POSITIVE_INFINITY;
  private readonly alarm: Alarm;

  constructor(options: ExpiryQueueOptions) {
    this.options = options;
    this.countMax = options.countMax ?? COUNT_MAX;
    const { time } = options;
    const wall = {
      get nowMs() {
        return time.wallMs;
      },
      sleep: (waitMs: number) => time.sleep(waitMs, true),
    };
    this.alarm = new Alarm(wall, () => this.onAlarm(), TIMER_MS_MAX);
  }

  /** Sets an item's expiry as Unix time in milliseconds. `Infinity` cancels it. */
  schedule(location: ItemLocation, expiresMs: number): void {
    const known = this.expiries.get(location.recordKey);
    if (known !== undefined && expiresMs >= known.expiresMs) {
      known.expiresMs = expiresMs;
      return;
    }
    if (expiresMs === Number.POSITIVE_INFINITY) return;
    // An earlier expiry time needs a new queue entry. The old entry is ignored when it becomes due.
    const expiry = { location, expiresMs };
    this.expiries.set(location.recordKey, expiry);
    this.queue.push(expiresMs, expiry);
    if (this.queue.size > this.countMax) this.evictLatest();
    this.alarm.set(expiresMs);
  }

  /** Works like {@link schedule}, but never postpones an expiry that is already scheduled. */
  scheduleIfEarlier(location: ItemLocation, expiresMs: number): void {
    const knownMs = this.expiries.get(location.recordKey)?.expiresMs ?? Number.POSITIVE_INFINITY;
    if (expiresMs < knownMs) this.schedule(location, expiresMs);
  }

  clear(): void {
    this.expiries.clear();
    this.queue.retain(() => false);
    this.evictedMs = Number.POSITIVE_INFINITY;
  }

  /** Evicts the latest expiry times until the queue is half full. */
  private evictLatest(): void {
    const known = [...this.expiries.values()].filter(({ expiresMs }) => Number.isFinite(expiresMs));
    known.sort((a, b) => a.expiresMs - b.expiresMs);
    const [first] = known.splice(this.countMax / 2);
    if (first !== undefined) this.evictedMs = Math.min(this.evictedMs, first.expiresMs);
    this.expiries.clear();
    for (const expiry of known) this.expiries.set(expiry.location.recordKey, expiry);
    this.queue.retain((expiry) => this.expiries.get(expiry.location.recordKey) === expiry);
  }

  private onAlarm(): void {
    const { time, onDue, onReloadNeeded } = this.options;
    const { wallMs } = time;
    while (this.queue.dueMs <= wallMs) {
      const expiry = this.queue.pop();
      const { location, expiresMs } = expiry;
      if (this.expiries.get(location.recordKey) !== expiry) continue;
      if (expiresMs > wallMs && Number.isFinite(expiresMs)) {
        this.queue.push(expiresMs, expiry);
        continue;
      }
      this.expiries.delete(location.recordKey);
      if (expiresMs <= wallMs) onDue(location, expiresMs);
    }
    if (this.evictedMs <= wallMs) {
      this.evictedMs = Number.POSITIVE_INFINITY;
      onReloadNeeded();
    }
    this.alarm.set(Math.min(this.queue.dueMs, this.evictedMs));
  }
}
