/**
 * Coordinates gets (Dynamo §4.5, §4.6, §5) with the state machine of `read-coordinator.ts`.
 *
 * 1. The coordinator reads its local replica and queries as many other replica nodes as R requires.
 *    It sends its record's digest, and they return their record only if it differs. For a sample of
 *    reads, it fetches the complete records of all replica nodes.
 * 2. In place of a node that is down or fails, it queries a fallback node, which replies with its hint.
 * 3. With R replies, it merges the records and responds to the client.
 * 4. It waits briefly for the remaining replies. Read repair then sends the merged record to the
 *    stale replicas.
 *
 * The response to a session's read must include everything that the session has seen. If the merged
 * record does not, the read queries more nodes, and eventually every member.
 *
 * Invariants:
 * 1. The response merges the records of at least R distinct nodes, of which PR are replica nodes.
 * 2. Read repair starts after the response, and writes only to stale replicas.
 * 3. After its response, a read waits only briefly for late replies, and does not count against the
 *    limit for new requests.
 * 4. A session gets less than it has seen only if every member has confirmed that it stores nothing
 *    newer.
 * 5. A key that a majority has lost to corruption never reads as absent or stale (`gapVerdict`).
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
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
} from '../../../lib/core/protocol/messages.ts';
import { createTally, receivedCount, type Tally } from '../../../lib/core/protocol/quorum.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { RequestList } from '../../../lib/core/runtime/request-list.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { nodeAt } from '../node-selection.ts';
import { readResultOf } from '../replica-server.ts';
import { RequestBatches } from '../request-batches.ts';
import { resendDelayMs } from '../request-policy.ts';
import { CoordinatedGet, mayBeCollected, mergedOf } from './coordinated-get.ts';
import { isReliable, NO_NODES } from './coordinated-read.ts';
import {
  addResponse,
  agrees,
  createGetCore,
  gapVerdict,
  getStatus,
  hasOldRecord,
  isOnQuorum,
  mayBeLost,
  mergedRecord,
} from './get-core.ts';
import { ReadCoordinator } from './read-coordinator.ts';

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
/** Smaller records are always fetched in full, because a digest would save almost nothing. */
const DIGEST_READ_BYTES_MIN = 64;

export class GetCoordinator extends ReadCoordinator<CoordinatedGet> {
  /** Batches the requests to other nodes until the end of the turn. */
  readonly batches = new RequestBatches<ReplicaRead, CoordinatedGet>(
    this.shared,
    (requestId, ringEpoch, questions) => replicaGet({ requestId, ringEpoch, questions }),
  );
  /** The reads that have responded and still wait for late replies, oldest response first. */
  private readonly answered = new RequestList<CoordinatedGet>();
  readonly hedgeMsMin: number =
    this.shared.hedgeAfterMs >= 0 ? this.shared.hedgeAfterMs : HEDGE_MS_MIN;

  protected override hedgeDelayMs({ owners }: CoordinatedGet): number {
    const { hedgeAfterMs, peers } = this.shared;
    const usualMs = hedgeAfterMs < 0 ? peers.usualResponseMs(owners, 'reads') : 0;
    return Math.max(this.hedgeMsMin, Math.min(HEDGE_MS_MAX, HEDGE_FACTOR * usualMs));
  }

  // --------------------------------------------------------------------------- querying the nodes

  onClientGet(context: Context, client: ActorAddress, message: ClientGet): void {
    const { counters, ids, readRepairSample } = this.shared;
    const { fanout } = message;
    counters.getCount++;
    const read = new CoordinatedGet(client, message, context.nowMs, resendDelayMs(message));
    read.id = ids.take();
    const isSampled = fanout !== 'copy' && context.random.chance(readRepairSample);
    read.queriesAll =
      fanout === 'all' || isSampled || context.probe.buggify('coordinator: query all replicas');
    this.start(context, read);
  }

  protected begin(context: Context, read: CoordinatedGet, tally: Tally): void {
    const isFirstAttempt = read.core === undefined;
    read.epoch = this.shared.replica.epochOf(read.partition);
    read.firstRound = null;
    this.beginRound(context, read, tally);
    if (read.queriesAll && isFirstAttempt) while (this.targets.queryNext(context, read));
  }

