/**
 * The initiator side of a Merkle tree comparison with one other replica node (Dynamo §4.7). The
 * peer is stateless, so a lost request can be resent. One request is in flight at a time.
 *
 * 1. The root hashes of all ranges are compared, {@link ROOT_COUNT_MAX} in each request.
 * 2. If the roots of a range differ, its leaves are compared, repeatedly as long as fewer leaves
 *    differ each time. Writes in flight make leaves differ briefly, and reading the keys of every
 *    such range would cost more than all client requests together.
 * 3. For the leaves that still differ, the keys are compared one interval at a time, and the
 *    differing records are sent. This step covers all ranges together, so each node passes over its
 *    store once. A partition that either node can no longer compare drops out as unsynced.
 * 4. A partition in which records were sent is compared again, because they may have been lost or
 *    rejected. This ends when it is in sync or a round makes no progress.
 *
 * A thorough comparison does not trust the trees, because they do not reflect corruption in records
 * that have not been read. It compares all keys of every range in which either node has a record,
 * even if that record is corrupt.
 *
 * Invariants:
 * 1. A range is in sync if its roots were equal, or each leaf was equal at some point, or no key in
 *    the remaining leaves differed.
 * 2. The keys of a range with equal roots are read only in a thorough comparison.
 */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../lib/core/base/address.ts';
import { assert, unreachable } from '../../lib/core/base/assert.ts';
import { binaryStringOf, equalBytes } from '../../lib/core/base/bytes.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import {
  type LossReport,
  type Message,
  MessageKind,
  type RangeName,
  type RangeRoot,
  type RangeState,
  type SyncKeys,
  type SyncKeysReply,
  type SyncLeavesReply,
  type SyncRootsReply,
  syncKeys,
  syncLeaves,
  syncRoots,
} from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { DIGEST_BYTES } from '../../lib/core/store/digest.ts';
import type { PartitionKey } from '../../lib/core/store/partition-store.ts';
import type { LossDetector } from '../replica/loss-detector.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import type { RangeKeys } from './range-keys.ts';

export interface ComparisonParts {
  readonly replica: Pick<Replica, 'epochOf' | 'observeEpoch'>;
  readonly trees: RangeTrees;
  readonly keys: RangeKeys;
  readonly transfers: { isFilling(partition: PartitionId): boolean };
  readonly collector: { readonly removingPartition: PartitionId | null };
  readonly losses: Pick<LossDetector, 'isGone' | 'isDown' | 'detectLoss' | 'detectTimeout'>;
  readonly ids: RequestIds;
  /** The node's counters, which show the progress of a long comparison. */
  readonly counts: { syncDifferentCount: number; syncKeyCount: number; syncReceivedCount: number };
}

/** A peer's report of what it has lost in a partition. */
export interface PeerLoss extends LossReport {
  readonly peer: ActorAddress;
  readonly partition: PartitionId;
}

interface ComparisonPlan {
  readonly peer: ActorAddress;
  /** The key ranges to compare. Both nodes replicate all of them. */
  readonly ranges: readonly RangeName[];
  readonly isThorough: boolean;
  /** Only keys in this interval are compared. */
  readonly interval: KeyInterval;
  /** The minimum time to wait for a silent peer. */
  readonly waitMsMin: number;
  /** Reports a record that is corrupt on either node. It may be repaired afterward. */
  readonly onCorrupt: (corrupt: PartitionKey) => void;
}

interface LeavesStep {
  readonly type: 'leaves';
  readonly range: RangeName;
  /**
   * A bitmap of the Merkle tree leaves that differed in every comparison so far, or `null` before
   * the first one.
   */
  readonly suspects: Uint8Array | null;
  /** When to send the request, or 0 to send it immediately. */
  readonly dueMs: number;
}

/**
 * The next request of a comparison, which covers Merkle tree roots first, then leaves, then keys.
 */
type Step =
  | { readonly type: 'roots'; readonly ranges: readonly RangeName[] }
  | LeavesStep
  | { readonly type: 'keys'; readonly after: RecordKey | null };

