/**
 * `ringlet backup`: copies a data directory, even while an application has it open, and deletes old
 * backups (backup retention). With `--follow`, it runs a continuous backup instead.
 */
import path from 'node:path';
import {
  checkName,
  checkRetention,
  deleteOldBackups,
  describeModified,
  findMissingNodes,
  nextBackupPath,
  readUnrepairedNodes,
  removeIfEmpty,
  unrepairedLossError,
} from '../../workers/internal.ts';
import { surveyDataDirectory } from '../terminal/data-directory-survey.ts';
import { ExitStatus, errorLine, InputError } from '../terminal/exit.ts';
import { plural } from '../terminal/output.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { follow } from './continuous-backup/follow.ts';
import { takeBackup } from './take-backup.ts';

/** The options of `ringlet backup`, as parsed by Commander. */
export interface BackupArguments {
  /** The number of backups to retain. Each backup gets its own subdirectory of the target. */
  readonly keep?: number;
  readonly follow?: boolean;
  /** The interval between the restore points of a continuous backup, in milliseconds. */
  readonly every?: number;
  readonly json?: boolean;
}

export async function backup(
  directory: string,
  target: string,
  { keep, every, follow: isFollowing = false }: BackupArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  if (every !== undefined && (!isFollowing || keep === undefined)) {
    throw new InputError(
      '--every needs both --follow and --keep. For example, `--follow --keep 24 --every 1h` keeps 24 hourly restore points.',
    );
  }
  checkName(target);
  if (isFollowing) return follow(directory, target, { keep, everyMs: every }, terminal);
  const survey = surveyDataDirectory(directory);
  const { output } = terminal;
  const backupPath = keep === undefined ? target : nextBackupPath(target);
  if (keep !== undefined) checkRetention(backupPath);
  const result = await takeBackup(directory, backupPath, terminal).catch((error: unknown) => {
    if (keep !== undefined) removeIfEmpty(backupPath);
    throw error;
  });
  output.say(`Backed up ${survey.path} to ${result.path} (${plural(result.bytes, 'byte')}).`);
  if (result.path.startsWith(survey.path + path.sep)) {
    output.remark(
      'Warning: The backup is inside the data directory, and would be lost together with it. Move it elsewhere.',
    );
  }
  const missingNodes = findMissingNodes(result.path);
  if (missingNodes.length > 0) {
    output.remark(
      `The backup is partial, because the files of these nodes are unavailable: ${missingNodes.join(', ')}. It has only the records that the other nodes hold. Mount their disks or run \`ringlet recover\`, then back up again.`,
    );
  }
  const unrepairedNodes = readUnrepairedNodes(result.path);
  if (unrepairedNodes.length > 0) {
    output.remark(errorLine(unrepairedLossError(result.path, unrepairedNodes)));
  }
  const retention =
    keep === undefined ? null : await deleteOldBackups(result.path, keep, survey.path);
  const { removed = [], foreign = [], modified = [], error = null } = retention ?? {};
  if (removed.length > 0) output.say(`Deleted old backups: ${removed.join(', ')}`);
  if (foreign.length > 0) {
    output.remark(
      `Warning: The target also holds ${plural(foreign.length, 'backup')} of another or an unknown cluster, which --keep never deletes. The latest is ${foreign.at(-1)}. If the data directory was lost and recreated, restore that backup.`,
    );
  }
  for (const name of modified) output.remark(`Warning: ${describeModified(name)}`);
  output.result({ ...result, removed, modified, missingNodes, unrepairedNodes });
  if (error !== null) {
    output.remark(errorLine(error));
    return ExitStatus.Failed;
  }
  return missingNodes.length + unrepairedNodes.length === 0 ? ExitStatus.Ok : ExitStatus.Failed;
}
