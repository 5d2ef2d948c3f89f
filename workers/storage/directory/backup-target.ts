/** Recognizes the targets of scheduled and continuous backups, which are not data directories. */
import fs from 'node:fs';
import path from 'node:path';
import { quote } from '../../../lib/core/errors.ts';
import { attempt, directoryError } from './directory-error.ts';
import { findOwner } from './directory-lock.ts';
import { CLUSTER_FILE, COPIES_DIRECTORY, MARKS_DIRECTORY } from './directory-names.ts';

/** The link to the current copy in the target of a continuous backup. */
export const LATEST = 'latest';

/**
 * The file that marks a directory as a backup target. Its name looks like a store, so no cluster is
 * created there.
 */
export const LABEL_FILE = '_open-latest.db';

/**
 * Matches the name of a backup: an ISO timestamp without colons, which Windows does not allow in
 * names.
 */
export const TIMED_NAME = /^(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d(?:\.\d{3})?Z)$/;

/** Returns the time in the name of a backup, or `NaN` for any other name. */
export function timeOfName(name: string): number {
  return Date.parse(TIMED_NAME.exec(name)?.slice(1).join(':') ?? '');
}

/** True for the target of a continuous backup, or for a file copy of it, which may lack some entries. */
export function isContinuousTarget(directory: string): boolean {
  return [LABEL_FILE, COPIES_DIRECTORY].some((name) => fs.existsSync(path.join(directory, name)));
}

/** Lists the timestamped entries of a directory, oldest first. */
export function timedNames(target: string): string[] {
  return fs
    .readdirSync(target)
    .filter((name) => !Number.isNaN(timeOfName(name)))
    .sort((one, other) => timeOfName(one) - timeOfName(other));
}

/** Returns the paths of the timestamped backups, oldest first, without the interrupted ones. */
export function completeBackups(target: string): string[] {
  return timedNames(target)
    .map((name) => path.join(target, name))
    .filter((backup) => fs.existsSync(path.join(backup, CLUSTER_FILE)));
}

/**
 * Rejects a backup target, in which a new, empty cluster would be mistaken for the backups. Call
 * this before locking the directory, which creates a file in it.
 *
 * @throws {RingletError} RINGLET_DATADIR, or RINGLET_STORE_CORRUPT for a continuous backup
 */
export function checkNotBackupTarget(directory: string): void {
  const has = (name: string) => fs.existsSync(path.join(directory, name));
  if (has(CLUSTER_FILE) || has(MARKS_DIRECTORY) || !fs.existsSync(directory)) return;
  const adviceFor = (latest: string) =>
    `Choose another directory, or restore a backup with \`ringlet restore BACKUP DATA\`. The latest is ${quote(latest)}.`;
  if (has(LABEL_FILE)) {
    // While the backup runs, the caller fails to take the lock, and reports the owner.
    if (findOwner(directory) !== null) return;
    const problem = 'it is the target of a continuous backup, not a data directory';
    const advice = adviceFor(path.join(directory, LATEST));
    throw directoryError('RINGLET_STORE_CORRUPT', directory, problem, advice);
  }
  const backups = attempt(directory, () =>
    fs.statSync(directory).isDirectory() ? completeBackups(directory) : [],
  );
  if (backups.length === 0) return;
  const problem = `it holds ${backups.length} backup${backups.length === 1 ? '' : 's'} and is not itself a data directory`;
  throw directoryError('RINGLET_DATADIR', directory, problem, adviceFor(backups.at(-1)!));
}
