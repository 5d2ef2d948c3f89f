/**
 * The rejoin check: what a node asks the other members before it takes part (Dynamo §4.6 leaves it
 * open). Its store may have been put back to an earlier time.
 *
 * 1. The node asks how far the others have heard its store to be. A store that was put back
 *    together with its high-water mark cannot tell by itself, and would give dots out again that
 *    name other writes. Members answer at once. The node waits {@link PROGRESS_MS_MAX} for those
 *    that are not known to be down.
 * 2. If the store has forgotten something, the node asks which collections of deleted keys there
 *    were. It may have agreed to collections that it has forgotten, and hold keys again that these
 *    removed. A member that is not rejoining itself knows every completed collection, because none
 *    completes without all members.
 *
 * Until such a member has answered, the node answers no request from its store and stores nothing.
 * Requests wait in its mailbox. Then the node gives up its records of each partition in which keys
 * were collected since, and gets them from the other owners. If all members have forgotten
 * something, nobody knows more than they do together, and the node goes by that.
 *
 * Invariants:
 * 1. A node that has forgotten something is rejoining until it has learnt the collections, also
 *    after a restart.
 * 2. Waiting ends after {@link WAIT_MS_MAX}. Otherwise no node could go on if the others are gone
 *    for good. The node then takes requests while it is rejoining, and keeps asking. This is the
 *    one case in which a deleted key may come back: the node had forgotten the delete, found no
 *    member that knew of it, and was written to.
 */
import type { ActorAddress, PartitionId, RequestId } from '../../lib/core/base/address.ts';
import {
  type CollectionEpoch,
  type RecallEpochs,
  type RecallEpochsReply,
  recallEpochs,
  recallEpochsReply,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';

interface RejoinCheckOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'members'>;
  readonly partitionCount: number;
  readonly metadata: Pick<PartitionMetadata, 'isRejoining' | 'epochOf' | 'finishRejoining'>;
  readonly replica: Pick<Replica, 'observeEpoch'>;
  readonly ids: Pick<RequestIds, 'take'>;
}

/**
 * The question about collections. If the node finds again that it has forgotten something, it asks
 * a new one: answers to the old one may be too old.
 */
interface EpochQuery {
  readonly requestId: RequestId;
  readonly beganMs: number;
  sentMs: number;
  /**
   * Members that are rejoining too, and for each partition the latest epoch that one of them knows.
   */
  readonly rejoining: Set<ActorAddress>;
  readonly epochs: CollectionEpoch[];
}

/** Requests wait this long for members to say how far they have heard the store to be. */
export const PROGRESS_MS_MAX = 1000;
/** Requests then wait this long to hear of collections. */
const WAIT_MS_MAX = 2000;
/** The question is repeated at this pace while requests wait, and at a slower one afterwards. */
const RESEND_MS = 100;
const SLOW_RESEND_MS = 1000;

export class RejoinCheck {
  private readonly options: RejoinCheckOptions;
  /** Members that have not said yet how far they have heard this node's store to be. */
  private readonly awaitedMembers = new Set<ActorAddress>();
  private startedMs = 0;
  private query: EpochQuery | null = null;
  private hasWaited = false;

  constructor(options: RejoinCheckOptions) {
    this.options = options;
  }

  /** The node has started, and has asked these members how far they have heard its store to be. */
  awaitProgress(context: Context, members: readonly ActorAddress[]): void {
    this.startedMs = context.nowMs;
    for (const member of members) this.awaitedMembers.add(member);
    this.updateWaiting(context);
  }

  /** A member has answered, or is down. */
  onProgress(context: Context, member: ActorAddress): void {
    if (this.awaitedMembers.delete(member)) this.updateWaiting(context);
  }

  /**
   * While the node waits it must not rely on its store, and takes control messages only. It also
   * begins to wait when its replica finds that the store has forgotten something.
   */
  private updateWaiting(context: Context): void {
    context.isWaiting =
      this.awaitedMembers.size > 0 || (this.options.metadata.isRejoining && !this.hasWaited);
  }

  /** Call this every now and then, and at the start. */
  tick(context: Context): void {
    if (context.nowMs - this.startedMs >= PROGRESS_MS_MAX) this.awaitedMembers.clear();
    this.requestEpochs(context);
    this.updateWaiting(context);
  }

  private get others(): ActorAddress[] {
    const { ring, self } = this.options;
    return ring.members.map(({ address }) => address).filter((member) => member !== self);
  }

  private requestEpochs(context: Context): void {
    const { metadata, ids, partitionCount } = this.options;
    if (!metadata.isRejoining) {
      this.query = null;
      this.hasWaited = false;
      return;
    }
    const { nowMs } = context;
    this.query ??= {
      requestId: ids.take(),
      beganMs: nowMs,
      sentMs: Number.NEGATIVE_INFINITY,
      rejoining: new Set(),
      epochs: new Array(partitionCount).fill(0),
    };
    const { query } = this;
    if (nowMs - query.beganMs >= WAIT_MS_MAX) {
      context.probe.sometimes('recall: a node goes on in doubt', !this.hasWaited);
      this.hasWaited = true;
    }
    if (nowMs - query.sentMs < (this.hasWaited ? SLOW_RESEND_MS : RESEND_MS)) return;
    query.sentMs = nowMs;
    for (const member of this.others) {
      if (!query.rejoining.has(member))
        context.send(member, recallEpochs({ requestId: query.requestId }));
    }
    this.endIfAllAreRejoining(context, query);
  }

  /** Another node has forgotten something, and asks which collections there were. */
  onRecallEpochs(context: Context, source: ActorAddress, { requestId }: RecallEpochs): void {
    const { metadata, partitionCount } = this.options;
    const epochs = Array.from({ length: partitionCount }, (_, index) =>
      metadata.epochOf(index as PartitionId),
    );
    context.send(source, recallEpochsReply({ requestId, isSure: !metadata.isRejoining, epochs }));
  }

  onRecallEpochsReply(context: Context, source: ActorAddress, message: RecallEpochsReply): void {
    const { query } = this;
    if (query === null || query.requestId !== message.requestId) return;
    if (message.isSure) {
      this.applyEpochs(context, message.epochs);
      return;
    }
    query.rejoining.add(source);
    for (const [index, epoch] of message.epochs.entries()) {
      query.epochs[index] = Math.max(query.epochs[index]!, epoch);
    }
    this.endIfAllAreRejoining(context, query);
  }

  private endIfAllAreRejoining(context: Context, { rejoining, epochs }: EpochQuery): void {
    if (!this.others.every((member) => rejoining.has(member))) return;
    context.probe.sometimes('recall: all members have forgotten something', rejoining.size > 0);
    this.applyEpochs(context, epochs);
  }

  /** These epochs count every collection that was completed. */
  private applyEpochs(context: Context, epochs: readonly CollectionEpoch[]): void {
    const { metadata, replica } = this.options;
    const areSaved = epochs.every((epoch, index) =>
      replica.observeEpoch(context, index as PartitionId, epoch),
    );
    // If the disk is full the node is still rejoining, and asks again.
    if (!areSaved || !metadata.finishRejoining()) return;
    context.probe.sometimes('recall: a node knows again what was collected', true);
    this.query = null;
    this.hasWaited = false;
    this.updateWaiting(context);
  }
}
