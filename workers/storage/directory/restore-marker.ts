/**
 * The file that keeps an application from creating an empty cluster in the target of a restore.
 *
 * Invariant: the marker counts only while the directory has no `cluster.json`. A restore removes that
 * file before any other, and puts it back last.
 */
import fs from 'node:fs';
import path from 'node:path';
import { quote } from '../../../lib/core/errors.ts';
import { openPrivateFile, syncDirectory } from '../../system/sync-files.ts';
import { directoryError } from './directory-error.ts';
import { CLUSTER_FILE, UNFINISHED_FILE } from './directory-names.ts';

/**
 * The name looks like that of a store, so earlier releases do not create a cluster next to it either. The
 * file is empty, except on a cluster's other disks, where it holds the path of the restore's target.
 */
export const RESTORE_MARKER = '_restoring.db';

export function writeRestoreMarker(directory: string, target: string = ''): void {
  const descriptor = openPrivateFile(path.join(directory, RESTORE_MARKER));
  try {
    fs.writeFileSync(descriptor, target);
    fs.ftruncateSync(descriptor, Buffer.byteLength(target));
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
  syncDirectory(directory);
}

/** Returns the content of the marker, or `null` if the directory has a cluster or no marker. */
export function readRestoreMarker(directory: string): string | null {
  const file = path.join(directory, RESTORE_MARKER);
  if (!fs.existsSync(file) || fs.existsSync(path.join(directory, CLUSTER_FILE))) return null;
  return fs.readFileSync(file, 'utf8');
}

export function removeRestoreMarker(directory: string): void {
  fs.rmSync(path.join(directory, RESTORE_MARKER), { force: true });
}

/** @throws {RingletError} RINGLET_STORE_CORRUPT if a restore into the directory has not finished */
export function checkNotRestoring(directory: string): void {
  const target = readRestoreMarker(directory);
  if (target === null) return;
  const [problem, advice] =
    target === ''
      ? [
          'a restore or backup into this directory has not finished',
          `If it is no longer running, repeat it. To restore, run \`ringlet restore BACKUP ${quote(directory)}\`.`,
        ]
      : [
          `a restore into ${quote(target)} has replaced the cluster that used this directory`,
          'Open that directory instead. To move nodes back here, run `ringlet recover` on it with `--folder NODE=PATH`.',
        ];
  throw directoryError('RINGLET_STORE_CORRUPT', directory, problem, advice);
}

/** Like {@link checkNotRestoring}, but also rejects an unfinished backup. */
export function checkFinished(directory: string): void {
  checkNotRestoring(directory);
  const has = (name: string) => fs.existsSync(path.join(directory, name));
  if (!has(UNFINISHED_FILE) || has(CLUSTER_FILE)) return;
  const problem = `it is an unfinished copy of a cluster, so ${CLUSTER_FILE} is missing`;
  const advice = `Use a complete backup. To restore one here, run \`ringlet restore BACKUP ${quote(directory)}\`.`;
  throw directoryError('RINGLET_STORE_CORRUPT', directory, problem, advice);
}
