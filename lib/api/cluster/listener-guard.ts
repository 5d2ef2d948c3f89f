/** Isolates a cluster from the errors of an application's listeners. */

/** Receives what a listener threw or rejected with. */
export type OnListenerError = (error: unknown) => void;

/**
 * Wraps a listener so that its errors go to `onError`.
 *
 * @param onError Without it, errors stay unhandled, so that an assertion fails a simulated run.
 */
export function guardListener<Event>(
  listener: (event: Event) => unknown,
  onError: OnListenerError | undefined,
): (event: Event) => void {
  if (onError === undefined) return listener;
  return (event) => {
    new Promise((resolve) => resolve(listener(event))).catch(onError);
  };
}
