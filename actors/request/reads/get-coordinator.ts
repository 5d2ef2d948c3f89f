/**
 * Coordinates quorum reads, with one state machine per client request (Dynamo §4.5, §4.6, §5).
 *
 * 1. The coordinator reads its local replica and queries as many other replica nodes as R requires.
 *    It sends its record's digest, and they return their record only if it differs. For a sample of
 *    reads, it fetches the complete records of all replica nodes.
 * 2. If the replies are slow, it sends a hedged request to one more replica node, and then to all
 *    the rest. In place of a node that is down or fails, it queries a fallback node, which replies
 *    with its hint. If a node that replied has lost records, it queries all replica nodes.
 * 3. With R replies, it merges the records and responds to the client.
 * 4. It waits briefly for the remaining replies. Read repair then sends the merged record to the
 *    stale replicas.
 *
 * The response to a session's read must include everything that the session has seen. If the merged
 * record does not, the read queries more nodes, and eventually every member.
 *
 * Invariants:
 * 1. Every read gets exactly one response, by its deadline.
 * 2. The response merges the records of at least R distinct nodes, of which PR are replica nodes.
 * 3. Read repair starts after the response, and writes only to stale replicas.
 * 4. After its response, a read waits only briefly for late replies, and does not count against the
 *    limit for new requests.
 * 5. A session gets less than it has seen only if every member has confirmed that it stores nothing
 *    newer.
 * 6. A response never contains records that were read before the request arrived.
 * 7. Nodes that have lost records count toward the quorum only if all other replica nodes have
 *    replied or are unresponsive.
 * 8. A read does not wait for unresponsive nodes while a live replica node has not been queried.
 * 9. A key that a majority has lost to corruption never reads as absent or stale (`gapVerdict`).
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { vectorOf } from '../../../lib/core/clock/version-set.ts';
import { descends } from '../../../lib/core/clock/version-vector.ts';
import {
  type ClientGet,
  clientGetReply,
  type GetStatus,
  type ReplicaGetReply,
  type ReplicaRead,
  type ReplicaReadResult,
  replicaGet,
  requestStalled,
} from '../../../lib/core/protocol/messages.ts';
import {
  abandon,
  quorumOutcome,
  ReplyState,
  receivedCount,
} from '../../../lib/core/protocol/quorum.ts';
import { rejectionOfRequest } from '../../../lib/core/protocol/rejections.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { RequestList } from '../../../lib/core/runtime/request-list.ts';
import { mayMissSoleReplicas } from '../excluded-disk-reads.ts';
import { slotOf } from '../node-selection.ts';
import { RequestBatches } from '../request-batches.ts';
import { awaitsOwner, isStalled, rejectionReason, resendDelayMs } from '../request-policy.ts';
import type { RequestServices } from '../request-services.ts';
import { primaryQuorumOf, readQuorumOf } from '../ring-quorums.ts';
import { needsSecondDisk } from '../second-disk-reads.ts';
import { type CoordinatedGet, mayBeCollected, mergedOf, NO_FALLBACKS } from './coordinated-get.ts';
import {
  addResponse,
  agrees,
  createGetCore,
  type GetCore,
  gapVerdict,
  getStatus,
  hasOldRecord,
  isOnQuorum,
  isReliable,
  mayBeLost,
  mergedRecord,
} from './get-core.ts';
import { ReadTargets } from './read-targets.ts';

/**
 * The minimum delay before a hedged request. On one machine, a reply can take this long just
 * because its node is waiting for its turn.
 */
const HEDGE_MS_MIN = 2;
const HEDGE_MS_MAX = 1000;
/** A read is hedged after this multiple of the usual response time of its fastest replica node. */
const HEDGE_FACTOR = 1.5;
/**
 * How long a read waits for late replies after responding to the client (Dynamo §5: "a small period
 * of time").
 */
const LATE_REPLY_MS = 500;

