/**
 * Hinted handoff: delivers the records that this node holds for other owners, its hints, to those
 * that lack them (Dynamo §4.6).
 *
 * The node reads through its table of hints in slices, pass after pass while any hint can be
 * delivered. Only deliveries under way are kept in memory, so a crash loses no hint: the node reads
 * the table from the beginning after its start.
 *
 * Invariants:
 * 1. A target is taken off a hint only when it has said, after its commit, that it has that very
 *    record. A hint that has grown in the meantime is sent again.
 * 2. A record is read in the turn that sends it, and travels with the collection epoch that the
 *    node knows in that turn. No collection completes while there is a hint. So a target that calls
 *    a record stale has heard of an attempt that this node has not heard of: the node notes the
 *    epoch and sends the record again. Nothing is dropped because it is old; see
 *    `actors/maintenance/collector.ts`.
 * 3. Each target may have a share of the deliveries under way, and a pause of its own when it
 *    refuses or stays silent. So no target holds up the others.
 * 4. If owners have changed, the present owners get the record.
 */

import {
  type ActorAddress,
  NODE_COUNT_MAX,
  type PartitionId,
  type RecordKey,
  type RequestId,
} from '../../lib/core/base/address.ts';
import { unreachable } from '../../lib/core/base/assert.ts';
import { backoffMs } from '../../lib/core/base/backoff.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { Background } from '../../lib/core/config/background.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import {
  type ReplicaPutReply,
  rangeOwed,
  replicaPut,
  statusOfCopy,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { CORRUPT } from '../../lib/core/store/contract.ts';
import type { Admission } from '../replica/admission.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { Hint, HintId, HintTable } from '../replica/hint-table.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import { TracedHints } from '../replica/traced-hints.ts';

interface HintedHandoffOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'owners'>;
  /** N of buckets that do not set it. */
  readonly replicationFactor: number;
  readonly hints: HintTable;
  readonly metadata: Pick<PartitionMetadata, 'requireSync'>;
  readonly replica: Pick<Replica, 'merge' | 'epochOf' | 'observeEpoch'>;
  readonly peers: Pick<FailureDetector, 'isDown'>;
  readonly admission: Pick<Admission, 'admit'>;
  readonly ids: Pick<RequestIds, 'take'>;
  readonly limits: Pick<Limits, 'handoffCountMax'>;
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
  /** Made of the target, the partition and the key. */
  readonly name: string;
  readonly target: ActorAddress;
  readonly partition: PartitionId;
  readonly key: RecordKey;
  readonly record: Uint8Array;
  readonly deadlineMs: number;
}

/** A target that refused or did not answer is sent nothing until its pause ends. */
interface TargetBackoff {
  readonly endMs: number;
  /** The number of backoffs in a row before this one. */
  readonly retryCount: number;
}

/** A record is sent again if it has no answer after this time. */
const REPLY_TIMEOUT_MS = 2000;
/** The pause of a target doubles with each failure, up to this length. */
const BACKOFF_MS_MAX = 8000;
/** While no hint can be delivered, ticks are this many times further apart. */
const IDLE_FACTOR = 10;
/** Nothing more is sent while records of this many bytes are under way. */
const IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024;
/** Hints that one slice reads. */
const SCAN_COUNT_MAX = 256;
/**
 * A slice ends after this many hints that cannot be sent now, because their targets are busy or
 * down. The next hints are probably for the same targets.
 */
const SKIP_COUNT_MAX = 16;

