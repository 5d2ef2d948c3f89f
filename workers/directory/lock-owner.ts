/**
 * The name of the process that has a data folder locked, or had it last. It is in the lock file, and counts as long as
 * that very process runs and has the file open.
 */
import Database from 'better-sqlite3';
import { isWriteRefused, sqliteCodeOf } from '../store/store-errors.ts';
import { systemBootId } from '../system/boot-id.ts';
import { containerName, type FileIdentity, hasOpen, startOf } from '../system/processes.ts';
import { sha256 } from '../system/sha256.ts';
import type { Owner, Sharing } from './owner.ts';

/** By the numbers that the file has for them. */
const sharings: readonly Sharing[] = ['no', 'yes', 'impossible'];

/** Stands for a part of the name that the system does not provide. No hash is negative. */
const UNKNOWN = -1;

/** How long to wait for processes that are reading the owner's name. */
const OWNER_READ_MS = 1000;

/** Writes this process's name and commits. On a full disk the name may be missing. */
export function writeOwner(
  database: Database.Database,
  identity: FileIdentity,
  sharing: Sharing,
): void {
  try {
    database.pragma(`busy_timeout = ${OWNER_READ_MS}`);
    // Each part of the name has a row of its own, because earlier versions could not write to a
    // table with more columns.
    database.exec('CREATE TABLE IF NOT EXISTS owner (pid INTEGER NOT NULL) STRICT');
    database.exec('DELETE FROM owner');
    const insert = database.prepare('INSERT INTO owner VALUES (?)');
    for (const part of partsOf(identity, sharing)) insert.run(part);
    database.exec('COMMIT');
  } catch (error) {
    // SQLite reports a full quota as a write error. The lock does not depend on this write.
    if (!isWriteRefused(error) && sqliteCodeOf(error) !== 'SQLITE_IOERR_WRITE') throw error;
    if (database.inTransaction) database.exec('ROLLBACK');
  }
}

function partsOf(identity: FileIdentity, sharing: Sharing): number[] {
  const fingerprint = fingerprintOf(process.pid, identity);
  const details =
    fingerprint === null
      ? [UNKNOWN, UNKNOWN, UNKNOWN]
      : [fingerprint, containerOf(), fileHashOf(identity)];
  return [process.pid, ...details, sharings.indexOf(sharing)];
}

/** Removes the name, and ends the transaction that is the lock. */
export function removeOwner(database: Database.Database): void {
  try {
    database.exec('DELETE FROM owner');
    database.exec('COMMIT');
  } catch {
    // It does no harm if the name stays: it counts only while its process has the file open.
  }
}

/** `null` if there is no name, or while one is being written. */
export function readOwner(database: Database.Database): Owner | null {
  try {
    const rows = database.prepare<[], number>('SELECT pid FROM owner ORDER BY rowid').pluck().all();
    const [pid, ...details] = rows;
    const [fingerprint = null, container = null, file = null, sharing] = details.map((part) =>
      part === UNKNOWN ? null : part,
    );
    return pid === undefined
      ? null
      : { pid, fingerprint, container, file, sharing: sharings[sharing ?? 0] ?? 'no' };
  } catch {
    return null;
  }
}

/** Reads the owner's name from a copy of the lock file. */
export function readOwnerFromBytes(file: Buffer): Owner | null {
  if (file.length === 0) return null;
  const database = new Database(file, { readonly: true });
  try {
    return readOwner(database);
  } finally {
    database.close();
  }
}

/** Takes the system's lock on the file if it is free, without waiting and without writing a name. */
export function tryFile(file: string): { lock: Database.Database | null; isBusy: boolean } {
  let database: Database.Database | null = null;
  try {
    database = new Database(file, { fileMustExist: true, timeout: 0 });
    database.exec('BEGIN IMMEDIATE');
    return { lock: database, isBusy: false };
  } catch (error) {
    database?.close();
    return { lock: null, isBusy: sqliteCodeOf(error) === 'SQLITE_BUSY' };
  }
}

/** True if the named process is running, is the one that wrote its name, and has the file open. */
export function isOwner({ pid, fingerprint }: Owner, identity: FileIdentity): boolean {
  // This process has checked before that it does not have the file open. In a container it may have
  // the same pid as the last owner.
  if (pid === process.pid) return false;
  if (fingerprint !== null && fingerprint !== fingerprintOf(pid, identity)) return false;
  return hasOpen(pid, identity) ?? fingerprint !== null;
}

/**
 * Distinguishes a process from others with the same pid: from another time, another boot of the
 * machine, or another container. It also distinguishes the lock file from copies of it. `null`
 * where the system does not tell when a process started.
 */
function fingerprintOf(pid: number, { dev, ino }: FileIdentity): number | null {
  const start = startOf(pid);
  return start === null ? null : hashOf(start, systemBootId(), containerName(), dev, ino);
}

/** The container of this process, in this boot of the machine. */
function containerOf(): number {
  return hashOf(systemBootId(), containerName());
}

/** Tells a lock file from its copies. */
function fileHashOf({ dev, ino }: FileIdentity): number {
  return hashOf(dev, ino);
}

function hashOf(...parts: readonly unknown[]): number {
  return sha256(parts.join(' ')).readUIntBE(0, 6);
}

/**
 * True if the named process may run in another container, or on another machine, where nobody sees it from here. One
 * of this container would be seen.
 */
export function mayBeInOtherContainer(owner: Owner, identity: FileIdentity): boolean {
  const { container, file } = owner;
  return container !== null && container !== containerOf() && file === fileHashOf(identity);
}

export function isSameOwner(one: Owner, other: Owner | null): boolean {
  return one.pid === other?.pid && one.fingerprint === other.fingerprint;
}

/** True if the name is that of this process. */
export function isThisProcess(owner: Owner, identity: FileIdentity): boolean {
  return owner.pid === process.pid && owner.fingerprint === fingerprintOf(process.pid, identity);
}
