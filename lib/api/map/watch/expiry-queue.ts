/**
 * When items expire that somebody watches. One timer serves all of them.
 *
 * Invariant: it knows a limited number of ends, the next ones. Before later ones are due it asks for them
 * again ({@link ExpiryQueueOptions.onReloadNeeded}).
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { Alarm } from '../../../core/base/alarm.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import type { StepTime } from '../../../core/base/time.ts';
import type { ItemLocation } from '../item-requests.ts';

interface ExpiryQueueOptions {
  readonly time: Pick<StepTime, 'wallMs' | 'sleep'>;
  readonly onDue: (location: ItemLocation) => void;
  /** Must add the ends of all items anew. */
  readonly onReloadNeeded: () => void;
  /** Ends that it knows at a time. @default 100000 */
  readonly countMax?: number | undefined;
}

interface QueuedExpiry {
  readonly location: ItemLocation;
  /** `Infinity` if the item has no end any more. */
  expiresMs: number;
}

const COUNT_MAX = 100_000;
/** The wall clock may be set meanwhile, so no timer is longer. */
const TIMER_MS_MAX = 60_000;

export class ExpiryQueue {
  private readonly options: ExpiryQueueOptions;
  private readonly countMax: number;
  private readonly expiries = new Map<RecordKey, QueuedExpiry>();
  /** Each end once. One that was put off stays where it is, and is then looked at too early. */
  private readonly queue = new DelayQueue<QueuedExpiry>();
  /** The first end that was forgotten for want of room. */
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
      sleep: (waitMs: number) => time.sleep(Math.min(waitMs, TIMER_MS_MAX), true),
    };
    this.alarm = new Alarm(wall, () => this.onAlarm());
  }

  /** Notes when an item expires: in milliseconds since 1970, `Infinity` if it does not. */
  schedule(location: ItemLocation, expiresMs: number): void {
    const known = this.expiries.get(location.recordKey);
    if (known !== undefined && expiresMs >= known.expiresMs) {
      known.expiresMs = expiresMs;
      return;
    }
    if (expiresMs === Number.POSITIVE_INFINITY) return;
    // An earlier end needs a place of its own in the queue. The other one is no longer the item's.
    const expiry = { location, expiresMs };
    this.expiries.set(location.recordKey, expiry);
    this.queue.push(expiresMs, expiry);
    if (this.queue.size > this.countMax) this.evictLatest();
    this.alarm.set(expiresMs);
  }

  /** As {@link schedule}, but leaves an earlier end that is known. */
  scheduleIfEarlier(location: ItemLocation, expiresMs: number): void {
    const knownMs = this.expiries.get(location.recordKey)?.expiresMs ?? Number.POSITIVE_INFINITY;
    if (expiresMs < knownMs) this.schedule(location, expiresMs);
  }

  clear(): void {
    this.expiries.clear();
    this.queue.retain(() => false);
    this.evictedMs = Number.POSITIVE_INFINITY;
  }

  /** Keeps the next ends, half of as many as there may be. */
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
      if (expiresMs <= wallMs) onDue(location);
    }
    if (this.evictedMs <= wallMs) {
      this.evictedMs = Number.POSITIVE_INFINITY;
      onReloadNeeded();
    }
    this.alarm.set(Math.min(this.queue.dueMs, this.evictedMs));
  }
}
