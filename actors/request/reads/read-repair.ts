/**
 * Read repair (Dynamo §5). Once all nodes of a read have replied or timed out, the merged record is
 * sent to the stale ones. Replica nodes store it as their own record. Fallback nodes only update a
 * hint that they already hold.
 *
 * If the bucket's replication factor has grown since the record was written, the repair writes the
 * new factor into the record. Otherwise, the new replica nodes would treat it as misplaced.
 *
 * Invariants:
 * 1. If all replies agree, nothing is sent and nothing is written.
 * 2. No size limit prevents a repair, and no version is truncated.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { copyBytes } from '../../../lib/core/base/bytes.ts';
import { withReplicationFactor } from '../../../lib/core/clock/version-set.ts';
import { type ReplicaWrite, replicaPut } from '../../../lib/core/protocol/messages.ts';
import { ReplyState } from '../../../lib/core/protocol/quorum.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { Replica } from '../../replica/replica.ts';
import { noReplyIdOf } from '../../replica/request-ids.ts';
import type { CoordinatedGet } from './coordinated-get.ts';
import { hasOldRecord, mergedRecord, staleSlots } from './get-core.ts';

export class ReadRepair {
  private readonly replica: Replica;
  /** The number of records that were sent to stale replicas. */
  repairCount = 0;

  constructor(replica: Replica) {
    this.replica = replica;
  }

  /** @param sent Collects the repairs that are sent to other nodes. */
  repair(context: Context, read: CoordinatedGet, sent?: Map<ActorAddress, ReplicaWrite>): void {
    const { id, message, owners, fallbacks, core } = read;
    const { partition, key, replicationFactor } = message;
    if (core.tally.succeeded + core.corruptCount < 2) return;
    // The repair is skipped if a record was read before a GC round, because nodes that know of the
    // round would reject it. Such a record may also appear concurrent with the version that
    // replaced it.
    const isOld = hasOldRecord(core);
    context.probe.sometimes('read repair: the replies have different GC epochs', isOld);
    if (isOld) return;
    const found = mergedRecord(core);
    if (found === null) return;
    assert(
      core.epoch === core.epochMax,
      'read repair merges only records of the latest reported GC epoch',
    );
    const merged = withReplicationFactor(found, replicationFactor);
    context.probe.sometimes('read repair: a key gets more replicas', merged !== found);
    const stale = staleSlots(core, merged);
    if (stale.length === 0) return;
    context.probe.sometimes('read repair: a replica is stale', true);
    // The merged record may be a view into a received frame, and the message must outlive that
    // frame.
    const record = copyBytes(merged);
    for (const slot of stale) {
      const isOwner = slot < owners.length;
      context.probe.sometimes('read repair: a hint is stale', !isOwner);
      const node = isOwner ? owners[slot]! : fallbacks[slot - owners.length]!;
      const hintFor = isOwner ? null : absentOwner(read);
      const { epoch } = core;
      this.repairCount++;
      if (node === context.self) {
        this.replica.repair(context, partition, key, record, epoch, hintFor);
      } else {
        const write = { partition, key, epoch, hintFor, record };
        sent?.set(node, write);
        context.send(
          node,
          replicaPut({
            requestId: noReplyIdOf(id),
            progress: null,
            answer: 'synced',
            copies: [write],
          }),
        );
      }
    }
  }
}

/**
 * Chooses the target of a hint that read repair updates on a fallback node. It prefers a replica
 * node that did not reply successfully.
 */
function absentOwner({ owners, core }: CoordinatedGet): ActorAddress {
  const { states } = core.tally;
  return owners.find((_, slot) => states[slot] !== ReplyState.succeeded) ?? owners[0]!;
}
