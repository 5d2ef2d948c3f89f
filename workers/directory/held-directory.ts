/**
 * Opens and locks a folder: a named one, or a temporary one that is removed when it is closed. A
 * process that is killed cannot remove its temporary folder. So that has a label with the process
 * that made it, which tells other processes that they may do so.
 *
 * Invariants:
 * 1. A folder has the label exactly while it may be removed. One that was opened by its name has
 *    none, whoever created it.
 * 2. An abandoned folder is removed only while this process holds its lock. So no process has it
 *    open, in whatever container, and one that opens it as soon as it is free keeps what it writes.
 * 3. Its label is removed last. If this process ends before that, another one can complete the
 *    removal.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { clearTimeout, hostTime, setTimeout } from '../system/host-time.ts';
import { isRunning, startTicksOf } from '../system/processes.ts';
import { attempt } from './directory-error.ts';
import { type HeldDirectory, type LockOptions, lockDirectory, tryLock } from './directory-lock.ts';
import { checkClusterLinks, LOCK_FILE, prepareDirectory } from './directory-names.ts';
import { awaitOwnerExit } from './owner-exit.ts';
import { removeSocket } from './socket-path.ts';

/** The prefix of the names of temporary folders. */
export const TEMPORARY_PREFIX = 'ringlet-';

/** Systems delete temporary files that nobody has used for some days. */
const TOUCH_MS = 3_600_000;

/** The file that is the label. */
export const LABEL_FILE = 'ringlet.temporary';

/** Abandoned folders that one call removes at most, so that it does not keep the disk busy for long. */
const REMOVED_COUNT_MAX = 10;

/** The names that `mkdtemp` makes of the prefix. */
const TEMPORARY_NAME = new RegExp(`^${TEMPORARY_PREFIX}[A-Za-z0-9]{6}$`);

/**
 * Creates a temporary folder for any files. If this process is killed, another one removes the
 * folder.
 *
 * @throws {RingletError} RINGLET_DATADIR
 */
export function openTemporaryDirectory(parent = os.tmpdir()): HeldDirectory {
  const directory = createTemporaryDirectory(parent);
  const lock = lockDirectory(directory);
  const endTouching = touchPeriodically(directory);
  const close = () => {
    endTouching();
    // Without the label no other process starts to remove the folder at the same time.
    try {
      removeLabel(directory);
    } catch {
      // The lock must be released anyway.
    }
    lock.close();
    removeTemporaryDirectory(directory);
  };
  const stopSharing = () => lock.stopSharing();
  return withLabel({ path: directory, lost: lock.lost, stopSharing, close }, labelTemporary);
}

/** @returns a function that ends it */
function touchPeriodically(directory: string): () => void {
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
  try {
    fs.rmSync(directory, { recursive: true, force: true });
  } catch {
    // A failed cleanup must not fail the work that used the directory. It is retried at exit.
    return;
  }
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

/** Labels a folder. The caller must hold its lock, as for every change in a data folder. */
export function labelTemporary(directory: string): void {
  const text = `${path.basename(directory)} ${describeProcess(process.pid)}`;
  fs.writeFileSync(path.join(directory, LABEL_FILE), text, { mode: 0o600, flag: 'wx' });
}

/** Removes the label, so that no other process removes the folder. */
function removeLabel(directory: string): void {
  fs.rmSync(path.join(directory, LABEL_FILE), { force: true });
}

/**
 * True if a folder has a label, and the process that made it does not seem to run. A process in
 * another container cannot be seen, so only the folder's lock is certain.
 */
function seemsAbandoned(directory: string): boolean {
  let text: string;
  try {
    text = fs.readFileSync(path.join(directory, LABEL_FILE), 'utf8');
  } catch {
    return false;
  }
  const [name, pid, ...rest] = text.split(' ');
  // A copy of a temporary folder has the label too, but under another name. It must not be removed.
  if (name !== path.basename(directory) || !/^[1-9]\d*$/.test(pid ?? '')) return false;
  return describeProcess(Number(pid)) !== [pid, ...rest].join(' ');
}

/**
 * A process by its pid and, where the system tells it, its start time. Pids are reused, in a new
 * container at once. `null` if there is no such process.
 */
function describeProcess(pid: number): string | null {
  if (!isRunning(pid)) return null;
  const start = startTicksOf(pid);
  return start === null ? String(pid) : `${pid} ${start}`;
}

/**
 * Removes a few abandoned folders, if there are any. It never fails: a folder that cannot be
 * removed stays.
 */
export async function removeAbandonedDirectories(parent = os.tmpdir()): Promise<void> {
  const names = await fs.promises.readdir(parent).catch(() => []);
  let removedCount = 0;
  for (const name of names) {
    if (removedCount === REMOVED_COUNT_MAX) return;
    if (!TEMPORARY_NAME.test(name)) continue;
    const isRemoved = await removeIfAbandoned(path.join(parent, name)).catch(() => false);
    if (isRemoved) removedCount++;
  }
}

async function removeIfAbandoned(directory: string): Promise<boolean> {
  if (!isOwnDirectory(directory) || !seemsAbandoned(directory)) return false;
  const lockFile = path.join(directory, LOCK_FILE);
  // Windows does not remove a file that is open, so there the lock file has to go after the lock.
  const isWindows = process.platform === 'win32';
  const lock = tryLock(directory, await awaitOwnerExit(directory, true));
  if (lock === null) return false;
  try {
    // A process may have opened the folder by its name and closed it again, which removes the
    // label.
    if (!seemsAbandoned(directory)) return false;
    for (const name of await fs.promises.readdir(directory)) {
      if (name === LOCK_FILE || name === LABEL_FILE) continue;
      await fs.promises.rm(path.join(directory, name), { recursive: true, force: true });
    }
    removeLabel(directory);
    if (!isWindows) fs.rmSync(lockFile);
  } finally {
    lock.close();
  }
  // Without the lock, a process may have opened the folder by its name and made a new lock file.
  // `rmdir` removes only an empty folder.
  if (isWindows) fs.rmSync(lockFile);
  fs.rmdirSync(directory);
  return true;
}

/** In a folder that all users share, another user may have made a link that leads elsewhere. */
function isOwnDirectory(directory: string): boolean {
  const status = fs.lstatSync(directory);
  const userId = process.getuid?.();
  return status.isDirectory() && (userId === undefined || status.uid === userId);
}
