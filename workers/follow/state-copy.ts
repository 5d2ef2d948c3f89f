/**
 * Makes a backup of the moment that a follower's copy has, while the follower goes on. Its store files
 * stay as they are meanwhile, and its logs only grow.
 */
import fs from 'node:fs';
import path from 'node:path';
import { asCopy, findCluster, writeCluster } from '../folder/cluster-file.ts';
import { createMarksFolder, MARKS_FOLDER } from '../folder/directory-names.ts';
import { copyChangingFile } from '../system/copy-file.ts';
import { syncDirectory, syncFile } from '../system/sync-files.ts';
import { CopiedStore } from './copied-store.ts';
import type { FollowingCopy } from './following-copy.ts';

/**
 * @param folder A new folder, whose parent is there.
 * @returns `false` if the copy was changed in another way meanwhile
 */
export async function copyState(
  copy: FollowingCopy,
  folder: string,
  signal: AbortSignal,
): Promise<boolean> {
  const { changeCount } = copy;
  const { clusterId, nodes, absentIds } = copy.manifest!;
  const cluster = findCluster(copy.path)!;
  fs.mkdirSync(folder, { mode: 0o700 });
  createMarksFolder(folder);
  const isSame = () => copy.changeCount === changeCount && copy.judge() === 'sound';
  try {
    for (const node of nodes) {
      const [from, to] = [copy.storeOf(node.id), new CopiedStore(folder, clusterId, node.id)];
      signal.throwIfAborted();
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
  syncDirectory(path.join(folder, MARKS_FOLDER));
  writeCluster(folder, asCopy(cluster));
  return true;
}

/** Copies and syncs in the background. Where the file system can, the copy shares its blocks. */
async function copyFile(source: string, target: string, size?: number): Promise<void> {
  await copyChangingFile(source, target);
  await using file = await fs.promises.open(target, 'r+');
  if (size !== undefined) await file.truncate(size);
  await file.sync();
}
