/**
 * The host, which runs the nodes of a cluster on threads. This file assembles the host's components
 * and provides the interface that `Cluster` calls. The Dynamo paper has no such component, because
 * its nodes are processes that an operator restarts.
 *
 * | File | Responsibility |
 * | --- | --- |
 * | `thread-fleet.ts` | Starts threads, and restarts them when they die |
 * | `thread-worker.ts`, `inline-thread.ts` | Runs a thread as a worker, or on the host's own thread |
 * | `node-supervisor.ts` | Starts nodes, and restarts them when they fail |
 * | `host-ring.ts` | Adds and removes nodes when the ring changes |
 * | `host-disks.ts` | Monitors data directories and disk redundancy |
 * | `host-network.ts` | Distributes link faults and message observers |
 * | `host-clients.ts` | Connects and notifies clients |
 * | `host-corruption.ts` | Injects corruption, and restarts nodes to salvage their files |
 * | `cluster-backup.ts` | Takes online backups |
 *
 * Invariants:
 * 1. When a thread exits, its nodes are reported as down everywhere before their callers'
 *    deadlines, and they are restarted with the thread.
 * 2. Link faults, observers, clock skews and slow disks are reapplied to a thread that restarts.
 */

import type { MessagePort } from 'node:worker_threads';
import { HostReadCaches } from '../../lib/client/host-read-caches.ts';
import type { NodeStatus } from '../../lib/client/node-health.ts';
import type { KeyHistory } from '../../lib/cluster/history/request-history.ts';
import { CommitQueue } from '../../lib/cluster/ring/ring-commit.ts';
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { invalidOption, isNumber } from '../../lib/core/base/check.ts';
import { sumMemoryUse } from '../../lib/core/base/memory-use.ts';
import { type ClusterConfig, threadCountOf } from '../../lib/core/config/cluster-config.ts';
import type { NodeConfig } from '../../lib/core/config/node-options.ts';
import { checkNodeDirectories } from '../../lib/core/config/resolve-config.ts';
import { decodeError } from '../../lib/core/error-serialization.ts';
import { isRingletError, RingletError } from '../../lib/core/errors.ts';
import type { LinkCounters } from '../../lib/core/network/link.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import { createMembers, type RingMember } from '../../lib/core/ring/ring.ts';
import { DiskRedundancy } from '../../lib/core/runtime/disk-redundancy.ts';
import type {
  ClusterHost,
  DiskReport,
  HostCloseOptions,
  HostEvent,
  HostFault,
  HostNode,
  LostStore,
  NodeRingReport,
  RestoredBackup,
} from '../../lib/core/runtime/host.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import type { IndexLevel } from '../../lib/maps/contract/format/map-index.ts';
import {
  type BackupHost,
  type BackupResult,
  backUpCluster,
  type SnapshotOptions,
} from '../backup/online/cluster-backup.ts';
import type { DataDirectory } from '../directory/data-directory.ts';
import { type DirectoryLayout, disksWith } from '../directory/directory-layout.ts';
import { removeAbandonedDirectories } from '../directory/held-directory.ts';
import { createChannel } from '../system/channels.ts';
import { hostTime, setImmediate } from '../system/host-time.ts';
import { randomNumber } from '../system/random.ts';
import { virtualHost } from '../system/virtual-host.ts';
import type { ThreadApi } from '../thread/node-thread.ts';
import type { ThreadLoadSample } from '../thread/thread-load.ts';
import type { ClientEndpoint } from '../transport/client-endpoint.ts';
import type { Control } from '../transport/control.ts';
import type { RunInTrace } from '../transport/item-server.ts';
import type { MessageLink } from '../transport/message-link.ts';
import type { StoreSettings, ThreadNotice, ThreadStats } from '../transport/thread-messages.ts';
import { CloseReporter } from './close-reporter.ts';
import { haveEqualReplicas } from './equal-replicas.ts';
import { isDiskError, startNodes, unverifiedDataWarning } from './first-start.ts';
import { watchForForgottenClose } from './forgotten-close.ts';
import { HostClients } from './host-clients.ts';
import { HostCorruption } from './host-corruption.ts';
import { HostDisks } from './host-disks.ts';
import { HostHistory } from './host-history.ts';
import { HostNetwork } from './host-network.ts';
import { findFreeAddresses, HostRing, isKnownToMembers, type UsedAddresses } from './host-ring.ts';
import { HostedNodes, HostPhase } from './host-state.ts';
import { NodeSupervisor } from './node-supervisor.ts';
import { checkProcessLimits } from './process-limits.ts';
import type { StoreMigrations } from './store-migrations.ts';
import { ThreadFleet } from './thread-fleet.ts';
import type { ThreadWorker } from './thread-worker.ts';

