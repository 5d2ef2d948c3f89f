/**
 * The meaning of SQLite's and the file system's errors for a store, and the errors that it throws
 * itself.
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
} from '../../lib/core/errors.ts';

/** The content of a store file is damaged. The caller sets the file aside. */
export class CorruptFileError extends Error {
  override readonly name = 'CorruptFileError';
}

/** Rows are not in the order of their keys, so the file is damaged. */
export class RowOrderError extends Error {
  override readonly name = 'RowOrderError';

  constructor() {
    super('the rows of the store are out of order');
  }
}

/** The file of blocks does not have what SQLite's file says it has. */
export class CorruptBlockError extends Error {
  override readonly name = 'CorruptBlockError';

  constructor(problem: string) {
    super(`the block file (.db-blocks) ${problem}`);
  }
}

/**
 * True if an error means that the file is damaged. SQLite reports a file that ends within a page as
 * an I/O error.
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

/** The codes of SQLite and the system for a write that failed because of a full disk or quota. */
const outOfSpaceCodes = ['SQLITE_FULL', 'ENOSPC', 'EDQUOT'];

/** A probe writes enough not to fit into the few blocks that a full quota may still allow. */
const PROBE_BYTES = 256 * 1024;

/** True if a write was refused, and the existing content is sound. */
export function isOutOfSpace(error: unknown): boolean {
  return outOfSpaceCodes.includes(String(codeOf(error)));
}

/** As {@link isOutOfSpace}, also for an error that was converted already. */
export function isDiskFull(error: unknown): boolean {
  return isOutOfSpace(error) || isRingletError(error, 'RINGLET_DISK_FULL');
}

/**
 * @param database The SQLite file that `work` writes to, if any. It is needed to recognize a full quota.
 * @returns `false` if the disk takes no writes for now.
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

/**
 * SQLite has one code for every failed write except `ENOSPC`, so a full quota looks like an I/O error.
 * A write to a temporary file next to the database returns the system's own error.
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
 * True if a file could not be synced. The system may have discarded the data that it could not
 * write.
 */
export function isSyncFailure(error: unknown): boolean {
  const isOfNode = error instanceof Error && 'syscall' in error && error.syscall === 'fdatasync';
  return isOfNode || sqliteCodeOf(error) === 'SQLITE_IOERR_FSYNC';
}

/** SQLite's code of an error, such as `SQLITE_FULL`; empty for other errors. */
export function sqliteCodeOf(error: unknown): string {
  return error instanceof Database.SqliteError ? error.code : '';
}

/** The advice for common file system errors, by their code. */
const adviceByCode: Readonly<Record<string, string>> = {
  EMFILE: "Raise the process's open file limit with `ulimit -n`, or use fewer nodes.",
  ENFILE: "Close other applications, or raise the system's open file limit.",
  EACCES:
    'Check the owner and permissions of the path. If the files belong to another user, such as root, change their owner with `chown`.',
  ENOENT: 'Check that the path is correct and that its disk is mounted.',
  ENOTDIR: 'Check the path, because a part of it is a file instead of a directory.',
  EROFS: 'Remount the file system with write access, or use a directory on another disk.',
};

export const DISK_FULL_ADVICE = 'Free up space on that disk, then retry.';

/** The advice for an error of SQLite or the file system. */
export function adviceFor(error: unknown): string {
  if (isOutOfSpace(error)) return DISK_FULL_ADVICE;
  return (
    adviceByCode[codeOf(error) ?? ''] ??
    'Check that the disk is mounted, writable and free of errors.'
  );
}

/** The error for a store file that cannot grow. */
export function diskFullError(file: string): RingletError {
  const problem = `Cannot write to ${quote(file)}: the disk is full`;
  return new RingletError('RINGLET_DISK_FULL', problem, { advice: DISK_FULL_ADVICE });
}

/** True if the process or the machine has as many files open as it may. */
export function isFileLimit(error: unknown): boolean {
  return ['EMFILE', 'ENFILE'].includes(codeOf(error) ?? '');
}

/** As {@link isFileLimit}, for an error that has come from another thread without its cause. */
export function reportsFileLimit(error: unknown): boolean {
  return [adviceByCode.EMFILE!, adviceByCode.ENFILE!].includes(adviceOf(error) ?? '');
}

/**
 * Converts an error of SQLite or the file system to a RingletError.
 *
 * @param code Unless the disk is full.
 * @param options `definite` defaults to what the code says, and `advice` to {@link adviceFor}.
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

/** The error of a store that cannot do something with its file. */
export function storeError(error: unknown, action: string, file: string): RingletError {
  const reason = writeReason(error, file);
  const problem = `Cannot ${action} ${quote(file)}: ${messageOf(reason)}`;
  return fileError(reason, 'RINGLET_STORE_FAILED', problem);
}

/** The error of a store whose file cannot be opened or created. No request has written anything then. */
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

/** SQLite does not say why it could not open a file. The system does, if it is asked again. */
function systemReason(error: unknown, file: string): unknown {
  if (!/^SQLITE_(CANTOPEN|READONLY|PERM)/.test(sqliteCodeOf(error))) return error;
  try {
    // Not the file itself: to close it would end the locks that this process has on it.
    fs.closeSync(fs.openSync(os.devNull, 'r'));
    for (const one of [file, `${file}-wal`]) {
      if (fs.existsSync(one)) fs.accessSync(one, fs.constants.R_OK | fs.constants.W_OK);
    }
    return error;
  } catch (reason) {
    return reason;
  }
}
