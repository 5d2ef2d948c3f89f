/**
 * Coordinates scans: one state machine per page of a partition that a client asks for.
 * `get-coordinator.ts` reads one key from R nodes; this reads all keys of an interval from R
 * owners.
 *
 *     asking ── R owners have replied ──> answered with their merged pages
 *       │ └──── too few owners are left ──> refused
 *       ├─ an owner uses a later ring: waits for that ring, then asks its owners
 *       ├─ an owner knows of a later collection: asks all owners again
 *       ├─ an owner has a value where another left out deleted keys: asks for all from there on
 *       └─ the deadline passes ──> refused
 *
 * After a collection the owners are asked again because the first pages may have records that were
 * collected since.
 *
 * Fallbacks are not asked: their hints are not all records of the interval. So a scan shows a hint
 * only after it was handed over. Scans repair nothing, because anti-entropy compares whole ranges
 * for less.
 *
 * Invariants:
 * 1. Every scan gets exactly one reply, by its deadline.
 * 2. A page merges what R owners hold, up to where each of them has looked. If R + W > N, it
 *    therefore has the last version of each key that W owners acknowledged before the request.
 * 3. A page that announces more has got beyond the point where it began.
 */
import { type ActorAddress, keyAfter, type RequestId } from '../../lib/core/base/address.ts';
import {
  type ClientScan,
  type CollectionEpoch,
  clientScanReply,
  emptyPage,
  type PageRequest,
  type ReplicaScanReply,
  replicaScan,
  requestStalled,
  type ScanStatus,
} from '../../lib/core/protocol/messages.ts';
import { refusalOfRequest } from '../../lib/core/protocol/refusals.ts';
import type { MembershipView } from '../../lib/core/ring/membership.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { mergePages, type OwnerPage, withoutDeleted } from '../replica/page-reader.ts';
import { mayMissSoleReplicas } from './excluded-disk-reads.ts';
import {
  abandon,
  countReply,
  createTally,
  isReliableQuorum,
  markSent,
  quorumOutcome,
  ReplyState,
  type Tally,
} from './quorum.ts';
import {
  awaitsOwner,
  isStalled,
  type RequestServices,
  rejectionReason,
  unqueriedOwners,
} from './request-services.ts';

interface ScanRequest {
  /** The id of the questions to the owners. It changes when the scan starts again. */
  id: RequestId;
  /** The part of the page that is still to be read. It begins later than in the message if there is no value before. */
  wanted: PageRequest;
  /** Owners may leave out deleted keys. */
  passesDeleted: boolean;
  readonly client: ActorAddress;
  readonly message: ClientScan;
  readonly startedMs: number;
  readonly deadlineMs: number;
  /** When one more owner is asked, and the delay that led there. */
  nextHedgeMs: number;
  hedgeDelayMs: number;
  /** The client was told that too few owners answer. */
  isStalled: boolean;
  /** The view of the ring from which the owners were taken. */
  view: MembershipView;
  /** An owner uses a later ring. This node is about to hear of that ring too. */
  awaitsRing: boolean;
  owners: readonly ActorAddress[];
  tally: Tally;
  /** The pages of the owners that have replied, in any order. */
  pages: OwnerPage[];
  /** The slots of nodes that may have lost records. */
  behind: number[];
  overloadedCount: number;
  /** The collection epoch in which the owners were asked, and the latest one that an owner knew. */
  epoch: CollectionEpoch;
  epochMax: CollectionEpoch;
}

/**
 * After this time one more owner is asked, then after twice as long, and so on. It is longer than
 * for single reads, because a page takes longer.
 */
const HEDGE_DELAY_MS = 100;

export class ScanCoordinator {
  private readonly shared: RequestServices;
  private readonly scans = new Map<RequestId, ScanRequest>();

  constructor(shared: RequestServices) {
    this.shared = shared;
  }

  get isIdle(): boolean {
    return this.scans.size === 0;
  }

  isDrained(view: MembershipView): boolean {
    for (const scan of this.scans.values()) if (scan.view !== view) return false;
    return true;
  }

  onClientScan(context: Context, client: ActorAddress, message: ClientScan): void {
    const { ring, ownLoad, counters, ids } = this.shared;
    counters.scanCount++;
    const { wanted, replicationFactor, readQuorum: needed, timeoutMs } = message;
    const owners = ring.readers(wanted.partition, replicationFactor);
    const rejection = rejectionReason(context, this.shared, message, owners, needed, 0);
    if (rejection !== null) {
      counters.refusedCount++;
      const load = ownLoad.report(context.nowMs);
      context.send(client, refusalOfRequest(message, rejection, context.self, load));
      return;
    }
    const scan: ScanRequest = {
      id: ids.take(),
      wanted,
      passesDeleted: true,
      client,
      message,
      startedMs: context.nowMs,
      deadlineMs: context.nowMs + timeoutMs,
      nextHedgeMs: context.nowMs + HEDGE_DELAY_MS,
      hedgeDelayMs: HEDGE_DELAY_MS,
      isStalled: false,
      view: ring.present,
      awaitsRing: false,
      owners,
      tally: createTally(owners.length, needed, 0),
      pages: [],
      behind: [],
      overloadedCount: 0,
      epoch: 0,
      epochMax: 0,
    };
    ownLoad.waitingCount++;
    this.begin(context, scan);
  }

