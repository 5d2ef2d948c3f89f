/**
 * Writes at their coordinator (Dynamo §4.5, §4.6, §5). If all nodes answer, a write goes this way:
 *
 *     onClientPut ── own copy, copies for the other owners
 *          │ the turn ends: the copies leave
 *     onReplicaPutReply ── W copies are stored ──> the client is answered
 *          │
 *     end ── every owner has its copy
 *
 * If an owner is down, refuses, or is silent for too long, a fallback gets its copy with a hint: see
 * `put-targets.ts`. So a write goes on until W nodes have it, and then until each owner's copy is at
 * its owner or at a fallback.
 *
 * Invariants:
 * 1. Every write gets exactly one reply to its client, by its deadline.
 * 2. A write is acknowledged only with W distinct copies, DW of them durable and PW at owners. The
 *    coordinator's own copy counts, and is always one of the durable ones. While the ring changes, W
 *    owners of each ring are waited for; if fallbacks may stand in, only as long as all of them
 *    answer.
 * 3. A refusal that claims to be definite was decided before anything was stored or sent.
 * 4. If a copy is neither at its owner nor at a fallback in the end, anti-entropy has to bring it.
 * 5. An answered write goes on for a short time only, and takes no room from new requests.
 * 6. In a ring on several disks a write also waits for a second disk: see `second-disk.ts`.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { EMPTY_VECTOR } from '../../../lib/core/clock/version-vector.ts';
import {
  type ClientPut,
  type CopyAnswer,
  type CopyStatus,
  clientPutReply,
  type PutStatus,
  type ReplicaPutReply,
  replicaPut,
  requestStalled,
  statusOfCopy,
} from '../../../lib/core/protocol/messages.ts';
import { refusalOfPut } from '../../../lib/core/protocol/refusals.ts';
import type { RingDisks } from '../../../lib/core/ring/disks.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { RequestList } from '../../../lib/core/runtime/request-list.ts';
import type { CoordinateResult } from '../../replica/replica.ts';
import { abandon, markSent } from '../quorum.ts';
import { RequestBatches } from '../request-batches.ts';
import {
  countUp,
  isStalled,
  LatencyQuantile,
  type RequestServices,
  rejectionReason,
  resendDelayMs,
  slotOf,
} from '../request-services.ts';
import { addFallbackFor, type CoordinatedPut } from './coordinated-put.ts';
import { adoptForwardedWrite } from './forwarded-write.ts';
import {
  addAcknowledgement,
  createPutCore,
  isEveryReplicaSafe,
  isSafe,
  type PutCore,
  type PutQuorum,
  putQuorum,
  putStatus,
} from './put-core.ts';
import { PutTargets, type ReplicaBatches } from './put-targets.ts';
import { FullNodes, secondDiskOf } from './second-disk.ts';

/**
 * An owner may be silent for this many times the 95th percentile of recent answers, within the two
 * limits below. Then a fallback gets its copy too.
 */
const HANDOFF_FACTOR = 4;
const HANDOFF_MS_MIN = 20;
const HANDOFF_MS_MAX = 1000;
/**
 * After a pause of this length no copy is late: nothing may follow with which it could leave or be synced.
 */
const IDLE_GAP_MS = 20;
/** Late copies may take this much longer until they are acknowledged. */
const DEFERRED_WRITE_MS = 15;
/** An answered write waits this long for the copies that are still under way. */
const LATE_PUT_MS = 3000;
/** An owner that has refused the copy for a second disk is asked again after this time. */
const REJECTED_RETRY_MS = 250;
/** The value of {@link CoordinatedPut.resent} at first. */
const NOT_RESENT: readonly ActorAddress[] = Object.freeze([]);

/** The node's own copy of a write that has begun. */
type StoredWrite = Extract<CoordinateResult, { readonly status: 'stored' }>;

export class PutCoordinator {
  private readonly shared: RequestServices;
  /** Copies for other nodes. */
  readonly batches: ReplicaBatches;
  private readonly targets: PutTargets;
  private readonly unanswered = new RequestList<CoordinatedPut>();
  /** Answered writes whose copies are under way. The oldest answer comes first. */
  private readonly answered = new RequestList<CoordinatedPut>();
  private readonly latency = new LatencyQuantile(0.95, HANDOFF_MS_MIN / HANDOFF_FACTOR);
  private readonly fullNodes = new FullNodes();
  /** When the last write began. */
  private lastMs = Number.NEGATIVE_INFINITY;