/** The state of one partition in the comparison of keys. */
interface KeyExchange {
  /** The ranges, each with a bitmap of the leaves to compare, or `null` for all leaves. */
  readonly ranges: Map<RangeName, Uint8Array | null>;
  /** The number of keys that have differed so far. */
  foundCount: number;
  /** The number of keys that are corrupt on one node and missing on the other. */
  lostCount: number;
}

interface PendingRequest {
  readonly message: Message & { readonly requestId: RequestId };
  readonly step: Step;
  /** The last key that the request covers, or `null` for requests about roots or leaves. */
  readonly through: RecordKey | null;
  readonly sentMs: number;
  retryCount: number;
}

/** The state that is assumed for a range that the peer's reply omits. */
const UNKNOWN: RangeState = Object.freeze({
  state: 'building',
  hasCorruptData: false,
  loss: null,
  epoch: 0,
});
/** The maximum number of root hashes in one message. */
const ROOT_COUNT_MAX = 64;
/**
 * The maximum number of times (rounds) that a comparison checks and repairs a range. Ranges that
 * still differ afterward are reported as unsynced.
 */
const ROUND_COUNT_MAX = 8;
/** Nearly all writes in flight between two replica nodes arrive within this time. */
const ARRIVAL_MS = 100;
/** Loss detection starts after this time, and the request is resent if it was lost. */
const RESEND_MS = 500;
const RETRY_COUNT_MAX = 3;
/** A comparison of keys gets more retries, because the next one would start at the first key. */
const KEYS_RETRY_COUNT_MAX = 8;
/**
 * The comparison fails if the peer is silent for this long, or longer if it is slow. An unreachable
 * peer must not block the comparisons with others.
 */
const TIMEOUT_MS = 2000;

export class RangeComparison {
  readonly plan: ComparisonPlan;
  private readonly parts: ComparisonParts;
  /**
   * The next step, or `null` while a request is in flight and after the comparison has finished.
   */
  private step: Step | null;
  private request: PendingRequest | null = null;
  /** Ranges whose roots have not been compared in this round. */
  private unchecked: RangeName[];
  /** Ranges with different roots whose leaves or keys have not been compared yet. */
  private different: RangeName[] = [];
  /** Ranges whose leaves will be compared again, in the order in which they are due. */
  private readonly suspected: LeavesStep[] = [];
  /** The partitions whose keys are compared once all roots and leaves have been. */
  private readonly exchanges = new Map<PartitionId, KeyExchange>();
  /** The ranges in which keys differed, and which are compared again to verify the repair. */
  private repeated: RangeName[] = [];
  /**
   * The partitions in {@link repeated} that differed only in lost records. A lost record is corrupt on
   * one node and missing on the other.
   */
  private readonly lossy = new Set<PartitionId>();
  private roundCount = 1;
  /**
   * The number of keys that differed in this round of comparing the ranges. `earlierFoundCount` is
   * the number for the previous round.
   */
  private foundCount = 0;
  private earlierFoundCount = Number.POSITIVE_INFINITY;
  /**
   * The ranges that were not found to be in sync. The list is complete once the comparison has
   * finished. A thorough comparison omits ranges that differ only in corrupt records, and reports
   * those to `onCorrupt`.
   */
  readonly unsynced: RangeName[] = [];
  /** The ranges in which the peer reported corrupt application data. */
  readonly corruptOnPeer: RangeName[] = [];
  readonly peerLosses: PeerLoss[] = [];
  /** Identifies the reports in {@link peerLosses}, most of which arrive many times. */
  private readonly knownLosses = new Set<string>();
  /** The number of keys that were sent to the peer for comparison. */
  keyCount = 0;
  /**
   * The number of records that were sent to the peer, and the number that the peer reports having
   * sent.
   */
  sentCount = 0;
  receivedCount = 0;
  /**
   * The partitions of which this node has read all records in the compared key interval, whatever
   * their replication factor.
   */
  readonly fullyRead = new Set<PartitionId>();
  /** True if the comparison was aborted, for example because the peer did not respond. */
  hasFailed = false;

