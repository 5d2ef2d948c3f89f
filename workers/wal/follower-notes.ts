/**
 * The notes that followers (`workers/follow/`) leave beside the high-water marks. A note says which
 * commits of each store a follower has, and which store's file it is copying. A store reads the notes
 * only when it is about to reuse or delete a log, so they cost nothing at rest and nothing for a put.
 *
 * Invariant: a note is a wish. A store follows it within limits, and never waits for a follower.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hostTime } from '../system/host-time.ts';

export const NOTE_PREFIX = 'follower-';

/** A note that was not renewed for this long no longer counts. Its follower has ended for good. */
export const NOTE_MS_MAX = 86_400_000;

/** The same for the wish to leave a file as it is, which costs the store more. */
export const COPYING_MS_MAX = 10_000;

/** The disk must have this many times the room that is kept for followers. Other stores keep as much. */
const ROOM_FACTOR = 16;

export interface FollowerNote {
  /** For each node the last commit in each of the follower's copies. */
  readonly commits: readonly (readonly [nodeId: string, commitNumber: number])[];
  /** The node whose file is being copied. */
  readonly copying: string | null;
}

/** The wishes of all followers for one store. */
export interface FollowerWishes {
  /** The commits after each of these are yet to be read. */
  readonly commitNumbers: readonly number[];
  readonly isCopying: boolean;
}

export const NO_WISHES: FollowerWishes = { commitNumbers: [], isCopying: false };

/** @param retainedBytes The size of the log that would be kept. Without room for more, no wish counts. */
export function readWishes(
  markPath: string,
  nodeId: string,
  retainedBytes: number,
): FollowerWishes {
  const folder = path.dirname(markPath);
  try {
    const names = fs.readdirSync(folder).filter((name) => name.startsWith(NOTE_PREFIX));
    if (names.length === 0) return NO_WISHES;
    const { bavail, bsize } = fs.statfsSync(folder);
    if (bavail * bsize < ROOM_FACTOR * retainedBytes) return NO_WISHES;
    const wishes = names.map((name) => readNote(path.join(folder, name), nodeId));
    return {
      commitNumbers: wishes.flatMap(({ commitNumbers }) => commitNumbers),
      isCopying: wishes.some(({ isCopying }) => isCopying),
    };
  } catch {
    // A follower notices what it has missed, and copies the store anew.
    return NO_WISHES;
  }
}

function readNote(file: string, nodeId: string): FollowerWishes {
  try {
    const ageMs = Math.abs(hostTime.wallMs - fs.statSync(file).mtimeMs);
    if (ageMs > NOTE_MS_MAX) return NO_WISHES;
    const { commits, copying } = JSON.parse(fs.readFileSync(file, 'utf8')) as FollowerNote;
    return {
      commitNumbers: commits.filter(([id]) => id === nodeId).map(([, number]) => number),
      isCopying: copying === nodeId && ageMs <= COPYING_MS_MAX,
    };
  } catch {
    // One note that is damaged or just being replaced does not hide the others.
    return NO_WISHES;
  }
}