  /** Reads the local replica. On any other node, a local hint counts as a fallback's reply. */
  private beginRound(context: Context, read: CoordinatedGet, tally: Tally): void {
    read.core = createGetCore(tally);
    if (this.targets.querySelf(context, read) || read.isStrict) return;
    if (this.shared.replica.readForGet(read.partition, read.message.key) === null) return;
    context.probe.sometimes('coordinator: a read starts from a local hint', true);
    this.targets.queryAsFallback(context, read, context.self);
  }

  readLocally(context: Context, read: CoordinatedGet, slot: number): void {
    const { replica, metadata } = this.shared;
    const { partition, key } = read.message;
    const held = replica.readForGet(partition, key);
    const isCorrupt = held === CORRUPT;
    context.probe.sometimes('coordinator: the local replica is corrupt', isCorrupt);
    // A read for read repair sends no digest, so that each node also verifies its value.
    if (held !== null && !isCorrupt && slot < read.owners.length && !read.queriesAll) {
      assert(
        read.core.tally.outstanding === 1,
        'the expected digest is chosen before any request is sent',
      );
      const usesDigest =
        held.record.length >= DIGEST_READ_BYTES_MIN ||
        context.probe.buggify('coordinator: send the digest of a small record');
      if (usesDigest) read.core.expected = held;
    }
    const answer = readResultOf(metadata, read.message, held, false);
    addResponse(read.core, slot, answer);
    read.hasLoss ||= answer.isBehind;
    if (!isCorrupt) read.fastest = context.self;
  }

