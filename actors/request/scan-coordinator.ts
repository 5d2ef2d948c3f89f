/**
 * Coordinates scans, with one state machine for each page that a client requests. A page covers a key
 * range in partitions that have the same replica nodes, so one quorum of R nodes serves them all.
 *
 *     querying ── R nodes have replied ──> responds with their merged pages
 *        │ └──── too few nodes are left ──> fails
 *        ├─ a node uses a newer ring: waits for that ring, then queries its replica nodes
 *        ├─ a node knows a later GC epoch: queries the nodes again
 *        ├─ a node has a value where another skipped tombstones: rescans from there in full
 *        ├─ the nodes' counts differ: counts a shorter range, or merges the keys
 *        ├─ a digest differs from the coordinator's record: rescans with all values
 *        ├─ a data loss or ring change separates the partitions: tells the client to split them
 *        └─ the deadline passes ──> fails
 *
 * Only the coordinator reads the values that are stored apart from their keys. The other nodes send
 * their digests (`lib/core/store/deferred-records.ts`), which halves the disk reads with R=2.
 *
 * A later GC epoch restarts the scan because the earlier pages may contain records that have since
 * been garbage-collected.
 *
 * Fallback nodes are not queried, because their hints do not cover the whole interval. A scan
 * therefore sees a hint only after its handoff. Scans do no read repair, because anti-entropy
 * compares whole ranges more cheaply.
 *
 * Invariants:
 * 1. Every scan gets exactly one response, by its deadline.
 * 2. A page merges the records of R replica nodes, up to the last key that all of them cover. If R
 *    + W > N, it therefore has the latest version of each key that W replica nodes acknowledged
 *    before the request. If that may not hold because nodes have lost records, the reply says so.
 * 3. A page that is not the last one has advanced beyond its start.
 * 4. A page never passes keys that a majority has lost to corruption (`scan-gaps.ts`).
 */

import {
  type ActorAddress,
  keyAfter,
  type RecordKey,
  type RequestId,
} from '../../lib/core/base/address.ts';
import {
  type ClientScan,
  type ClientScanReply,
  type CollectionEpoch,
  clientScanReply,
  emptyPage,
  type PageRequest,
  type RecordPage,
  type ReplicaScanReply,
  replicaScan,
  requestStalled,
  type ScanStatus,
} from '../../lib/core/protocol/messages.ts';
import {
  abandon,
  countReply,
  createTally,
  isReliableQuorum,
  markSent,
  quorumOutcome,
  ReplyState,
  receivedCount,
  type Tally,
} from '../../lib/core/protocol/quorum.ts';
import { rejectionOfRequest } from '../../lib/core/protocol/rejections.ts';
import type { MembershipView } from '../../lib/core/ring/membership.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { compareCounts, prefersFirstReplicas } from '../../lib/core/scan/compare-counts.ts';
import { firstSkippedValue, mergeReplicas } from '../../lib/core/scan/merge-pages.ts';
import { areSameNodes } from '../../lib/core/scan/partition-groups.ts';
import { isDeferred } from '../../lib/core/store/deferred-records.ts';
import type { Gap } from '../../lib/core/store/gaps.ts';
import { mayMissSoleReplicas } from './excluded-disk-reads.ts';
import { unqueriedOwners } from './node-selection.ts';
import { type ReplicaScanResult, readDirectPage, scanReplica } from './replica-scans.ts';
import { awaitsOwner, isStalled, rejectionReason } from './request-policy.ts';
import type { RequestServices } from './request-services.ts';
import { readQuorumOf } from './ring-quorums.ts';
import { type ScanLosses, unreliableKeys, withoutUnreliable } from './scan-gaps.ts';
import { needsSecondDisk, preferSecondDisk } from './second-disk-reads.ts';

