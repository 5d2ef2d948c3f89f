/**
 * Classifies the errors of SQLite and the file system, converts them for users, and defines the
 * store's own error classes.
 */
import fs from 'node:fs';
import os from 'node:os';
import Database from 'better-sqlite3';
import {
  adviceOf,
  codeOf,
  type ErrorCode,
  isRingletError,
  messageOf,
  quote,
  RingletError,
} from '../../../lib/core/errors.ts';
import { countAvailableFiles } from '../../system/open-files.ts';
import {
  DISK_FULL_ADVICE,
  pathAdvice,
  resourceAdvice,
  systemCodeOf,
} from '../../system/system-errors.ts';
import type { DiskSteps } from '../wal/disk-steps.ts';

/** Reports that a store file is corrupt. The caller quarantines the file. */
export class CorruptFileError extends Error {
  override readonly name = 'CorruptFileError';
}

/** Reports that rows are missing or out of order, which means that the store is corrupt. */
export class RowOrderError extends Error {
  override readonly name = 'RowOrderError';

  constructor() {
    super('the rows of the store are missing or out of order');
  }
}

/** Reports that a sorted run in a store of format 4 or 5 is corrupt or missing. */
export class CorruptBlockError extends Error {
  override readonly name = 'CorruptBlockError';

  constructor(problem: string) {
    super(`the block file (.db-blocks) ${problem}`);
  }
}

/** Reports that reads of a store keep failing, although no block stays unreadable. */
export class UnreliableDiskError extends Error {
  override readonly name = 'UnreliableDiskError';

  constructor(cause: unknown) {
    super('reads from the disk fail intermittently', { cause });
  }
}

/** Returns true if the disk has failed a read, according to SQLite or the system. */
export function isReadError(error: unknown): boolean {
  if (error instanceof UnreliableDiskError) return true;
  if (/^SQLITE_IOERR_(READ|CORRUPTFS)$/.test(sqliteCodeOf(error))) return true;
  const isOfRead = error instanceof Error && 'syscall' in error && error.syscall === 'read';
  return isOfRead && codeOf(error) !== 'EISDIR';
}

/**
 * Returns true if an error suggests that the store is corrupt. That includes a short read, which is
 * how SQLite reports a file that ends inside a page. SQLite also reports most failed reads as
 * corruption, so `failure-diagnosis.ts` must confirm it.
 */
export function isCorruption(error: unknown): boolean {
  const code = sqliteCodeOf(error);
  return (
    code.startsWith('SQLITE_CORRUPT') ||
    code === 'SQLITE_NOTADB' ||
    code === 'SQLITE_IOERR_SHORT_READ' ||
    error instanceof RowOrderError ||
    error instanceof CorruptBlockError
  );
}

/** The SQLite and system error codes for a write that failed because of a full disk or quota. */
const outOfSpaceCodes = ['SQLITE_FULL', 'ENOSPC', 'EDQUOT'];

/**
 * The size of the test write that detects a full quota. It must not fit into the few blocks that
 * such a quota may still allow.
 */
const PROBE_BYTES = 256 * 1024;

/** Returns true if a write failed for lack of space, which leaves the existing data intact. */
export function isOutOfSpace(error: unknown): boolean {
  return outOfSpaceCodes.includes(systemCodeOf(error));
}

/**
 * Works like {@link isOutOfSpace}, but also recognizes an error that has been converted to a
 * RingletError.
 */
export function isDiskFull(error: unknown): boolean {
  return isOutOfSpace(error) || isRingletError(error, 'RINGLET_DISK_FULL');
}

/**
 * Runs a write and returns `false` if the disk is full. Any other error is rethrown.
 *
 * @param database The SQLite file that `work` writes to, if any. It is needed to recognize a full
 * quota.
 */
export function tryWrite(work: () => void, database?: string): boolean {
  try {
    work();
    return true;
  } catch (error) {
    if (!isDiskFull(database === undefined ? error : writeReason(error, database))) throw error;
    return false;
  }
}

/** Works like {@link tryWrite} for a procedure that waits for the disk. */
export function* tryWriteSteps(steps: DiskSteps, database: string): DiskSteps<boolean> {
  try {
    yield* steps;
    return true;
  } catch (error) {
    if (!isDiskFull(writeReason(error, database))) throw error;
    return false;
  }
}

/**
 * Returns the real cause of a failed SQLite write. SQLite has one code for every write error except
 * `ENOSPC`, so a full quota looks like an I/O error. A probe write to a temporary file next to the
 * database reveals the system's own error.
 */
export function writeReason(error: unknown, database: string): unknown {
  if (codeOf(error) !== 'SQLITE_IOERR_WRITE') return error;
  const probe = `${database}.probe`;
  try {
    fs.rmSync(probe, { force: true });
    const descriptor = fs.openSync(probe, 'wx', 0o600);
    try {
      fs.unlinkSync(probe);
      const bytes = Buffer.alloc(PROBE_BYTES);
      for (let done = 0; done < bytes.length; ) done += fs.writeSync(descriptor, bytes, done);
    } finally {
      fs.closeSync(descriptor);
    }
    return error;
  } catch (reason) {
    return reason;
  }
}

/**
 * Returns true if the error comes from a failed fsync. The kernel may then have discarded the data
 * that it could not write.
 */
export function isSyncFailure(error: unknown): boolean {
  const isOfNode = error instanceof Error && 'syscall' in error && error.syscall === 'fdatasync';
  return isOfNode || sqliteCodeOf(error) === 'SQLITE_IOERR_FSYNC';
}

