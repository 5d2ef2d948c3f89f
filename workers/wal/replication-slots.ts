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

export const SLOT_PREFIX = 'follower-';

/** A note that was not renewed for this long no longer counts. Its follower has ended for good. */
export const SLOT_AGE_MS_MAX = 86_400_000;

/** The same for the wish to leave a file as it is, which costs the store more. */
export const COPYING_MS_MAX = 10_000;

/** The disk must have this many times the room that is kept for followers. Other stores keep as much. */
const FREE_SPACE_FACTOR = 16;

export interface ReplicationSlot {
  /** For each node the last commit in each of the follower's copies. */
  readonly commits: readonly (readonly [nodeId: string, commitNumber: number])[];
  /** The node whose file is being copied. */
  readonly copying: string | null;
}

/** The wishes of all followers for one store. */
export interface WalRetention {
  /** The commits after each of these are yet to be read. */
  readonly commitNumbers: readonly number[];
  readonly isCopying: boolean;
}

export const NO_RETENTION: WalRetention = { commitNumbers: [], isCopying: false };

/** @param retainedBytes The size of the log that would be kept. Without room for more, no wish counts. */
export function readRetention(
  markPath: string,
  nodeId: string,
  retainedBytes: number,
): WalRetention {
  const directory = path.dirname(markPath);
  try {
    const names = fs.readdirSync(directory).filter((name) => name.startsWith(SLOT_PREFIX));
    if (names.length === 0) return NO_RETENTION;
    const { bavail, bsize } = fs.statfsSync(directory);
    if (bavail * bsize < FREE_SPACE_FACTOR * retainedBytes) return NO_RETENTION;
    const slots = names.map((name) => readSlot(path.join(directory, name), nodeId));
    return {
      commitNumbers: slots.flatMap(({ commitNumbers }) => commitNumbers),
      isCopying: slots.some(({ isCopying }) => isCopying),
    };
  } catch {
    // A follower notices what it has missed, and copies the store anew.
    return NO_RETENTION;
  }
}

function readSlot(file: string, nodeId: string): WalRetention {
  try {
    const ageMs = Math.abs(hostTime.wallMs - fs.statSync(file).mtimeMs);
    if (ageMs > SLOT_AGE_MS_MAX) return NO_RETENTION;
    const { commits, copying } = JSON.parse(fs.readFileSync(file, 'utf8')) as ReplicationSlot;
    return {
      commitNumbers: commits.filter(([id]) => id === nodeId).map(([, number]) => number),
      isCopying: copying === nodeId && ageMs <= COPYING_MS_MAX,
    };
  } catch {
    // One note that is damaged or just being replaced does not hide the others.
    return NO_RETENTION;
  }
}
