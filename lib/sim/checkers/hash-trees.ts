/**
 * I11: every hash tree is that of the records (Dynamo §4.7). Nodes change their trees with each
 * write; a tree that has drifted from the records would hide differences between replicas for ever.
 */
import type { ActorAddress, PartitionId } from '../../core/base/address.ts';
import { replicationFactorOf } from '../../core/clock/version-set.ts';
import { describeAddress } from '../../core/protocol/describe.ts';
import { CORRUPT } from '../../core/store/contract.ts';
import { HashTree } from '../../core/store/hash-tree.ts';
import type { World } from '../world/world.ts';
import type { CheckedRun } from './checked-run.ts';

const emptyTree = new HashTree();

/** Builds the trees of all running nodes anew and compares. */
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
  const { damaged: corrupt, byPartition } = treesOfRecords(world, node);
  const different: string[] = [];
  for (const partition of new Set([...trees.heldPartitions(), ...byPartition.keys()])) {
    // The tree still has a damaged record until the node comes across the damage.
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
 * The trees that a node's records give, by partition and then by N, and the partitions with a
 * damaged record.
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
  return { damaged: corrupt, byPartition };
}
