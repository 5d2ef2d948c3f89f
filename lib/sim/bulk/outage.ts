/**
 * An outage of two nodes that hold the majority of some partitions.
 *
 * Invariant: the partition of the intent records stays available, because every commit of several items needs it.
 */
import { type ActorAddress, INTENT_PREFIX, type PartitionId } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import type { Prng } from '../../core/base/prng.ts';
import { partitionOf } from '../../core/ring/ring.ts';
import type { World } from '../world/world.ts';

/** The two nodes are frozen, cut off from all other nodes, or very slow to fsync. */
export type OutageKind = 'frozen' | 'split' | 'stalled disks';

/** A stalled fsync outlasts the delay of the bystanders, but not the request timeout. */
export const STALLED_SYNC_MS = 2_500;

export class Outage {
  private readonly world: World;
  private readonly kind: OutageKind | null;
  private readonly nodes: readonly ActorAddress[] = [];

  /** @param kind With `null`, no node is affected. */
  constructor(world: World, kind: OutageKind | null, random: Prng) {
    this.world = world;
    this.kind = kind;
    if (kind === null) return;
    const spared = this.replicasOf(partitionOf(world.ring, INTENT_PREFIX));
    const pairs = Array.from({ length: world.config.partitions }, (_, partition) =>
      this.replicasOf(partition as PartitionId).filter((node) => !spared.includes(node)),
    ).filter((nodes) => nodes.length >= 2);
    assert(pairs.length > 0, 'some partition has a majority on nodes that store no intent records');
    this.nodes = random.pick(pairs).slice(0, 2);
  }

  /** Returns the number of a partition's replicas that the outage affects. */
  affectedCountOf(partition: PartitionId): number {
    return this.replicasOf(partition).filter((node) => this.nodes.includes(node)).length;
  }

  start(): void {
    const { world, kind, nodes } = this;
    // The client reaches every node, so it would still find a majority if the two could reach each other.
    if (kind === 'split')
      world.applyNetwork({ type: 'partition', groups: nodes.map((node) => [node]) });
    if (kind === 'frozen') for (const node of nodes) world.pause(node);
    if (kind === 'stalled disks') for (const node of nodes) world.slowDisk(node, STALLED_SYNC_MS);
  }

  end(): void {
    if (this.kind !== null) this.world.heal();
  }

  private replicasOf(partition: PartitionId): readonly ActorAddress[] {
    return this.world.preferenceLists.of(partition, this.world.config.replication.n);
  }
}