export class HintedHandoff {
  private readonly options: HintedHandoffOptions;
  private readonly hints: HintTable;
  /** Records that may be under way to one target, so that a slow one leaves room for others. */
  private readonly targetCountMax: number;
  /** Records that were sent and not answered yet, in the order of their deadlines. */
  readonly deliveries = new Map<RequestId, Delivery>();
  /** The names of {@link deliveries}. */
  private readonly deliveryNames = new Set<string>();
  private readonly inFlightCounts = new Uint32Array(NODE_COUNT_MAX);
  private inFlightBytes = 0;
  private readonly backoffs = new Map<ActorAddress, TargetBackoff>();
  /** The hints that the present pass has not read yet; `null` between two passes. */
  private cursor: Iterator<HintId> | null = null;
  /** The hint that could not be sent yet. The pass goes on from here. */
  private next: HintId | null = null;
  /** Hints that were passed over because their target takes no more now. */
  private skippedCount = 0;
  /** This pass has met, or may have missed, a hint for a target that is up. */
  private hasWork = false;
  /** The last pass has met no hint that can be delivered. */
  private isExhausted = false;
  /** Traced writes that left hints here. */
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

  /** Nothing is under way, no hint can be delivered now, and no lost one has yet to be reported. */
  get isIdle(): boolean {
    if (this.deliveries.size > 0 || this.hints.hasDropped) return false;
    return this.hints.count === 0 || this.isExhausted;
  }

  /**
   * A hint was added.
   *
   * @returns `true` if it can be delivered but the next {@link tick} may be far off: the caller
   * then ticks at once
   */
  onHintAdded(target: ActorAddress): boolean {
    if (this.options.peers.isDown(target)) return false;
    const wasExhausted = this.isExhausted;
    this.expectWork();
    return wasExhausted;
  }

  /** A peer is up again: its hints are delivered at once. */
  onPeerUp(context: Context, peer: ActorAddress): void {
    this.backoffs.delete(peer);
    this.expectWork();
    this.scan(context);
  }

  /**
   * A hint that the present pass has gone past may be deliverable now, so another pass is needed.
   */
  expectWork(): void {
    this.hasWork = true;
    this.isExhausted = false;
  }

  /** Sends what can be sent. @returns milliseconds until the next tick */
  tick(context: Context): number {
    const { handoffMs } = this.options.background;
    this.expireDeliveries(context);
    this.scan(context);
    this.reportDropped(context);
    if (!this.isIdle) return handoffMs;
    return this.hints.count === 0 ? Number.POSITIVE_INFINITY : handoffMs * IDLE_FACTOR;
  }

  // ---------------------------------------------------------------------------------------- the scan

