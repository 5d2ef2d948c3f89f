/**
 * Chooses a backup and restores it. This implements `Cluster.restore` and `Cluster.listBackups`.
 *
 * Invariant: only a defect of a backup leads to an older one. Any other error, such as a full disk or
 * a missing permission, ends the restore.
 */
import path from 'node:path';
import { types } from 'node:util';
import { invalidOption, readOptions } from '../../../../lib/core/base/check.ts';
import {
  checkAborted,
  codeOf,
  isRingletError,
  messageOf,
  problemOf,
  quote,
  RingletError,
} from '../../../../lib/core/errors.ts';
import { hostTime } from '../../../system/host-time.ts';
import { directoryError } from '../../directory/directory-error.ts';
import { checkName } from '../../directory/directory-names.ts';
import { isSameDirectory } from '../../directory/real-paths.ts';
import { fileError, isDiskFull } from '../../store/store-errors.ts';
import {
  describeBackup,
  type FoundBackups,
  findBackups,
  findRenamedBackups,
  UNFINISHED,
} from './backup-list.ts';
import type { BackupInfo, RestoreOptions, RestoreResult } from './restore-options.ts';
import { RestoreTarget } from './restore-target.ts';
import { stageBackup } from './stage-backup.ts';

/** How far `at` may be in the future, because it can come from another machine's clock. */
const CLOCK_SKEW_MS_MAX = 60_000;

export function listBackups(source: string, at?: Date): BackupInfo[] {
  checkPath('source', source);
  const { backups } = findBackups(source);
  return backups.filter((backup) => listedAs(backup, backups) === backup && isDue(backup, at));
}

/** Returns the entry that stands for a backup in the list, which shows a continuous backup only once. */
function listedAs(backup: BackupInfo, all: readonly BackupInfo[]): BackupInfo {
  return backup.kind === 'continuous' ? all.find(({ kind }) => kind === 'continuous')! : backup;
}

export async function restoreBackup(
  source: string,
  dataDir: string,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const { at, signal, onProgress } = readRestoreOptions(options);
  const check = () => checkAborted('restore()', signal);
  checkPath('dataDir', dataDir);
  checkPath('source', source);
  const found = findBackups(source);
  const { backups, isSingle } = found;
  if ([source, ...backups.map((one) => one.path)].some((one) => isSameDirectory(one, dataDir))) {
    const problem = 'it is both the source and the target of the restore';
    throw directoryError('RINGLET_DATADIR', dataDir, problem, 'Choose another data directory.');
  }
  checkDirection(backups[0]!, dataDir);
  const selectable = backups.filter((one) => isSingle || one.kind !== 'saved');
  checkOneCluster(source, selectable);
  if (at !== undefined) checkNotFuture(at, selectable);
  const eligible = selectable.filter((one) => isDue(one, at) && isDue(listedAs(one, backups), at));
  if (eligible.length === 0) throw noBackupError(source, at, selectable.at(-1));
  const problems = new Map(eligible.map((one) => [one, one.problem ?? drawbackOf(one)]));
  const finished = eligible.filter(({ problem }) => problem !== UNFINISHED);
  // Only the verification shows whether a continuous backup still has the loss that it has recorded.
  const preferred = finished.filter((one) => one.kind === 'continuous' || drawbackOf(one) === null);
  const candidates = [...preferred, ...finished.filter((one) => drawbackOf(one) !== null)];
  const renamed = isSingle
    ? []
    : findRenamedBackups(source).filter((one) => !isSameDirectory(one.path, dataDir));

  using target = await RestoreTarget.open(dataDir);
  for (const [index, candidate] of candidates.entries()) {
    check();
    const staged = await stageBackup(candidate.path, target, { check, onProgress }).catch(
      (error: unknown) => {
        const isDefect =
          isRingletError(error, 'RINGLET_STORE_CORRUPT') || codeOf(error) === 'ENOENT';
        if (isSingle || !isDefect) throw restoreError(error, candidate, target);
        problems.set(
          candidate,
          candidate.problem ?? problemOf(error).replace(/^Cannot use ".*?": /, ''),
        );
        return null;
      },
    );
    if (staged === null) continue;
    if (drawbackOf(staged.backup) !== null && candidates.includes(candidate, index + 2)) continue;
    if (!isDue(staged.backup, at)) {
      problems.set(candidate, 'the backup has advanced past the requested time');
      continue;
    }
    check();
    const newer = eligible.slice(0, eligible.indexOf(candidate));
    const skipped = newer.map((one) => ({ ...one, problem: problems.get(one)! }));
    const warnings = [
      ...warningsOf(staged.backup, skipped, target),
      ...choiceWarnings(candidate, found, renamed, at),
      ...staged.warnings,
    ];
    return { path: target.path, ...staged, previousPath: target.install(), skipped, warnings };
  }
  const reasons = [...problems].map(([one, problem]) => `${path.basename(one.path)}: ${problem}`);
  throw directoryError(
    'RINGLET_STORE_CORRUPT',
    source,
    `it has no backup that can be restored (${reasons.slice(0, 3).join('; ')})`,
    'Use another source. If there is none, copy one of these backups, and repair the copy with `ringlet recover`.',
  );
}

