/** Errors about data folders and the files in them. */
import { type ErrorCode, messageOf, quote, RingletError } from '../../lib/errors.ts';
import { cureFor, fileError, isFileLimit } from '../store/store-errors.ts';

/**
 * Calls `work`, and converts an error of the file system to a RingletError that names the file.
 *
 * @throws {RingletError} what `work` throws, or RINGLET_DATADIR, RINGLET_DISK_FULL or RINGLET_STORE_FAILED with
 * the system's reason
 */
export function attempt<T>(file: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw explainError(file, error);
  }
}

/** The error that {@link attempt} throws for one of the file system. */
export function explainError(file: string, error: unknown): RingletError {
  // Another folder would not help then.
  const code = isFileLimit(error) ? 'RINGLET_STORE_FAILED' : 'RINGLET_DATADIR';
  return fileError(error, code, `${quote(file)}: ${reasonOf(error)}${cureFor(error)}`, true);
}

/** The system's words without code, call and path, such as `permission denied`. */
function reasonOf(error: unknown): string {
  const message = messageOf(error);
  return /^E[A-Z0-9]+: (.+), \w+(?: '.*)?$/s.exec(message)?.[1] ?? message;
}

export function directoryError(code: ErrorCode, file: string, problem: string): RingletError {
  return new RingletError(code, `${quote(file)}: ${problem}`);
}
