/**
 * Hinted handoff: delivers hints to the replica nodes that missed them (Dynamo §4.6). A hint is a
 * record that this node holds for a node that was unreachable, its target.
 *
 * The node scans its hint table in small batches, and repeats the pass as long as any hint is
 * deliverable. Only the deliveries in flight are kept in memory, so a crash loses no hint: after a
 * restart, the node scans the table from the beginning.
 *
 * Invariants:
 * 1. A target is removed from a hint only after it has committed and acknowledged exactly that
 *    record. A hint that changed in the meantime is sent again.
 * 2. A record is read in the turn that sends it, and carries the GC epoch that the node knows in
 *    that turn. No GC round completes while a hint exists. A target that rejects a record as stale
 *    has therefore only seen an attempted round that this node missed, so the node stores the epoch
 *    and resends the record. No hint is dropped because of its age (see
 *    `actors/maintenance/collector.ts`).
 * 3. Each target may use only part of the deliveries in flight, and has its own backoff after a
 *    rejection, a loss or a misdirected hint. Overdue deliveries pause their own target, and do not
 *    count against the shared limits. One target therefore cannot block the others.
 * 4. If the replica nodes of a key have changed, the record goes to the current ones.
 */
import {
  type ActorAddress,
  NODE_COUNT_MAX,
  type PartitionId,
  type RecordKey,
  type RequestId,
} from '../../lib/core/base/address.ts';
import { assert, unreachable } from '../../lib/core/base/assert.ts';
import { backoffMs } from '../../lib/core/base/backoff.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { Background } from '../../lib/core/config/background.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import {
  type ReplicaPutReply,
  rangeOwed,
  replicaPut,
  statusOfWrite,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { Hint, HintId, HintTable } from '../replica/hint-table.ts';
import type { LossDetector } from '../replica/loss-detector.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import { TracedHints } from '../replica/traced-hints.ts';

interface HintedHandoffOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'owners'>;
  /** The default replication factor. */
  readonly replicationFactor: number;
  readonly hints: HintTable;
  readonly metadata: Pick<PartitionMetadata, 'requireSync'>;
  readonly replica: Pick<Replica, 'merge' | 'epochOf' | 'observeEpoch'>;
  readonly peers: Pick<FailureDetector, 'isDown'>;
  readonly losses: Pick<LossDetector, 'detectLoss'>;
  readonly ids: Pick<RequestIds, 'take'>;
  readonly limits: Pick<InternalLimits, 'handoffCountMax'>;
  readonly background: Pick<Background, 'handoffMs'>;
}

/** A node's counters for hinted handoff, which delivers writes to nodes that missed them. */
export interface HandoffCounters {
  /**
   * The number of records that this node forwarded to nodes that had missed them while they were
   * unreachable (hinted handoff).
   */
  handoffSentCount: number;
  /**
   * The total size in bytes of the records that this node forwarded to nodes that had missed them
   * (hinted handoff).
   */
  handoffSentBytes: number;
  /**
   * The number of writes that this node successfully forwarded to nodes that had missed them
   * (hinted handoff).
   */
  handoffDeliveredCount: number;
  /**
   * The number of times that this node forwarded a write to a node that had missed it (hinted
   * handoff), and that node rejected it as possibly outdated. A node does this if it has purged
   * deleted keys in the meantime, so that an old write cannot bring one back.
   */
  handoffStaleCount: number;
  /**
   * The number of times that this node forwarded a write to a node that had missed it (hinted
   * handoff), and that node rejected it because it was overloaded or its disk was full.
   */
  handoffRefusedCount: number;
  /**
   * The number of times that this node forwarded a write to a node that had missed it (hinted
   * handoff), and got no response in time.
   */
  handoffTimeoutCount: number;
}

interface Delivery {
  /** Identifies the delivery by its target, partition and key. */
  readonly name: string;
  readonly target: ActorAddress;
  readonly partition: PartitionId;
  readonly key: RecordKey;
  readonly record: Uint8Array;
  readonly sentMs: number;
  isOverdue: boolean;
}

/** The backoff of a target. Nothing is sent to it until `endMs`. */
interface TargetBackoff {
  readonly endMs: number;
  /** The number of backoffs that have started since the last successful delivery. */
  count: number;
}

/** A delivery is overdue after this time. It is repeated only if it turns out to be lost. */
const REPLY_TIMEOUT_MS = 2000;
/** A target's backoff doubles with each failure, up to this limit. */
const BACKOFF_MS_MAX = 8000;
/** While no hint is deliverable, the tick interval is multiplied by this factor. */
const IDLE_FACTOR = 10;
/** The interval between batches of hints while requests compete for the thread. */
const CONTENDED_TICK_MS = 15;
/** No further hints are sent while this many bytes are in flight. */
const IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024;
/** The maximum number of hints that one scan step reads. */
const SCAN_COUNT_MAX = 256;
/**
 * A scan step ends after skipping this many hints whose targets are busy, because the following
 * hints probably have the same targets.
 */
