/**
 * The initiator side of a Merkle tree comparison with one other replica node (Dynamo §4.7). The
 * peer is stateless, so a lost request can be resent. One request is in flight at a time.
 *
 * 1. The root hashes of all ranges are compared in one request.
 * 2. If the roots of a range differ, its leaves are compared, repeatedly as long as fewer leaves
 *    differ each time. Writes in flight make leaves differ briefly, and reading the keys of every
 *    such range would cost more than all client requests together.
 * 3. For the leaves that still differ, the keys are compared one interval at a time, and the
 *    differing records are sent.
 * 4. A range in which records were sent is compared again, because they may have been lost or
 *    rejected. This ends when the range is in sync or a round makes no progress.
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
import { allLeaves } from '../../lib/core/store/hash-tree.ts';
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
  readonly losses: Pick<LossDetector, 'isGone' | 'isDown' | 'detectLoss' | 'detectTimeout'>;
  readonly ids: RequestIds;
}

/** A peer's report of what it has lost in a partition. */
export interface PeerLoss extends LossReport {
  readonly peer: ActorAddress;
  readonly partition: PartitionId;
}

interface ComparisonPlan {
  readonly peer: ActorAddress;
  /**
   * The key ranges to compare, at most {@link RANGE_COUNT_MAX}. Both nodes replicate all of them.
   */
  readonly ranges: readonly RangeName[];
  readonly isThorough: boolean;
  /** Only keys in this interval are compared. */
  readonly interval: KeyInterval;
  /** The deadline of a manual repair, or `null` for a background comparison. */
  readonly deadlineMs: number | null;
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
  | {
      readonly type: 'keys';
      readonly range: RangeName;
      readonly leaves: Uint8Array;
      readonly after: RecordKey | null;
      /** The number of keys in the range that have differed so far. */
      readonly foundCount: number;
      /** The number of keys in the range that are corrupt on one node and missing on the other. */
      readonly lostCount: number;
    };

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
/** The maximum number of ranges in one message. */
export const RANGE_COUNT_MAX = 64;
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
  /** Ranges with different roots whose leaves or keys have not been compared yet. */
  private different: RangeName[] = [];
  /** Ranges whose leaves will be compared again, in the order in which they are due. */
  private readonly suspected: LeavesStep[] = [];
  /** The ranges in which keys differed, and which are compared again to verify the repair. */
  private repeated: RangeName[] = [];
  /**
   * The ranges in {@link repeated} that differed only in lost records. A lost record is corrupt on
   * one node and missing on the other.
   */
  private readonly lossy = new Set<RangeName>();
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
   * those in {@link damagedKeys}.
   */
  readonly unsynced: RangeName[] = [];
  /** The ranges in which the peer reported corrupt application data. */
  readonly corruptOnPeer: RangeName[] = [];
  readonly peerLosses: PeerLoss[] = [];
  /** Identifies the reports in {@link peerLosses}, most of which arrive many times. */
  private readonly knownLosses = new Set<string>();
  /** The number of ranges whose Merkle tree roots differed when they were first compared. */
  differentCount = 0;
  /** The number of keys that were sent to the peer for comparison. */
  keyCount = 0;
  /**
   * The number of records that were sent to the peer, and the number that the peer reports having
   * sent.
   */
  sentCount = 0;
  receivedCount = 0;
  /** The keys whose record is corrupt on either node. Some may have been repaired since. */
  readonly damagedKeys = new Set<RecordKey>();
  /**
   * True if this node has read all its records in the compared key interval, whatever their
   * replication factor.
   */
  hasReadAll = false;
  /** True if the comparison was aborted, for example because the peer did not respond. */
  hasFailed = false;

  constructor(parts: ComparisonParts, plan: ComparisonPlan) {
    assert(plan.ranges.length <= RANGE_COUNT_MAX, 'ranges of a message');
    this.parts = parts;
    this.plan = plan;
    this.step = { type: 'roots', ranges: plan.ranges };
  }

