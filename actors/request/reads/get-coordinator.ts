/**
 * Coordinates reads: one state machine per client request (Dynamo §4.5, §4.6, §5).
 *
 * 1. The coordinator reads its own copy and asks as many other owners as R needs. For a sample of
 *    reads it asks all of them.
 * 2. If the replies are slow it asks one more owner (hedging). For an owner that is down or fails
 *    it asks a fallback, which answers with the hints that it holds. If a node that replied has lost
 *    records it asks all owners.
 * 3. With R replies it merges the records and answers the client.
 * 4. It waits a little longer for the other replies. Then read repair sends the merged record to
 *    the nodes that lack some of it.
 *
 * The answer to a session's read must include everything that the session has seen. If the merged
 * record does not, the read asks further nodes, in the end every member.
 *
 * Invariants:
 * 1. Every read gets exactly one reply, by its deadline.
 * 2. The answer merges the records of at least R distinct nodes, PR of them owners.
 * 3. Read repair starts after the answer, and sends a node only what it lacks.
 * 4. An answered read waits only a short time for late replies, and takes no room from new
 *    requests.
 * 5. A session gets less than it has seen only if every member has said that it holds no more.
 * 6. No read is answered with records that were read before it began.
 * 7. Nodes that have lost records count for the quorum only if all other owners have answered or
 *    fallen silent.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { vectorOf } from '../../../lib/core/clock/version-set.ts';
import { descends } from '../../../lib/core/clock/version-vector.ts';
import {
  type ClientGet,
  clientGetReply,
  type GetStatus,
  type RecordAnswer,
  type RecordQuestion,
  type ReplicaGetReply,
  replicaGet,
  requestStalled,
} from '../../../lib/core/protocol/messages.ts';
import { refusalOfRequest } from '../../../lib/core/protocol/refusals.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { RequestList } from '../../../lib/core/runtime/request-list.ts';
import { mayMissSoleReplicas } from '../excluded-disk-reads.ts';
import { abandon, quorumOutcome, ReplyState } from '../quorum.ts';
import { RequestBatches } from '../request-batches.ts';
import {
  awaitsOwner,
  isStalled,
  LatencyQuantile,
  type RequestServices,
  rejectionReason,
  resendDelayMs,
  slotOf,
} from '../request-services.ts';
import { CoalescedReads } from './coalesced-reads.ts';
import { type CoordinatedGet, mayBeCollected, mergedOf, NO_FALLBACKS } from './coordinated-get.ts';
import {
  addResponse,
  agrees,
  createGetCore,
  type GetCore,
  getStatus,
  hasOldRecord,
  isOnQuorum,
  isReliable,
  mergedRecord,
} from './get-core.ts';
import { ReadTargets } from './read-targets.ts';

/**
 * Hedging never starts earlier than this. On one machine a reply may take this long merely because
 * its node's turn has not come.
 */
const HEDGE_MS_MIN = 2;
const HEDGE_MS_MAX = 1000;
/** How long an answered read waits for late replies (Dynamo §5: "a small period of time"). */
const LATE_REPLY_MS = 500;

export class GetCoordinator {
  private readonly shared: RequestServices;
  /** Questions to other nodes. */
  readonly batches: RequestBatches<RecordQuestion, CoordinatedGet>;
  /** The read that began first comes first. */
  readonly unanswered = new RequestList<CoordinatedGet>();
  /** Answered reads that wait for late replies. The oldest answer comes first. */
  private readonly answered = new RequestList<CoordinatedGet>();
  private readonly latency = new LatencyQuantile(0.95, 5);
  private readonly targets: ReadTargets;
  private readonly joined = new CoalescedReads();

  constructor(shared: RequestServices) {
    this.shared = shared;
    this.batches = new RequestBatches(shared, (requestId, ringEpoch, questions) =>
      replicaGet({ requestId, ringEpoch, questions }),
    );
    this.targets = new ReadTargets(shared, this.batches);
  }

  get isIdle(): boolean {
    return this.unanswered.count === 0 && this.answered.count === 0;
  }

  isDrained(view: MembershipView): boolean {
    return this.unanswered.all().every((request) => request.view === view);
  }