interface ThreadHostOptions {
  readonly config: ClusterConfig;
  /** The membership that is known before any node has started. */
  readonly membership: MembershipState;
  readonly directory: DataDirectory;
  readonly onEvent: (event: HostEvent) => void;
  readonly migrations: StoreMigrations;
  readonly experiment: HostExperiment;
  /** Workers that were started in advance, which the `ThreadFleet` uses for its threads. */
  readonly workers: ThreadWorker[];
}

/** Settings of a host for experiments and tests. Applications cannot change them. */
export interface HostExperiment {
  /** Overrides for the settings with which the stores write. */
  readonly storeSettings?: Partial<StoreSettings>;
  /** The file that each thread loads, as a URL. @default `workers/thread/thread-entry.ts` */
  readonly threadEntry?: string;
}

type NodeFailure = Extract<ThreadNotice, { type: 'node-failed' }>;

export class ThreadHost implements ClusterHost<ThreadStats[]> {
  private readonly migrations: StoreMigrations;
  private readonly options: ThreadHostOptions;
  private readonly phase = new HostPhase();
  private readonly memory: HostReadCaches;
  private readonly hosted: HostedNodes;
  private readonly threads: ThreadFleet;
  private readonly network: HostNetwork;
  readonly clients: HostClients;
  private readonly supervisor: NodeSupervisor;
  private readonly ring: HostRing;
  private readonly disks: HostDisks;
  private readonly corruption: HostCorruption;
  readonly history: HostHistory;
  private readonly commits = new CommitQueue();
  /** Describes the backup from which the nodes have started, if there is one. */
  restored: RestoredBackup | null = null;
  /** The first error of a thread or node while the host was opening. */
  private openError: Error | null = null;
  /** True once the cluster has opened, unless another process has taken its directory since. */
  private ownsDirectory = false;
  /**
   * The nodes whose stores failed while the host was opening. They are restarted once it is open.
   */
  private readonly failedEarly: NodeFailure[] = [];
  /** The backup in progress, or `null`. */
  private backup: Promise<BackupResult> | null = null;
  private storeFailureCount = 0;
  private closing: Promise<void> | null = null;
  private closeReporter: CloseReporter | null = null;
  private endWatch = () => {};

  // ------------------------------------------------------- Opening the host and starting its nodes

  /**
   * Starts all threads and nodes. After an error, nothing is left running.
   *
   * @throws {RingletError} the error from opening a store, or RINGLET_NODE_STOPPED if a thread
   * cannot run
   */
  static async open(options: ThreadHostOptions): Promise<ThreadHost> {
    const host = new ThreadHost(options);
    try {
      await host.startAll();
    } catch (error) {
      // An error from closing is ignored, so that it does not hide the original error.
      await host.close().catch(() => {});
      throw host.openError ?? error;
    }
    return host;
  }