const SKIP_COUNT_MAX = 16;

export class HintedHandoff {
  private readonly options: HintedHandoffOptions;
  private readonly hints: HintTable;
  /**
   * The maximum number of hints in flight to one target, so that a slow target leaves room for
   * others.
   */
  private readonly targetCountMax: number;
  /** The hints in flight, oldest first. */
  readonly deliveries = new Map<RequestId, Delivery>();
  /** The `name` of each entry in {@link deliveries}. */
  private readonly deliveryNames = new Set<string>();
  private readonly inFlightCounts = new Uint32Array(NODE_COUNT_MAX);
  private readonly overdueCounts = new Uint32Array(NODE_COUNT_MAX);
  /** The number and total size of the deliveries that are not overdue. */
  private activeCount = 0;
  private activeBytes = 0;
  private readonly backoffs = new Map<ActorAddress, TargetBackoff>();
  /**
   * Iterates over the hints that the current pass has not read yet. It is `null` between passes.
   */
  private cursor: Iterator<HintId> | null = null;
  /** The hint that could not be sent yet, at which the scan of the hint table resumes. */
  private next: HintId | null = null;
  /** The number of hints that were skipped because their target had too many in flight. */
  private skippedCount = 0;
  /**
   * True if the hint table needs another pass. The current pass has found, or may have missed, a
   * hint whose target node is up.
   */
  private hasWork = false;
  /** True if the last pass over the hint table found no deliverable hint. */
  private isExhausted = false;
  /** The traced writes that left hints on this node. */
  readonly tracedHints = new TracedHints();
  readonly counters: HandoffCounters = {
    handoffSentCount: 0,
    handoffSentBytes: 0,
    handoffDeliveredCount: 0,
    handoffStaleCount: 0,
    handoffRefusedCount: 0,
    handoffTimeoutCount: 0,
  };

  constructor(options: HintedHandoffOptions) {
    this.options = options;
    this.hints = options.hints;
    this.targetCountMax = Math.ceil(options.limits.handoffCountMax / 2);
  }

  /** True if all remaining hints wait for nodes that are down, and all dropped ones are reported. */
  get isIdle(): boolean {
    if (this.activeCount > 0 || this.hints.hasDropped) return false;
    return this.hints.count === 0 || this.isExhausted;
  }

  /**
   * Handles a newly stored hint.
   * @returns `true` if the caller should call {@link tick} now, because the hint is deliverable and
   * the next tick may be far off
   */
  onHintAdded(target: ActorAddress): boolean {
    if (this.options.peers.isDown(target)) return false;
    const wasExhausted = this.isExhausted;
    this.expectWork();
    return wasExhausted;
  }

  /**
   * Backs off from the target of a record that was forwarded to this node by mistake, because nodes
   * whose rings differ would pass it around in a tight loop. Only a delivery allows the next such
   * backoff, so that a stream of these records cannot starve the target.
   */
  onMisdirected(context: Context, target: ActorAddress): void {
    if ((this.backoffs.get(target)?.count ?? 0) === 0) this.backOff(context, target);
  }

  /** Starts delivering a peer's hints immediately when the peer is up again. */
  onPeerUp(context: Context, peer: ActorAddress): void {
    this.backoffs.delete(peer);
    this.expectWork();
    this.scan(context);
  }

  /**
   * Requests another pass over the hint table. A hint may have become deliverable after the current
   * pass read it.
   */
  expectWork(): void {
    this.hasWork = true;
    this.isExhausted = false;
  }

  /**
   * Detects lost deliveries and sends the hints that are deliverable.
   * @returns the delay until the next tick, in milliseconds
   */
  tick(context: Context): number {
    const { handoffMs } = this.options.background;
    this.expireDeliveries(context);
    this.scan(context);
    this.reportDropped(context);
    const isSending = context.isContended && this.activeCount > 0;
    if (!this.isIdle) return isSending ? Math.min(CONTENDED_TICK_MS, handoffMs) : handoffMs;
    const isEmpty = this.hints.count === 0 && this.deliveries.size === 0;
    return isEmpty ? Number.POSITIVE_INFINITY : handoffMs * IDLE_FACTOR;
  }

  // ---------------------------------------------------------------------- scanning the hint table

