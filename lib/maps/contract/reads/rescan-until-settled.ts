/**
 * Closes a gap between a scan and the change feed. After a crash, an in-doubt write may have created
 * an item on a single node (`in-doubt-writes.ts`). A scan that stores no fence misses the item while that
 * node is down, and the item appears without a change when the node returns. Code that keeps the result of a scan
 * current with changes must therefore scan again.
 *
 * Invariant: the last scan starts after all in-doubt writes have been resolved.
 */
import { FailureStreak } from '../../../core/base/failure-streak.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { isRingletError } from '../../../core/errors.ts';

const INTERVAL_MS = 2000;
/** The pause after a scan is at least this multiple of its duration, which limits its load. */
const PAUSE_FACTOR = 10;

export interface Rescan {
  readonly time: HostTime;
  /** Names the scan in a warning if it keeps failing. */
  readonly activity: string;
  /** Returns true if no in-doubt writes can exist. */
  isSettled(): Promise<boolean>;
  hasEnded(): boolean;
  scan(): Promise<void>;
}

/** Call this before the first scan. After a clean shutdown, it returns without scanning. */
export async function rescanUntilSettled(rescan: Rescan): Promise<void> {
  const { time } = rescan;
  if (await rescan.isSettled().catch(() => false)) return;
  const failures = new FailureStreak(time, rescan.activity);
  for (let dueMs = 0; ; ) {
    await time.sleep(INTERVAL_MS, true);
    if (rescan.hasEnded()) return;
    try {
      const isLast = await rescan.isSettled();
      const startMs = time.nowMs;
      if (!isLast && startMs < dueMs) continue;
      await rescan.scan();
      if (isLast) return;
      failures.reset();
      dueMs = time.nowMs + PAUSE_FACTOR * (time.nowMs - startMs);
    } catch (error) {
      if (isRingletError(error, 'RINGLET_CLOSED')) return;
      failures.add(error);
    }
  }
}
