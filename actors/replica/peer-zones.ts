/**
 * Tracks which peers share this node's zone. The latency to the other zones is configured rather than
 * learned, so timeouts allow for it from the first request on.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { isZone } from '../../lib/core/config/zones.ts';
import type { RingMember } from '../../lib/core/ring/ring.ts';

export class PeerZones {
  /** The round-trip time between two zones, or 0 without zone latency. */
  readonly roundTripMs: number;
  /** The members of this node's zone, including itself. It is empty if the node has no zone. */
  neighbors: ReadonlySet<ActorAddress> = new Set();
  private readonly self: ActorAddress;

  constructor(self: ActorAddress, members: readonly RingMember[], zoneLatencyMs: number) {
    this.self = self;
    this.roundTripMs = 2 * zoneLatencyMs;
    this.setMembers(members);
  }

  setMembers(members: readonly RingMember[]): void {
    const own = members.find(({ address }) => address === this.self)?.rack ?? null;
    const neighbors = isZone(own) ? members.filter(({ rack }) => rack === own) : [];
    this.neighbors = new Set(neighbors.map(({ address }) => address));
  }

  /** Returns the part of a peer's response time that zone latency accounts for. */
  roundTripTo(peer: ActorAddress): number {
    return this.roundTripMs === 0 || this.neighbors.has(peer) ? 0 : this.roundTripMs;
  }
}
