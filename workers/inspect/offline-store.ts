/** Opens a node's store without its node, with the same crash recovery and salvage. */
import { Prng } from '../../lib/core/base/prng.ts';
import { drawIncarnation } from '../../lib/core/clock/version-vector.ts';
import { defaultLimits } from '../../lib/core/config/limits.ts';
import { type ClusterFile, progressEntryOf } from '../directory/cluster-file.ts';
import { type NodeStore, type NodeStoreOptions, openNodeStore } from '../store/open-store.ts';
import { readBootId } from '../system/boot-id.ts';
import { randomNumber } from '../system/random.ts';
import type { StoreFiles } from '../transport/thread-messages.ts';

/** Opening a store modifies it, so an inspection must pass the files of a copy. */
export function openOffline(
  cluster: ClusterFile,
  nodeId: string,
  { storePath, markPath }: StoreFiles,
  options: Pick<NodeStoreOptions, 'corruption' | 'hasPeers'>,
): NodeStore {
  return openNodeStore({
    path: storePath,
    markPath,
    note: progressEntryOf(cluster, nodeId),
    clusterId: cluster.clusterId,
    nodeId,
    durability: 'full',
    limits: defaultLimits,
    createIncarnation,
    bootId: readBootId(),
    ...options,
  });
}

export function createIncarnation(): number {
  return drawIncarnation(new Prng(randomNumber()));
}