  /** After how many milliseconds one more node is asked. */
  get hedgeAfterMs(): number {
    if (this.shared.hedgeAfterMs >= 0) return this.shared.hedgeAfterMs;
    return Math.min(HEDGE_MS_MAX, Math.max(HEDGE_MS_MIN, this.latency.value));
  }

  // -------------------------------------------------------------------------- a read, step by step

  onClientGet(context: Context, client: ActorAddress, message: ClientGet): void {
    const { shared } = this;
    const { ring, ownLoad, counters, readRepairSample } = shared;
    const { partition, replicationFactor, readQuorum, primaryQuorum, fanout } = message;
    counters.getCount++;

    // 1. What cannot succeed is refused at once.
    const owners = ring.readers(partition, replicationFactor);
    const rejection = rejectionReason(context, shared, message, owners, readQuorum, primaryQuorum);
    if (rejection !== null) {
      counters.refusedCount++;
      const load = ownLoad.report(context.nowMs);
      context.send(client, refusalOfRequest(message, rejection, context.self, load));
      return;
    }

    // 2. The client may get the answer to an equal read of this turn.
    if (this.joined.join(context, client, message, ring.present)) {
      counters.joinedCount++;
      ownLoad.waitingCount++;
      return;
    }

    // 3. The node reads its own copy. A sample of reads asks all other owners, for read repair.
    const request = this.createRequest(context, client, message, owners);
    this.targets.readLocally(context, request);
    const isSampled = fanout !== 'copy' && context.random.chance(readRepairSample);
    const asksAll = fanout === 'all' || isSampled || context.probe.buggify('coordinator: ask all');
    if (asksAll) this.targets.queryAll(context, request);

    // 4. Other reads ask as many nodes as the quorum lacks. The questions leave when the turn ends.
    this.unanswered.add(request);
    ownLoad.waitingCount++;
    if (message.required.length === 0) this.joined.open(request);
    this.advance(context, request);
  }

  private createRequest(
    context: Context,
    client: ActorAddress,
    message: ClientGet,
    owners: readonly ActorAddress[],
  ): CoordinatedGet {
    const { ring, ids, replica } = this.shared;
    const { partition, readQuorum, primaryQuorum } = message;
    return {
      id: ids.take(),
      client,
      message,
      turn: context.turn,
      joined: null,
      owners,
      view: ring.present,
      awaitsRing: false,
      epoch: replica.epochOf(partition),
      fallbacks: NO_FALLBACKS,
      core: createGetCore(owners.length, readQuorum, primaryQuorum),
      startedMs: context.nowMs,
      sentMs: context.nowMs,
      deadlineMs: context.nowMs + message.timeoutMs,
      state: 'unanswered',
      fastest: null,
      resendDelayMs: resendDelayMs(message),
      isHedged: false,
      isStalled: false,
      isSearching: false,
      firstRound: null,
      hasLoss: false,
      previous: null,
      next: null,
    };
  }

  onReplicaGetReply(context: Context, source: ActorAddress, reply: ReplicaGetReply): void {
    const { status, first, answers } = reply;
    const isRefused = status !== 'read';
    const message = this.batches.matchReply(context, source, reply, answers.length);
    context.probe.sometimes('coordinator: a reply to a read came twice', message === null);
    if (message === null) return;
    const { waiters } = message;
    const end = isRefused ? waiters.length : first + answers.length;
    for (let index = first; index < end; index++) {
      const { request, core, slot } = waiters[index]!;
      // The answer may be for a read that has ended or started again.
      if (request.state === 'ended' || request.core !== core) continue;
      if (status === 'moved') request.awaitsRing = true;
      const answer = isRefused ? null : answers[index - first]!;
      this.onResponse(context, source, request, slot, answer);
    }
  }

  /** @param answer `null` if the node refuses to answer. */
  private onResponse(
    context: Context,
    source: ActorAddress,
    request: CoordinatedGet,
    slot: number,
    answer: RecordAnswer | null,
  ): void {
    if (!addResponse(request.core, slot, answer)) return;
    context.probe.sometimes('coordinator: a reply came late', request.state === 'answered');
    if (answer !== null) {
      request.hasLoss ||= answer.isBehind;
      if (!answer.isCorrupt) request.fastest ??= source;
    }
    this.latency.add(context.nowMs - request.startedMs);
    this.advance(context, request);
  }