interface ScanRequest {
  /** The ID of the requests to the replica nodes. It changes when the scan restarts. */
  id: RequestId;
  /**
   * The key interval and limits of the page to read. After a restart, the interval may omit leading
   * keys for which no node has a value.
   */
  wanted: PageRequest;
  /** True if the replica nodes may omit leading tombstones. */
  passesDeleted: boolean;
  /** True if the other nodes send digests in place of large values. */
  usesDigests: boolean;
  /** The last key of each shorter range with which a count was retried. */
  readonly countEnds: RecordKey[];
  readonly client: ActorAddress;
  readonly message: ClientScan;
  readonly startedMs: number;
  readonly deadlineMs: number;
  /** When the next hedged request is sent, and the current delay between such requests. */
  nextHedgeMs: number;
  hedgeDelayMs: number;
  /** True if the client was notified that too few replica nodes respond. */
  isStalled: boolean;
  /** The view of the ring from which the replica nodes were chosen. */
  view: MembershipView;
  /** True if a replica node uses a newer ring, which this node is about to receive. */
  awaitsRing: boolean;
  owners: readonly ActorAddress[];
  /** The number of leading `owners` that count toward the quorum (see `quorum.ts`). */
  voterCount: number;
  tally: Tally;
  /** The pages that the replica nodes have returned, in any order. */
  pages: ReplicaScanResult[];
  /** The nodes that may have lost records, as indexes into the quorum tally. */
  behind: number[];
  losses: ScanLosses;
  overloadedCount: number;
  /** The GC epoch of each partition when the replica nodes were queried. */
  epochs: readonly CollectionEpoch[];
}

/**
 * The delay before a scan's first hedged request, which doubles for each further one. It is longer
 * than for single reads, because a page takes longer to read.
 */
const HEDGE_DELAY_MS = 100;

/** The maximum number of keys in the page that replaces a count. */
const MERGED_COUNT_MAX = 1024;

const EMPTY_REPLY = {
  status: 'read',
  isWhole: true,
  page: emptyPage,
  direct: null,
  mustSplit: false,
  count: 0,
} as const;