  sendRequest(context: Context, read: CoordinatedGet, node: ActorAddress, slot: number): void {
    const { replica, ring } = this.shared;
    const { partition, key } = read.message;
    const digest = read.core.expected?.digest ?? null;
    const repair = read.repairs?.get(node);
    let item: ReplicaRead = { partition, key, epoch: replica.epochOf(partition), digest };
    if (repair !== undefined) item = { ...item, repair };
    const bytes = key.length + (repair?.record.length ?? 0);
    // The request carries the ring epoch, so that the node can report that it has a newer ring.
    this.batches.add(context, node, read, slot, ring.ring.epoch, item, bytes);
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
      const { request: read, core, slot } = waiters[index]!;
      // The reply may belong to a read that has since ended or restarted.
      if (read.state === 'ended' || read.core !== core) continue;
      assert(nodeAt(read, slot) === source, 'a reply counts only for its sender');
      if (isRejected) this.onRejected(context, read, slot, status);
      else this.onResponse(context, source, read, slot, answers[index - first]!);
    }
  }

  private onResponse(
    context: Context,
    source: ActorAddress,
    read: CoordinatedGet,
    slot: number,
    answer: ReplicaReadResult,
  ): void {
    if (!addResponse(read.core, slot, answer)) return;
    context.probe.sometimes(
      'coordinator: a reply arrives after the read quorum',
      read.state === 'answered',
    );
    read.hasLoss ||= answer.isBehind;
    if (!answer.isCorrupt) read.fastest ??= source;
    this.advance(context, read);
  }

  // ------------------------------------------------------------------------- deciding the outcome

  protected decide(context: Context, read: CoordinatedGet): void {
    if (this.restartForGc(context, read)) return;
    const status = this.statusOf(context, read);
    if (status === 'pending') return;
    // A queried node uses a newer ring, so the read may have asked the wrong nodes. Unless it
    // found a record, the read waits for that ring.
    if (read.awaitsRing && status !== 'found') return;
    if (status === 'corrupt' && this.repairFirst(context, read)) return;
    this.finish(context, read, status);
  }

  /**
   * Restarts the read if a round of tombstone garbage collection (GC) began between its replies. An
   * early reply may contain a deleted version, while the later replies no longer have its
   * tombstone. After the restart, all nodes reply in the new GC epoch unless another round begins.
   * @returns `false` if the read was not restarted
   */
  private restartForGc(context: Context, read: CoordinatedGet): boolean {
    const { message, core, firstRound, epoch } = read;
    // Only a GC epoch that is newer than the read's own causes a restart. A node that cannot store
    // an epoch keeps replying with an older one, and would restart the read forever.
    if (core.epochMax <= epoch) return false;
    if (!hasOldRecord(core) && (firstRound === null || firstRound.record === null)) return false;
    if (!this.shared.replica.observeEpoch(context, message.partition, core.epochMax)) return false;
    context.probe.sometimes('coordinator: a read restarts after a GC round', true);
    this.restart(context, read);
    return true;
  }

  /**
   * Sends the surviving record to the corrupt replicas, and restarts the read once. Only those nodes
   * can tell whether the record is at least as new as the one that they have lost.
   *
   * The new requests carry the repair too, because a separate message can be lost, and reads overtake
   * writes in a node's mailbox. The node would then report the same corruption again.
   * @returns `false` if the read must fail
   */
  private repairFirst(context: Context, read: CoordinatedGet): boolean {
    if (read.repairs !== null) return false;
    if (this.awaitsOwners(context, read)) return true;
    if (mergedRecord(read.core) === null) return false;
    read.repairs = new Map();
    this.shared.readRepair.repair(context, read, read.repairs);
    this.restart(context, read);
    return true;
  }

  private statusOf(context: Context, read: CoordinatedGet): GetStatus | 'pending' {
    const { required } = read.message;
    const status = getStatus(read.core);
    const isMet = status === 'found' || status === 'missing';
    const verdict = isMet && mayBeLost(read.core) ? gapVerdict(read.core) : 'reliable';
    if (verdict === 'lost') return 'corrupt';
    if (verdict === 'unknown') {
      this.targets.queryRemainingOwners(context, read);
      return read.core.tally.outstanding > 0 ? 'pending' : 'quorum-unmet';
    }
    const quorum = isMet ? this.checkQuorum(context, read) : null;
    if (quorum === 'pending' || quorum === 'quorum-unmet') return quorum;
    if (required.length === 0 || status === 'pending') return status;
    const record = mergedOf(read);
    const isSeen = isMet && descends(vectorOf(record), required);
    if (read.firstRound !== null) {
      // All replica nodes were queried twice, so no node has a newer version unless one of them
      // failed to reply.
      if (!isMet || !(isSeen || mayBeCollected(read))) return 'behind';
      return record === null ? 'missing' : 'found';
    }
    return isMet && !isSeen ? this.searchForSession(context, read, status) : status;
  }

  // --------------------------------------------------- finding the version that a session has seen

  /** Queries the remaining nodes one by one for the version that the session has seen. */
  private searchForSession(
    context: Context,
    read: CoordinatedGet,
    status: GetStatus,
  ): GetStatus | 'pending' {
    const { counters, ring } = this.shared;
    const { message, owners, core } = read;
    const { partition, replicationFactor } = message;
    if (!read.isSearching) {
      read.isSearching = true;
      counters.sessionSearchCount++;
    }
    context.probe.sometimes('coordinator: a session read queries more nodes', true);
    if (core.tally.outstanding > 0) return 'pending';
    if (this.targets.queryNext(context, read)) return this.statusOf(context, read);
    const fallbackCount = ring.readFallbacks(partition, replicationFactor).length;
    const hasEveryReply = core.tally.succeeded === owners.length + fallbackCount;
    context.probe.sometimes('coordinator: a read is behind its session', !hasEveryReply);
    if (!hasEveryReply) return 'behind';
    if (fallbackCount === 0) return mayBeCollected(read) ? status : 'behind';
    return this.queryOwnersAgain(context, read);
  }

  /**
   * Queries all replica nodes a second time, because no member had the version that the session has
   * seen. There are two possible causes:
   * - The key was deleted and garbage-collected.
   * - The read raced with hinted handoff. A fallback node delivered its hint after the replica node
   *   had replied, but before its own reply.
   */
  private queryOwnersAgain(context: Context, read: CoordinatedGet): 'pending' {
    context.probe.sometimes('coordinator: a read queries the replica nodes again', true);
    const { length: count } = read.owners;
    read.firstRound = { record: mergedRecord(read.core) };
    read.fallbacks = NO_NODES;
    this.beginRound(context, read, createTally(count, count, count));
    this.advance(context, read);
    return 'pending';
  }

  // ------------------------------------------------------------------------- responding to clients

  protected timeOut(context: Context, read: CoordinatedGet): void {
    this.finish(context, read, read.isSearching ? 'behind' : 'timeout');
  }

  /** Responds to the client. The read then waits for any outstanding replies, for read repair. */
  private finish(context: Context, read: CoordinatedGet, status: GetStatus): void {
    const { ownLoad, admission, pending } = this.shared;
    const { client, message, core, startedMs } = read;
    const record = status === 'found' ? mergedOf(read) : null;
    if (status === 'found' || status === 'missing') {
      const { succeeded, needed, primariesSucceeded, primariesNeeded } = core.tally;
      assert(succeeded >= needed, 'a successful get has R replies');
      assert(
        primariesSucceeded >= primariesNeeded,
        'a successful get has PR replies from replica nodes',
      );
    }
    if (status === 'found')
      assert(record !== null, 'a get that has found its key returns a record');
    if (status === 'missing') {
      assert(core.corruptCount === 0, 'a key with a corrupt replica does not read as absent');
      assert(!read.awaitsRing, 'a key does not read as absent in an outdated ring');
    }
    this.release(read);
    const reply = clientGetReply({
      requestId: message.requestId,
      status,
      needed: core.tally.needed,
      received: receivedCount(core.tally),
      fastest: read.fastest ?? context.self,
      isWhole: isReliable(core),
      isAgreed:
        isOnQuorum(core, record, read.owners.length) && this.isOnTwoDisks(context, read, record),
      load: ownLoad.report(context.nowMs),
      record,
    });
    context.send(client, reply, pending.awaitedCommit(message.partition, message.key));
    admission.onForeground(context.nowMs - startedMs, context.nowMs);
    const awaitsReplies =
      core.tally.outstanding > 0 && !context.probe.buggify('coordinator: await no late replies');
    if (awaitsReplies) this.awaitLateReplies(context, read);
    else this.end(context, read);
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

  // ------------------------------------------------------- collecting late replies for read repair

  /**
   * Keeps a read open for late replies. If too many reads are already waiting, the oldest one is
   * ended.
   */
  private awaitLateReplies(context: Context, read: CoordinatedGet): void {
    if (this.answered.count >= this.shared.coordinatorCountMax) {
      context.probe.sometimes('coordinator: the oldest completed read is evicted', true);
      this.end(context, this.answered.first!);
    }
    read.endMs = context.nowMs + LATE_REPLY_MS + this.shared.zones.roundTripMs;
    read.state = 'answered';
    this.answered.add(read);
    assert(
      this.answered.count <= this.shared.coordinatorCountMax,
      'the number of gets that await late replies stays within its limit',
    );
  }

  private end(context: Context, read: CoordinatedGet): void {
    assert(read.state !== 'unanswered', 'a get ends only after its response');
    if (read.state === 'answered') this.answered.remove(read);
    read.state = 'ended';
    this.shared.readRepair.repair(context, read);
  }

  protected override advance(context: Context, read: CoordinatedGet): void {
    if (read.state !== 'answered') super.advance(context, read);
    else if (read.core.tally.outstanding === 0) this.end(context, read);
  }

  override get isIdle(): boolean {
    return this.unanswered.count === 0 && this.answered.count === 0;
  }

  override onPeerDown(context: Context, peer: ActorAddress): void {
    super.onPeerDown(context, peer, [...this.answered.all(), ...this.unanswered.all()]);
  }

  override checkTimeouts(context: Context): void {
    const { answered } = this;
    while (answered.first !== null && context.nowMs >= answered.first.endMs) {
      this.end(context, answered.first);
    }
    super.checkTimeouts(context);
    this.batches.forgetEnded();
  }
}
