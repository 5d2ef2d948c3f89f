/**
 * Backup retention: names the backups in a directory by their time, keeps the most recent ones and
 * deletes the rest. `cluster.backup()` with `keep`, `ringlet backup --keep` and the restore points
 * of a continuous backup all use this file.
 *
 * Retention runs after a new backup is verified. It keeps `keep` complete backups, including the
 * new one. An incomplete backup does not count, and is deleted once it is a day old. A deletion
 * first renames `cluster.json`, which marks the backup as incomplete, and removes that file last.
 *
 * Invariants:
 * 1. A directory is deleted only if it records the same cluster ID as the newest backup. A backup
 *    of another cluster may be all that is left of that cluster.
 * 2. A backup that was ever opened as a data directory, or to which files were added, is neither
 *    deleted nor counted. It may hold data that exists nowhere else.
 * 3. A partly deleted backup never looks complete, and a later call finishes the deletion once the
 *    backup is a day old.
 * 4. Of two overlapping backups, the earlier one never deletes the later one, so they cannot delete
 *    each other. This assumes that the clock is not set back, because a backup with a future time
 *    counts as the oldest.
 * 5. If the newest backup is missing a node, the last backup that has that node is not deleted.
 * 6. A backup with unrepaired loss does not count when intact backups are deleted.
 */
import fs from 'node:fs';
import path from 'node:path';
import { suspiciousCall } from '../../../../lib/core/base/suspicious-call.ts';
import { problemOf, quote, RingletError } from '../../../../lib/core/errors.ts';
import { dateAt, hostTime } from '../../../system/host-time.ts';
import { renameFile } from '../../../system/rename-file.ts';
import { syncDirectory } from '../../../system/sync-files.ts';
import { resourceAdviceFor } from '../../../system/system-errors.ts';
import { TIMED_NAME, timedNames, timeOfName } from '../../directory/backup-target.ts';
import type { ClusterFile } from '../../directory/cluster-file.ts';
import {
  BACKUP_MARKER,
  CLUSTER_FILE,
  COPIES_DIRECTORY,
  MARKS_DIRECTORY,
  prepareDirectory,
  RESTORE_POINT_FILE,
  storePathIn,
  UNFINISHED_FILE,
} from '../../directory/directory-names.ts';
import { listWithoutSystemEntries } from '../../directory/system-entries.ts';
import { readUnrepairedNodes } from './backup-loss.ts';

/**
 * The age at which an incomplete backup counts as abandoned. A younger one may still be in
 * progress.
 */
const UNFINISHED_MS_MAX = 86_400_000;

/** Formats a time, to the second, as the name of a backup. */
export function timedName(timeMs: number): string {
  return `${dateAt(timeMs).toISOString().slice(0, 19).replaceAll(':', '-')}Z`;
}

/** Returns an unused name for a backup. It includes milliseconds if this second already has a backup. */
export function newTimedName(target: string, nowMs: number): string {
  const name = timedName(nowMs);
  const last = timedNames(target).findLast((other) => timedName(timeOfName(other)) === name);
  if (last === undefined) return name;
  return dateAt(Math.max(nowMs, timeOfName(last) + 1))
    .toISOString()
    .replaceAll(':', '-');
}

/**
 * Creates a directory for several backups if it is missing, and returns the path for the next backup.
 *
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME
 */
export function nextBackupPath(target: string): string {
  const directory = prepareDirectory(target);
  if (fs.existsSync(path.join(directory, CLUSTER_FILE))) {
    const problem = `The backup target ${quote(target)} is a data directory, but with retention each backup is stored in a subdirectory of the target`;
    const advice = 'Choose a directory that holds only backups.';
    throw new RingletError('RINGLET_DATADIR', problem, { advice });
  }
  return path.join(directory, newTimedName(directory, Math.floor(hostTime.wallMs)));
}

/** Removes the empty directory that a failed backup has left at {@link nextBackupPath}. */
export function removeIfEmpty(backup: string): void {
  try {
    fs.rmdirSync(backup);
  } catch {
    // The directory was never created, or a concurrent backup is using it.
  }
}

