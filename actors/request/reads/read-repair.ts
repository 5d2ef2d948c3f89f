/**
 * Read repair (Dynamo §5). When all nodes that a read asked have replied, or time is up, the merged
 * record goes to those that lack part of it. Owners store it as their own copy. Fallbacks only
 * complete a hint that they already hold.
 *
 * If the bucket now keeps more copies than when the record was written, repair writes the new N
 * into the record. Otherwise its new owners would take it for a record of other nodes.
 *
 * Invariants:
 * 1. If all replies agree, nothing is sent and nothing is written.
 * 2. No size limit stops a repair, and no version is trimmed.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { copyBytes } from '../../../lib/core/base/bytes.ts';
import { withReplicationFactor } from '../../../lib/core/clock/version-set.ts';
import { replicaPut } from '../../../lib/core/protocol/messages.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { Replica } from '../../replica/replica.ts';
import { noReplyIdOf } from '../../replica/request-ids.ts';
import { ReplyState } from '../quorum.ts';
import type { CoordinatedGet } from './coordinated-get.ts';
import { hasOldRecord, mergedRecord, staleSlots } from './get-core.ts';

export class ReadRepair {
  private readonly replica: Replica;
  /** Copies that were sent to nodes that lacked them. */
  repairCount = 0;

  constructor(replica: Replica) {
    this.replica = replica;
  }

  repair(context: Context, read: CoordinatedGet): void {
    const { id, message, owners, fallbacks, core } = read;
    const { partition, key, replicationFactor } = message;
    if (core.tally.succeeded + core.corruptCount < 2) return;
    // A record from before a collection is refused by nodes that know of the collection. It may
    // also look concurrent with the version that replaced it.
    const isOld = hasOldRecord(core);
    context.probe.sometimes('read repair: a collection came between the answers', isOld);
    if (isOld) return;
    const found = mergedRecord(core);
    if (found === null) return;
    const merged = withReplicationFactor(found, replicationFactor);
    context.probe.sometimes('read repair: a key gets more copies', merged !== found);
    const stale = staleSlots(core, merged);
    if (stale.length === 0) return;
    context.probe.sometimes('read repair: a replica was behind', true);
    // The merged record may be a view of a received frame. The message must outlive the frame.
    const record = copyBytes(merged);
    for (const slot of stale) {
      const isOwner = slot < owners.length;
      context.probe.sometimes('read repair: a hint was behind', !isOwner);
      const node = isOwner ? owners[slot]! : fallbacks[slot - owners.length]!;
      const hintFor = isOwner ? null : absentOwner(read);
      const { epoch } = core;
      this.repairCount++;
      if (node === context.self) {
        this.replica.repair(context, partition, key, record, epoch, hintFor);
      } else {
        context.send(
          node,
          replicaPut({
            requestId: noReplyIdOf(id),
            progress: null,
            answer: 'synced',
            copies: [{ partition, key, epoch, hintFor, record }],
          }),
        );
      }
    }
  }
}

/**
 * The owner that a completed hint is for, besides the hint's own targets: one that has not
 * answered, if there is one.
 */
function absentOwner({ owners, core }: CoordinatedGet): ActorAddress {
  const { states } = core.tally;
  return owners.find((_, slot) => states[slot] !== ReplyState.succeeded) ?? owners[0]!;
}
