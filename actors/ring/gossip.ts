/**
 * Gossip: how members learn of each other and of the ring (Dynamo §4.8.1, §4.8.2). Once in every
 * {@link Background.gossipMs} a node compares what it knows with one random member. That member may
 * be down, so that islands of the ring find each other again. News also goes to the steward at
 * once, and from there to all members. That is faster, and nothing depends on it.
 *
 * A node stores what it knows before it tells others: see {@link KnownRing}.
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
  type MembershipState,
  type MembershipView,
} from '../../lib/core/ring/membership.ts';
import {
  decodeMembershipState,
  encodeMembershipState,
  encodeRing,
} from '../../lib/core/ring/membership-codec.ts';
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
  /** No client waits for a request that began under an earlier view. */
  readonly isDrained: (view: MembershipView) => boolean;
  /** The node holds all that the planned ring gives it. */
  readonly hasAll: (context: Context) => boolean;
  /** The node holds no records, neither its own nor hints. */
  readonly isEmpty: () => boolean;
  /** Called when the node begins to act by another view of the ring. */
  readonly onViewChanged: (context: Context) => void;
}

/**
 * Milliseconds in which news is gathered before it is sent. Without that the steward would send to
 * all members each time that one of them reports.
 */
const BROADCAST_MS = 50;

export class Gossip {
  /** Where this node's requests go. */
  readonly ring: RingView;
  /** This node may carry out requests. */
  isCoordinating: boolean;
  /** This node is about to depart, or has departed. It holds no records and takes none. */
  isDeparting: boolean;
  private readonly options: GossipOptions;
  private readonly known: KnownRing;
  private readonly membership: Membership;
  private nextMs: number | null = null;
  /**
   * This node has news that the steward does not know; or it is the steward, and has not told the
   * others.
   */
  private hasUpdates = false;
  /** News is gathered until this time. */
  private nextBroadcastMs = 0;
  private random: Prng | null = null;

  constructor(options: GossipOptions) {
    this.options = options;
    this.known = options.known;
    this.membership = options.known.membership;
    this.ring = options.known.view;
    this.isDeparting = this.membership.isDeparting;
    this.isCoordinating = this.membership.isCoordinating;
  }

  /**
   * All members act by a ring without this node, so it can be stopped. Before that they may wait
   * for it.
   */
  get hasDeparted(): boolean {
    const isMember = this.ring.isMember(this.options.self);
    return !isMember && this.isDeparting && this.membership.isSettled;
  }

  /** No change of the ring is under way, as far as this node knows. */
  get isSettled(): boolean {
    return this.membership.isSettled;
  }

  get record(): MembershipRecord {
    return this.membership.record;
  }

  /** Members that the next step waits for. */
  get awaited(): readonly ActorAddress[] {
    return this.membership.awaited;
  }

  /** Call this every now and then, and at the start. */
  tick(context: Context): void {
    this.advance(context);
    const { gossipMs } = this.options.background;
    this.random ??= context.random.split('gossip');
    this.departIfEmpty(context, this.random);
    // Nodes that start together do not all speak at once.
    this.nextMs ??= context.nowMs + this.random.float() * gossipMs;
    if (context.nowMs >= this.nextMs) {
      this.nextMs = context.nowMs + gossipMs;
      this.compare(context, this.random);
    }
    this.broadcastUpdates(context);
  }

  /** A node that is leaving asks to depart when it holds nothing any more. */
  private departIfEmpty(context: Context, random: Prng): void {
    const { self, isEmpty } = this.options;
    const { settled, planned } = this.ring.present;
    const own = settled.members.find(({ address }) => address === self);
    if (own === undefined || own.weight > 0 || planned !== null || !isEmpty()) return;
    context.probe.sometimes('gossip: a node that has left departs', true);
    this.add(context, 1 + random.uint32(), { type: 'depart', address: self });
    this.advance(context);
  }

