/**
 * Opens and locks a folder: a named one, or a temporary one that is removed when it is closed.
 *
 * Invariant: a folder has the label of a temporary one exactly while it may be removed.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { clearTimeout, hostTime, setTimeout } from '../system/host-time.ts';
import { attempt } from './directory-error.ts';
import { type HeldDirectory, type LockOptions, lockDirectory } from './directory-lock.ts';
import { checkClusterLinks, prepareDirectory } from './directory-names.ts';
import { removeSocket } from './socket-path.ts';
import { labelTemporary, removeLabel } from './temporary-label.ts';

/** The prefix of the names of temporary folders. */
export const TEMPORARY_PREFIX = 'ringlet-';

/** Systems delete temporary files that nobody has used for some days. */
const TOUCH_MS = 3_600_000;

/**
 * Creates a temporary folder for any files. If this process is killed, another one removes the
 * folder.
 *
 * @throws {RingletError} RINGLET_DATADIR
 */
export function openTemporaryDirectory(parent = os.tmpdir()): HeldDirectory {
  const directory = createTemporaryDirectory(parent);
  const lock = lockDirectory(directory);
  const endTouching = touchNowAndThen(directory);
  const close = () => {
    endTouching();
    // Without the label no other process starts to remove the folder at the same time.
    removeLabel(directory);
    lock.close();
    removeTemporaryDirectory(directory);
  };
  const stopSharing = () => lock.stopSharing();
  return withLabel({ path: directory, lost: lock.lost, stopSharing, close }, labelTemporary);
}

/** @returns a function that ends it */
function touchNowAndThen(directory: string): () => void {
  const touch = () => {
    touchFiles(directory);
    timer = setTimeout(touch, TOUCH_MS).unref();
  };
  let timer = setTimeout(touch, TOUCH_MS).unref();
  return () => clearTimeout(timer);
}

/** Marks all files in a folder as used just now. */
export function touchFiles(directory: string): void {
  const now = hostTime.wallMs / 1000;
  try {
    const names = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' });
    for (const name of ['', ...names]) fs.utimesSync(path.join(directory, name), now, now);
  } catch {
    // A file has gone meanwhile. The next time comes soon enough.
  }
}

/** Opens a folder by its name. If it was a temporary one, it is no longer. */
export function holdDirectory(name: string, options: LockOptions): HeldDirectory {
  const directory = prepareDirectory(name);
  checkClusterLinks(directory);
  return withLabel(lockDirectory(directory, options), () => {
    removeLabel(directory);
    // One that a killed process has left would say that this one has gone too.
    removeSocket(directory);
  });
}

/** Changes the label of a folder, and closes the folder if that fails. */
function withLabel(held: HeldDirectory, change: (directory: string) => void): HeldDirectory {
  try {
    attempt(held.path, () => change(held.path));
    return held;
  } catch (error) {
    held.close();
    throw error;
  }
}

/**
 * The temporary folders of this process. Each is removed when its cluster is closed, or when the
 * process exits before that.
 */
const temporaryDirectories = new Set<string>();

function createTemporaryDirectory(parent: string): string {
  return attempt(parent, () => {
    const directory = fs.realpathSync(fs.mkdtempSync(path.join(parent, TEMPORARY_PREFIX)));
    if (temporaryDirectories.size === 0) process.once('exit', removeTemporaryDirectories);
    temporaryDirectories.add(directory);
    return directory;
  });
}

function removeTemporaryDirectory(directory: string): void {
  fs.rmSync(directory, { recursive: true, force: true });
  temporaryDirectories.delete(directory);
  if (temporaryDirectories.size === 0) process.off('exit', removeTemporaryDirectories);
}

/** Removal may fail, because threads may still be writing to the folder. */
function removeTemporaryDirectories(): void {
  for (const directory of temporaryDirectories) {
    try {
      fs.rmSync(directory, { recursive: true, force: true, maxRetries: 3, retryDelay: 10 });
    } catch {
      // The folder stays. Another process removes it later, or the system does.
    }
  }
}
