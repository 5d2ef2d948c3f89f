/**
 * Gossip: spreads the membership and the ring among the nodes (Dynamo §4.8.1, §4.8.2). Every
 * {@link Background.gossipMs}, a node compares its state with one random member. It also picks
 * members that appear to be down, so that a partitioned ring heals. Changes additionally go
 * straight to the steward, which broadcasts them to all members. That is only an optimization.
 *
 * A ring change costs each node a few messages and writes, whatever the size of the cluster. Only a
 * {@link Membership.milestone} is persisted and pushed at once. Other members' progress within a stage
 * is batched, which is safe because they have persisted it themselves. A message includes the ring only
 * if its receiver has an older one.
 *
 * Invariant: a node persists its ring, its changes and its own progress before it sends them to others
 * (see {@link KnownRing}).
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { Prng } from '../../lib/core/base/prng.ts';
import type { Background } from '../../lib/core/config/background.ts';
import {
  type ChangeRing,
  changeRingReply,
  type GossipDigest,
  type GossipState,
  gossipDigest,
  gossipState,
  ringUpdate,
} from '../../lib/core/protocol/messages.ts';
import {
  CHANGE_COUNT_MAX,
  type LocalState,
  type Membership,
  type MembershipRecord,
  type MembershipView,
} from '../../lib/core/ring/membership.ts';
import {
  decodeMembershipState,
  decodeMembershipUpdate,
  encodeMembershipState,
  encodeMembershipUpdate,
  encodeRing,
} from '../../lib/core/ring/membership-codec.ts';
import { memberAt } from '../../lib/core/ring/ring.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import { type Steward, stewardOf } from '../../lib/core/ring/steward.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { KnownRing } from './known-ring.ts';

interface GossipOptions {
  readonly self: ActorAddress;
  readonly known: KnownRing;
  readonly steward: Steward;
  readonly background: Pick<Background, 'gossipMs'>;
  readonly peers: Pick<FailureDetector, 'isDown'>;
  /** Returns true if all client requests from earlier views of the ring have had their response. */
  readonly isDrained: (view: MembershipView) => boolean;
  /** Returns true if the node has received all records that the planned ring assigns to it. */
  readonly hasAll: (context: Context) => boolean;
  /** Returns true if the node stores neither records nor hints. */
  readonly isEmpty: () => boolean;
  /** Called when the node must tick soon, even if it is idle. */
  readonly onActivity: (context: Context) => void;
  /** Called when the node switches to another view of the ring. */
  readonly onViewChanged: (context: Context) => void;
}

/** The minimum interval at which a node pushes membership updates. */
const BROADCAST_MS = 50;
/**
 * Progress within a stage is batched for this long per member. The rate at which the whole cluster
 * persists and pushes it is therefore constant.
 */
const BATCH_MS_PER_MEMBER = 10;
/** An idle node ticks about this often, so it must stay active for a batch that is due sooner. */
const IDLE_TICK_MS = 1000;

export class Gossip {
  /** The ring that this node uses to route its requests. */
  readonly ring: RingView;
  /** True if this node may coordinate requests. */
  isCoordinating: boolean;
  /**
   * True if this node is about to leave the ring or has left it. It stores no records and accepts
   * none.
   */
  isDeparting: boolean;
  private readonly options: GossipOptions;
  private readonly known: KnownRing;
  private readonly membership: Membership;
  private nextMs: number | null = null;
  /**
   * True if this node has membership updates to send. They go to the steward, the member that
   * broadcasts updates. The steward itself sends them to all members.
   */
  private hasUpdates = false;
  /** The earliest time at which the next membership updates are sent. */
  private nextBroadcastMs = 0;
  private milestone: string;
  /** When the batched progress of other members is due, or `null` if there is none. */
  private batchDueMs: number | null = null;
  private random: Prng | null = null;

  constructor(options: GossipOptions) {
    this.options = options;
    this.known = options.known;
    this.membership = options.known.membership;
    this.milestone = this.membership.milestone;
    this.ring = options.known.view;
    this.isDeparting = this.membership.isDeparting;
    this.isCoordinating = this.membership.isCoordinating;
  }

