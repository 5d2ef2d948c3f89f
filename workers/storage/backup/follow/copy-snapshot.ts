/**
 * Saves one copy of a continuous backup as a separate backup: either a restore point, or the data
 * from before the source was restored or salvaged.
 */

import { createPrivateDirectory } from '../../../system/sync-files.ts';
import { findCluster } from '../../directory/cluster-file.ts';
import { type CopiedFile, CopyWriter } from '../writer/copy-writer.ts';
import type { BackupCopy } from './backup-copy.ts';
import { CopiedStore } from './copied-store.ts';

interface SnapshotOptions {
  readonly signal?: AbortSignal;
  /** Called when the files have been read, after which the follower may change them again. */
  readonly onCopied?: () => void;
}

/**
 * Duplicates one of a continuous backup's copies of the cluster into a separate backup, while the
 * follower keeps running. This is safe if that copy's store files stay unchanged and its logs only
 * grow. A corrupt backup is published too, and is marked as such.
 *
 * @param directory The path of a new directory whose parent exists.
 * @returns descriptions of any corruption that did not come from the source, or `null` if the copy
 * was changed in an unsafe way during the save
 */
export async function copySnapshot(
  copy: BackupCopy,
  directory: string,
  { signal, onCopied }: SnapshotOptions = {},
): Promise<string[] | null> {
  const { nodes, absentIds } = copy.manifest!;
  createPrivateDirectory(directory);
  const check = () => signal?.throwIfAborted();
  const writer = new CopyWriter(directory, findCluster(copy.path)!, { check });
  if (!(await copyStores(copy, writer))) return null;
  onCopied?.();
  // The store of an absent node lacks commits, and must open as rolled back.
  const present = nodes.filter(({ id }) => !absentIds.includes(id));
  const verdicts = await writer.verify(present.map(({ id }) => id));
  await writer.publish();
  return present.flatMap(({ id, mayHaveLoss }) => {
    const { problem, corruptCount } = verdicts.get(id)!;
    if (problem !== null) return `${id}: ${problem}`;
    return corruptCount > 0 && !mayHaveLoss ? `${id}: corrupt records: ${corruptCount}` : [];
  });
}

async function copyStores(copy: BackupCopy, writer: CopyWriter): Promise<boolean> {
  const { changeCount } = copy;
  const { clusterId, nodes, absentIds } = copy.manifest!;
  const isSame = () => copy.changeCount === changeCount && copy.verify() === 'intact';
  const files: CopiedFile[] = [];
  for (const node of nodes) {
    const { id, logBytes } = node;
    const [from, to] = [copy.storeOf(id), new CopiedStore(writer.path, clusterId, id)];
    files.push({ source: from.files.storePath, target: writer.filesOf(id).storePath });
    if (from.blockBytes > 0) files.push({ source: from.blocksPath, target: to.blocksPath });
    if (logBytes > 0) files.push({ source: from.logPath, target: to.logPath, bytes: logBytes });
    to.writeMark(node, absentIds.includes(id));
  }
  try {
    await writer.copyFiles(files);
  } catch (error) {
    if (isSame()) throw error;
  }
  return isSame();
}
