/**
 * The majority quorums of maps. Any two majorities of a key's replica nodes have a node in common.
 */
import { type Replication, resolveReplication } from '../../core/config/replication.ts';
import type { Ring } from '../../core/ring/ring.ts';

/**
 * Returns strict majority quorums for reads and writes.
 *
 * @param replication The cluster's settings, whose N may be greater than the number of nodes.
 */
export function majorityOf(replication: Replication, { members }: Ring): Replication {
  const owners = Math.min(replication.n, members.length);
  const majority = Math.floor(owners / 2) + 1;
  const quorums = { r: majority, w: majority, dw: majority, pr: 0, pw: 0 };
  return resolveReplication({ ...quorums, strict: true }, replication);
}