  private constructor(options: ThreadHostOptions) {
    const { config, directory, membership, experiment, onEvent, workers } = options;
    const { phase } = this;
    const { members } = directory.found;
    const threadCount = threadCountOf(config);
    this.options = options;
    const size = { bytesMax: config.limits.sharedBytesMax, nodeCount: members.length, threadCount };
    this.memory = new HostReadCaches(size.bytesMax === 0 ? null : size);
    const memory = this.memory.shared;
    const nodes = new HostedNodes(this.memory);
    this.hosted = nodes;
    const { reports, areSeveral, cluster } = directory.directories;
    for (const [index, { address, id }] of members.entries()) {
      const thread = areSeveral
        ? nodes.chooseThread(threadCount, reports, id)
        : index % threadCount;
      nodes.add(address, id, thread);
    }
    const threads = new ThreadFleet({
      config,
      workers,
      ...experiment,
      createTask: (index) => this.threadTask(index),
      onStarted: (thread) => {
        this.network.onThreadStarted(thread);
        this.clients.attachThread(thread);
      },
      onEnded: (index, cause, willRestart) => this.onThreadEnded(index, cause, willRestart),
      onNotice: (notice) => this.onNotice(notice),
      restartsThreads: () => phase.current === 'open',
    });
    this.threads = threads;
    this.network = new HostNetwork(config, this.memory, threads);
    this.network.setMembers(members);
    this.clients = new HostClients({
      config,
      memory,
      nodes,
      threads,
      ring: () => this.ring.latest.ring,
      faults: () => this.network.activeFaultCommands(),
      down: () => this.supervisor.downNodes,
    });
    this.history = new HostHistory(this.clients, this.network);
    const redundancy = new DiskRedundancy(cluster.cover);
    const shared = { config, directory, phase, nodes, threads, redundancy, onEvent };
    this.migrations = options.migrations;
    this.supervisor = new NodeSupervisor({
      ...shared,
      memory,
      migrations: options.migrations,
      storeSettings: experiment.storeSettings ?? {},
      ring: () => this.ring,
      onStatus: (address, status, reason) => this.onStatus(address, status, reason),
    });
    this.corruption = new HostCorruption({ ...shared, supervisor: this.supervisor });
    this.ring = new HostRing({
      ...shared,
      membership,
      supervisor: this.supervisor,
      threadCount,
      onNode: (address, threadIndex) => {
        const copies = memory.copies.get(address) ?? null;
        this.clients.notify({ type: 'node', address, threadIndex, copies });
        void this.disks.begin();
      },
      onMembers: (current) => this.network.setMembers(current),
      onRing: (ring) => {
        this.clients.notify({ type: 'ring', ring });
        this.disks.onStatus();
      },
    });
    this.disks = new HostDisks({
      ...shared,
      supervisor: this.supervisor,
      ring: () => this.ring.latest.ring,
      onExclusionChange: (address) => this.onStatus(address, 'down', null),
    });
  }

  /**
   * Makes earlier releases refuse the data directory, because they would ignore a unique index.
   *
   * @throws {RingletError} RINGLET_CLOSED, RINGLET_DATADIR, RINGLET_DISK_FULL
   */
  async requireFormat(level: IndexLevel): Promise<void> {
    this.phase.checkNotClosed();
    await this.options.directory.directories.requireFormat(level);
    this.phase.checkNotClosed();
  }

  private async startAll(): Promise<void> {
    const { config, membership, directory } = this.options;
    for (let index = 0; index < threadCountOf(config); index++) this.threads.start(index);
    await this.supervisor.migrateStores();
    const { addresses } = this.hosted;
    const started = await startNodes({
      addresses,
      ring: membership.ring,
      replication: config.replication,
      cover: directory.directories.cluster.cover,
      start: (address, peers) => this.supervisor.start(address, peers),
    });
    await this.threads.notifyAll('runNodes', this.supervisor.downNodes);
    if (this.openError !== null) throw this.openError;
    if (started.some((node) => 'isRestored' in node && node.isRestored))
      this.restored = { hasEqualReplicas: haveEqualReplicas(started, membership.ring) };
    const outcomeOf = (address: ActorAddress) => started[addresses.indexOf(address)];
    const warning = unverifiedDataWarning(directory.directories.cluster, outcomeOf);
    if (warning !== null) process.emitWarning(warning, { code: 'RINGLET_DATA_UNVERIFIED' });
    this.supervisor.saveProgress();
    if (config.dataDir !== null && virtualHost === null) directory.directories.renewFile();
    this.phase.current = 'open';
    this.ownsDirectory = true;
    const known = [...new Set(started.flatMap((node) => ('ring' in node ? [node.ring] : [])))];
    for (const [index, node] of started.entries()) {
      if ('error' in node) this.supervisor.onStartFailed(addresses[index]!, node.error);
    }
    // Nodes that no member knows are discarded. An earlier process added them, but died before it
    // asked the members to let them join.
    const unannounced = addresses.filter(
      (address) => !known.some((state) => isKnownToMembers(state, address)),
    );
    if (virtualHost === null) this.endWatch = watchForForgottenClose(() => this.countPorts());
    void directory.directories.lost.then(() => this.abandon());
    for (const state of known) this.ring.learn(state);
    for (const notice of this.failedEarly) this.onNodeFailed(notice);
    await Promise.all([this.disks.begin(), ...unannounced.map((one) => this.discardNode(one))]);
  }