/** Reads the cluster ID from a JSON file. Returns `null` if the file is missing, unreadable or corrupt. */
export function readClusterId(file: string): string | null {
  try {
    const { clusterId } = JSON.parse(fs.readFileSync(file, 'utf8'));
    return typeof clusterId === 'string' ? clusterId : null;
  } catch {
    return null;
  }
}

function readNodeIds(clusterFile: string): string[] {
  const { members, nodes }: Partial<ClusterFile> = JSON.parse(fs.readFileSync(clusterFile, 'utf8'));
  return (members ?? nodes ?? []).map(({ id }) => id);
}

/** Returns the nodes that a backup has no store for, because their files were unavailable. */
export function findMissingNodes(backup: string): string[] {
  return readNodeIds(path.join(backup, CLUSTER_FILE)).filter((id) => !hasStore(backup, id));
}

function hasStore(backup: string, nodeId: string): boolean {
  return fs.existsSync(storePathIn(backup, nodeId));
}

/**
 * Returns true if a complete backup has files that were not part of it. A backup is written without
 * a lock file and without the spare `cluster.json`, and opening it leaves both behind. Unlike
 * modification times, this evidence survives when the backups are copied to another disk.
 */
function isModified(backup: string, clusterFile: string = CLUSTER_FILE): boolean {
  const stores = readNodeIds(path.join(backup, clusterFile)).map((id) => `${id}.db`);
  // On some file systems, macOS stores the attributes of each file in a file that starts with `._`.
  const isOwn = (name: string) =>
    [CLUSTER_FILE, UNFINISHED_FILE, BACKUP_MARKER, MARKS_DIRECTORY].includes(name) ||
    [...stores, '._'].some((prefix) => name.startsWith(prefix));
  return (
    !listWithoutSystemEntries(backup).every(isOwn) ||
    fs.existsSync(path.join(backup, MARKS_DIRECTORY, CLUSTER_FILE))
  );
}

/** Returns true if retention will delete this directory, unless it is opened as a cluster first. */
export function isExpiringBackup(directory: string): boolean {
  return (
    TIMED_NAME.test(path.basename(directory)) &&
    readClusterId(path.join(directory, CLUSTER_FILE)) !== null &&
    !isModified(directory)
  );
}

/** Returns the warning for a backup that {@link Retention.modified} lists. */
export function describeModified(name: string): string {
  return `The backup ${name} has been opened as a cluster or contains other files, so --keep never deletes it. Move or delete it yourself.`;
}

/**
 * Rejects retention in a target with the restore points of a continuous backup. It would delete them,
 * because they look like scheduled backups.
 *
 * @param next The path of the backup that is about to be written.
 */
export function checkRetention(next: string): void {
  const target = path.dirname(next);
  if (!fs.existsSync(path.join(target, COPIES_DIRECTORY, RESTORE_POINT_FILE))) return;
  throw suspiciousCall(
    `The backup option \`keep\` would delete the restore points of the continuous backup in ${quote(target)}`,
    'Choose a separate target.',
  );
}

export interface Retention {
  /** The names of the deleted backups. */
  readonly removed: string[];
  /**
   * The names of the backups that were ignored because they belong to another or an unknown
   * cluster.
   */
  readonly foreign: string[];
  /** The names of the backups that were ignored because they were opened or have other files. */
  readonly modified: string[];
  /** The first error, or `null`. An error does not prevent the other deletions. */
  readonly error: RingletError | null;
}

/**
 * Deletes all but the `keep` most recent backups of a cluster. Incomplete backups do not count.
 *
 * @param newest The path of the backup that was just completed. The other backups are next to it.
 * @param source The real path of the directory that was backed up. It is never deleted.
 */