  private scan(context: Context): void {
    if (context.probe.buggify('handoff: skip a scan')) return;
    const { skippedCount } = this;
    for (let left = context.sliceOf(SCAN_COUNT_MAX); left > 0; left--) {
      if (this.skippedCount - skippedCount >= SKIP_COUNT_MAX) return;
      const name = this.next ?? this.nextHintId();
      if (name === null) {
        this.endPass();
        return;
      }
      this.next = name;
      const hint = this.hints.get(name.partition, name.key);
      // If a limit stops the hint, the pass resumes from it later.
      if (hint !== null && !this.offer(context, name, hint)) return;
      this.next = null;
    }
  }

  private nextHintId(): HintId | null {
    this.cursor ??= this.hints.ids();
    const { done, value } = this.cursor.next();
    if (done !== true) return value;
    this.cursor = null;
    return null;
  }

  /**
   * Requests anti-entropy for the partitions in which corrupt hints were dropped, because the
   * content and targets of those hints are unknown. The request goes to the replica nodes for the
   * default replication factor. That is enough, because the first replica node stores all keys of
   * the partition, whatever their factor.
   */
  private reportDropped(context: Context): void {
    const { self, ring, metadata, replicationFactor } = this.options;
    for (const partition of this.hints.takeDropped()) {
      for (const owner of ring.owners(partition, replicationFactor)) {
        if (owner === self) metadata.requireSync(partition);
        else context.send(owner, rangeOwed({ partition }));
      }
    }
  }

  private endPass(): void {
    this.isExhausted = !this.hasWork;
    this.hasWork = false;
  }

  /**
   * Sends a hint to those of its targets that can accept it now.
   * @returns `false` if a limit prevents further sends
   */
  private offer(
    context: Context,
    { partition, key }: HintId,
    hint: Hint | typeof CORRUPT,
  ): boolean {
    if (hint === CORRUPT) {
      context.probe.sometimes('handoff: a hint is corrupt', true);
      this.hints.drop(context, partition, key);
      return true;
    }
    const owners = this.options.ring.owners(partition, replicationFactorOf(hint.record));
    if (!hint.targets.every((target) => owners.includes(target))) {
      // The next pass over the hint table delivers the hint to its new targets.
      this.hasWork = true;
      this.hints.retarget(partition, key, owners);
      return true;
    }
    for (const target of hint.targets) {
      if (target === this.options.self) this.adopt(context, partition, key, hint);
      else if (!this.offerTo(context, target, partition, key, hint.record)) return false;
    }
    return true;
  }

  /**
   * Merges a hint into the local replica, because this node has become one of the key's replica
   * nodes.
   */
  private adopt(context: Context, partition: PartitionId, key: RecordKey, hint: Hint): void {
    const { self, replica } = this.options;
    const { record } = hint;
    const status = replica.merge(context, partition, key, record, replica.epochOf(partition));
    if (status === 'stored') this.hints.acknowledge(context, partition, key, record, self);
    else this.hasWork = true;
  }

  /**
   * Sends a hint to one target, unless that target is down, busy or in backoff.
   * @returns `false` if nothing more can be sent to any target
   */
  private offerTo(
    context: Context,
    target: ActorAddress,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
  ): boolean {
    if (this.options.peers.isDown(target)) return true;
    this.hasWork = true;
    const name = `${target},${partition},${key}`;
    if (this.deliveryNames.has(name)) return true;
    if (context.nowMs < (this.backoffs.get(target)?.endMs ?? 0)) return true;
    if (this.overdueCounts[target]! > 0) return true;
    if (this.inFlightCounts[target]! >= context.sliceOf(this.targetCountMax)) {
      this.skippedCount++;
      return true;
    }
    if (!this.hasRoom) return false;
    this.send(context, { name, target, partition, key, record });
    return true;
  }

  private get hasRoom(): boolean {
    return (
      this.activeCount < this.options.limits.handoffCountMax &&
      this.activeBytes < IN_FLIGHT_BYTES_MAX
    );
  }

  private send(context: Context, offer: Omit<Delivery, 'sentMs' | 'isOverdue'>): void {
    const { name, target, partition, key, record } = offer;
    assert(target !== this.options.self, 'a node does not send a hint to itself');
    assert(
      !this.deliveryNames.has(name),
      'a hint has at most one delivery in flight to each target',
    );
    assert(
      this.activeCount < this.options.limits.handoffCountMax,
      'the number of active deliveries stays within its limit',
    );
    const requestId = this.tracedHints.tracedId(offer, this.options.ids.take());
    this.deliveries.set(requestId, { ...offer, sentMs: context.nowMs, isOverdue: false });
    this.deliveryNames.add(name);
    this.inFlightCounts[target]!++;
    this.activeCount++;
    this.activeBytes += record.length;
    this.counters.handoffSentCount++;
    this.counters.handoffSentBytes += record.length;
    const epoch = this.options.replica.epochOf(partition);
    const copies = [{ partition, key, epoch, hintFor: null, record }];
    context.send(target, replicaPut({ requestId, progress: null, answer: 'synced', copies }));
  }

