/** `ringlet restore`: replaces the content of a data directory with a verified backup, or lists backups. */
import path from 'node:path';
import { listBackups, newestOfEachCluster, restoreBackup } from '../../workers/internal.ts';
import type { BackupInfo } from '../index.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { formatTable, type Output, plural } from '../terminal/output.ts';
import { showCopyProgress } from '../terminal/progress.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

/** The options of `ringlet restore`, as parsed by Commander. */
export interface RestoreArguments {
  readonly at?: { readonly text: string; readonly time: Date };
  readonly list?: boolean;
  readonly json?: boolean;
}

export async function restore(
  source: string,
  dataDir: string | undefined,
  { at: given, list = false }: RestoreArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  // A backup is named when it starts, so its snapshot is later than the time in its name.
  const isNamed = (backup: BackupInfo): boolean => path.basename(backup.path) === given?.text;
  const all = given === undefined ? [] : listBackups(source);
  const named = all.find(isNamed);
  const at = (named ?? given)?.time;
  if (list) return printBackups(listBackups(source, at), output);
  if (dataDir === undefined) {
    throw new InputError(
      'The data directory is missing. Run `ringlet restore SOURCE DATA`, or add --list to see the backups.',
    );
  }
  const { onProgress, stop } = showCopyProgress('restore');
  // Among the backups of several clusters, a name selects that backup alone.
  const from = named !== undefined && newestOfEachCluster(all).length > 1 ? named.path : source;
  const result = await restoreBackup(from, dataDir, { at, signal, onProgress })
    .finally(stop)
    .catch((error: unknown) => {
      if (signal.aborted) output.remark('Nothing was restored. Run the command again to restore.');
      throw signal.aborted ? signal.reason : error;
    });
  const { backup, bytes, previousPath } = result;
  output.say(
    `Restored ${backup.path} from ${backup.time.toISOString()} to ${result.path} (${plural(bytes, 'byte')}).`,
  );
  if (previousPath !== null)
    output.say(`The previous data is in ${previousPath}. Delete it when you no longer need it.`);
  for (const warning of result.warnings) output.remark(`Warning: ${warning}`);
  output.result(result);
  return ExitStatus.Ok;
}

function printBackups(backups: readonly BackupInfo[], output: Output): ExitStatus {
  const rows = backups.map((backup) => [
    backup.kind === 'continuous' ? 'latest' : path.basename(backup.path),
    backup.time.toISOString() + (backup.isTimeEstimated ? ' (estimated)' : ''),
    backup.clusterId?.slice(0, 8) ?? '',
  ]);
  const states = ['state', ...backups.map(stateOf)];
  for (const [index, line] of formatTable([['backup', 'time', 'cluster'], ...rows]).entries())
    output.say(`${line}  ${states[index]}`);
  output.say(
    'This list does not verify the records. A restore does, and so does `ringlet inspect`.',
  );
  output.result({ backups });
  return ExitStatus.Ok;
}

function stateOf({ kind, problem, isModified, missingNodes, unrepairedNodes }: BackupInfo): string {
  const notes = [
    unrepairedNodes.length > 0 && `lost records on ${unrepairedNodes.join(', ')}`,
    missingNodes.length > 0 && `missing nodes: ${missingNodes.join(', ')}`,
    isModified && 'opened by a cluster',
    kind === 'saved' && 'earlier data, restored only if you pass its path',
  ];
  return problem ?? (notes.filter(Boolean).join('; ') || 'complete');
}
