/**
 * The collector: removes deleted keys for good (Dynamo §4.4 leaves it open). A tombstone may go
 * once nothing that it replaced can come back: not from an owner that missed the delete, not from a
 * hint, and not from a message that is still under way.
 *
 * "Tombstone" below also stands for two other things that go under the same conditions. One is a
 * value that has expired: it is a tombstone of what it replaced. The other is an unused entry of a
 * version vector. Every store that ever wrote a key has an entry, even if the store is long gone.
 * An entry without a sibling only guards against what it replaced, and removing it shortens the
 * vector.
 *
 * The first owner of a partition leads its collections, one at a time. Each collection has an
 * epoch, greater than all before:
 *
 * 1. The leader asks every member whether it is clear, which means that it holds no hint of the
 *    partition and that its copy is not behind. Without this step a member whose store has forgotten
 *    something would hear of an epoch that the leader has begun in vain, and would give up its
 *    records: see {@link Replica.observeEpoch}. After a loss of power all other owners could do so at once.
 * 2. The leader asks every member, itself first, for the keys. A member notes the epoch durably. In
 *    the same turn it says again whether it is clear, and which keys it confirms: those of which it
 *    has nothing, or exactly the tombstone that the leader named. A member that knew the epoch
 *    already is not clear.
 * 3. If all members were clear, the others remove the keys that all confirmed, where the tombstone
 *    is still the same.
 * 4. When all others have done so, the leader removes its own tombstones. Until then it keeps them,
 *    so that a collection that a crash or a lost message has cut off is begun again, with a later
 *    epoch.
 *
 * Why nothing comes back. Let T be a tombstone that was collected in epoch E. A record is old if it
 * has a value that T replaced.
 *
 * - A record travels with the epoch that its sender knew when it read the record from its store. A
 *   merged record travels with the least epoch of its parts. A replica or a hint table takes no
 *   record with a lesser epoch than its own, whatever it holds of the key.
 * - Each member raised its epoch to E in the turn in which it said that it was clear. Before that
 *   turn it sent nothing with epoch E or later, and in that turn it held nothing old. Afterwards it
 *   takes only records with epoch E or later, which were read where the same is true. So from then
 *   on no store has an old record, and every old record that is still under way is refused.
 * - If a member knew E before it was asked, what it sent in between could be old. Hence the last
 *   rule of step 2. That rule also makes it safe to hear of epochs in other messages. A sender that
 *   is refused notes the epoch, reads the record again and sends it again. What it holds then was
 *   not collected, because nothing is collected without its answer.
 * - So T is not needed any more. A repeated or late {@link Collect} is harmless. A copy of T that
 *   an owner has not removed yet can only be spread and collected again.
 * - New writes are not old. Their dots are above the floor of all dots that their maker removed
 *   ({@link DotFloor}), so T does not cover them even if it meets them.
 * - A member replies in the turn that noted the epoch. A crash before the commit takes both. A
 *   crash after it leaves a member that knows the epoch and is not clear for it. A store that has
 *   lost its epochs is behind, and so not clear, until it was compared with all its other owners.
 *   One gap is left. Such a store refuses nothing until it hears of an epoch again. If an old
 *   record was sent to it before the collection, and arrives in that time, the store takes it.
 *
 * None of this relies on clocks. Timers only end waiting, and every ending but that of step 4
 * leaves all tombstones to a later attempt. Each member tells by its own clock whether a value has
 * expired. The leader asks only after a while, so that members agree. Where a clock is wrong a
 * value goes early or late, but what it replaced does not come back.
 *
 * `actors/replica/tombstone-search.ts` finds the keys, `gc-participant.ts` has what every member does, and this
 * file leads collections.
 */
