/**
 * Tracks which peers share this node's zone. The latency to the other zones is configured rather than
 * learned, so timeouts allow for it from the first request on.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { memoize } from '../../lib/core/base/memoize.ts';
import { latencyBetween, type ZoneLatency } from '../../lib/core/config/zone-latency.ts';
import { isZone } from '../../lib/core/config/zones.ts';
import type { RingMember } from '../../lib/core/ring/ring.ts';

export class PeerZones {
  /** The longest round-trip time between two zones, or 0 without zone latency. */
  readonly roundTripMs: number;
  /** The members of this node's zone, including itself. It is empty if the node has no zone. */
  neighbors: ReadonlySet<ActorAddress> = new Set();
  /** True if some zones may be nearer than others. */
  readonly isUneven: boolean;
  private readonly self: ActorAddress;
  private readonly latency: ZoneLatency;
  private ownRack: string | null = null;
  private racks: ReadonlyMap<ActorAddress, string | null> = new Map();
  /** The cached round-trip time to each zone. */
  private readonly roundTrips = new Map<string | null, number>();

  constructor(self: ActorAddress, members: readonly RingMember[], latency: ZoneLatency) {
    this.self = self;
    this.roundTripMs = 2 * latency.zoneLatencyMs;
    this.latency = latency;
    this.isUneven = latency.zoneLatencies !== undefined;
    this.setMembers(members);
  }

  setMembers(members: readonly RingMember[]): void {
    const { racks, zones } = layoutOf(members);
    this.racks = racks;
    this.ownRack = racks.get(this.self) ?? null;
    this.neighbors = zones.get(this.ownRack) ?? new Set();
    this.roundTrips.clear();
  }

  /** Returns the part of a peer's response time that zone latency accounts for. */
  roundTripTo(peer: ActorAddress): number {
    if (this.roundTripMs === 0) return 0;
    const rack = this.racks.get(peer) ?? null;
    if (!this.roundTrips.has(rack)) {
      this.roundTrips.set(rack, 2 * latencyBetween(this.latency, this.ownRack, rack));
    }
    return this.roundTrips.get(rack)!;
  }

  /** Returns the first peer in this node's zone, or else the first in the nearest zone. */
  nearestOf(peers: readonly ActorAddress[]): ActorAddress | undefined {
    return (
      peers.find((peer) => this.neighbors.has(peer)) ??
      peers.toSorted((one, other) => this.roundTripTo(one) - this.roundTripTo(other))[0]
    );
  }
}

/** Returns the rack of each member and the members of each zone, which the nodes of a thread share. */
const layoutOf = memoize((members: readonly RingMember[]) => {
  const zones = new Map<string | null, Set<ActorAddress>>();
  for (const { address, rack } of members) {
    if (isZone(rack)) zones.set(rack, (zones.get(rack) ?? new Set<ActorAddress>()).add(address));
  }
  return { zones, racks: new Map(members.map(({ address, rack }) => [address, rack])) };
});
