/**
 * Backs up a data directory without opening it, by writing its snapshot directly into the target.
 * That works only for intact stores of the current format, because repairs and migrations need a
 * running cluster.
 */
import fs from 'node:fs';
import { mayLackLastCommits } from '../../../../lib/core/store/opening.ts';
import { readBootId } from '../../../system/boot-id.ts';
import type { ClusterFile } from '../../directory/cluster-file.ts';
import { searchCluster } from '../../directory/cluster-search.ts';
import { explainError, noClusterError } from '../../directory/directory-error.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { hasMismatchedWal } from '../../store/mismatched-wal.ts';
import { StorePages } from '../../store/pages/store-pages.ts';
import { removeTruncatedWal } from '../../store/sqlite-wal.ts';
import { finalizeCopy } from '../../store/store-backup.ts';
import { CorruptFileError, isCorruption, isDiskFull } from '../../store/store-errors.ts';
import { formatInHeader, hasOlderFormat } from '../../store/store-file.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import { runBlocking } from '../../wal/disk-steps.ts';
import type { BackupResult } from '../writer/copy-writer.ts';
import { CopyWriter } from '../writer/copy-writer.ts';
import { type DirectorySnapshotOptions, snapshotDirectory } from './directory-snapshot.ts';

/**
 * Writes a verified backup of a data directory.
 *
 * @returns `null`, and leaves the target empty, if a store is missing, corrupt or has an earlier format
 * @throws {RingletError} RINGLET_DATADIR*, RINGLET_DISK_FULL, RINGLET_STORE_CORRUPT
 */
export async function backUpSnapshot(
  source: string,
  target: string,
  { signal, onProgress }: DirectorySnapshotOptions,
): Promise<BackupResult | null> {
  const found = searchCluster([fs.realpathSync(source)]);
  if (found === null) throw noClusterError(source);
  const check = () => signal.throwIfAborted();
  const writer = new CopyWriter(target, found.cluster, { check, onProgress });
  try {
    const cluster = await snapshotDirectory(source, writer.path, {
      signal,
      onProgress: (progress) => writer.reportCopied(progress),
    });
    if (await isIntact(writer, cluster))
      return { path: writer.path, bytes: await writer.publish(cluster) };
  } catch (error) {
    writer.discard();
    signal.throwIfAborted();
    throw explainError(isDiskFull(error) ? writer.path : source, error);
  }
  writer.discard();
  return null;
}

async function isIntact(writer: CopyWriter, { clusterId, members }: ClusterFile): Promise<boolean> {
  const ids = members.map(({ id }) => id);
  // The writer must learn of all nodes that have joined meanwhile, so that it can discard their files.
  if (ids.filter((id) => writer.hasStore(id)).length < ids.length) return false;
  try {
    for (const id of ids) if (!(await seal(writer.filesOf(id), clusterId, id))) return false;
  } catch (error) {
    if (error instanceof CorruptFileError || isCorruption(error)) return false;
    throw error;
  }
  await writer.verify(ids);
  return writer.unrepairedIds.size === 0;
}

/**
 * Prepares a store for its verification. That replaces its high-water mark and session metadata, so it
 * returns `false` instead if those show a fault.
 */
async function seal(files: StoreFiles, clusterId: string, nodeId: string): Promise<boolean> {
  const { storePath, markPath } = files;
  const { stored, walCheckpoint } = HighWaterMarkFile.read(markPath);
  if (stored === null || hasOlderFormat(storePath)) return false;
  if (hasMismatchedWal(storePath, walCheckpoint)) return false;
  if (removeTruncatedWal(storePath, walCheckpoint)) return false;
  const meta = runBlocking(StorePages.peek(storePath, (pages) => pages.meta, walCheckpoint));
  if (meta === null || !meta.formats.includes(formatInHeader(storePath))) return false;
  if (meta.clusterId !== clusterId || meta.nodeId !== nodeId) return false;
  if (meta.incarnation !== stored.incarnation || mayLackLastCommits(meta, readBootId()))
    return false;
  fs.rmSync(markPath);
  await finalizeCopy(files, stored.commitNumber);
  return true;
}
