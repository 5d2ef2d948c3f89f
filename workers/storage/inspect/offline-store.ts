/** Copies a node's store, and opens it without its node, with the same crash recovery and salvage. */
import fs from 'node:fs';
import { Prng } from '../../../lib/core/base/prng.ts';
import { drawIncarnation } from '../../../lib/core/clock/version-vector.ts';
import { readBootId } from '../../system/boot-id.ts';
import { copyChangingFile } from '../../system/copy-file.ts';
import { randomNumber } from '../../system/random.ts';
import { type ClusterFile, progressEntryOf } from '../directory/cluster-file.ts';
import { offlineMemory } from '../store/offline-memory.ts';
import { type NodeStore, type NodeStoreOptions, openNodeStore } from '../store/open-store.ts';
import { resumeInstallation } from '../store/salvage/installation.ts';
import { copyStore, type StoreCopy } from '../store/store-copy.ts';
import { isReadError } from '../store/store-errors.ts';
import type { StoreFiles } from '../store/store-files.ts';
import { copyReadableBlocks } from '../store/unreadable-blocks.ts';
import { runBlocking } from '../wal/disk-steps.ts';
import { contentSuffixes, salvagedSuffix } from '../wal/file-names.ts';

/** Copies a store. Blocks that stay unreadable become zeros, so they appear as corruption. */
export async function copyForInspection(
  source: StoreFiles,
  target: StoreFiles,
  signal: AbortSignal,
): Promise<StoreCopy> {
  const suffixes = [...contentSuffixes, salvagedSuffix];
  const copy = await copyStore(source, target, signal, suffixes, (from, to) =>
    copyChangingFile(from, to).catch((error: unknown) => {
      if (!isReadError(error)) throw error;
      runBlocking(copyReadableBlocks(from, to));
    }),
  );
  const wasSalvaged = runBlocking(resumeInstallation(target.storePath));
  return wasSalvaged ? { ...copy, fileBytes: fs.statSync(target.storePath).size } : copy;
}

/** Opening a store modifies it, so an inspection must pass the files of a copy. */
export function openOffline(
  cluster: ClusterFile,
  nodeId: string,
  { storePath, markPath }: StoreFiles,
  options: Pick<NodeStoreOptions, 'verifies' | 'hasPeers' | 'retainsReport'>,
): NodeStore {
  return openNodeStore({
    path: storePath,
    markPath,
    note: progressEntryOf(cluster, nodeId),
    clusterId: cluster.clusterId,
    nodeId,
    partitionCount: cluster.partitions,
    durability: 'full',
    ...offlineMemory(cluster.members.length),
    createIncarnation,
    bootId: readBootId(),
    ...options,
  });
}

export function createIncarnation(): number {
  return drawIncarnation(new Prng(randomNumber()));
}
