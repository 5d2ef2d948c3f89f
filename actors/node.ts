/**
 * The node actor, which dispatches each message to the responsible component in
 * {@link Node.receive} (Dynamo §5: request coordination, membership and failure detection, and a
 * persistence engine). `node-parts.ts` constructs the components.
 *
 * - `request/`: the coordinator executes client requests, and the replica server responds to the
 *   coordinators on other nodes.
 * - `replica/`: the node's records and hints, their metadata, and the failure detector.
 * - `ring/`: gossip, and the transfer of partitions between nodes.
 * - `maintenance/`: hinted handoff, anti-entropy, the scrub and tombstone garbage collection. They
 *   run in the background, throttled by admission control.
 */

import { type ActorAddress, isClientAddress, type PartitionId } from '../lib/core/base/address.ts';
import { assert, unreachable } from '../lib/core/base/assert.ts';
import { isHeartbeat } from '../lib/core/protocol/heartbeat.ts';
import {
  backgroundTimeout,
  type ClientGet,
  type ClientPut,
  type ClientScan,
  type Message,
  MessageKind,
  type TracedRequest,
} from '../lib/core/protocol/messages.ts';
import { rejectionOfRequest } from '../lib/core/protocol/rejections.ts';
import { memberAt } from '../lib/core/ring/ring.ts';
import type { Actor, Context } from '../lib/core/runtime/actor.ts';
import type { NodeRingReport } from '../lib/core/runtime/host.ts';
import type { AntiEntropyCounters } from './maintenance/anti-entropy.ts';
import type { CollectorCounters } from './maintenance/collector.ts';
import type { GapCounters } from './maintenance/gap-repair.ts';
import type { HandoffCounters } from './maintenance/hinted-handoff.ts';
import { needsPolls } from './maintenance/poll-timer.ts';
import type { ScrubCounters } from './maintenance/scrub.ts';
import { NodeParts } from './node-parts.ts';
import type { AdmissionStats } from './replica/admission.ts';
import type { PeerStats } from './replica/failure-detector.ts';
import type { HintCounters } from './replica/hint-table.ts';
import type { RecordCounters } from './replica/record-count.ts';
import type { ReplicaCounters } from './replica/replica.ts';
import type { CoordinatorCounters } from './request/coordinator.ts';
import type { ReleaseCounters } from './ring/partition-handover.ts';
import type { TransferCounters } from './ring/transfer.ts';

/** The health of a peer node as one node sees it, together with the peer's ID. */
export interface NamedPeerStats extends PeerStats {
  /** The peer's node ID. */
  readonly id: string;
  /**
   * The number of writes that the peer missed and that this node is holding to deliver later
   * (hints).
   */
  readonly hintCount: number;
}

/**
 * A node's counters, which start at 0 when the node starts, and its current gauges. The API reference
 * lists those that matter for monitoring. The type declarations and the help texts of
 * `cluster.metrics()` describe the others, which mostly count the steps of background work.
 */
export interface NodeCounters
  extends CoordinatorCounters,
    ReplicaCounters,
    HintCounters,
    HandoffCounters,
    AntiEntropyCounters,
    GapCounters,
    ScrubCounters,
    CollectorCounters,
    ReleaseCounters,
    TransferCounters,
    RecordCounters {
  /** The number of records that read repair sent to stale replicas. */
  readonly repairCount: number;
  /**
   * The number of hints that this node currently holds. A hint is a write that is kept for an
   * unreachable node and delivered when that node is back.
   */
  readonly hintCount: number;
  /**
   * The total size in bytes of the writes that this node holds for unreachable nodes (hints),
   * including their keys.
   */
  readonly hintBytes: number;
  /**
   * The number of partitions (hash ranges) in which this node may be missing writes. It returns to
   * 0 once background repair (anti-entropy) has synchronized them with the other replicas.
   */
  readonly behindCount: number;
  /**
   * The number of partitions that this node still has to synchronize with their other replicas,
   * because either this node or another replica may be missing writes.
   */
  readonly owedCount: number;
}

/**
 * The actor that implements one node: it coordinates requests, stores replicas and runs background
 * tasks.
 */
export class Node extends NodeParts implements Actor {
  start(context: Context): void {
    this.ids.start(context.random);
    this.replica.start(context);
    context.probe.sometimes('node: a shutdown snapshot is restored', this.snapshot.isRestored);
    this.rejoinCheck.tick(context);
    this.gossip.tick(context);
    const peers = this.ring.addresses.filter(
      (peer) => peer !== context.self && !this.detector.isDown(peer),
    );
    // Any member may have seen this store's last commit, unless it has just started too.
    const { isOpening } = this.options;
    // The first turn of a large cluster takes so long that the replies would make all peers look slow.
    if (!isOpening || peers.every((peer) => this.detector.isMonitored(peer))) {
      for (const peer of peers) this.monitor.probe(context, peer);
    }
    if (!isOpening) this.rejoinCheck.awaitProgress(context, peers);
    this.tasks.start(context);
    context.schedule(0, backgroundTimeout({ task: 'detect' }));
  }