import type { ActorAddress, PartitionId, RequestId } from '../../lib/core/base/address.ts';
import { NO_BYTES } from '../../lib/core/base/bytes.ts';
import type { Background } from '../../lib/core/config/background.ts';
import {
  type Collect,
  type CollectCheck,
  type CollectCheckReply,
  type CollectionEpoch,
  type CollectReply,
  collect,
  collectCheck,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { DIGEST_BYTES } from '../../lib/core/store/digest.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import type { FoundKeys, TombstoneSearch } from '../replica/tombstone-search.ts';
import { GcParticipant, type GcParticipantOptions, type Tombstones } from './gc-participant.ts';

interface CollectorOptions extends GcParticipantOptions {
  readonly self: ActorAddress;
  readonly search: TombstoneSearch;
  readonly ring: Pick<RingView, 'owners' | 'members' | 'ring'>;
  readonly replica: Pick<Replica, 'read' | 'observeEpoch'>;
  readonly metadata: Pick<PartitionMetadata, 'epochOf' | 'raiseEpoch' | 'isBehind' | 'requireSync'>;
  readonly peers: Pick<FailureDetector, 'isDown'>;
  readonly ids: Pick<RequestIds, 'take'>;
  readonly background: Pick<Background, 'collectMs'>;
}

/** A node's counters for tombstone garbage collection, which permanently removes deleted keys. */
export interface CollectorCounters {
  /**
   * The number of times that this node started to purge a batch of deleted keys from all replicas
   * (tombstone garbage collection).
   */
  collectionCount: number;
  /** The number of deleted or expired keys that were permanently removed from this node. */
  collectedCount: number;
  /**
   * The number of records that this node made smaller by removing obsolete entries from their
   * version vectors (the metadata that tracks which writes a record has seen).
   */
  shortenedCount: number;
  /**
   * The number of deleted keys that could not be purged yet, because another replica did not
   * confirm that it stores the same deletion marker (tombstone).
   */
  collectUnconfirmedCount: number;
  /**
   * The number of times that this node postponed purging deleted keys because some node might still
   * hold an old value, which would bring a deleted key back. This happens while nodes are catching
   * up on missed writes or the cluster's membership is changing.
   */
  collectNotClearCount: number;
  /**
   * The number of attempts to purge deleted keys (tombstone garbage collection) that were abandoned
   * because another node did not respond in time.
   */
  collectTimeoutCount: number;
  /**
   * The number of attempts to purge deleted keys (tombstone garbage collection) that were abandoned
   * because another node was down.
   */
  collectDownCount: number;
}

/** A collection that this node leads. */
interface GcRound extends Tombstones {
  readonly requestId: RequestId;
  readonly partition: PartitionId;
  readonly epoch: CollectionEpoch;
  /**
   * First all members say whether they are clear, then which keys they confirm. Then all are told to
   * remove these.
   */
  readonly phase: 'clearing' | 'asking' | 'removing';
  /** Members that have not answered in this phase. */
  readonly waiting: Set<ActorAddress>;
  readonly deadlineMs: number;
  /** When the members were last asked. */
  sentMs: number;
  /** Bit i is set while every member that has answered confirms key i. */
  readonly confirmed: Uint8Array;
}

/** A collection is given up if a member has not answered after this time. */
const REPLY_TIMEOUT_MS = 5000;
/** Members that have not answered are asked again after this time. */
const RESEND_MS = 500;
/** Between two slices while there is something to do. */
const WORK_MS = 20;

export class Collector {
  private readonly options: CollectorOptions;
  private readonly search: TombstoneSearch;
  private readonly participant: GcParticipant;
  private others: readonly ActorAddress[] = [];
  private round: GcRound | null = null;
  private readonly counts = {
    collectionCount: 0,
    collectUnconfirmedCount: 0,
    collectNotClearCount: 0,
    collectTimeoutCount: 0,
    collectDownCount: 0,
  };

  constructor(options: CollectorOptions) {
    this.options = options;
    this.search = options.search;
    this.participant = new GcParticipant(options);
    this.others = this.otherMembers();
  }

  get counters(): CollectorCounters {
    const { collectedCount, shortenedCount } = this.participant;
    return { ...this.counts, collectedCount, shortenedCount };
  }

  onRingChanged(): void {
    this.others = this.otherMembers();
    this.round = null;
    this.search.onRingChanged();
  }

  private otherMembers(): ActorAddress[] {
    const { self, ring } = this.options;
    return ring.members.map(({ address }) => address).filter((participant) => participant !== self);
  }

  /** Partitions that may have something to collect. */
  get candidateCount(): number {
    return this.search.candidateCount;
  }

  /**
   * Nothing is under way, and nothing can begin until a member comes up, a key is deleted or one
   * expires.
   */
  get isIdle(): boolean {
    return this.round === null && (this.candidateCount === 0 || !this.canCollect);
  }

  /** All members are up, and act by the same ring. */
  private get canCollect(): boolean {
    const { peers, membership } = this.options;
    return membership.isSettled && this.others.every((participant) => !peers.isDown(participant));
  }

  /** Does a slice. @returns milliseconds until the next tick */
  tick(context: Context): number {
    const { collectMs } = this.options.background;
    this.search.tickedMs = context.nowMs;
    this.checkRound(context);
    if (this.round !== null) return Math.min(WORK_MS, collectMs);
    if (!this.canCollect || !this.search.advance(context)) return collectMs;
    const found = this.search.takeKeys();
    if (found !== null) this.sendPrecheck(context, found);
    return Math.min(WORK_MS, collectMs);
  }

  // ------------------------------------------------------------------------------- the leader's part

  private sendPrecheck(context: Context, found: FoundKeys): void {
    const { partition, keys } = found;
    // A member may cease to be clear between the two questions.
    if (context.probe.buggify('collector: do not ask whether members are clear')) {
      this.beginRound(context, found);
      return;
    }
    if (!this.participant.isClear(partition)) {
      this.counts.collectNotClearCount++;
      this.fail(context);
      return;
    }
    this.round = {
      requestId: this.options.ids.take(),
      partition,
      epoch: 0,
      keys,
      digests: NO_BYTES,
      phase: 'clearing',
      waiting: new Set(this.others),
      deadlineMs: context.nowMs + REPLY_TIMEOUT_MS,
      sentMs: 0,
      confirmed: NO_BYTES,
    };
    this.broadcast(context, this.round);
    if (this.others.length === 0) this.beginRound(context, this.round);
  }

  private beginRound(context: Context, found: FoundKeys): void {
    const { metadata, ids } = this.options;
    const { partition } = found;
    this.round = null;
    // The records are read again in the turn that raises the epoch, as every member does for its
    // answer.
    const expiredMs = this.search.expiredByAllMs(context);
    const { keys, digests } = this.participant.listTombstones(partition, found.keys, expiredMs);
    if (keys.length === 0) return;
    const epoch = metadata.epochOf(partition) + 1;
    if (!this.participant.isClear(partition) || !metadata.raiseEpoch(partition, epoch)) {
      this.counts.collectNotClearCount++;
      this.fail(context);
      return;
    }
    this.counts.collectionCount++;
    this.round = {
      requestId: ids.take(),
      partition,
      epoch,
      keys,
      digests,
      phase: 'asking',
      waiting: new Set(this.others),
      deadlineMs: context.nowMs + REPLY_TIMEOUT_MS,
      sentMs: 0,
      confirmed: new Uint8Array(Math.ceil(keys.length / 8)).fill(0xff),
    };
    this.broadcast(context, this.round);
    const { waiting } = this.round;
    if (waiting.size === 0) this.removeConfirmed(context, this.round);
  }

  /** Sends the message of the phase to all that have not answered it yet. */
  private broadcast(context: Context, round: GcRound): void {
    const { phase, requestId, partition, epoch, digests, waiting } = round;
    const create = phase === 'removing' ? collect : collectCheck;
    const keys = phase === 'clearing' ? [] : round.keys;
    const message = create({ requestId, partition, epoch, keys, digests });
    for (const participant of waiting) context.send(participant, message);
    round.sentMs = context.nowMs;
  }

  onCollectCheckReply(context: Context, source: ActorAddress, message: CollectCheckReply): void {
    const round = this.acceptReply(source, message.requestId, false);
    if (round === null) return;
    const { partition, epoch, confirmed, waiting } = round;
    context.probe.sometimes('collector: a member is not clear', !message.isClear);
    if (!message.isClear) {
      // The next attempt takes an epoch that is new to this member too. Before all were found to be clear,
      // no member may hear of a greater one.
      if (epoch > 0 && message.epoch > epoch)
        this.options.replica.observeEpoch(context, partition, message.epoch);
      this.counts.collectNotClearCount++;
      this.fail(context);
      return;
    }
    if (round.phase === 'clearing') {
      if (waiting.size === 0) this.beginRound(context, round);
      return;
    }
    for (let index = 0; index < confirmed.length; index++) {
      confirmed[index]! &= message.confirmed[index] ?? 0;
    }
    if (waiting.size === 0) this.removeConfirmed(context, round);
  }

  /**
   * Notes the answer of a member, and returns the collection that waited for it. `null`: none did,
   * because the answer came twice or too late.
   */
  private acceptReply(
    source: ActorAddress,
    requestId: RequestId,
    hasRemoved: boolean,
  ): GcRound | null {
    const { round } = this;
    if (round === null || round.requestId !== requestId) return null;
    if ((round.phase === 'removing') !== hasRemoved) return null;
    return round.waiting.delete(source) ? round : null;
  }

  /** Every member is clear. Members that have one of the tombstones are told to remove it. */
  private removeConfirmed(context: Context, round: GcRound): void {
    const { keys, digests } = confirmedOf(round);
    const unconfirmedCount = round.keys.length - keys.length;
    context.probe.sometimes('collector: a member has another record', unconfirmedCount > 0);
    if (unconfirmedCount > 0) {
      this.counts.collectUnconfirmedCount += unconfirmedCount;
      this.search.markRemainder();
      this.options.metadata.requireSync(round.partition);
    }
    const waiting = new Set(keys.length === 0 ? [] : this.others);
    const deadlineMs = context.nowMs + REPLY_TIMEOUT_MS;
    this.round = { ...round, keys, digests, phase: 'removing', waiting, deadlineMs };
    this.broadcast(context, this.round);
    if (waiting.size === 0) this.finishRound(context, this.round);
  }

  onCollectReply(context: Context, source: ActorAddress, message: CollectReply): void {
    const round = this.acceptReply(source, message.requestId, true);
    if (round?.waiting.size === 0) this.finishRound(context, round);
  }

  /** No other member has the tombstones any more. */
  private finishRound(context: Context, round: GcRound): void {
    const { removedCount, isComplete } = this.participant.remove(context, round.partition, round);
    context.probe.sometimes('collector: deleted keys are collected', removedCount > 0);
    if (!isComplete) this.search.markRemainder();
    this.round = null;
  }

  private checkRound(context: Context): void {
    if (this.round === null) return;
    if (!this.canCollect) {
      context.probe.sometimes('collector: a member goes down', true);
      this.counts.collectDownCount++;
      this.fail(context);
      return;
    }
    const isOverdue = context.nowMs >= this.round.deadlineMs;
    if (!isOverdue && !context.probe.buggify('collector: give up waiting')) {
      if (context.nowMs - this.round.sentMs >= RESEND_MS) this.broadcast(context, this.round);
      return;
    }
    this.counts.collectTimeoutCount++;
    this.fail(context);
  }

  private fail(context: Context): void {
    this.round = null;
    this.search.abortScan(context);
  }

  // ---------------------------------------------------------------------------------- a member's part

  onCollectCheck(context: Context, source: ActorAddress, message: CollectCheck): void {
    this.participant.onCollectCheck(context, source, message);
  }

  onCollect(context: Context, source: ActorAddress, message: Collect): void {
    this.participant.onCollect(context, source, message);
  }
}

/** The keys that all members confirm. */
function confirmedOf({ keys, digests, confirmed }: GcRound): Tombstones {
  const kept = [...keys.keys()].filter(
    (index) => (confirmed[index >> 3]! & (1 << (index & 7))) !== 0,
  );
  const keptDigests = new Uint8Array(kept.length * DIGEST_BYTES);
  for (const [keptIndex, index] of kept.entries()) {
    const digest = digests.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES);
    keptDigests.set(digest, keptIndex * DIGEST_BYTES);
  }
  return { keys: kept.map((index) => keys[index]!), digests: keptDigests };
}
