/** Stops a worker when its AbortSignal aborts or the process receives one of its `endOn` signals. */
import { setTimeout } from '../../workers/system/host-time.ts';
import { SAME_SIGNAL_MS, type StopSignal, stopSignals } from '../../workers/system/signals.ts';
import { checkOneOf, invalidOption } from '../core/base/check.ts';

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkEndOn(endOn: unknown = []): StopSignal[] {
  if (!Array.isArray(endOn)) throw invalidOption('endOn', endOn, "an array such as ['SIGTERM']");
  return endOn.map((name) => checkOneOf('endOn', name, stopSignals));
}

/**
 * Calls `stop` when the AbortSignal is aborted or a process signal arrives. After the first process
 * signal, the listeners stay for {@link SAME_SIGNAL_MS} to absorb duplicates, even if the worker
 * stops sooner, because the application may still be closing its cluster. A later signal has its
 * default effect, which is to terminate the process.
 * @returns a function to call when the worker has stopped
 */
export function listenForStop(
  signal: AbortSignal | null,
  names: readonly StopSignal[],
  stop: () => void,
): () => void {
  let isSignaled = false;
  const removeListeners = () => {
    for (const name of names) process.off(name, onSignal);
  };
  const onSignal = () => {
    if (isSignaled) return;
    isSignaled = true;
    setTimeout(removeListeners, SAME_SIGNAL_MS).unref();
    stop();
  };
  for (const name of names) process.on(name, onSignal);
  signal?.addEventListener('abort', stop);
  return () => {
    signal?.removeEventListener('abort', stop);
    if (!isSignaled) removeListeners();
  };
}
