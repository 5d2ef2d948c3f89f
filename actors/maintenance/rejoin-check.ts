/**
 * The rejoin check: before a starting node serves requests, it asks the other members whether its
 * store has lost committed data (amnesia), for example because it was restored from an old backup.
 * Dynamo §4.6 leaves this open.
 *
 * 1. The node asks for the latest commit of its store that each member has seen. A store that was
 *    rolled back together with its high-water mark cannot detect that itself, and would reuse dots
 *    that identify other writes. Members reply immediately. The node waits up to
 *    {@link PROGRESS_MS_MAX} for those that are not known to be down, and keeps asking afterward.
 * 2. If the store has lost data, the node asks for the epochs of tombstone garbage collection (GC).
 *    It may have lost GC rounds that it confirmed, and store keys again that they removed. Any
 *    member that is not rejoining itself knows every completed round, because a round needs all
 *    members. One reply is therefore enough, and the node asks only a few members at a time.
 *
 * Until such a member has replied, the node neither reads nor writes its store for requests, which
 * wait in its mailbox. The node then discards its records of every partition that had a GC round in
 * the meantime, and fetches them from the other replica nodes. If all members have lost data, the
 * node uses the highest epochs that any of them knows.
 *
 * Invariants:
 * 1. A node that has lost data stays in the rejoining state until it has learned the GC epochs,
 *    even across restarts.
 * 2. Requests wait at most {@link WAIT_MS_MAX}, because the other nodes may be gone permanently.
 *    The node then adopts the epochs of the members that have replied, serves requests while it is
 *    rejoining, and keeps asking. This is the only case in which a deleted key can be resurrected:
 *    the node lost the delete, reached no member that knew of it, and received a write.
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
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';

interface RejoinCheckOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'members'>;
  readonly partitionCount: number;
  readonly metadata: Pick<PartitionMetadata, 'isRejoining' | 'listEpochs' | 'finishRejoining'>;
  readonly replica: Pick<Replica, 'observeEpochs'>;
  readonly peers: Pick<FailureDetector, 'requestProbe'>;
  readonly ids: Pick<RequestIds, 'take'>;
}

/**
 * The request for the members' GC epochs. If the node detects another data loss, it starts a new
 * query, because replies to the old one may be outdated.
 */
interface EpochQuery {
  readonly requestId: RequestId;
  readonly beganMs: number;
  sentMs: number;
  /** The members that the latest attempt left out, with the most recently heard one last. */
  unasked: ActorAddress[];
  /**
   * The members that have also lost data and are asking for GC epochs. For each partition, `epochs`
   * holds the highest GC epoch that these members know.
   */
  readonly rejoining: Set<ActorAddress>;
  readonly epochs: CollectionEpoch[];
}

/**
 * How long requests wait for the members to report the latest commit that they have seen from this
 * store.
 */
export const PROGRESS_MS_MAX = 1000;
/** How long requests wait for the members' GC epochs after a data loss. */
const WAIT_MS_MAX = 2000;
/**
 * How often the request for GC epochs is resent while client requests are blocked on the result.
 * Once the node stops blocking them, `SLOW_RESEND_MS` applies.
 */
const RESEND_MS = 100;
const SLOW_RESEND_MS = 1000;
/** The time after a start at which the unanswered probes are repeated. */
const REPROBE_MS = 250;
/** The number of members that one attempt asks for their GC epochs, or probes again. */
export const ASKED_COUNT_MAX = 8;

export class RejoinCheck {
  private readonly options: RejoinCheckOptions;
  /**
   * The members that have not yet reported the latest commit that they have seen from this store.
   */
  private readonly awaitedMembers = new Set<ActorAddress>();
  /** The time of each running member's latest reply to a probe. */
  private readonly repliedMs = new Map<ActorAddress, number>();
  private startedMs = 0;
  private isProgressOverdue = false;
  private query: EpochQuery | null = null;
  private hasWaited = false;

  constructor(options: RejoinCheckOptions) {
    this.options = options;
  }

  /**
   * Starts waiting for these members to report the latest commit that they have seen from this
   * store.
   */
  awaitProgress(context: Context, members: readonly ActorAddress[]): void {
    this.startedMs = context.nowMs;
    this.isProgressOverdue = false;
    for (const member of members) this.awaitedMembers.add(member);
    this.updateWaiting(context);
  }

  /** Stops waiting for a member that has replied. */
  onProgress(context: Context, member: ActorAddress): void {
    this.repliedMs.set(member, context.nowMs);
    if (this.awaitedMembers.delete(member)) this.updateWaiting(context);
  }

  /** Stops waiting for a member that is down. */
  onStopped(context: Context, member: ActorAddress): void {
    this.repliedMs.delete(member);
    if (this.awaitedMembers.delete(member)) this.updateWaiting(context);
  }

  /**
   * Updates whether requests must wait for the members' replies to the rejoin check. While they
   * wait, the node cannot rely on its store and handles only control messages. The replica also
   * starts this wait when it detects a data loss.
   */
  private updateWaiting(context: Context): void {
    const awaitsProgress = this.awaitedMembers.size > 0 && !this.isProgressOverdue;
    context.isWaiting = awaitsProgress || (this.options.metadata.isRejoining && !this.hasWaited);
  }

