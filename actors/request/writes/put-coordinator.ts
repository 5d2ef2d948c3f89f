/**
 * Coordinates quorum writes (Dynamo §4.5, §4.6, §5). If all nodes respond, a write takes these
 * steps:
 *
 *     onClientPut ── stores the record locally, queues it for the other replica nodes
 *          │ the turn ends, and the batches are sent
 *     onReplicaPutReply ── W replicas are stored ──> responds to the client
 *          │
 *         end ── every replica node has the record
 *
 * If a replica node is down, rejects the write or is unresponsive for too long, a fallback node
 * stores a hint for it (sloppy quorum, see `put-targets.ts`). A write thus continues until W nodes
 * have it, and then until every replica node or a fallback for it has the record.
 *
 * Under a steady stream of writes, one replica node that W does not need defers its fsync for a few
 * milliseconds (see `deferred-fsync.ts`).
 *
 * Invariants:
 * 1. Every write gets exactly one response, by its deadline.
 * 2. A write is acknowledged only with W distinct replicas, of which DW are durable and PW are on
 *    replica nodes. The coordinator's own replica counts, and is always durable. During a ring
 *    change, the write waits for W replica nodes of each ring. A sloppy write does so only while
 *    all of them respond.
 * 3. A rejection is reported as definite only if nothing was stored or sent.
 * 4. If neither a replica node nor a fallback for it has the record in the end, a repair is
 *    scheduled.
 * 5. After its response, a write continues only briefly, and does not count against the limit for
 *    new requests.
 * 6. In a cluster on several disks, a write also waits for a second disk (see `second-disk.ts`).
 * 7. A write with a local quorum goes to all replica nodes, but only those in its zone count.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { EMPTY_VECTOR } from '../../../lib/core/clock/version-vector.ts';
import { deferredReplicaOf } from '../../../lib/core/protocol/deferred-fsync.ts';
import {
  type AckMode,
  type ClientPut,
  clientPutReply,
  type PutStatus,
  type ReplicaPutReply,
  type ReplicaWriteStatus,
  replicaPut,
  requestStalled,
  statusOfWrite,
  type WithdrawRequest,
} from '../../../lib/core/protocol/messages.ts';
import { abandon, markSent, receivedCount } from '../../../lib/core/protocol/quorum.ts';
import { rejectionOfPut } from '../../../lib/core/protocol/rejections.ts';
import { transferMs } from '../../../lib/core/protocol/transfer-time.ts';
import type { RingDisks } from '../../../lib/core/ring/disks.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { RequestList } from '../../../lib/core/runtime/request-list.ts';
import type { CoordinateResult } from '../../replica/replica.ts';
import { countUp, nodeAt, slotOf } from '../node-selection.ts';
import { RequestBatches } from '../request-batches.ts';
import { isStalled, rejectionReason, resendDelayMs, surveyIfShort } from '../request-policy.ts';
import type { RequestServices } from '../request-services.ts';
import { lacksJointQuorum, writeQuorumOf } from '../ring-quorums.ts';
import { addFallbackFor, type CoordinatedPut } from './coordinated-put.ts';
import { adoptForwardedWrite } from './forwarded-write.ts';
import { FullNodes } from './full-nodes.ts';
import { HeldResponses } from './held-responses.ts';
import {
  addAcknowledgement,
  createPutCore,
  isEveryReplicaSafe,
  isSafe,
  type PutCore,
  type PutQuorum,
  putStatus,
} from './put-core.ts';
import { PutTargets, type ReplicaBatches } from './put-targets.ts';
import { secondDiskOf } from './second-disk.ts';

/**
 * A write also goes to a fallback node if a replica node is slow to reply. The wait is this
 * multiple of the usual response time, clamped to the two limits below.
 */
const HANDOFF_FACTOR = 4;
const HANDOFF_MS_MIN = 20;
const HANDOFF_MS_MAX = 1000;
/** After this long without writes, no fsync is deferred, because no further write may share it. */
const IDLE_GAP_MS = 20;
/** The additional time that a replica node gets to acknowledge a write with a deferred fsync. */
const DEFERRED_WRITE_MS = 15;
/** How long a write waits for outstanding replicas after responding to the client. */
const LATE_PUT_MS = 3000;
/**
 * The delay before a write is resent to a replica node that rejected it. This applies only while
 * the write needs that node's disk as its second disk.
 */
