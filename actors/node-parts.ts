/**
 * Constructs and wires the components of a node. They are built in dependency order: first the
 * node's view of the cluster, then its storage, then request handling, and finally the background
 * tasks.
 *
 * Only notifications go in the opposite direction. When the ring changes or a peer comes back, the
 * components that are built last notify the others through callbacks.
 */

import type { ActorAddress } from '../lib/core/base/address.ts';
import type { ClusterConfig } from '../lib/core/config/cluster-config.ts';
import type { Message } from '../lib/core/protocol/messages.ts';
import type { MembershipRecord } from '../lib/core/ring/membership.ts';
import type { RingCache } from '../lib/core/ring/ring-cache.ts';
import type { RingView } from '../lib/core/ring/ring-view.ts';
import type { Context } from '../lib/core/runtime/actor.ts';
import type { LowFactor, LowFactors } from '../lib/core/runtime/low-factors.ts';
import type { StoreLoss } from '../lib/core/store/opening.ts';
import type { PartitionStore } from '../lib/core/store/partition-store.ts';
import { AntiEntropy } from './maintenance/anti-entropy.ts';
import { BackgroundTasks } from './maintenance/background-tasks.ts';
import { Collector } from './maintenance/collector.ts';
import { DeferredSteps } from './maintenance/deferred-steps.ts';
import { HintedHandoff } from './maintenance/hinted-handoff.ts';
import { PollTimer } from './maintenance/poll-timer.ts';
import { RejoinCheck } from './maintenance/rejoin-check.ts';
import { Scrub } from './maintenance/scrub.ts';
import { Admission } from './replica/admission.ts';
import { CollectedRecords } from './replica/collected-records.ts';
import { CountIndex } from './replica/count-index.ts';
import { DeletedRanges } from './replica/deleted-ranges.ts';
import { DotFloor } from './replica/dot-floor.ts';
import { FailureDetector } from './replica/failure-detector.ts';
import { HintTable } from './replica/hint-table.ts';
import { LossDetector } from './replica/loss-detector.ts';
import { LowFactorSearch } from './replica/low-factor-search.ts';
import { MemberProgress } from './replica/member-progress.ts';
import { OwnRecords } from './replica/own-records.ts';
import { PageReader } from './replica/page-reader.ts';
import { PartitionMetadata } from './replica/partition-metadata.ts';
import { PeerMonitor } from './replica/peer-monitor.ts';
import { PeerZones } from './replica/peer-zones.ts';
import { PendingWrites } from './replica/pending-writes.ts';
import { RangeTrees } from './replica/range-trees.ts';
import { ReachabilitySurvey } from './replica/reachability-survey.ts';
import { type NodeMemory, ReadCachePublisher } from './replica/read-cache-publisher.ts';
import { RecordCount } from './replica/record-count.ts';
import { RecordRemoval } from './replica/record-removal.ts';
import { Replica } from './replica/replica.ts';
import { RequestIds } from './replica/request-ids.ts';
import { ShutdownSnapshot } from './replica/shutdown-snapshot.ts';
import { TombstoneSearch } from './replica/tombstone-search.ts';
import { Coordinator } from './request/coordinator.ts';
import { DirectWriteServer } from './request/direct-write-server.ts';
import { Forwarder } from './request/forwarder.ts';
import { NodeReadServer } from './request/node-read-server.ts';
import { ReadRepair } from './request/reads/read-repair.ts';
import { ReplicaServer } from './request/replica-server.ts';
import { Gossip } from './ring/gossip.ts';
import { KnownRing } from './ring/known-ring.ts';
import { PartitionFill } from './ring/partition-fill.ts';
import { PartitionHandover } from './ring/partition-handover.ts';
import { Transfers } from './ring/transfer.ts';