  get isFinished(): boolean {
    return this.step === null && this.request === null;
  }

  /** Sends the next request, if none is in flight. */
  advance(context: Context): void {
    while (this.step !== null) {
      if (this.step.type !== 'roots' && this.awaitsTransfer(this.step.range)) {
        this.unsynced.push(this.step.range);
        this.selectNextStep(context);
        continue;
      }
      if (this.step.type === 'leaves' && context.nowMs < this.step.dueMs) return;
      this.sendStep(context, this.step);
    }
  }

  /**
   * True if a transfer is fetching the range, so the comparison would fetch the same records again.
   * The transfer may have started after the comparison.
   */
  private awaitsTransfer({ partition }: RangeName): boolean {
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
    if (isLost ? request.retryCount === RETRY_COUNT_MAX : this.hasTimedOut(context, request)) {
      context.probe.sometimes('anti-entropy: a peer does not respond', true);
      this.fail();
    } else if (isLost) this.retry(context, request);
  }

  private hasTimedOut(context: Context, { sentMs }: PendingRequest): boolean {
    const { losses } = this.parts;
    const { peer, deadlineMs } = this.plan;
    // A manual repair has no later attempt, so it waits for at least half of its remaining time.
    if (deadlineMs !== null && context.nowMs < (sentMs + deadlineMs) / 2) return false;
    return losses.isDown(peer) || losses.detectTimeout(context, peer, sentMs, TIMEOUT_MS);
  }

  /**
   * Sends a lost request again. If the peer's records have arrived without its reply, the keys are
   * listed again, because the old list would make the peer resend those records.
   */
  private retry(context: Context, request: PendingRequest): void {
    const { message, step, retryCount } = request;
    const changedCount =
      message.kind === MessageKind.SyncKeys ? this.countChanged(context, message) : 0;
    if (step.type === 'keys' && changedCount > 0) {
      this.receivedCount += changedCount;
      this.sendKeys(context, { ...step, foundCount: step.foundCount + changedCount });
    } else this.send(context, step, message, request.through);
    this.request!.retryCount = retryCount + 1;
  }

