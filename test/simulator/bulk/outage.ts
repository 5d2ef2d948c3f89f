/**
 * An outage of two nodes that hold the majority of some partitions. Every commit of several items needs the partition
 * of the intents, so an outage either takes its majority on purpose, or affects none of its replicas.
 */

import {
  type ActorAddress,
  INTENT_PREFIX,
  type PartitionId,
} from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { preferenceList } from '../../../lib/core/ring/preference-lists.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import type { Deployment } from './deployment.ts';

/** The two nodes are frozen, cut off from all other nodes, or very slow to fsync. */
export type OutageKind = 'frozen' | 'split' | 'stalled disks';

/** A stalled fsync outlasts the delay of the bystanders, but not the request timeout. */
export const STALLED_SYNC_MS = 2_500;

export class Outage {
  readonly hitsIntents: boolean;
  private readonly deployment: Deployment;
  private readonly replicationFactor: number;
  private readonly kind: OutageKind | null;
  private readonly nodes: readonly ActorAddress[] = [];

  /** @param kind With `null`, no node is affected. */
  constructor(
    deployment: Deployment,
    replicationFactor: number,
    kind: OutageKind | null,
    hitsIntents: boolean,
    random: Prng,
  ) {
    const { ring } = deployment;
    this.deployment = deployment;
    this.replicationFactor = replicationFactor;
    this.kind = kind;
    this.hitsIntents = hitsIntents;
    if (kind === null) return;
    const holders = this.replicasOf(partitionOf(ring, INTENT_PREFIX));
    if (hitsIntents) {
      this.nodes = random.shuffle(holders).slice(0, 2);
      return;
    }
    const pairs = Array.from({ length: ring.partitionCount }, (_, partition) =>
      this.replicasOf(partition as PartitionId).filter((node) => !holders.includes(node)),
    ).filter((nodes) => nodes.length >= 2);
    assert(pairs.length > 0, 'some partition has a majority on nodes that store no intent records');
    this.nodes = random.pick(pairs).slice(0, 2);
  }

  /** Returns the number of a partition's replicas that the outage affects. */
  affectedCountOf(partition: PartitionId): number {
    return this.replicasOf(partition).filter((node) => this.nodes.includes(node)).length;
  }

  start(): Promise<void> {
    const { kind, nodes } = this;
    return this.deployment.inject((faults) => {
      // The client reaches every node, so it would still find a majority if the two could reach each other.
      if (kind === 'split')
        faults.applyNetwork({ type: 'partition', groups: nodes.map((node) => [node]) });
      if (kind === 'frozen') for (const node of nodes) faults.pause(node);
      if (kind === 'stalled disks')
        for (const node of nodes) faults.slowDisk(node, STALLED_SYNC_MS);
    });
  }

  end(): Promise<void> {
    const { kind, nodes } = this;
    return this.deployment.inject((faults) => {
      if (kind === 'split') faults.applyNetwork({ type: 'heal' });
      if (kind === 'frozen') for (const node of nodes) faults.resume(node);
      if (kind === 'stalled disks') for (const node of nodes) faults.slowDisk(node, 0);
    });
  }

  private replicasOf(partition: PartitionId): readonly ActorAddress[] {
    return preferenceList(this.deployment.ring, partition, this.replicationFactor);
  }
}
