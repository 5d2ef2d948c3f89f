/**
 * Reads in a ring on two disks, while the nodes of one catch up. The host may have excused them
 * (`lib/core/runtime/disk-redundancy.ts`), and then writes were acknowledged by the other disk alone. Unlike a
 * loss, this breaks no promise only if a read fails when it cannot reach that disk.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { RingDisks } from '../../lib/core/ring/disks.ts';
import { isReliableQuorum, ReplyState, type Tally } from './quorum.ts';

/**
 * True if the replies may lack what was written while a disk was excused: they are no whole quorum, and
 * on each disk an owner has not answered or is behind.
 *
 * @param behind The slots of the nodes that have said that they are behind.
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