interface NodePartsOptions {
  readonly address: ActorAddress;
  readonly config: ClusterConfig;
  /**
   * The membership as the host knows it. If the node's store has a newer one, the node uses that.
   */
  readonly membership: MembershipRecord;
  readonly rings: RingCache;
  readonly store: PartitionStore;
  /**
   * The shared-memory read cache, and the gate that tells clients whether they may use it.
   * @default null
   */
  readonly memory?: NodeMemory | null;
  /** Returns true if a node runs on another thread. */
  readonly needsOtherThread: (node: ActorAddress) => boolean;
  /** The members that are down when the node starts. */
  readonly down: readonly ActorAddress[];
  /**
   * True if all nodes start together. None of them remembers a commit of another, so the node need not
   * ask its peers whether its store was rolled back.
   */
  readonly isOpening: boolean;
  /**
   * The kind of data loss that the store may have had since it was last open. A new store in an
   * existing cluster counts as having lost everything.
   */
  readonly loss: StoreLoss;
  /** True if the state in which the store was found calls for an immediate scrub of all records. */
  readonly mayBeCorrupt: boolean;
  /** The delay between the node's start and its first scrub. @default 0 */
  readonly scrubDelayMs?: number;
  /** Called when the node first stores a bucket's record with a lower replication factor than the cluster's. */
  readonly onLowFactor?: ((found: LowFactor) => void) | undefined;
}

/**
 * The maximum tolerated clock skew between nodes. A last-writer-wins timestamp that is further
 * ahead does not advance this node's clock. An expired value is garbage-collected only after this
 * time, when it has expired on every node.
 */
const CLOCK_SKEW_MS_MAX = 60_000;

export abstract class NodeParts {
  protected readonly options: NodePartsOptions;
  protected readonly ids = new RequestIds();

  // Membership and failure detection.
  /** The ring that this node uses to route its requests. */
  readonly ring: RingView;
  protected readonly zones: PeerZones;
  readonly detector: FailureDetector;
  protected readonly losses: LossDetector;
  protected readonly survey: ReachabilitySurvey;

  // The node's records and hints, and their metadata.
  readonly metadata: PartitionMetadata;
  readonly hints: HintTable;
  readonly trees: RangeTrees;
  readonly replica: Replica;
  readonly lowFactors: LowFactors;
  protected readonly recordCount: RecordCount;
  protected readonly snapshot: ShutdownSnapshot;
  protected readonly readCache: ReadCachePublisher | null;

  // Request handling, for clients and for the coordinators on other nodes.
  protected readonly admission: Admission;
  protected readonly coordinator: Coordinator;
  protected readonly forwarder: Forwarder;
  protected readonly readRepair: ReadRepair;
  protected readonly server: ReplicaServer;
  protected readonly nodeReads: NodeReadServer;
  protected readonly directWrites: DirectWriteServer;

  // The background tasks that repair replicas and remove tombstones.
  protected readonly handoff: HintedHandoff;
  protected readonly antiEntropy: AntiEntropy;
  protected readonly scrub: Scrub;
  protected readonly collector: Collector;
  readonly steps = new DeferredSteps();
  protected readonly tasks: BackgroundTasks;
  protected readonly pollTimer: PollTimer;

  // Ring changes, and rejoining after a restart.
  readonly transfers: Transfers;
  readonly fill: PartitionFill;
  readonly handover: PartitionHandover;
  protected readonly rejoinCheck: RejoinCheck;
  readonly gossip: Gossip;
  protected readonly monitor: PeerMonitor;