  // ----------------------------------------------------------------- dispatching incoming messages

  receive(context: Context, source: ActorAddress, message: Message): void {
    // A delay report does not show that the peer is alive, because reports continue if its disk hangs.
    if (message.kind === MessageKind.NodeDelay) {
      return this.detector.onDelayReport(source, message.delayMs, context.nowMs);
    }
    const isPeer = source !== context.self && !isClientAddress(source);
    // A MemberStatus message does not show that the peer is alive: the host sends it, although its
    // source address is the peer's.
    if (isPeer && message.kind !== MessageKind.MemberStatus) {
      const change = this.detector.onMessage(source, context.nowMs);
      if (change !== null) this.monitor.report(context, change);
    }
    if (this.pollTimer.isQuiet && source !== context.self && !isHeartbeat(message.kind)) {
      if (needsPolls(message.kind, this.ring.members.length)) this.onActivity(context);
    }
    switch (message.kind) {
      // Client requests, and the replicas' replies to this node's coordinator.
      case MessageKind.ClientGet:
        if (!this.isCoordinatorOf(context, source, message)) return;
        return this.coordinator.onClientGet(context, source, message);
      case MessageKind.ClientPut:
        if (!this.isCoordinatorOf(context, source, message)) return;
        return this.onClientPut(context, source, message);
      case MessageKind.ClientScan:
        if (!this.isCoordinatorOf(context, source, message)) return;
        return this.coordinator.onClientScan(context, source, message);
      case MessageKind.WithdrawRequest:
        return this.coordinator.puts.onWithdrawRequest(context, source, message);
      case MessageKind.DirectPut:
        return this.directWrites.onDirectPut(context, source, message);
      case MessageKind.NodeRead:
        return this.nodeReads.onNodeRead(context, source, message);
      case MessageKind.TracedRequest:
        return this.onTracedRequest(context, source, message);
      case MessageKind.RoutedRequest:
        return this.forwarder.onRoutedRequest(context, source, message);
      case MessageKind.ReplicaGetReply:
        return this.coordinator.gets.onReplicaGetReply(context, source, message);
      case MessageKind.ReplicaPutReply:
        if (this.handoff.deliveries.has(message.requestId)) {
          return this.handoff.onReplicaPutReply(context, source, message);
        }
        if (this.handover.sent.has(message.requestId)) {
          return this.steps.add(context, 'transfer', () =>
            this.handover.onReplicaPutReply(context, source, message),
          );
        }
        return this.coordinator.puts.onReplicaPutReply(context, source, message);
      case MessageKind.ReplicaScanReply:
        return this.coordinator.scans.onReplicaScanReply(context, source, message);
      case MessageKind.CoordinatorTimeout:
        return this.coordinator.onCoordinatorTimeout(context);

      // Requests from the coordinators on other nodes to this node's replica.
      case MessageKind.ReplicaGet:
        return this.server.onReplicaGet(context, source, message);
      case MessageKind.ReplicaPut:
        return this.server.onReplicaPut(context, source, message);
      case MessageKind.ReplicaScan:
        return this.server.onReplicaScan(context, source, message);

      // Heartbeats and the rejoin check.
      case MessageKind.MemberStatus:
        return this.monitor.onMemberStatus(context, message.member, message.status);
      case MessageKind.Ping:
        return this.monitor.onPing(context, source, message);
      case MessageKind.PingReply:
        this.survey.onPingReply(source, message);
        this.monitor.onPingReply(context, source, message);
        return this.forwarder.advance(context);
      case MessageKind.Survey:
        return this.survey.onSurvey(context, source, message);
      case MessageKind.Barrier:
        return this.steps.add(context, null, () => this.losses.onBarrier(context, source, message));
      case MessageKind.BarrierReply:
        return this.steps.add(context, null, () =>
          this.losses.onBarrierReply(context, source, message),
        );
      case MessageKind.RecallEpochs:
        return this.rejoinCheck.onRecallEpochs(context, source, message);
      case MessageKind.RecallEpochsReply:
        return this.rejoinCheck.onRecallEpochsReply(context, source, message);

      // Gossip, ring changes and partition transfers.
      case MessageKind.GossipDigest:
        return this.gossip.onGossipDigest(context, source, message);
      case MessageKind.GossipState:
        return this.gossip.onGossipState(context, source, message);
      case MessageKind.ChangeRing:
        return this.gossip.onChangeRing(context, source, message);
      case MessageKind.TransferOffer:
        return this.steps.add(context, 'transfer', () =>
          this.handover.onTransferOffer(context, source, message),
        );
      case MessageKind.TransferOfferReply:
        return this.steps.add(context, 'transfer', () =>
          this.handover.onTransferOfferReply(context, source, message),
        );
      case MessageKind.TransferRead:
        return this.steps.add(context, 'transfer', () =>
          this.transfers.onTransferRead(context, source, message),
        );
      case MessageKind.TransferReadReply:
        if (!this.transfers.onTransferReadReply(context, source, message)) return;
        return this.tasks.wake(context, 'transfer');

      // Anti-entropy and tombstone garbage collection.
      case MessageKind.BackgroundTimeout:
        if (message.task === 'detect') return this.detect(context);
        return this.tasks.onTimeout(context, message.task);
      case MessageKind.SyncRoots:
        return this.antiEntropy.onSyncRoots(context, source, message);
      case MessageKind.SyncRootsReply:
        return this.antiEntropy.onSyncRootsReply(context, source, message);
      case MessageKind.SyncLeaves:
        return this.antiEntropy.onSyncLeaves(context, source, message);
      case MessageKind.SyncLeavesReply:
        if (this.handover.leaves.onSyncLeavesReply(source, message)) return;
        return this.steps.add(context, 'anti-entropy', () =>
          this.antiEntropy.onSyncLeavesReply(context, source, message),
        );
      case MessageKind.SyncKeys:
        return this.steps.add(context, 'anti-entropy', () =>
          this.antiEntropy.onSyncKeys(context, source, message),
        );
      case MessageKind.SyncKeysReply:
        return this.steps.add(context, 'anti-entropy', () =>
          this.antiEntropy.onSyncKeysReply(context, source, message),
        );
      case MessageKind.RepairRange:
        return this.antiEntropy.repair(context, source, message);
      case MessageKind.RangeOwed:
        this.antiEntropy.gaps.reconsider(message.partition);
        return this.metadata.requireSync(message.partition);
      case MessageKind.CollectCheck:
        return this.collector.onCollectCheck(context, source, message);
      case MessageKind.CollectCheckReply:
        return this.collector.onCollectCheckReply(context, source, message);
      case MessageKind.Collect:
        return this.collector.onCollect(context, source, message);
      case MessageKind.CollectReply:
        return this.collector.onCollectReply(context, source, message);

      case MessageKind.ChangeRingReply:
      case MessageKind.RingUpdate:
      case MessageKind.RequestStalled:
      case MessageKind.NodeReadReply:
      case MessageKind.ClientGetReply:
      case MessageKind.ClientPutReply:
      case MessageKind.DirectPutReply:
      case MessageKind.ClientScanReply:
      case MessageKind.RepairRangeReply:
        return assert(false, 'a node was sent what only clients receive');
      default:
        return unreachable(message);
    }
  }

