/**
 * Locks a data folder, so that it has one owner at a time. No single mechanism keeps everybody out,
 * so there are four:
 *
 * 1. A lock of the operating system on `ringlet.lock`, taken through SQLite. It disappears with the
 *    process that held it, whatever its pid or container. But a process loses all its locks on a
 *    file when it closes any descriptor of that file, which happens to a program that copies the
 *    folder.
 * 2. The owner's pid and fingerprint in that file. They count as long as that very process runs and
 *    has the file open.
 * 3. The list of folders that are open in this thread (see {@link registerOpen}), and the descriptors of
 *    this process, which cover its other threads.
 * 4. The owner takes the system's lock again soon after it was lost. Nobody sees whether a process of
 *    another container runs, so whoever finds the name of one watches for longer than that takes
 *    (see `workers/directory/owner-exit.ts`, also for a lock file that was deleted).
 *
 * Invariants:
 * 1. A process that was killed leaves nothing behind that somebody would have to remove.
 * 2. Locking a folder needs no new space on its disk, so a folder on a full disk can be opened.
 */
import fs from 'node:fs';
import path from 'node:path';
import Database from 'better-sqlite3';
import { codeOf, isRingletError, type RingletError } from '../../lib/core/errors.ts';
import { isDamage, sqliteCodeOf } from '../store/store-errors.ts';
import { clearTimeout, setTimeout } from '../system/host-time.ts';
import { type FileIdentity, hasOpen } from '../system/processes.ts';
import { createPrivateFile } from '../system/sync-files.ts';
import { attempt, directoryError } from './directory-error.ts';
import { LOCK_FILE } from './directory-names.ts';
import {
  isOwner,
  isSameOwner,
  isThisProcess,
  mayBeInOtherContainer,
  readOwner,
  readOwnerFromBytes,
  removeOwner,
  tryFile,
  writeOwner,
} from './lock-owner.ts';
import type { Owner, Sharing } from './owner.ts';

/** A lock that is held until it is closed. */
export interface Lock {
  close(): void;
}

/**
 * How long to wait for a process that holds the lock only briefly, to inspect the folder or to find
 * out that the folder is taken.
 */
const BRIEF_LOCK_MS = 100;

/** The owner looks this often whether it still has the system's lock. */
export const CHECK_MS = 500;

/** How a folder is locked. */
export interface LockOptions {
  /** What `awaitOwnerExit` has found. */
  readonly exitedOwner?: Owner | null;
  /** What others find with {@link findSharing}. @default 'no' */
  readonly sharing?: Sharing;
}

/** A folder that this process has locked as its owner. */
export interface HeldDirectory extends Lock {
  readonly path: string;
  /** Resolves if another process has the folder nevertheless. Then nothing in it may be touched any more. */
  readonly lost: Promise<void>;
  /** Tells others that they cannot share the folder. */
  stopSharing(): void;
}

/**
 * The open locks. They are kept here because a lock would be lost if its database were
 * garbage-collected.
 */
const openLocks = new Set<RenewedLock>();

/**
 * Takes the lock by a write transaction that stays open. Other processes can still read the owner's
 * name.
 *
 * @throws {RingletError} RINGLET_DATADIR_LOCKED, RINGLET_DATADIR
 */
export function lockDirectory(directory: string, options: LockOptions = {}): HeldDirectory {
  const file = path.join(directory, LOCK_FILE);
  return attempt(file, () => {
    const forget = registerOpen(directory);
    if (forget === null) throw lockedBySelf(directory);
    try {
      const lock = new RenewedLock(directory, takeLock(directory, file, options), forget, options);
      openLocks.add(lock);
      return lock;
    } catch (error) {
      forget();
      throw error;
    }
  });
}

/**
 * Sees to it that the system's lock stays: a program that copies its own data folder ends it, and one that
 * cleans up may delete the lock file.
 */
