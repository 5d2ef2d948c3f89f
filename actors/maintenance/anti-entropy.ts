/**
 * Anti-entropy: the replica nodes of a partition compare their Merkle trees and exchange the
 * records that differ (Dynamo §4.7). This repairs what hinted handoff and read repair miss: lost or
 * corrupt records, dropped hints, and keys that are never read.
 *
 * A sweep compares a set of partitions with a set of peers. There are three types:
 * - Periodic: all partitions that this node stores, with one peer per sweep, in round-robin order.
 *   Records that only the peer stores are found by the peer's own sweep.
 * - Pending: the partitions that are marked as needing a comparison, with all their other replica
 *   nodes. The mark is cleared once the partition is in sync with each of them.
 * - Manual: the partitions that a client asked to repair, with their other replica nodes. A second
 *   round follows if a later peer supplied records that the earlier peers may lack. If a thorough
 *   repair finds nothing to compare, the node still scans its own records for corruption.
 *
 * Manual sweeps have the highest priority, followed by pending sweeps. A preempted sweep resumes
 * later. Only one request is in flight at a time, so a node sends no faster than its peer responds.
 * The responder is stateless, and the request limits how much work it does.
 *
 * Invariants:
 * 1. If nothing differs, only root hashes are sent and nothing is written.
 * 2. A partition stops being pending only after it was found in sync with every other replica node.
 * 3. A client that requested a manual repair gets exactly one reply, by its deadline.
 */

import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { intervalOf, wholePartition } from '../../lib/core/base/key-interval.ts';
import type { Background } from '../../lib/core/config/background.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import {
  type RangeRoot,
  type RangeState,
  type RepairRange,
  repairRangeReply,
  type SyncKeys,
  type SyncKeysReply,
  type SyncLeaves,
  type SyncLeavesReply,
  type SyncRoots,
  type SyncRootsReply,
  syncKeysReply,
  syncLeavesReply,
  syncRootsReply,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { isEqualDigest } from '../../lib/core/store/digest.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { ReadCachePublisher } from '../replica/read-cache-publisher.ts';
import type { WalkSource } from '../replica/record-walk.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import { GapRepair, type GapRepairOptions } from './gap-repair.ts';
import { type ComparisonParts, RangeComparison } from './range-comparison.ts';
import { RangeKeys, type SentCounters } from './range-keys.ts';
import { otherOwners, type RepairRequest, Sweep, type SweepPlan } from './sweep.ts';

interface AntiEntropyOptions {
  readonly readCache?: Pick<ReadCachePublisher, 'onRepair'> | null;
  readonly self: ActorAddress;
  /** The default replication factor, which is assumed for partitions without known records. */
  readonly replicationFactor: number;
  readonly ring: Pick<RingView, 'owners' | 'readers' | 'firstFactor'>;
  readonly store: WalkSource;
  readonly replica: Pick<Replica, 'read' | 'epochOf' | 'observeEpoch'>;
  readonly outlines: GapRepairOptions['outlines'];
  readonly metadata: GapRepairOptions['metadata'] &
    Pick<PartitionMetadata, 'nextToSync' | 'finishSync' | 'syncRequestCount'>;
  readonly losses: ComparisonParts['losses'];
  /** Anti-entropy skips a partition until its transfer has finished. */
  readonly transfers: { isFilling(partition: PartitionId): boolean };
  readonly collector: ComparisonParts['collector'];
  readonly trees: RangeTrees;
  readonly ids: RequestIds;
  readonly limits: Pick<InternalLimits, 'syncCountMax'>;
  readonly background: Pick<Background, 'antiEntropyMs'>;
}