  constructor(parts: ComparisonParts, plan: ComparisonPlan) {
    this.parts = parts;
    this.plan = plan;
    this.unchecked = [...plan.ranges];
    this.step = this.nextInRound();
  }

  get isInFlight(): boolean {
    return this.request !== null;
  }

  get isFinished(): boolean {
    return this.step === null && this.request === null;
  }

  /** Sends the next request, if none is in flight. */
  advance(context: Context): void {
    while (this.step !== null) {
      if (this.step.type === 'leaves' && this.awaitsTransfer(this.step.range.partition)) {
        this.unsynced.push(this.step.range);
        this.selectNextStep(context);
        continue;
      }
      if (this.step.type === 'leaves' && context.nowMs < this.step.dueMs) return;
      if (this.awaitsCollection) return;
      this.sendStep(context, this.step);
    }
  }

  /**
   * True if a thorough comparison must wait for tombstone GC before it compares keys again. The peer
   * ignores the records that it has just collected, and this node removes its own last. Until then,
   * no round can make progress, and the repair would fail.
   */
  private get awaitsCollection(): boolean {
    if (!this.plan.isThorough || this.roundCount === 1) return false;
    const { removingPartition } = this.parts.collector;
    return removingPartition !== null && this.exchanges.has(removingPartition);
  }

  /**
   * True if a transfer is fetching the partition, so the comparison would fetch its records again.
   * The transfer may have started after the comparison.
   */
  private awaitsTransfer(partition: PartitionId): boolean {
    return !this.plan.isThorough && this.parts.transfers.isFilling(partition);
  }

  /** Retries a lost request, or fails the comparison if the peer does not respond. */
  onTime(context: Context): void {
    const { request } = this;
    const { losses } = this.parts;
    if (losses.isGone(this.plan.peer)) {
      this.fail();
      return;
    }
    if (request === null || context.nowMs - request.sentMs < RESEND_MS) return;
    const isLost = losses.detectLoss(context, this.plan.peer, request.sentMs);
    const retryCountMax = request.step.type === 'keys' ? KEYS_RETRY_COUNT_MAX : RETRY_COUNT_MAX;
    if (isLost ? request.retryCount === retryCountMax : this.hasTimedOut(context, request)) {
      context.probe.sometimes('anti-entropy: a peer does not respond', true);
      this.fail();
    } else if (isLost) this.retry(context, request);
  }

  private hasTimedOut(context: Context, { sentMs }: PendingRequest): boolean {
    const { losses } = this.parts;
    const { peer, waitMsMin } = this.plan;
    if (context.nowMs - sentMs < waitMsMin) return false;
    return losses.isDown(peer) || losses.detectTimeout(context, peer, sentMs, TIMEOUT_MS);
  }

  /**
   * Sends a lost request again. If the peer's records have arrived without its reply, the keys are
   * listed again, because the old list would make the peer resend those records.
   */
  private retry(context: Context, request: PendingRequest): void {
    const { message, step, retryCount } = request;
    const changed = message.kind === MessageKind.SyncKeys ? this.findChanged(context, message) : [];
    for (const partition of changed) this.addReceived(partition, 1);
    if (step.type === 'keys' && changed.length > 0) this.sendKeys(context, step);
    else this.send(context, step, message, request.through);
    if (this.request !== null) this.request.retryCount = retryCount + 1;
  }

  /** Returns the partition of each local record that was added or changed since a request was sent. */
  private findChanged(context: Context, sent: SyncKeys): PartitionId[] {
    const before = new Set(sent.keys.map((_, index) => versionAt(sent, index)));
    const list = this.parts.keys.list(context, sent);
    return list.partitions.filter((_, index) => !before.has(versionAt(list, index)));
  }

  private addReceived(partition: PartitionId, count: number): void {
    this.exchanges.get(partition)!.foundCount += count;
    this.receivedCount += count;
    this.parts.counts.syncReceivedCount += count;
  }

