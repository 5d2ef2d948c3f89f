/**
 * Saves one copy of a continuous backup as a separate backup: either a restore point, or the data
 * from before the source was restored or salvaged.
 */
import fs from 'node:fs';
import path from 'node:path';
import { asCopy, findCluster, writeCluster } from '../../directory/cluster-file.ts';
import {
  createMarksDirectory,
  MARKS_DIRECTORY,
  storeFilesIn,
} from '../../directory/directory-names.ts';
import { copyChangingFile } from '../../system/copy-file.ts';
import { createPrivateDirectory, syncDirectory, syncFile } from '../../system/sync-files.ts';
import { recordUnrepairedNodes } from '../writer/backup-loss.ts';
import { hasUnrepairedLoss, verifyCopies } from '../writer/backup-verifier.ts';
import type { BackupCopy } from './backup-copy.ts';
import { CopiedStore } from './copied-store.ts';
import type { CopyManifest } from './copy-manifest.ts';

/**
 * Duplicates one of a continuous backup's copies of the cluster into a separate backup, while the
 * follower keeps running. This is safe if that copy's store files stay unchanged and its logs only
 * grow.
 *
 * @param directory The path of a new directory whose parent exists.
 * @returns `false` if the copy was changed in any other way during the save
 */
export async function copySnapshot(
  copy: BackupCopy,
  directory: string,
  signal?: AbortSignal,
): Promise<boolean> {
  const { changeCount } = copy;
  const { clusterId, nodes, absentIds } = copy.manifest!;
  const cluster = findCluster(copy.path)!;
  createPrivateDirectory(directory);
  createMarksDirectory(directory);
  const isSame = () => copy.changeCount === changeCount && copy.verify() === 'intact';
  try {
    for (const node of nodes) {
      const [from, to] = [copy.storeOf(node.id), new CopiedStore(directory, clusterId, node.id)];
      signal?.throwIfAborted();
      await copyFile(from.files.storePath, to.files.storePath);
      if (from.blockBytes > 0) await copyFile(from.blocksPath, to.blocksPath);
      if (node.logBytes > 0) await copyFile(from.logPath, to.logPath, node.logBytes);
      to.writeMark(node, absentIds.includes(node.id));
      syncFile(to.files.markPath);
    }
  } catch (error) {
    if (isSame()) throw error;
  }
  if (!isSame()) return false;
  syncDirectory(path.join(directory, MARKS_DIRECTORY));
  writeCluster(directory, asCopy(cluster));
  return true;
}

/**
 * Verifies the result of {@link copySnapshot}, and marks it if it has a loss that came from the source.
 *
 * @returns descriptions of any other corruption, which must have arisen in the backup
 */
export async function verifySnapshot(
  { nodes, absentIds }: CopyManifest,
  directory: string,
  signal: AbortSignal,
): Promise<string[]> {
  const present = nodes.filter(({ id }) => !absentIds.includes(id));
  const stores = present.map(({ id }) => storeFilesIn(directory, id));
  const verdicts = await verifyCopies(stores, () => signal.throwIfAborted());
  const unrepaired = present.filter((_, index) => hasUnrepairedLoss(verdicts[index]!));
  recordUnrepairedNodes(
    directory,
    unrepaired.map(({ id }) => id),
  );
  return present.flatMap(({ id, mayHaveLoss }, index) => {
    const { problem, corruptCount } = verdicts[index]!;
    if (problem !== null) return `${id}: ${problem}`;
    return corruptCount > 0 && !mayHaveLoss ? `${id}: corrupt records: ${corruptCount}` : [];
  });
}

/**
 * Copies and fsyncs a file asynchronously, as a copy-on-write clone if the file system supports
 * that.
 */
async function copyFile(source: string, target: string, size?: number): Promise<void> {
  await copyChangingFile(source, target);
  await using file = await fs.promises.open(target, 'r+');
  if (size !== undefined) await file.truncate(size);
  await file.sync();
}
