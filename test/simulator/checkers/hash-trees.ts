/**
 * Checks that every Merkle tree matches the stored records (I11, Dynamo §4.7). Nodes update their
 * trees incrementally on each write. A tree that drifted from the records would permanently hide
 * differences between replicas from anti-entropy.
 */
import type { ActorAddress, PartitionId } from '../../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../../lib/core/clock/version-set.ts';
import { describeAddress } from '../../../lib/core/protocol/describe.ts';
import { HashTree } from '../../../lib/core/store/hash-tree.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import type { CheckedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';

const emptyTree = new HashTree();

/**
 * Rebuilds the Merkle trees of all running nodes from their records, and reports any that differ.
 */
export function checkHashTrees({ world, report }: CheckedRun): void {
  for (const node of world.nodes) {
    if (!world.isUp(node)) continue;
    for (const range of differentTrees(world, node)) {
      const problem = `the hash tree of ${range} does not match the stored records`;
      report('I11 hash trees', `${describeAddress(node)}: ${problem}`);
    }
  }
}

function differentTrees(world: World, node: ActorAddress): string[] {
  const { trees } = world.node(node);
  const { corrupt, byPartition } = treesOfRecords(world, node);
  const different: string[] = [];
  for (const partition of new Set([...trees.heldPartitions(), ...byPartition.keys()])) {
    // A tree keeps the old hash of a corrupt record until the node detects the corruption.
    if (!trees.isComplete(partition) || corrupt.has(partition)) continue;
    const expected = byPartition.get(partition) ?? new Map<number, HashTree>();
    const factors = new Set([...trees.factorsOf(partition), ...expected.keys()]);
    for (const replicationFactor of factors) {
      const tree = trees.treeOf({ partition, replicationFactor });
      const { root } = expected.get(replicationFactor) ?? emptyTree;
      if (tree?.root.high === root.high && tree.root.low === root.low) continue;
      different.push(`partition ${partition}, N = ${replicationFactor}`);
    }
  }
  return different;
}

/**
 * Builds Merkle trees from a node's records, by partition and then by replication factor. Also
 * returns the partitions that contain a corrupt record.
 */
function treesOfRecords(world: World, node: ActorAddress) {
  const corrupt = new Set<PartitionId>();
  const byPartition = new Map<PartitionId, Map<number, HashTree>>();
  for (const { partition, key, record } of world.store(node).all()) {
    if (record === CORRUPT) {
      corrupt.add(partition);
      continue;
    }
    const replicationFactor = replicationFactorOf(record);
    const byFactor = byPartition.get(partition) ?? new Map<number, HashTree>();
    const tree = byFactor.get(replicationFactor) ?? new HashTree();
    tree.toggle(key, record);
    byFactor.set(replicationFactor, tree);
    byPartition.set(partition, byFactor);
  }
  return { corrupt, byPartition };
}