  /** Reads this node's own page, if it is an owner, and asks for the missing ones. */
  private begin(context: Context, scan: ScanRequest): void {
    const { replica, pages, metadata } = this.shared;
    const { wanted } = scan;
    this.scans.set(scan.id, scan);
    scan.epoch = replica.epochOf(wanted.partition);
    scan.epochMax = scan.epoch;
    const slot = scan.owners.indexOf(context.self);
    if (slot >= 0) {
      markSent(scan.tally, slot);
      countReply(scan.tally, slot, true);
      scan.pages.push(pages.read(context, wanted, scan.passesDeleted));
      if (metadata.isBehind(wanted.partition)) scan.behind.push(slot);
    }
    this.advance(context, scan);
  }

  onReplicaScanReply(context: Context, source: ActorAddress, message: ReplicaScanReply): void {
    const { load, peers } = this.shared;
    const { requestId, status, begin, page, epoch, isBehind } = message;
    load.onReply(source, message.load);
    // The time that a page takes says little about the node: it depends on the page's size.
    peers.onReply(source, context.nowMs, null);
    const scan = this.scans.get(requestId);
    const slot = scan === undefined ? -1 : scan.owners.indexOf(source);
    if (scan === undefined || slot < 0) return;
    if (!countReply(scan.tally, slot, status === 'read')) return;
    if (status === 'read') {
      scan.pages.push({ begin, page });
      if (isBehind) scan.behind.push(slot);
    }
    if (status === 'overloaded') scan.overloadedCount++;
    if (status === 'moved') scan.awaitsRing = true;
    if (epoch > scan.epochMax) scan.epochMax = epoch;
    this.advance(context, scan);
  }

  /** The scans that wait for this peer go on without it. */
  onPeerDown(context: Context, peer: ActorAddress): void {
    for (const scan of [...this.scans.values()]) {
      const slot = scan.owners.indexOf(peer);
      if (slot < 0 || scan.tally.states[slot] !== ReplyState.inFlight) continue;
      abandon(scan.tally, slot);
      this.advance(context, scan);
    }
  }

  /** Asks more owners until there are enough replies, or no owner is left. */
  private advance(context: Context, scan: ScanRequest): void {
    const { tally, awaitsRing } = scan;
    while (quorumOutcome(tally) === 'short' && this.queryNext(context, scan));
    const outcome = quorumOutcome(tally);
    // The owners of an outdated ring may lack the latest writes. The present ones are asked as soon
    // as this node hears of their ring.
    if (outcome === 'pending' || awaitsRing) return;
    if (outcome === 'short') {
      const isOverloaded = scan.overloadedCount > 0 && scan.overloadedCount === tally.failed;
      this.finish(context, scan, isOverloaded ? 'overloaded' : 'quorum-unmet');
    } else if (
      !this.restartForGc(context, scan) &&
      !this.awaitsOwners(context, scan) &&
      !this.restartForValue(context, scan)
    ) {
      // A scan of a single copy promises nothing.
      const { disks } = this.shared.ring;
      const isShort =
        tally.needed > 1 && mayMissSoleReplicas(disks, scan.owners, tally, scan.behind);
      this.finish(context, scan, isShort ? 'quorum-unmet' : 'read');
    }
  }

  /** Asks all owners if nodes that answered have lost records. @returns `false` if that is not necessary */
  private awaitsOwners(context: Context, scan: ScanRequest): boolean {
    if (isReliableQuorum(scan.tally, scan.behind.length)) return false;
    while (this.queryNext(context, scan));
    const isAwaited = awaitsOwner(this.shared, context, scan);
    context.probe.sometimes('coordinator: a scan waits for an owner that lost nothing', isAwaited);
    return isAwaited;
  }

  /**
   * Starts the scan again if an owner knows of a later collection than the others were asked in:
   * their pages may have records that were collected since.
   *
   * @returns `false` if that is not necessary
   */
  private restartForGc(context: Context, scan: ScanRequest): boolean {
    const { replica } = this.shared;
    const { partition } = scan.message.wanted;
    if (scan.epochMax <= scan.epoch) return false;
    if (!replica.observeEpoch(context, partition, scan.epochMax)) return false;
    context.probe.sometimes('coordinator: a scan begins anew for a collection', true);
    this.restart(context, scan);
    return true;
  }

