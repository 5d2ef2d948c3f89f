/**
 * Builds the errors about data directories and their files, and converts file system errors to
 * them.
 */
import { type ErrorCode, messageOf, quote, RingletError } from '../../../lib/core/errors.ts';
import type { DirectoryProblem } from '../../../lib/core/runtime/host.ts';
import { DISK_FULL_ADVICE, resourceAdvice } from '../../system/system-errors.ts';
import { fileError, isFileLimit } from '../store/store-errors.ts';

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

/** Converts a file system error to a `RingletError` that names the file. */
export function explainError(file: string, error: unknown): RingletError {
  // Running out of file descriptors is not the directory's fault, so it gets a different error
  // code.
  const code = isFileLimit(error) ? 'RINGLET_STORE_FAILED' : 'RINGLET_DATADIR';
  return fileError(error, code, `Cannot use ${quote(file)}: ${reasonOf(error)}`, {
    definite: true,
  });
}

/**
 * Returns the description in a system error without the code, call and path, such as `permission
 * denied`.
 */
function reasonOf(error: unknown): string {
  const message = messageOf(error);
  return /^E[A-Z0-9]+: (.+), \w+(?: '.*)?$/s.exec(message)?.[1] ?? message;
}

/**
 * Returns the error for a path that cannot be used.
 *
 * @param reason Why the path cannot be used, as a clause that starts in lower case.
 */
export function directoryError(
  code: ErrorCode,
  file: string,
  reason: string,
  advice: string,
): RingletError {
  return new RingletError(code, `Cannot use ${quote(file)}: ${reason}`, { advice });
}

const troubleAdvice: Readonly<Record<DirectoryProblem['status'], string>> = {
  missing: 'Mount its disk or put the directory back.',
  foreign:
    "Put the cluster's own directory back, or see node_modules/ringlet/docs/operating.md#multiple-disks for how to replace it.",
  failing: 'Check its disk for errors.',
  hanging: 'Check its disk, and retry when it responds again.',
  full: DISK_FULL_ADVICE,
  'read-only': 'Check its permissions, and that its disk is mounted with write access.',
};

/** Returns the error for an unusable directory of a cluster that has several. */
export function troubleError(
  directory: string,
  { status, detail }: DirectoryProblem,
): RingletError {
  // A probe also fails if the process is out of file descriptors, which is not the disk's fault.
  const advice = /too many open files/.test(detail)
    ? resourceAdvice.EMFILE!
    : troubleAdvice[status];
  return directoryError('RINGLET_DATADIR', directory, detail, advice);
}

/** Returns the error for a directory that must contain a cluster, but does not. */
export function noClusterError(directory: string): RingletError {
  const advice = 'Check that the path is correct and that its disk is mounted.';
  return directoryError(
    'RINGLET_DATADIR',
    directory,
    'the directory does not contain a cluster',
    advice,
  );
}

/**
 * Returns the error for a missing directory that must not be recreated, because it would be on the
 * wrong disk.
 */
export function unmountedError(directory: string, mountPoint: string): RingletError {
  const reason = `its disk was mounted at ${quote(mountPoint)}, but nothing is mounted there now`;
  const advice =
    'Mount that disk or its replacement, then retry. To use a directory on another disk, or this path without its own disk, run `ringlet recover` with `--folder NODE=PATH`.';
  return directoryError('RINGLET_DATADIR', directory, reason, advice);
}
