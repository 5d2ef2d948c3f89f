/**
 * Selects the coordinators of requests that have a location, which is a zone or a node.
 *
 * Any node can coordinate a read, but a node without a replica stores a write as a hint. If that is not
 * allowed or not necessary, the write is **forwarded** to a replica node that the location reaches. The
 * client sends it there itself and delays the result by the round trip, because a simulated link could
 * duplicate the write before it has a dot.
 *
 * Invariants:
 * 1. A request is sent only if a live node at its location reaches enough nodes for its quorum.
 * 2. The sequencer's requests are the exception. It checks the location once, before an operation
 *    takes its locks, and the requests then use any coordinator that they need. A location that is cut
 *    off therefore holds no lock and leaves no unfinished write that other clients would wait for.
 */
import type { ActorAddress, PartitionId } from '../core/base/address.ts';
import { callName, show } from '../core/base/check.ts';
import type { Prng } from '../core/base/prng.ts';
import { MAJORITY, quorumSize } from '../core/base/quorum-size.ts';
import { nodesAt, unknownLocationError } from '../core/config/location.ts';
import type { Replication } from '../core/config/replication.ts';
import { latencyBetween, type ZoneLatency } from '../core/config/zone-latency.ts';
import { RingletError } from '../core/errors.ts';
import type { PreferenceLists } from '../core/ring/preference-lists.ts';
import { KnownLinks } from './known-links.ts';
import type { NodeHealth } from './node-health.ts';

type Nodes = readonly ActorAddress[];

/** The client's view of the ring and of the nodes' health. `NodeSelector` implements it. */
interface NodeView {
  readonly lists: PreferenceLists;
  readonly health: NodeHealth;
}

/** The properties of a request that determine which nodes may coordinate it. */
export interface LocatedRoute {
  readonly location: string;
  readonly operation: 'get' | 'put';
  readonly partition: PartitionId;
  readonly replication: Replication;
  /** The coordinator to use if it is among the best candidates, or `'first'` for the first of them. */
  readonly preferred: ActorAddress | 'first' | null;
  /** True if the request may use other coordinators when its location has none with a quorum. */
  readonly mayRelocate: boolean;
}

export class LocationRouter {
  readonly links = new KnownLinks();
  zoneLatency: ZoneLatency = { zoneLatencyMs: 0 };
  private readonly nodes: NodeView;
  private readonly random: Prng;
  /** The nodes at each location that a request has used, for each ring. */
  private readonly located = new WeakMap<PreferenceLists, Map<string, Nodes>>();

  constructor(nodes: NodeView, random: Prng) {
    this.nodes = nodes;
    this.random = random;
  }

  /**
   * Returns the best coordinator, or `null` if none reaches a quorum.
   *
   * @param avoided Nodes to select only if there are no others.
   */
  coordinator(route: LocatedRoute, avoided: Nodes, nowMs: number): ActorAddress | null {
    const { operation, preferred } = route;
    const tiers = this.tiersOf(route);
    const all = ([] as Nodes).concat(...tiers);
    const healthy = this.nodes.health.healthiestOf(operation, all, avoided, nowMs);
    for (const tier of tiers) {
      const best = healthy === all ? tier : tier.filter((node) => healthy.includes(node));
      if (best.length === 0) continue;
      if (preferred === 'first') return best[0]!;
      return preferred !== null && best.includes(preferred) ? preferred : this.random.pick(best);
    }
    return null;
  }

  mayCoordinate(node: ActorAddress, route: LocatedRoute): boolean {
    return this.tiersOf(route).some((tier) => tier.includes(node));
  }

  /** Returns the possible coordinators in groups, from the best to the worst. */
  private tiersOf(route: LocatedRoute): readonly Nodes[] {
    const { nodes, links } = this;
    const { location, operation, replication, mayRelocate } = route;
    const all = this.votersOf(route);
    const owners = this.withQuorum(nodes.health.upOf(all), route);
    const here = this.addressesAt(location);
    const entries = this.withQuorum(nodes.health.upOf(here), route);
    if (entries.length === 0) return mayRelocate ? [owners] : [];

    const replicas = owners.filter((node) => entries.includes(node));
    const others = entries.filter((node) => !all.includes(node));
    if (operation === 'get') return [replicas, others];

    const remote = owners.filter(
      (node) => !here.includes(node) && others.some((other) => links.areConnected(node, other)),
    );
    const near = remote.filter((node) => this.rackOf(node) === this.rackOf(entries[0]!));
    const byDistance = this.groupByDistance(entries[0]!, remote);
    if (replication.strict || replication.local === true) return [replicas, near, ...byDistance];
    // A fallback node stands in for a replica node at the location. If the location has no replica
    // node, that would store hints in a healthy cluster.
    const hasReplica = all.some((node) => here.includes(node));
    return hasReplica ? [replicas, others] : [near, ...byDistance, others];
  }

  /** Groups nodes by their zone latency from `origin`, starting with the nearest. */
  private groupByDistance(origin: ActorAddress, nodes: Nodes): Nodes[] {
    if (this.zoneLatency.zoneLatencies === undefined) return [nodes];
    const groups = [...Map.groupBy(nodes, (node) => this.zoneLatencyMs(origin, node))];
    return groups.sort(([oneMs], [otherMs]) => oneMs - otherMs).map(([, group]) => group);
  }

