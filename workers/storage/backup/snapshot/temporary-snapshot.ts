/**
 * Writes a snapshot of a data directory to a temporary directory, which a command can open as a
 * cluster instead of the original.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { quote, RingletError } from '../../../../lib/core/errors.ts';
import { writeCluster } from '../../directory/cluster-file.ts';
import { explainError } from '../../directory/directory-error.ts';
import type { HeldDirectory } from '../../directory/directory-lock.ts';
import { checkDirectory, createMarksDirectory } from '../../directory/directory-names.ts';
import {
  openTemporaryDirectory,
  removeAbandonedDirectories,
} from '../../directory/held-directory.ts';
import { isDiskFull } from '../../store/store-errors.ts';
import { type DirectorySnapshotOptions, snapshotDirectory } from './directory-snapshot.ts';

/**
 * Copies a data directory to a temporary directory, which is removed when it is closed.
 *
 * @param parent The directory in which to create the copy. The default is the system's temporary
 * directory.
 * @throws {RingletError} RINGLET_DATADIR_LOCKED if the source changes faster than it can be copied,
 * RINGLET_DISK_FULL, RINGLET_DATADIR, RINGLET_STORE_CORRUPT
 */
export async function createTemporarySnapshot(
  name: string,
  options: DirectorySnapshotOptions,
  parent?: string,
): Promise<HeldDirectory> {
  const source = checkDirectory(name, fs.constants.R_OK | fs.constants.X_OK);
  // Copies that killed processes have left behind would otherwise fill the disk.
  await removeAbandonedDirectories(parent);
  const temporary = openTemporaryDirectory(parent);
  const target = path.join(temporary.path, 'data');
  try {
    fs.mkdirSync(target, { mode: 0o700 });
    createMarksDirectory(target);
    writeCluster(target, await snapshotDirectory(name, target, options));
    return { ...temporary, path: target };
  } catch (error) {
    temporary.close();
    options.signal.throwIfAborted();
    if (isDiskFull(error)) throw noRoomError(source, path.dirname(temporary.path), error);
    throw explainError(source, error);
  }
}

/**
 * Returns the error for a full disk. It names the directory of the copy, because the source's disk
 * may have space.
 */
function noRoomError(source: string, parent: string, cause: unknown): RingletError {
  const isUsual = parent === fs.realpathSync(os.tmpdir());
  const other = isUsual ? ', or set TMPDIR to a directory on another disk' : '';
  const problem = `There is not enough space in ${quote(parent)} for a temporary copy of ${quote(source)}`;
  const advice = `Free up space there${other}.`;
  return new RingletError('RINGLET_DISK_FULL', problem, { cause, advice });
}
