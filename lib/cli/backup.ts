/**
 * `ringlet backup`: copies a data directory, even while an application has it open, and deletes old
 * backups (backup retention). With `--follow`, it runs a continuous backup instead.
 */
import fs from 'node:fs';
import path from 'node:path';
import {
  backUpOrRepair,
  checkName,
  deleteOldBackups,
  describeModified,
  findMissingNodes,
  type HostHandle,
  hostOf,
  nextBackupPath,
  prepareDirectory,
  readUnrepairedNodes,
  removeIfEmpty,
  retainedCount,
  unrepairedLossError,
} from '../../workers/internal.ts';
import { surveyDataDirectory } from '../terminal/data-directory-survey.ts';
import { ExitStatus, errorLine, InputError } from '../terminal/exit.ts';
import { plural } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import { waitForHints } from '../terminal/repair.ts';
import { useOrCopy } from '../terminal/use-or-copy.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import { follow } from './continuous-backup/follow.ts';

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
  const { output, signal } = terminal;
  const backupPath = keep === undefined ? target : nextBackupPath(target);
  const work = (source: string, isCopy: boolean, isExact: boolean) =>
    withCluster({ dataDir: source, shared: true }, terminal, async (cluster) => {
      if (isCopy) {
        // The nodes were copied while they ran, so their replicas can differ. Hinted handoff
        // and a repair bring every replica up to the newest version that any node has.
        await waitForHints(cluster, signal);
        await cluster.repair();
      }
      let doneBytes = 0;
      using _progress = showProgress('backup', null, () => doneBytes);
      const onProgress = ({ copiedBytes }: { readonly copiedBytes: number }) => {
        doneBytes = copiedBytes;
      };
      const host = hostOf(cluster) as HostHandle;
      let wasCorrupt = false;
      const repair = () => {
        wasCorrupt = true;
        return cluster.repair({ signal });
      };
      const steps = { backUp: host.backUp.bind(host), repair };
      const saved = await backUpOrRepair(steps, backupPath, { signal, onProgress });
      wasCorrupt ||= cluster.events.recent.some(
        (event) => event.type === 'store' && event.status === 'salvaged',
      );
      if (wasCorrupt) output.remark(corruptionWarning(source !== survey.path));
      return { ...saved, isExact };
    });
  const result = await useOrCopy(survey.path, terminal, work, parentOfCopy(backupPath)).catch(
    (error: unknown) => {
      if (keep !== undefined) removeIfEmpty(backupPath);
      throw error;
    },
  );
  // Without --keep, the command also restores backups, so the message must suit both directions.
  const action = keep === undefined ? `Copied the cluster from ${survey.path}` : 'Backed up';
  output.say(`${action} to ${result.path} (${plural(result.bytes, 'byte')}).`);
  if (!result.isExact) {
    output.remark(
      'The nodes were copied one after another, so the backup may not be a consistent snapshot. See node_modules/ringlet/docs/backups.md.',
    );
  }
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
    keep === undefined
      ? null
      : await deleteOldBackups(result.path, retainedCount(result.path, keep), survey.path);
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

function corruptionWarning(isCopy: boolean): string {
  return isCopy
    ? 'Warning: The source has corrupt or lost records, which this command can repair only in the backup. Check the source with `ringlet inspect`. An application that has it open can repair it with `cluster.repair()`.'
    : 'Warning: The data directory had corrupt or lost records, so a repair ran before the backup. Check its disk.';
}

/**
 * Returns the directory that receives the temporary copy of a data directory that is in use. It is
 * the parent of the backup, because that disk needs space for the data anyway. If the target
 * already exists, the result is `undefined` (the system's temporary directory), because the target
 * may be a mount point and must stay empty.
 */
function parentOfCopy(backupPath: string): string | undefined {
  if (fs.existsSync(backupPath)) return undefined;
  return prepareDirectory(path.dirname(path.resolve(backupPath)));
}