  zoneLatencyMs(one: ActorAddress, other: ActorAddress): number {
    return latencyBetween(this.zoneLatency, this.rackOf(one), this.rackOf(other));
  }

  /** Returns the replica nodes that count toward a request's quorum. */
  private votersOf({ location, partition, replication: { n, local } }: LocatedRoute): Nodes {
    const { lists } = this.nodes;
    return local === true
      ? lists.inRack(partition, n, this.zoneOf(location))
      : lists.of(partition, n);
  }

  /** Returns the rack of the zone that a location is in, or `null` if there is none. */
  zoneOf(location: string): string | null {
    const [first] = this.addressesAt(location);
    return first === undefined ? null : this.rackOf(first);
  }

  /** Returns the candidates that reach a quorum. Without link faults, all reach the same nodes. */
  private withQuorum(candidates: Nodes, route: LocatedRoute): Nodes {
    if (this.links.hasFaults) return candidates.filter((node) => this.hasQuorum(node, route));
    return candidates.length > 0 && this.hasQuorum(candidates[0]!, route) ? candidates : [];
  }

  /** Returns true if a node reaches enough live nodes to coordinate a request. */
  private hasQuorum(node: ActorAddress, route: LocatedRoute): boolean {
    const { nodes, links } = this;
    const { r, w, pr, pw, strict, local } = route.replication;
    const isRead = route.operation === 'get';
    const all = this.votersOf(route);
    const needed = quorumSize(isRead ? r : w, all.length);
    const ownerCount = links.reachedFrom(node, nodes.health.upOf(all)).length;
    if (ownerCount >= needed) return true;
    if (strict || local === true || ownerCount < (isRead ? pr : pw)) return false;
    // As without a location, a read waits for a restarting replica node instead of using a fallback.
    if (isRead && this.liveOf(all).length > nodes.health.upOf(all).length) return false;
    let count = 0;
    const { members } = nodes.lists.ring;
    for (let index = 0; index < members.length && count < needed; index++) {
      const { address } = members[index]!;
      if (nodes.health.isUp(address) && links.areConnected(node, address)) count++;
    }
    return count >= needed;
  }

  /** Returns the round trip from a location to a coordinator, which is 0 unless it is elsewhere. */
  forwardingMs(location: string, coordinator: ActorAddress): number {
    const here = this.addressesAt(location);
    if (here.includes(coordinator)) return 0;
    const roundTrips = this.links
      .reachedFrom(coordinator, this.nodes.health.upOf(here))
      .map((node) => {
        const zonesMs = 2 * this.zoneLatencyMs(node, coordinator);
        return zonesMs + this.links.roundTripMs(node, coordinator);
      });
    return roundTrips.length === 0 ? 0 : Math.min(...roundTrips);
  }

  /**
   * Returns the error for a map request whose location is down, or is cut off from a majority of the
   * replicas. Otherwise it returns `null`, even if too few replica nodes are up.
   *
   * @param partition The item's partition, or `null` if a majority of any partition is enough.
   */
  minorityError(
    caller: string,
    location: string,
    partition: PartitionId | null,
    n: number,
  ): RingletError | null {
    const { lists } = this.nodes;
    const here = this.liveOf(this.addressesAt(location));
    const last = partition ?? lists.ring.partitionCount - 1;
    for (let next: number = partition ?? 0; next <= last; next++) {
      const all = lists.of(next as PartitionId, n);
      const live = this.liveOf(all);
      const needed = Math.min(live.length, quorumSize(MAJORITY, all.length));
      if (here.some((node) => this.links.reachedFrom(node, live).length >= needed)) return null;
    }
    return this.unavailableError(caller, location, 'a majority of the replica nodes');
  }

  /**
   * Returns the error for a request that no node at its location can coordinate.
   *
   * @param need Describes the nodes that the request needs.
   */
  unavailableError(caller: string, location: string, need: string): RingletError {
    const here = this.addressesAt(location);
    if (here.length === 0) return unknownLocationError(location, this.nodes.lists.ring.members);
    const place = `the client's location ${show(location)}`;
    const [problem, advice] =
      this.nodes.health.upOf(here).length === 0
        ? [`no node is up at ${place}`, 'Restart a node there, or use another location.']
        : [
            `${place} cannot reach ${need}`,
            'Heal the network, restart any nodes that are down, or use another location.',
          ];
    return new RingletError('RINGLET_UNAVAILABLE', `${callName(caller)}: ${problem}`, { advice });
  }

  private liveOf(nodes: Nodes): Nodes {
    const { health } = this.nodes;
    if (health.downCount === 0) return nodes;
    return nodes.filter((node) => health.isUp(node) || health.isReturning(node));
  }

  addressesAt(location: string): Nodes {
    const { lists } = this.nodes;
    if (!this.located.has(lists)) this.located.set(lists, new Map());
    const known = this.located.get(lists)!;
    const here =
      known.get(location) ?? nodesAt(location, lists.ring.members).map(({ address }) => address);
    if (here.length > 0) known.set(location, here);
    return here;
  }

  private rackOf(node: ActorAddress): string | null {
    return this.nodes.lists.rackOf(node);
  }
}