  private scan(context: Context): void {
    if (context.probe.buggify('handoff: not now')) return;
    const { skippedCount } = this;
    for (let left = SCAN_COUNT_MAX; left > 0; left--) {
      if (this.skippedCount - skippedCount >= SKIP_COUNT_MAX) return;
      const name = this.next ?? this.nextHintId();
      if (name === null) {
        this.endPass();
        return;
      }
      this.next = name;
      const hint = this.hints.get(name.partition, name.key);
      // If there is no room or no admission, the pass goes on from this hint later.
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
   * Nobody can tell what a damaged hint held, or for whom. So the owners of its partition compare
   * what they have: the first of them is an owner for every N.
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
   * Sends a hint to those of its targets that can take it now. @returns `false` if nothing more can
   * be sent
   */
  private offer(
    context: Context,
    { partition, key }: HintId,
    hint: Hint | typeof CORRUPT,
  ): boolean {
    if (hint === CORRUPT) {
      context.probe.sometimes('handoff: a hint is damaged', true);
      this.hints.drop(context, partition, key);
      return true;
    }
    const owners = this.options.ring.owners(partition, replicationFactorOf(hint.record));
    if (!hint.targets.every((target) => owners.includes(target))) {
      // The next pass finds the new targets.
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

  /** This node has become an owner of the record that it held for others. */
  private adopt(context: Context, partition: PartitionId, key: RecordKey, hint: Hint): void {
    const { self, replica } = this.options;
    const { record } = hint;
    const status = replica.merge(context, partition, key, record, replica.epochOf(partition));
    if (status === 'stored') this.hints.acknowledge(context, partition, key, record, self);
    else this.hasWork = true;
  }

  /** @returns `false` if nothing more can be sent to anybody */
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
    if (this.inFlightCounts[target]! >= this.targetCountMax) {
      this.skippedCount++;
      return true;
    }
    if (!this.hasRoom || !this.options.admission.admit('handoff', 1, context.nowMs)) return false;
    this.send(context, { name, target, partition, key, record });
    return true;
  }

  private get hasRoom(): boolean {
    const { size } = this.deliveries;
    return size < this.options.limits.handoffCountMax && this.inFlightBytes < IN_FLIGHT_BYTES_MAX;
  }

  private send(context: Context, offer: Omit<Delivery, 'deadlineMs'>): void {
    const { name, target, partition, key, record } = offer;
    const requestId = this.tracedHints.tracedId(offer, this.options.ids.take());
    this.deliveries.set(requestId, { ...offer, deadlineMs: context.nowMs + REPLY_TIMEOUT_MS });
    this.deliveryNames.add(name);
    this.inFlightCounts[target]!++;
    this.inFlightBytes += record.length;
    this.counters.handoffSentCount++;
    this.counters.handoffSentBytes += record.length;
    const epoch = this.options.replica.epochOf(partition);
    const copies = [{ partition, key, epoch, hintFor: null, record }];
    context.send(target, replicaPut({ requestId, progress: null, answer: 'synced', copies }));
  }

  // ------------------------------------------------------------------------------------- the answers

  /** The answer to one of the {@link deliveries}. */
  onReplicaPutReply(context: Context, source: ActorAddress, message: ReplicaPutReply): void {
    const delivery = this.deliveries.get(message.requestId);
    if (delivery?.target !== source) return;
    this.forget(message.requestId, delivery);
    this.finish(context, delivery, message);
    // New ones go out when half of them are done, so that a turn does not send just one.
    if (this.deliveries.size <= this.options.limits.handoffCountMax / 2) this.scan(context);
  }

  private finish(context: Context, delivery: Delivery, reply: ReplicaPutReply): void {
    const { status, epoch } = statusOfCopy(reply, 0);
    const { target, partition, key, record } = delivery;
    switch (status) {
      case 'stored':
        this.counters.handoffDeliveredCount++;
        this.backoffs.delete(target);
        this.hints.acknowledge(context, partition, key, record, target);
        if (!this.tracedHints.isEmpty && this.hints.get(partition, key) === null) {
          this.tracedHints.forget(delivery);
        }
        // This node's disk is full, so the target could not be taken off the hint. Without a pause
        // the record would be sent again and again.
        if (this.isStillPending(delivery)) this.backOff(context, target);
        return;
      case 'stale':
        this.counters.handoffStaleCount++;
        context.probe.sometimes('handoff: a target knows of a later collection', true);
        if (!this.options.replica.observeEpoch(context, partition, epoch))
          this.backOff(context, target);
        return;
      case 'disk-full':
      case 'overloaded':
        this.counters.handoffRefusedCount++;
        context.probe.sometimes('handoff: a target refuses', true);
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
    const isEarly = context.probe.buggify('handoff: send again at once');
    for (const [requestId, delivery] of this.deliveries) {
      if (!isEarly && context.nowMs < delivery.deadlineMs) return;
      this.forget(requestId, delivery);
      if (isEarly) continue;
      this.counters.handoffTimeoutCount++;
      context.probe.sometimes('handoff: a target does not answer', true);
      this.backOff(context, delivery.target);
    }
  }

  private forget(requestId: RequestId, { name, target, record }: Delivery): void {
    this.deliveries.delete(requestId);
    this.deliveryNames.delete(name);
    this.inFlightCounts[target]!--;
    this.inFlightBytes -= record.length;
  }

  /** Failures during a pause do not make it longer: they belong to the same one. */
  private backOff(context: Context, target: ActorAddress): void {
    const backOff = this.backoffs.get(target);
    if (backOff !== undefined && context.nowMs < backOff.endMs) return;
    const retryCount = backOff === undefined ? 0 : backOff.retryCount + 1;
    const backoff = { firstMs: this.options.background.handoffMs, maxMs: BACKOFF_MS_MAX };
    this.backoffs.set(target, {
      endMs: context.nowMs + backoffMs(backoff, retryCount),
      retryCount,
    });
  }
}
