/** Lists the backups at a path from their metadata alone, without verifying or changing them. */
import fs from 'node:fs';
import path from 'node:path';
import { problemOf } from '../../../lib/core/errors.ts';
import { LATEST, timeOfName } from '../../directory/backup-target.ts';
import { findCluster } from '../../directory/cluster-file.ts';
import { attempt, directoryError } from '../../directory/directory-error.ts';
import {
  CLUSTER_FILE,
  COPIES_DIRECTORY,
  checkDirectory,
  FOLLOW_MANIFEST,
  RESTORE_POINT_FILE,
} from '../../directory/directory-names.ts';
import { readBackupManifest } from '../../directory/manifest/backup-manifest.ts';
import {
  describeTornCopy,
  findTornFile,
  hasBeenOpened,
} from '../../directory/manifest/torn-copy.ts';
import { checkFinished } from '../../directory/restore-marker.ts';
import { dateAt } from '../../system/host-time.ts';
import { readManifest } from '../follow/copy-manifest.ts';
import { readUnrepairedNodes } from '../writer/backup-loss.ts';
import { findMissingNodes } from '../writer/backup-retention.ts';
import type { BackupInfo } from './restore-options.ts';

export const UNFINISHED = 'the backup is unfinished';

const SAVED_NAME = /^before-(?:restore|salvage)-(.+Z)(?:-\d+)?$/;

/**
 * A backup is named when it starts, so its manifest has a later and more exact time. If that is later
 * by more than this, the backup has probably been copied under its old name.
 */
const COPYING_MS_MAX = 3_600_000;

/**
 * Returns the backup at a path, or the backups in it, newest first.
 *
 * @throws {RingletError} RINGLET_DATADIR* if there is none, RINGLET_STORE_CORRUPT if it is unfinished
 */
export function findBackups(source: string): BackupInfo[] {
  checkDirectory(source, fs.constants.R_OK | fs.constants.X_OK);
  // Links are not resolved yet, because `latest` may be switched before it is read.
  const directory = path.resolve(source);
  if (fs.existsSync(path.join(directory, CLUSTER_FILE))) return [describeBackup(directory)];
  checkFinished(directory);
  const backups = attempt(source, () => fs.readdirSync(directory))
    .map((name) => path.join(directory, name))
    .filter((backup) => kindOf(backup) !== 'single')
    .map(describeBackup);
  if (backups.length === 0) {
    const problem = `it has neither a ${CLUSTER_FILE} nor scheduled or continuous backups`;
    const advice = 'Pass the target of `ringlet backup`, and check that its disk is mounted.';
    throw directoryError('RINGLET_DATADIR', source, problem, advice);
  }
  // A restore point is copied from `latest`, so it never has newer data, whatever its time.
  const pointMs = attempt(source, () => lastRestorePointMs(directory));
  const startOf = (one: BackupInfo) =>
    one.kind === 'continuous' ? Math.max(one.time.getTime(), pointMs + 1) : namedTimeOf(one.path);
  return backups.sort((one, other) => (startOf(other) || 0) - (startOf(one) || 0));
}

/** Returns the time of the last restore point in the target of a continuous backup, or 0. */
function lastRestorePointMs(target: string): number {
  const file = path.join(target, COPIES_DIRECTORY, RESTORE_POINT_FILE);
  if (!fs.existsSync(file)) return 0;
  return timeOfName(fs.readFileSync(file, 'utf8').split(' ')[0]!) || 0;
}

function kindOf(backup: string): BackupInfo['kind'] {
  const name = path.basename(backup);
  if (name === LATEST) return 'continuous';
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
      time: dateAt(timeOf(backup, followed === null ? CLUSTER_FILE : FOLLOW_MANIFEST)),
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

/** @param lastFile The file that is written last, whose time is used if no other is known. */
function timeOf(backup: string, lastFile: string): number {
  const namedMs = namedTimeOf(backup);
  const recordedMs = readBackupManifest(backup)?.timeMs;
  if (Number.isNaN(namedMs)) return recordedMs ?? fs.statSync(path.join(backup, lastFile)).mtimeMs;
  const delayMs = (recordedMs ?? namedMs) - namedMs;
  return delayMs > 0 && delayMs < COPYING_MS_MAX ? namedMs + delayMs : namedMs;
}
