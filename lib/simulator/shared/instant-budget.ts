/**
 * Lets virtual time pass during a loop of awaited calls that need no message. Such calls take no virtual
 * time, so a loop that waits for a sleep or an expiry would otherwise never end.
 */
import { queueMicrotask, type Timing } from '../../core/base/time.ts';

/** The number of calls at one instant after which they pause. Calls without an `await` between them count once. */
const CALL_COUNT_MAX = 1024;
/** The pause doubles up to this duration while the loop continues, so that a long wait stays cheap. */
const PAUSE_MS_MAX = 128;

/** Returns an implementation of `HostTime.yieldIfDue`. */
export function createInstantBudget(time: Timing): () => Promise<void> | null {
  let instantMs = 0;
  let callCount = 0;
  let isCounted = false;
  let pauseMs = 1;
  let pause: Promise<void> | null = null;
  return () => {
    if (time.nowMs !== instantMs) {
      pauseMs = pause === null ? 1 : Math.min(2 * pauseMs, PAUSE_MS_MAX);
      instantMs = time.nowMs;
      callCount = 0;
      pause = null;
    }
    if (!isCounted && pause === null) {
      isCounted = true;
      queueMicrotask(() => {
        isCounted = false;
      });
      if (++callCount > CALL_COUNT_MAX) pause = time.sleep(pauseMs);
    }
    return pause;
  };
}
