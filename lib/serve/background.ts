/** Work in the background, which outlasts nodes that are down and ends with a signal. */
import { hostTime } from '../../workers/system/host-time.ts';
import { untilAborted } from '../core/base/until-aborted.ts';
import { isRingletError } from '../core/errors.ts';

/** Does something that may fail, since the next attempt may find the nodes up again. @returns false if the cluster is closed */
export async function tryOnce(work: () => Promise<void>): Promise<boolean> {
  try {
    await work();
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return error.code !== 'RINGLET_CLOSED';
  }
  return true;
}

/** Sleeps, at most until the signal aborts. The process may end meanwhile. */
export function sleepUnlessAborted(durationMs: number, signal: AbortSignal): Promise<void> {
  return untilAborted(hostTime.sleep(durationMs, true), signal).catch(() => {});
}

/**
 * Does the same again and again, until the signal aborts or the cluster is closed.
 *
 * @param intervalMs The shortest pause between two times.
 * @param factor After long work the pause is this many times as long.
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