  /** The reads that wait for this peer go on without it. */
  onPeerDown(context: Context, peer: ActorAddress): void {
    for (const request of [...this.answered.all(), ...this.unanswered.all()]) {
      if (request.state === 'ended') continue;
      const slot = slotOf(request, peer);
      if (slot < 0 || request.core.tally.states[slot] !== ReplyState.inFlight) continue;
      abandon(request.core.tally, slot);
      context.probe.sometimes('coordinator: a read goes on without a member that stopped', true);
      this.advance(context, request);
    }
  }

  // --------------------------------------------------------------------------------------------- ends

  /**
   * Moves a read on after any change: asks more nodes if the quorum cannot be reached otherwise,
   * answers when the outcome is decided, and ends an answered read when no reply is outstanding.
   */
  private advance(context: Context, request: CoordinatedGet): void {
    if (request.state === 'unanswered') {
      this.targets.queryForQuorum(context, request);
      if (this.restartForGc(context, request)) return;
      const status = this.statusOf(context, request);
      if (status === 'pending') return;
      // This node will soon hear of the later ring, and then ask its owners: see
      // {@link onRingChanged}.
      if (request.awaitsRing && status !== 'found') return;
      this.finish(context, request, status);
    } else if (request.core.tally.outstanding === 0) {
      this.end(context, request);
    }
  }

  /**
   * Starts the read again if a collection began between its replies. One of the records may then
   * have a version that was deleted and collected, and no other reply shows that it was replaced.
   * From then on all nodes answer in the new epoch, unless there is yet another collection.
   *
   * @returns `false` if that is not necessary
   */
  private restartForGc(context: Context, request: CoordinatedGet): boolean {
    const { message, core, firstRound, epoch } = request;
    // A node that cannot note an epoch answers in an earlier one, however often it is asked.
    if (core.epochMax <= epoch) return false;
    if (!hasOldRecord(core) && (firstRound === null || firstRound.record === null)) return false;
    if (!this.shared.replica.observeEpoch(context, message.partition, core.epochMax)) return false;
    context.probe.sometimes('coordinator: a read begins anew for a collection', true);
    this.startOver(context, request);
    return true;
  }

  /** Reads that were asked by an outdated ring start again, with the owners of the present one. */
  onRingChanged(context: Context): void {
    const { ring } = this.shared;
    for (const request of this.unanswered.all()) {
      if (!request.awaitsRing) continue;
      context.probe.sometimes('coordinator: a read begins anew for another ring', true);
      const { partition, replicationFactor } = request.message;
      request.owners = ring.readers(partition, replicationFactor);
      request.view = ring.present;
      request.awaitsRing = false;
      this.startOver(context, request);
    }
  }

  private startOver(context: Context, request: CoordinatedGet): void {
    const { message, owners } = request;
    const { readQuorum, primaryQuorum } = message;
    request.epoch = this.shared.replica.epochOf(message.partition);
    request.firstRound = null;
    request.isSearching = false;
    request.isHedged = false;
    this.restart(context, request, createGetCore(owners.length, readQuorum, primaryQuorum));
    this.advance(context, request);
  }

  /** Forgets all replies. Those that are still to come belong to the old core and are ignored. */
  private restart(context: Context, request: CoordinatedGet, core: GetCore): void {
    request.core = core;
    request.fallbacks = NO_FALLBACKS;
    this.targets.readLocally(context, request);
    this.targets.queryForQuorum(context, request);
  }

  private statusOf(context: Context, request: CoordinatedGet): GetStatus | 'pending' {
    const { required } = request.message;
    const status = getStatus(request.core);
    const isMet = status === 'found' || status === 'missing';
    if (isMet && !isReliable(request.core) && this.awaitsOwners(context, request)) return 'pending';
    if (isMet && this.mayMissWrites(request)) return 'quorum-unmet';
    if (required.length === 0 || status === 'pending') return status;
    const record = mergedOf(request);
    const isSeen = isMet && descends(vectorOf(record), required);
    if (request.firstRound !== null) {
      // Both rounds have asked all owners, so nobody has more, unless a node could not answer.
      if (!isMet || !(isSeen || mayBeCollected(request))) return 'behind';
      return record === null ? 'missing' : 'found';
    }
    return isMet && !isSeen ? this.searchForSession(context, request, status) : status;
  }