  /** Counts the local records that were added or changed since a request listed their interval. */
  private countChanged(context: Context, sent: SyncKeys): number {
    const digestAt = (digests: Uint8Array, index: number): Uint8Array =>
      digests.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES);
    const before = new Map(sent.keys.map((key, index) => [key, digestAt(sent.digests, index)]));
    const { keys, digests } = this.parts.keys.list(
      context,
      sent,
      sent.leaves,
      sent,
      sent.isThorough,
    );
    return keys.filter((key, index) => {
      const digest = before.get(key);
      return digest === undefined || !equalBytes(digest, digestAt(digests, index));
    }).length;
  }

  /** Aborts the comparison and reports all remaining ranges as unsynced. */
  fail(): void {
    const sent = this.request?.step ?? this.step;
    if (sent?.type === 'roots') this.unsynced.push(...sent.ranges);
    else if (sent !== null) this.unsynced.push(sent.range);
    const suspected = this.suspected.map(({ range }) => range);
    this.unsynced.push(...this.different, ...suspected, ...this.repeated);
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
    const { range, leaves, after } = step;
    const interval = { after, through: this.plan.interval.through };
    const { isThorough } = this.plan;
    const list = this.parts.keys.list(context, range, leaves, interval, isThorough);
    const { keys, digests, through, damagedKeys } = list;
    for (const key of damagedKeys) this.damagedKeys.add(key);
    const requestId = this.parts.ids.take();
    const epoch = this.parts.replica.epochOf(range.partition);
    const message = syncKeys({
      requestId,
      ...range,
      leaves,
      after,
      through,
      keys,
      digests,
      epoch,
      isThorough,
    });
    this.keyCount += keys.length;
    const foundCount = step.foundCount + damagedKeys.length;
    const lostCount = step.lostCount + damagedKeys.length;
    this.send(context, { ...step, foundCount, lostCount }, message, through);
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
      this.addLoss(range, loss);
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
      if (state === 'different' && this.roundCount === 1) this.differentCount++;
    }
    this.selectNextStep(context);
  }

  private addLoss({ partition }: RangeName, loss: LossReport | null): void {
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
    this.addLoss(range, loss);
    if (differing === null) {
      this.handleMissingTree(range);
      this.selectNextStep(context);
      return;
    }
    const left = differing.map((byte, index) => byte & (suspects?.[index] ?? 0xff));
    if (suspects !== null && equalBytes(left, suspects)) {
      this.step = this.firstKeys(range, left);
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
    const { range } = request.step;
    this.addLoss(range, message.loss);
    const { wanted } = message;
    let { lostCount } = request.step;
    if (wanted.length > 0) lostCount += this.addPeerCorruption(wanted, request.message);
    if (this.parts.replica.observeEpoch(context, range.partition, message.epoch)) {
      this.sentCount += this.parts.keys.send(context, this.plan.peer, range.partition, wanted);
    }
    this.receivedCount += message.sentCount;
    const foundCount = request.step.foundCount + wanted.length + message.sentCount;
    if (message.through !== null || request.through !== this.plan.interval.through) {
      const after = message.through ?? request.through;
      this.step = { ...request.step, after, foundCount, lostCount };
      return;
    }
    this.hasReadAll = true;
    const isRepeated = foundCount === 0 && this.roundCount > 1;
    context.probe.sometimes('anti-entropy: a range is in sync when compared again', isRepeated);
    this.foundCount += foundCount;
    if (foundCount > 0) this.repeated.push(range);
    if (foundCount === lostCount) this.lossy.add(range);
    else this.lossy.delete(range);
    this.selectNextStep(context);
  }

  /**
   * Records the keys that are corrupt on the peer. A key counts as corrupt there if the peer asks
   * for its record although this node did not list the key.
   * @returns the number of such keys
   */
  private addPeerCorruption(wanted: readonly RecordKey[], sent: Message): number {
    const named = new Set(sent.kind === MessageKind.SyncKeys ? sent.keys : []);
    const corruptKeys = wanted.filter((key) => !named.has(key));
    for (const key of corruptKeys) this.damagedKeys.add(key);
    return corruptKeys.length;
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

  private firstKeys(range: RangeName, leaves: Uint8Array): Step {
    const { after } = this.plan.interval;
    return { type: 'keys', range, leaves, after, foundCount: 0, lostCount: 0 };
  }

  /**
   * Continues with the next range that differs. If there is none, it compares the repaired ranges
   * again, or finishes the comparison.
   */
  private selectNextStep(context: Context): void {
    this.step = this.nextRange() ?? this.nextRound(context);
  }

  private nextRange(): Step | null {
    const range = this.different.shift();
    if (range === undefined) return this.suspected.shift() ?? null;
    return this.plan.isThorough
      ? this.firstKeys(range, allLeaves())
      : { type: 'leaves', range, suspects: null, dueMs: 0 };
  }

  private nextRound(context: Context): Step | null {
    if (this.repeated.length === 0) return null;
    const ranges = this.repeated.splice(0);
    const isBetter = this.foundCount < this.earlierFoundCount;
    context.probe.sometimes('anti-entropy: a comparison makes no progress', !isBetter);
    if (!isBetter || this.roundCount === ROUND_COUNT_MAX) {
      const { isThorough } = this.plan;
      this.unsynced.push(...ranges.filter((range) => !isThorough || !this.lossy.has(range)));
      return null;
    }
    this.roundCount++;
    this.earlierFoundCount = this.foundCount;
    this.foundCount = 0;
    if (!this.plan.isThorough) return { type: 'roots', ranges };
    this.different = ranges;
    return this.nextRange();
  }
}