class RenewedLock implements HeldDirectory {
  readonly lost: Promise<void>;
  readonly path: string;
  private readonly file: string;
  private readonly forget: () => void;
  private readonly onLost: () => void;
  private options: LockOptions;
  private database: Database.Database;
  private identity: FileIdentity;
  private isLost = false;
  private readonly directoryId: FileIdentity;
  private timer = setTimeout(() => this.check(), CHECK_MS).unref();

  constructor(
    directory: string,
    database: Database.Database,
    forget: () => void,
    options: LockOptions,
  ) {
    this.options = options;
    this.path = directory;
    this.directoryId = fs.statSync(directory, { bigint: true });
    this.file = path.join(directory, LOCK_FILE);
    this.database = database;
    this.identity = fs.statSync(this.file, { bigint: true });
    this.forget = forget;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.lost = promise;
    this.onLost = resolve;
  }

  private check(): void {
    try {
      // A folder that was moved keeps its lock. Another one may be in its place, also of another disk.
      const folder = fs.statSync(this.path, { bigint: true, throwIfNoEntry: false });
      const { ino, dev } = this.directoryId;
      if (folder?.ino === ino && folder.dev === dev) this.checkFile();
    } catch (error) {
      // A disk that gives trouble now is looked at again.
      if (isRingletError(error, 'RINGLET_DATADIR_LOCKED')) this.isLost = true;
    }
    if (this.isLost) this.onLost();
    else this.timer = setTimeout(() => this.check(), CHECK_MS).unref();
  }

  private checkFile(): void {
    const present = fs.statSync(this.file, { bigint: true, throwIfNoEntry: false });
    if (present?.ino !== this.identity.ino) this.replace();
    else if (!isLocked(this.identity)) this.lockAgain();
  }

  /** Somebody has deleted the lock file. */
  private replace(): void {
    const database = takeLock(this.path, this.file, this.options);
    this.database.close();
    this.database = database;
    this.identity = fs.statSync(this.file, { bigint: true });
  }

  stopSharing(): void {
    this.options = { ...this.options, sharing: 'impossible' };
    writeOwner(this.database, this.identity, 'impossible');
    this.lockAgain();
  }

  private lockAgain(): void {
    const { database } = this;
    database.pragma('busy_timeout = 0');
    // SQLite does not know that its lock has gone.
    if (database.inTransaction) database.exec('COMMIT');
    try {
      database.exec('BEGIN IMMEDIATE');
    } catch (error) {
      // Perhaps a process that only looks at the folder.
      if (sqliteCodeOf(error) !== 'SQLITE_BUSY') throw error;
    }
    const owner = readOwner(database);
    this.isLost = owner !== null && !isThisProcess(owner, this.identity);
  }

  close(): void {
    clearTimeout(this.timer);
    openLocks.delete(this);
    if (!this.isLost) removeOwner(this.database);
    this.database.close();
    this.forget();
  }
}

/** True if this process has the system's lock on a file, and where the system does not tell. */
function isLocked(identity: FileIdentity): boolean {
  try {
    const self = Number(fs.readlinkSync('/proc/self'));
    return lockersOf(identity).includes(self);
  } catch {
    return true;
  }
}

function takeLock(directory: string, file: string, options: LockOptions): Database.Database {
  createPrivately(file);
  const identity = fs.statSync(file, { bigint: true });
  // This check must come before the file is opened here. If another thread or another copy of
  // SQLite in this process holds the lock, it would lose it when this code closes the file.
  if (hasOpen(process.pid, identity) === true) throw lockedBySelf(directory);
  const database = openRepaired(file, () => openLocked(directory, file, identity, options));
  const present = fs.statSync(file, { bigint: true, throwIfNoEntry: false });
  if (present?.ino === identity.ino) return database;
  // Another process is removing the folder, and has removed the file that was just locked.
  database.close();
  throw directoryError(
    'RINGLET_DATADIR_LOCKED',
    directory,
    'another process is deleting the directory',
    'Retry in a moment, or use another directory.',
  );
}

