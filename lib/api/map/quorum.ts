/**
 * The majority quorums of maps. Any two majorities of a key's replica nodes have a node in common.
 */

import { show } from '../../core/base/check.ts';
import { type Replication, resolveReplication } from '../../core/config/replication.ts';
import { RingletError } from '../../core/errors.ts';
import type { Ring } from '../../core/ring/ring.ts';

/**
 * Returns strict majority quorums for reads and writes.
 *
 * @param replication The cluster's settings, whose N may be greater than the number of nodes.
 */
export function majorityOf(replication: Replication, { members }: Ring): Replication {
  const owners = Math.min(replication.n, members.length);
  const majority = Math.floor(owners / 2) + 1;
  const quorums = { r: majority, w: majority, dw: majority, pr: 0, pw: 0, local: false };
  return resolveReplication({ ...quorums, strict: true }, replication);
}

/** @throws {RingletError} RINGLET_OPTION_UNKNOWN if the options of a map try to set its quorums */
export function rejectQuorums(options: unknown): void {
  const name = ['replication', 'local'].find((each) => Object.hasOwn(Object(options), each));
  if (name === undefined) return;
  throw new RingletError('RINGLET_OPTION_UNKNOWN', `Unknown map option ${show(name)}`, {
    advice:
      'A map always uses a majority of all replicas. For local or other quorums, use a bucket.',
  });
}