  // -------------------------------------------------------- Handling thread events and node status

  private threadTask(threadIndex: number) {
    const { config, directory } = this.options;
    const { clusterId, bootId } = directory;
    return {
      threadIndex,
      config,
      clusterId,
      bootId,
      threadOf: this.hosted.threadOf,
      nodeCount: this.hosted.count,
      randomSeed: randomNumber(),
      networkCommands: this.network.activeFaultCommands(),
      zones: this.network.zones,
    };
  }

  private onThreadEnded(index: number, cause: RingletError, willRestart: boolean): void {
    if (this.phase.current === 'opening') this.openError ??= cause;
    if (this.phase.current !== 'open') return;
    const restarted = this.supervisor.onThreadEnded(index, cause, willRestart);
    // Clients are detached only after the nodes are marked as down. A client without a port to a
    // node that is up would treat that node as overloaded.
    this.clients.notify({ type: 'detach', threadIndex: index });
    this.threads.notifyAll('detachThread', index);
    for (const address of restarted) this.supervisor.startInBackground(address);
  }

  private onNotice(notice: ThreadNotice): void {
    if (notice.type === 'verdicts') {
      this.network.onVerdicts(notice);
    } else if (notice.type === 'salvage') {
      this.migrations.reportSalvage(notice.node, notice.progress);
    } else if (notice.type === 'closing') {
      this.closeReporter?.update(notice.threadIndex, notice.progress);
    } else if (notice.type === 'ring') {
      if (this.isCurrentNotice(notice)) this.ring.onNotice(notice);
    } else {
      // The node's last replies arrive through other ports and must be read first. This iteration of
      // the event loop may have polled those ports already, so the failure waits for the next one.
      setImmediate(() => setImmediate(() => this.onNodeFailed(notice)));
    }
  }

  private onNodeFailed(notice: NodeFailure): void {
    if (!this.isCurrentNotice(notice)) return;
    if (notice.error.code === 'RINGLET_STORE_FAILED') this.storeFailureCount++;
    if (this.phase.current !== 'opening') {
      this.supervisor.onNodeFailed(notice);
    } else if (isDiskError(decodeError(notice.error))) {
      // The open succeeds, because a restart salvages a corrupt store and can read on a full disk.
      this.failedEarly.push(notice);
    } else {
      this.openError ??= decodeError(notice.error);
    }
  }

  /** True unless a notice is stale, which means that it predates the node's last start or stop. */
  private isCurrentNotice({ address, life }: { address: ActorAddress; life: number }): boolean {
    return this.phase.current !== 'closed' && this.hosted.find(address)?.life === life;
  }

  /**
   * Reports a node's new status to the clients, the application and the ring manager. The threads
   * already know it.
   */
  private onStatus(member: ActorAddress, status: NodeStatus, reason: string | null): void {
    const isExcluded = status !== 'up' && this.hosted.find(member)?.isExcluded === true;
    this.clients.notify({ type: 'member', member, status: isExcluded ? 'excused' : status });
    if (status !== 'up') this.clients.clearCaches();
    if (reason === null) return;
    this.disks.onStatus();
    const type = status === 'up' ? 'up' : 'down';
    this.options.onEvent({ type, member, reason });
    if (type === 'up' && reason === 'salvaged') void this.corruption.watchRepair(member);
    // A node that is down no longer delays the removal of departed nodes.
    if (type === 'down') this.ring.onChanged();
  }

  private onFault(fault: HostFault): void {
    this.options.onEvent({ type: 'fault', fault });
  }

  async reportRequestFaults(description: string): Promise<void> {
    this.onFault({ type: 'request-faults', description });
  }

  private async callAll<Name extends keyof ThreadApi>(
    name: Name,
    ...parameters: Parameters<ThreadApi[Name]>
  ): Promise<Awaited<ReturnType<ThreadApi[Name]>>[]> {
    this.phase.checkNotClosed();
    return this.threads.callAll(name, ...parameters);
  }