  constructor(shared: RequestServices) {
    this.shared = shared;
    this.batches = new RequestBatches(shared, (requestId, respond, copies, { progress }) =>
      replicaPut({ requestId, progress, answer: respond, copies }),
    );
    this.targets = new PutTargets(shared, this.batches);
  }

  get isIdle(): boolean {
    return this.unanswered.count === 0 && this.answered.count === 0;
  }

  isDrained(view: MembershipView): boolean {
    return this.unanswered.all().every((request) => request.view === view);
  }

  // ------------------------------------------------------------------------- a write, step by step

  onClientPut(context: Context, client: ActorAddress, message: ClientPut): void {
    const { ring, replica, ownLoad, counters } = this.shared;
    counters.putCount++;
    const owners = ring.owners(message.partition, message.replicationFactor);
    const quorum = putQuorum(message, owners.length);
    const ownSlot = owners.indexOf(context.self);
    const isOwner = ownSlot >= 0;

    // 1. What cannot succeed is refused before anything is stored or sent.
    const rejection = this.rejectionOf(context, message, owners, quorum, isOwner);
    if (rejection !== null) {
      context.send(client, refusalOfPut(message, rejection, ownLoad.report(context.nowMs)));
      return;
    }

    // 2. The node writes its own copy, which gives the write its dot. A node that is no owner stands
    //    in for the first one that is down: it keeps the copy as a hint.
    const absent = isOwner ? -1 : this.firstDown(owners);
    const hintFor = isOwner ? null : owners[absent]!;
    const own =
      message.made === null
        ? replica.coordinate(context, message, hintFor)
        : adoptForwardedWrite(context, replica, message, message.made, hintFor);
    if (own.status !== 'stored') {
      context.send(client, refusalOfPut(message, own.status, ownLoad.report(context.nowMs)));
      return;
    }
    const core = createPutCore(owners.length, quorum);
    const request = this.createRequest(context, client, message, owners, core, own);
    context.probe.sometimes('coordinator: a write begins at a fallback', !isOwner);
    // The copy counts before its commit, because the answer waits in the node's outbox for the sync.
    const slot = isOwner ? ownSlot : addFallbackFor(request, context.self, absent);
    addAcknowledgement(core, slot, true);

    // 3. The other owners get copies, which leave when the turn ends.
    this.replicate(context, request, own, message);

    // 4. The node's own copy is the first that counts, and may be all that the write needs. Otherwise
    //    the client is answered once enough owners have replied.
    this.unanswered.add(request);
    ownLoad.waitingCount++;
    this.advance(context, request);
  }

  /** Sends the record to all other owners. A fallback gets the copy of one that is down. */
  private replicate(
    context: Context,
    request: CoordinatedPut,
    own: StoredWrite,
    { isStrict, writeQuorum, durableQuorum }: ClientPut,
  ): void {
    const { partition, key, owners, core } = request;
    const { record, epoch } = own;
    // This many copies may count before they are synced: one with W=3 and DW=2. Whichever W copies
    // are there first, DW of them are then synced. For DW=1 the coordinator's own copy is enough.
    const earlyCount = writeQuorum - durableQuorum;
    let earlyLeft = earlyCount > 0 && durableQuorum === 1 ? owners.length : earlyCount;
    const mayDefer = earlyCount === 0 && this.mayDefer(context, request);
    if (mayDefer) request.handOffMs += DEFERRED_WRITE_MS;
    // The owner on another disk has to be awaited anyway, so one of the others may be late instead.
    const { peers, ring } = this.shared;
    const secondDiskOwner = mayDefer && ring.disks !== null ? this.secondDiskOwnerOf(owners) : null;
    let awaitedLeft = core.quorum.needed - (secondDiskOwner === null ? 1 : 2);
    for (let owner = 0; owner < owners.length; owner++) {
      const node = owners[owner]!;
      if (node === context.self) continue;
      const isOnOtherDisk = ring.disks !== null && this.isOnOtherDisk(node);
      if (isOnOtherDisk ? peers.isConfirmedDown(node, context.nowMs) : peers.isDown(node)) {
        abandon(core.tally, owner);
        const isTaken = this.targets.handOff(context, request, owner, own);
        context.probe.sometimes('coordinator: a fallback stands in for a dead owner', isTaken);
        continue;
      }
      markSent(core.tally, owner);
      let respond: CopyAnswer = !isOnOtherDisk && earlyLeft-- > 0 ? 'early' : 'synced';
      if (mayDefer && node !== secondDiskOwner && !(this.isLocalAndUp(node) && awaitedLeft-- > 0))
        respond = 'late';
      const copy = { partition, key, epoch, hintFor: null, record };
      this.batches.add(context, node, request, owner, respond, copy, record.length);
    }
    if (!isStrict && owners.length < writeQuorum) {
      this.targets.replaceRemovedMembers(context, request, own);
    }
  }