  // ----------------------------------------------------------------- handling the targets' replies

  /** Handles the reply to one of the {@link deliveries}. */
  onReplicaPutReply(context: Context, source: ActorAddress, message: ReplicaPutReply): void {
    const delivery = this.deliveries.get(message.requestId);
    if (delivery?.target !== source) return;
    this.forget(message.requestId, delivery);
    this.finish(context, delivery, message);
    // While requests compete for the thread, only the ticks send hints, in their time slices.
    if (context.isContended) return;
    // The scan resumes only when at most half of the allowed hints are in flight, so that one turn
    // sends several hints.
    if (this.activeCount <= this.options.limits.handoffCountMax / 2) this.scan(context);
  }

  private finish(context: Context, delivery: Delivery, reply: ReplicaPutReply): void {
    const { status, epoch } = statusOfWrite(reply, 0);
    const { target, partition, key, record } = delivery;
    const backoff = this.backoffs.get(target);
    switch (status) {
      case 'stored':
        this.counters.handoffDeliveredCount++;
        // A running backoff continues, or two misdirected hints that cross would never wait.
        if (backoff !== undefined) backoff.count = 0;
        this.hints.acknowledge(context, partition, key, record, target);
        if (!this.tracedHints.isEmpty && this.hints.get(partition, key) === null) {
          this.tracedHints.forget(delivery);
        }
        // If this node's disk is full, the target could not be removed from the hint. Without a
        // backoff, the record would be resent in a tight loop.
        if (this.isStillPending(delivery)) this.backOff(context, target);
        return;
      case 'stale':
        this.counters.handoffStaleCount++;
        context.probe.sometimes('handoff: a target has a later GC epoch', true);
        if (!this.options.replica.observeEpoch(context, partition, epoch))
          this.backOff(context, target);
        return;
      case 'disk-full':
      case 'overloaded':
        this.counters.handoffRefusedCount++;
        context.probe.sometimes('handoff: a target rejects a hint', true);
        this.backOff(context, target);
        return;
      default:
        unreachable(status);
    }
  }

  private isStillPending({ target, partition, key, record }: Delivery): boolean {
    const hint = this.hints.get(partition, key);
    if (hint === null || hint === CORRUPT || !hint.targets.includes(target)) return false;
    return equalBytes(hint.record, record);
  }

  private expireDeliveries(context: Context): void {
    const isEarly = context.probe.buggify('handoff: resend at once');
    for (const [requestId, delivery] of this.deliveries) {
      if (!isEarly) {
        if (context.nowMs - delivery.sentMs < REPLY_TIMEOUT_MS) return;
        if (!delivery.isOverdue) this.markOverdue(delivery);
        if (!this.options.losses.detectLoss(context, delivery.target, delivery.sentMs)) continue;
      }
      this.forget(requestId, delivery);
      if (isEarly) continue;
      context.probe.sometimes('handoff: a target does not respond', true);
      this.backOff(context, delivery.target);
    }
  }

  private markOverdue(delivery: Delivery): void {
    assert(!delivery.isOverdue && this.activeCount > 0, 'only an active delivery becomes overdue');
    delivery.isOverdue = true;
    this.counters.handoffTimeoutCount++;
    this.overdueCounts[delivery.target]!++;
    this.activeCount--;
    this.activeBytes -= delivery.record.length;
  }

  private forget(requestId: RequestId, { name, target, record, isOverdue }: Delivery): void {
    assert(this.inFlightCounts[target]! > 0, 'a delivery counts as in flight until it ends');
    assert(
      (isOverdue ? this.overdueCounts[target]! : this.activeCount) > 0,
      'a delivery counts as either overdue or active',
    );
    this.deliveries.delete(requestId);
    this.deliveryNames.delete(name);
    this.inFlightCounts[target]!--;
    if (isOverdue) this.overdueCounts[target]!--;
    else {
      this.activeCount--;
      this.activeBytes -= record.length;
    }
  }

  /** Starts a target's next backoff. Failures during a backoff do not extend it. */
  private backOff(context: Context, target: ActorAddress): void {
    const { endMs = 0, count = 0 } = this.backoffs.get(target) ?? {};
    if (context.nowMs < endMs) return;
    const limits = { firstMs: this.options.background.handoffMs, maxMs: BACKOFF_MS_MAX };
    this.backoffs.set(target, {
      endMs: context.nowMs + backoffMs(limits, count),
      count: count + 1,
    });
  }
}