const REJECTED_RETRY_MS = 250;
/** The initial value of {@link CoordinatedPut.resent}. */
const NOT_RESENT: readonly ActorAddress[] = Object.freeze([]);

/** The result of storing a write on its coordinator. */
type StoredWrite = Extract<CoordinateResult, { readonly status: 'stored' }>;

export class PutCoordinator {
  private readonly shared: RequestServices;
  /** Batches the replicated writes to other nodes. */
  readonly batches: ReplicaBatches;
  private readonly targets: PutTargets;
  private readonly unanswered = new RequestList<CoordinatedPut>();
  /** The writes that have responded and still wait for replicas, oldest response first. */
  private readonly answered = new RequestList<CoordinatedPut>();
  private readonly fullNodes = new FullNodes();
  private readonly held: HeldResponses;
  /** When the previous write began. */
  private lastMs = Number.NEGATIVE_INFINITY;

  constructor(shared: RequestServices) {
    this.shared = shared;
    this.batches = new RequestBatches(shared, (requestId, respond, copies, { progress }) =>
      replicaPut({ requestId, progress, answer: respond, copies }),
    );
    this.held = new HeldResponses(shared.store);
    this.targets = new PutTargets(shared, this.batches);
  }

  get isIdle(): boolean {
    return this.unanswered.count === 0 && this.answered.count === 0;
  }

  isDrained(view: MembershipView): boolean {
    return this.unanswered.all().every((request) => request.view === view);
  }

  // ------------------------------------------------------------------------- the steps of a write

  onClientPut(context: Context, client: ActorAddress, message: ClientPut): void {
    const { ring, replica, ownLoad, counters } = this.shared;
    counters.putCount++;
    const local = ring.localOwners(message.partition, message.replicationFactor, message.zone);
    const owners = local?.owners ?? ring.owners(message.partition, message.replicationFactor);
    const voters = local?.voters ?? owners;
    const quorum = writeQuorumOf(ring, message, voters, local?.replicationFactor);
    const ownSlot = owners.indexOf(context.self);
    const isOwner = ownSlot >= 0;

    // 1. Reject a write that cannot succeed before anything is stored or sent.
    const rejection = this.rejectionOf(context, message, voters, quorum, isOwner);
    if (rejection !== null) {
      context.send(client, rejectionOfPut(message, rejection, ownLoad.report(context.nowMs)));
      return;
    }

    // 2. Store the write locally, which assigns its dot. A coordinator that is not a replica node
    //    stores it as a hint for the first replica node that is down.
    const absent = isOwner ? -1 : this.firstDown(owners);
    const hintFor = isOwner ? null : owners[absent]!;
    const own =
      message.made === null
        ? replica.coordinate(context, message, hintFor)
        : adoptForwardedWrite(context, replica, message, message.made, hintFor);
    if (own.status !== 'stored') {
      context.send(client, rejectionOfPut(message, own.status, ownLoad.report(context.nowMs)));
      return;
    }
    const core = createPutCore(owners.length, quorum, voters.length);
    const request = this.createRequest(context, client, message, owners, core, own);
    context.probe.sometimes('coordinator: a fallback coordinates a write', !isOwner);
    // The local replica counts before its commit, because the outbox holds the response until the
    // fsync.
    const slot = isOwner ? ownSlot : addFallbackFor(request, context.self, absent);
    addAcknowledgement(core, slot, true);

    // 3. Queue the record for the other replica nodes. It is sent at the end of the turn.
    this.replicate(context, request, own, message);
    const { succeeded, outstanding, failed, states } = core.tally;
    assert(succeeded === 1, 'a new write counts only the replica of its coordinator');
    assert(
      succeeded + outstanding + failed === states.length,
      'a write contacts every replica node that is not down',
    );

    // 4. The local replica may already satisfy the quorum. Otherwise, the client gets its response
    //    once enough nodes have replied.
    this.unanswered.add(request);
    assert(
      ownLoad.waitingCount < this.shared.coordinatorCountMax,
      'the number of waiting requests stays within its limit',
    );
    ownLoad.waitingCount++;
    this.advance(context, request);
  }

