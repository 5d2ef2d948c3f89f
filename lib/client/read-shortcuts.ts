/**
 * Decides for each partition whether a read may bypass the coordinator. There are three shortcuts:
 * the row cache of maps, the shared-memory read cache, and direct requests to the replica nodes.
 * They all depend on {@link ReadShortcuts.servingOf}.
 *
 * Invariants:
 * 1. Any R of the returned nodes find every write that a coordinator is guaranteed to find, unless
 *    they have lost data. Such a node caches nothing, and reports the loss in its replies.
 * 2. A shortcut does not hide a fault. It needs R replica nodes that would respond, and no injected
 *    fault on the links between the live replica nodes. `nearest-quorums.ts` has its own check of the
 *    links, for the direct reads that pay zone latency or have a location.
 *
 * The check runs for every read, so it allocates nothing while the replica nodes are healthy.
 */
import type { ActorAddress, PartitionId } from '../core/base/address.ts';
import { type Quorum, quorumSize } from '../core/base/quorum-size.ts';
import type { NodeSelector } from './node-selector.ts';
import type { RequestSettings } from './request.ts';

export class ReadShortcuts {
  private readonly nodes: NodeSelector;

  constructor(nodes: NodeSelector) {
    this.nodes = nodes;
  }

  /** Returns the number of replicas that a read needs (R). */
  quorumOf(partition: PartitionId, settings: RequestSettings): number {
    return quorumSize(settings.replication.r, this.ownersOf(partition, settings).length);
  }

  /**
   * Returns the replica nodes that may serve a read without a coordinator, of which there are at
   * least R. Returns `null` if the read may take no shortcut.
   */
  replicasOf(partition: PartitionId, settings: RequestSettings): readonly ActorAddress[] | null {
    if (this.nodes.health.gate === null || bypassesCaches(settings)) return null;
    return this.readyOf(partition, this.ownersOf(partition, settings), settings.replication);
  }

  /** Like {@link replicasOf}, but a client without the read gate leaves its checks to the nodes. */
  readyOf(
    partition: PartitionId,
    owners: readonly ActorAddress[],
    { r, strict }: RequestSettings['replication'],
  ): readonly ActorAddress[] | null {
    const { health, locations } = this.nodes;
    const { gate } = health;
    if (gate === null)
      return locations.links.hasFaults || health.zoneRoundTripMs > 0 ? null : owners;
    if (gate.hasLinkFaults && !this.areLinksIntact(health.upOf(owners))) return null;
    return this.servingOf(partition, owners, r, strict, owners);
  }

  /**
   * Works like {@link readyOf}, but does not check the links.
   *
   * @param reached The replica nodes that the read may ask.
   */
  servingOf(
    partition: PartitionId,
    owners: readonly ActorAddress[],
    r: Quorum,
    strict: boolean,
    reached: readonly ActorAddress[],
  ): readonly ActorAddress[] | null {
    const { health, lists } = this.nodes;
    const { gate } = health;
    if (gate === null) return reached;
    // A sloppy read can find a hint on any node, but a strict read only on a replica node.
    if (gate.hasHints(partition, strict ? owners : null)) return null;

    let ready = reached;
    let isRingChanging = false;
    for (let index = 0; index < reached.length; index++) {
      const node = reached[index]!;
      const responds = health.isUp(node) && !gate.isPaused(node);
      const ringEpoch = responds ? gate.ringEpochOf(node) : null;
      if (ringEpoch === null) ready = ready.toSpliced(ready.indexOf(node), 1);
      else if (ringEpoch !== lists.ring.epoch) return null;
      else isRingChanging ||= !gate.isSettledAt(node, ringEpoch);
    }
    // During a ring change, a future replica node can stand in for a current one without a hint.
    if (isRingChanging && !strict && ready !== owners) return null;
    return ready.length >= quorumSize(r, owners.length) ? ready : null;
  }

  private ownersOf(
    partition: PartitionId,
    { reader, replication }: RequestSettings,
  ): readonly ActorAddress[] {
    return reader === undefined ? this.nodes.lists.of(partition, replication.n) : [reader];
  }

  private areLinksIntact(nodes: readonly ActorAddress[]): boolean {
    const { health, locations } = this.nodes;
    return health.zoneRoundTripMs === 0 && locations.links.hasFaultsOnlyOutside(nodes);
  }
}

/** True if a read has options that only the ordinary request path implements. */
export function needsCoordinator(settings: RequestSettings): boolean {
  return (
    settings.required.length > 0 ||
    settings.signal?.aborted === true ||
    settings.coordinatorId !== undefined
  );
}

/** True if a read has options with which it must send messages. */
export function bypassesCaches(settings: RequestSettings): boolean {
  return needsCoordinator(settings) || isPlaced(settings);
}

/** True if the nodes that a read may ask depend on where it starts. */
export function isPlaced(settings: Pick<RequestSettings, 'replication' | 'location'>): boolean {
  return settings.location !== undefined || settings.replication.local === true;
}
