/**
 * Copies one backup to the staging directory of a restore, and verifies the copy. No cluster is started,
 * so the source is not changed, and the stores of an earlier release keep their format.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isRingletError, messageOf } from '../../../../lib/core/errors.ts';
import { hostTime } from '../../../system/host-time.ts';
import { type ClusterFile, findCluster } from '../../directory/cluster-file.ts';
import { searchCluster } from '../../directory/cluster-search.ts';
import { directoryError } from '../../directory/directory-error.ts';
import { findOwner, tryLock } from '../../directory/directory-lock.ts';
import {
  COPIES_DIRECTORY,
  FOLLOW_MANIFEST,
  LOCK_FILE,
  storeFiles,
  storeFilesIn,
} from '../../directory/directory-names.ts';
import {
  describeMissingFiles,
  type MissingFile,
  recreateMarks,
} from '../../directory/manifest/legacy-backup.ts';
import { isSealed, lastCommitOf, readStoreState } from '../../directory/manifest/store-state.ts';
import {
  checkNotTorn,
  findMissingFiles,
  hasBeenOpened,
} from '../../directory/manifest/torn-copy.ts';
import { directoryOfNode, locateNode } from '../../directory/node-location.ts';
import { copyClosedStore } from '../../store/store-backup.ts';
import { canTolerateLossOf } from '../follow/source-loss.ts';
import { type CopiedFile, CopyWriter, type CopyWriterOptions } from '../writer/copy-writer.ts';
import { describeBackup } from './backup-list.ts';
import { PREVIOUS_PREFIX } from './previous-data.ts';
import type { BackupInfo } from './restore-options.ts';
import type { RestoreTarget } from './restore-target.ts';

/** A continuous backup that cannot be locked, as on a read-only mount, may change during each attempt. */
const ATTEMPT_COUNT = 5;
const RETRY_MS = 50;

interface Copy {
  readonly writer: CopyWriter;
  readonly cluster: ClusterFile;
  readonly backup: BackupInfo;
  readonly missing: readonly MissingFile[];
}

/**
 * Publishes a verified copy of a backup in the staging directory.
 *
 * @throws {RingletError} RINGLET_STORE_CORRUPT if the backup is not intact, and system errors
 */
export async function stageBackup(
  source: string,
  target: RestoreTarget,
  options: CopyWriterOptions,
): Promise<{ backup: BackupInfo; bytes: number; warnings: string[] }> {
  const copy = await copyStableState(source, target, options);
  replaceMissingFiles(copy);
  const backup = await verify(copy);
  const previous = target.previousCluster;
  // A disk of the old cluster may be unmounted now, and must count as outdated when it returns.
  const generationMin = previous?.folders.length ? previous.generation + 1 : 0;
  const generation = Math.max(copy.cluster.generation, generationMin);
  const bytes = await copy.writer.publish({ ...copy.cluster, generation }, backup.unrepairedNodes);
  const warnings = copy.missing.length > 0 ? [describeMissingFiles(copy.missing)] : [];
  return { backup, bytes, warnings };
}

/** Recreates the high-water marks that a legacy backup lacks, and removes the remains of its lost stores. */
function replaceMissingFiles({ writer, missing }: Copy): void {
  recreateMarks(writer.path, missing);
  for (const name of missing.flatMap(({ id, isLost }) => (isLost ? storeFiles(id) : [])))
    fs.rmSync(path.join(writer.path, name), { force: true });
}

async function copyStableState(
  source: string,
  target: RestoreTarget,
  options: CopyWriterOptions,
): Promise<Copy> {
  for (let left = ATTEMPT_COUNT - 1; ; left--, await hostTime.sleep(RETRY_MS)) {
    const directory = fs.realpathSync(source);
    const isFollowed =
      path.basename(path.dirname(directory)) === COPIES_DIRECTORY &&
      !hasBeenOpened(directory, readCluster(directory));
    // A follower neither changes a locked copy nor switches `latest` away from it.
    const lock = isFollowed ? tryLock(directory, null) : null;
    try {
      const isBusy = isFollowed && lock === null && findOwner(directory) !== null;
      if (left > 0 && (isBusy || fs.realpathSync(source) !== directory)) continue;
      const cluster = readCluster(directory);
      const backup = describeBackup(source);
      const writer = new CopyWriter(target.stage(), cluster, options);
      const missing = findMissingFiles(directory, cluster);
      return { writer, backup, missing, cluster: await copyStores(directory, cluster, writer) };
    } catch (error) {
      const mayHaveChanged = !isRingletError(error) || error.code === 'RINGLET_STORE_CORRUPT';
      if (!isFollowed || lock !== null || left === 0 || !mayHaveChanged) throw error;
    } finally {
      lock?.close();
    }
  }
}

function readCluster(directory: string): ClusterFile {
  const cluster = findCluster(directory);
  if (cluster !== null) return cluster;
  const problem = 'the backup was deleted while it was being read';
  throw directoryError('RINGLET_STORE_CORRUPT', directory, problem, 'Restore another backup.');
}

