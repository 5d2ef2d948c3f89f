/**
 * Completes the peer statistics of a large cluster. A node reports only the peers that it has dealt
 * with. It considers all others healthy, so their entries are the same for all nodes, and are shared.
 */
import type { ActorAddress } from '../core/base/address.ts';
import { memberAt } from '../core/ring/ring.ts';
import type { RingHost } from '../core/runtime/host.ts';

interface ReportedPeers {
  readonly address: ActorAddress;
  readonly peers?: readonly { readonly peer: ActorAddress }[];
}

/** Returns a function that adds the omitted members to a node's statistics. */
export function peerFiller({
  nodes,
  membership,
}: Pick<RingHost, 'nodes' | 'membership'>): <Stats>(stats: Stats) => Stats {
  const unmeasured: (object | undefined)[] = [];
  for (const { address, id } of nodes) {
    if (memberAt(membership.ring.members, address) === undefined) continue;
    unmeasured[address] = {
      id,
      hintCount: 0,
      peer: address,
      verdict: 'up',
      suspicion: 0,
      replyMs: null,
      latestReplyMs: null,
      unansweredMs: 0,
      upCount: 0,
      slowCount: 0,
      downCount: 0,
    };
  }
  return (stats) => {
    const { address, peers } = stats as ReportedPeers;
    if (peers === undefined) return stats;
    const all = unmeasured.slice();
    all[address] = undefined;
    for (const entry of peers) all[entry.peer] = entry;
    return { ...stats, peers: all.filter((entry) => entry !== undefined) };
  };
}
