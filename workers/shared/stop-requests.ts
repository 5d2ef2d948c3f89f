/**
 * Handles `ringlet stop` in the host process.
 *
 * Invariant: a process ignores stop requests unless it has opted in, which applications cannot do.
 */
import type { StopResponse } from './host-messages.ts';

let onStopRequest: (() => void) | null = null;

/** Makes this process accept stop requests. `shutDown` must close its cluster, and be idempotent. */
export function acceptStopRequests(shutDown: () => void): void {
  onStopRequest = shutDown;
}

export function handleStopRequest(): StopResponse {
  onStopRequest?.();
  return { pid: process.pid, isStopping: onStopRequest !== null };
}
