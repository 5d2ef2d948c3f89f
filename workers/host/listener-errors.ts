/**
 * Reports errors thrown by an application's listeners, which must not crash the process that runs
 * the nodes.
 */
import { messageOf, stacksOf } from '../../lib/core/errors.ts';

let lastMessage: string | null = null;

/** Emits a process warning. An error that repeats the previous one is skipped, to avoid a flood. */
export function warnOfListenerError(error: unknown): void {
  const message = `A listener of a Ringlet cluster failed: ${messageOf(error)}`;
  if (message === lastMessage) return;
  lastMessage = message;
  process.emitWarning(message, { code: 'RINGLET_LISTENER_FAILED', detail: stacksOf(error) });
}
