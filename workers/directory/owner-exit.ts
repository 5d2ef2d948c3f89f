/**
 * Watches for an owner of a data folder that the lock does not show, because it runs in another container, or
 * because somebody has deleted the lock file.
 *
 * Invariant: nothing in the folder is changed.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hostTime } from '../system/host-time.ts';
import { type FileIdentity, findOpener, hasOpen } from '../system/processes.ts';
import { CHECK_MS, lockedError } from './directory-lock.ts';
import { LOCK_FILE, MARKS_DIRECTORY } from './directory-names.ts';
import { mayBeInOtherContainer, readOwnerFromBytes, tryFile } from './lock-owner.ts';
import type { Owner } from './owner.ts';
import { probeSocket } from './socket-path.ts';

/**
 * How long to watch for signs of an owner in another container. It is longer than the owner needs to
 * lock the folder again; a program that is opened after its container was killed waits for so long.
 */
const WATCH_MS = 3 * CHECK_MS;
const POLL_INTERVAL_MS = 100;

/**
 * Call this before `lockDirectory`. If the last owner of a folder was in another container and has not closed it,
 * this watches for signs that it is still there: it answers at its socket, locks the folder again, or writes to it.
 *
 * @param isIdle The process may end meanwhile.
 * @returns the owner, if it has gone; `null` if the lock itself tells who has the folder
 * @throws {RingletError} RINGLET_DATADIR_LOCKED if a process has the folder whose lock file was deleted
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
    const answer = await probeSocket(directory);
    if (answer === 'accepted') return null;
    if (answer === 'refused' || hostTime.nowMs >= endMs) return owner;
  }
}

/**
 * An owner makes a deleted lock file anew, but only after a while, and not while it is suspended.
 *
 * @throws {RingletError} RINGLET_DATADIR_LOCKED
 */
async function checkWithoutLock(directory: string): Promise<void> {
  const files = findUnlockedStores(directory);
  if (files === null) return;
  // A process that has one store open has the folder.
  const pid = files[0] === undefined ? null : findOpener(files[0]);
  if (pid !== null) throw lockedError(directory, `process ${pid}`);
  if ((await probeSocket(directory)) === 'accepted')
    throw lockedError(directory, 'another process');
}

/** @returns the files that only open stores have; `null` if there is a lock file */
function findUnlockedStores(directory: string): FileIdentity[] | null {
  try {
    // A new lock file is empty until its owner has locked it.
    const lock = fs.statSync(path.join(directory, LOCK_FILE), { throwIfNoEntry: false });
    if (lock !== undefined && lock.size > 0) return null;
    const names = fs.readdirSync(directory).filter((name) => name.endsWith('.db-wal'));
    return names.flatMap(
      (name) =>
        fs.statSync(path.join(directory, name), { bigint: true, throwIfNoEntry: false }) ?? [],
    );
  } catch {
    // There is no folder yet, or the attempt to lock it reports what is wrong.
    return null;
  }
}

/** @returns the last owner if it may be in another container, and has no lock of the system now */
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
    // There is no folder yet, or whoever locks it reports what is wrong.
    return null;
  }
}

/** The sizes and times of the files of nodes, which change with every write. */
function describeFiles(directory: string): string {
  const names = [directory, path.join(directory, MARKS_DIRECTORY)].flatMap((folder) =>
    fs.existsSync(folder) ? fs.readdirSync(folder).map((name) => path.join(folder, name)) : [],
  );
  const files = names.filter((name) => /\.(db.*|mark)$/.test(name));
  return files
    .map((name) => {
      const status = fs.statSync(name, { throwIfNoEntry: false, bigint: true });
      return `${name} ${status?.size} ${status?.mtimeNs}`;
    })
    .join('\n');
}