  /**
   * Sends the epoch query if it is due, and applies the timeouts. The node calls this at startup
   * and periodically.
   */
  tick(context: Context): void {
    const elapsedMs = context.nowMs - this.startedMs;
    this.isProgressOverdue = elapsedMs >= PROGRESS_MS_MAX;
    if (this.awaitedMembers.size > 0 && elapsedMs >= REPROBE_MS) this.repeatProbes();
    this.requestEpochs(context);
    this.updateWaiting(context);
  }

  /** Any member may be the only witness of a lost commit, but only neighbors are probed regularly. */
  private repeatProbes(): void {
    for (const member of [...this.awaitedMembers].slice(0, ASKED_COUNT_MAX)) {
      this.options.peers.requestProbe(member);
      // The member moves to the end, so that unreachable members cannot starve the others.
      this.awaitedMembers.delete(member);
      this.awaitedMembers.add(member);
    }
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
      unasked: [],
      rejoining: new Set(),
      epochs: new Array(partitionCount).fill(0),
    };
    const { query } = this;
    if (nowMs - query.beganMs >= WAIT_MS_MAX) {
      context.probe.sometimes(
        'rejoin: a node continues without the GC epochs of all peers',
        !this.hasWaited,
      );
      if (!this.hasWaited) this.adoptEpochs(context, query.epochs);
      this.hasWaited = true;
    }
    if (nowMs - query.sentMs < (this.hasWaited ? SLOW_RESEND_MS : RESEND_MS)) return;
    query.sentMs = nowMs;
    for (const member of this.chooseMembers(context, query)) {
      context.send(member, recallEpochs({ requestId: query.requestId }));
    }
    this.endIfAllAreRejoining(context, query);
  }

  /**
   * Chooses the members for an attempt. Half are those that this node heard from last, which are
   * probably reachable even during a network partition. The others are random, because a link may
   * have failed in only one direction.
   */
  private chooseMembers({ random }: Context, query: EpochQuery): ActorAddress[] {
    const repliedMsOf = (member: ActorAddress): number => this.repliedMs.get(member) ?? -1;
    const members = this.others.filter((member) => !query.rejoining.has(member));
    query.unasked = [];
    if (members.length <= ASKED_COUNT_MAX) return members;
    members.sort((a, b) => repliedMsOf(a) - repliedMsOf(b));
    const chosen = members.splice(-ASKED_COUNT_MAX / 2);
    while (chosen.length < ASKED_COUNT_MAX) {
      chosen.push(...members.splice(random.int(members.length), 1));
    }
    query.unasked = members;
    return chosen;
  }

  /** Replies with this node's GC epochs to a member that has lost data. */
  onRecallEpochs(context: Context, source: ActorAddress, { requestId }: RecallEpochs): void {
    const { metadata } = this.options;
    const epochs = metadata.listEpochs();
    context.send(source, recallEpochsReply({ requestId, isSure: !metadata.isRejoining, epochs }));
  }

  onRecallEpochsReply(context: Context, source: ActorAddress, message: RecallEpochsReply): void {
    const { query } = this;
    if (query === null || query.requestId !== message.requestId) return;
    if (message.isSure) {
      this.applyEpochs(context, message.epochs);
      return;
    }
    // Another member replaces this one immediately, so that the search can end while requests wait.
    const next = query.rejoining.has(source) ? undefined : query.unasked.pop();
    if (next !== undefined) context.send(next, recallEpochs({ requestId: query.requestId }));
    query.rejoining.add(source);
    for (const [index, epoch] of message.epochs.entries()) {
      query.epochs[index] = Math.max(query.epochs[index]!, epoch);
    }
    if (this.hasWaited) this.adoptEpochs(context, query.epochs);
    this.endIfAllAreRejoining(context, query);
  }

  private endIfAllAreRejoining(context: Context, { rejoining, epochs }: EpochQuery): void {
    if (rejoining.size < this.options.ring.members.length - 1) return;
    if (!this.others.every((member) => rejoining.has(member))) return;
    context.probe.sometimes('rejoin: all members have lost commits', rejoining.size > 0);
    this.applyEpochs(context, epochs);
  }

  /**
   * Adopts the members' GC epochs, which cover every completed GC round, and ends the node's
   * recovery from a data loss (rejoining).
   */
  private applyEpochs(context: Context, epochs: readonly CollectionEpoch[]): void {
    // If the disk is full, the node remains in the rejoining state and asks again.
    if (!this.adoptEpochs(context, epochs) || !this.options.metadata.finishRejoining()) return;
    context.probe.sometimes('rejoin: a node recovers its GC epochs', true);
    this.query = null;
    this.hasWaited = false;
    this.updateWaiting(context);
  }

  /** Discards the records that these epochs have outdated. Returns false if the disk is full. */
  private adoptEpochs(context: Context, epochs: readonly CollectionEpoch[]): boolean {
    return this.options.replica.observeEpochs(
      context,
      epochs.map((epoch, index) => [index as PartitionId, epoch]),
    );
  }
}