  /**
   * Sends the record to all other replica nodes, or to a fallback node for each one that is down.
   */
  private replicate(
    context: Context,
    request: CoordinatedPut,
    own: StoredWrite,
    { isStrict, writeQuorum, durableQuorum }: ClientPut,
  ): void {
    const { partition, key, owners, core } = request;
    const { record, epoch } = own;
    // Up to W - DW nodes may acknowledge the write before their fsync. Any W acknowledgments then
    // include DW durable ones. With DW=1, all other nodes may acknowledge early, because the
    // coordinator's own replica is durable.
    const earlyCount = Math.max(0, Math.min(writeQuorum, core.quorum.size) - durableQuorum);
    let earlyLeft = earlyCount > 0 && durableQuorum === 1 ? owners.length : earlyCount;
    const deferred = earlyCount === 0 ? this.deferredOwnerOf(context, request) : null;
    context.probe.sometimes('coordinator: a replica defers its fsync', deferred !== null);
    if (deferred !== null) request.handOffMs += DEFERRED_WRITE_MS;
    const { peers, ring } = this.shared;
    for (let owner = 0; owner < owners.length; owner++) {
      const node = owners[owner]!;
      if (node === context.self) continue;
      const isOnOtherDisk = ring.disks !== null && this.isOnOtherDisk(node);
      if (isOnOtherDisk ? peers.isConfirmedDown(node, context.nowMs) : peers.isDown(node)) {
        abandon(core.tally, owner);
        const isTaken = this.targets.handOff(context, request, owner, own);
        context.probe.sometimes('coordinator: a fallback replaces a node that is down', isTaken);
        continue;
      }
      markSent(core.tally, owner);
      let respond: AckMode = !isOnOtherDisk && earlyLeft-- > 0 ? 'early' : 'synced';
      if (node === deferred) respond = 'late';
      const copy = { partition, key, epoch, hintFor: null, record };
      this.batches.add(context, node, request, owner, respond, copy, record.length);
    }
    if (!isStrict && owners.length < core.quorum.leastNeeded) {
      this.targets.replaceRemovedMembers(context, request, own);
    }
    this.targets.replaceUnreachable(context, request);
  }

  /** Returns the replica node that may defer its fsync. Nearby healthy nodes must form a quorum. */
  private deferredOwnerOf(
    { self, nowMs }: Context,
    { owners, core }: CoordinatedPut,
  ): ActorAddress | null {
    const gapMs = nowMs - this.lastMs;
    this.lastMs = nowMs;
    if (gapMs >= IDLE_GAP_MS) return null;
    const { needsOtherThread, peers, zones, ring } = this.shared;
    const isSlow = (node: ActorAddress): boolean =>
      owners.indexOf(node) >= core.tally.voterCount ||
      needsOtherThread(node) ||
      zones.roundTripTo(node) > 0 ||
      peers.healthOf(node) !== 'up' ||
      peers.isDelayed(node, owners, nowMs);
    return deferredReplicaOf(owners, core.quorum.needed, ring.disks, isSlow, self);
  }

  /** True if the cluster uses several disks and the node is on a different disk than this node. */
  private isOnOtherDisk(node: ActorAddress): boolean {
    const { ring, self } = this.shared;
    return ring.disks?.areApart(self, node) === true;
  }

