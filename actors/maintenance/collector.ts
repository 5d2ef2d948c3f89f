/**
 * Tombstone garbage collection (GC): the leader side of the protocol that permanently removes
 * deleted keys. Dynamo §4.4 leaves this open. A tombstone can be removed once no value that it
 * replaced can be resurrected by a replica that missed the delete, by a hint, or by a message in
 * flight.
 *
 * "Tombstone" below also covers two other things that are removed under the same conditions. An
 * expired value acts as a tombstone for the values that it replaced. So does an unused entry of a
 * version vector: every store that ever wrote a key has an entry, even if the store no longer
 * exists. An entry without a sibling only suppresses replaced values, and removing it shortens the
 * vector.
 *
 * The first replica node of a partition leads its GC rounds, one at a time. Each round has a GC
 * epoch that is greater than all earlier ones.
 *
 * 1. Precheck. The leader asks every member whether it is clear, which means that it holds no hint
 *    for the partition and that its replica is not behind. Without this step, a member that has
 *    lost data would see the epoch of a round that cannot succeed, and would discard its records
 *    (see {@link Replica.observeEpoch}). If several stores were restored from a backup, all other
 *    replica nodes could do so at once.
 * 2. Confirm. The leader sends the keys to every member, starting with itself. A member stores the
 *    epoch durably. In the same turn, it reports again whether it is clear, and confirms the keys
 *    for which it has either no record or exactly the leader's tombstone. A member that already
 *    knew the epoch is not clear.
 * 3. Remove. If all members were clear, the other replica nodes remove the keys that everyone
 *    confirmed, unless the tombstone has changed.
 * 4. Finish. The leader removes its own tombstones last. A round that is interrupted by a crash or
 *    a lost message is therefore retried with a later epoch.
 *
 * Why no key is resurrected: let T be a tombstone that was collected in epoch E, and call a record
 * stale if it contains a value that T replaced.
 *
 * - A record is sent with the epoch that its sender knew when it read the record from its store. A
 *   merged record carries the lowest epoch of its inputs. A replica or hint table rejects every
 *   record with a lower epoch than its own, whatever it stores for the key. The epoch thus acts as
 *   a fencing token.
 * - Each member raised its epoch to E in the turn in which it reported that it was clear. Before
 *   that turn it sent nothing with epoch E or later, and in that turn it stored no stale record.
 *   Afterward it accepts only records with epoch E or later, which come from stores where the same
 *   holds. From then on no store has a stale record, and every stale record in flight is rejected.
 * - If a member knew E before it was asked, it may have sent stale records with epoch E. This is
 *   the reason for the last rule of step 2, which also makes it safe to learn epochs from other
 *   messages. A sender whose record is rejected stores the epoch, rereads the record and resends
 *   it. That record cannot have been collected, because no round completes without the sender's
 *   reply.
 * - T is therefore no longer needed. A duplicate or late {@link Collect} is harmless. If a replica
 *   node has not removed T yet, T can only spread and be collected again.
 * - New writes are not stale. Their dots are above all dots that their coordinator has removed
 *   ({@link DotFloor}), so T does not cover them even if they are merged with it.
 * - A member replies in the turn that stores the epoch. A crash before the commit loses both. A
 *   crash after it leaves a member that knows the epoch and is not clear for it. A store that has
 *   lost its epochs is behind, and therefore not clear, until it has been compared with all other
 *   replica nodes. One gap remains: such a store rejects nothing until it learns an epoch again, so
 *   it accepts a stale record that was sent before the round and arrives during that time.
 *
 * Safety does not depend on clocks. Timeouts only abort a round, and an aborted round leaves its
 * tombstones for a later attempt. Each member uses its own clock to decide whether a value has
 * expired, and the leader waits long enough for the members to agree. With a wrong clock, a value
 * is removed early or late, but the values that it replaced are not resurrected. An expired index
 * entry is removed only after its item, and an item only after the intents that list it (`actors/replica/gc-retention.ts`).
 *
 * Any member may hold a hint, so the cost of a round grows with the cluster. A large cluster therefore
 * postpones the rounds that would remove few keys (see {@link Collector.postponeMsMax}).
 *
 * `actors/replica/tombstone-search.ts` finds the keys, and `gc-participant.ts` implements the side
 * of each member.
 */
