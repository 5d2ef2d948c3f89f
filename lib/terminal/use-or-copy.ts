/**
 * Lets a command read a data directory that is locked by another process, is read-only, is a
 * backup or belongs to an earlier release, by giving it a consistent snapshot.
 */
import fs from 'node:fs';
import {
  createTemporarySnapshot,
  isExpiringBackup,
  isFollowerCopy,
  isOfEarlierRelease,
  isWritable,
} from '../../workers/internal.ts';
import { isRingletError } from '../core/errors.ts';
import { showCopyProgress } from './progress.ts';
import type { Terminal } from './with-cluster.ts';

/** The errors for a directory whose application does not share it, or runs another release. */
export const lockedCodes = ['RINGLET_DATADIR_LOCKED', 'RINGLET_OTHER_RELEASE'] as const;

/** A snapshot of a running cluster opens through crash recovery, so its first scans are slow. */
const SNAPSHOT_TIMEOUT_MS = 30_000;

/** The cluster options with which a command opens a data directory or its snapshot. */
export interface SourceOptions {
  readonly dataDir: string;
  readonly requestTimeoutMs?: number;
}

/** Runs `work` on the data directory itself if possible, and otherwise on a temporary snapshot. */
export async function useOrCopy<T>(
  name: string,
  terminal: Terminal,
  work: (source: SourceOptions) => Promise<T>,
): Promise<T> {
  const directory = fs.realpathSync(name);
  try {
    if (mayOpen(directory)) return await work({ dataDir: directory });
  } catch (error) {
    // Falling back to a copy is safe, because a locked directory is rejected before `work` has
    // written anything.
    if (!lockedCodes.some((code) => isRingletError(error, code))) throw error;
  }
  return useCopy(name, terminal, (dataDir) =>
    work({ dataDir, requestTimeoutMs: SNAPSHOT_TIMEOUT_MS }),
  );
}

/** Returns false if a command that only reads must not try to open the directory as a cluster. */
export function mayOpen(directory: string): boolean {
  return isWritable(directory) && findReasonToCopy(directory) === null;
}

/**
 * Runs `work` on a temporary snapshot of the data directory.
 * @param parent The directory in which the snapshot is created. The default is the system's
 * temporary directory.
 */
export async function useCopy<T>(
  name: string,
  { output, signal }: Terminal,
  work: (path: string) => Promise<T>,
  parent?: string,
): Promise<T> {
  const reason = findReasonToCopy(fs.realpathSync(name)) ?? 'is in use or read-only';
  const { onProgress, stop } = showCopyProgress('copy');
  const copy = await createTemporarySnapshot(name, { signal, onProgress }, parent).finally(stop);
  try {
    output.remark(`The data directory ${reason}, so the data is read from a temporary copy.`);
    return await work(copy.path);
  } finally {
    copy.close();
  }
}

function findReasonToCopy(directory: string): string | null {
  // Opening a backup would end its continuous updates, or exempt it from retention.
  if (isFollowerCopy(directory) || isExpiringBackup(directory)) return 'is a backup';
  // Opening the data of an earlier release would migrate it, after which that release rejects it.
  return isOfEarlierRelease(directory) ? 'was written by an earlier release' : null;
}