  /**
   * Returns a thread's control port, or `null` if the thread is not running.
   *
   * @throws {RingletError} RINGLET_CLOSED
   */
  controlOf(threadIndex: number): Control<ThreadApi> | null {
    this.phase.checkNotClosed();
    return this.threads.get(threadIndex)?.control ?? null;
  }

  /**
   * Terminates a thread immediately, as a crash would. A thread that is about to restart is
   * terminated as soon as it has started.
   */
  async terminateThread(threadIndex: number): Promise<void> {
    await this.threads.settled(threadIndex);
    this.threads.get(threadIndex)?.runner.end(new Error('terminated'));
  }

  async stats(): Promise<ThreadStats[]> {
    await this.clients.drainWrites();
    const [first, ...others] = await this.callAll('stats');
    if (first === undefined) return [];
    const own = { ...this.clients.memoryUse, readCacheBytes: this.memory.usedBytes };
    return [{ ...first, memory: sumMemoryUse([first.memory, own]) }, ...others];
  }

  /** Returns the load counters of the running threads, without waiting for any node. */
  sampleLoad(): Promise<ThreadLoadSample[]> {
    return this.callAll('sampleLoad');
  }

  /**
   * Limits each node's replica operations per second (`node-meter.ts`). `null` removes the limit.
   * @param isRemote True if the clients must act like those on other machines, and avoid the direct paths.
   */
  async setNodeCapacity(opsPerSecond: number | null, isRemote = true): Promise<void> {
    if (opsPerSecond !== null && !isNumber(opsPerSecond, 1, Number.MAX_VALUE)) {
      throw invalidOption('node capacity', opsPerSecond, 'at least 1 operation per second');
    }
    this.clients.setMetered(opsPerSecond !== null && isRemote);
    await this.threads.setNodeCapacity(opsPerSecond);
  }

  async diskReport(): Promise<DiskReport> {
    this.phase.checkNotClosed();
    return this.disks.report();
  }

  // ------------------------------------------------------------------ Controlling individual nodes

  isUp(address: ActorAddress): boolean {
    return this.supervisor.isUp(address);
  }

  async killNode(address: ActorAddress): Promise<void> {
    this.phase.checkNotClosed();
    // The files of a node that was just killed may still be open.
    if (this.hosted.get(address).state === 'killed')
      await this.supervisor.notifyThread('killNode', address);
    else await this.supervisor.kill(address, 'killed');
  }

  async restartNode(address: ActorAddress): Promise<void> {
    this.phase.checkNotClosed();
    if (this.isUp(address)) this.supervisor.setDown(address, 'down', 'restarted');
    await this.supervisor.startOrReplace(address);
  }

  async wipeNode(address: ActorAddress): Promise<void> {
    const node = this.hosted.get(address);
    const { directory } = this.options;
    // The loop repeats if the node was restarted concurrently, because it would keep running on
    // deleted files.
    let life: number;
    do {
      const killed = this.killNode(address);
      life = node.life;
      await killed;
      await this.supervisor.giveUpStore(address, 'wiped');
      this.phase.checkNotClosed();
      await directory.directories.recreateDirectoryOf(node.id);
    } while (node.life !== life);
    this.phase.checkNotClosed();
    directory.removeFiles(node.id);
    this.onFault({ type: 'wipe', member: address });
    await directory.directories.saved();
  }

  async corruptNode(address: ActorAddress): Promise<void> {
    await this.clients.drainWrites();
    await this.corruption.inject(address);
  }

  checkFiles(address: ActorAddress, partition: PartitionId | null): Promise<void> {
    return this.corruption.check(address, partition);
  }

  async pauseNode(address: ActorAddress): Promise<void> {
    await this.supervisor.threadOf(address).control.call('pauseNode', address);
    this.memory.setPaused(address, true);
    this.onFault({ type: 'pause', member: address });
    this.clients.clearCaches();
  }

  async resumeNode(address: ActorAddress): Promise<void> {
    await this.supervisor.threadOf(address).control.call('resumeNode', address);
    this.memory.setPaused(address, false);
    this.onFault({ type: 'resume', member: address });
  }