/** A node's counters for anti-entropy, the background comparison and repair of replicas. */
export interface AntiEntropyCounters extends SentCounters {
  /**
   * The number of times that this node started to compare its data with another replica to find and
   * repair differences (anti-entropy).
   */
  syncCount: number;
  /**
   * The number of background comparisons with another replica (anti-entropy) that failed because
   * the other node did not respond.
   */
  syncFailedCount: number;
  /**
   * The number of key ranges that this node compared with another replica during background repair
   * (anti-entropy).
   */
  syncRangeCount: number;
  /**
   * The number of key ranges in which background repair (anti-entropy) found a difference between
   * this node and another replica.
   */
  syncDifferentCount: number;
  /**
   * The number of keys that this node sent to other replicas during background repair
   * (anti-entropy), to find out which records differ.
   */
  syncKeyCount: number;
  /**
   * The number of records that other replicas sent to this node during background repair
   * (anti-entropy), as counted by the senders.
   */
  syncReceivedCount: number;
  /**
   * The number of times that background repair (anti-entropy) confirmed that a partition that might
   * have missed writes is the same on all its replicas.
   */
  syncSettledCount: number;
}

/**
 * The maximum number of manual repairs (sweeps that a client requested), including the running one.
 * Further requests are rejected.
 */
const REPAIR_COUNT_MAX = 16;
/** The maximum number of local records that a manual repair scans for corruption in one step. */
const READ_COUNT_MAX = 512;
const PENDING_COUNT_MAX = 1024;
/**
 * The delay between two passes over the partitions that are marked for anti-entropy. Without the
 * delay, a partition that cannot be synchronized would be compared continuously.
 */
const PENDING_RETRY_MS = 1000;
/**
 * The tick interval while a comparison is running. `POLL_MS` applies while partitions that need
 * anti-entropy wait for their next attempt.
 */
const STEP_MS = 20;
const POLL_MS = 100;
/** The delay between two steps of a manual repair's scan of the local records for corruption. */
const READ_MS = 5;

export class AntiEntropy {
  private readonly options: AntiEntropyOptions;
  private readonly keys: RangeKeys;
  readonly gaps: GapRepair;
  private readonly parts: ComparisonParts;
  private readonly manualSweeps: Sweep[] = [];
  private pendingSweep: Sweep | null = null;
  private periodicSweep: Sweep | null = null;
  /**
   * The running comparison with one peer. It belongs to `sweep`, a pass over several partitions.
   */
  private comparison: RangeComparison | null = null;
  private sweep: Sweep | null = null;
  /** When the next periodic comparison with a peer starts, or `null` before the first tick. */
  private nextPeriodicMs: number | null = null;
  private lastPeer = -1;
  private nextPendingMs = 0;
  /**
   * Where the pass over the partitions that are marked for anti-entropy continues. This is the last
   * partition of the previous batch, or `null` at the start of a pass.
   */
  private lastPending: PartitionId | null = null;
  /**
   * The partitions that still need anti-entropy only because some of their replica nodes were down.
   * They are skipped until these nodes are up.
   */
  private readonly blocked = new Set<PartitionId>();
  /** The partitions in which a peer had corrupt application data when they were last synchronized. */
  readonly corruptOnPeers = new Set<PartitionId>();
  private readonly counts = {
    syncCount: 0,
    syncFailedCount: 0,
    syncRangeCount: 0,
    syncDifferentCount: 0,
    syncKeyCount: 0,
    syncReceivedCount: 0,
    syncSettledCount: 0,
  };

  constructor(options: AntiEntropyOptions) {
    this.options = options;
    this.gaps = new GapRepair(options);
    this.keys = new RangeKeys(options);
    const { replica, trees, transfers, collector, ids, losses } = options;
    const { keys, counts } = this;
    this.parts = { replica, trees, transfers, collector, ids, losses, keys, counts };
  }

  get counters(): AntiEntropyCounters {
    return { ...this.counts, ...this.keys.counters };
  }

  /**
   * True if anti-entropy has nothing to do: no comparison is running, and no partition that needs
   * one can be compared now.
   */
  get isIdle(): boolean {
    const hasSweep =
      this.manualSweeps.length > 0 || this.pendingSweep !== null || this.periodicSweep !== null;
    return !hasSweep && this.nextPending(null) === null;
  }

