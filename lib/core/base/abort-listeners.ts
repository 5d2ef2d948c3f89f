/**
 * Adds and removes abort listeners in constant time. Node.js searches all listeners of a signal whenever one is added,
 * so a burst of calls that share a signal would have a quadratic cost. Each signal therefore gets one real listener,
 * which is removed together with the last of ours.
 */

class Listeners extends Set<() => void> {
  /** A signal calls this method of a listener object. */
  handleEvent(): void {
    for (const listener of this) listener();
  }
}

const bySignal = new WeakMap<AbortSignal, Listeners>();

/** Works like `signal.addEventListener('abort', listener)`. The listener must not throw. */
export function addAbortListener(
  signal: AbortSignal | null | undefined,
  listener: () => void,
): void {
  if (!signal) return;
  let listeners = bySignal.get(signal);
  if (listeners === undefined) {
    listeners = new Listeners();
    bySignal.set(signal, listeners);
  }
  if (listeners.size === 0) signal.addEventListener('abort', listeners);
  listeners.add(listener);
}

export function removeAbortListener(
  signal: AbortSignal | null | undefined,
  listener: () => void,
): void {
  const listeners = signal && bySignal.get(signal);
  if (listeners?.delete(listener) && listeners.size === 0)
    signal!.removeEventListener('abort', listeners);
}
