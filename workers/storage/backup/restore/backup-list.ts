/** Lists the backups at a path from their metadata alone, without verifying or changing them. */
import fs from 'node:fs';
import path from 'node:path';
import { problemOf } from '../../../../lib/core/errors.ts';
import { dateAt, hostTime } from '../../../system/host-time.ts';
import { isContinuousTarget, LATEST, timeOfName } from '../../directory/backup-target.ts';
import { type ClusterFile, findCluster } from '../../directory/cluster-file.ts';
import { attempt, directoryError } from '../../directory/directory-error.ts';
import {
  CLUSTER_FILE,
  COPIES_DIRECTORY,
  checkDirectory,
  FOLLOW_MANIFEST,
  RESTORE_POINT_FILE,
} from '../../directory/directory-names.ts';
import { BACKUP_MANIFEST, readBackupManifest } from '../../directory/manifest/backup-manifest.ts';
import {
  describeTornCopy,
  findTornFile,
  hasBeenOpened,
} from '../../directory/manifest/torn-copy.ts';
import { checkFinished } from '../../directory/restore-marker.ts';
import { type CopyManifest, readManifest } from '../follow/copy-manifest.ts';
import { readUnrepairedNodes } from '../writer/backup-loss.ts';
import { findMissingNodes } from '../writer/backup-retention.ts';
import { chooseCopies, isAheadOfCopy } from './continuous-copies.ts';
import type { BackupInfo } from './restore-options.ts';

export const UNFINISHED = 'the backup is unfinished';

const SAVED_NAME = /^before-(?:restore|salvage)-(.+Z)(?:-\d+)?$/;

/**
 * A backup is named when it starts, so its manifest has a later and more exact time. If that is later
 * by more than this, the backup has probably been copied under its old name.
 */
const COPYING_MS_MAX = 3_600_000;

/** FAT and zip archives round modification times to this many milliseconds. */
const FILE_TIME_RESOLUTION_MS = 2000;

export interface FoundBackups {
  /** True if the path names one backup instead of a directory of backups. */
  readonly isSingle: boolean;
  /** The backups, newest first. Each `continuous` one after the first is a fallback for that one. */
  readonly backups: readonly BackupInfo[];
  /** The copies of a continuous backup that are not restored, although they may have newer data. */
  readonly doubtful: readonly string[];
}

/**
 * Finds the backup at a path, or the backups in it.
 *
 * @throws {RingletError} RINGLET_DATADIR* if there is none, RINGLET_STORE_CORRUPT if it is unfinished
 */
export function findBackups(source: string): FoundBackups {
  // Links are not resolved yet, because `latest` may be switched before it is read.
  const directory = path.resolve(source);
  if (path.basename(directory) === LATEST && isContinuousTarget(path.dirname(directory))) {
    const { backups, doubtful } = findBackups(path.dirname(directory));
    const latest = backups.find((one) => one.kind === 'continuous' && fs.existsSync(one.path));
    if (latest !== undefined) return { isSingle: true, backups: [latest], doubtful };
  }
  if (fs.existsSync(directory) && fs.statSync(directory).isFile()) {
    const advice =
      'Extract an archive first, and pass its directory. Load an export with `ringlet import`.';
    throw directoryError(
      'RINGLET_DATADIR',
      source,
      'it is a file, but a backup is a directory',
      advice,
    );
  }
  checkDirectory(source, fs.constants.R_OK | fs.constants.X_OK);
  if (fs.existsSync(path.join(directory, CLUSTER_FILE)))
    return { isSingle: true, backups: [describeBackup(directory)], doubtful: [] };
  checkFinished(directory);
  const found = attempt(source, () => listDirectory(directory));
  if (found.backups.length > 0) return found;
  const problem = `it has neither a ${CLUSTER_FILE} nor scheduled or continuous backups`;
  const advice = 'Pass the target of `ringlet backup`, and check that its disk is mounted.';
  throw directoryError('RINGLET_DATADIR', source, problem, advice);
}

function listDirectory(directory: string): FoundBackups {
  const names = fs.readdirSync(directory);
  const backups = names
    .filter((name) => !Number.isNaN(namedTimeOf(name)))
    .sort((one, other) => namedTimeOf(other) - namedTimeOf(one))
    .map((name) => describeBackup(path.join(directory, name)));
  if (!names.includes(LATEST) && !isContinuousTarget(directory))
    return { isSingle: false, backups, doubtful: [] };
  const savedMs = backups.find(({ kind }) => kind === 'saved')?.time.getTime() ?? 0;
  const { usable, doubtful } = chooseCopies(directory, savedMs);
  const pointMs = lastRestorePointMs(directory);
  let index = 0;
  for (const copy of usable.map(describeBackup)) {
    while (index < backups.length && isNewer(backups[index]!, copy, pointMs)) index++;
    backups.splice(index++, 0, copy);
  }
  return { isSingle: false, backups, doubtful };
}

