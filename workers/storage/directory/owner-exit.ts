/**
 * Detects an owner of a data directory that the file lock does not reveal, either because the owner
 * runs in another container or because the lock file was deleted. The check watches the directory
 * for signs of activity, and otherwise concludes that the owner has exited.
 *
 * Invariant: nothing in the directory is changed.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hostTime } from '../../system/host-time.ts';
import { type FileIdentity, findOpener, hasOpen } from '../../system/processes.ts';
import { CHECK_MS, lockedError } from './directory-lock.ts';
import { LOCK_FILE, MARKS_DIRECTORY } from './directory-names.ts';
import { mayBeInOtherContainer, readOwnerFromBytes, tryFile } from './lock-owner.ts';
import type { Owner } from './owner.ts';
import { probeSocket } from './socket-path.ts';

/**
 * How long to watch for signs of an owner in another container. A live owner needs less time to
 * renew its lock. An application that starts after its container was killed is delayed by this
 * long.
 */
const WATCH_MS = 3 * CHECK_MS;
const POLL_INTERVAL_MS = 100;

/**
 * Waits until the last owner of a directory can be assumed to have exited. Call this before
 * `lockDirectory`. It waits only if that owner ran in another container and did not close the
 * directory. The owner counts as alive if its socket accepts a connection, it renews the lock, or
 * it writes to the directory.
 *
 * @param isIdle True if the wait must not keep the process alive.
 * @returns the owner that has exited, or `null` if the lock alone decides who owns the directory
 * @throws {RingletError} RINGLET_DATADIR_LOCKED if the lock file was deleted while a process has
 * the directory open
 */
export async function awaitOwnerExit(directory: string, isIdle = false): Promise<Owner | null> {
  const endMs = hostTime.nowMs + WATCH_MS;
  for (let first: string | null = null; ; await hostTime.sleep(POLL_INTERVAL_MS, isIdle)) {
    await checkWithoutLock(directory);
    const owner = findOwnerInOtherContainer(directory);
    if (owner === null) return null;
    const files = describeFiles(directory);
    first ??= files;
    if (files !== first) return null;
    const probe = await probeSocket(directory);
    if (probe === 'accepted') return null;
    if (probe === 'refused' || hostTime.nowMs >= endMs) return owner;
  }
}

/**
 * Rejects a directory that is in use although its lock file was deleted. The owner recreates the
 * file, but only after a delay, and not while it is suspended.
 *
 * @throws {RingletError} RINGLET_DATADIR_LOCKED
 */
async function checkWithoutLock(directory: string): Promise<void> {
  const files = findUnlockedStores(directory);
  if (files === null) return;
  // A process that has any store open owns the directory, so checking one store is enough.
  const pid = files[0] === undefined ? null : findOpener(files[0]);
  if (pid !== null) throw lockedError(directory, `process ${pid}`);
  if ((await probeSocket(directory)) === 'accepted')
    throw lockedError(directory, 'another process');
}

/**
 * Returns the SQLite WAL files, which only open stores have, or `null` if the directory has a lock
 * file.
 */
function findUnlockedStores(directory: string): FileIdentity[] | null {
  try {
    // An empty lock file counts as missing, because a new one is empty until its owner has locked
    // it.
    const lock = fs.statSync(path.join(directory, LOCK_FILE), { throwIfNoEntry: false });
    if (lock !== undefined && lock.size > 0) return null;
    const names = fs.readdirSync(directory).filter((name) => name.endsWith('.db-wal'));
    return names.flatMap(
      (name) =>
        fs.statSync(path.join(directory, name), { bigint: true, throwIfNoEntry: false }) ?? [],
    );
  } catch {
    // Either the directory does not exist yet, or the attempt to lock it will report the error.
    return null;
  }
}

/**
 * Returns the last owner if it may be running in another container and the file is not locked now.
 */
function findOwnerInOtherContainer(directory: string): Owner | null {
  const file = path.join(directory, LOCK_FILE);
  try {
    const identity = fs.statSync(file, { bigint: true });
    if (hasOpen(process.pid, identity) === true) return null;
    const owner = readOwnerFromBytes(fs.readFileSync(file));
    if (owner === null || !mayBeInOtherContainer(owner, identity)) return null;
    const { lock, isBusy } = tryFile(file);
    lock?.close();
    return isBusy ? null : owner;
  } catch {
    // Either the directory does not exist yet, or the attempt to lock it will report the error.
    return null;
  }
}

/**
 * Returns the sizes and modification times of the nodes' files, as a string that changes with every
 * write.
 */
function describeFiles(directory: string): string {
  const names = [directory, path.join(directory, MARKS_DIRECTORY)].flatMap((parent) =>
    fs.existsSync(parent) ? fs.readdirSync(parent).map((name) => path.join(parent, name)) : [],
  );
  const files = names.filter((name) => /\.(db.*|mark)$/.test(name));
  return files
    .map((name) => {
      const status = fs.statSync(name, { throwIfNoEntry: false, bigint: true });
      return `${name} ${status?.size} ${status?.mtimeNs}`;
    })
    .join('\n');
}