function checkPath(name: string, value: string): void {
  if (typeof value !== 'string')
    throw invalidOption(name, value, 'the path of a directory', 'RINGLET_DATADIR_NAME');
  checkName(value);
}

function readRestoreOptions(options: RestoreOptions): RestoreOptions {
  const own = readOptions('restore option', options, { at: true, signal: true, onProgress: true });
  const { at, signal, onProgress } = own;
  if (at !== undefined && (!types.isDate(at) || Number.isNaN(at.getTime())))
    throw invalidOption('at', types.isDate(at) ? String(at) : at, 'a valid Date');
  if (signal !== undefined && typeof signal?.aborted !== 'boolean')
    throw invalidOption('signal', signal, 'an AbortSignal');
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalidOption('onProgress', onProgress, 'a function');
  return own;
}

/** Rejects a target that is itself a backup, because the arguments are then probably swapped. */
function checkDirection(source: BackupInfo, dataDir: string): void {
  const { kind, clusterId, isModified } = describeBackup(path.resolve(dataDir));
  if (clusterId === null || isModified) return;
  // A restored directory also looks like a backup until it is opened, and may be restored again.
  const isFromDataDirectory = source.kind === 'single' && source.isModified;
  if (kind === 'single' && !isFromDataDirectory) return;
  const advice =
    'Pass the backup first, and the data directory second. To replace this directory anyway, move its files elsewhere first.';
  throw directoryError('RINGLET_DATADIR', dataDir, 'it is a backup, not a data directory', advice);
}

/** Returns the newest backup of each cluster in a list. */
export function newestOfEachCluster(backups: readonly BackupInfo[]): BackupInfo[] {
  const known = backups.filter(({ clusterId }) => clusterId !== null);
  return [...Map.groupBy(known, ({ clusterId }) => clusterId).values()].map(([newest]) => newest!);
}

/**
 * Rejects a source with the backups of several clusters. The target cannot decide between them, because
 * an application creates a new cluster there if its data directory has been lost.
 */
function checkOneCluster(source: string, backups: readonly BackupInfo[]): void {
  const newest = newestOfEachCluster(backups);
  if (newest.length <= 1) return;
  const choices = newest
    .slice(0, 5)
    .map((one) => `${quote(one.path)} (cluster ${one.clusterId!.slice(0, 8)})`);
  const advice = `Pass the path of one backup as the source. The newest backups of the clusters are ${choices.join(', ')}. If the data directory was lost and recreated, its data is in the older cluster.`;
  throw directoryError(
    'RINGLET_DATADIR',
    source,
    `it holds the backups of ${newest.length} clusters`,
    advice,
  );
}

/**
 * Rejects a future time, which would select the newest backup instead of an earlier state. If backups
 * are dated in the future too, the clock is wrong instead.
 */
