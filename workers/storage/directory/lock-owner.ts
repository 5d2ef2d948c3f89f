/**
 * The owner record in a lock file, which identifies the process that holds the lock or held it
 * last. The record is valid as long as that same process is running and has the file open.
 */
import Database from 'better-sqlite3';
import { systemBootId } from '../../system/boot-id.ts';
import { sha256 } from '../../system/crypto.ts';
import { containerName, type FileIdentity, hasOpen, startOf } from '../../system/processes.ts';
import { isOutOfSpace, sqliteCodeOf } from '../store/store-errors.ts';
import type { Owner, Sharing } from './owner.ts';

/** The sharing modes, indexed by the number that the lock file stores for each. */
const sharings: readonly Sharing[] = ['no', 'yes', 'impossible'];

/**
 * The stored value for a field of the owner record that the system does not provide. No hash is
 * negative.
 */
const UNKNOWN = -1;

/** How long a write of the owner record waits for processes that are reading it. */
const OWNER_READ_MS = 1000;

/**
 * Writes the owner record of this process and commits. On a full disk, the record may be left
 * unwritten.
 */
export function writeOwner(
  database: Database.Database,
  identity: FileIdentity,
  sharing: Sharing,
): void {
  try {
    database.pragma(`busy_timeout = ${OWNER_READ_MS}`);
    // Each field of the owner record gets its own row. More columns would break earlier releases,
    // which must still be able to write to this table.
    database.exec('CREATE TABLE IF NOT EXISTS owner (pid INTEGER NOT NULL) STRICT');
    database.exec('DELETE FROM owner');
    const insert = database.prepare('INSERT INTO owner VALUES (?)');
    for (const part of partsOf(identity, sharing)) insert.run(part);
    database.exec('COMMIT');
  } catch (error) {
    // SQLite reports a full quota as a write error. The lock does not depend on this write.
    if (!isOutOfSpace(error) && sqliteCodeOf(error) !== 'SQLITE_IOERR_WRITE') throw error;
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

/** Deletes the owner record and commits, which releases the lock. */
export function removeOwner(database: Database.Database): void {
  try {
    database.exec('DELETE FROM owner');
    database.exec('COMMIT');
  } catch {
    // A stale record is harmless, because it is valid only while its process has the file open.
  }
}

/** Reads the owner record. Returns `null` if there is none, or while it is being written. */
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

/** Reads the owner record from the bytes of a lock file. */
export function readOwnerFromBytes(file: Buffer): Owner | null {
  if (file.length === 0) return null;
  const database = new Database(file, { readonly: true });
  try {
    return readOwner(database);
  } finally {
    database.close();
  }
}

/**
 * Takes the operating system lock on the file if it is free, without waiting or writing an owner
 * record.
 */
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

/** True if the process that wrote this owner record is still running and has the lock file open. */
export function isOwner({ pid, fingerprint }: Owner, identity: FileIdentity): boolean {
  // The caller has already checked that this process does not have the file open. In a container,
  // this process may have the same pid as the last owner.
  if (pid === process.pid) return false;
  if (fingerprint !== null && fingerprint !== fingerprintOf(pid, identity)) return false;
  return hasOpen(pid, identity) ?? fingerprint !== null;
}

/**
 * Returns a hash that identifies one process and one lock file. The hash differs if the pid is
 * reused later, after a reboot or in another container. It also differs for a copy of the lock
 * file. Returns `null` if the system does not report the start times of processes.
 */
function fingerprintOf(pid: number, { dev, ino }: FileIdentity): number | null {
  const start = startOf(pid);
  return start === null ? null : hashOf(start, systemBootId(), containerName(), dev, ino);
}

/**
 * Returns a hash that identifies the container of this process within the current boot of the
 * machine.
 */
function containerOf(): number {
  return hashOf(systemBootId(), containerName());
}

/** Returns a hash that distinguishes a lock file from its copies. */
function fileHashOf({ dev, ino }: FileIdentity): number {
  return hashOf(dev, ino);
}

function hashOf(...parts: readonly unknown[]): number {
  return sha256(parts.join(' ')).readUIntBE(0, 6);
}

/**
 * True if the recorded owner may be running in another container or on another machine, where this
 * process cannot see it.
 */
export function mayBeInOtherContainer(owner: Owner, identity: FileIdentity): boolean {
  const { container, file } = owner;
  return container !== null && container !== containerOf() && file === fileHashOf(identity);
}

export function isSameOwner(one: Owner, other: Owner | null): boolean {
  return one.pid === other?.pid && one.fingerprint === other.fingerprint;
}

/** True if the owner record identifies this process. */
export function isThisProcess(owner: Owner, identity: FileIdentity): boolean {
  return owner.pid === process.pid && owner.fingerprint === fingerprintOf(process.pid, identity);
}