  /**
   * Handles a node's reply to a batch of replicated writes, each of which it has stored or
   * rejected.
   */
  onReplicaPutReply(context: Context, source: ActorAddress, reply: ReplicaPutReply): void {
    const isLate = reply.answer === 'late';
    const message = this.batches.matchReply(context, source, reply, 0, isLate);
    context.probe.sometimes('coordinator: a reply to a write is duplicated', message === null);
    context.probe.sometimes(
      'coordinator: a replica counts before its fsync',
      reply.answer === 'early',
    );
    if (message === null) return;
    const roundTripMs = this.shared.zones.roundTripTo(source);
    if (!isLate)
      this.shared.peers.of(source).writes.add(context.nowMs - message.sentMs - roundTripMs);
    const { waiters } = message;
    const { disks } = this.shared.ring;
    for (let index = 0; index < waiters.length; index++) {
      const { request, slot } = waiters[index]!;
      if (request.state === 'ended') continue;
      assert(nodeAt(request, slot) === source, 'an acknowledgment counts only for its sender');
      const { status, epoch } = statusOfWrite(reply, index);
      // `stale` means that a GC round began after the record was read. The coordinator then sends
      // the node the current record.
      if (status === 'stale' && this.targets.resendInNewEpoch(context, request, slot, epoch))
        continue;
      if (disks !== null && this.retriesRejection(context, disks, request, slot, status)) continue;
      // Each node counts only once, even if the record was resent to it.
      if (!addAcknowledgement(request.core, slot, status === 'stored')) continue;
      if (status !== 'stored') {
        request.sawFullDisk ||= status === 'disk-full';
        const isTaken = this.targets.replace(context, request, slot);
        context.probe.sometimes(
          'coordinator: a fallback replaces a node that rejects a write',
          isTaken,
        );
      }
      this.advance(context, request);
    }
  }

