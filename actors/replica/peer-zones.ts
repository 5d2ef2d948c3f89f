/**
 * Tracks which peers share this node's zone. The latency to the other zones is configured rather than
 * learned, so timeouts allow for it from the first request on.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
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
  private roundTrips: ReadonlyMap<ActorAddress, number> = new Map();

  constructor(self: ActorAddress, members: readonly RingMember[], latency: ZoneLatency) {
    this.self = self;
    this.roundTripMs = 2 * latency.zoneLatencyMs;
    this.latency = latency;
    this.isUneven = latency.zoneLatencies !== undefined;
    this.setMembers(members);
  }

  setMembers(members: readonly RingMember[]): void {
    const own = members.find(({ address }) => address === this.self)?.rack ?? null;
    const neighbors = isZone(own) ? members.filter(({ rack }) => rack === own) : [];
    this.neighbors = new Set(neighbors.map(({ address }) => address));
    this.roundTrips = new Map(
      members.map(({ address, rack }) => [address, 2 * latencyBetween(this.latency, own, rack)]),
    );
  }

  /** Returns the part of a peer's response time that zone latency accounts for. */
  roundTripTo(peer: ActorAddress): number {
    return this.roundTripMs === 0 ? 0 : (this.roundTrips.get(peer) ?? this.roundTripMs);
  }

  /** Returns the first peer in this node's zone, or else the first in the nearest zone. */
  nearestOf(peers: readonly ActorAddress[]): ActorAddress | undefined {
    return (
      peers.find((peer) => this.neighbors.has(peer)) ??
      peers.toSorted((one, other) => this.roundTripTo(one) - this.roundTripTo(other))[0]
    );
  }
}