/** Copies the nodes' files, and returns the metadata that belongs to them. */
async function copyStores(
  directory: string,
  cluster: ClusterFile,
  writer: CopyWriter,
): Promise<ClusterFile> {
  if (hasBeenOpened(directory, cluster)) return copyDataDirectory(directory, cluster, writer);
  const stores = cluster.members.map(({ id }) => readStoreState(directory, id));
  const isContinuous = fs.existsSync(path.join(directory, FOLLOW_MANIFEST));
  if (!isContinuous && !stores.every((store) => isSealed(store) || !('' in store.sizes))) {
    checkNotTorn(directory, cluster);
    return copyDataDirectory(directory, cluster, writer);
  }
  const files = stores.flatMap(({ id, sizes, mark }): CopiedFile[] => {
    const [from, to] = [storeFilesIn(directory, id), writer.filesOf(id)];
    const content = Object.keys(sizes).map((suffix) => ({
      source: from.storePath + suffix,
      target: to.storePath + suffix,
    }));
    return mark === null ? content : [...content, { source: from.markPath, target: to.markPath }];
  });
  await writer.copyFiles(files);
  // Retention removes `cluster.json` first, so its presence proves that no other file was deleted.
  readCluster(directory);
  checkNotTorn(directory, cluster, writer.path);
  if (hasBeenOpened(directory, cluster)) throw inUseError(directory);
  return cluster;
}

/** Copies stores that nodes have used, such as those that an earlier restore has set aside. */
async function copyDataDirectory(
  directory: string,
  own: ClusterFile,
  writer: CopyWriter,
): Promise<ClusterFile> {
  // Every owner writes to the lock file, which therefore also reveals one that has exited again.
  const lockedMs = () =>
    fs.statSync(path.join(directory, LOCK_FILE), { throwIfNoEntry: false })?.mtimeMs;
  const before = lockedMs();
  const hasBeenInUse = () => findOwner(directory) !== null || lockedMs() !== before;
  if (hasBeenInUse()) throw inUseError(directory);
  const name = path.basename(directory);
  const found = name.startsWith(PREVIOUS_PREFIX) ? null : searchCluster([directory]);
  const cluster = found?.cluster ?? own;
  const sources = cluster.members.flatMap(({ id }) => {
    if (found !== null) {
      const location = locateNode(found, id);
      return location.problem === null ? { id, folder: location.path } : [];
    }
    const disk = directoryOfNode(own.folders, id);
    const isElsewhere = disk !== undefined && disk.id !== own.folderId;
    return { id, folder: isElsewhere ? path.join(disk.path, name) : directory };
  });
  const sizes = sources.map(({ id, folder }) => readStoreState(folder, id).sizes[''] ?? 0);
  const totalBytes = sizes.reduce((sum, size) => sum + size, 0);
  let copiedBytes = 0;
  for (const [index, { id, folder }] of sources.entries()) {
    await copyClosedStore(storeFilesIn(folder, id), writer.filesOf(id)).catch((error: unknown) => {
      if (!isRingletError(error, 'RINGLET_STORE_CORRUPT')) throw error;
      throw corruptionError({ path: directory }, `node ${id}: ${messageOf(error.cause)}`);
    });
    copiedBytes += sizes[index]!;
    writer.reportCopied({ copiedBytes, totalBytes });
  }
  if (hasBeenInUse()) throw inUseError(directory);
  return cluster;
}

function inUseError(directory: string): Error {
  const advice =
    'Pass the backup first, and the data directory second. To copy a directory that is in use, run `ringlet backup`.';
  const problem = 'the source of the restore is in use';
  return directoryError('RINGLET_DATADIR_LOCKED', directory, problem, advice);
}

/** Rejects any damage that the backup has not recorded, and returns what the copy lacks. */
async function verify({ writer, cluster, backup }: Copy): Promise<BackupInfo> {
  const ids = cluster.members.map(({ id }) => id);
  const missingNodes = ids.filter((id) => {
    const store = readStoreState(writer.path, id);
    if (
      store.meta !== null &&
      (store.meta.clusterId !== cluster.clusterId || store.meta.nodeId !== id)
    )
      throw corruptionError(backup, `${id}.db belongs to another node or cluster`);
    // A continuous backup keeps the outdated store of a missing node, with a mark that is one commit ahead.
    return store.mark === null || lastCommitOf(store) === store.mark.commitNumber - 1;
  });
  const isRecorded = (id: string) => backup.unrepairedNodes.includes(id);
  const isTolerable = canTolerateLossOf(cluster, missingNodes);
  if (!isTolerable && !missingNodes.some(isRecorded))
    throw corruptionError(backup, `too many nodes are missing: ${missingNodes.join(', ')}`);
  const verdicts = await writer.verify(ids.filter((id) => !missingNodes.includes(id)));
  for (const [id, { problem, corruptCount, hasStaleRecords }] of verdicts) {
    if (isRecorded(id) || (problem === null && corruptCount === 0 && !hasStaleRecords)) continue;
    throw corruptionError(backup, `node ${id}: ${problem ?? 'some records are corrupt'}`);
  }
  const unrepairedNodes = [...writer.unrepairedIds, ...missingNodes.filter(isRecorded)];
  return { ...backup, missingNodes, unrepairedNodes };
}

function corruptionError(backup: Pick<BackupInfo, 'path'>, detail: string): Error {
  const advice =
    'Restore another backup. If this is your only one, copy it, and repair the copy with `ringlet recover`.';
  const problem = `the backup is not intact (${detail})`;
  return directoryError('RINGLET_STORE_CORRUPT', backup.path, problem, advice);
}