export async function deleteOldBackups(
  newest: string,
  keep: number,
  source?: string,
): Promise<Retention> {
  const removed: string[] = [];
  const foreign: string[] = [];
  const modified: string[] = [];
  let error: RingletError | null = null;
  const fail = (problem: string, cause: unknown) => {
    error ??= new RingletError(
      'RINGLET_DATADIR',
      `The backup ${quote(newest)} is complete, but ${problem}: ${problemOf(cause)}`,
      {
        cause,
        advice:
          resourceAdviceFor(cause) ??
          'Check the permissions of the old backups, or delete them yourself.',
      },
    );
  };
  const target = path.dirname(newest);
  let expired: string[] = [];
  try {
    expired = findExpired(newest, keep, { foreign, modified });
  } catch (cause) {
    fail('the old backups could not be listed', cause);
  }
  for (const name of expired) {
    const backup = path.join(target, name);
    try {
      if (backup === source) continue;
      if (await deleteBackup(backup)) removed.push(name);
      else modified.push(name);
    } catch (cause) {
      fail(`the old backup ${quote(name)} could not be deleted`, cause);
    }
  }
  return { removed, foreign, modified, error };
}

/**
 * Returns the names of the backups to delete.
 *
 * @param ignored Receives the names of the backups that are neither deleted nor counted.
 */
function findExpired(
  newest: string,
  keep: number,
  ignored: Pick<Retention, 'foreign' | 'modified'>,
): string[] {
  const target = path.dirname(newest);
  const ownId = readClusterId(path.join(newest, CLUSTER_FILE));
  const names = timedNames(target);
  const at = names.indexOf(path.basename(newest));
  const complete: string[] = [];
  const abandoned: string[] = [];
  const later = names.slice(at + 1);
  // If the clock was set back, earlier backups have future timestamps. They count as the oldest.
  const future = later.filter((name) => timeOfName(name) > hostTime.wallMs);
  // The remaining later backups started while this backup was running.
  const overlapping = later.filter((name) => !future.includes(name));
  for (const name of [...future, ...names.slice(0, at), ...overlapping]) {
    const backup = path.join(target, name);
    // Deleting through a symbolic link would destroy a backup that was moved elsewhere.
    if (fs.lstatSync(backup, { throwIfNoEntry: false })?.isDirectory() !== true) continue;
    const isComplete = fs.existsSync(path.join(backup, CLUSTER_FILE));
    const id = readClusterId(path.join(backup, isComplete ? CLUSTER_FILE : UNFINISHED_FILE));
    if (id === null || id !== ownId) {
      if (isComplete) ignored.foreign.push(name);
    } else if (isComplete) (isModified(backup) ? ignored.modified : complete).push(name);
    else if (timeOfName(name) < hostTime.wallMs - UNFINISHED_MS_MAX) abandoned.push(name);
  }
  const isIntact = (name: string) => readUnrepairedNodes(path.join(target, name)).length === 0;
  const all = [...complete, path.basename(newest)];
  const intact = all.filter(isIntact);
  const retained = isIntact(path.basename(newest)) ? intact.slice(-keep) : intact;
  const surplus = all.slice(0, -keep).filter((name) => !retained.includes(name));
  const lastWithNode = (ownId === null ? [] : findMissingNodes(newest)).flatMap((id) =>
    [complete, intact].map((list) =>
      list.findLast((name) => hasStore(path.join(target, name), id)),
    ),
  );
  const spared = [...overlapping, ...lastWithNode];
  return [...surplus.filter((name) => !spared.includes(name)), ...abandoned];
}

/**
 * Deletes a backup. It marks the backup as incomplete first, and deletes the file with its cluster
 * ID last.
 *
 * @returns `false` if the backup was kept, because it has been opened since it was listed
 */
async function deleteBackup(backup: string): Promise<boolean> {
  const clusterFile = path.join(backup, CLUSTER_FILE);
  if (fs.existsSync(clusterFile)) {
    if (isModified(backup)) return false;
    renameFile(clusterFile, path.join(backup, UNFINISHED_FILE));
    // A process creates the lock file before it uses `cluster.json`, so none can slip past this check.
    const isKept = isModified(backup, UNFINISHED_FILE);
    if (isKept) renameFile(path.join(backup, UNFINISHED_FILE), clusterFile);
    syncDirectory(backup);
    if (isKept) return false;
  }
  const options = { recursive: true, force: true };
  for (const name of await fs.promises.readdir(backup)) {
    if (name !== UNFINISHED_FILE) await fs.promises.rm(path.join(backup, name), options);
  }
  await fs.promises.rm(backup, options);
  return true;
}