  private compare(context: Context, random: Prng): void {
    const { others } = this;
    if (others.length > 0) context.send(random.pick(others), this.digest());
  }

  private get others(): ActorAddress[] {
    const { self } = this.options;
    return this.ring.members.map(({ address }) => address).filter((address) => address !== self);
  }

  private digest(): GossipDigest {
    return gossipDigest({ epoch: this.ring.present.settled.epoch, sum: this.membership.sum });
  }

  // ---------------------------------------------------------------------------------------------- news

  /** The steward, as this node sees it; `null` if there is none. */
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
    const targets = steward === context.self ? this.others : [steward];
    const message = this.stateMessage(false);
    for (const target of targets) context.send(target, message);
  }

  private stateMessage(wantsAnswer: boolean): GossipState {
    return gossipState({ state: encodeMembershipState(this.membership.state), wantsAnswer });
  }

  onGossipDigest(context: Context, source: ActorAddress, message: GossipDigest): void {
    const own = this.digest();
    const isSame = message.epoch === own.epoch && message.sum === own.sum;
    if (!isSame && this.known.isSaved) context.send(source, this.stateMessage(true));
  }

  onGossipState(context: Context, source: ActorAddress, message: GossipState): void {
    const state = decodeMembershipState(message.state);
    const isChanged = this.merge(state);
    context.probe.sometimes('gossip: a member knew more', isChanged);
    const needsAnswer = message.wantsAnswer && !this.membership.isSumOf(state);
    this.advance(context);
    if (needsAnswer && this.known.isSaved) {
      context.send(source, this.stateMessage(false));
    }
    this.broadcastUpdates(context);
  }

  private merge(state: MembershipState): boolean {
    const isChanged = this.membership.merge(state);
    if (isChanged) this.markChanged();
    return isChanged;
  }

  /** The state of the ring has changed: it must be stored before others are told. */
  private markChanged(): void {
    this.hasUpdates = true;
    this.isDeparting = this.membership.isDeparting;
    this.known.isSaved = false;
  }

  /** Sends the present ring to a client that goes by an older one. */
  updateClient(context: Context, client: ActorAddress): void {
    context.probe.sometimes('gossip: a client has an old ring', true);
    context.send(client, ringUpdate({ ring: encodeRing(this.ring.ring) }));
  }

  /** Tells a node that goes by an older ring what this one knows. */
  updateMember(context: Context, member: ActorAddress): void {
    if (this.known.isSaved) context.send(member, this.stateMessage(false));
  }

  // ------------------------------------------------------------------------------------------- changes

  onChangeRing(context: Context, client: ActorAddress, message: ChangeRing): void {
    const { requestId, changes, heard } = message;
    const isChanged = heard !== null && this.merge(decodeMembershipState(heard));
    context.probe.sometimes('gossip: a client knew more than a member', isChanged);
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
   * Takes in a change. Its time is later than that of every change that this node knows, even if
   * the clock went back.
   */
  add(context: Context, id: number, request: ChangeRing['changes'][number]['request']): void {
    const { changes, history } = this.membership.state;
    const lastMs = Math.max(0, ...[...changes, ...history].map(({ issuedMs }) => issuedMs));
    const issuedMs = Math.max(context.wallMs, lastMs + 1);
    this.membership.add({ id, issuer: context.self, issuedMs, request });
    this.markChanged();
  }

  /**
   * Goes through as many stages as the other members allow, and stores what this node is about to
   * tell.
   */
  private advance(context: Context): void {
    const { membership, ring, options } = this;
    const local: LocalState = {
      isDrained: options.isDrained,
      hasAll: () => membership.view === ring.present && options.hasAll(context),
    };
    for (;;) {
      if (membership.advance(local)) this.markChanged();
      this.isDeparting = membership.isDeparting;
      if (membership.view === ring.present) break;
      ring.update(membership.view);
      this.isCoordinating = membership.isCoordinating;
      options.onViewChanged(context);
    }
    this.known.save();
  }
}
