/**
 * Finds a consistent cut across the write-ahead logs of all nodes, without pausing the application
 * that writes them.
 *
 * The logs are read in rounds until one round finds no new row in any of them. Each log then had the
 * same end in that round as in the previous one, so all logs had these ends at the instant between
 * the two rounds. A crash at that instant would leave the same state, and a cluster can recover from
 * any crash.
 */
import { hostTime } from '../../system/host-time.ts';
import type { LogAppender } from './log-appender.ts';
import type { LogTail } from './log-tail.ts';

/**
 * The timeout of the search for a consistent cut, which reads all logs repeatedly until none has a
 * new commit. One such round takes microseconds for each node.
 */
const SEARCH_MS_MAX = 2000;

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
 */
export function readToConsistentCut(logs: readonly FollowedLog[]): CutOutcome {
  const endMs = hostTime.nowMs + SEARCH_MS_MAX;
  for (const log of logs) while (appendNewCommits(log) && hostTime.nowMs < endMs);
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
