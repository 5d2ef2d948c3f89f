/**
 * Helpers for the servers' periodic background tasks, which tolerate node outages and stop when a
 * signal is aborted.
 */
import { hostTime } from '../../workers/system/host-time.ts';
import { untilAborted } from '../core/base/until-aborted.ts';
import { isRingletError } from '../core/errors.ts';

/**
 * Runs a task once and ignores a RingletError, because a later run may find the nodes up again.
 * @returns false if the cluster is closed
 */
export async function tryOnce(work: () => Promise<void>): Promise<boolean> {
  try {
    await work();
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return error.code !== 'RINGLET_CLOSED';
  }
  return true;
}

/**
 * Sleeps for `durationMs` or until the signal is aborted. The timer does not keep the process
 * alive.
 */
export function sleepUnlessAborted(durationMs: number, signal: AbortSignal): Promise<void> {
  return untilAborted(hostTime.sleep(durationMs, true), signal).catch(() => {});
}

/**
 * Runs a task repeatedly until the signal is aborted or the cluster is closed.
 * @param intervalMs The minimum delay between two runs.
 * @param factor The delay is at least this multiple of the last run's duration, which limits the
 * task's load.
 */
export async function runPeriodically(
  work: () => Promise<void>,
  intervalMs: number,
  factor: number,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const startMs = hostTime.wallMs;
    if (!(await tryOnce(work))) return;
    await sleepUnlessAborted(Math.max(intervalMs, factor * (hostTime.wallMs - startMs)), signal);
  }
}