import {
  type ActorAddress,
  isIndexKey,
  type PartitionId,
  type RequestId,
} from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { NO_BYTES } from '../../lib/core/base/bytes.ts';
import type { Background } from '../../lib/core/config/background.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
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
import { findRetained } from '../replica/gc-retention.ts';
import type { LossDetector } from '../replica/loss-detector.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import type { FoundKeys, TombstoneSearch } from '../replica/tombstone-search.ts';
import { GcParticipant, type GcParticipantOptions, type Tombstones } from './gc-participant.ts';

interface CollectorOptions extends GcParticipantOptions {
  readonly self: ActorAddress;
  readonly search: TombstoneSearch;
  readonly ring: Pick<RingView, 'owners' | 'members' | 'ring'>;
  readonly replica: Pick<Replica, 'observeEpoch'>;
  readonly metadata: Pick<
    PartitionMetadata,
    'epochOf' | 'raiseEpoch' | 'isBehind' | 'gaps' | 'requireSync'
  >;
  readonly losses: Pick<LossDetector, 'isDown' | 'detectLoss' | 'detectTimeout'>;
  readonly peers: Pick<FailureDetector, 'downPeers'>;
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

/** A round of tombstone garbage collection that this node leads. */
interface GcRound extends Tombstones, Pick<CollectCheck, 'entryExpiriesMs'> {
  readonly requestId: RequestId;
  readonly partition: PartitionId;
  readonly epoch: CollectionEpoch;
  /**
   * The current phase of the GC round.
   * - `clearing`: members report whether they are free of stale data for the partition.
   * - `asking`: members confirm the keys to remove.
   * - `removing`: members remove the confirmed keys.
   */
  readonly phase: 'clearing' | 'asking' | 'removing';
  /** The members that have not replied in the current phase, and when each was last asked. */
  readonly waiting: Map<ActorAddress, number>;
  /** When the current phase began. */
  readonly beganMs: number;
  /** A bitmap in which bit i is set while every member that has replied confirms key i. */
  readonly confirmed: Uint8Array;
  /** A bitmap of the keys that some member retains (`gc-retention.ts`). */
  readonly retained: Uint8Array;
}

/** A GC round is aborted if a member has not replied within this time, or longer if it is slow. */
const REPLY_TIMEOUT_MS = 5000;
/** Loss detection starts after this time, and the request is resent if it was lost. */
const RESEND_MS = 300;
/** The tick interval while the collector has work. */
const WORK_MS = 20;
/** A cluster with up to this many members postpones no rounds. */
const PROMPT_MEMBER_COUNT = 64;
/** The postponed rounds of all leaders together ask about this many members in each `collectMs`. */
const POSTPONED_CHECK_COUNT = 512;

export class Collector {
  private readonly options: CollectorOptions;
  private readonly search: TombstoneSearch;
  private readonly participant: GcParticipant;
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
  }

  get counters(): CollectorCounters {
    const { collectedCount, shortenedCount } = this.participant;
    return { ...this.counts, collectedCount, shortenedCount };
  }

  onRingChanged(): void {
    this.round = null;
    this.search.onRingChanged();
  }

  private get others(): ActorAddress[] {
    const { self, ring } = this.options;
    return ring.members.map(({ address }) => address).filter((participant) => participant !== self);
  }

  /** The partition whose tombstones the other replica nodes are removing for this leader, if any. */
  get removingPartition(): PartitionId | null {
    return this.round?.phase === 'removing' ? this.round.partition : null;
  }

  /** The number of partitions that may contain tombstones to collect. */
  get candidateCount(): number {
    return this.search.candidateCount;
  }

  /**
   * True if no GC round is running and none can start until a member comes up or a key is deleted
   * or expires.
   */
  get isIdle(): boolean {
    return this.round === null && (this.candidateCount === 0 || !this.canCollect);
  }

  /** True if all members are up and use the same ring. */
  private get canCollect(): boolean {
    const { losses, membership, peers } = this.options;
    return membership.isSettled && !peers.downPeers.some((peer) => losses.isDown(peer));
  }

  /** The period over which the rounds that would remove few keys are spread. */
  private get postponeMsMax(): number {
    const { ring, background } = this.options;
    const memberCount = Math.max(0, ring.members.length - PROMPT_MEMBER_COUNT);
    return (background.collectMs * ring.ring.partitionCount * memberCount) / POSTPONED_CHECK_COUNT;
  }

  /**
   * Continues the current GC round or the search for tombstones.
   * @returns the delay until the next tick, in milliseconds
   */
  tick(context: Context): number {
    const { collectMs } = this.options.background;
    this.search.onTick(context);
    this.checkRound(context);
    if (this.round !== null) return Math.min(WORK_MS, collectMs);
    if (!this.canCollect || !this.search.advance(context, this.postponeMsMax)) return collectMs;
    const found = this.search.takeKeys();
    if (found !== null) this.sendPrecheck(context, found);
    return Math.min(context.sliceOf(WORK_MS), collectMs);
  }