  async skewClock(address: ActorAddress, skewMs: number): Promise<void> {
    this.phase.checkNotClosed();
    if (this.hosted.get(address).skewMs !== skewMs) {
      this.onFault({ type: 'skew-clock', member: address, ms: skewMs });
    }
    this.hosted.get(address).skewMs = skewMs;
    // A node that is down also gets the call, because it may be starting.
    const thread = this.threads.get(this.hosted.get(address).threadIndex);
    if (thread !== undefined) await this.threads.notify(thread, [], 'skewClock', address, skewMs);
  }

  async slowDisk(address: ActorAddress, delayMs: number): Promise<void> {
    this.phase.checkNotClosed();
    if (this.hosted.get(address).diskDelayMs !== delayMs) {
      this.onFault({ type: 'slow-disk', member: address, ms: delayMs });
    }
    await this.supervisor.slowDisk(address, delayMs);
  }

  async diskDelayMs(address: ActorAddress): Promise<number> {
    this.phase.checkNotClosed();
    return this.hosted.find(address)?.diskDelayMs ?? 0;
  }

  readonly listRecords: ClusterHost<unknown>['listRecords'] = async (address, ...page) => {
    await this.clients.drainWrites();
    return this.supervisor.threadOf(address).control.call('listRecords', address, ...page);
  };

  readonly readHint: ClusterHost<unknown>['readHint'] = async (address, partition, key) =>
    this.supervisor.threadOf(address).control.call('readHint', address, partition, key);

  readonly readRecord: ClusterHost<unknown>['readRecord'] = async (address, partition, key) => {
    await this.clients.drainWrites();
    const { control } = this.supervisor.threadOf(address);
    const { record, isDamaged } = await control.call('readRecord', address, partition, key);
    return isDamaged ? CORRUPT : record;
  };

  // ------------------------------------------------------ Reading and changing the ring membership

  get nodes(): readonly HostNode[] {
    return this.hosted.staying;
  }

  get founders(): readonly HostNode[] {
    return createMembers(this.options.directory.shape.nodes);
  }

  get membership(): MembershipState {
    return this.ring.latest;
  }

  get isRingAtRest(): boolean {
    return this.ring.isAtRest;
  }

  get areTransfersPaused(): boolean {
    return this.ring.areTransfersPaused;
  }

  get isClosed(): boolean {
    return this.phase.current === 'closed';
  }

  createChangeId(): number {
    return 1 + randomNumber();
  }

  get usedAddresses(): UsedAddresses {
    return { current: this.hosted.addresses, nextAddress: this.ring.nextAddress };
  }

  get layout(): DirectoryLayout {
    return this.options.directory.directories.layout;
  }

  freeAddresses(count: number): ActorAddress[] {
    return findFreeAddresses(this.usedAddresses, this.membership, count);
  }

  disksWith(joining: readonly NodeConfig[]): ReadonlyMap<string, string> | null {
    checkNodeDirectories(this.options.config, joining);
    return disksWith(this.layout, joining);
  }

  /** Runs the commit of a ring plan after the earlier commits of all processes have finished. */
  runCommit<Result>(commit: () => Promise<Result>): Promise<Result> {
    return this.commits.run(commit);
  }

  async addNode(member: RingMember, folder?: string): Promise<void> {
    checkProcessLimits(this.options.config.durability, 1, this.nodes.length + 1);
    return this.ring.addNode(member, folder);
  }

  discardNode(address: ActorAddress): Promise<void> {
    return this.ring.retire(address, 'departed');
  }

  learnRing(state: MembershipState): void {
    this.ring.learn(state);
  }

  onRingNews(listener: () => void): () => void {
    return this.ring.listen(listener);
  }

  async ringReports(): Promise<NodeRingReport[]> {
    return (await this.callAll('ringReports')).flat();
  }

  async lostStores(): Promise<LostStore[]> {
    return this.supervisor.lostStores;
  }

  async pauseTransfers(isPaused: boolean): Promise<void> {
    this.phase.checkNotClosed();
    this.ring.areTransfersPaused = isPaused;
    this.ring.callListeners();
    await this.threads.notifyAll('pauseTransfers', isPaused);
  }

  readonly controlTransfer: ClusterHost<unknown>['controlTransfer'] = async (address, ...asked) =>
    this.supervisor.threadOf(address).control.call('controlTransfer', address, ...asked);

