/** The quorums of maps: more than half of the owners, so that any two have a node in common. */
import { type Replication, resolveReplication } from '../../core/config/replication.ts';
import type { Ring } from '../../core/ring/ring.ts';

/** @param replication Of the cluster. Its N may be greater than the number of nodes. */
export function majorityOf(replication: Replication, { members }: Ring): Replication {
  const owners = Math.min(replication.n, members.length);
  const majority = Math.floor(owners / 2) + 1;
  const quorums = { r: majority, w: majority, dw: majority, pr: 0, pw: 0 };
  return resolveReplication({ ...quorums, strict: true }, replication);
}