export class GetCoordinator {
  private readonly shared: RequestServices;
  /** Batches the read requests to other nodes. */
  readonly batches: RequestBatches<ReplicaRead, CoordinatedGet>;
  /** The reads that a client still waits for, oldest first. */
  readonly unanswered = new RequestList<CoordinatedGet>();
  /** The reads that have responded and still wait for late replies, oldest response first. */
  private readonly answered = new RequestList<CoordinatedGet>();
  private readonly targets: ReadTargets;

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

  /** The shortest delay before any read is hedged, in milliseconds. */
  get hedgeMsMin(): number {
    const { hedgeAfterMs } = this.shared;
    return hedgeAfterMs >= 0 ? hedgeAfterMs : HEDGE_MS_MIN;
  }

  // -------------------------------------------------------------------------- the steps of a read

  onClientGet(context: Context, client: ActorAddress, message: ClientGet): void {
    const { shared } = this;
    const { ring, ownLoad, counters, readRepairSample } = shared;
    const { partition, replicationFactor, fanout } = message;
    const readQuorum = readQuorumOf(ring, partition, message);
    const primaryQuorum = primaryQuorumOf(message, readQuorum);
    counters.getCount++;

    // 1. Reject the read immediately if it cannot succeed.
    const local = ring.localReaders(partition, replicationFactor, message.zone);
    const owners = local?.owners ?? ring.readers(partition, replicationFactor);
    const voters = local?.voters ?? owners;
    const rejection = rejectionReason(context, shared, message, voters, readQuorum, primaryQuorum);
    if (rejection !== null) {
      counters.refusedCount++;
      const load = ownLoad.report(context.nowMs);
      context.send(client, rejectionOfRequest(message, rejection, context.self, load));
      return;
    }

    // 2. Read the local replica. A sample of reads queries all other replica nodes, for read
    //    repair.
    const isSampled = fanout !== 'copy' && context.random.chance(readRepairSample);
    const queriesAll =
      fanout === 'all' || isSampled || context.probe.buggify('coordinator: query all replicas');
    const request = this.createRequest(context, client, message, owners, voters.length, queriesAll);
    this.targets.readLocally(context, request);
    if (queriesAll) this.targets.queryAll(context, request);

    // 3. Query as many nodes as the quorum still needs. The requests are sent at the end of the
    //    turn.
    this.unanswered.add(request);
    ownLoad.waitingCount++;
    this.advance(context, request);
  }

  private createRequest(
    context: Context,
    client: ActorAddress,
    message: ClientGet,
    owners: readonly ActorAddress[],
    voterCount: number,
    queriesAll: boolean,
  ): CoordinatedGet {
    const { ring, ids, replica } = this.shared;
    const { partition } = message;
    const readQuorum = readQuorumOf(ring, partition, message);
    const primaryQuorum = primaryQuorumOf(message, readQuorum);
    return {
      id: ids.take(),
      client,
      message,
      queriesAll,
      owners,
      voterCount,
      readQuorum,
      view: ring.current,
      awaitsRing: false,
      epoch: replica.epochOf(partition),
      fallbacks: NO_FALLBACKS,
      core: createGetCore(owners.length, readQuorum, primaryQuorum, voterCount),
      startedMs: context.nowMs,
      sentMs: context.nowMs,
      roundTripMs: 0,
      deadlineMs: context.nowMs + message.timeoutMs,
      state: 'unanswered',
      fastest: null,
      resendDelayMs: resendDelayMs(message),
      hedgeCount: 0,
      isStalled: false,
      isSearching: false,
      firstRound: null,
      hasLoss: false,
      hasRepaired: false,
      previous: null,
      next: null,
    };
  }

