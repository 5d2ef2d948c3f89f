/**
 * Chooses the quorum of a direct read that depends on where it starts, because it has a location or a
 * local quorum, or because the zones have latency. The read's **origin** is the node that would otherwise
 * coordinate it, and the quorum consists of the replica nodes that are nearest to that node.
 *
 * Invariants:
 * 1. A quorum has only nodes that the origin reaches, and its delay is the round trip to the farthest.
 * 2. A partition has no quorum while a fault delays or drops some messages between its possible origins
 *    and its replica nodes. Only a coordinator's messages pass through those links.
 */
import type { ActorAddress, PartitionId } from '../core/base/address.ts';
import { MAJORITY, quorumSize } from '../core/base/quorum-size.ts';
import type { NodeSelector } from './node-selector.ts';
import type { ReadShortcuts } from './read-shortcuts.ts';
import { NO_NODES, type RequestSettings } from './request.ts';

type Nodes = readonly ActorAddress[];

/** The settings that determine the nodes of a direct read. */
export type PlanSettings = Pick<RequestSettings, 'replication' | 'location'>;

/** The delay and the extra node that a direct read waits for, besides the replies of its quorums. */
export interface ReadPath {
  /** The round trip between zones that a coordinator would need. */
  readonly delayMs: number;
  /** The origin if it is not in the quorum. It must reply too, so that a stalled location is noticed. */
  readonly entry: ActorAddress | null;
}

export interface NearestQuorum extends ReadPath {
  readonly readers: Nodes;
}

/** An instance serves one plan, because it reflects the nodes' health at one moment. */
export class NearestQuorums {
  private readonly nodes: NodeSelector;
  private readonly shortcuts: ReadShortcuts;
  private readonly settings: PlanSettings;
  private readonly nowMs: number;
  /** The nodes that are up at the location, or `null` without a location. */
  private readonly here: Nodes | null;

  constructor(
    nodes: NodeSelector,
    shortcuts: ReadShortcuts,
    settings: PlanSettings,
    nowMs: number,
  ) {
    const { location } = settings;
    this.nodes = nodes;
    this.shortcuts = shortcuts;
    this.settings = settings;
    this.nowMs = nowMs;
    this.here =
      location === undefined ? null : nodes.health.upOf(nodes.locations.addressesAt(location));
  }

  /** Returns `null` if the partition needs a coordinator. */
  of(partition: PartitionId): NearestQuorum | null {
    const { nodes, here, nowMs } = this;
    const { health, locations } = nodes;
    const { r, strict, local = false } = this.settings.replication;
    const voters = this.votersOf(partition);
    const up = health.upOf(voters);
    const replicasHere = here === null ? up : up.filter((node) => here.includes(node));
    const origins = replicasHere.length > 0 ? replicasHere : (here ?? up);
    const origin = (here === null ? health.withoutSlow(origins, nowMs) : origins).find(
      (node) => health.isResponsive(node, nowMs) && health.gate?.isPaused(node) !== true,
    );
    if (origin === undefined || up.length === 0 || this.wouldHideFault(origins, up)) return null;
    const reached = locations.links.reachedFrom(origin, up);
    // A map rejects even the read of a single replica if its location is cut off from a majority.
    if (locations.links.hasFaults && !local && reached.length < quorumSize(MAJORITY, voters.length))
      return null;
    const serving = this.shortcuts.servingOf(partition, voters, r, strict || local, reached) ?? [];
    const responsive = serving.filter((node) => health.isResponsive(node, nowMs));
    const others = responsive.filter((node) => node !== origin);
    const own = others.length < responsive.length ? [origin] : [];
    const missingCount = quorumSize(r, voters.length) - own.length;
    if (others.length < missingCount) return null;
    const fast = health.promptOf(others, nowMs);
    const latencyOf = (node: ActorAddress) => locations.zoneLatencyMs(origin, node);
    const rankOf = (node: ActorAddress) => Number(!fast.includes(node));
    // Distance comes first, because a node also seems slow while it coordinates requests across zones.
    const nearest = others
      .toSorted((a, b) => latencyOf(a) - latencyOf(b) || rankOf(a) - rankOf(b))
      .slice(0, missingCount);
    return {
      readers: [...own, ...nearest],
      delayMs: 2 * Math.max(0, ...nearest.map(latencyOf)),
      entry: own.length === 0 && here !== null ? origin : null,
    };
  }

  /** Returns the replica nodes that count toward the quorum. */
  private votersOf(partition: PartitionId): Nodes {
    const { lists, locations } = this.nodes;
    const { replication, location } = this.settings;
    const { n, r, local } = replication;
    const owners = lists.of(partition, n);
    if (local !== true) return owners;
    if (location !== undefined) return lists.inRack(partition, n, locations.zoneOf(location));
    const [first] = this.nodes.localVotersOf('get', owners, r, NO_NODES, this.nowMs);
    return first === undefined ? NO_NODES : lists.inRack(partition, n, lists.rackOf(first));
  }

  /**
   * True if a fault could affect a coordinator's read. A link that is cut cannot if the read has a
   * location, because the quorum then excludes the node behind that link.
   */
  private wouldHideFault(origins: Nodes, replicas: Nodes): boolean {
    const { gate } = this.nodes.health;
    const { links } = this.nodes.locations;
    // The host's notice of a fault may still be in flight.
    if (!links.hasFaults) return gate?.hasInjectedFaults === true;
    if (gate === null) return true;
    return origins.some((origin) =>
      replicas.some(
        (node) =>
          links.isAffected(origin, node) &&
          (this.here === null || links.areConnected(origin, node)),
      ),
    );
  }
}