function checkNotFuture(at: Date, backups: readonly BackupInfo[]): void {
  const nowMs = hostTime.wallMs;
  if (at.getTime() <= nowMs + CLOCK_SKEW_MS_MAX) return;
  if (backups.some(({ time }) => time.getTime() > nowMs + CLOCK_SKEW_MS_MAX)) return;
  const problem = `Cannot restore to ${at.toISOString()}, because that time is in the future`;
  const advice = 'Check the date and its time zone, or omit the time to restore the newest backup.';
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

function isDue(backup: BackupInfo, at: Date | undefined): boolean {
  return at === undefined || backup.time <= at;
}

/** Returns why a backup is used only if no other one is intact, or `null`. */
function drawbackOf({ kind, isModified, unrepairedNodes }: BackupInfo): string | null {
  if (unrepairedNodes.length > 0)
    return `these nodes have lost records: ${unrepairedNodes.join(', ')}`;
  const isMisnamed = isModified && kind === 'timestamped';
  return isMisnamed ? 'a cluster has opened the backup, so its data may have changed' : null;
}

function warningsOf(
  backup: BackupInfo,
  skipped: readonly BackupInfo[],
  { previousCluster }: RestoreTarget,
): string[] {
  const warnings = skipped.map((one) => `Skipped ${quote(one.path)}, because ${one.problem}.`);
  const { clusterId, missingNodes, unrepairedNodes } = backup;
  const drawback = drawbackOf(backup);
  if (drawback !== null) {
    const advice = unrepairedNodes.length > 0 ? ' Review the loss with `ringlet recover`.' : '';
    warnings.push(`The backup was restored, but ${drawback}.${advice}`);
  }
  if (missingNodes.length > 0) {
    warnings.push(
      `The backup lacks these nodes, which must be rebuilt from the other replicas when the cluster opens: ${missingNodes.join(', ')}.`,
    );
  }
  if (previousCluster !== null && previousCluster.clusterId !== clusterId)
    warnings.push('The previous data belongs to a different cluster than the backup.');
  if (previousCluster !== null && previousCluster.folders.length > 1) {
    warnings.push(
      'The cluster used several directories, but all nodes are now in one. Move them back with `ringlet recover DATA --folder NODE=PATH`.',
    );
  }
  return warnings;
}

/** Reports the data that may be newer than the chosen backup, but was not a candidate. */
function choiceWarnings(
  chosen: BackupInfo,
  { backups, doubtful }: FoundBackups,
  renamed: readonly BackupInfo[],
  at: Date | undefined,
): string[] {
  const newer = backups.slice(0, backups.indexOf(chosen));
  // A continuous backup has deliberately replaced the data that it has saved.
  const saved = newer.filter(({ kind }) => kind === 'saved' && chosen.kind !== 'continuous');
  const unselected = [...saved, ...renamed].filter(
    (one) => one.clusterId === chosen.clusterId && one.time > chosen.time && isDue(one, at),
  );
  const undated = [...newer, chosen].find((one) => at !== undefined && one.isTimeEstimated);
  const warnings = [
    ...doubtful.map(
      (copy) =>
        `Skipped ${quote(copy)}, which may have newer data, because it is incomplete or lacks earlier writes. Check it with \`ringlet inspect\`.`,
    ),
    ...unselected.map(
      (one) => `The backup ${quote(one.path)} is newer, but is restored only if you pass its path.`,
    ),
  ];
  if (undated !== undefined) warnings.push(describeEstimate(undated));
  return warnings;
}

function describeEstimate(backup: BackupInfo): string {
  return `The backup ${quote(backup.path)} does not record its time. The estimate of ${backup.time.toISOString()} is based on a file time, and may be wrong if the backup was copied. To restore a specific backup, pass its path and no time.`;
}

function noBackupError(source: string, at?: Date, oldest?: BackupInfo): RingletError {
  const wanted =
    at === undefined
      ? 'scheduled or continuous backup'
      : `backup from ${at.toISOString()} or earlier`;
  const advice =
    oldest === undefined
      ? 'List its backups with `ringlet restore SOURCE --list`, and pass the path of one.'
      : oldest.isTimeEstimated
        ? describeEstimate(oldest)
        : `Its oldest backup is from ${oldest.time.toISOString()}.`;
  return directoryError('RINGLET_DATADIR', source, `it has no ${wanted}`, advice);
}

function restoreError(error: unknown, backup: BackupInfo, target: RestoreTarget): unknown {
  const action = `Cannot restore ${quote(backup.path)} to ${quote(target.path)}`;
  if (isDiskFull(error) || isRingletError(error, 'RINGLET_DISK_FULL')) {
    const advice =
      'Free up space for the backup next to any existing data, or move that data to another disk. Then run the restore again.';
    return new RingletError('RINGLET_DISK_FULL', `${action}: the disk is full`, {
      cause: error,
      advice,
    });
  }
  // An error of the caller's `onProgress` is passed on as it is.
  if (!(error instanceof Error && 'syscall' in error)) return error;
  return fileError(error, 'RINGLET_DATADIR', `${action}: ${messageOf(error)}`);
}
