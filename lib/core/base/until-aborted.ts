/** Lets a caller stop waiting for work that continues. */
import { addAbortListener, removeAbortListener } from './abort-listeners.ts';

/** Settles as `work` does, but rejects with the signal's reason as soon as the signal aborts. */
export async function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  let onAbort = (): void => {};
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason);
    addAbortListener(signal, onAbort);
    if (signal.aborted) onAbort();
  });
  try {
    // If the signal aborts first, a later rejection of `work` is harmless, because `Promise.race`
    // has already handled it.
    return await Promise.race([work, aborted]);
  } finally {
    removeAbortListener(signal, onAbort);
  }
}
