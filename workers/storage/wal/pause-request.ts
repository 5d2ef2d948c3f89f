/**
 * Pause requests, with which a backup in another process asks the nodes to stop committing, so that
 * it can find a consistent cut. A request is an empty file next to the high-water marks.
 *
 * Invariants:
 * 1. A request is advisory. The backup proves its cut from the logs alone.
 * 2. A thread honors each request once, for at most {@link PAUSE_MS_MAX}, and then runs for at least
 *    as long as it has paused. A backup that is killed or suspended therefore cannot stall it.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hostTime } from '../../system/host-time.ts';
import { removeSlotFile, writeSlotFile } from './replication-slots.ts';

export const PAUSE_FILE = 'pause-request';

/**
 * The longest time for which a backup can suspend the turns of a thread. Other nodes consider a node
 * down after two seconds of silence.
 */
export const PAUSE_MS_MAX = 500;

/** The interval at which a busy thread looks for a request. An idle thread does not wake up for it. */
const POLL_MS = 25;

/** An older request was left behind by a process that has been killed. */
const REQUEST_AGE_MS_MAX = 10_000;

/**
 * Asks the nodes whose high-water marks are in these directories to pause. It has no effect in a
 * read-only directory.
 *
 * @returns a function that withdraws the request
 */
export function requestPause(directories: readonly string[]): () => void {
  const files = directories.map((directory) => path.join(directory, PAUSE_FILE));
  for (const file of files) writeSlotFile(file, '');
  return () => files.forEach(removeSlotFile);
}

/** Decides for one thread whether it must pause. */
export class PauseMonitor {
  private readonly findMarkPath: () => string | undefined;
  private nextPollMs = 0;
  private pausedSinceMs: number | null = null;
  /** The modification time of the last request that was honored, which identifies it. */
  private honoredRequest: number | null = null;

  /** @param findMarkPath Returns the path of the high-water mark of any running node. */
  constructor(findMarkPath: () => string | undefined) {
    this.findMarkPath = findMarkPath;
  }

  isPaused(nowMs: number): boolean {
    if (nowMs < this.nextPollMs) return false;
    const request = this.readRequest();
    if (this.pausedSinceMs === null && request !== null && request !== this.honoredRequest) {
      this.pausedSinceMs = nowMs;
      this.honoredRequest = request;
    }
    const pausedMs = nowMs - (this.pausedSinceMs ?? nowMs);
    if (this.pausedSinceMs !== null && request !== null && pausedMs < PAUSE_MS_MAX) return true;
    this.pausedSinceMs = null;
    this.nextPollMs = nowMs + Math.max(POLL_MS, Math.min(pausedMs, PAUSE_MS_MAX));
    return false;
  }

  private readRequest(): number | null {
    const markPath = this.findMarkPath();
    if (markPath === undefined) return null;
    try {
      const file = path.join(path.dirname(markPath), PAUSE_FILE);
      const modifiedMs = fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
      return Math.abs(hostTime.wallMs - modifiedMs) <= REQUEST_AGE_MS_MAX ? modifiedMs : null;
    } catch {
      // The stores report a failing disk themselves.
      return null;
    }
  }
}