  constructor(options: NodePartsOptions) {
    const { address: self, config, store } = options;
    const { limits, background, partitions: partitionCount } = config;
    const { n: replicationFactor } = config.replication;
    this.options = options;

    // Build the view of the ring and the failure detector.
    const known = new KnownRing(self, options.membership, store.notes, options.rings);
    const { membership, view: ring } = known;
    this.ring = ring;
    this.zones = new PeerZones(self, ring.members, config);
    this.detector = new FailureDetector({
      self,
      zones: this.zones,
      members: ring.addresses,
      probeMs: background.probeMs,
      probeIdleMs: background.idleProbeMs,
      downMs: background.downMs,
    });
    for (const member of options.down) this.detector.onMemberStatus(member, 'down', 0);
    const progress = new MemberProgress(store);
    this.admission = new Admission({
      latencyMsMax: background.latencyMsMax,
      windowMs: background.latencyWindowMs,
    });
    const { detector: peers, admission, ids } = this;

    // Build the components that store records and their metadata.
    const parts = createReplicaParts(options, ring);
    const { readCache, metadata, hints, trees, count, search, deletedRanges, removal, replica } =
      parts;
    this.readCache = readCache;
    this.metadata = metadata;
    this.hints = hints;
    this.trees = trees;
    this.recordCount = count;
    this.replica = replica;
    this.snapshot = new ShutdownSnapshot({ store, trees, search, partitionCount, limits });
    this.snapshot.restore();
    parts.lowFactors.sample(ring.partitionsOf(self), metadata.unreplicated.size > 0);
    this.lowFactors = parts.lowFactors.found;

    // Build the components that coordinate client requests.
    const pages = new PageReader({ store, hints, deletedRanges, countIndex: parts.countIndex });
    this.readRepair = new ReadRepair(replica);
    this.coordinator = new Coordinator({
      self,
      store: options.store,
      pending: parts.pending,
      ring,
      replica,
      metadata,
      peers,
      admission,
      ids,
      pages,
      progress,
      zones: this.zones,
      onQuorumDelayed: (nowMs) => this.survey.onQuorumDelayed(nowMs),
      requestSurvey: () => this.survey.request(),
      readRepair: this.readRepair,
      needsOtherThread: options.needsOtherThread,
      coordinatorCountMax: limits.coordinatorCountMax,
      readRepairSample: config.readRepairSample,
      hedgeAfterMs: config.hedgeAfterMs,
    });

    // Build the background tasks.
    this.losses = new LossDetector({ ring, peers });
    const shared = {
      self,
      partitionCount,
      replicationFactor,
      ring,
      membership,
      peers,
      losses: this.losses,
      ids,
      limits,
      background,
      replica,
      removal,
      hints,
      metadata,
      trees,
      store,
      outlines: store.outlines,
    };
    this.handoff = new HintedHandoff(shared);
    this.transfers = new Transfers(shared);
    this.collector = new Collector({ ...shared, search });
    const { transfers, collector } = this;
    this.antiEntropy = new AntiEntropy({ ...shared, transfers, collector, readCache });
    const { scrubDelayMs, mayBeCorrupt } = options;
    this.scrub = new Scrub({ ...shared, store, scrubDelayMs, mayBeCorrupt });
    this.handover = new PartitionHandover(shared);
    const { corruptOnPeers } = this.antiEntropy;
    this.fill = new PartitionFill({ ...shared, corruptOnPeers, transfers: this.transfers });
    this.rejoinCheck = new RejoinCheck(shared);
    this.tasks = new BackgroundTasks(
      {
        handoff: this.handoff,
        sync: this.antiEntropy,
        scrub: this.scrub,
        collect: this.collector,
        release: this.handover,
        transfer: this.transfers,
      },
      this.steps,
    );
    this.pollTimer = new PollTimer(background, ring);

    // Build the components that handle messages from other members.
    const { coordinator, handoff, tasks, rejoinCheck } = this;
    const { ownLoad } = coordinator;
    this.gossip = new Gossip({
      self,
      known,
      steward: config.steward,
      background,
      peers,
      isDrained: (view) => coordinator.isDrained(view),
      hasAll: () => this.fill.hasAll(),
      // The Merkle trees show immediately whether the node has any records. Asking the store would
      // scan all deleted rows that are still in its table.
      isEmpty: () => hints.count === 0 && trees.isEmpty(partitionCount) && coordinator.isIdle,
      onActivity: (context) => this.onActivity(context),
      onViewChanged: this.onRingChanged,
    });
    this.server = new ReplicaServer({
      pending: parts.pending,
      ring,
      replica,
      hints,
      metadata,
      pages,
      progress,
      gossip: this.gossip,
      handoff,
      ownLoad,
      onHandoffDue: (context) => tasks.wake(context, 'handoff'),
    });
    this.nodeReads = new NodeReadServer({
      countIndex: parts.countIndex,
      pages,
      ring,
      store,
      hints,
      metadata,
      pending: parts.pending,
      gossip: this.gossip,
      readCache,
      ownLoad,
      counters: coordinator.counters,
    });
    this.directWrites = new DirectWriteServer({
      ring,
      replica,
      progress,
      gossip: this.gossip,
      peers,
      admission,
      ownLoad,
      counters: coordinator.counters,
    });
    this.monitor = new PeerMonitor({
      detector: peers,
      progress,
      ids,
      ownLoad,
      onProgress: (context, peer) => rejoinCheck.onProgress(context, peer),
      onStopped: (context, peer) => {
        rejoinCheck.onStopped(context, peer);
        coordinator.onPeerDown(context, peer);
      },
      onReachable: (context, peer) => {
        handoff.onPeerUp(context, peer);
        tasks.wake(context, 'handoff');
      },
      onAmnesia: (context) => {
        replica.onAmnesia(context);
        rejoinCheck.tick(context);
      },
    });
    const probing = { ring, peers, zones: this.zones, monitor: this.monitor };
    this.survey = new ReachabilitySurvey({ ...probing, ids, probeMs: background.probeMs });
    this.forwarder = new Forwarder({
      ...probing,
      waitingCountMax: limits.coordinatorCountMax,
      coordinate: (context, { client, request }) => this.receive(context, client, request),
    });
  }

