/**
 * The safety check for reads in a cluster on two disks, while the nodes of one disk catch up. The
 * host may have excluded them from quorums (`lib/core/runtime/disk-redundancy.ts`), so the other
 * disk may hold the sole replicas of acknowledged writes. Unlike a data loss, an exclusion
 * preserves all guarantees, provided that a read fails when it cannot reach that disk.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { isReliableQuorum, ReplyState, type Tally } from '../../lib/core/protocol/quorum.ts';
import type { RingDisks } from '../../lib/core/ring/disks.ts';

/**
 * True if a read may have missed writes that exist on only one of the cluster's two disks. Two
 * conditions must both hold:
 * - The quorum is unreliable, because it includes nodes that may have lost data.
 * - On each disk, some replica node has not replied or may have lost data.
 * @param behind The positions in `tally` of the nodes that reported that they may have lost data.
 */
export function mayMissSoleReplicas(
  disks: RingDisks | null,
  owners: readonly ActorAddress[],
  tally: Tally,
  behind: readonly number[],
): boolean {
  if (disks?.count !== 2 || isReliableQuorum(tally, behind.length)) return false;
  const lacking = owners.filter(
    (_, slot) => tally.states[slot] !== ReplyState.succeeded || behind.includes(slot),
  );
  return owners.every((owner) => lacking.some((other) => !disks.areApart(owner, other)));
}
