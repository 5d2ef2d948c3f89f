/**
 * The exclusive lock of a data directory, which gives the directory one owner process at a time. No
 * single mechanism covers all cases, so the lock combines four:
 *
 * 1. An operating system lock on `ringlet.lock`, taken through SQLite. It is released when its
 *    process exits, whatever the pid or container. However, a process loses all its locks on a file
 *    when it closes any descriptor of that file, which happens if the application copies the
 *    directory.
 * 2. The owner record in that file, which has the owner's pid and fingerprint. It is valid as long
 *    as that same process is running and has the file open.
 * 3. A registry of the directories that are open in this thread (see {@link registerOpen}), and the
 *    open descriptors of this process, which cover its other threads.
 * 4. Renewal: the owner retakes the operating system lock soon after losing it. A process in
 *    another container is invisible, so a process that finds its record waits for longer than a
 *    renewal takes (see `owner-exit.ts`, which also handles a deleted lock file).
 *
 * Invariants:
 * 1. A killed process leaves no stale lock that would have to be removed manually.
 * 2. Locking needs no new disk space, so a directory on a full disk can be opened.
 */
import fs from 'node:fs';
import path from 'node:path';
import Database from 'better-sqlite3';
import { codeOf, isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import { clearTimeout, setTimeout } from '../../system/host-time.ts';
import { descriptorsOf, type FileIdentity, hasOpen } from '../../system/processes.ts';
import { createPrivateFile } from '../../system/sync-files.ts';
import { isCorruption, isReadError, sqliteCodeOf } from '../store/store-errors.ts';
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
 * How long to wait for a process that holds the lock only briefly, to inspect the directory or to
 * test whether it is locked.
 */
const BRIEF_LOCK_MS = 100;

/** The interval at which the owner checks that it still holds the operating system lock. */
export const CHECK_MS = 500;

/** Options for locking a data directory. */
export interface LockOptions {
  /** The previous owner, if `awaitOwnerExit` has found that it exited. */
  readonly exitedOwner?: Owner | null;
  /**
   * Whether other processes may share the directory. They read this with {@link findSharing}.
   * @default 'no'
   */
  readonly sharing?: Sharing;
}

/** A directory that this process has locked as its owner. */
export interface HeldDirectory extends Lock {
  readonly path: string;
  /**
   * Resolves if another process has taken over the directory despite the lock. After that, this
   * process must not touch its files.
   */
  readonly lost: Promise<void>;
  /** Records in the lock file that other processes cannot share the directory. */
  stopSharing(): void;
}

/**
 * The locks that are currently held. This set keeps them reachable, because a lock would be
 * released if its database were garbage-collected.
 */
const openLocks = new Set<RenewedLock>();

/**
 * Locks a directory by leaving a write transaction open on its lock file. Other processes can still
 * read the owner record.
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
 * A directory lock that periodically checks and renews itself. An application releases the
 * operating system lock by accident if it copies its own data directory, and a cleanup script may
 * delete the lock file.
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
  private descriptor: string | undefined;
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
      // A directory that was moved keeps its lock. A different directory now at this path, possibly
      // on another disk, must not be locked.
      const stats = fs.statSync(this.path, { bigint: true, throwIfNoEntry: false });
      const { ino, dev } = this.directoryId;
      if (stats?.ino === ino && stats.dev === dev) this.checkFile();
    } catch (error) {
      // Any other error may be a transient disk problem, so the next check retries.
      if (isRingletError(error, 'RINGLET_DATADIR_LOCKED')) this.isLost = true;
    }
    if (this.isLost) this.onLost();
    else this.timer = setTimeout(() => this.check(), CHECK_MS).unref();
  }

  private checkFile(): void {
    const present = fs.statSync(this.file, { bigint: true, throwIfNoEntry: false });
    if (present?.ino !== this.identity.ino) this.replace();
    else if (!this.hasDescriptorLock() && !isLocked(this.identity)) this.lockAgain();
  }

  /**
   * True if Linux lists the lock for the file's descriptor. This avoids reading `/proc/locks`, which
   * blocks the application's thread for about 10 ms.
   */
  private hasDescriptorLock(): boolean {
    if (process.platform !== 'linux') return false;
    const hasLock = (descriptor: string) =>
      lockersOf(this.identity, `/proc/self/fdinfo/${descriptor}`).length > 0;
    try {
      if (this.descriptor !== undefined && hasLock(this.descriptor)) return true;
      this.descriptor = descriptorsOf(process.pid, this.identity)?.find(hasLock);
    } catch {
      this.descriptor = undefined;
    }
    return this.descriptor !== undefined;
  }

  /** Creates and locks a new lock file after the old one was deleted or replaced. */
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
    // SQLite does not know that the operating system has released its lock, so the old transaction
    // must end before a new one can retake the lock.
    if (database.inTransaction) database.exec('COMMIT');
    try {
      database.exec('BEGIN IMMEDIATE');
    } catch (error) {
      // The file may be locked only briefly, by a process that inspects the directory.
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

/**
 * True if this process holds the operating system lock on a file, or if the system cannot report
 * locks.
 */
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
  // This check must precede opening the file. If another thread or another SQLite instance in this
  // process holds the lock, closing the file here would release that lock.
  if (hasOpen(process.pid, identity) === true) throw lockedBySelf(directory);
  const database = openRepaired(file, () => openLocked(directory, file, identity, options));
  const present = fs.statSync(file, { bigint: true, throwIfNoEntry: false });
  if (present?.ino === identity.ino) return database;
  // Another process is removing the directory, and has deleted the file that was just locked.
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
 * Opens the lock file, and truncates it first if it is unreadable. That is safe because the file holds
 * only the owner record, and truncation does not release another process's lock.
 */
function openRepaired(file: string, open: () => Database.Database): Database.Database {
  try {
    return open();
  } catch (error) {
    // A corrupt header can also make the file look read-only, or of an unsupported format.
    const isUnusable = ['SQLITE_READONLY', 'SQLITE_ERROR'].includes(sqliteCodeOf(error));
    if (!isCorruption(error) && !isReadError(error) && !isUnusable) throw error;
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
    // The lock file needs no fsync or rollback journal. Its content need not outlive the process,
    // and a journal would need disk space.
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

/**
 * True if the recorded owner still has the directory open, or may have it open in another
 * container.
 */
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

// ------------------------------------------------------------------------------- inspecting a lock

/**
 * Locks a directory that this process does not have open, without writing an owner record. Returns
 * `null` if the lock cannot be taken.
 *
 * @param exitedOwner The result of `awaitOwnerExit`.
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

/** The process that has a data directory open. */
interface DirectoryOwner {
  /** The owner's process ID, or `null` if the process is in another container. */
  readonly pid: number | null;
}

/**
 * Returns the process that has a directory open, or `null` if there is none. If the system cannot
 * list locks, this function takes the lock briefly as a test. Another process that opens the
 * directory at that moment waits until the test is over.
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
  // Opening the file would make SQLite apply its rollback journal, and this function must not
  // change anything.
  if (fs.existsSync(`${file}-journal`)) return null;
  const { lock, isBusy } = tryFile(file);
  lock?.close();
  if (!isBusy) return null;
  // On Windows, the owner's pid and container cannot be verified, so the pid in the lock file is
  // returned as the best guess.
  return { pid: process.platform === 'win32' ? (last?.pid ?? null) : null };
}

/**
 * Returns whether the lock holder shares the directory with other processes. Returns `null` if the
 * holder has not recorded that yet. Call this only if the directory is locked.
 */
export function findSharing(directory: string): Sharing | null {
  const file = path.join(directory, LOCK_FILE);
  try {
    const identity = fs.statSync(file, { bigint: true });
    // Reading and closing the file would release the lock that this process holds on it.
    if (hasOpen(process.pid, identity) === true) return 'no';
    return readOwnerFromBytes(fs.readFileSync(file))?.sharing ?? null;
  } catch {
    return null;
  }
}

/**
 * The offset of the byte that SQLite locks for a process that is about to write (its RESERVED
 * lock). The offset is far beyond the end of the file.
 */
const RESERVED_BYTE = 0x4000_0001;

/**
 * Returns the pid of the lock's holder according to `/proc/locks`, or `null` if the lock is not
 * listed or the system has no such list.
 */
function holderOf(identity: FileIdentity): number | null {
  try {
    // The process must also have this file open, because a locked file on another disk may have the
    // same inode number.
    return lockersOf(identity).find((pid) => hasOpen(pid, identity) !== false) ?? null;
  } catch {
    return null;
  }
}

/**
 * Returns the pids that hold a lock on a file with this inode number. @throws if the list of locks
 * cannot be read
 */
function lockersOf({ ino }: FileIdentity, list = '/proc/locks'): number[] {
  const pattern = new RegExp(` WRITE (\\d+) \\S+:${ino} ${RESERVED_BYTE} `, 'g');
  const locks = fs.readFileSync(list, 'utf8');
  return [...locks.matchAll(pattern)].map((match) => Number(match[1]));
}

/**
 * The global key of the registry of open directories. All versions of the package share that set of
 * strings, so neither the key nor the format may change.
 */
const registryName = Symbol.for('ringlet.openDirectories');

function registry(): Set<string> {
  const shared = globalThis as { [registryName]?: Set<string> };
  shared[registryName] ??= new Set();
  return shared[registryName];
}

/**
 * Registers a directory as open in this thread. The registry is shared by all loaded instances of
 * this package, each of which may have its own SQLite. File locks cannot do this job, because they
 * exclude only other processes.
 *
 * @param directory The real path of the directory.
 * @returns a function that removes the registration, or `null` if the directory is already open
 */
export function registerOpen(directory: string): (() => void) | null {
  const { dev, ino } = fs.statSync(directory, { bigint: true });
  // A directory that is mounted more than once has several real paths, so its device and inode are
  // registered too.
  const names = [directory, `${dev} ${ino}`];
  const open = registry();
  if (names.some((name) => open.has(name))) return null;
  for (const name of names) open.add(name);
  return () => {
    for (const name of names) open.delete(name);
  };
}