  abstract receive(context: Context, source: ActorAddress, message: Message): void;

  /**
   * Runs the node's periodic poll, which checks the ring, the health of peers and the sleeping
   * background tasks. It also runs while the node waits for its rejoin check.
   */
  protected detect(context: Context): void {
    this.rejoinCheck.tick(context);
    this.gossip.tick(context);
    const isStable = this.monitor.check(context);
    this.survey.tick(context);
    this.forwarder.advance(context);
    this.tasks.poll(context);
    context.backgroundShare = this.admission.fraction(context.nowMs);
    const isSettled = !context.isWaiting && this.gossip.isSettled;
    if (!context.isWaiting) this.readCache?.open(this.ring.ring.epoch, isSettled);
    const canIdle = !context.isWaiting && isStable && this.gossip.canIdle(context.nowMs);
    this.pollTimer.scheduleNext(context, canIdle && this.survey.canIdle);
  }

  protected onActivity(context: Context): void {
    if (this.pollTimer.onActivity(context)) this.detector.resume(context.nowMs);
  }

  private readonly onRingChanged = (context: Context): void => {
    this.readCache?.onRingChanged(this.ring.ring.epoch);
    this.zones.setMembers(this.ring.members);
    this.detector.setMembers(this.ring.addresses);
    this.trees.onRingChanged();
    this.metadata.onRingChanged();
    this.antiEntropy.onRingChanged();
    this.collector.onRingChanged();
    this.handover.onRingChanged();
    this.transfers.onRingChanged();
    this.handoff.expectWork();
    this.coordinator.onRingChanged(context);
  };
}

/**
 * Builds the components that store a node's records and hints. Their unit tests also use this
 * function.
 */
export function createReplicaParts(
  options: Pick<
    NodePartsOptions,
    'address' | 'config' | 'store' | 'memory' | 'loss' | 'onLowFactor'
  >,
  ring: Pick<RingView, 'owners' | 'firstFactor' | 'settledFactor' | 'partitionsOf'>,
) {
  const { address: self, config, store, memory = null } = options;
  const { limits, background, partitions: partitionCount } = config;
  const { n: replicationFactor } = config.replication;
  const { gate = null, copies = null } = memory ?? {};
  const pending = new PendingWrites(store);
  const metadata = new PartitionMetadata({
    self,
    store,
    pending,
    ring,
    replicationFactor,
    loss: options.loss,
  });
  const readCache =
    gate &&
    copies &&
    new ReadCachePublisher({
      self,
      store,
      metadata,
      gate,
      copies,
      isEnabled: config.readCache,
      hasLostData: options.loss !== 'nothing',
    });
  const floor = new DotFloor(self, store);
  const hints = new HintTable({ hints: store.hints, pending, metadata, floor, limits, readCache });
  const trees = new RangeTrees({ self, ring, partitionCount, replicationFactor });
  const count = new RecordCount({ store, trees, partitionCount });
  const search = new TombstoneSearch({
    self,
    ring,
    store,
    limits,
    background,
    clockSkewMsMax: CLOCK_SKEW_MS_MAX,
  });
  const { siblingCountMax } = limits;
  const deletedRanges = new DeletedRanges(store);
  const countIndex = new CountIndex(store);
  const lowFactors = new LowFactorSearch({
    store,
    replicationFactor,
    onFound: options.onLowFactor,
  });
  const records = new OwnRecords({
    lowFactors,
    pending,
    store,
    readCache,
    trees,
    count,
    countIndex,
    search,
    deletedRanges,
  });
  const collected = new CollectedRecords();
  const removal = new RecordRemoval({ store, records, hints, metadata, floor, collected, gate });
  const replica = new Replica({
    store,
    records,
    hints,
    metadata,
    floor,
    removal,
    collected,
    readCache,
    siblingCountMax,
    clockSkewMsMax: CLOCK_SKEW_MS_MAX,
  });
  return {
    pending,
    readCache,
    metadata,
    floor,
    hints,
    trees,
    count,
    countIndex,
    search,
    deletedRanges,
    lowFactors,
    records,
    removal,
    replica,
  };
}