/**
 * Returns the code of a SQLite error, such as `SQLITE_FULL`, or an empty string for other errors.
 */
export function sqliteCodeOf(error: unknown): string {
  return error instanceof Database.SqliteError ? error.code : '';
}

/** The advice for the errors of the system, and for SQLite's primary result codes. */
const adviceByCode: Readonly<Record<string, string>> = {
  ...resourceAdvice,
  ...pathAdvice,
  SQLITE_FULL: DISK_FULL_ADVICE,
  SQLITE_NOMEM: resourceAdvice.ENOMEM!,
  SQLITE_BUSY: 'Close the application or SQLite tool that has the file open, then retry.',
  SQLITE_PERM: pathAdvice.EACCES!,
  // SQLite does not pass on the system's reason for these errors.
  SQLITE_CANTOPEN:
    "Check that the process is not at its limit of open files, and that the file's directory exists, is writable and has a path of less than 500 bytes.",
  SQLITE_READONLY: 'Check that the file and its directory are writable, and have not been moved.',
  SQLITE_IOERR:
    "Check the disk and the system's log for I/O errors, and that no quota or file size limit was reached.",
};

/** A failed open counts as `EMFILE` below this many free descriptors, since its cleanup has freed some. */
const SPARE_FILE_COUNT = 8;

export const CORRUPT_ADVICE =
  'Run `ringlet inspect` on the data directory to find the corrupt store, and see node_modules/ringlet/docs/troubleshooting.md.';

const READ_ERROR_ADVICE =
  "The disk has failed a read, which does not mean that data is lost. Check the disk and the system's log, then retry.";

/** Works like {@link isReadError} for an error from another thread, which has lost its cause. */
export function reportsReadError(error: unknown): boolean {
  return adviceOf(error) === READ_ERROR_ADVICE;
}

/** Returns the advice for an error of SQLite or the file system. */
export function adviceFor(error: unknown): string {
  if (isCorruption(error)) return CORRUPT_ADVICE;
  if (isReadError(error)) return READ_ERROR_ADVICE;
  const code = systemCodeOf(error).replace(/^(SQLITE_[A-Z]+)_.*/, '$1');
  if (code === 'SQLITE_CANTOPEN' && countAvailableFiles(SPARE_FILE_COUNT) < SPARE_FILE_COUNT)
    return resourceAdvice.EMFILE!;
  return adviceByCode[code] ?? 'Fix the cause that this message reports, then retry.';
}

/** Creates the error for a store file that cannot grow because the disk is full. */
export function diskFullError(file: string): RingletError {
  const problem = `Cannot write to ${quote(file)}: the disk is full`;
  return new RingletError('RINGLET_DISK_FULL', problem, { advice: DISK_FULL_ADVICE });
}

/** Returns true if the process or the machine has reached its limit of open files. */
export function isFileLimit(error: unknown): boolean {
  return ['EMFILE', 'ENFILE'].includes(codeOf(error) ?? '');
}

/** Works like {@link isFileLimit} for an error from another thread, which has lost its cause. */
export function reportsFileLimit(error: unknown): boolean {
  return [adviceByCode.EMFILE!, adviceByCode.ENFILE!].includes(adviceOf(error) ?? '');
}

/**
 * Converts an error of SQLite or the file system to a RingletError.
 *
 * @param code The error code to use unless the disk is full.
 * @param options `definite` defaults to the code's usual value, and `advice` to {@link adviceFor}.
 */
export function fileError(
  error: unknown,
  code: ErrorCode,
  problem: string,
  options: { readonly definite?: boolean; readonly advice?: string } = {},
): RingletError {
  if (error instanceof RingletError) return error;
  const actual = isOutOfSpace(error) ? 'RINGLET_DISK_FULL' : code;
  return new RingletError(actual, problem, { cause: error, advice: adviceFor(error), ...options });
}

/** Creates the error for a failed file operation of an open store. */
export function storeError(error: unknown, action: string, file: string): RingletError {
  const reason = writeReason(error, file);
  const doubt = sqliteCodeOf(reason) === 'SQLITE_CORRUPT' ? ', or the disk has failed a read' : '';
  const problem = `Cannot ${action} ${quote(file)}: ${messageOf(reason)}${doubt}`;
  return fileError(reason, 'RINGLET_STORE_FAILED', problem);
}

/**
 * Creates the error for a store file that cannot be opened or created. It is definite, because no
 * request has written anything yet.
 */
export function openingError(
  error: unknown,
  action: 'open' | 'create',
  file: string,
): RingletError {
  const failure = writeReason(error, file);
  const reason = systemReason(failure, file);
  const problem = `Cannot ${action} ${quote(file)}: ${messageOf(reason)}`;
  return fileError(failure, 'RINGLET_STORE_FAILED', problem, {
    definite: true,
    advice: adviceFor(reason),
  });
}

/**
 * Finds out why SQLite could not open a file, which SQLite does not report, by repeating the access
 * checks.
 */
function systemReason(error: unknown, file: string): unknown {
  if (!/^SQLITE_(CANTOPEN|READONLY|PERM)/.test(sqliteCodeOf(error))) return error;
  try {
    // This tests the open file limit on the null device, because closing the store file would
    // release this process's locks on it.
    fs.closeSync(fs.openSync(os.devNull, 'r'));
    for (const one of [file, `${file}-wal`]) {
      if (fs.existsSync(one)) fs.accessSync(one, fs.constants.R_OK | fs.constants.W_OK);
    }
    return error;
  } catch (reason) {
    return reason;
  }
}