/** Each retry of a count takes a round trip, and all of them share one deadline. */
const COUNT_RETRIES_MAX = 3;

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
    const { requestId, wanted, replicationFactor, readQuorum, timeoutMs } = message;
    counters.scanCount++;
    if (message.readsOwnPage) {
      const direct = readDirectPage(context, this.shared, message);
      const load = ownLoad.report(context.nowMs);
      const reply = { ...EMPTY_REPLY, requestId, needed: readQuorum, received: 1, direct, load };
      context.send(client, clientScanReply(reply));
      return;
    }
    const partition = wanted.partitions[0]!;
    const needed = readQuorumOf(ring, partition, message);
    const local = ring.localReaders(partition, replicationFactor, message.zone);
    const owners = local?.owners ?? ring.readers(partition, replicationFactor);
    const voters = local?.voters ?? owners;
    const rejection = rejectionReason(context, this.shared, message, voters, needed, 0);
    if (rejection !== null) {
      counters.refusedCount++;
      const load = ownLoad.report(context.nowMs);
      context.send(client, rejectionOfRequest(message, rejection, context.self, load));
      return;
    }
    const scan: ScanRequest = {
      id: ids.take(),
      wanted,
      passesDeleted: true,
      usesDigests: wanted.content === 'values',
      countEnds: [],
      client,
      message,
      startedMs: context.nowMs,
      deadlineMs: context.nowMs + timeoutMs,
      nextHedgeMs: context.nowMs + HEDGE_DELAY_MS,
      hedgeDelayMs: HEDGE_DELAY_MS,
      isStalled: false,
      view: ring.current,
      awaitsRing: false,
      owners,
      voterCount: voters.length,
      tally: createScanTally(owners.length, needed, voters.length),
      pages: [],
      behind: [],
      losses: [],
      overloadedCount: 0,
      epochs: [],
    };
    ownLoad.waitingCount++;
    this.begin(context, scan);
  }

  /** Reads the local page if this node is a replica node, and requests the remaining pages. */
  private begin(context: Context, scan: ScanRequest): void {
    const { replica } = this.shared;
    const { wanted } = scan;
    this.scans.set(scan.id, scan);
    if (!this.hasSameReaders(scan)) return this.split(context, scan);
    scan.epochs = wanted.partitions.map((partition) => replica.epochOf(partition));
    const slot = scan.owners.indexOf(context.self);
    if (slot >= 0) {
      markSent(scan.tally, slot);
      countReply(scan.tally, slot, true);
      addResult(scan, slot, scanReplica(context, this.shared, wanted, scan.passesDeleted));
    }
    if (slot < 0 || scan.behind.length > 0) scan.usesDigests = false;
    this.advance(context, scan);
  }

  /** True if the partitions also have the same replica nodes in this node's ring. */
  private hasSameReaders({ wanted: { partitions }, message }: ScanRequest): boolean {
    const readers = partitions.map((id) => this.shared.ring.readers(id, message.replicationFactor));
    return readers.every((nodes) => areSameNodes(nodes, readers[0]!));
  }

  onReplicaScanReply(context: Context, source: ActorAddress, message: ReplicaScanReply): void {
    const { load, peers } = this.shared;
    const { requestId, status } = message;
    load.onReply(source, message.load);
    // The latency is not reported, because it depends more on the page's size than on the node.
    peers.onReply(source, context.nowMs, null);
    const scan = this.scans.get(requestId);
    const slot = scan === undefined ? -1 : scan.owners.indexOf(source);
    if (scan === undefined || slot < 0) return;
    const isRead = status === 'read';
    if (!countReply(scan.tally, slot, isRead)) return;
    if (isRead) addResult(scan, slot, message);
    if (status === 'overloaded') scan.overloadedCount++;
    if (status === 'moved') scan.awaitsRing = true;
    this.advance(context, scan);
  }

  /** Lets the scans that wait for a stopped peer continue without it. */
  onPeerDown(context: Context, peer: ActorAddress): void {
    for (const scan of [...this.scans.values()]) {
      const slot = scan.owners.indexOf(peer);
      if (slot < 0 || scan.tally.states[slot] !== ReplyState.inFlight) continue;
      abandon(scan.tally, slot);
      this.advance(context, scan);
    }
  }

  /**
   * Queries more replica nodes if the quorum needs them, and finishes or restarts the scan once its
   * outcome is decided.
   */
  private advance(context: Context, scan: ScanRequest): void {
    const { tally, awaitsRing } = scan;
    // The rules for lost data apply to each partition separately.
    if (scan.behind.length > 0 && scan.wanted.partitions.length > 1)
      return this.split(context, scan);
    while (quorumOutcome(tally) === 'short' && this.queryNext(context, scan));
    const outcome = quorumOutcome(tally);
    // The replica nodes of an outdated ring may be missing the latest writes, so the scan waits and
    // restarts when the newer ring arrives.
    if (outcome === 'pending' || awaitsRing) return;
    if (outcome === 'short') {
      const isOverloaded = scan.overloadedCount > 0 && scan.overloadedCount === tally.failed;
      this.finish(context, scan, isOverloaded ? 'overloaded' : 'quorum-unmet');
    } else if (
      !this.restartForGc(context, scan) &&
      !this.awaitsOwners(context, scan) &&
      !this.awaitsSecondDisk(context, scan) &&
      !this.restartForCount(context, scan) &&
      !this.restartForValue(context, scan)
    ) {
      // A scan with R=1 gives no consistency guarantee, so it does not check whether it may have
      // missed writes that only one disk has.
      const { disks } = this.shared.ring;
      const isShort =
        tally.needed > 1 && mayMissSoleReplicas(disks, scan.owners, tally, scan.behind);
      if (!isShort && scan.losses.length > 0) this.finishAfterLoss(context, scan);
      else this.finish(context, scan, isShort ? 'quorum-unmet' : 'read');
    }
  }

  /** Finishes a scan whose nodes may have gaps, unless further replies can make up for them. */
  private finishAfterLoss(context: Context, scan: ScanRequest): void {
    const unreliable = unreliableKeys(scan.message.wanted, scan.tally, scan.losses);
    if (unreliable.length > 0) {
      this.queryRemaining(context, scan);
      if (scan.tally.outstanding > 0) return;
      // A count does not list its keys.
      if (scan.wanted.content === 'count') return this.restartWithoutDigests(context, scan);
    }
    this.finish(context, scan, 'read', unreliable);
  }

  /**
   * Queries all replica nodes if some of the nodes that replied have lost records.
   * @returns `true` if the scan should wait for another reply
   */
  private awaitsOwners(context: Context, scan: ScanRequest): boolean {
    if (isReliableQuorum(scan.tally, scan.behind.length)) return false;
    this.queryRemaining(context, scan);
    const isAwaited = awaitsOwner(this.shared, context, scan);
    context.probe.sometimes('coordinator: a scan waits for an intact replica', isAwaited);
    return isAwaited;
  }

  /**
   * Queries all replica nodes if the scan has its quorum on only one disk.
   * @returns `true` if the scan should wait for another reply
   */
  private awaitsSecondDisk(context: Context, scan: ScanRequest): boolean {
    if (!needsSecondDisk(this.shared, context, scan, scan.tally)) return false;
    this.queryRemaining(context, scan);
    return true;
  }

  /**
   * Restarts the scan if a node reports a later GC epoch, because the other pages may contain
   * records that have since been collected.
   * @returns `false` if the scan was not restarted
   */
  private restartForGc(context: Context, scan: ScanRequest): boolean {
    const { replica } = this.shared;
    let isOutdated = false;
    for (const [index, partition] of scan.wanted.partitions.entries()) {
      const epoch = scan.pages.reduce((max, { epochs }) => Math.max(max, epochs[index]!), 0);
      if (epoch > scan.epochs[index]! && replica.observeEpoch(context, partition, epoch))
        isOutdated = true;
    }
    if (!isOutdated) return false;
    context.probe.sometimes('coordinator: a scan restarts after a GC round', true);
    this.restart(context, scan);
    return true;
  }

  /**
   * Restarts a count unless all nodes have counted the same keys. They count a shorter range if
   * that may help, and otherwise send their keys.
   * @returns `false` if the scan was not restarted
   */
  private restartForCount(context: Context, scan: ScanRequest): boolean {
    const { pages, wanted } = scan;
    if (wanted.content !== 'count') return false;
    const { isAgreed, retryThrough } = compareCounts(pages.map(({ digest }) => digest));
    context.probe.sometimes('coordinator: the replicas agree on a count', isAgreed);
    if (isAgreed) return false;
    if (retryThrough !== null && scan.countEnds.length < COUNT_RETRIES_MAX) {
      scan.countEnds.push(retryThrough);
      scan.wanted = { ...wanted, to: keyAfter(retryThrough) };
      this.restart(context, scan);
      return true;
    }
    context.probe.sometimes('coordinator: a count merges the keys', true);
    this.restartWithoutDigests(context, scan);
    return true;
  }

  private restartWithoutDigests(context: Context, scan: ScanRequest): void {
    const { wanted } = scan.message;
    if (wanted.content === 'count') {
      const countMax = Math.min(wanted.countMax, MERGED_COUNT_MAX);
      scan.wanted = { ...wanted, content: 'keys', countMax };
    }
    scan.usesDigests = false;
    this.restart(context, scan);
  }

  /**
   * Restarts the scan if one node skipped a key as deleted, but another node has a value for that
   * key. The new scan starts at that key, because no node has a value before it. This time, no
   * tombstones are skipped.
   * @returns `false` if the scan was not restarted
   */
  private restartForValue(context: Context, scan: ScanRequest): boolean {
    const { wanted } = scan;
    const key = firstSkippedValue(scan.pages, wanted.order);
    context.probe.sometimes(
      'coordinator: a scan finds a value that a replica omitted',
      key !== null,
    );
    if (key === null) return false;
    // The nodes would no longer report a gap before that key, so the listing would omit lost keys.
    if (!scan.losses.some((loss) => loss?.gaps.length)) {
      scan.wanted =
        wanted.order === 'ascending' ? { ...wanted, from: key } : { ...wanted, to: keyAfter(key) };
    }
    scan.passesDeleted = false;
    scan.usesDigests = false;
    this.restart(context, scan);
    return true;
  }

  /** Restarts the scans that used an outdated ring, with the replica nodes of the current ring. */
  onRingChanged(context: Context): void {
    const { ring } = this.shared;
    for (const scan of [...this.scans.values()]) {
      if (!scan.awaitsRing) continue;
      context.probe.sometimes('coordinator: a scan restarts after a ring change', true);
      const { wanted, replicationFactor, zone } = scan.message;
      const partition = wanted.partitions[0]!;
      const local = ring.localReaders(partition, replicationFactor, zone);
      scan.owners = local?.owners ?? ring.readers(partition, replicationFactor);
      scan.voterCount = (local?.voters ?? scan.owners).length;
      scan.view = ring.current;
      scan.awaitsRing = false;
      this.restart(context, scan, readQuorumOf(ring, partition, scan.message));
    }
  }

  /**
   * Discards all replies and starts the scan again. Outstanding replies have the old ID and are
   * ignored.
   */
  private restart(context: Context, scan: ScanRequest, needed: number = scan.tally.needed): void {
    this.scans.delete(scan.id);
    scan.id = this.shared.ids.take();
    scan.tally = createScanTally(scan.owners.length, needed, scan.voterCount);
    scan.pages = [];
    scan.behind = [];
    scan.losses = [];
    scan.overloadedCount = 0;
    this.begin(context, scan);
  }

  /**
   * Queries one more replica node.
   * @returns `false` if all replica nodes that are up were already queried
   */
  private queryNext(context: Context, scan: ScanRequest): boolean {
    const { load, peers, needsOtherThread } = this.shared;
    const unqueried = unqueriedOwners(this.shared, scan.owners, scan.tally, context.nowMs);
    const eligible = preferSecondDisk(this.shared, scan.owners, scan.tally, unqueried);
    const candidates = peers.withoutSlow(eligible, context.nowMs);
    if (candidates.length === 0) return false;
    const node = prefersFirstReplicas(scan.wanted)
      ? candidates[0]!
      : (context.probe.choose?.(candidates) ??
        load.choose(candidates, context.random, needsOtherThread));
    markSent(scan.tally, scan.owners.indexOf(node));
    this.send(context, scan, node);
    return true;
  }

  /**
   * Queries all replica nodes that have not been queried yet and are not down.
   * @returns `false` if there is none
   */
  private queryRemaining(context: Context, scan: ScanRequest): boolean {
    if (!this.queryNext(context, scan)) return false;
    while (this.queryNext(context, scan));
    return true;
  }

  private send(context: Context, scan: ScanRequest, node: ActorAddress): void {
    const { load, peers, ring, zones } = this.shared;
    const { id: requestId, epochs, passesDeleted } = scan;
    const wanted: PageRequest = scan.usesDigests
      ? { ...scan.wanted, content: 'inline-values' }
      : scan.wanted;
    const ringEpoch = ring.ring.epoch;
    const roundTripMs = zones.roundTripTo(node);
    const hedgeMs = context.nowMs + roundTripMs + scan.hedgeDelayMs;
    if (roundTripMs > 0) scan.nextHedgeMs = Math.max(scan.nextHedgeMs, hedgeMs);
    load.onSent(node);
    peers.onSent(node, context.nowMs);
    context.send(node, replicaScan({ requestId, wanted, epochs, ringEpoch, passesDeleted }));
  }

  /** Sends hedged requests for slow scans, and times out those whose deadline has passed. */
  checkTimeouts(context: Context): void {
    for (const scan of [...this.scans.values()]) {
      // A scan that has its quorum may be waiting for a replica node that has since become
      // unresponsive.
      if (quorumOutcome(scan.tally) === 'met') this.advance(context, scan);
      if (this.scans.get(scan.id) !== scan) continue;
      if (context.nowMs >= scan.deadlineMs) {
        this.shared.counters.timeoutCount++;
        this.finish(context, scan, 'timeout');
        continue;
      }
      this.reportIfStalled(context, scan);
      if (context.nowMs >= scan.nextHedgeMs) this.hedge(context, scan);
    }
  }

  /** Like a get, a slow scan first queries one more replica node, and then all the rest. */
  private hedge(context: Context, scan: ScanRequest): void {
    const isFirst = scan.hedgeDelayMs === HEDGE_DELAY_MS;
    scan.hedgeDelayMs *= 2;
    scan.nextHedgeMs = context.nowMs + scan.hedgeDelayMs;
    const isQueried = isFirst ? this.queryNext(context, scan) : this.queryRemaining(context, scan);
    if (!isQueried) this.resend(context, scan);
  }

  /**
   * Queries the remaining replica nodes if too few respond. If none is left, it notifies the client,
   * because another coordinator may be able to reach them.
   */
  private reportIfStalled(context: Context, scan: ScanRequest): void {
    const nodes = { owners: scan.owners, fallbacks: [] };
    if (!isStalled(this.shared, context, nodes, scan.tally)) return;
    if (this.queryRemaining(context, scan) || scan.isStalled) return;
    scan.isStalled = true;
    context.probe.sometimes('coordinator: a scan fails over', true);
    const { requestId } = scan.message;
    context.send(scan.client, requestStalled({ requestId, made: null }));
  }

  /**
   * Resends the request to the replica nodes that have not replied, in case the request or the
   * reply was lost.
   */
  private resend(context: Context, scan: ScanRequest): void {
    context.probe.sometimes('coordinator: a replica scan is resent', true);
    for (const [slot, state] of scan.tally.states.entries()) {
      if (state === ReplyState.inFlight) this.send(context, scan, scan.owners[slot]!);
    }
  }

  private finish(
    context: Context,
    scan: ScanRequest,
    status: ScanStatus,
    unreliable: readonly Gap[] = [],
  ): void {
    const { message, tally, pages } = scan;
    const isRead = status === 'read';
    const digest = isRead ? pages[0]!.digest : null;
    let page: RecordPage = isRead ? mergeReplicas(pages, message.wanted.order) : emptyPage;
    if (digest !== null)
      page = { ...page, through: digest.through ?? scan.countEnds.at(-1) ?? null };
    if (scan.usesDigests && page.records.some(isDeferred)) {
      context.probe.sometimes('coordinator: the digests of a page differ', true);
      return this.restartWithoutDigests(context, scan);
    }
    if (unreliable.length > 0) {
      const checked = withoutUnreliable(page, unreliable, message.wanted);
      page = checked.page;
      if (checked.isBlocked)
        status = tally.succeeded === tally.primaryCount ? 'corrupt' : 'quorum-unmet';
    }
    this.respond(context, scan, {
      status,
      isWhole: isRead && isReliableQuorum(tally, scan.behind.length),
      page,
      count: digest?.count ?? 0,
    });
  }

  private split(context: Context, scan: ScanRequest): void {
    context.probe.sometimes('coordinator: a scan is split by partition', true);
    this.respond(context, scan, { mustSplit: true });
  }

  private respond(
    context: Context,
    { id, client, message, tally }: ScanRequest,
    result: Partial<ClientScanReply>,
  ): void {
    const { ownLoad } = this.shared;
    this.scans.delete(id);
    ownLoad.waitingCount--;
    context.send(
      client,
      clientScanReply({
        requestId: message.requestId,
        needed: tally.needed,
        received: receivedCount(tally),
        load: ownLoad.report(context.nowMs),
        ...EMPTY_REPLY,
        ...result,
      }),
    );
  }
}

function addResult(scan: ScanRequest, slot: number, result: ReplicaScanResult): void {
  scan.pages.push(result);
  if (result.isBehind) scan.behind.push(slot);
  if (result.loss !== null) scan.losses[slot] = result.loss;
}

/** A scan uses no fallback nodes, so all the replies that it needs must come from voters. */
function createScanTally(ownerCount: number, needed: number, voterCount: number): Tally {
  return createTally(ownerCount, needed, Math.min(needed, ownerCount), voterCount);
}
