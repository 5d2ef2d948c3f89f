/**
 * Finds a consistent cut across the write-ahead logs of all nodes, from outside the process that
 * writes them.
 *
 * The logs are read in rounds until one round finds no new row in any of them. Each log then had the
 * same end in that round as in the previous one, so all logs had these ends at the instant between
 * the two rounds. A crash at that instant would leave the same state, and a cluster can recover from
 * any crash. If the logs keep growing, the application is asked to pause (`pause-request.ts`).
 */
import { hostTime } from '../../../system/host-time.ts';
import { requestPause } from '../../wal/pause-request.ts';
import type { LogAppender } from './log-appender.ts';
import type { LogTail } from './log-tail.ts';

/** The time limit for reading the commits that have accumulated before a search. */
const CATCH_UP_MS_MAX = 2000;

/** How long a search runs before it requests a pause. A round takes microseconds for each node. */
const UNPAUSED_MS_MAX = 250;

/** How long a search continues after it has requested a pause. */
const PAUSED_MS_MAX = 1500;

export interface FollowedLog {
  readonly id: string;
  readonly tail: LogTail;
  readonly appender: LogAppender;
}

export type CutOutcome =
  | { readonly status: 'found'; readonly wallMs: number }
  /**
   * The search for a consistent cut timed out. The rows that were read are valid, but the copied
   * logs end at different points in time.
   */
  | { readonly status: 'busy' }
  /**
   * No cut was found, because the logs of these nodes no longer continue from the copy's position.
   */
  | { readonly status: 'broken'; readonly ids: readonly string[] };

/**
 * Reads the write-ahead logs of all nodes up to a consistent cut, and appends their new rows to the
 * copy.
 *
 * @param markDirectories The directories in which a pause can be requested.
 */
export function readToConsistentCut(
  logs: readonly FollowedLog[],
  markDirectories: readonly string[] = [],
): CutOutcome {
  const endMs = hostTime.nowMs + CATCH_UP_MS_MAX;
  for (const log of logs) readBacklog(log, endMs);
  const outcome = search(logs, UNPAUSED_MS_MAX);
  if (outcome.status !== 'busy') return outcome;
  // This shortens the pause, because a search notices a rotated log only when all logs rest.
  catchUp(logs, CATCH_UP_MS_MAX);
  const resume = requestPause(markDirectories);
  try {
    return search(logs, PAUSED_MS_MAX);
  } finally {
    resume();
  }
}

/** Reads each log to its current end, also across a rotation. The ends do not form a cut. */
export function catchUp(logs: readonly FollowedLog[], durationMsMax: number): void {
  const endMs = hostTime.nowMs + durationMsMax;
  for (const log of logs) {
    readBacklog(log, endMs);
    if (log.tail.check() === 'moved') readBacklog(log, endMs);
  }
}

function readBacklog(log: FollowedLog, endMs: number): void {
  while (appendNewCommits(log) && hostTime.nowMs < endMs);
}

function search(logs: readonly FollowedLog[], durationMsMax: number): CutOutcome {
  const endMs = hostTime.nowMs + durationMsMax;
  do {
    const { wallMs } = hostTime;
    if (logs.filter(appendNewCommits).length > 0) continue;
    const states = logs.map(({ tail }) => tail.check());
    const ids = logs.filter((_, index) => states[index] === 'broken').map(({ id }) => id);
    if (ids.length > 0) return { status: 'broken', ids };
    if (!states.includes('moved')) return { status: 'found', wallMs };
  } while (hostTime.nowMs < endMs);
  return { status: 'busy' };
}

/**
 * Appends the next rows of a source log to the copy. Returns `false` if the log has no new rows.
 */
function appendNewCommits({ tail, appender }: FollowedLog): boolean {
  const rows = tail.read();
  if (rows !== null) appender.add(rows);
  return rows !== null;
}