  /**
   * Starts the anti-entropy comparisons that are due, and continues the running one.
   * @returns the delay until the next tick, in milliseconds
   */
  tick(context: Context): number {
    const { nowMs } = context;
    const { antiEntropyMs } = this.options.background;
    // Jitter keeps nodes that start together from running anti-entropy at the same time.
    this.nextPeriodicMs ??= nowMs + context.random.float() * antiEntropyMs;
    this.comparison?.onTime(context);
    this.expireRepairs(context);
    this.advance(context);
    if (this.comparison !== null) return STEP_MS;
    if (this.manualSweeps.length > 0) return READ_MS;
    const periodicMs = Math.max(1, this.nextPeriodicMs - nowMs);
    return this.isIdle ? periodicMs : Math.min(POLL_MS, periodicMs);
  }

  // -------------------------------------------------------------------------- responding to peers

  onSyncRoots(context: Context, source: ActorAddress, message: SyncRoots): void {
    const isBuilding = context.probe.buggify('anti-entropy: report that the trees are incomplete');
    const states = message.ranges.map((range, index) => {
      const state = isBuilding ? 'building' : this.stateOf(context, range);
      const hasCorruptData = this.options.trees.hasCorruptData(range);
      const isFirst = message.ranges[index - 1]?.partition !== range.partition;
      const loss = isFirst ? this.gaps.report(range.partition) : null;
      return { state, hasCorruptData, loss, epoch: this.options.replica.epochOf(range.partition) };
    });
    context.send(source, syncRootsReply({ requestId: message.requestId, states }));
  }

  /**
   * Compares a peer's Merkle tree root with the local root, after checking the epoch of tombstone
   * garbage collection (GC). Equal roots alone prove nothing: both nodes may have been rolled back,
   * and may both store records that GC has removed.
   */
  private stateOf(context: Context, range: RangeRoot): RangeState['state'] {
    const { replica, trees } = this.options;
    if (!trees.isOwner(range) || this.options.transfers.isFilling(range.partition))
      return 'building';
    if (!replica.observeEpoch(context, range.partition, range.epoch)) return 'building';
    const root = trees.rootOf(range);
    if (root === null) return 'building';
    if (isEqualDigest(root, range) && this.hasCorruption(range)) return 'damaged';
    return isEqualDigest(root, range) ? 'equal' : 'different';
  }

  /**
   * True if the range may contain a corrupt record. Such a record is in no Merkle tree and its
   * replication factor is unreadable, so the default factor is assumed.
   */
  private hasCorruption({ partition, replicationFactor }: RangeRoot): boolean {
    const { trees, replicationFactor: usual } = this.options;
    return replicationFactor === usual && trees.corruptCount(partition) > 0;
  }

  /**
   * Cancels the running comparison and the automatic sweeps, whose peers may no longer be replica
   * nodes.
   */
  onRingChanged(): void {
    this.comparison?.fail();
    this.endComparison();
    this.pendingSweep = null;
    this.periodicSweep = null;
    this.blocked.clear();
    this.gaps.schedule();
  }

  onSyncLeaves(context: Context, source: ActorAddress, message: SyncLeaves): void {
    const { trees, transfers } = this.options;
    const isReady = trees.isOwner(message) && !transfers.isFilling(message.partition);
    const tree = isReady ? trees.treeOf(message) : null;
    const differing = tree === null ? null : tree.differingLeaves(message.leaves);
    const loss = this.gaps.report(message.partition);
    context.send(source, syncLeavesReply({ requestId: message.requestId, loss, differing }));
  }

  onSyncKeys(context: Context, source: ActorAddress, message: SyncKeys): void {
    const { replica, trees, transfers } = this.options;
    // This node omits a partition if it is still fetching it, does not replicate one of its ranges,
    // or cannot store the GC epoch. The peer then retries later.
    const declined = new Set<PartitionId>();
    for (const range of message.ranges) {
      const { partition, epoch } = range;
      const isReady =
        trees.isOwner(range) && (message.isThorough || !transfers.isFilling(partition));
      if (!isReady || !replica.observeEpoch(context, partition, epoch)) declined.add(partition);
    }
    const ranges = message.ranges.filter(({ partition }) => !declined.has(partition));
    const { through, differences } = this.keys.compare(context, source, { ...message, ranges });
    const results = Array.from(differences, ([partition, { wanted, sentCount }]) => {
      const loss = this.gaps.report(partition);
      return { partition, loss, wanted, sentCount, epoch: replica.epochOf(partition) };
    });
    context.send(source, syncKeysReply({ requestId: message.requestId, through, results }));
  }