  /**
   * True if enough owners run on this thread for the answer to the client, and writes follow each other.
   * Then the copies for the others can leave together, and be synced together. Not if nodes lose
   * everything with their thread: the copies on other threads are all that is left then.
   */
  private mayDefer(context: Context, { owners, core }: CoordinatedPut): boolean {
    const gapMs = context.nowMs - this.lastMs;
    this.lastMs = context.nowMs;
    if (gapMs >= IDLE_GAP_MS || !this.shared.isDurable) return false;
    let nearCount = 1;
    for (const node of owners) {
      if (node !== context.self && this.isLocalAndUp(node)) nearCount++;
    }
    const mayDefer = nearCount >= core.quorum.needed;
    context.probe.sometimes('coordinator: copies are late', mayDefer);
    return mayDefer;
  }

  /** True if a node of this thread should answer soon. */
  private isLocalAndUp(node: ActorAddress): boolean {
    return !this.shared.needsOtherThread(node) && this.shared.peers.healthOf(node) === 'up';
  }

  /** True if the ring is on several disks, and a node is on another one than this node. */
  private isOnOtherDisk(node: ActorAddress): boolean {
    const { ring, self } = this.shared;
    return ring.disks?.areApart(self, node) === true;
  }

  /** The owner on another disk that should answer first; `null` if all of them are down. */
  private secondDiskOwnerOf(owners: readonly ActorAddress[]): ActorAddress | null {
    let secondDiskOwner: ActorAddress | null = null;
    for (let owner = 0; owner < owners.length; owner++) {
      const node = owners[owner]!;
      if (!this.isOnOtherDisk(node) || this.shared.peers.isDown(node)) continue;
      if (this.isLocalAndUp(node)) return node;
      secondDiskOwner ??= node;
    }
    return secondDiskOwner;
  }

  /** A node has stored the copies of a message, or refuses some of them. */
  onReplicaPutReply(context: Context, source: ActorAddress, reply: ReplicaPutReply): void {
    const isLate = reply.answer === 'late';
    const message = this.batches.matchReply(context, source, reply, 0, isLate);
    context.probe.sometimes('coordinator: a reply to a write came twice', message === null);
    context.probe.sometimes(
      'coordinator: a copy counts before it is synced',
      reply.answer === 'early',
    );
    if (message === null) return;
    if (!isLate) this.latency.add(context.nowMs - message.sentMs);
    const { waiters } = message;
    const { disks } = this.shared.ring;
    for (let index = 0; index < waiters.length; index++) {
      const { request, slot } = waiters[index]!;
      if (request.state === 'ended') continue;
      const { status, epoch } = statusOfCopy(reply, index);
      // If a collection has begun since the record was read, the node gets the present record.
      if (status === 'stale' && this.targets.resendInNewEpoch(context, request, slot, epoch))
        continue;
      if (disks !== null && this.retriesRejection(context, disks, request, slot, status)) continue;
      // Each node counts once, although it may have been sent its copy again.
      if (!addAcknowledgement(request.core, slot, status === 'stored')) continue;
      if (status !== 'stored') {
        const isTaken = this.targets.replace(context, request, slot);
        context.probe.sometimes('coordinator: a fallback stands in for one that refuses', isTaken);
      }
      this.advance(context, request);
    }
  }

  /**
   * Looks at a node's answer in a ring on several disks. A refusal by an owner on another disk counts as
   * silence while the write needs that disk, because the host would not hear of a refusal that passes.
   *
   * @returns `true` if the owner will be sent its copy again
   */
  private retriesRejection(
    context: Context,
    disks: RingDisks,
    request: CoordinatedPut,
    slot: number,
    status: CopyStatus,
  ): boolean {
    const owner = request.owners[slot];
    if (owner === undefined) return false;
    const staysFull = this.fullNodes.onResponse(owner, status, context.nowMs);
    if (status === 'stored' || staysFull || !this.isOnOtherDisk(owner)) return false;
    if (request.state !== 'unanswered') return false;
    if (secondDiskOf(context, disks, this.shared.peers, request) === 'stored') return false;
    request.resendMs = Math.min(request.resendMs, context.nowMs + REJECTED_RETRY_MS);
    return true;
  }

