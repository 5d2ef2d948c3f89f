/**
 * Resumes the callbacks of concurrent transactions a few at a time. If they compute, for example to hash passwords, the
 * event loop then runs between them, and serves other requests. Without this, all callbacks whose reads have completed
 * together would run in one iteration.
 */

/** Callbacks yield to the event loop after this time. */
const SLICE_MS = 25;
/** The time is checked between groups, whose size doubles up to this limit. */
const GROUP_COUNT_MAX = 16;

/** Returns an implementation of `HostTime.pace`. */
export function createCallbackPacer(
  now: () => number,
  afterMicrotasks: () => Promise<void>,
  inNextIteration: (callback: () => void) => unknown,
): () => Promise<void> {
  const ready: (() => void)[] = [];
  let slice: { readonly endMs: number; readonly over: Promise<void> } | null = null;
  const resumeAll = async (): Promise<void> => {
    for (let count = 1; ready.length > 0; count = Math.min(GROUP_COUNT_MAX, 2 * count)) {
      await afterMicrotasks();
      if (slice !== null && now() > slice.endMs) {
        await slice.over;
        count = 1;
      }
      slice ??= {
        endMs: now() + SLICE_MS,
        over: new Promise<void>(inNextIteration).then(() => {
          slice = null;
        }),
      };
      for (const resume of ready.splice(0, count)) resume();
    }
  };
  return () =>
    new Promise((resolve) => {
      if (ready.push(resolve) === 1) void resumeAll();
    });
}