  // -------------------------------------------------------------------------- running comparisons

  onSyncRootsReply(context: Context, _source: ActorAddress, message: SyncRootsReply): void {
    this.comparison?.onRootsReply(context, message);
    this.advance(context);
  }

  onSyncLeavesReply(context: Context, _source: ActorAddress, message: SyncLeavesReply): void {
    this.comparison?.onLeavesReply(context, message);
    this.advance(context);
  }

  onSyncKeysReply(context: Context, _source: ActorAddress, message: SyncKeysReply): void {
    this.comparison?.onKeysReply(context, message);
    this.advance(context);
  }

  /**
   * Runs comparisons with peers until one must wait for a reply, or nothing is left to compare.
   */
  private advance(context: Context): void {
    const isPreempted = this.manualSweeps.length > 0 && this.sweep?.plan.type !== 'manual';
    if (isPreempted && this.comparison?.isInFlight === false) {
      this.sweep!.suspended = this.comparison;
      this.comparison = null;
      this.sweep = null;
    }
    for (;;) {
      if (this.comparison === null && !this.beginComparison(context)) return;
      this.comparison!.advance(context);
      if (!this.comparison!.isFinished) return;
      this.endComparison();
    }
  }

  /**
   * Starts the next comparison with a peer. Manual repairs come first, then partitions that are
   * marked for anti-entropy, then the periodic sweep.
   * @returns `false` if there is nothing to compare
   */
  private beginComparison(context: Context): boolean {
    for (;;) {
      const sweep =
        this.manualSweeps[0] ?? this.beginPending(context) ?? this.beginPeriodic(context);
      if (sweep === null) return false;
      if (sweep.suspended !== null) {
        this.sweep = sweep;
        this.comparison = sweep.suspended;
        sweep.suspended = null;
        return true;
      }
      const { peer } = sweep;
      if (peer === undefined) {
        if (!this.endSweep(context, sweep)) return false;
        continue;
      }
      if (this.options.losses.isDown(peer)) sweep.skipPeer();
      const ranges = sweep.nextRanges();
      if (ranges.length === 0) {
        sweep.goToNextPeer();
        continue;
      }
      const { isThorough } = sweep;
      const { interval, request, partitions } = sweep.plan;
      // A manual repair has no later attempt, so it waits for half of a partition's remaining time.
      const leftMs = request === null ? 0 : request.deadlineMs - context.nowMs;
      this.sweep = sweep;
      this.comparison = new RangeComparison(this.parts, {
        peer,
        ranges,
        isThorough,
        interval,
        waitMsMin: leftMs / partitions.length / 2,
        onCorrupt: (corrupt) => sweep.addCorruptKey(corrupt),
      });
      this.counts.syncCount++;
      return true;
    }
  }

  private endComparison(): void {
    const { comparison, sweep, counts } = this;
    this.comparison = null;
    this.sweep = null;
    if (comparison === null || sweep === null) return;
    counts.syncRangeCount += comparison.plan.ranges.length;
    if (comparison.hasFailed) counts.syncFailedCount++;
    sweep.add(comparison);
  }

  // ---------------------------------------------------- creating and ending sweeps over partitions

  private createSweep(
    type: SweepPlan['type'],
    partitions: readonly PartitionId[],
    peers: readonly ActorAddress[] | null,
    interval = wholePartition,
    request: RepairRequest | null = null,
  ): Sweep {
    const { syncRequestCount } = this.options.metadata;
    const plan = { type, partitions, peers, interval, request, syncRequestCount };
    return new Sweep(this.options, plan);
  }

  /**
   * Completes a sweep (a pass over a set of partitions) after they were compared with its last
   * peer.
   * @returns `false` if a manual repair has more local records to scan at the next tick
   */
  private endSweep(context: Context, sweep: Sweep): boolean {
    switch (sweep.plan.type) {
      case 'periodic':
        this.periodicSweep = null;
        return true;
      case 'pending':
        this.pendingSweep = null;
        this.resolvePending(context, sweep);
        return true;
      case 'manual':
        if (sweep.needsSecondRound) sweep.beginSecondRound();
        else if (this.scanForCorruption(context, sweep)) this.replyToRepair(context, sweep);
        else return false;
        return true;
    }
  }

