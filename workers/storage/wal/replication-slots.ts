/**
 * Replication slots, with which the followers of a continuous backup (`workers/storage/backup/follow/`) ask a
 * store to retain its WAL. A slot is a JSON file next to the high-water marks. It records which
 * commits of each store the follower has, and which store's file it is copying. A store reads the
 * slots only when it is about to reuse or delete a log, so they cost nothing for a put or while it
 * is idle.
 *
 * Invariant: a slot is advisory. A store honors it within limits of age and disk space, and never
 * waits for a follower.
 */
import fs from 'node:fs';
import path from 'node:path';
import { messageOf } from '../../../lib/core/errors.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../../system/host-time.ts';
import { renameFile } from '../../system/rename-file.ts';

export const SLOT_PREFIX = 'follower-';

/**
 * A slot that has not been renewed for this long is ignored, because its follower is presumed to be
 * gone.
 */
export const SLOT_AGE_MS_MAX = 86_400_000;

/**
 * A follower can ask a store to leave its file unchanged during a copy (`copying`). That request
 * expires after this time, which is short because the request blocks checkpoints.
 */
export const COPYING_MS_MAX = 10_000;

/**
 * A store retains its log for followers only if the disk has this many times the log's size free.
 * The margin is needed because the other stores retain about as much.
 */
const FREE_SPACE_FACTOR = 16;

export interface ReplicationSlot {
  /** For each node, the last commit in each of the follower's copies of its store. */
  readonly commits: readonly (readonly [nodeId: string, commitNumber: number])[];
  /** The ID of the node whose store file the follower is copying, or `null`. */
  readonly copying: string | null;
}

/** What the replication slots of all followers ask one store to retain. */
export interface WalRetention {
  /** The last commit in each follower's copy. The later commits have not been read yet. */
  readonly commitNumbers: readonly number[];
  readonly isCopying: boolean;
}

export const NO_RETENTION: WalRetention = { commitNumbers: [], isCopying: false };

/**
 * Reads all replication slots and returns what they ask one store to retain.
 *
 * @param retainedBytes The size of the log that would be retained. If the disk is nearly full, all
 * slots are ignored.
 */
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
    // Ignoring the slots is safe, because a follower detects missed commits and copies the store
    // again.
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
    // A slot that is corrupt or is being replaced is skipped, so that the other slots still count.
    return NO_RETENTION;
  }
}

/**
 * Creates a temporary slot that asks a store to leave its files unchanged, apart from appends. It
 * has no effect if the directory is read-only.
 *
 * @returns a function that removes the slot
 */
export function holdStoreFiles(markPath: string, nodeId: string): () => void {
  // The name is fixed, so that killed processes cannot leave more than one slot for each node.
  const file = path.join(path.dirname(markPath), `${SLOT_PREFIX}copy-${nodeId}.json`);
  const slot: ReplicationSlot = { commits: [], copying: nodeId };
  let timer: HostTimer;
  const renew = () => {
    timer = setTimeout(renew, COPYING_MS_MAX / 5);
    writeSlotFile(file, JSON.stringify(slot));
  };
  renew();
  return () => {
    clearTimeout(timer);
    removeSlotFile(file);
  };
}

/** Removes a slot's file. A failure is ignored, because the slot expires anyway. */
export function removeSlotFile(file: string): void {
  try {
    fs.rmSync(file, { force: true });
  } catch {
    // The directory is read-only, or its disk has failed.
  }
}

/**
 * Atomically replaces a slot's file.
 *
 * @param modifiedMs The file's modification time. The default is the current time.
 * @returns the error message, or `null` on success
 */
export function writeSlotFile(file: string, text: string, modifiedMs?: number): string | null {
  const unfinished = path.join(path.dirname(file), `new-${path.basename(file)}`);
  try {
    fs.rmSync(unfinished, { force: true });
    // The file is world-readable because the application may run as another user. The directory's
    // mode excludes everyone else.
    fs.writeFileSync(unfinished, text, { flag: 'wx' });
    fs.chmodSync(unfinished, 0o644);
    if (modifiedMs !== undefined) fs.utimesSync(unfinished, modifiedMs / 1000, modifiedMs / 1000);
    renameFile(unfinished, file);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}