  // ------------------------------------------------------------------- Opening and serving clients

  /**
   * Opens a client in this thread. @param former An existing client that is failing over from
   * another host.
   */
  async openClient(former: ClientEndpoint | null = null): Promise<ClientEndpoint> {
    this.phase.checkNotClosed();
    return this.clients.open(former);
  }

  /** Serves a client in another process. */
  serveClient(link: MessageLink, runInTrace: RunInTrace): void {
    this.phase.checkNotClosed();
    this.clients.serve(link, runInTrace);
  }

  /** Opens a port for a client in any thread. The port may be transferred before it is used. */
  async openClientPort(strictMode = false): Promise<MessagePort> {
    this.phase.checkNotClosed();
    const { port1, port2 } = createChannel();
    this.clients.serve(port1, undefined, strictMode);
    return port2;
  }

  // ---------------------------------------------------------- Simulating and observing the network

  async applyNetwork(command: NetworkCommand): Promise<void> {
    this.phase.checkNotClosed();
    // A server heals the network whenever its faults are set, even if there is nothing to heal.
    const isRedundant = command.type === 'heal' && this.network.activeFaultCommands().length === 0;
    await this.network.apply(command, () => this.clients.notify({ type: 'network', command }));
    if (!isRedundant) this.onFault(command);
    this.clients.clearCaches();
  }

  async networkFaults(): Promise<readonly NetworkCommand[]> {
    this.phase.checkNotClosed();
    return this.network.activeFaultCommands();
  }

  async networkCounters(): Promise<LinkCounters[]> {
    return (await this.callAll('networkCounters')).flat();
  }

  /** Records the requests of all clients, until the returned function is called. */
  recordRequests(): Promise<() => Promise<void>> {
    return this.history.start();
  }

  /** Resolves to the recorded requests of a key, or to `null` if nothing has ever been recorded. */
  async readRequests(key: RecordKey): Promise<KeyHistory | null> {
    return this.history.of(key);
  }

  readonly observeNetwork: ClusterHost<unknown>['observeNetwork'] = async (filter, listener) => {
    this.phase.checkNotClosed();
    const stop = await this.network.observe(filter, listener);
    this.clients.clearCaches();
    return stop;
  };

  // ------------------------------------------------------------------------- Taking online backups

  /**
   * Takes an online backup, of which only one may run at a time. This implements `Cluster.backup`.
   */
  async backUp(name: string, options: SnapshotOptions): Promise<BackupResult> {
    this.phase.checkNotClosed();
    if (this.options.config.durability === 'memory') {
      throw new RingletError(
        'RINGLET_OPTION_INVALID',
        "backup(): a cluster with durability 'memory' has no files to copy",
        { advice: 'Use cluster.export() instead.' },
      );
    }
    if (this.backup !== null) {
      throw new RingletError(
        'RINGLET_OVERLOADED',
        'backup(): another backup is already in progress',
        { advice: 'Wait for it to finish, then retry.' },
      );
    }
    this.disks.checkMayBackUp();
    this.backup = backUpCluster(this.backupHost(), name, options);
    try {
      return await this.backup;
    } catch (error) {
      // If the cluster was closed during the backup, the caller gets RINGLET_CLOSED instead of the
      // resulting error.
      this.phase.checkNotClosed();
      throw error;
    } finally {
      this.backup = null;
    }
  }

  private backupHost(): BackupHost {
    return {
      config: this.options.config,
      directory: this.options.directory,
      phase: this.phase,
      storeFailureCount: () => this.storeFailureCount,
      nodes: () =>
        this.hosted.entries.map(([address, { id, threadIndex, life, startingLife, state }]) => ({
          address,
          id,
          threadIndex,
          life,
          isUp: state === 'up',
          isStarting: state !== 'up' && startingLife === life,
        })),
      controlOf: (threadIndex) => this.threads.get(threadIndex)?.control ?? null,
      callAll: (name, ...parameters) => this.callAll(name, ...parameters),
      members: () => this.ring.savedMembers(),
      canTolerateLossOf: (address) => this.supervisor.canTolerateLossOf(address),
      salvage: (address) =>
        this.corruption.salvage(address, 'a backup has found corruption in its files'),
    };
  }