/**
 * Creates an empty file with mode 0600 unless it exists. With `wx` an existing file is not opened.
 */
function createPrivately(file: string): void {
  try {
    createPrivateFile(file);
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error;
  }
}

/**
 * Opens the lock file, and empties it first if it is damaged. It holds nothing but the owner's
 * name, and a process that has locked it keeps its lock.
 */
function openRepaired(file: string, open: () => Database.Database): Database.Database {
  try {
    return open();
  } catch (error) {
    if (!isDamage(error)) throw error;
    fs.truncateSync(file);
    return open();
  }
}

function openLocked(
  directory: string,
  file: string,
  identity: FileIdentity,
  options: LockOptions,
): Database.Database {
  const { exitedOwner = null, sharing = 'no' } = options;
  const database = new Database(file, { fileMustExist: true, timeout: BRIEF_LOCK_MS });
  try {
    // The content need not survive the process, and a journal would need space on the disk.
    database.pragma('synchronous = OFF');
    database.pragma('journal_mode = MEMORY');
    begin(database, directory, identity);
    const last = readOwner(database);
    if (last !== null && mayStillOwn(last, identity, exitedOwner)) {
      throw lockedBy(directory, last, identity);
    }
    writeOwner(database, identity, sharing);
    begin(database, directory, identity);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/** True if the named process has the folder, or may have it in another container. */
function mayStillOwn(last: Owner, identity: FileIdentity, exitedOwner: Owner | null): boolean {
  if (isOwner(last, identity)) return true;
  return mayBeInOtherContainer(last, identity) && !isSameOwner(last, exitedOwner);
}

/** Takes the operating system's lock. */
function begin(database: Database.Database, directory: string, identity: FileIdentity): void {
  for (const timeoutMs of [0, BRIEF_LOCK_MS]) {
    try {
      database.pragma(`busy_timeout = ${timeoutMs}`);
      database.exec('BEGIN IMMEDIATE');
      return;
    } catch (error) {
      if (sqliteCodeOf(error) !== 'SQLITE_BUSY') throw error;
      const owner = readOwner(database);
      const isCertain = owner !== null && isOwner(owner, identity);
      if (isCertain || timeoutMs > 0) throw lockedBy(directory, owner, identity);
    }
  }
}

function lockedBySelf(directory: string): RingletError {
  const problem = `the data directory is already open in this process (pid ${process.pid})`;
  const advice =
    'Reuse the open cluster or close it first. If your server reloads modules, keep the cluster in a global: `await (globalThis.cluster ??= Cluster.open(…))`.';
  return directoryError('RINGLET_DATADIR_LOCKED', directory, problem, advice);
}

function lockedBy(directory: string, owner: Owner | null, identity: FileIdentity): RingletError {
  if (owner === null) return lockedError(directory, 'another process');
  const { pid, fingerprint } = owner;
  const isElsewhere = fingerprint !== null && !isOwner(owner, identity);
  return lockedError(directory, `process ${pid}${isElsewhere ? ' in another container' : ''}`);
}

export function lockedError(directory: string, who: string): RingletError {
  const advice =
    'Stop that process or wait for it with `lockTimeoutMs`. To use the directory from several processes, open it with `shared: true` in all of them.';
  return directoryError(
    'RINGLET_DATADIR_LOCKED',
    directory,
    `the data directory is locked by ${who}`,
    advice,
  );
}

// ------------------------------------------------------------------------------------------- looking at it

/**
 * Takes the lock of a folder that this process does not have open, without writing a name. `null`
 * if it cannot be had.
 *
 * @param exitedOwner What `awaitOwnerExit` has found.
 */
export function tryLock(directory: string, exitedOwner: Owner | null): Lock | null {
  const file = path.join(directory, LOCK_FILE);
  const { lock } = tryFile(file);
  const last = lock === null ? null : readOwner(lock);
  if (last === null || !mayStillOwn(last, fs.statSync(file, { bigint: true }), exitedOwner))
    return lock;
  lock!.close();
  return null;
}

/** The owner of a data folder. */
interface DirectoryOwner {
  /** `null` if the process is in another container. */
  readonly pid: number | null;
}

/**
 * Finds the process that has a folder open; `null` if there is none. Where the system does not show
 * it, the lock is taken for a moment. A process that opens the folder meanwhile waits for that.
 */
export function findOwner(directory: string): DirectoryOwner | null {
  const file = path.join(directory, LOCK_FILE);
  const identity = fs.statSync(file, { throwIfNoEntry: false, bigint: true });
  if (identity === undefined) return null;
  if (hasOpen(process.pid, identity) === true) return { pid: process.pid };
  const last = readOwnerFromBytes(fs.readFileSync(file));
  if (last !== null && isOwner(last, identity)) return { pid: last.pid };
  const pid = holderOf(identity);
  if (pid !== null) return { pid };
  // Opening the file would make SQLite roll back to its journal, and nothing may be changed here.
  if (fs.existsSync(`${file}-journal`)) return null;
  const { lock, isBusy } = tryFile(file);
  lock?.close();
  if (!isBusy) return null;
  // Windows can confirm neither the name nor a container, so the recorded pid is the best answer.
  return { pid: process.platform === 'win32' ? (last?.pid ?? null) : null };
}

/**
 * Call this if another process has the folder locked.
 *
 * @returns whether that process lets others use the folder; `null` if it has not said so yet
 */
export function findSharing(directory: string): Sharing | null {
  const file = path.join(directory, LOCK_FILE);
  try {
    const identity = fs.statSync(file, { bigint: true });
    // Reading the file would end a lock of this process.
    if (hasOpen(process.pid, identity) === true) return 'no';
    return readOwnerFromBytes(fs.readFileSync(file))?.sharing ?? null;
  } catch {
    return null;
  }
}

/**
 * The byte that SQLite locks in a file for a process that is about to write. It lies far behind the
 * content.
 */
const RESERVED_BYTE = 0x4000_0001;

/**
 * Finds the holder of the lock in the system's list of locks; `null` if it is not there, or if
 * there is no such list.
 */
function holderOf(identity: FileIdentity): number | null {
  try {
    // A file on another disk may have the same inode number.
    return lockersOf(identity).find((pid) => hasOpen(pid, identity) !== false) ?? null;
  } catch {
    return null;
  }
}

/** The processes in the system's list that have locked a file with this inode number. @throws if there is no list */
function lockersOf({ ino }: FileIdentity): number[] {
  const pattern = new RegExp(` WRITE (\\d+) \\S+:${ino} ${RESERVED_BYTE} `, 'g');
  const locks = fs.readFileSync('/proc/locks', 'utf8');
  return [...locks.matchAll(pattern)].map((match) => Number(match[1]));
}

/** All versions of the package share this set of strings under this name, so neither may change. */
const registryName = Symbol.for('ringlet.openDirectories');

function registry(): Set<string> {
  const shared = globalThis as { [registryName]?: Set<string> };
  shared[registryName] ??= new Set();
  return shared[registryName];
}

/**
 * Lists the folders that are open in this thread, across all copies of this package that are loaded
 * in it. Each copy may bring its own SQLite. File locks do not help here, because they keep out
 * other processes only.
 *
 * Records that a folder is open.
 *
 * @param directory Its real path.
 * @returns a function that removes the record; `null` if the folder is open already
 */
export function registerOpen(directory: string): (() => void) | null {
  const { dev, ino } = fs.statSync(directory, { bigint: true });
  // A folder that is mounted more than once has several real paths, so its device and inode are
  // recorded too.
  const names = [directory, `${dev} ${ino}`];
  const open = registry();
  if (names.some((name) => open.has(name))) return null;
  for (const name of names) open.add(name);
  return () => {
    for (const name of names) open.delete(name);
  };
}