  /** Stops comparing the keys of the selected partitions, and reports their ranges as unsynced. */
  private dropExchanges(isDropped: (partition: PartitionId) => boolean): void {
    for (const [partition, { ranges }] of this.exchanges) {
      if (!isDropped(partition)) continue;
      this.unsynced.push(...ranges.keys());
      this.exchanges.delete(partition);
    }
  }

  /** Aborts the comparison and reports all remaining ranges as unsynced. */
  fail(): void {
    const sent = this.request?.step ?? this.step;
    if (sent?.type === 'roots') this.unsynced.push(...sent.ranges);
    else if (sent?.type === 'leaves') this.unsynced.push(sent.range);
    this.dropExchanges(() => true);
    const suspected = this.suspected.map(({ range }) => range);
    this.unsynced.push(...this.unchecked, ...this.different, ...suspected, ...this.repeated);
    this.request = null;
    this.step = null;
    this.hasFailed = true;
  }

  // ------------------------------------------------------------------ sending requests to the peer

  private sendStep(context: Context, step: Step): void {
    switch (step.type) {
      case 'roots':
        return this.sendRoots(context, step);
      case 'leaves':
        return this.sendLeaves(context, step);
      case 'keys':
        return this.sendKeys(context, step);
      default:
        return unreachable(step);
    }
  }

  private send(
    context: Context,
    step: Step,
    message: PendingRequest['message'],
    through: RecordKey | null,
  ) {
    const { nowMs } = context;
    this.request = { message, step, through, sentMs: nowMs, retryCount: 0 };
    this.step = null;
    context.send(this.plan.peer, message);
  }

  private sendRoots(context: Context, step: Step & { type: 'roots' }): void {
    const ranges: RangeName[] = [];
    const roots: RangeRoot[] = [];
    for (const range of step.ranges) {
      const root = this.parts.trees.rootOf(range);
      if (root === null) this.handleMissingTree(range);
      else {
        const { partition, replicationFactor } = range;
        ranges.push(range);
        const epoch = this.parts.replica.epochOf(partition);
        roots.push({ partition, replicationFactor, high: root.high, low: root.low, epoch });
      }
    }
    if (roots.length === 0) this.selectNextStep(context);
    else {
      const message = syncRoots({ requestId: this.parts.ids.take(), ranges: roots });
      this.send(context, { type: 'roots', ranges }, message, null);
    }
  }

  private sendLeaves(context: Context, step: Step & { type: 'leaves' }): void {
    const tree = this.parts.trees.treeOf(step.range);
    if (tree === null) {
      this.handleMissingTree(step.range);
      this.selectNextStep(context);
      return;
    }
    const message = syncLeaves({
      requestId: this.parts.ids.take(),
      ...step.range,
      leaves: tree.leaves(),
    });
    this.send(context, step, message, null);
  }

  private sendKeys(context: Context, step: Step & { type: 'keys' }): void {
    this.dropExchanges((partition) => this.awaitsTransfer(partition));
    if (this.exchanges.size === 0) {
      this.request = null;
      return this.selectNextStep(context);
    }
    const { keys, replica, ids, counts } = this.parts;
    const { isThorough, interval, onCorrupt } = this.plan;
    const ranges = [...this.exchanges].flatMap(([partition, exchange]) => {
      const epoch = replica.epochOf(partition);
      return Array.from(exchange.ranges, ([{ replicationFactor }, leaves]) => ({
        partition,
        replicationFactor,
        leaves,
        epoch,
      }));
    });
    const wanted = { ranges, after: step.after, through: interval.through, isThorough };
    const { damagedKeys, ...list } = keys.list(context, wanted);
    for (const corrupt of damagedKeys) {
      onCorrupt(corrupt);
      const exchange = this.exchanges.get(corrupt.partition)!;
      exchange.foundCount++;
      exchange.lostCount++;
    }
    this.keyCount += list.keys.length;
    counts.syncKeyCount += list.keys.length;
    this.send(context, step, syncKeys({ requestId: ids.take(), ...wanted, ...list }), list.through);
  }