/** Compares a backup with a continuous one by their commits if possible, and otherwise by their times. */
function isNewer(backup: BackupInfo, copy: BackupInfo, pointMs: number): boolean {
  // An unreadable copy may have had the newest data, so a restore must report that it skips it.
  if (copy.problem !== null) return false;
  // The continuous backup has replaced saved data, even if that has more commits.
  if (backup.kind === 'saved') return false;
  const isAhead = backup.problem === null ? isAheadOfCopy(backup.path, copy.path) : null;
  // A restore point is copied from `latest`, so its later time does not mean that it has newer data.
  return isAhead ?? namedTimeOf(backup.path) > Math.max(copy.time.getTime(), pointMs);
}

/** Returns the unopened backups in a directory whose names keep a restore from choosing them. */
export function findRenamedBackups(directory: string): BackupInfo[] {
  return attempt(directory, () => fs.readdirSync(directory))
    .map((name) => path.resolve(directory, name))
    .filter((one) => kindOf(one) === 'single' && fs.existsSync(path.join(one, BACKUP_MANIFEST)))
    .map(describeBackup);
}

/** Returns the time of the last restore point in the target of a continuous backup, or 0. */
function lastRestorePointMs(target: string): number {
  const file = path.join(target, COPIES_DIRECTORY, RESTORE_POINT_FILE);
  if (!fs.existsSync(file)) return 0;
  return timeOfName(fs.readFileSync(file, 'utf8').split(' ')[0]!) || 0;
}

function kindOf(backup: string): BackupInfo['kind'] {
  const name = path.basename(backup);
  if (name === LATEST || path.basename(path.dirname(backup)) === COPIES_DIRECTORY)
    return 'continuous';
  if (SAVED_NAME.test(name)) return 'saved';
  return Number.isNaN(timeOfName(name)) ? 'single' : 'timestamped';
}

/** Returns the time in the name of a backup, or `NaN`. */
export function namedTimeOf(backup: string): number {
  const name = path.basename(backup);
  return timeOfName(SAVED_NAME.exec(name)?.[1] ?? name);
}

export function describeBackup(backup: string): BackupInfo {
  const unusable: BackupInfo = {
    path: backup,
    kind: kindOf(backup),
    time: dateAt(namedTimeOf(backup) || 0),
    clusterId: null,
    isModified: false,
    missingNodes: [],
    unrepairedNodes: [],
    problem: UNFINISHED,
  };
  if (unusable.kind === 'continuous' && !fs.existsSync(backup))
    return {
      ...unusable,
      problem: `the hidden directory ${COPIES_DIRECTORY}, which holds the newest data, is missing or incomplete`,
    };
  try {
    const cluster = findCluster(backup);
    if (cluster === null) return unusable;
    const isModified = hasBeenOpened(backup, cluster);
    const followed = isModified ? null : readManifest(backup);
    // The files of a continuous backup can be compared only under its lock.
    const torn = followed === null ? findTornFile(backup, cluster) : null;
    const damaged = followed?.nodes.filter((node) => node.mayHaveLoss).map(({ id }) => id);
    return {
      ...unusable,
      ...timeOf(backup, cluster, followed),
      clusterId: cluster.clusterId,
      isModified,
      missingNodes:
        followed?.absentIds ?? (cluster.folders.length > 0 ? [] : findMissingNodes(backup)),
      unrepairedNodes: damaged ?? readUnrepairedNodes(backup),
      problem: torn && describeTornCopy(torn),
    };
  } catch (error) {
    return { ...unusable, problem: problemOf(error) };
  }
}

function timeOf(
  backup: string,
  cluster: ClusterFile,
  followed: CopyManifest | null,
): Pick<BackupInfo, 'time' | 'isTimeEstimated'> {
  const namedMs = namedTimeOf(backup);
  const recordedMs = readBackupManifest(backup)?.timeMs ?? followed?.timeMs ?? namedMs;
  const isRenamed = recordedMs < namedMs || recordedMs >= namedMs + COPYING_MS_MAX;
  if (!Number.isNaN(recordedMs)) return { time: dateAt(isRenamed ? namedMs : recordedMs) };
  const { mtimeMs } = fs.statSync(
    path.join(backup, followed === null ? CLUSTER_FILE : FOLLOW_MANIFEST),
  );
  // A file that is older than its content has had its time reset, so the backup may have any past write.
  const isReset = mtimeMs < cluster.savedMs - FILE_TIME_RESOLUTION_MS;
  return { time: dateAt(isReset ? hostTime.wallMs : mtimeMs), isTimeEstimated: true };
}