  /**
   * Decides whether to resend a write after a replica node on another disk rejected it. While the
   * write still needs a second disk, the rejection is treated like a lost reply. Giving up would
   * leave the write on one disk. The host would not know that, because it does not learn of
   * transient rejections.
   * @returns `true` if the record will be resent to the node
   */
  private retriesRejection(
    context: Context,
    disks: RingDisks,
    request: CoordinatedPut,
    slot: number,
    status: ReplicaWriteStatus,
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

  /**
   * True if a write that has its quorum must still wait for a second disk. If necessary, this sends
   * the record to a fallback node there.
   */
  private awaitsSecondDisk(context: Context, request: CoordinatedPut): boolean {
    const { ring, peers } = this.shared;
    if (ring.disks === null) return false;
    const second = secondDiskOf(context, ring.disks, peers, request);
    if (second !== 'none') return second === 'awaited';
    return this.targets.handOffToOtherDisk(context, request, ring.disks);
  }

  /**
   * Responds to the client once the acknowledgments decide the write. Ends the write once every
   * replica node, or a fallback for it, has the record, or no reply is outstanding.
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
      context.probe.sometimes('coordinator: the oldest acknowledged write is evicted', true);
      this.end(context, this.answered.first!);
    }
  }

  private respond(context: Context, request: CoordinatedPut, status: PutStatus): void {
    const { ownLoad, admission, peers } = this.shared;
    const { client, clientRequestId: requestId, owners, core, after, dot } = request;
    const { needed } = core.tally;
    assert(request.state === 'unanswered', 'a write gets only one response');
    assert(ownLoad.waitingCount > 0, 'an unanswered write counts as waiting');
    this.unanswered.remove(request);
    this.answered.add(request);
    request.state = 'answered';
    request.deadlineMs = context.nowMs + LATE_PUT_MS;
    ownLoad.waitingCount--;
    context.probe.sometimes(
      'coordinator: a write misses its quorum although enough members are up',
      status === 'quorum-unmet' && countUp(peers, owners) >= needed,
    );
    const isStored = status === 'stored';
    if (isStored) {
      const { tally, quorum } = core;
      assert(tally.succeeded >= quorum.leastNeeded, 'an acknowledged write has W replicas');
      assert(
        tally.primariesSucceeded >= quorum.leastPrimaries,
        'an acknowledged write is on PW replica nodes',
      );
    } else {
      assert(
        status === 'quorum-unmet' || status === 'timeout',
        'a write that was stored never fails definitely',
      );
    }
    context.send(
      client,
      clientPutReply({
        requestId,
        status: status === 'quorum-unmet' && request.sawFullDisk ? 'replicas-full' : status,
        needed,
        received: receivedCount(core.tally),
        context: isStored ? after : EMPTY_VECTOR,
        dot: isStored && after.length === 0 ? dot : null,
        load: ownLoad.report(context.nowMs),
      }),
      // Later commits belong to other writes, so the response does not wait for their fsync.
      request.ownCommit,
    );
    if (isStored) this.held.add(request);
    admission.onForeground(context.nowMs - request.startedMs, context.nowMs);
  }

  /**
   * Ends a write, and schedules a repair if some replica node has neither the record nor a hint
   * waiting for it.
   */
  private end(context: Context, request: CoordinatedPut): void {
    if (request.state === 'ended') return;
    assert(request.state === 'answered', 'a write ends only after its response');
    request.state = 'ended';
    this.answered.remove(request);
    if (!isEveryReplicaSafe(request.core)) this.targets.scheduleRepair(context, request);
  }

  // ---------------------------------------------------------------- starting or rejecting a write

  /**
   * Returns the reason to reject a write before anything is stored or sent, or `null` if it can
   * start.
   */
  private rejectionOf(
    context: Context,
    message: ClientPut,
    owners: readonly ActorAddress[],
    quorum: PutQuorum,
    isOwner: boolean,
  ): PutStatus | null {
    const { ring, counters } = this.shared;
    if (!isOwner && message.ringEpoch !== 0 && message.ringEpoch < ring.ring.epoch) {
      context.probe.sometimes('coordinator: a write reaches a former replica node', true);
      return 'moved';
    }
    const { leastNeeded, leastPrimaries } = quorum;
    const reason =
      message.isStrict && (!isOwner || lacksJointQuorum(quorum, owners, this.shared.peers))
        ? 'unavailable'
        : rejectionReason(context, this.shared, message, owners, leastNeeded, leastPrimaries);
    if (reason !== null) counters.refusedCount++;
    return reason;
  }

  private firstDown(owners: readonly ActorAddress[]): number {
    const { peers } = this.shared;
    return Math.max(
      0,
      owners.findIndex((node) => peers.isDown(node) || peers.unreachable.has(node)),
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
    const { ring, ids, progress, store } = this.shared;
    const { nowMs } = context;
    const sizeMs = transferMs(own.record.length, message.timeoutMs);
    const resendMs = Math.max(resendDelayMs(message), sizeMs);
    // The wait for a late reply starts after the round trip to another zone. Its minimum grows with
    // that round trip, because a hint in this zone would otherwise beat a reply with a little jitter.
    const { roundTripMs } = this.shared.zones;
    const leastMs = Math.max(HANDOFF_MS_MIN, sizeMs);
    const usualMs = this.shared.peers.usualResponseMs(owners, 'writes');
    const silenceMs = Math.max(leastMs, roundTripMs, usualMs * HANDOFF_FACTOR);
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
      view: ring.current,
      fallbacks: [],
      core,
      after: own.after,
      dot: own.dot,
      progress: progress.next,
      startedMs: nowMs,
      deadlineMs: nowMs + message.timeoutMs,
      state: 'unanswered',
      ownCommit: store.commitNumber + Number(store.hasUncommitted),
      handOffMs: nowMs + roundTripMs + handOffMs,
      handOffDelayMs: handOffMs,
      hasUnresponsive: false,
      isStalled: false,
      sawFullDisk: false,
      resendMs: nowMs + (message.zone === null ? roundTripMs : 0) + resendMs,
      resendDelayMs: resendMs,
      resent: NOT_RESENT,
      previous: null,
      next: null,
    };
  }

  // ------------------------------------------------------------------------ failures and timeouts

  /** Lets the writes that wait for a stopped peer continue without it. */
  onPeerDown(context: Context, peer: ActorAddress): void {
    for (const request of [...this.answered.all(), ...this.unanswered.all()]) {
      if (request.state === 'ended') continue;
      const slot = slotOf(request, peer);
      if (slot < 0 || !abandon(request.core.tally, slot)) continue;
      context.probe.sometimes('coordinator: a write continues without a stopped member', true);
      this.targets.replace(context, request, slot);
      this.advance(context, request);
    }
  }

  /**
   * Times out the writes whose deadline has passed, and resends or hands off unacknowledged
   * replicas.
   */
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
        context.probe.sometimes('coordinator: a write times out', isOverdue);
        const hasQuorum = putStatus(request.core, true) === 'stored';
        const isStored = hasQuorum && !this.awaitsSecondDisk(context, request);
        this.respond(context, request, isStored ? 'stored' : 'timeout');
        this.advance(context, request);
        continue;
      }
      // The nodes on the second disk may be confirmed down by now, which ends the wait for them.
      if (this.shared.ring.disks !== null) this.advance(context, request);
      if (request.state !== 'unanswered') continue;
      this.targets.replaceUnreachable(context, request);
      this.handOffUnacknowledged(context, request);
      // Sending the record to fallback nodes may have completed the write.
      if (request.state !== 'unanswered') continue;
      if (!request.isStrict) surveyIfShort(this.shared, context, request, request.core.tally);
      this.reportIfStalled(context, request);
      if (context.nowMs < request.resendMs) continue;
      // Exponential backoff avoids piling more work on a node that is slow but still reachable.
      request.resendDelayMs *= 2;
      request.resendMs = context.nowMs + request.resendDelayMs;
      this.targets.resend(context, request);
    }
    this.batches.forgetEnded();
  }

  /**
   * Sends the record to a fallback node for each replica node whose acknowledgment is overdue. If
   * the fallbacks do not reply either, the next ones are tried after a backoff.
   */
  private handOffUnacknowledged(context: Context, request: CoordinatedPut): void {
    if (request.isStrict) return;
    const isEarly = context.probe.buggify('coordinator: hand off at once');
    if (context.nowMs < request.handOffMs && !isEarly) return;
    request.hasUnresponsive = true;
    request.handOffDelayMs *= 2;
    request.handOffMs = context.nowMs + request.handOffDelayMs;
    for (let owner = 0; owner < request.owners.length; owner++) {
      if (isSafe(request.core, owner) || this.expectsLateReply(context, request, owner)) continue;
      const isTaken = this.targets.handOff(context, request, owner);
      context.probe.sometimes('coordinator: a fallback replaces an unresponsive node', isTaken);
    }
    if (request.state === 'unanswered') this.advance(context, request);
  }

  /**
   * True if a write that has responded should keep waiting for a slow replica node. A hint
   * would only add to that node's writes, and would disable direct reads until its handoff.
   */
  private expectsLateReply({ nowMs }: Context, request: CoordinatedPut, owner: number): boolean {
    const waitMsMax = HANDOFF_MS_MAX + this.shared.zones.roundTripMs;
    if (request.state !== 'answered' || nowMs - request.startedMs >= waitMsMax) return false;
    const { peers } = this.shared;
    const node = request.owners[owner]!;
    if (peers.delayOf(node, nowMs) > 0) return true;
    return nowMs - request.startedMs < HANDOFF_FACTOR * peers.of(node).writes.meanMs;
  }

  /** Returns a write to its client if its response is waiting for this node's disk. */
  onWithdrawRequest(context: Context, client: ActorAddress, { requestId }: WithdrawRequest): void {
    const request = this.held.find(client, requestId);
    context.probe.sometimes(
      'coordinator: a withdrawn write awaits its fsync',
      request !== undefined,
    );
    if (request !== undefined) this.returnToClient(context, request);
  }

  /**
   * Returns a write to its client if too few nodes respond, because another coordinator may be able
   * to reach them. The write keeps its dot, so it takes effect once no matter how many coordinators
   * replicate it.
   */
  private reportIfStalled(context: Context, request: CoordinatedPut): void {
    const { core } = request;
    if (request.isStalled || !isStalled(this.shared, context, request, core.tally)) return;
    request.isStalled = true;
    this.returnToClient(context, request);
  }

  private returnToClient(context: Context, request: CoordinatedPut): void {
    const { client, clientRequestId: requestId, dot, after } = request;
    const sent = this.targets.currentRecord(context, request);
    context.probe.sometimes('coordinator: a write fails over', sent !== null);
    if (sent === null) return;
    const { record, epoch } = sent;
    context.send(
      client,
      requestStalled({ requestId, made: { record, epoch, dot, context: after } }),
    );
  }
}