  /** True if a write that has its quorum waits for a second disk. It asks a fallback there if it must. */
  private awaitsSecondDisk(context: Context, request: CoordinatedPut): boolean {
    const { ring, peers } = this.shared;
    if (ring.disks === null) return false;
    const second = secondDiskOf(context, ring.disks, peers, request);
    if (second !== 'none') return second === 'awaited';
    return this.targets.handOffToOtherDisk(context, request, ring.disks);
  }

  /**
   * Answers the client once the acknowledgements decide the write. Ends the write once all copies are
   * safe, or no further answer is expected.
   */
  private advance(context: Context, request: CoordinatedPut): void {
    const { core } = request;
    if (request.state === 'unanswered') {
      const status = putStatus(core, request.hasUnresponsive);
      if (status === 'pending') return;
      if (status === 'stored' && this.awaitsSecondDisk(context, request)) return;
      this.respond(context, request, status);
    }
    if (isEveryReplicaSafe(core) || core.tally.outstanding === 0) this.end(context, request);
    else if (this.answered.count > this.shared.coordinatorCountMax) {
      context.probe.sometimes('coordinator: the oldest late write gives way', true);
      this.end(context, this.answered.first!);
    }
  }

  private respond(context: Context, request: CoordinatedPut, status: PutStatus): void {
    const { ownLoad, admission, peers } = this.shared;
    const { client, clientRequestId: requestId, owners, core, after, dot } = request;
    const { needed, succeeded } = core.tally;
    this.unanswered.remove(request);
    this.answered.add(request);
    request.state = 'answered';
    request.deadlineMs = context.nowMs + LATE_PUT_MS;
    ownLoad.waitingCount--;
    context.probe.sometimes(
      'coordinator: a write is short of copies although enough members are up',
      status === 'quorum-unmet' && countUp(peers, owners) >= needed,
    );
    const isStored = status === 'stored';
    context.send(
      client,
      clientPutReply({
        requestId,
        status,
        needed,
        received: succeeded,
        context: isStored ? after : EMPTY_VECTOR,
        dot: isStored && after.length === 0 ? dot : null,
        load: ownLoad.report(context.nowMs),
      }),
    );
    admission.onForeground(context.nowMs - request.startedMs, context.nowMs);
  }

  /** Anti-entropy brings the copies that are not safe by now. */
  private end(context: Context, request: CoordinatedPut): void {
    if (request.state === 'ended') return;
    request.state = 'ended';
    this.answered.remove(request);
    if (!isEveryReplicaSafe(request.core)) this.targets.scheduleRepair(context, request);
  }

  // ------------------------------------------------------------------------------------- refusals

  /** The reason to refuse a write before anything is stored or sent; `null` if it can begin. */
  private rejectionOf(
    context: Context,
    message: ClientPut,
    owners: readonly ActorAddress[],
    { leastNeeded, leastPrimaries }: PutQuorum,
    isOwner: boolean,
  ): PutStatus | null {
    const { ring, counters } = this.shared;
    if (!isOwner && message.ringEpoch !== 0 && message.ringEpoch < ring.ring.epoch) {
      context.probe.sometimes('coordinator: a client writes to who is no owner any more', true);
      return 'moved';
    }
    const reason =
      message.isStrict && !isOwner
        ? 'unavailable'
        : rejectionReason(context, this.shared, message, owners, leastNeeded, leastPrimaries);
    if (reason !== null) counters.refusedCount++;
    return reason;
  }

  private firstDown(owners: readonly ActorAddress[]): number {
    return Math.max(
      0,
      owners.findIndex((node) => this.shared.peers.isDown(node)),
    );
  }

  private createRequest(
    context: Context,
    client: ActorAddress,
    message: ClientPut,
    owners: readonly ActorAddress[],
    core: PutCore,
    own: StoredWrite,
  ): CoordinatedPut {
    const { ring, ids, progress } = this.shared;
    const { nowMs } = context;
    const resendMs = resendDelayMs(message);
    const silenceMs = Math.max(HANDOFF_MS_MIN, this.latency.value * HANDOFF_FACTOR);
    const handOffMs = Math.min(HANDOFF_MS_MAX, silenceMs, resendMs);
    return {
      id: ids.take(),
      client,
      clientRequestId: message.requestId,
      partition: message.partition,
      key: message.key,
      replicationFactor: message.replicationFactor,
      isStrict: message.isStrict,
      owners,
      view: ring.present,
      fallbacks: [],
      core,
      after: own.after,
      dot: own.dot,
      progress: progress.next,
      startedMs: nowMs,
      deadlineMs: nowMs + message.timeoutMs,
      state: 'unanswered',
      handOffMs: nowMs + handOffMs,
      handOffDelayMs: handOffMs,
      hasUnresponsive: false,
      isStalled: false,
      resendMs: nowMs + resendMs,
      resendDelayMs: resendMs,
      resent: NOT_RESENT,
      previous: null,
      next: null,
    };
  }