  onReplicaGetReply(context: Context, source: ActorAddress, reply: ReplicaGetReply): void {
    const { status, first, answers } = reply;
    const isRejected = status !== 'read';
    const message = this.batches.matchReply(context, source, reply, answers.length);
    context.probe.sometimes('coordinator: a reply to a read is duplicated', message === null);
    if (message === null) return;
    const { waiters, sentMs } = message;
    const { peers, zones } = this.shared;
    peers.of(source).reads.add(context.nowMs - sentMs - zones.roundTripTo(source));
    const end = isRejected ? waiters.length : first + answers.length;
    for (let index = first; index < end; index++) {
      const { request, core, slot } = waiters[index]!;
      // The reply may belong to a read that has since ended or restarted.
      if (request.state === 'ended' || request.core !== core) continue;
      if (status === 'moved') request.awaitsRing = true;
      const answer = isRejected ? null : answers[index - first]!;
      this.onResponse(context, source, request, slot, answer);
    }
  }

  /**
   * Adds one node's response to a read.
   * @param answer The response, or `null` if the node rejected the request.
   */
  private onResponse(
    context: Context,
    source: ActorAddress,
    request: CoordinatedGet,
    slot: number,
    answer: ReplicaReadResult | null,
  ): void {
    if (!addResponse(request.core, slot, answer)) return;
    context.probe.sometimes(
      'coordinator: a reply arrives after the read quorum',
      request.state === 'answered',
    );
    if (answer !== null) {
      request.hasLoss ||= answer.isBehind;
      if (!answer.isCorrupt) request.fastest ??= source;
    }
    this.advance(context, request);
  }

  /** Lets the reads that wait for a stopped peer continue without it. */
  onPeerDown(context: Context, peer: ActorAddress): void {
    for (const request of [...this.answered.all(), ...this.unanswered.all()]) {
      if (request.state === 'ended') continue;
      const slot = slotOf(request, peer);
      if (slot < 0 || request.core.tally.states[slot] !== ReplyState.inFlight) continue;
      abandon(request.core.tally, slot);
      context.probe.sometimes('coordinator: a read continues without a stopped member', true);
      this.advance(context, request);
    }
  }

  // ------------------------------------------------------------------------- deciding the outcome

  /**
   * Advances a read after any change. It queries more nodes if the quorum needs them, responds once
   * the outcome is decided, and ends the read when no reply is outstanding.
   */
  private advance(context: Context, request: CoordinatedGet): void {
    if (request.state === 'unanswered') {
      this.targets.queryForQuorum(context, request);
      if (this.restartForGc(context, request)) return;
      const status = this.statusOf(context, request);
      if (status === 'pending') return;
      // A queried node uses a newer ring, so the read may have asked the wrong nodes. Unless it
      // found a record, the read waits for that ring. {@link onRingChanged} then restarts it.
      if (request.awaitsRing && status !== 'found') return;
      if (status === 'corrupt' && this.repairFirst(context, request)) return;
      this.finish(context, request, status);
    } else if (request.core.tally.outstanding === 0) {
      this.end(context, request);
    }
  }

  /**
   * Restarts the read if a round of tombstone garbage collection (GC) began between its replies. An
   * early reply may contain a deleted version, while the later replies no longer have its
   * tombstone. After the restart, all nodes reply in the new GC epoch unless another round begins.
   * @returns `false` if the read was not restarted
   */
  private restartForGc(context: Context, request: CoordinatedGet): boolean {
    const { message, core, firstRound, epoch } = request;
    // Only a GC epoch that is newer than the read's own causes a restart. A node that cannot store
    // an epoch keeps replying with an older one, and would restart the read forever.
    if (core.epochMax <= epoch) return false;
    if (!hasOldRecord(core) && (firstRound === null || firstRound.record === null)) return false;
    if (!this.shared.replica.observeEpoch(context, message.partition, core.epochMax)) return false;
    context.probe.sometimes('coordinator: a read restarts after a GC round', true);
    this.startOver(context, request);
    return true;
  }

  /**
   * Sends the surviving record to the corrupt replicas, and restarts the read once. Only those nodes
   * can tell whether the record is at least as new as the one that they have lost.
   * @returns `false` if the read must fail
   */
  private repairFirst(context: Context, request: CoordinatedGet): boolean {
    if (request.hasRepaired) return false;
    if (this.awaitsOwners(context, request)) return true;
    if (mergedRecord(request.core) === null) return false;
    request.hasRepaired = true;
    this.shared.readRepair.repair(context, request);
    this.startOver(context, request);
    return true;
  }