  endTurn(context: Context): void {
    this.coordinator.endTurn(context);
    this.coordinator.ownLoad.queuedOperations = context.queuedOperations;
  }

  publishDurable(): void {
    this.readCache?.publishDurable();
  }

  /**
   * Saves the state that spares the next start a scan. Call this after the node has handled its last
   * message, and then close the store.
   */
  close(): void {
    // A commit would hide a data loss that the node has not recorded yet (see `minHighWaterMark`).
    if (!this.metadata.isSaved) return;
    this.recordCount.close();
    this.scrub.close();
    this.snapshot.save();
  }

  /**
   * Checks whether this node currently coordinates requests. If not, it tells the client to use
   * another node.
   */
  private isCoordinatorOf(
    context: Context,
    client: ActorAddress,
    request: ClientGet | ClientPut | ClientScan,
  ): boolean {
    const { ringEpoch } = request;
    if (ringEpoch !== 0 && ringEpoch < this.ring.ring.epoch) {
      this.gossip.updateClient(context, client);
    }
    if (this.gossip.isCoordinating) return true;
    context.send(client, rejectionOfRequest(request, 'moved', context.self));
    return false;
  }

  private onClientPut(context: Context, client: ActorAddress, message: ClientPut): void {
    const { count } = this.hints;
    this.coordinator.onClientPut(context, client, message);
    // The new hint is for a replica node that was just unreachable, so handoff need not start
    // immediately.
    if (this.hints.count > count) this.handoff.expectWork();
  }

