/**
 * When items expire that somebody watches. One timer serves all of them.
 *
 * Invariant: it knows a limited number of ends, the next ones. Before later ones are due it asks for them
 * again ({@link ItemEndsOptions.onForgotten}).
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { Alarm } from '../../../core/base/alarm.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import type { StepTime } from '../../../core/base/time.ts';
import type { ItemLocation } from '../item-requests.ts';

interface ItemEndsOptions {
  readonly time: Pick<StepTime, 'wallMs' | 'sleep'>;
  readonly onDue: (location: ItemLocation) => void;
  /** Must add the ends of all items anew. */
  readonly onForgotten: () => void;
  /** Ends that it knows at a time. @default 100000 */
  readonly countMax?: number | undefined;
}

interface ItemEnd {
  readonly location: ItemLocation;
  /** `Infinity` if the item has no end any more. */
  expiresMs: number;
}

const COUNT_MAX = 100_000;
/** The wall clock may be set meanwhile, so no timer is longer. */
const LOOK_MS_MAX = 60_000;

export class ItemEnds {
  private readonly options: ItemEndsOptions;
  private readonly countMax: number;
  private readonly ends = new Map<RecordKey, ItemEnd>();
  /** Each end once. One that was put off stays where it is, and is then looked at too early. */
  private readonly queue = new DelayQueue<ItemEnd>();
  /** The first end that was forgotten for want of room. */
  private forgottenMs = Number.POSITIVE_INFINITY;
  private readonly alarm: Alarm;

  constructor(options: ItemEndsOptions) {
    this.options = options;
    this.countMax = options.countMax ?? COUNT_MAX;
    const { time } = options;
    const wall = {
      get nowMs() {
        return time.wallMs;
      },
      sleep: (waitMs: number) => time.sleep(Math.min(waitMs, LOOK_MS_MAX), true),
    };
    this.alarm = new Alarm(wall, () => this.look());
  }

  /** Notes when an item expires: in milliseconds since 1970, `Infinity` if it does not. */
  note(location: ItemLocation, expiresMs: number): void {
    const known = this.ends.get(location.recordKey);
    if (known !== undefined && expiresMs >= known.expiresMs) {
      known.expiresMs = expiresMs;
      return;
    }
    if (expiresMs === Number.POSITIVE_INFINITY) return;
    // An earlier end needs a place of its own in the queue. The other one is no longer the item's.
    const end = { location, expiresMs };
    this.ends.set(location.recordKey, end);
    this.queue.push(expiresMs, end);
    if (this.queue.size > this.countMax) this.forgetLater();
    this.alarm.set(expiresMs);
  }

  /** As {@link note}, but leaves an earlier end that is known. */
  noteEarlier(location: ItemLocation, expiresMs: number): void {
    const knownMs = this.ends.get(location.recordKey)?.expiresMs ?? Number.POSITIVE_INFINITY;
    if (expiresMs < knownMs) this.note(location, expiresMs);
  }

  clear(): void {
    this.ends.clear();
    this.queue.retain(() => false);
    this.forgottenMs = Number.POSITIVE_INFINITY;
  }

  /** Keeps the next ends, half of as many as there may be. */
  private forgetLater(): void {
    const known = [...this.ends.values()].filter(({ expiresMs }) => Number.isFinite(expiresMs));
    known.sort((a, b) => a.expiresMs - b.expiresMs);
    const [first] = known.splice(this.countMax / 2);
    if (first !== undefined) this.forgottenMs = Math.min(this.forgottenMs, first.expiresMs);
    this.ends.clear();
    for (const end of known) this.ends.set(end.location.recordKey, end);
    this.queue.retain((end) => this.ends.get(end.location.recordKey) === end);
  }

  private look(): void {
    const { time, onDue, onForgotten } = this.options;
    const { wallMs } = time;
    while (this.queue.dueMs <= wallMs) {
      const end = this.queue.pop();
      const { location, expiresMs } = end;
      if (this.ends.get(location.recordKey) !== end) continue;
      if (expiresMs > wallMs && Number.isFinite(expiresMs)) {
        this.queue.push(expiresMs, end);
        continue;
      }
      this.ends.delete(location.recordKey);
      if (expiresMs <= wallMs) onDue(location);
    }
    if (this.forgottenMs <= wallMs) {
      this.forgottenMs = Number.POSITIVE_INFINITY;
      onForgotten();
    }
    this.alarm.set(Math.min(this.queue.dueMs, this.forgottenMs));
  }
}