  /** Restarts the reads that used an outdated ring, with the replica nodes of the current ring. */
  onRingChanged(context: Context): void {
    const { ring } = this.shared;
    for (const request of this.unanswered.all()) {
      if (!request.awaitsRing) continue;
      context.probe.sometimes('coordinator: a read restarts after a ring change', true);
      const { partition, replicationFactor, zone } = request.message;
      const local = ring.localReaders(partition, replicationFactor, zone);
      request.owners = local?.owners ?? ring.readers(partition, replicationFactor);
      request.voterCount = (local?.voters ?? request.owners).length;
      request.view = ring.current;
      request.awaitsRing = false;
      request.readQuorum = readQuorumOf(ring, partition, request.message);
      this.startOver(context, request);
    }
  }

  private startOver(context: Context, request: CoordinatedGet): void {
    const { message, owners, voterCount, readQuorum } = request;
    // A new ring may have too few replica nodes. A strict read then fails for lack of R replies.
    const primaryQuorum = Math.min(
      primaryQuorumOf(message, readQuorum),
      message.isStrict ? owners.length : readQuorum,
    );
    request.epoch = this.shared.replica.epochOf(message.partition);
    request.firstRound = null;
    request.isSearching = false;
    request.hedgeCount = 0;
    this.restart(
      context,
      request,
      createGetCore(owners.length, readQuorum, primaryQuorum, voterCount),
    );
    this.advance(context, request);
  }