  /**
   * True once all members use a ring without this node, so it can be stopped. Until then, they may
   * need its confirmation to complete the ring change.
   */
  get hasDeparted(): boolean {
    const isMember = this.ring.isMember(this.options.self);
    return !isMember && this.isDeparting && this.membership.isSettled;
  }

  /** True if this node knows of no ring change in progress. */
  get isSettled(): boolean {
    return this.membership.isSettled;
  }

  /** True if the node needs no frequent ticks, because only a message can advance the membership. */
  canIdle(nowMs: number): boolean {
    if (this.isSettled) return true;
    const isDueSoon = this.batchDueMs !== null && this.batchDueMs - nowMs < IDLE_TICK_MS;
    return this.membership.isAwaitingOthers && !this.hasUpdates && !isDueSoon;
  }

  get record(): MembershipRecord {
    return this.membership.record;
  }

  /** The members that the next stage of the ring change is waiting for. */
  get awaited(): readonly ActorAddress[] {
    return this.membership.awaited;
  }

  /**
   * Advances the ring change and gossips when that is due. The node calls this at startup and
   * periodically.
   */
  tick(context: Context): void {
    if (this.batchDueMs !== null && context.nowMs >= this.batchDueMs) this.markChanged();
    this.advance(context);
    const { gossipMs } = this.options.background;
    this.random ??= context.random.split('gossip');
    this.departIfEmpty(context, this.random);
    // Jitter keeps nodes that start together from gossiping at the same time.
    this.nextMs ??= context.nowMs + this.random.float() * gossipMs;
    if (context.nowMs >= this.nextMs) {
      // The interval counts from the due time. An idle node ticks only once a second, so counting from
      // now would lose a round whenever the next tick comes slightly early.
      this.nextMs = Math.max(this.nextMs + gossipMs, context.nowMs);
      this.compare(context, this.random);
    }
    this.broadcastUpdates(context);
  }

  /** Requests the final departure of a leaving node once it stores nothing. */
  private departIfEmpty(context: Context, random: Prng): void {
    const { self, isEmpty } = this.options;
    const { settled, planned } = this.ring.current;
    const own = memberAt(settled.members, self);
    if (own === undefined || own.weight > 0 || planned !== null || !isEmpty()) return;
    context.probe.sometimes('gossip: a leaving node asks to depart', true);
    this.add(context, 1 + random.uint32(), { type: 'depart', address: self });
    this.advance(context);
  }

  private compare(context: Context, random: Prng): void {
    const { addresses } = this.ring;
    const isMember = this.ring.isMember(context.self);
    const otherCount = addresses.length - (isMember ? 1 : 0);
    if (otherCount === 0) return;
    const index = random.int(otherCount);
    const skipsSelf = isMember && addresses[index]! >= context.self;
    context.send(addresses[skipsSelf ? index + 1 : index]!, this.digest());
  }

  private digest(): GossipDigest {
    return gossipDigest({ epoch: this.ring.current.settled.epoch, sum: this.membership.sum });
  }

  // ------------------------------------------------------------------ spreading membership updates

  /**
   * The member that this node currently considers the steward, which broadcasts ring changes, or
   * `null` if there is none.
   */
  get steward(): ActorAddress | null {
    const { self, steward, peers } = this.options;
    const isUp = (member: ActorAddress) => member === self || !peers.isDown(member);
    return stewardOf(this.ring.members, steward, isUp);
  }

  private broadcastUpdates(context: Context): void {
    if (!this.hasUpdates || !this.known.isSaved || context.nowMs < this.nextBroadcastMs) return;
    this.hasUpdates = false;
    this.nextBroadcastMs = context.nowMs + BROADCAST_MS;
    const { steward } = this;
    if (steward === null) return;
    const targets = steward === context.self ? this.ring.addresses : [steward];
    const others = targets.filter((target) => target !== context.self);
    for (const [epoch, peers] of Map.groupBy(others, (peer) => this.membership.epochOf(peer))) {
      const message = this.stateMessage(epoch, false);
      for (const peer of peers) context.send(peer, message);
    }
  }

  private stateMessage(peerEpoch: number, wantsAnswer: boolean): GossipState {
    return gossipState({
      state: encodeMembershipUpdate(this.membership.updateFor(peerEpoch)),
      wantsAnswer,
    });
  }