  /**
   * Handles a range for which one of the two nodes has no complete Merkle tree. A thorough
   * comparison needs no trees, so it still compares the range's keys. Any other comparison reports
   * the range as unsynced.
   */
  private handleMissingTree(range: RangeName): void {
    if (this.plan.isThorough) this.different.push(range);
    else this.unsynced.push(range);
  }

  // ------------------------------------------------------------------- handling the peer's replies

  onRootsReply(context: Context, { requestId, states }: SyncRootsReply): void {
    const request = this.takeRequest(requestId, 'roots');
    if (request === null) return;
    const { replica } = this.parts;
    for (const [index, range] of request.step.ranges.entries()) {
      const { state, hasCorruptData, loss, epoch } = states[index] ?? UNKNOWN;
      if (hasCorruptData) this.corruptOnPeer.push(range);
      this.addLoss(range.partition, loss);
      context.probe.sometimes(
        'anti-entropy: a peer is still building its Merkle tree',
        state === 'building',
      );
      const isLater = epoch > replica.epochOf(range.partition);
      const isEpochSaved = replica.observeEpoch(context, range.partition, epoch);
      if (state === 'building' || !isEpochSaved) this.handleMissingTree(range);
      // If the peer reports a later GC epoch, the range counts as different even with equal roots.
      // Adopting that epoch may have made this node discard records of the range.
      else if (state === 'different' || isLater) this.different.push(range);
      else if (this.plan.isThorough && (state === 'damaged' || !this.isEmpty(range)))
        this.different.push(range);
      if (state === 'different' && this.roundCount === 1) this.parts.counts.syncDifferentCount++;
    }
    this.selectNextStep(context);
  }

  private addLoss(partition: PartitionId, loss: LossReport | null): void {
    if (loss === null) return;
    const name = [partition, loss.hasAmnesia, ...loss.gaps.map(binaryStringOf)].join();
    if (this.knownLosses.has(name)) return;
    this.knownLosses.add(name);
    this.peerLosses.push({ ...loss, peer: this.plan.peer, partition });
  }

  private isEmpty(range: RangeName): boolean {
    return this.parts.trees.treeOf(range)?.isEmpty ?? false;
  }

  onLeavesReply(context: Context, { requestId, differing, loss }: SyncLeavesReply): void {
    const request = this.takeRequest(requestId, 'leaves');
    if (request === null) return;
    const { range, suspects } = request.step;
    this.addLoss(range.partition, loss);
    if (differing === null) {
      this.handleMissingTree(range);
      this.selectNextStep(context);
      return;
    }
    const left = differing.map((byte, index) => byte & (suspects?.[index] ?? 0xff));
    if (suspects !== null && equalBytes(left, suspects)) {
      this.addExchange(range, left);
      this.selectNextStep(context);
      return;
    }
    const isClear = left.every((byte) => byte === 0);
    context.probe.sometimes('anti-entropy: a difference between leaves is transient', isClear);
    const dueMs = context.nowMs + ARRIVAL_MS;
    if (!isClear) this.suspected.push({ type: 'leaves', range, suspects: left, dueMs });
    this.selectNextStep(context);
  }

  onKeysReply(context: Context, message: SyncKeysReply): void {
    const request = this.takeRequest(message.requestId, 'keys');
    if (request === null) return;
    const { replica, keys } = this.parts;
    const compared = new Set(message.results.map(({ partition }) => partition));
    this.dropExchanges((partition) => !compared.has(partition));
    for (const { partition, loss, wanted, sentCount, epoch } of message.results) {
      this.addLoss(partition, loss);
      this.addReceived(partition, sentCount);
      if (wanted.length > 0) this.addWanted(partition, wanted, request.message as SyncKeys);
      if (replica.observeEpoch(context, partition, epoch)) {
        this.sentCount += keys.send(context, this.plan.peer, partition, wanted);
      }
    }
    if (message.through !== null || request.through !== this.plan.interval.through) {
      this.step = { type: 'keys', after: message.through ?? request.through };
    } else this.endExchanges(context);
  }