  /** Handles a traced request. All messages that the request causes carry its trace ID. */
  private onTracedRequest(context: Context, source: ActorAddress, message: TracedRequest): void {
    const { traceId, request } = message;
    this.ids.withTrace(traceId, () => this.receive(context, source, request));
    if (request.kind !== MessageKind.ClientPut) return;
    const { partition, key } = request;
    if (this.hints.get(partition, key) !== null) this.handoff.tracedHints.add(request, traceId);
  }

  // ------------------------------------------------------------ reporting and pausing ring changes

  /**
   * True if no ring change is in progress and the node stores no records that belong to other
   * nodes.
   */
  get isRingAtRest(): boolean {
    // Only the Merkle trees reveal records that belong to other nodes, so the scrub must not be
    // building any.
    return this.gossip.isSettled && this.handover.isIdle && this.scrub.isIdle;
  }

  /** This node's progress in the current ring change. */
  get ringReport(): NodeRingReport {
    const { planned, isReading } = this.ring.current;
    const { syncReceivedCount } = this.antiEntropy.counters;
    const { transferRecordCount } = this.transfers.counters;
    const hasPlan = planned !== null;
    return {
      address: this.options.address,
      hasPlan,
      isReading,
      awaited: hasPlan ? this.gossip.awaited : [],
      lacking: hasPlan ? this.fill.partitions : null,
      blocked: [...this.fill.blocked, ...this.handover.blocked],
      corrupt: this.trees.corruptData(),
      gaps: this.antiEntropy.gaps.statuses,
      amnesic: this.metadata.amnesicPartitions,
      transfers: this.transfers.list(),
      strays: this.handover.strays,
      movedCount: transferRecordCount + syncReceivedCount + this.handover.counters.releaseSentCount,
    };
  }

  /** Starts to compare the records of one or all partitions with their Merkle trees. */
  beginVerification(partition: PartitionId | null): void {
    this.scrub.beginVerification(partition);
  }

  /** Returns true if that comparison needs another call. The caller must commit the store. */
  continueVerification(context: Context): boolean {
    // As in `close`, a commit must not hide a data loss that the node has not recorded yet.
    return this.metadata.isSaved && this.scrub.continueVerification(context);
  }

  /** Makes the next sweep of a partition close the gaps that no peer can fill. The simulator uses this. */
  acceptLoss(partition: PartitionId): void {
    this.antiEntropy.gaps.acceptLoss(partition);
  }

  /**
   * Pauses or resumes rebalancing. While paused, the node starts no work that moves records to new
   * replica nodes.
   */
  pauseTransfers(isPaused: boolean): void {
    this.fill.isPaused = isPaused;
    this.handover.isPaused = isPaused;
    this.transfers.isPaused = isPaused;
  }

  // ------------------------------------------------------------------------ status and statistics

  get queueDepth(): number {
    return this.coordinator.ownLoad.waitingCount;
  }

  /** True if no request is in flight and no background task has work. */
  get isAtRest(): boolean {
    return this.coordinator.isIdle && this.tasks.isIdle;
  }

  /**
   * True if requests are in flight, including those that have responded to the client but still
   * wait for replicas.
   */
  get hasRequests(): boolean {
    return !this.coordinator.isIdle;
  }

  get counters(): NodeCounters {
    return {
      ...this.coordinator.counters,
      ...this.replica.counters,
      ...this.hints.counters,
      ...this.handoff.counters,
      ...this.antiEntropy.counters,
      ...this.antiEntropy.gaps.counters,
      ...this.scrub.counters,
      ...this.collector.counters,
      ...this.handover.counters,
      ...this.transfers.counters,
      repairCount: this.readRepair.repairCount,
      ...this.recordCount.counters,
      hintCount: this.hints.count,
      hintBytes: this.hints.bytes,
      behindCount: this.metadata.behindCount,
      owedCount: this.metadata.owedCount,
    };
  }

  /** The node's ID in the cluster's options. */
  get id(): string {
    return this.idOf(this.options.address);
  }

  /** The health of the peers that this node has dealt with. It considers all others healthy. */
  get peers(): readonly NamedPeerStats[] {
    const hasHints = (peer: ActorAddress) => this.hints.count > 0 && this.hints.countFor(peer) > 0;
    return this.detector.stats(hasHints).map((stats) => ({
      id: this.idOf(stats.peer),
      hintCount: this.hints.countFor(stats.peer),
      ...stats,
    }));
  }

  private idOf(address: ActorAddress): string {
    return memberAt(this.ring.members, address)?.id ?? `#${address}`;
  }

  /** The throttle of background work, and how often that work was postponed. */
  get background(): AdmissionStats {
    return { ...this.admission.stats(), works: this.steps.stats() };
  }
}