  /** See {@link mayMissSoleReplicas}. Only strict reads of a quorum promise to find every write. */
  private mayMissWrites({ message, owners, core }: CoordinatedGet): boolean {
    const { disks } = this.shared.ring;
    if (disks === null || !message.isStrict || message.fanout === 'copy') return false;
    return mayMissSoleReplicas(disks, owners, core.tally, core.behind);
  }

  /** Asks all owners, because nodes that answered have lost records. @returns `false` if none is left */
  private awaitsOwners(context: Context, request: CoordinatedGet): boolean {
    while (this.targets.queryOwner(context, request));
    const { owners, startedMs, message, core } = request;
    const { tally } = core;
    const isAwaited = awaitsOwner(this.shared, context, { owners, tally, startedMs, message });
    context.probe.sometimes('coordinator: a read waits for an owner that lost nothing', isAwaited);
    return isAwaited;
  }

  // -------------------------------------------------------------------------------------------- sessions

  /** Asks the remaining nodes one by one for what the session has seen. */
  private searchForSession(
    context: Context,
    request: CoordinatedGet,
    status: GetStatus,
  ): GetStatus | 'pending' {
    const { counters, ring } = this.shared;
    const { message, owners, core } = request;
    const { partition, replicationFactor } = message;
    if (!request.isSearching) {
      request.isSearching = true;
      counters.sessionSearchCount++;
    }
    context.probe.sometimes('coordinator: a read asks on for its session', true);
    if (core.tally.outstanding > 0) return 'pending';
    if (this.targets.queryOwner(context, request) || this.targets.queryFallback(context, request)) {
      return this.statusOf(context, request);
    }
    const fallbackCount = ring.readFallbacks(partition, replicationFactor).length;
    const isEveryoneHeard = core.tally.succeeded === owners.length + fallbackCount;
    context.probe.sometimes('coordinator: a read is behind its session', !isEveryoneHeard);
    if (!isEveryoneHeard) return 'behind';
    if (fallbackCount === 0) return mayBeCollected(request) ? status : 'behind';
    return this.queryOwnersAgain(context, request);
  }

  /**
   * No member holds what the session has seen. Either the key was deleted and collected since, or
   * the read missed a hint on its way: an owner answered, then a fallback handed its hint over to
   * that owner, then the fallback answered. So all owners are asked once more.
   */
  private queryOwnersAgain(context: Context, request: CoordinatedGet): 'pending' {
    context.probe.sometimes('coordinator: a read asks the owners once more', true);
    const { length: count } = request.owners;
    request.firstRound = { record: mergedRecord(request.core) };
    this.restart(context, request, createGetCore(count, count, count));
    // This node may be the only owner, and then has answered already.
    this.advance(context, request);
    return 'pending';
  }

  // --------------------------------------------------------------------------------------------- answers

  /** Answers the client. If replies are outstanding the read waits for them, for read repair. */
  private finish(context: Context, request: CoordinatedGet, status: GetStatus): void {
    const { ownLoad, admission } = this.shared;
    const { client, message, joined, core, startedMs } = request;
    const record = status === 'found' ? mergedOf(request) : null;
    this.unanswered.remove(request);
    this.joined.close(request);
    ownLoad.waitingCount -= 1 + (joined === null ? 0 : joined.length);
    const reply = clientGetReply({
      requestId: message.requestId,
      status,
      needed: core.tally.needed,
      received: core.tally.succeeded,
      fastest: request.fastest ?? context.self,
      isWhole: isReliable(core),
      isAgreed: isOnQuorum(core, record) && this.isOnTwoDisks(context, request, record),
      load: ownLoad.report(context.nowMs),
      record,
    });
    context.send(client, reply);
    if (joined !== null) {
      for (const other of joined) {
        context.send(other.client, clientGetReply({ ...reply, requestId: other.requestId }));
      }
    }
    admission.onForeground(context.nowMs - startedMs, context.nowMs);
    const awaitsReplies =
      core.tally.outstanding > 0 && !context.probe.buggify('coordinator: await no late replies');
    if (awaitsReplies) this.awaitLateReplies(context, request);
    else this.end(context, request);
  }

