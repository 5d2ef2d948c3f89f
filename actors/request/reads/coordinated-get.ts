/** The state of one get on its coordinator, and the decisions that depend only on that state. */
import type { ActorAddress, PartitionId, RequestId } from '../../../lib/core/base/address.ts';
import { mergeRecords } from '../../../lib/core/clock/version-set.ts';
import type {
  ClientGet,
  CollectionEpoch,
  ReplicaWrite,
} from '../../../lib/core/protocol/messages.ts';
import { ReplyState } from '../../../lib/core/protocol/quorum.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { primaryQuorumOf } from '../ring-quorums.ts';
import { CoordinatedRead } from './coordinated-read.ts';
import { type GetCore, mergedRecord } from './get-core.ts';

export class CoordinatedGet extends CoordinatedRead<ClientGet, GetCore> {
  id = 0 as RequestId;
  readonly partition: PartitionId = this.message.partition;
  readonly isStrict: boolean = this.message.isStrict;
  readonly mayBeStale: boolean = !this.isStrict || this.message.fanout === 'copy';
  readonly ignoresLoad = false;
  /** This node's GC epoch when the current attempt began. */
  epoch: CollectionEpoch = 0;
  /** The first node with an intact reply. The client sends its next write there. */
  fastest: ActorAddress | null = null;
  /** The merged earlier replies, while a session's get queries the replica nodes a second time. */
  firstRound: { readonly record: Uint8Array | null } | null = null;
  /** True if a node that replied has lost data in the partition and has not been repaired yet. */
  hasLoss = false;
  /** The repair that each node was sent, or `null` unless the get has restarted after corruption. */
  repairs: Map<ActorAddress, ReplicaWrite> | null = null;
  /** The time until which the get waits for late replies after its response. */
  endMs = 0;

  get primaryQuorum(): number {
    return primaryQuorumOf(this.message, this.readQuorum);
  }

  /**
   * A fallback node replaces a replica node that is down or has failed, but not one whose record is
   * corrupt. The search for a session's version may query every member once.
   */
  get fallbackCountMax(): number {
    if (this.isSearching) return this.firstRound === null ? Number.POSITIVE_INFINITY : 0;
    if (this.isStrict) return 0;
    const { owners, core } = this;
    const { states, needed } = core.tally;
    // After members were removed, there may be fewer replica nodes than the quorum needs until the
    // ring changes. Fallback nodes may make up the difference.
    let absentCount = Math.max(0, needed - owners.length);
    for (let owner = 0; owner < owners.length; owner++) {
      const isPresent =
        states[owner] === ReplyState.inFlight || states[owner] === ReplyState.succeeded;
      if (!isPresent && core.records[owner] !== CORRUPT) absentCount++;
    }
    return absentCount;
  }
}

/**
 * True if garbage collection (GC) may explain why no node has the version that the session has
 * seen. The partition must have had a GC round. The result is false if a replying node has lost
 * data, because the loss could also be the cause.
 */
export function mayBeCollected({ core, hasLoss }: CoordinatedGet): boolean {
  return core.epochMax > 0 && !hasLoss;
}

/**
 * Returns the merge of all records that the read received, including those from before it queried
 * the replica nodes a second time.
 */
export function mergedOf({ core, firstRound }: CoordinatedGet): Uint8Array | null {
  const merged = mergedRecord(core);
  const earlier = firstRound === null ? null : firstRound.record;
  if (merged === null || earlier === null) return merged ?? earlier;
  return mergeRecords(earlier, merged);
}
