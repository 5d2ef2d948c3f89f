/**
 * Limits how often an idle worker thread collects its garbage (`idle-heap.ts`). The requests after a
 * forced collection are slower until V8 has warmed up again, so an application with bursts of load
 * must not get a collection in every pause. All durations are in idle periods (`background.idleMs`).
 */

/** One pause may need two collections: one before the stores flush, and one after. */
const COUNT_PER_WINDOW = 2;
const WINDOW_PERIOD_COUNT = 120;

/** A thread that has been idle this long is exempt from the limit. */
const LONG_PAUSE_PERIOD_COUNT = 12;

export class CollectionSchedule {
  private readonly periodMs: number;
  private lastBusyMs = 0;
  private recentTimesMs: number[] = [];

  constructor(periodMs: number) {
    this.periodMs = periodMs;
  }

  onBusy(nowMs: number): void {
    this.lastBusyMs = nowMs;
  }

  /** Returns true and counts the collection if one may start now. */
  tryStart(nowMs: number): boolean {
    const windowStartMs = nowMs - WINDOW_PERIOD_COUNT * this.periodMs;
    this.recentTimesMs = this.recentTimesMs.filter((timeMs) => timeMs > windowStartMs);
    const isLongPause = nowMs - this.lastBusyMs >= LONG_PAUSE_PERIOD_COUNT * this.periodMs;
    if (this.recentTimesMs.length >= COUNT_PER_WINDOW && !isLongPause) return false;
    this.recentTimesMs.push(nowMs);
    return true;
  }
}