  // ----------------------------------------------------------------------------------- silent nodes

  /** Writes that wait for a peer that is down go on without it. */
  onPeerDown(context: Context, peer: ActorAddress): void {
    for (const request of [...this.answered.all(), ...this.unanswered.all()]) {
      if (request.state === 'ended') continue;
      const slot = slotOf(request, peer);
      if (slot < 0 || !abandon(request.core.tally, slot)) continue;
      context.probe.sometimes('coordinator: a write goes on without a member that stopped', true);
      this.targets.replace(context, request, slot);
      this.advance(context, request);
    }
  }

  /** Ends writes whose deadline has passed, and finds other ways for copies that are late. */
  checkTimeouts(context: Context): void {
    for (const request of this.answered.all()) {
      if (request.state === 'ended') continue;
      if (context.nowMs >= request.deadlineMs) this.end(context, request);
      else this.handOffUnacknowledged(context, request);
    }
    for (const request of this.unanswered.all()) {
      if (request.state !== 'unanswered') continue;
      const isOverdue = context.nowMs >= request.deadlineMs;
      if (isOverdue || context.probe.buggify('coordinator: end a write early')) {
        this.shared.counters.timeoutCount++;
        context.probe.sometimes('coordinator: a write is overdue', isOverdue);
        const hasQuorum = putStatus(request.core, true) === 'stored';
        const isStored = hasQuorum && !this.awaitsSecondDisk(context, request);
        this.respond(context, request, isStored ? 'stored' : 'timeout');
        this.advance(context, request);
        continue;
      }
      // The nodes of the second disk may be away by now.
      if (this.shared.ring.disks !== null) this.advance(context, request);
      if (request.state !== 'unanswered') continue;
      this.handOffUnacknowledged(context, request);
      // The copies of fallbacks may have been enough.
      if (request.state !== 'unanswered') continue;
      this.reportIfStalled(context, request);
      if (context.nowMs < request.resendMs) continue;
      // A node that is slow, and not cut off, should not get ever more to do.
      request.resendDelayMs *= 2;
      request.resendMs = context.nowMs + request.resendDelayMs;
      this.targets.resend(context, request);
    }
    this.batches.forgetEnded();
  }

  /**
   * Sends copies that nobody has acknowledged for too long to fallbacks as well. If those are
   * silent too, the next ones follow.
   */
  private handOffUnacknowledged(context: Context, request: CoordinatedPut): void {
    if (request.isStrict) return;
    const isEarly = context.probe.buggify('coordinator: hand off at once');
    if (context.nowMs < request.handOffMs && !isEarly) return;
    request.hasUnresponsive = true;
    request.handOffDelayMs *= 2;
    request.handOffMs = context.nowMs + request.handOffDelayMs;
    for (let owner = 0; owner < request.owners.length; owner++) {
      if (isSafe(request.core, owner)) continue;
      const isTaken = this.targets.handOff(context, request, owner);
      context.probe.sometimes('coordinator: a fallback stands in for a silent owner', isTaken);
    }
    if (request.state === 'unanswered') this.advance(context, request);
  }

  /**
   * Gives a write to its client if too few nodes answer: another coordinator may reach them. The
   * write keeps its dot, so it takes effect once, however many nodes bring it to the others.
   */
  private reportIfStalled(context: Context, request: CoordinatedPut): void {
    const { client, clientRequestId: requestId, core, dot, after } = request;
    if (request.isStalled || !isStalled(this.shared, context, request, core.tally)) return;
    request.isStalled = true;
    const sent = this.targets.currentRecord(context, request);
    context.probe.sometimes('coordinator: a write is passed on', sent !== null);
    if (sent === null) return;
    const { record, epoch } = sent;
    context.send(
      client,
      requestStalled({ requestId, made: { record, epoch, dot, context: after } }),
    );
  }
}
