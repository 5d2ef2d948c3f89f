/**
 * The state machine of a quorum read, which gets and scans share (Dynamo §4.5, §5). A subclass defines
 * what the nodes are asked, and how their replies are merged.
 *
 *     querying ── R nodes have replied ──> the subclass responds or restarts the read
 *        ├─ a node stops or rejects the read: queries another, or fails if none is left
 *        ├─ the replies are slow: sends a hedged request to one more node, and then to all
 *        ├─ a node has lost records, or all replies are from one disk: queries all replica nodes
 *        ├─ a node uses a newer ring: waits for that ring, and restarts with its replica nodes
 *        ├─ too few nodes respond: notifies the client, and resends the requests with backoff
 *        └─ the deadline passes ──> fails
 *
 * Invariants:
 * 1. Every read gets exactly one response, by its deadline.
 * 2. A response never contains records that were read before the request arrived, or before the read
 *    last restarted.
 * 3. Nodes that have lost records count toward the quorum only if all other replica nodes have
 *    replied or are unresponsive.
 * 4. A read does not wait for unresponsive nodes while a live replica node has not been queried.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { requestStalled } from '../../../lib/core/protocol/messages.ts';
import {
  abandon,
  createTally,
  quorumOutcome,
  ReplyState,
  type Tally,
} from '../../../lib/core/protocol/quorum.ts';
import { rejectionOfRequest } from '../../../lib/core/protocol/rejections.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { RequestList } from '../../../lib/core/runtime/request-list.ts';
import { slotOf } from '../node-selection.ts';
import { isStalled, rejectionReason, resendDelayMs, surveyIfShort } from '../request-policy.ts';
import type { RequestServices } from '../request-services.ts';
import { addRejection, type CoordinatedRead, isReliable, NO_NODES } from './coordinated-read.ts';
import { mayMissSoleReplicas, needsSecondDisk } from './disk-rules.ts';
import { ReadTargets, type ReplicaReader } from './read-targets.ts';

export abstract class ReadCoordinator<Read extends CoordinatedRead> implements ReplicaReader<Read> {
  protected readonly shared: RequestServices;
  protected readonly targets: ReadTargets<Read>;
  /** The reads that a client still waits for, oldest first. */
  readonly unanswered = new RequestList<Read>();
  /** The shortest delay before any read is hedged. */
  abstract readonly hedgeMsMin: number;

  constructor(shared: RequestServices) {
    this.shared = shared;
    this.targets = new ReadTargets(shared, this);
  }

  abstract readLocally(context: Context, read: Read, slot: number): void;
  abstract sendRequest(context: Context, read: Read, node: ActorAddress, slot: number): void;
  /** Begins an attempt with a new `core`. Replies to earlier attempts must be ignored from now on. */
  protected abstract begin(context: Context, read: Read, tally: Tally): void;
  /** Responds or restarts the read if the replies so far decide its outcome. */
  protected abstract decide(context: Context, read: Read): void;
  /** Responds to a read whose deadline has passed. */
  protected abstract timeOut(context: Context, read: Read): void;

  get isIdle(): boolean {
    return this.unanswered.count === 0;
  }

  isDrained(view: MembershipView): boolean {
    return this.unanswered.all().every((read) => read.view === view);
  }

  // -------------------------------------------------------------------------- the steps of a read

  /** Starts a read, or rejects it immediately if it cannot succeed. */
  protected start(context: Context, read: Read): void {
    const { shared } = this;
    read.useRing(shared.ring);
    const { client, message, voters, readQuorum, primaryQuorum } = read;
    const rejection = rejectionReason(context, shared, message, voters, readQuorum, primaryQuorum);
    if (rejection !== null) {
      shared.counters.refusedCount++;
      const load = shared.ownLoad.report(context.nowMs);
      context.send(client, rejectionOfRequest(message, rejection, context.self, load));
      return;
    }
    this.unanswered.add(read);
    assert(
      shared.ownLoad.waitingCount < shared.coordinatorCountMax,
      'the number of waiting requests stays within its limit',
    );
    shared.ownLoad.waitingCount++;
    this.restart(context, read);
  }

  /** Discards any replies, and queries the nodes in a new attempt. */
  protected restart(context: Context, read: Read): void {
    assert(read.state === 'unanswered', 'a read does not restart after its response');
    const { owners, voters, readQuorum } = read;
    // A new ring may have fewer than PR replica nodes. The read then fails in `checkQuorum`.
    const primaryQuorum = Math.min(read.primaryQuorum, owners.length);
    read.fallbacks = NO_NODES;
    read.isSearching = false;
    read.hedgeCount = 0;
    read.attemptMs = read.sentMs = context.nowMs;
    this.begin(context, read, createTally(owners.length, readQuorum, primaryQuorum, voters.length));
    this.advance(context, read);
  }

  /** Advances a read after any change. */
  protected advance(context: Context, read: Read): void {
    if (read.state !== 'unanswered') return;
    this.targets.queryForQuorum(context, read);
    this.targets.replaceUnreachable(context, read);
    this.decide(context, read);
  }

  /** Decides whether a read that has R replies may use them, must wait for more, or must fail. */
  protected checkQuorum(context: Context, read: Read): 'met' | 'pending' | 'quorum-unmet' {
    if (read.owners.length < read.primaryQuorum) return 'quorum-unmet';
    if (!isReliable(read.core) && this.awaitsOwners(context, read)) return 'pending';
    if (mayMissSoleReplicas(this.shared, read)) return 'quorum-unmet';
    if (!needsSecondDisk(this.shared, context, read)) return 'met';
    this.targets.queryRemainingOwners(context, read);
    return 'pending';
  }

  /**
   * Queries all replica nodes, because one may have the only replica of a write that others have lost.
   * The wait ends after twice the resend delay, which allows for one lost message.
   * @returns `true` if the read should wait for another reply
   */
  protected awaitsOwners(context: Context, read: Read): boolean {
    this.targets.queryRemainingOwners(context, read);
    if (context.nowMs - read.startedMs >= 2 * resendDelayMs(read.message)) return false;
    const isAwaited = read.owners.some(
      (owner, slot) =>
        read.core.tally.states[slot] === ReplyState.inFlight &&
        !this.shared.peers.isUnresponsive(owner, context.nowMs),
    );
    context.probe.sometimes('coordinator: a read waits for an intact replica', isAwaited);
    return isAwaited;
  }

  /** Removes a read that is about to get its response. */
  protected release(read: Read): void {
    assert(read.state === 'unanswered', 'a read gets only one response');
    assert(this.shared.ownLoad.waitingCount > 0, 'an unanswered read counts as waiting');
    read.state = 'ended';
    this.unanswered.remove(read);
    this.shared.ownLoad.waitingCount--;
  }

  // ------------------------------------------------------------------- failures and ring changes

  protected onRejected(
    context: Context,
    read: Read,
    slot: number,
    status: 'overloaded' | 'moved',
  ): void {
    if (!addRejection(read.core, slot)) return;
    if (status === 'moved' && read.state === 'unanswered') {
      // The node sends its ring separately, so the ring may arrive before or after the rejection.
      if (read.view !== this.shared.ring.current) return this.restartForRing(context, read);
      read.awaitsRing = true;
    }
    this.advance(context, read);
  }

  onRingChanged(context: Context): void {
    for (const read of this.unanswered.all())
      if (read.awaitsRing) this.restartForRing(context, read);
  }

  private restartForRing(context: Context, read: Read): void {
    context.probe.sometimes('coordinator: a read restarts after a ring change', true);
    read.useRing(this.shared.ring);
    this.restart(context, read);
  }

  /** Lets the reads that wait for a stopped peer continue without it. */
  onPeerDown(context: Context, peer: ActorAddress, reads: Read[] = this.unanswered.all()): void {
    for (const read of reads) {
      const slot = slotOf(read, peer);
      if (slot < 0 || read.core.tally.states[slot] !== ReplyState.inFlight) continue;
      abandon(read.core.tally, slot);
      context.probe.sometimes('coordinator: a read continues without a stopped member', true);
      this.advance(context, read);
    }
  }

  // ------------------------------------------------------------------------- hedging and timeouts

  protected hedgeDelayMs(_read: Read): number {
    return this.hedgeMsMin;
  }

  /**
   * Hedges each read that has waited too long. One more node covers the usual case of one slow
   * replica. If that is not enough, several may have failed, so the second hedge queries all.
   * @returns the number of hedged reads
   */
  hedge(context: Context): number {
    const { nowMs, probe } = context;
    let following = this.unanswered.first;
    if (following === null || probe.buggify('coordinator: hedge later')) return 0;
    const isEarly = probe.buggify('coordinator: hedge at once');
    let count = 0;
    while (following !== null && (isEarly || following.startedMs <= nowMs - this.hedgeMsMin)) {
      const read: Read = following;
      // The next link is saved first, because the read may finish and leave the list below.
      following = read.next;
      const { isSearching, hedgeCount, roundTripMs } = read;
      if (hedgeCount >= 2 && !isSearching) continue;
      const sinceMs =
        isSearching || hedgeCount > 0 || roundTripMs > 0
          ? read.sentMs + roundTripMs
          : read.attemptMs;
      if (sinceMs > nowMs - (isEarly ? 0 : this.hedgeDelayMs(read))) continue;
      read.hedgeCount++;
      if (!read.isStrict) this.shared.onQuorumDelayed(nowMs);
      const isQueried =
        isSearching || hedgeCount === 0
          ? this.targets.queryNext(context, read)
          : this.targets.queryRemainingOwners(context, read);
      probe.sometimes('coordinator: a read is hedged', isQueried);
      if (!isQueried) continue;
      count++;
      this.advance(context, read);
    }
    return count;
  }

  /** Times out the reads whose deadline has passed, and resends the requests that have no reply. */
  checkTimeouts(context: Context): void {
    for (const read of this.unanswered.all()) {
      this.targets.replaceUnreachable(context, read);
      // A read may be waiting for an additional replica node that has since become unresponsive.
      if (quorumOutcome(read.core.tally) !== 'pending') this.advance(context, read);
      if (read.state !== 'unanswered') continue;
      if (context.nowMs >= read.startedMs + read.message.timeoutMs) {
        this.shared.counters.timeoutCount++;
        context.probe.sometimes('coordinator: a read times out', true);
        this.timeOut(context, read);
        continue;
      }
      if (context.nowMs - read.sentMs >= read.resendDelayMs + read.roundTripMs) {
        read.resendDelayMs *= 2;
        this.targets.resend(context, read);
      }
      if (!read.isStrict) surveyIfShort(this.shared, context, read, read.core.tally);
      this.reportIfStalled(context, read);
    }
  }

  /**
   * Handles a read for which too few nodes respond. It tries the remaining replica nodes and then a
   * fallback node. Otherwise it notifies the client, because another coordinator may be able to
   * reach the nodes.
   */
  private reportIfStalled(context: Context, read: Read): void {
    const { client, message, isSearching, core } = read;
    const missingCount = isSearching ? 1 : 0;
    if (!isStalled(this.shared, context, read, core.tally, missingCount)) return;
    if (this.targets.queryRemainingOwners(context, read)) return;
    // A client with a location may have no other coordinator, so a stalled read keeps trying.
    if (read.isStalled) return this.targets.replaceDownFallback(context, read);
    if (this.targets.queryForUnresponsive(context, read)) return;
    read.isStalled = true;
    context.probe.sometimes('coordinator: a read fails over', true);
    context.send(client, requestStalled({ requestId: message.requestId, made: null }));
  }
}
