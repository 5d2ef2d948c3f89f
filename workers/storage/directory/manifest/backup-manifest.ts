/**
 * The manifest of a finished backup (`marks/backup.json`), which ties its files to one state. Backups of
 * releases up to 0.7.0 have none.
 *
 * Invariant: the manifest is durable before the backup has a `cluster.json`, and is deleted before a
 * cluster changes any file of the backup.
 */
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import { createPrivateFile, syncFile } from '../../../system/sync-files.ts';
import { type ClusterFile, textOfCluster } from '../cluster-file.ts';
import { directoryError } from '../directory-error.ts';
import { BACKUP_MARKER, MARKS_DIRECTORY } from '../directory-names.ts';
import { readStoreState, type StoreState } from './store-state.ts';

export const BACKUP_MANIFEST = path.join(MARKS_DIRECTORY, 'backup.json');

/** Format 2 has the fields of format 1, and adds the file {@link BACKUP_MARKER}. */
const MANIFEST_FORMAT = 2;

export interface ListedStore extends Pick<StoreState, 'id' | 'sizes' | 'mark'> {
  /** The incarnation and the last flushed commit in the store file, or `null` if they are unknown. */
  readonly version: string | null;
}

export interface BackupManifest {
  /** The Unix time at which the stores had been copied. The backup has no later write. */
  readonly timeMs: number;
  /** The CRC-32 of `cluster.json`. */
  readonly clusterChecksum: number;
  /** All members. One that was missing from the backup has no files. */
  readonly stores: readonly ListedStore[];
}

export function listStore({ id, sizes, mark, meta }: StoreState): ListedStore {
  return { id, sizes, mark, version: meta && `${meta.incarnation} ${meta.writtenNumber}` };
}

/** Records the current files of a backup. The caller must fsync its directory and `marks`. */
export function writeBackupManifest(directory: string, cluster: ClusterFile, timeMs: number): void {
  const manifest: BackupManifest = {
    timeMs: Math.floor(timeMs),
    clusterChecksum: crc32(textOfCluster(cluster)),
    stores: cluster.members.map(({ id }) => listStore(readStoreState(directory, id))),
  };
  const file = path.join(directory, BACKUP_MANIFEST);
  const checksum = crc32(JSON.stringify(manifest));
  createPrivateFile(
    file,
    `${JSON.stringify({ format: MANIFEST_FORMAT, ...manifest, checksum })}\n`,
  );
  syncFile(file);
  writeBackupMarker(directory);
}

/** Creates {@link BACKUP_MARKER} unless it exists. The caller must fsync the directory. */
export function writeBackupMarker(directory: string): void {
  const file = path.join(directory, BACKUP_MARKER);
  if (!fs.existsSync(file)) createPrivateFile(file);
}

/** Returns `null` if the manifest is missing or corrupt. @throws {RingletError} RINGLET_FORMAT_NEWER */
export function readBackupManifest(directory: string): BackupManifest | null {
  const file = path.join(directory, BACKUP_MANIFEST);
  const { format = 0, checksum, ...manifest } = readJsonObject(file);
  if (Number(format) > MANIFEST_FORMAT) {
    const problem = `the file has format version ${format}, but this release of Ringlet supports only versions up to ${MANIFEST_FORMAT}`;
    const advice = 'Upgrade to the release of Ringlet that wrote the backup, or a later one.';
    throw directoryError('RINGLET_FORMAT_NEWER', file, problem, advice);
  }
  const isIntact = checksum === crc32(JSON.stringify(manifest));
  return isIntact ? (manifest as unknown as BackupManifest) : null;
}

/** Returns an empty object if the file is missing or is not JSON. */
export function readJsonObject(file: string): Record<string, unknown> {
  if (!fs.existsSync(file)) return {};
  const text = fs.readFileSync(file, 'utf8');
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}