  /**
   * Discards all replies and queries the nodes again. Outstanding replies belong to the old `core`
   * and are ignored.
   */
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
    const verdict = isMet && mayBeLost(request.core) ? gapVerdict(request.core) : 'reliable';
    if (verdict === 'lost') return 'corrupt';
    if (verdict === 'unknown') {
      this.targets.queryRemainingOwners(context, request);
      return request.core.tally.outstanding > 0 ? 'pending' : 'quorum-unmet';
    }
    if (isMet && !isReliable(request.core) && this.awaitsOwners(context, request)) return 'pending';
    if (isMet && this.mayMissWrites(request)) return 'quorum-unmet';
    if (isMet && this.awaitsSecondDisk(context, request)) return 'pending';
    if (required.length === 0 || status === 'pending') return status;
    const record = mergedOf(request);
    const isSeen = isMet && descends(vectorOf(record), required);
    if (request.firstRound !== null) {
      // All replica nodes were queried twice, so no node has a newer version unless one of them
      // failed to reply.
      if (!isMet || !(isSeen || mayBeCollected(request))) return 'behind';
      return record === null ? 'missing' : 'found';
    }
    return isMet && !isSeen ? this.searchForSession(context, request, status) : status;
  }

  /**
   * True if a strict quorum read may miss writes whose only replicas are on one disk (see
   * {@link mayMissSoleReplicas}). Other reads do not guarantee to find every write.
   */
  private mayMissWrites({ message, owners, core }: CoordinatedGet): boolean {
    const { disks } = this.shared.ring;
    if (disks === null || !message.isStrict || message.fanout === 'copy') return false;
    return mayMissSoleReplicas(disks, owners, core.tally, core.behind);
  }

  /**
   * Queries all replica nodes if a strict read has its quorum on only one disk.
   * @returns `true` if the read should wait for another reply
   */
  private awaitsSecondDisk(context: Context, request: CoordinatedGet): boolean {
    const { message, core } = request;
    if (!message.isStrict || !needsSecondDisk(this.shared, context, request, core.tally))
      return false;
    this.targets.queryRemainingOwners(context, request);
    return true;
  }

  /**
   * Queries all replica nodes, because some of the nodes that replied have lost records.
   * @returns `true` if the read should wait for another reply
   */
  private awaitsOwners(context: Context, request: CoordinatedGet): boolean {
    this.targets.queryRemainingOwners(context, request);
    const { owners, startedMs, message, core } = request;
    const { tally } = core;
    const isAwaited = awaitsOwner(this.shared, context, { owners, tally, startedMs, message });
    context.probe.sometimes('coordinator: a read waits for an intact replica', isAwaited);
    return isAwaited;
  }

  // --------------------------------------------------- finding the version that a session has seen

  /** Queries the remaining nodes one by one for the version that the session has seen. */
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
    context.probe.sometimes('coordinator: a session read queries more nodes', true);
    if (core.tally.outstanding > 0) return 'pending';
    if (this.targets.queryOwner(context, request) || this.targets.queryFallback(context, request)) {
      return this.statusOf(context, request);
    }
    const fallbackCount = ring.readFallbacks(partition, replicationFactor).length;
    const hasEveryReply = core.tally.succeeded === owners.length + fallbackCount;
    context.probe.sometimes('coordinator: a read is behind its session', !hasEveryReply);
    if (!hasEveryReply) return 'behind';
    if (fallbackCount === 0) return mayBeCollected(request) ? status : 'behind';
    return this.queryOwnersAgain(context, request);
  }

  /**
   * Queries all replica nodes a second time, because no member had the version that the session has
   * seen. There are two possible causes:
   * - The key was deleted and garbage-collected.
   * - The read raced with hinted handoff. A fallback node delivered its hint after the replica node
   *   had replied, but before its own reply.
   */
  private queryOwnersAgain(context: Context, request: CoordinatedGet): 'pending' {
    context.probe.sometimes('coordinator: a read queries the replica nodes again', true);
    const { length: count } = request.owners;
    request.firstRound = { record: mergedRecord(request.core) };
    this.restart(context, request, createGetCore(count, count, count));
    // If this node is the only replica node, the repeated read needs no reply and can finish now.
    this.advance(context, request);
    return 'pending';
  }

  // ------------------------------------------------------------------------- responding to clients

  /** Responds to the client. The read then waits for any outstanding replies, for read repair. */
  private finish(context: Context, request: CoordinatedGet, status: GetStatus): void {
    const { ownLoad, admission, pending } = this.shared;
    const { client, message, core, startedMs } = request;
    const record = status === 'found' ? mergedOf(request) : null;
    this.unanswered.remove(request);
    ownLoad.waitingCount--;
    const reply = clientGetReply({
      requestId: message.requestId,
      status,
      needed: core.tally.needed,
      received: receivedCount(core.tally),
      fastest: request.fastest ?? context.self,
      isWhole: isReliable(core),
      isAgreed:
        isOnQuorum(core, record, request.owners.length) &&
        this.isOnTwoDisks(context, request, record),
      load: ownLoad.report(context.nowMs),
      record,
    });
    context.send(client, reply, pending.awaitedCommit(message.partition, message.key));
    admission.onForeground(context.nowMs - startedMs, context.nowMs);
    const awaitsReplies =
      core.tally.outstanding > 0 && !context.probe.buggify('coordinator: await no late replies');
    if (awaitsReplies) this.awaitLateReplies(context, request);
    else this.end(context, request);
  }

  /**
   * Checks that a strict read found its record on two disks. A record on only one disk must not be
   * reported as stored on a quorum: if that disk failed, later reads would return an older value.
   * One disk is enough if all replica nodes on other disks are confirmed down.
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

  /**
   * Keeps a read open for late replies. If too many reads are already waiting, the oldest one is
   * ended.
   */
  private awaitLateReplies(context: Context, request: CoordinatedGet): void {
    if (this.answered.count >= this.shared.coordinatorCountMax) {
      context.probe.sometimes('coordinator: the oldest completed read is evicted', true);
      this.end(context, this.answered.first!);
    }
    request.deadlineMs = context.nowMs + LATE_REPLY_MS + this.shared.zones.roundTripMs;
    request.state = 'answered';
    this.answered.add(request);
  }

  private end(context: Context, request: CoordinatedGet): void {
    if (request.state === 'answered') this.answered.remove(request);
    request.state = 'ended';
    this.shared.readRepair.repair(context, request);
  }

  // ------------------------------------------------------------------------- hedging and timeouts

  /**
   * Hedges each read that has waited too long. One more node covers the usual case of one slow
   * replica. If that is not enough, several may have failed, so the second hedge queries all.
   */
  hedge(context: Context): void {
    if (context.probe.buggify('coordinator: hedge later')) return;
    const isEarly = context.probe.buggify('coordinator: hedge at once');
    const isAdaptive = !isEarly && this.shared.hedgeAfterMs < 0;
    const leastMs = isEarly ? 0 : this.hedgeMsMin;
    let following = this.unanswered.first;
    while (following !== null && following.startedMs <= context.nowMs - leastMs) {
      const request = following;
      // The next link is saved first, because the read may finish and leave the list below.
      following = request.next;
      const { isSearching, hedgeCount } = request;
      if (hedgeCount >= 2 && !isSearching) continue;
      const usualMs = isAdaptive ? this.shared.peers.usualResponseMs(request.owners, 'reads') : 0;
      const beforeMs =
        context.nowMs - Math.max(leastMs, Math.min(HEDGE_MS_MAX, HEDGE_FACTOR * usualMs));
      if (request.startedMs > beforeMs) continue;
      if ((isSearching || hedgeCount > 0) && request.sentMs > beforeMs) continue;
      if (request.roundTripMs > 0 && request.sentMs + request.roundTripMs > beforeMs) continue;
      request.hedgeCount++;
      const isQueried =
        isSearching || hedgeCount === 0
          ? this.targets.queryOneMore(context, request)
          : this.targets.queryRemainingOwners(context, request);
      context.probe.sometimes('coordinator: a read is hedged', isQueried);
      if (!isQueried) continue;
      this.shared.counters.hedgeCount++;
      this.advance(context, request);
    }
  }

  /**
   * Handles a read for which too few nodes respond. It tries the remaining replica nodes and then a
   * fallback node. Otherwise it notifies the client, because another coordinator may be able to
   * reach the nodes.
   */
  private reportIfStalled(context: Context, request: CoordinatedGet): void {
    const { client, message, isSearching, core } = request;
    const missingCount = isSearching ? 1 : 0;
    if (!isStalled(this.shared, context, request, core.tally, missingCount)) return;
    if (this.targets.queryRemainingOwners(context, request)) return;
    // A client with a location may have no other coordinator, so a stalled read keeps trying.
    if (request.isStalled) return this.targets.replaceDownFallback(context, request);
    if (this.targets.queryForUnresponsive(context, request)) return;
    request.isStalled = true;
    context.probe.sometimes('coordinator: a read fails over', true);
    context.send(client, requestStalled({ requestId: message.requestId, made: null }));
  }

  /** Times out the reads whose deadline has passed, and resends the requests that have no reply. */
  checkTimeouts(context: Context): void {
    const { answered } = this;
    while (answered.first !== null && context.nowMs >= answered.first.deadlineMs) {
      this.end(context, answered.first);
    }
    for (const request of this.unanswered.all()) {
      // A read that has its quorum or has found corruption may be waiting for a replica node that
      // has since become unresponsive, so its outcome is evaluated again.
      const { tally, corruptCount } = request.core;
      if (quorumOutcome(tally) === 'met' || corruptCount > 0) this.advance(context, request);
      if (request.state !== 'unanswered') continue;
      if (context.nowMs < request.deadlineMs) {
        if (context.nowMs - request.sentMs >= request.resendDelayMs + request.roundTripMs) {
          request.resendDelayMs *= 2;
          this.targets.resend(context, request);
        }
        this.reportIfStalled(context, request);
        continue;
      }
      this.shared.counters.timeoutCount++;
      context.probe.sometimes('coordinator: a read times out', true);
      this.finish(context, request, request.isSearching ? 'behind' : 'timeout');
    }
    this.batches.forgetEnded();
  }
}
