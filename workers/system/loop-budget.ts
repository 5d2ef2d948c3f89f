/** Measures for how long the application's calls have kept this thread's event loop in one iteration. */

/** The clock is read once for this many calls, so that most calls only increment a counter. */
const SAMPLE_COUNT = 16;
const BUSY_MS_MAX = 4;

/** Returns an implementation of `HostTime.yieldIfDue`. */
export function createLoopBudget(
  now: () => number,
  inNextIteration: (callback: () => void) => unknown,
): () => Promise<void> | null {
  let callCount = 0;
  let endMs = 0;
  let isDue = false;
  let nextIteration: Promise<void> | null = null;
  return () => {
    if (isDue) return nextIteration;
    if (++callCount < SAMPLE_COUNT) return null;
    callCount = 0;
    if (nextIteration !== null) {
      isDue = now() >= endMs;
      return null;
    }
    endMs = now() + BUSY_MS_MAX;
    nextIteration = new Promise((resolve) => {
      inNextIteration(() => {
        isDue = false;
        nextIteration = null;
        resolve();
      });
    });
    return null;
  };
}