  /**
   * Returns the running periodic sweep, which compares all stored partitions with one peer, or
   * starts one with the next peer if it is due.
   */
  private beginPeriodic(context: Context): Sweep | null {
    if (this.periodicSweep !== null) return this.periodicSweep;
    if (this.nextPeriodicMs === null || context.nowMs < this.nextPeriodicMs) return null;
    this.nextPeriodicMs = context.nowMs + this.options.background.antiEntropyMs;
    this.gaps.schedule();
    const partitions = this.options.trees.heldPartitions();
    const peer = this.nextPeer(partitions);
    if (peer === null) return null;
    this.lastPeer = peer;
    this.periodicSweep = this.createSweep('periodic', partitions, [peer]);
    return this.periodicSweep;
  }

  /** Returns the next peer in address order that is up and shares a partition with this node. */
  private nextPeer(partitions: readonly PartitionId[]): ActorAddress | null {
    const { ring, trees, self, losses } = this.options;
    const others = new Set<ActorAddress>();
    for (const partition of partitions) {
      const factor = trees.factorsOf(partition).at(-1)!;
      for (const owner of ring.owners(partition, factor)) others.add(owner);
    }
    const up = [...others]
      .filter((peer) => peer !== self && !losses.isDown(peer))
      .sort((a, b) => a - b);
    return up.find((peer) => peer > this.lastPeer) ?? up[0] ?? null;
  }

  // --------------------------------------------------- partitions that are marked for anti-entropy

  /**
   * Returns the running sweep over the partitions that are marked for anti-entropy, or starts the
   * next one if it is due.
   */
  private beginPending(context: Context): Sweep | null {
    if (this.pendingSweep !== null) return this.pendingSweep;
    if (context.nowMs < this.nextPendingMs) return null;
    const partitions: PartitionId[] = [];
    let isBuilding = false;
    let next = this.nextPending(this.lastPending);
    for (; next !== null && partitions.length < PENDING_COUNT_MAX; next = this.nextPending(next)) {
      if (this.options.trees.isComplete(next)) partitions.push(next);
      else isBuilding = true;
    }
    this.lastPending = next === null ? null : partitions.at(-1)!;
    if (next === null)
      this.nextPendingMs = context.nowMs + (isBuilding ? POLL_MS : PENDING_RETRY_MS);
    if (partitions.length === 0) return null;
    this.gaps.beginSweep();
    this.pendingSweep = this.createSweep('pending', partitions, null);
    return this.pendingSweep;
  }

  /**
   * Returns the first partition after `after` that is marked for anti-entropy and can be compared
   * now, or `null`.
   */
  private nextPending(after: PartitionId | null): PartitionId | null {
    const { metadata, losses, transfers } = this.options;
    let next = metadata.nextToSync(after);
    for (; next !== null; next = metadata.nextToSync(next)) {
      const isWaiting =
        this.blocked.has(next) &&
        otherOwners(this.options, next).some((owner) => losses.isDown(owner));
      if (!isWaiting && !transfers.isFilling(next)) return next;
    }
    return null;
  }

  private resolvePending(context: Context, sweep: Sweep): void {
    const { peers, waiting, unsynced } = sweep;
    const { partitions, syncRequestCount } = sweep.plan;
    for (const partition of partitions) {
      this.blocked.delete(partition);
      if (unsynced.has(partition)) continue;
      if (waiting.has(partition)) this.blocked.add(partition);
      // A received record may have a higher replication factor, so the partition may now have more
      // replica nodes than were compared.
      else if (otherOwners(this.options, partition).every((owner) => peers.includes(owner))) {
        if (this.gaps.needsSecondSweep(partition, sweep.corruptOnPeers.has(partition))) continue;
        if (!this.gaps.onSynced(context, partition, sweep.lossesIn(partition))) continue;
        context.probe.sometimes(
          'anti-entropy: a partition that required a sync has converged',
          true,
        );
        this.options.metadata.finishSync(partition, syncRequestCount);
        this.counts.syncSettledCount++;
        if (sweep.corruptOnPeers.has(partition)) this.corruptOnPeers.add(partition);
        else this.corruptOnPeers.delete(partition);
      }
    }
  }