  // ------------------------------------------------------------------------ Shutting down the host

  /**
   * Shuts down gracefully: aborts any backup in progress and stops all nodes. A thread that has not
   * exited within the control timeout is terminated.
   *
   * @throws {RingletError} the error from closing a store, after everything else is closed
   */
  close(options?: HostCloseOptions): Promise<void> {
    this.phase.current = 'closed';
    this.closing ??= this.stopAll(options);
    return this.closing;
  }

  /**
   * The number of message ports that keep the process alive. Each thread has a control port, a
   * notice port, the port of its worker, and one port for each local client.
   */
  get portCount(): number {
    // An inline thread has both ends of the control channel in this thread, and needs no client
    // ports.
    const portCount = this.options.config.threads === 0 ? 3 : 3 + this.clients.localCount;
    return this.threads.running.length * portCount;
  }

  /**
   * Returns {@link portCount}, or 0 while the cluster is in use by a watch, a ring listener or a
   * remote client.
   */
  private countPorts(): number {
    const isWatched = (this.clients.items?.watchCount ?? 0) > 0;
    const isAwaited = this.ring.listenerCount > 0 || this.clients.remoteCount > 0 || isWatched;
    return isAwaited ? 0 : this.portCount;
  }

  /**
   * Stops the nodes as a crash would, without any further writes, because another process has taken
   * over their files.
   */
  private async abandon(): Promise<void> {
    if (this.phase.current === 'closed') return;
    const problem = 'another process has taken the data folder';
    for (const { address } of this.nodes) this.onStatus(address, 'down', problem);
    this.phase.current = 'closed';
    this.ownsDirectory = false;
    this.disks.stop();
    const ends = this.threads.running.map(({ runner }) => runner.end(new Error(problem)));
    this.closing = Promise.all(ends).then(() => this.stopAll());
    await this.closing.catch(() => {});
  }

  private async stopAll(options: HostCloseOptions = {}): Promise<void> {
    const { flush = this.options.config.flushOnClose, onProgress = () => {} } = options;
    // Injected delays must not prolong the shutdown.
    for (const address of this.hosted.addresses) void this.supervisor.slowDisk(address, 0);
    this.endWatch();
    this.ring.callListeners();
    this.clients.close();
    try {
      if (this.backup !== null) {
        // The threads must keep running until the backup has aborted its copying. The wait has a
        // timeout, because the target disk may hang.
        const late = hostTime.sleep(this.options.config.controlTimeoutMs, true);
        await Promise.race([this.backup.catch(() => {}), late]);
      }
      const savesProgress =
        this.ownsDirectory && (this.disks.isActive || this.options.config.dataDir !== null);
      if (this.disks.isActive) await this.disks.end();
      else if (savesProgress) await this.disks.pollNodes();
      const nodes = this.supervisor.nodesWithState;
      this.closeReporter = new CloseReporter(this.threads.running.length, onProgress);
      const { closed, errors } = await this.threads.stopAll(flush);
      // Polls skip busy threads, and an outdated commit in `cluster.json` would hide a rollback.
      const closedNodes = this.supervisor.onClosed(closed);
      const { directories } = this.options.directory;
      // Stores also fail to close if their directory has been replaced, which must stay unchanged.
      if (
        savesProgress &&
        (errors.length === 0 || (closedNodes.length > 0 && !directories.mayBeReplaced))
      ) {
        this.supervisor.saveProgress(errors.length === 0 ? nodes : closedNodes);
        await directories.saved();
      }
      if (errors.length > 0) throw decodeError(errors[0]!);
      this.closeReporter.finish();
    } catch (error) {
      // A store that fails to close in a temporary directory is not an error, because the directory
      // is about to be removed. Such a failure can occur if a system cleanup job has deleted an
      // idle node's files.
      const isTemporary = this.options.config.dataDir === null;
      if (!isTemporary || !isRingletError(error, 'RINGLET_STORE_FAILED')) throw error;
    } finally {
      this.memory.close();
      this.options.directory.close();
      // Abandoned temporary directories are also removed on close, because a short-lived
      // application may exit before the cleanup that was scheduled when it opened the cluster.
      if (this.options.config.dataDir === null && virtualHost === null)
        void removeAbandonedDirectories();
    }
  }
}
