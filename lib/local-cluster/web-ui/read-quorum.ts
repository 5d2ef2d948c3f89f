/** Predicts whether the web UI's client can read every item with a quorum. */
import { availableCountsOf } from './partition-health.ts';
import type { ClusterView, NodeView } from './view.ts';

type QuorumView = Pick<ClusterView, 'client' | 'owners' | 'replication' | 'sides'> & {
  readonly nodes: readonly Pick<NodeView, 'id' | 'state'>[];
};

/**
 * True if some partition has too few running replica nodes on any side of the network that the client reaches. A
 * client without a location reaches every side.
 */
export function lacksReadQuorum(view: QuorumView): boolean {
  const { client, owners, replication, sides } = view;
  const running = view.nodes.filter(({ state }) => state === 'running');
  const hasClient = (side: readonly string[]): boolean =>
    client === undefined ||
    running.some(({ id }) => side.includes(id) && client.nodes.includes(id));
  const unreachable = new Set(sides.filter((side) => !hasClient(side)).flat());
  const nodes = running.filter(({ id }) => !unreachable.has(id));
  return availableCountsOf({ owners, nodes, sides }).some((count, partition) => {
    const { length } = owners[partition]!;
    return count < Math.min(length, Math.max(replication.r, Math.floor(length / 2) + 1));
  });
}