  // ----------------------------------------------------------- manual repairs that clients request

  /** Queues a client's request to compare partitions with all their other replica nodes. */
  repair(context: Context, client: ActorAddress, message: RepairRange): void {
    const { requestId, partitions, prefix, isThorough } = message;
    if (this.manualSweeps.length >= REPAIR_COUNT_MAX) {
      context.send(
        client,
        repairRangeReply({
          requestId,
          status: 'overloaded',
          outcomes: [],
          comparedCount: 0,
          sentCount: 0,
          receivedCount: 0,
          damagedKeys: [],
        }),
      );
      return;
    }
    const deadlineMs = context.nowMs + message.timeoutMs;
    const request = { client, requestId, deadlineMs, isThorough };
    const interval = intervalOf(prefix);
    this.manualSweeps.push(this.createSweep('manual', partitions, null, interval, request));
    this.advance(context);
  }

  /**
   * Scans the next batch of local records for corruption.
   * @returns `true` if the scan is complete
   */
  private scanForCorruption(context: Context, sweep: Sweep): boolean {
    const { unread } = sweep;
    const countMax = context.sliceOf(READ_COUNT_MAX);
    const last = this.keys.findCorruption(context, unread.partitions, unread, countMax, (corrupt) =>
      sweep.addCorruptKey(corrupt),
    );
    sweep.unread = { ...unread, after: last };
    return last === null;
  }

  private expireRepairs(context: Context): void {
    for (const sweep of [...this.manualSweeps]) {
      if (context.nowMs < sweep.plan.request!.deadlineMs) continue;
      context.probe.sometimes('anti-entropy: a manual repair times out', true);
      if (this.sweep === sweep) {
        this.comparison!.fail();
        this.endComparison();
      }
      for (const partition of sweep.plan.partitions) sweep.unsynced.add(partition);
      this.replyToRepair(context, sweep);
    }
  }

  private replyToRepair(context: Context, sweep: Sweep): void {
    this.manualSweeps.splice(this.manualSweeps.indexOf(sweep), 1);
    this.options.readCache?.onRepair();
    const { client, requestId } = sweep.plan.request!;
    const { keyCount: comparedCount, sentCount, receivedCount } = sweep;
    const damagedKeys: RecordKey[] = [];
    const outcomes = sweep.plan.partitions.map((partition) => {
      if (sweep.isThorough) this.gaps.onManualRepair(context, partition, sweep.lossesIn(partition));
      const corruptKeys = this.remainingCorruptKeys(sweep, partition);
      damagedKeys.push(...corruptKeys);
      return this.failureOf(sweep, partition) ?? (corruptKeys.length > 0 ? 'damaged' : 'done');
    });
    const isPartial = outcomes.includes('partial') || outcomes.includes('misrouted');
    const status = isPartial ? 'partial' : damagedKeys.length > 0 ? 'damaged' : 'done';
    context.send(
      client,
      repairRangeReply({
        requestId,
        status,
        outcomes,
        comparedCount,
        sentCount,
        receivedCount,
        damagedKeys,
      }),
    );
  }

  /**
   * Returns the corrupt keys that a manual repair found, except those that have since been repaired
   * or overwritten.
   */
  private remainingCorruptKeys({ damagedKeys }: Sweep, partition: PartitionId): RecordKey[] {
    const { replica } = this.options;
    return [...(damagedKeys.get(partition) ?? [])]
      .filter((key) => !(replica.read(partition, key) instanceof Uint8Array))
      .sort();
  }

  /** Returns why a manual repair has not compared all replicas of a partition, or `null` if it has. */
  private failureOf(
    { unsynced, waiting }: Sweep,
    partition: PartitionId,
  ): 'misrouted' | 'partial' | null {
    const { trees, replicationFactor } = this.options;
    const factorMax = Math.max(trees.factorMax, replicationFactor);
    if (trees.firstFactor(partition) > factorMax) return 'misrouted';
    return unsynced.has(partition) || waiting.has(partition) ? 'partial' : null;
  }
}