  /**
   * Starts the scan again if an owner has a value of a key that another has left out. From that key on
   * the owners leave out nothing. Before it no owner has a value.
   *
   * @returns `false` if that is not necessary
   */
  private restartForValue(context: Context, scan: ScanRequest): boolean {
    const { wanted } = scan;
    const key = this.shared.pages.firstOmitted(context, scan.pages, wanted.order);
    context.probe.sometimes(
      'coordinator: a scan finds a value that an owner left out',
      key !== null,
    );
    if (key === null) return false;
    scan.wanted =
      wanted.order === 'ascending' ? { ...wanted, from: key } : { ...wanted, to: keyAfter(key) };
    scan.passesDeleted = false;
    this.restart(context, scan);
    return true;
  }

  /** Scans that were asked by an outdated ring start again, with the owners of the present one. */
  onRingChanged(context: Context): void {
    const { ring } = this.shared;
    for (const scan of [...this.scans.values()]) {
      if (!scan.awaitsRing) continue;
      context.probe.sometimes('coordinator: a scan begins anew for another ring', true);
      const { wanted, replicationFactor } = scan.message;
      scan.owners = ring.readers(wanted.partition, replicationFactor);
      scan.view = ring.present;
      scan.awaitsRing = false;
      this.restart(context, scan);
    }
  }

  /** Forgets all replies. Those that are still to come have the old id and are ignored. */
  private restart(context: Context, scan: ScanRequest): void {
    this.scans.delete(scan.id);
    scan.id = this.shared.ids.take();
    scan.tally = createTally(scan.owners.length, scan.tally.needed, 0);
    scan.pages = [];
    scan.behind = [];
    scan.overloadedCount = 0;
    this.begin(context, scan);
  }

  /** @returns `false` if all owners that are up were asked */
  private queryNext(context: Context, scan: ScanRequest): boolean {
    const { load, needsOtherThread } = this.shared;
    const candidates = unqueriedOwners(this.shared, scan.owners, scan.tally);
    if (candidates.length === 0) return false;
    const node = load.choose(candidates, context.random, needsOtherThread);
    markSent(scan.tally, scan.owners.indexOf(node));
    this.send(context, scan, node);
    return true;
  }

  private send(context: Context, scan: ScanRequest, node: ActorAddress): void {
    const { load, peers, ring } = this.shared;
    const { id: requestId, wanted, epoch, passesDeleted } = scan;
    const ringEpoch = ring.ring.epoch;
    load.onSent(node);
    peers.onSent(node, context.nowMs);
    context.send(node, replicaScan({ requestId, wanted, epoch, ringEpoch, passesDeleted }));
  }

  /**
   * Asks one more owner for scans that have waited too long, and ends those whose deadline has
   * passed.
   */
  checkTimeouts(context: Context): void {
    for (const scan of [...this.scans.values()]) {
      // It may wait for an owner that has fallen silent.
      if (quorumOutcome(scan.tally) === 'met') this.advance(context, scan);
      if (this.scans.get(scan.id) !== scan) continue;
      if (context.nowMs >= scan.deadlineMs) {
        this.shared.counters.timeoutCount++;
        this.finish(context, scan, 'timeout');
        continue;
      }
      this.reportIfStalled(context, scan);
      if (context.nowMs >= scan.nextHedgeMs) {
        scan.hedgeDelayMs *= 2;
        scan.nextHedgeMs = context.nowMs + scan.hedgeDelayMs;
        if (!this.queryNext(context, scan)) this.resend(context, scan);
      }
    }
  }

  /** Tells the client if too few owners answer: another coordinator may reach them. */
  private reportIfStalled(context: Context, scan: ScanRequest): void {
    const nodes = { owners: scan.owners, fallbacks: [] };
    if (scan.isStalled || !isStalled(this.shared, context, nodes, scan.tally)) return;
    scan.isStalled = true;
    context.probe.sometimes('coordinator: a scan is passed on', true);
    const { requestId } = scan.message;
    context.send(scan.client, requestStalled({ requestId, made: null }));
  }

  /** Asks the owners again that have not replied: the question or the reply may be lost. */
  private resend(context: Context, scan: ScanRequest): void {
    context.probe.sometimes('coordinator: a scan asks the same owner once more', true);
    for (const [slot, state] of scan.tally.states.entries()) {
      if (state === ReplyState.inFlight) this.send(context, scan, scan.owners[slot]!);
    }
  }

  private finish(context: Context, scan: ScanRequest, status: ScanStatus): void {
    const { ownLoad } = this.shared;
    const { id, client, message, tally, pages } = scan;
    const isRead = status === 'read';
    const read = pages.map(({ page }) => page);
    const page = isRead ? withoutDeleted(mergePages(read, message.wanted.order)) : emptyPage;
    this.scans.delete(id);
    ownLoad.waitingCount--;
    context.send(
      client,
      clientScanReply({
        requestId: message.requestId,
        status,
        needed: message.readQuorum,
        received: tally.succeeded,
        page,
        load: ownLoad.report(context.nowMs),
      }),
    );
  }
}
