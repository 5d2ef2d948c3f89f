/**
 * Opens and locks a directory, which is either named by the user or temporary. A temporary
 * directory is removed when it is closed. A killed process cannot do that, so each temporary
 * directory has a label file that identifies its creator. Other processes remove the directory once
 * the creator has exited.
 *
 * Invariants:
 * 1. A directory has the label exactly while it may be removed. A directory that was opened by name
 *    has no label, regardless of which process created it.
 * 2. An abandoned directory is removed only while this process holds its lock. Therefore no process
 *    in any container has it open, and a process that opens it right afterward keeps what it
 *    writes.
 * 3. The label is removed last, so another process can complete an interrupted removal.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { clearTimeout, hostTime, setTimeout } from '../../system/host-time.ts';
import { isRunning, startTicksOf } from '../../system/processes.ts';
import { attempt } from './directory-error.ts';
import { type HeldDirectory, type LockOptions, lockDirectory, tryLock } from './directory-lock.ts';
import { checkClusterLinks, LOCK_FILE, prepareDirectory } from './directory-names.ts';
import { awaitOwnerExit } from './owner-exit.ts';
import { removeSocket } from './socket-path.ts';

/** The prefix of the names of temporary directories. */
export const TEMPORARY_PREFIX = 'ringlet-';

/**
 * The interval at which temporary files are touched, because systems delete those that are unused
 * for some days.
 */
const TOUCH_MS = 3_600_000;

/**
 * The label file, which marks a directory as temporary and identifies the process that created it.
 */
export const LABEL_FILE = 'ringlet.temporary';

/**
 * The maximum number of abandoned directories that one call removes, which limits the load on the
 * disk.
 */
const REMOVED_COUNT_MAX = 10;

/** Matches the names that `mkdtemp` generates from the prefix. */
const TEMPORARY_NAME = new RegExp(`^${TEMPORARY_PREFIX}[A-Za-z0-9]{6}$`);

/**
 * Creates and locks a temporary directory for arbitrary files. If this process is killed, another
 * process removes the directory later.
 *
 * @throws {RingletError} RINGLET_DATADIR
 */
export function openTemporaryDirectory(parent = os.tmpdir()): HeldDirectory {
  const directory = createTemporaryDirectory(parent);
  const lock = lockDirectory(directory);
  const endTouching = touchPeriodically(directory);
  const close = () => {
    endTouching();
    // The file that labels the directory as temporary is removed first, so that other processes do
    // not remove the directory concurrently.
    try {
      removeLabel(directory);
    } catch {
      // The error is ignored, because the directory's lock must be released even if its label file
      // cannot be removed.
    }
    lock.close();
    removeTemporaryDirectory(directory);
  };
  const stopSharing = () => lock.stopSharing();
  return withLabel({ path: directory, lost: lock.lost, stopSharing, close }, labelTemporary);
}

/**
 * Touches the files in a directory at regular intervals, and returns a function that stops the
 * timer.
 */
function touchPeriodically(directory: string): () => void {
  const touch = () => {
    touchFiles(directory);
    timer = setTimeout(touch, TOUCH_MS).unref();
  };
  let timer = setTimeout(touch, TOUCH_MS).unref();
  return () => clearTimeout(timer);
}

/** Sets the access and modification times of all files in a directory to the current time. */
export function touchFiles(directory: string): void {
  const now = hostTime.wallMs / 1000;
  try {
    const names = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' });
    for (const name of ['', ...names]) fs.utimesSync(path.join(directory, name), now, now);
  } catch {
    // A file was deleted concurrently. The next periodic call updates the times of the remaining
    // files.
  }
}

/** Opens and locks a directory by name. If the directory was temporary, it becomes permanent. */
export function holdDirectory(name: string, options: LockOptions): HeldDirectory {
  const directory = prepareDirectory(name);
  checkClusterLinks(directory);
  return withLabel(lockDirectory(directory, options), () => {
    removeLabel(directory);
    // The socket of a killed previous owner is removed. It would refuse connections, from which
    // other processes would conclude that the new owner has exited too.
    removeSocket(directory);
  });
}

/**
 * Calls `change` to add or remove the label file that marks a directory as temporary, and closes
 * the directory if that fails.
 */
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
 * The temporary directories of this process. Each is removed when it is closed, or else when the
 * process exits.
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

/**
 * Removes all temporary directories at exit. That may fail, because threads may still be writing to
 * them.
 */
function removeTemporaryDirectories(): void {
  for (const directory of temporaryDirectories) {
    try {
      fs.rmSync(directory, { recursive: true, force: true, maxRetries: 3, retryDelay: 10 });
    } catch {
      // The directory remains until another process or the operating system removes it.
    }
  }
}

/**
 * Marks a directory as temporary. The caller must hold its lock, as for every change in a data
 * directory.
 */
export function labelTemporary(directory: string): void {
  const text = `${path.basename(directory)} ${describeProcess(process.pid)}`;
  fs.writeFileSync(path.join(directory, LABEL_FILE), text, { mode: 0o600, flag: 'wx' });
}

/**
 * Removes the label file that marks a directory as temporary, so that no other process removes the
 * directory.
 */
function removeLabel(directory: string): void {
  fs.rmSync(path.join(directory, LABEL_FILE), { force: true });
}

/**
 * True if a directory is labeled as temporary and its creator does not appear to be running. A
 * process in another container is invisible, so only the directory's lock gives certainty.
 */
function seemsAbandoned(directory: string): boolean {
  let text: string;
  try {
    text = fs.readFileSync(path.join(directory, LABEL_FILE), 'utf8');
  } catch {
    return false;
  }
  const [name, pid, ...rest] = text.split(' ');
  // A copy of a temporary directory also has the label file, but its name differs from the one in
  // that file. Such a copy must not be removed.
  if (name !== path.basename(directory) || !/^[1-9]\d*$/.test(pid ?? '')) return false;
  return describeProcess(Number(pid)) !== [pid, ...rest].join(' ');
}

/**
 * Identifies a process by its pid and, if available, its start time. The pid alone is not enough,
 * because a new container reuses pids immediately. Returns `null` if there is no such process.
 */
function describeProcess(pid: number): string | null {
  if (!isRunning(pid)) return null;
  const start = startTicksOf(pid);
  return start === null ? String(pid) : `${pid} ${start}`;
}

/**
 * Removes a limited number of abandoned temporary directories. It never fails, and skips any
 * directory that cannot be removed.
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
  // Windows cannot delete an open file, so there the lock file is deleted after the lock is
  // released.
  const isWindows = process.platform === 'win32';
  const lock = tryLock(directory, await awaitOwnerExit(directory, true));
  if (lock === null) return false;
  try {
    // The directory is checked again under the lock, because a process may have opened it by name
    // in the meantime, which makes it permanent.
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
  // Now that the lock is released, a process may have opened the directory by name and created a
  // new lock file. That is safe, because `rmdir` removes only an empty directory.
  if (isWindows) fs.rmSync(lockFile);
  fs.rmdirSync(directory);
  return true;
}

/**
 * True for a real directory of this user. In a shared temporary directory, another user could have
 * planted a link.
 */
function isOwnDirectory(directory: string): boolean {
  const status = fs.lstatSync(directory);
  const userId = process.getuid?.();
  return status.isDirectory() && (userId === undefined || status.uid === userId);
}