  onGossipDigest(context: Context, source: ActorAddress, message: GossipDigest): void {
    const own = this.digest();
    const isSame = message.epoch === own.epoch && message.sum === own.sum;
    if (!isSame && this.known.isSaved) context.send(source, this.stateMessage(message.epoch, true));
  }

  onGossipState(context: Context, source: ActorAddress, message: GossipState): void {
    const update = decodeMembershipUpdate(message.state);
    const isChanged = this.membership.mergeUpdate(update);
    if (isChanged) this.onMerged(context);
    context.probe.sometimes('gossip: a peer has a newer membership', isChanged);
    const needsAnswer = message.wantsAnswer && !this.membership.isSumOf(update);
    this.advance(context);
    if (this.hasUpdates || !this.canIdle(context.nowMs)) this.options.onActivity(context);
    if (needsAnswer && this.known.isSaved) {
      context.send(source, this.stateMessage(update.epoch, false));
    }
    this.broadcastUpdates(context);
  }

  private onMerged({ nowMs }: Context): void {
    if (this.membership.milestone !== this.milestone) this.markChanged();
    else this.batchDueMs ??= nowMs + BATCH_MS_PER_MEMBER * this.ring.members.length;
  }

  /** Marks the membership state as changed, so that it is persisted and then sent to others. */
  private markChanged(): void {
    this.milestone = this.membership.milestone;
    this.batchDueMs = null;
    this.hasUpdates = true;
    this.isDeparting = this.membership.isDeparting;
    this.known.isSaved = false;
  }

  /** Sends the current ring to a client that uses an older one. */
  updateClient(context: Context, client: ActorAddress): void {
    context.probe.sometimes('gossip: a client has an old ring', true);
    context.send(client, ringUpdate({ ring: encodeRing(this.ring.ring) }));
  }

  /** Sends this node's membership state to a member that uses an older ring. */
  updateMember(context: Context, member: ActorAddress): void {
    if (this.known.isSaved) context.send(member, this.stateMessage(0, false));
  }

  // ---------------------------------------------------------- accepting and advancing ring changes

  onChangeRing(context: Context, client: ActorAddress, message: ChangeRing): void {
    const { requestId, changes, heard } = message;
    const isChanged = heard !== null && this.membership.merge(decodeMembershipState(heard));
    if (isChanged) this.markChanged();
    context.probe.sometimes('gossip: a client has a newer membership', isChanged);
    const { state } = this.membership;
    const hasRoom = state.changes.length + changes.length <= CHANGE_COUNT_MAX;
    if (hasRoom) for (const { id, request } of changes) this.add(context, id, request);
    this.advance(context);
    const status = hasRoom && this.known.isSaved ? 'taken' : 'overloaded';
    const known = encodeMembershipState(this.membership.state);
    context.send(client, changeRingReply({ requestId, status, state: known }));
    this.broadcastUpdates(context);
  }

  /**
   * Adds a membership change. Its timestamp is later than that of every known change, even if the
   * clock has gone back.
   */
  add(context: Context, id: number, request: ChangeRing['changes'][number]['request']): void {
    const { changes, history } = this.membership.state;
    const lastMs = Math.max(0, ...[...changes, ...history].map(({ issuedMs }) => issuedMs));
    const issuedMs = Math.max(context.wallMs, lastMs + 1);
    this.membership.add({ id, issuer: context.self, issuedMs, request });
    this.markChanged();
  }

  /**
   * Advances the ring change through as many stages as the other members allow, and persists the
   * state before it is sent.
   */
  private advance(context: Context): void {
    const { membership, ring, options } = this;
    const local: LocalState = {
      isDrained: options.isDrained,
      hasAll: () => membership.view === ring.current && options.hasAll(context),
    };
    for (;;) {
      if (membership.advance(local)) this.markChanged();
      this.isDeparting = membership.isDeparting;
      if (membership.view === ring.current) break;
      this.markChanged();
      ring.update(membership.view);
      this.isCoordinating = membership.isCoordinating;
      options.onViewChanged(context);
    }
    this.known.save();
  }
}
