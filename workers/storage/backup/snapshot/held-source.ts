/** Protects the snapshot of a backup against its follower and against backup retention. */
import fs from 'node:fs';
import path from 'node:path';
import { quote, RingletError } from '../../../../lib/core/errors.ts';
import { examineDirectory } from '../../directory/cluster-search.ts';
import type { Lock } from '../../directory/directory-lock.ts';
import { CLUSTER_FILE } from '../../directory/directory-names.ts';
import { checkBackupFiles } from '../../directory/manifest/torn-copy.ts';
import { BackupCopy, lockBackupCopy } from '../follow/backup-copy.ts';
import { readManifest } from '../follow/copy-manifest.ts';
import { isStagingCopy } from '../follow/follow-target.ts';
import { isExpiringBackup } from '../writer/backup-retention.ts';

export interface HeldSource extends Lock {
  /** The real path of the directory. */
  readonly path: string;
  /** Throws if the directory is a backup that is torn, or was rewritten or deleted meanwhile. */
  check(): void;
}

/** Returns true for a copy of a continuous backup that has not been opened as a cluster. */
export function isFollowerCopy(directory: string): boolean {
  const copy = new BackupCopy(directory);
  return copy.manifest !== null && copy.verify() !== 'opened';
}

/**
 * Resolves the name of a data directory, and locks it if it belongs to a continuous backup.
 *
 * @throws {RingletError} RINGLET_DATADIR if it is the staging copy, which need not be consistent
 */
export async function holdSource(name: string): Promise<HeldSource> {
  const directory = fs.realpathSync(name);
  const lock = await lockBackupCopy(directory);
  const describe = () => JSON.stringify(readManifest(directory));
  const before = describe();
  if (lock !== null && isStagingCopy(directory)) {
    lock.close();
    if (fs.realpathSync(name) !== directory) return holdSource(name);
    const problem = `${quote(name)} is the staging copy of a continuous backup, which may be inconsistent`;
    throw new RingletError('RINGLET_DATADIR', problem, { advice: 'Use its `latest` instead.' });
  }
  const isExpiring = isExpiringBackup(directory);
  const check = () => {
    // Retention removes this file first, so its presence proves that the copy is complete.
    if (isExpiring && !fs.existsSync(path.join(directory, CLUSTER_FILE))) {
      const problem = `The backup ${quote(name)} was deleted while it was being read`;
      throw new RingletError('RINGLET_DATADIR', problem, { advice: 'Choose another backup.' });
    }
    if (lock?.isHeld === false && (isStagingCopy(directory) || describe() !== before)) {
      const problem = `The continuous backup ${quote(name)} could not be locked, and changed while it was being read`;
      const advice = 'Retry with write access to it, when no other command is reading it.';
      throw new RingletError('RINGLET_DATADIR_LOCKED', problem, { advice });
    }
    // The snapshot has no manifest, so a torn source could not be detected later.
    const cluster = examineDirectory(directory).file;
    if (cluster !== null) checkBackupFiles(directory, cluster);
  };
  return { path: directory, check, close: () => lock?.close() };
}