  // ---------------------------------------------------------------------------- leading a GC round

  private sendPrecheck(context: Context, found: FoundKeys): void {
    assert(this.round === null, 'a node leads one GC round at a time');
    const { partition, keys } = found;
    // Skipping the precheck simulates a member that passes it but acquires stale data before the
    // keys are confirmed.
    if (context.probe.buggify('tombstone GC: skip the preliminary check')) {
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
      waiting: new Map(),
      beganMs: context.nowMs,
      confirmed: NO_BYTES,
      retained: NO_BYTES,
      entryExpiriesMs: [],
    };
    this.broadcast(context, this.round);
    if (this.others.length === 0) this.beginRound(context, this.round);
  }

  private beginRound(context: Context, found: FoundKeys): void {
    const { metadata, ids, store, ring } = this.options;
    const { partition } = found;
    assert(
      this.round === null || (this.round.phase === 'clearing' && this.round.waiting.size === 0),
      'a GC round begins only after all members have answered its precheck',
    );
    this.round = null;
    // Like every other member, the leader reads its tombstones again in the same turn in which it
    // raises the GC epoch.
    const expiredMs = this.search.expiredByAllMs(context);
    const { keys, digests, entryExpiriesMs } = this.participant.listTombstones(
      partition,
      found.keys,
      expiredMs,
    );
    if (keys.length === 0) return;
    const epoch = metadata.epochOf(partition) + 1;
    if (!this.participant.isClear(partition) || !metadata.raiseEpoch(partition, epoch)) {
      this.counts.collectNotClearCount++;
      this.fail(context);
      return;
    }
    assert(
      metadata.epochOf(partition) === epoch,
      'the leader stores the epoch before it asks the members',
    );
    assert(digests.length === keys.length * DIGEST_BYTES, 'each key of a GC round has a digest');
    this.counts.collectionCount++;
    this.round = {
      requestId: ids.take(),
      partition,
      epoch,
      keys,
      digests,
      phase: 'asking',
      waiting: new Map(),
      beganMs: context.nowMs,
      confirmed: new Uint8Array(Math.ceil(keys.length / 8)).fill(0xff),
      retained: new Uint8Array(Math.ceil(keys.length / 8)),
      entryExpiriesMs,
    };
    this.round.retained.set(findRetained(store, ring.ring, this.round));
    this.broadcast(context, this.round);
    const { waiting } = this.round;
    if (waiting.size === 0) this.removeConfirmed(context, this.round);
  }

  /** Sends the current phase's request to these members, and waits for their replies. */
  private broadcast(context: Context, round: GcRound, members = this.others): void {
    const { phase, requestId, partition, epoch, digests, entryExpiriesMs, waiting } = round;
    assert(round === this.round, 'only the current GC round sends requests');
    assert(
      (phase === 'clearing') === (epoch === 0),
      'a request has the epoch 0 exactly if it is a precheck',
    );
    const keys = phase === 'clearing' ? [] : round.keys;
    const named = { requestId, partition, epoch, keys, digests };
    const message =
      phase === 'removing' ? collect(named) : collectCheck({ ...named, entryExpiriesMs });
    for (const member of members) {
      context.send(member, message);
      waiting.set(member, context.nowMs);
    }
  }

  onCollectCheckReply(context: Context, source: ActorAddress, message: CollectCheckReply): void {
    const round = this.acceptReply(source, message.requestId, false);
    if (round === null) return;
    const { partition, epoch, confirmed, waiting } = round;
    context.probe.sometimes('tombstone GC: a member may still hold old records', !message.isClear);
    if (!message.isClear) {
      // The leader adopts the member's GC epoch, so that the next attempt uses a higher epoch. The
      // precheck (epoch 0) is an exception. No member may see a higher epoch until all members are
      // known to have no stale data.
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
      round.retained[index]! |= message.retained[index] ?? 0;
    }
    if (waiting.size === 0) this.removeConfirmed(context, round);
  }

