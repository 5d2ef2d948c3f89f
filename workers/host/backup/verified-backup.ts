/**
 * The steps of `cluster.backup()` that run in the caller's process: further attempts if one finds
 * corruption, and retention.
 */

import { adviceOf, isRingletError } from '../../../lib/core/errors.ts';
import {
  readUnrepairedNodes,
  unrepairedLossError,
} from '../../storage/backup/writer/backup-loss.ts';
import {
  checkRetention,
  deleteOldBackups,
  nextBackupPath,
  removeIfEmpty,
} from '../../storage/backup/writer/backup-retention.ts';
import type { BackupResult } from '../../storage/backup/writer/copy-writer.ts';
import { type BackupOptions, REPAIR_ADVICE, type SnapshotOptions } from './cluster-backup.ts';

/** A repair can reveal corruption on further nodes, so two attempts are not always enough. */
const ATTEMPT_COUNT_MAX = 3;

export interface BackupSource {
  backUp(name: string, options: SnapshotOptions): Promise<BackupResult>;
  repair(options: Pick<BackupOptions, 'signal'>): Promise<unknown>;
}

/** Implements `Cluster.backup`. */
export async function backUpAndRetain(
  source: BackupSource,
  target: string,
  { keep, ...options }: BackupOptions,
): Promise<BackupResult> {
  const isRetained = keep !== undefined && typeof target === 'string';
  const name = isRetained ? nextBackupPath(target) : target;
  if (isRetained) checkRetention(name);
  const result = await backUpOrRepair(source, name, options).catch((error: unknown) => {
    if (isRetained) removeIfEmpty(name);
    throw error;
  });
  const unrepaired = readUnrepairedNodes(result.path);
  const retention = isRetained ? await deleteOldBackups(result.path, keep) : null;
  if (unrepaired.length > 0) throw unrepairedLossError(result.path, unrepaired);
  if (retention === null) return result;
  const { removed, modified, error } = retention;
  if (error !== null) throw error;
  return { ...result, removed, modified };
}

/**
 * Takes a backup. If that finds corruption, it repairs the cluster and takes another one. The last
 * attempt is kept even if some loss remains.
 */
export async function backUpOrRepair(
  source: BackupSource,
  name: string,
  options: SnapshotOptions,
): Promise<BackupResult> {
  for (let attempt = 1; attempt < ATTEMPT_COUNT_MAX; attempt++) {
    try {
      return await source.backUp(name, options);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_STORE_CORRUPT')) throw error;
      // The host has salvaged the corrupt files, so anti-entropy can now restore their records.
      await source.repair({ signal: options.signal });
      if (adviceOf(error) === REPAIR_ADVICE) break;
    }
  }
  return source.backUp(name, { ...options, isLastAttempt: true });
}
