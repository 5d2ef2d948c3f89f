/**
 * Takes the one-time backup of `ringlet backup`. It uses the first of these methods that works, each
 * of which gives a consistent snapshot:
 *
 * 1. It opens a closed directory or joins a shared one, and takes an online backup. Only this method
 *    can repair the source.
 * 2. It writes a snapshot of the directory's files into the target.
 * 3. It opens a temporary snapshot, which migrates or repairs its stores, and backs that up.
 */
import fs from 'node:fs';
import path from 'node:path';
import {
  backUpOrRepair,
  backUpSnapshot,
  type HostHandle,
  hostOf,
  isUnmigrated,
  prepareDirectory,
} from '../../workers/internal.ts';
import { isRingletError } from '../core/errors.ts';
import type { BackupResult } from '../index.ts';
import { showCopyProgress } from '../terminal/progress.ts';
import { lockedCodes, mayOpen, useCopy } from '../terminal/use-or-copy.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';

/** The errors of an online backup that leave the target empty, and do not affect the other methods. */
const fallbackCodes = [...lockedCodes, 'RINGLET_OVERLOADED', 'RINGLET_NODE_STOPPED'] as const;

export async function takeBackup(
  name: string,
  target: string,
  terminal: Terminal,
): Promise<BackupResult> {
  const directory = fs.realpathSync(name);
  const parent = parentOfCopy(target);
  try {
    if (mayOpen(directory)) return await openAndBackUp(directory, target, terminal, false);
  } catch (error) {
    if (!fallbackCodes.some((code) => isRingletError(error, code))) throw error;
  }
  if (!isUnmigrated(directory)) {
    using progress = showCopyProgress('backup');
    const options = { signal: terminal.signal, onProgress: progress.onProgress };
    const result = await backUpSnapshot(name, target, options);
    if (result !== null) return result;
  }
  return useCopy(name, terminal, (copy) => openAndBackUp(copy, target, terminal, true), parent);
}

function openAndBackUp(
  dataDir: string,
  target: string,
  terminal: Terminal,
  isCopy: boolean,
): Promise<BackupResult> {
  const { output, signal } = terminal;
  return withCluster({ dataDir, shared: true }, terminal, async (cluster) => {
    using progress = showCopyProgress('backup');
    const hasStore = (...statuses: string[]) =>
      cluster.events.recent.some((one) => one.type === 'store' && statuses.includes(one.status));
    let wasRepaired = false;
    const repair = () => {
      wasRepaired = true;
      return cluster.repair({ signal });
    };
    // A store that is missing or outdated in the snapshot would otherwise lack replicas in the backup.
    if (isCopy && hasStore('rolled-back', 'quarantined')) await repair();
    const host = hostOf(cluster) as HostHandle;
    const steps = { backUp: host.backUp.bind(host), repair };
    const result = await backUpOrRepair(steps, target, { signal, onProgress: progress.onProgress });
    if (wasRepaired || hasStore('salvaged')) output.remark(corruptionWarning(isCopy));
    return result;
  });
}

function corruptionWarning(isCopy: boolean): string {
  return isCopy
    ? 'Warning: The source has corrupt or lost records, which this command can repair only in the backup. Check the source with `ringlet inspect`. An application that has it open can repair it with `cluster.repair()`.'
    : 'Warning: The data directory had corrupt or lost records, so a repair ran before the backup. Check its disk.';
}

/**
 * Returns the directory that receives the temporary copy of a data directory. It is
 * the parent of the backup, because that disk needs space for the data anyway. If the target
 * already exists, the result is `undefined` (the system's temporary directory), because the target
 * may be a mount point and must stay empty.
 */
function parentOfCopy(backupPath: string): string | undefined {
  if (fs.existsSync(backupPath)) return undefined;
  return prepareDirectory(path.dirname(path.resolve(backupPath)));
}