  /**
   * Records a member's reply and returns the GC round that was waiting for it, or `null` for a
   * duplicate or late reply.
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

  /**
   * Starts the removal phase for the confirmed keys, after every member has reported that it has no
   * stale data of the partition.
   */
  private removeConfirmed(context: Context, round: GcRound): void {
    assert(
      round === this.round && round.phase === 'asking',
      'the removal of keys follows their confirmation',
    );
    assert(round.waiting.size === 0, 'keys are removed only after all members have replied');
    const { keys, digests } = confirmedOf(round);
    const unconfirmedCount = round.keys.filter(
      (_, index) => !hasBit(round.confirmed, index),
    ).length;
    const retained = round.keys.filter((_, index) => hasBit(round.retained, index));
    if (retained.some(isIndexKey)) this.search.deferEntries(context);
    const retainsItem = !retained.every(isIndexKey);
    context.probe.sometimes('tombstone GC: an intent retains an item', retainsItem);
    // An intent is normally removed within a fraction of a second.
    if (retainsItem) this.search.markRemainder();
    context.probe.sometimes('tombstone GC: a member has a different record', unconfirmedCount > 0);
    if (unconfirmedCount > 0) {
      this.counts.collectUnconfirmedCount += unconfirmedCount;
      this.search.markRemainder();
      this.options.metadata.requireSync(round.partition);
    }
    const waiting = new Map<ActorAddress, number>();
    this.round = { ...round, keys, digests, phase: 'removing', waiting, beganMs: context.nowMs };
    const owners = this.options.ring.owners(round.partition, REPLICATION_FACTOR_MAX);
    const replicas = this.others.filter((member) => owners.includes(member));
    if (keys.length > 0) this.broadcast(context, this.round, replicas);
    if (waiting.size === 0) this.finishRound(context, this.round);
  }

  onCollectReply(context: Context, source: ActorAddress, message: CollectReply): void {
    const round = this.acceptReply(source, message.requestId, true);
    if (round?.waiting.size === 0) this.finishRound(context, round);
  }

  /** Removes the leader's own tombstones, after all other replica nodes have removed theirs. */
  private finishRound(context: Context, round: GcRound): void {
    assert(
      round.phase === 'removing' && round.waiting.size === 0,
      'the leader removes its tombstones last',
    );
    assert(
      this.options.metadata.epochOf(round.partition) >= round.epoch,
      'the leader knows the epoch in which it removes tombstones',
    );
    const { removedCount, isComplete } = this.participant.remove(context, round.partition, round);
    context.probe.sometimes('tombstone GC: tombstones are removed', removedCount > 0);
    if (!isComplete) this.search.markRemainder();
    this.round = null;
  }

  private checkRound(context: Context): void {
    if (this.round === null) return;
    if (!this.canCollect) {
      context.probe.sometimes('tombstone GC: a member goes down during a round', true);
      this.counts.collectDownCount++;
      this.fail(context);
      return;
    }
    const { losses } = this.options;
    const { waiting, beganMs } = this.round;
    const isOverdue = [...waiting.keys()].some((member) =>
      losses.detectTimeout(context, member, beganMs, REPLY_TIMEOUT_MS),
    );
    if (!isOverdue && !context.probe.buggify('tombstone GC: give up waiting')) {
      for (const [member, sentMs] of waiting) {
        if (context.nowMs - sentMs < RESEND_MS) continue;
        if (losses.detectLoss(context, member, sentMs))
          this.broadcast(context, this.round, [member]);
      }
      return;
    }
    this.counts.collectTimeoutCount++;
    this.fail(context);
  }

  private fail(context: Context): void {
    this.round = null;
    this.search.abortScan(context);
  }

  // ------------------------------------------------------ participating in another node's GC round

  onCollectCheck(context: Context, source: ActorAddress, message: CollectCheck): void {
    this.participant.onCollectCheck(context, source, message);
  }

  onCollect(context: Context, source: ActorAddress, message: Collect): void {
    this.participant.onCollect(context, source, message);
  }
}

/** Returns the keys that all members confirmed and none retained, with their digests. */
function confirmedOf({ keys, digests, confirmed, retained }: GcRound): Tombstones {
  const kept = [...keys.keys()].filter(
    (index) => hasBit(confirmed, index) && !hasBit(retained, index),
  );
  const keptDigests = new Uint8Array(kept.length * DIGEST_BYTES);
  for (const [keptIndex, index] of kept.entries()) {
    const digest = digests.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES);
    keptDigests.set(digest, keptIndex * DIGEST_BYTES);
  }
  return { keys: kept.map((index) => keys[index]!), digests: keptDigests };
}

function hasBit(bitmap: Uint8Array, index: number): boolean {
  return (bitmap[index >> 3]! & (1 << (index & 7))) !== 0;
}