  private endExchanges(context: Context): void {
    for (const [partition, { ranges, foundCount, lostCount }] of this.exchanges) {
      this.fullyRead.add(partition);
      const isRepeated = foundCount === 0 && this.roundCount > 1;
      context.probe.sometimes('anti-entropy: a range is in sync when compared again', isRepeated);
      this.foundCount += foundCount;
      if (foundCount > 0) this.repeated.push(...ranges.keys());
      if (foundCount === lostCount) this.lossy.add(partition);
      else this.lossy.delete(partition);
    }
    this.exchanges.clear();
    this.selectNextStep(context);
  }

  /**
   * Counts the keys that the peer wants. A key is corrupt there if the peer asks for its record
   * although this node did not list the key.
   */
  private addWanted(partition: PartitionId, wanted: readonly RecordKey[], sent: SyncKeys): void {
    const listed = new Set(sent.keys.filter((_, index) => sent.partitions[index] === partition));
    const corruptKeys = wanted.filter((key) => !listed.has(key));
    for (const key of corruptKeys) this.plan.onCorrupt({ partition, key });
    const exchange = this.exchanges.get(partition)!;
    exchange.foundCount += wanted.length;
    exchange.lostCount += corruptKeys.length;
  }

  /**
   * Returns and clears the request that a reply belongs to, or returns `null` for a duplicate or
   * late reply.
   */
  private takeRequest<T extends Step['type']>(
    requestId: RequestId,
    type: T,
  ): (PendingRequest & { readonly step: Step & { readonly type: T } }) | null {
    const { request } = this;
    if (request === null || request.message.requestId !== requestId) return null;
    assert(request.step.type === type, 'an answer to the question');
    this.request = null;
    return request as PendingRequest & { readonly step: Step & { readonly type: T } };
  }

  // ----------------------------------------------------------------------- choosing the next step

  private addExchange(range: RangeName, leaves: Uint8Array | null): void {
    const { partition } = range;
    if (!this.exchanges.has(partition)) {
      this.exchanges.set(partition, { ranges: new Map(), foundCount: 0, lostCount: 0 });
    }
    this.exchanges.get(partition)!.ranges.set(range, leaves);
  }

  /** Continues the round. At its end, the repaired ranges are compared again, if there are any. */
  private selectNextStep(context: Context): void {
    this.step = this.nextInRound() ?? this.nextRound(context);
  }

  private nextInRound(): Step | null {
    const { isThorough, interval } = this.plan;
    const ranges = this.unchecked.splice(0, ROOT_COUNT_MAX);
    if (ranges.length > 0) return { type: 'roots', ranges };
    if (isThorough) for (const range of this.different.splice(0)) this.addExchange(range, null);
    const range = this.different.shift();
    if (range !== undefined) return { type: 'leaves', range, suspects: null, dueMs: 0 };
    if (this.suspected.length > 0) return this.suspected.shift()!;
    return this.exchanges.size > 0 ? { type: 'keys', after: interval.after } : null;
  }

  private nextRound(context: Context): Step | null {
    if (this.repeated.length === 0) return null;
    const ranges = this.repeated.splice(0);
    const isBetter = this.foundCount < this.earlierFoundCount;
    context.probe.sometimes('anti-entropy: a comparison makes no progress', !isBetter);
    if (!isBetter || this.roundCount === ROUND_COUNT_MAX) {
      const { isThorough } = this.plan;
      this.unsynced.push(
        ...ranges.filter(({ partition }) => !isThorough || !this.lossy.has(partition)),
      );
      return null;
    }
    this.roundCount++;
    this.earlierFoundCount = this.foundCount;
    this.foundCount = 0;
    if (this.plan.isThorough) this.different = ranges;
    else this.unchecked = ranges;
    return this.nextInRound();
  }
}

/** Returns a string that identifies a listed key and its digest. */
function versionAt(
  { keys, partitions, digests }: Pick<SyncKeys, 'keys' | 'partitions' | 'digests'>,
  index: number,
): string {
  const digest = digests.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES);
  return `${partitions[index]} ${binaryStringOf(digest)}${keys[index]}`;
}
