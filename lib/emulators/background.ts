/**
 * Helpers for the servers' periodic background tasks, which tolerate node outages and stop when a
 * signal is aborted.
 */

import { hostTime } from '../../workers/system/host-time.ts';
import { FailureStreak } from '../core/base/failure-streak.ts';
import { untilAborted } from '../core/base/until-aborted.ts';
import { isRingletError } from '../core/errors.ts';

/**
 * Runs a task once and ignores a RingletError, because a later run may find the nodes up again.
 * @param failures Counts the failures of a task that is repeated.
 * @returns false if the cluster is closed
 */
export async function tryOnce(
  work: () => Promise<void>,
  failures?: FailureStreak,
): Promise<boolean> {
  try {
    await work();
    failures?.reset();
  } catch (error) {
    if (!isRingletError(error)) throw error;
    if (error.code === 'RINGLET_CLOSED') return false;
    failures?.add(error);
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
 * @param activity Names the task in a warning if it keeps failing.
 * @param intervalMs The minimum delay between two runs.
 * @param factor The delay is at least this multiple of the last run's duration, which limits the
 * task's load.
 */
export async function runPeriodically(
  activity: string,
  work: () => Promise<void>,
  intervalMs: number,
  factor: number,
  signal: AbortSignal,
): Promise<void> {
  const failures = new FailureStreak(hostTime, activity);
  while (!signal.aborted) {
    const startMs = hostTime.wallMs;
    if (!(await tryOnce(work, failures))) return;
    await sleepUnlessAborted(Math.max(intervalMs, factor * (hostTime.wallMs - startMs)), signal);
  }
}

const RETRY_MS = 1000;

/** Retries a task until it succeeds, the signal is aborted or the cluster is closed. */
export function retryUntilDone(
  activity: string,
  work: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const done = new AbortController();
  const attempt = () => work().then(() => done.abort());
  return runPeriodically(activity, attempt, RETRY_MS, 0, AbortSignal.any([signal, done.signal]));
}
