/**
 * Gives `ringlet backup BACKUP DATA` the crash safety of a restore. The command cannot tell a restore
 * from a backup, so this applies to every source that is not in use.
 *
 * Invariant: the marker that a failed copy leaves in its target never blocks the next attempt.
 */
import fs from 'node:fs';
import { readRestoreMarker } from '../../directory/restore-marker.ts';
import { listWithoutSystemEntries } from '../../directory/system-entries.ts';
import type { BackupResult } from '../online/cluster-backup.ts';
import { RestoreTarget } from './restore-target.ts';

/** @param write Publishes a copy in a directory, and rejects one that is not empty. */
export async function writeGuardedCopy(
  name: string,
  isSourceInUse: boolean,
  write: (directory: string) => Promise<BackupResult>,
): Promise<BackupResult> {
  const isRetry = readRestoreMarker(name) === '';
  if (!isRetry && (isSourceInUse || !isEmpty(name))) return write(name);
  const isMissing = !fs.existsSync(name);
  using target = await RestoreTarget.open(name);
  const staging = target.stage();
  // If the directory is missing, a temporary copy of the source is created next to it instead of in TMPDIR.
  if (isMissing) fs.rmdirSync(staging);
  const result = await write(staging);
  target.install();
  return { ...result, path: target.path };
}

function isEmpty(name: string): boolean {
  try {
    return !fs.existsSync(name) || listWithoutSystemEntries(name).length === 0;
  } catch {
    // The writer reports why the directory cannot be used.
    return false;
  }
}