  /**
   * False if a strict read has found its record on one disk only, although an owner on another is not
   * away. The cluster may go on without that disk, and later reads would then find less.
   */
  private isOnTwoDisks(
    { nowMs }: Context,
    { message, owners, core }: CoordinatedGet,
    record: Uint8Array | null,
  ): boolean {
    const { ring, peers } = this.shared;
    if (ring.disks === null || !message.isStrict) return true;
    let holder: ActorAddress | null = null;
    for (let slot = 0; slot < owners.length; slot++) {
      if (!agrees(core, slot, record)) continue;
      holder ??= owners[slot]!;
      if (ring.disks.areApart(holder, owners[slot]!)) return true;
    }
    return owners.every(
      (owner) => !ring.disks!.areApart(holder!, owner) || peers.isConfirmedDown(owner, nowMs),
    );
  }

  /** If too many reads wait already, the oldest one is ended. */
  private awaitLateReplies(context: Context, request: CoordinatedGet): void {
    if (this.answered.count >= this.shared.coordinatorCountMax) {
      context.probe.sometimes('coordinator: the oldest late read gives way', true);
      this.end(context, this.answered.first!);
    }
    request.deadlineMs = context.nowMs + LATE_REPLY_MS;
    request.state = 'answered';
    this.answered.add(request);
  }

  private end(context: Context, request: CoordinatedGet): void {
    if (request.state === 'answered') this.answered.remove(request);
    request.state = 'ended';
    this.shared.readRepair.repair(context, request);
  }

  // ------------------------------------------------------------------------------------------- the clock

  /** Asks one more node for reads that have waited too long. */
  hedge(context: Context): void {
    if (context.probe.buggify('coordinator: hedge later')) return;
    const isEarly = context.probe.buggify('coordinator: hedge at once');
    const beforeMs = context.nowMs - (isEarly ? 0 : this.hedgeAfterMs);
    let following = this.unanswered.first;
    while (following !== null && following.startedMs <= beforeMs) {
      const request = following;
      // This is read first, because the read may be answered here.
      following = request.next;
      if (request.isSearching ? request.sentMs > beforeMs : request.isHedged) continue;
      request.isHedged = true;
      const isAsked = this.targets.queryOneMore(context, request);
      context.probe.sometimes('coordinator: a read is hedged', isAsked);
      if (!isAsked) continue;
      this.shared.counters.hedgeCount++;
      this.advance(context, request);
    }
  }

  /**
   * Asks a fallback for an owner that does not answer. If too few nodes do, tells the clients of the
   * read: another coordinator may reach them.
   */
  private reportIfStalled(context: Context, request: CoordinatedGet): void {
    const { client, message, joined, isSearching, core } = request;
    const missingCount = isSearching ? 1 : 0;
    if (request.isStalled) return;
    if (!isStalled(this.shared, context, request, core.tally, missingCount)) return;
    if (this.targets.queryForUnresponsive(context, request)) return;
    request.isStalled = true;
    context.probe.sometimes('coordinator: a read is passed on', true);
    const { requestId } = message;
    for (const waiting of [{ client, requestId }, ...(joined ?? [])]) {
      context.send(waiting.client, requestStalled({ requestId: waiting.requestId, made: null }));
    }
  }

  /** Ends the reads whose deadline has passed. */
  checkTimeouts(context: Context): void {
    const { answered } = this;
    while (answered.first !== null && context.nowMs >= answered.first.deadlineMs) {
      this.end(context, answered.first);
    }
    for (const request of this.unanswered.all()) {
      // It may wait for an owner that has fallen silent.
      if (quorumOutcome(request.core.tally) === 'met') this.advance(context, request);
      if (request.state !== 'unanswered') continue;
      if (context.nowMs < request.deadlineMs) {
        if (context.nowMs - request.sentMs >= request.resendDelayMs) {
          request.resendDelayMs *= 2;
          this.targets.resend(context, request);
        }
        this.reportIfStalled(context, request);
        continue;
      }
      this.shared.counters.timeoutCount++;
      context.probe.sometimes('coordinator: a read is overdue', true);
      this.finish(context, request, request.isSearching ? 'behind' : 'timeout');
    }
    this.batches.forgetEnded();
  }
}
