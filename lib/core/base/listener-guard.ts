/** Isolates a cluster from the errors of an application's listeners. */
import { bindContext } from './async-context.ts';

/** Receives what a listener threw or rejected with. */
export type OnListenerError = (error: unknown) => void;

/**
 * Wraps a listener so that it runs in the subscriber's async context, and its errors go to `onError`.
 *
 * @param onError Without it, errors stay unhandled, so that an assertion fails a simulated run.
 */
export function guardListener<Event>(
  listener: (event: Event) => unknown,
  onError: OnListenerError | undefined,
): (event: Event) => void {
  if (onError === undefined) return bindContext(listener);
  return bindContext((event: Event) => {
    new Promise((resolve) => resolve(listener(event))).catch(onError);
  });
}
