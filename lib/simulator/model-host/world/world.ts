/**
 * The engine of the deterministic simulator: a discrete-event simulation of a cluster on one
 * thread, with a virtual clock. It runs the real code for nodes, turns, the ring, links, clients
 * and message encoding. Only threads, clocks and disks are simulated, and faults can be injected
 * into each.
 *
 * Several tasks can be ready at one instant, such as a thread's turn or the delivery of a frame to
 * a thread or client. The scheduler picks one, and running it is a step. When no task is ready, the
 * clock jumps to the next timer or message arrival, so idle virtual time costs almost nothing.
 *
 * @example
 * const world = new World({ seed: 7, nodes: 3 });
 * world.at(100, () => world.crash(world.nodes[0]!));
 * world.runUntil(5_000);
 * world.fingerprint; // the same in every run
 *
 * Invariants:
 * 1. A run is a function of the world's options and the calls made to it, so the same inputs give
 *    the same fingerprint.
 * 2. Frames between two threads, or between a thread and a client or the host, arrive in the order
 *    in which they were sent.
 * 3. While the world runs, its code cannot use real clocks or unseeded random numbers. See
 *    `lib/simulator/model-host/world/forbidden-globals.ts`.
 */
import type { Node } from '../../../../actors/node.ts';
import type { Client } from '../../../client/client.ts';
import { HostReadCaches } from '../../../client/host-read-caches.ts';
import { SharedCacheReads } from '../../../client/shared-cache-reads.ts';
import {
  type ActorAddress,
  isClientAddress,
  type PartitionId,
  type RecordKey,
} from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import { createHashSeed } from '../../../core/base/hash.ts';
import { Prng } from '../../../core/base/prng.ts';
import { type ClusterConfig, threadCountOf } from '../../../core/config/cluster-config.ts';
import type { ClusterOptions } from '../../../core/config/cluster-options.ts';
import type { Durability } from '../../../core/config/durability.ts';
import { resolveConfig } from '../../../core/config/resolve-config.ts';
import { drawExponential } from '../../../core/network/latency.ts';
import { Network } from '../../../core/network/network.ts';
import type { VerdictEvent, VerdictFilter } from '../../../core/network/observers.ts';
import { resolveCommand } from '../../../core/network/resolve-command.ts';
import type {
  EnvelopeFilter,
  NetworkCommand,
  NetworkCommandOptions,
} from '../../../core/network/rules.ts';
import { messageBytes } from '../../../core/protocol/frame.ts';
import { isHeartbeat } from '../../../core/protocol/heartbeat.ts';
import type { PreferenceLists } from '../../../core/ring/preference-lists.ts';
import { createMembers, createRing, type Ring } from '../../../core/ring/ring.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import { type NodeCell, silentProbe } from '../../../core/runtime/node-cell.ts';
import type { OpenReport } from '../../../core/store/opening.ts';
import type { StoredRecord } from '../../../core/store/partition-store.ts';
import type { SimulatedDisk } from '../../shared/disk/disk.ts';
import { type SimulatedStore, SimulatedWalStore } from '../../shared/disk/simulated-store.ts';
import { Fingerprint } from '../../shared/fingerprint.ts';
import type { DiskWatch } from './disk-watch.ts';
import { withForbiddenGlobals } from './forbidden-globals.ts';
import type { NodeClock } from './machine.ts';
import { type Failure, NodeHost, type RunningNode } from './node-host.ts';
import type { WorldObserver } from './observers.ts';
import { RunQueue } from './run-queue.ts';
import { createScheduler, type SchedulerOptions } from './scheduler.ts';
import { type Envelope, SimulatedRouter } from './simulated-router.ts';
import { VirtualThread } from './virtual-thread.ts';
import { WorldClients } from './world-clients.ts';

export type { NodeClock } from './machine.ts';
export type { Failure } from './node-host.ts';
export type { NodeEvent, WorldObserver } from './observers.ts';
export type { ObservedEnvelope } from './simulated-router.ts';

/** Options for a {@link World}: those of a cluster, plus the settings of the simulation. */
export interface WorldOptions extends ClusterOptions {
  /** The seed for all random choices. */
  readonly seed: number;
  /** The number of simulated clients, each with its own network address. @default 1 */
  readonly clients?: number | undefined;
  /**
   * The strategy that picks what runs next when several threads or messages are ready.
   *
   * @default { type: 'random' }
   */
  readonly scheduler?: SchedulerOptions | undefined;
  /**
   * The mean duration of an fsync with `durability: 'full'`, in milliseconds. Durations are
   * exponentially distributed. With 0, commits are durable immediately.
   *
   * @default 0
   */
  readonly syncMs?: number | undefined;
  /** Returns the duration of an fsync, given the mean. @default an exponential distribution */
  readonly drawSyncMs?: ((meanMs: number) => number) | undefined;
  /** The seed of all randomness except the placement of keys. @default `seed` */
  readonly scheduleSeed?: number | undefined;
  /**
   * Returns the durability level of a node, so that nodes can have different levels.
   *
   * @default the `durability` option, for all nodes
   */
  readonly durabilityOf?: ((nodeId: string) => Durability) | undefined;
  /**
   * Lets clients read from the nodes' shared memory and from the caches of maps where possible, as in a
   * real cluster. Such reads take no virtual time, so a loop of reads must sleep, or the clock never
   * advances. Map writes then also go directly to the replica nodes while the cluster is healthy.
   *
   * @default false
   */
  readonly readsDirectly?: boolean | undefined;
  /**
   * The fraction of the remaining map writes that skip the coordinator too, even during link faults,
   * pauses and ring changes. A real cluster sends such writes only until it notices the fault.
   *
   * @default 0
   */
  readonly directWriteShare?: number | undefined;
  /** Lets a test trigger rare code paths in the nodes and count rare states. @default a no-op */
  readonly probe?: Probe | undefined;
  /** Receives events as they happen in the simulation. */
  readonly observer?: WorldObserver | undefined;
}

/**
 * Requests the smallest possible shared-memory read cache. It fills quickly, so that evictions are
 * tested.
 */
const READ_CACHE_SIZE = { bytesMax: 0, nodeCount: 1, threadCount: 1 };

/** The initial wall-clock time, which is an arbitrary fixed Unix time. */
const WALL_START_MS = 1_767_225_600_000;

/**
 * For internal use. The low-level simulation engine behind {@link SimulatedCluster}: a cluster in
 * one thread with a virtual clock. It runs Ringlet's real node, ring and client code, and simulates
 * only threads, clocks and disks.
 */
export class World {
  /** The cluster's options, with defaults filled in. */
  readonly config: ClusterConfig;
  /** The simulated clients, in the order of their addresses. */
  readonly clients: readonly Client[];
  /** The virtual time since the simulation started, in milliseconds. */
  nowMs = 0;
  /**
   * The number of simulation steps so far. In one step, a thread processes a batch of messages and
   * timers, or the network delivers one message.
   */
  stepCount = 0;
  /**
   * The errors that stopped a node without an injected fault, oldest first. Each one is a bug in
   * Ringlet.
   */
  readonly failures: Failure[] = [];
  /** The number of simulated power losses so far. */
  bootCount = 0;
  private readonly observer: WorldObserver;
  private readonly probe: Probe;
  private readonly diskRandom: Prng;
  private readonly network: Network;
  private readonly zones = new Map<ActorAddress, string>();
  private readonly runQueue: RunQueue;
  private readonly router: SimulatedRouter;
  private readonly threads: readonly VirtualThread[];
  private readonly host: NodeHost;
  private readonly memory: HostReadCaches;
  /**
   * The clients' access to the shared-memory read cache, or `null` if all reads are sent as
   * messages.
   */
  private readonly direct: SharedCacheReads;
  private readonly clientHost: WorldClients;
  private readonly events = new DelayQueue<() => void>();
  /** The number of callbacks from {@link at} that have not run yet. */
  private awaitedCount = 0;
  /** The cached result of {@link linkFaults}, or `null` if the faults have changed since. */
  private standingFaults: readonly NetworkCommand[] | null = null;
  private readonly hasher = new Fingerprint();

  /** Creates a world and starts its nodes. Applications should use `SimulatedCluster.open`. */
  constructor(options: WorldOptions) {
    const {
      clients = 1,
      scheduler = { type: 'random' },
      syncMs = 0,
      drawSyncMs = (meanMs) => meanMs * drawExponential(this.diskRandom),
      scheduleSeed,
      durabilityOf = () => this.config.durability,
      readsDirectly = false,
      directWriteShare = 0,
      probe = silentProbe,
      observer = {},
      ...clusterOptions
    } = options;
    const config = resolveConfig(clusterOptions, { coreCount: 1, randomSeed: options.seed });
    const { nodes, seed, partitions, replication, limits, zoneLatencyMs } = config;
    this.config = config;
    this.observer = observer;
    this.probe = probe;
    const random = new Prng(scheduleSeed ?? seed);
    this.diskRandom = random.split('disks');
    this.runQueue = new RunQueue(createScheduler(scheduler, random.split('scheduler')));
    const ring = createRing({
      members: createMembers(nodes),
      partitionCount: partitions,
      replicationFactor: replication.n,
      hashSeed: createHashSeed(seed),
    });
    this.network = new Network({
      seed: scheduleSeed ?? seed,
      heldCountMax: limits.networkHeldCountMax,
      zoneLatency: config,
    });
    for (const { address, rack } of ring.members) if (rack !== null) this.setZone(address, rack);
    if (observer.onVerdict !== undefined) {
      this.observeNetwork(everything, (event) => observer.onVerdict?.(event));
    }
    this.memory = new HostReadCaches(readsDirectly ? READ_CACHE_SIZE : null);
    if (zoneLatencyMs > 0) this.memory.setLinkState('zone-latency');
    this.router = this.createRouter(clients);
    this.threads = Array.from({ length: threadCountOf(config) }, (_, index) =>
      this.createThread(index),
    );
    const schedule = (timeMs: number, action: () => void) => this.schedule(timeMs, action);
    const { router, threads, memory, hasher } = this;
    const shared = { config, ring, router, probe, clock: this, schedule };
    this.host = new NodeHost({
      ...shared,
      threads,
      memory,
      hasher,
      observer,
      drawSyncMs,
      syncMs,
      durabilityOf,
      random: random.split('nodes'),
      onStatus: (member, status) => this.clientHost.onMemberStatus(member, status),
      onFailure: (failure) => this.failures.push(failure),
    });
    for (const { id } of nodes) this.host.addMachine(id);
    this.direct = new SharedCacheReads(memory.shared);
    this.clientHost = new WorldClients({
      ...shared,
      count: clients,
      notifiesDirectly: this.host.diskWatch !== null,
      random,
      direct: this.direct,
      directWriteShare,
      threadOf: (node) => this.threadOf(node),
    });
    this.clients = this.clientHost.all;
    this.host.bootstrap();
  }

  // ------------------------------------------------------ Inspecting nodes, stores and the network

  /** A hash of everything that has happened so far, as 16 hexadecimal digits. */
  get fingerprint(): string {
    return this.hasher.toString();
  }

  /**
   * A 32-bit hash of everything that has happened in the simulation so far. It is cheap to read
   * after every step, for example to find where two runs diverge.
   */
  get digest(): number {
    return this.hasher.digest;
  }

  /** The number of messages that the network has let through, including those of clients. */
  get messageCount(): number {
    return this.router.messageCount;
  }

  /**
   * The addresses of all nodes, up or down, in ascending order. Permanently removed nodes are
   * excluded.
   */
  get nodes(): readonly ActorAddress[] {
    return this.host.nodes;
  }

  /** Returns the id by which the application knows the node at this address. */
  nameOf(node: ActorAddress): string {
    return this.host.nameOf(node);
  }

  /**
   * The newest version of the ring (the assignment of partitions to nodes) that any running node
   * uses for reads.
   */
  get ring(): Ring {
    return this.host.latestRing;
  }

  /**
   * The nodes that are responsible for each partition, in order of preference, according to the
   * current ring.
   */
  get preferenceLists(): PreferenceLists {
    return this.host.rings.listsOf(this.host.latestRing);
  }

  /**
   * The simulated disk monitor, or `null` unless the nodes are assigned to disks. It tracks which
   * disks can fail without data loss. When such a disk fails, the monitor tells clients to continue
   * without that disk's nodes.
   */
  get diskWatch(): DiskWatch | null {
    return this.host.diskWatch;
  }

  /** The number of simulated threads that the nodes are spread over. */
  get threadCount(): number {
    return this.threads.length;
  }

  /** Returns the index of the thread that runs a node, starting at 0. */
  threadOf(node: ActorAddress): number {
    return this.host.threadOf(node);
  }

  /** Returns the nodes on a thread, up or down. Permanently removed nodes are excluded. */
  nodesOfThread(thread: number): ActorAddress[] {
    return this.nodes.filter((node) => this.threadOf(node) === thread);
  }

  /** Returns false if the node has crashed or its store failed to open, and true otherwise. */
  isUp(node: ActorAddress): boolean {
    return this.host.isUp(node);
  }

  /** True if no running node knows of a membership change that is still in progress. */
  get isRingSettled(): boolean {
    return this.nodes.every((node) => !this.isUp(node) || this.node(node).gossip.isSettled);
  }

  /** Returns true if the node is up but suspended by {@link pause}. */
  isPaused(node: ActorAddress): boolean {
    return this.isUp(node) && this.host.runningNode(node).cell.state === 'paused';
  }

  /**
   * Returns the internal object that implements a running node, for example to read its counters.
   */
  node(address: ActorAddress): Node {
    return this.host.runningNode(address).actor;
  }

  /** Returns the internal object that holds a running node's message queue, timers and clock. */
  cell(address: ActorAddress): NodeCell {
    return this.host.runningNode(address).cell;
  }

  /** Returns the store of a running node. */
  store(address: ActorAddress): SimulatedStore {
    return this.host.runningNode(address).store;
  }

  /** Returns the simulated disk of a node, whether the node is up or down. */
  disk(address: ActorAddress): SimulatedDisk {
    return this.host.machine(address).disk;
  }

  /** The message counters of each network link, by outcome, such as delivered or dropped. */
  get linkCounters(): ReturnType<Network['counters']> {
    return this.network.counters();
  }

  /** The network faults that are currently active. The same array is returned until they change. */
  get linkFaults(): readonly NetworkCommand[] {
    this.standingFaults ??= this.network.activeFaultCommands();
    return this.standingFaults;
  }

  /**
   * Calls `callback` each time the network decides what happens to a message that matches `filter`,
   * for example to deliver, delay or drop it. The callback must not call the world.
   *
   * @returns a function that stops observing
   */
  observeNetwork(filter: VerdictFilter, callback: (event: VerdictEvent) => void): () => void {
    return this.network.observe(filter, callback);
  }

  /**
   * Returns a key's stored record on every running node, including nodes that are not its replicas.
   */
  recordsOf(
    partition: PartitionId,
    key: RecordKey,
  ): { node: ActorAddress; record: StoredRecord }[] {
    return this.nodes
      .filter((node) => this.isUp(node))
      .map((node) => ({ node, record: this.store(node).get(partition, key) }));
  }

  // ------------------------------------------------------------------------ Advancing virtual time

  /**
   * Runs everything that is due up to and including the virtual time `endMs`, and advances the
   * clock to that time.
   *
   * @param isDone Called before every step and every jump of the clock. Return true to stop early.
   */
  runUntil(endMs: number, isDone: () => boolean = () => false): void {
    withForbiddenGlobals(() => {
      while (!isDone()) {
        if (this.takeStep()) continue;
        // Timers and scheduled callbacks are not steps, but they may have satisfied `isDone`.
        if (isDone()) return;
        const nextMs = this.nextEventMs;
        if (nextMs > endMs) {
          this.nowMs = Math.max(this.nowMs, endMs);
          return;
        }
        this.nowMs = Math.max(this.nowMs, nextMs);
      }
    });
  }

  /**
   * Runs one task that is ready at the current virtual time.
   *
   * @returns `false` if no task is ready
   */
  step(): boolean {
    return withForbiddenGlobals(() => this.takeStep());
  }

  /**
   * True if the simulation is idle: no client request, {@link at} callback, fsync, background work
   * or message (except heartbeats) is pending.
   *
   * Timers that have not fired yet do not count. Neither do messages that a link is holding or that
   * are queued at a paused node.
   */
  get isAtRest(): boolean {
    if (!this.runQueue.isEmpty || this.awaitedCount > 0) return false;
    return (
      this.clients.every(({ pendingCount }) => pendingCount === 0) &&
      this.host.running.every((running) => running === null || isNodeIdle(running)) &&
      !this.network.hasDelayed((kind) => !isHeartbeat(kind))
    );
  }

  /** The virtual time of the next event, in milliseconds. It equals `nowMs` if a task is ready. */
  get nextEventMs(): number {
    if (!this.runQueue.isEmpty) return this.nowMs;
    let nextMs = Math.min(this.events.dueMs, this.network.dueMs());
    for (const { timerDueMs } of this.threads) nextMs = Math.min(nextMs, timerDueMs);
    return nextMs;
  }

  /**
   * Schedules `action` to run at the virtual time `timeMs`. If it is awaited, the world is not
   * idle until it has run.
   */
  at(timeMs: number, action: () => void, isAwaited = true): void {
    this.awaitedCount += Number(isAwaited);
    this.schedule(timeMs, () => {
      this.awaitedCount -= Number(isAwaited);
      action();
    });
  }

  /**
   * Schedules an internal action. Unlike with {@link at}, the world can be idle while the action is
   * pending.
   */
  private schedule(timeMs: number, action: () => void): void {
    this.events.push(Math.max(timeMs, this.nowMs), action);
  }

  /**
   * The clients' virtual wall clock, as Unix time in milliseconds. The clocks of nodes may be
   * skewed relative to it.
   */
  get wallMs(): number {
    return WALL_START_MS + this.nowMs;
  }

  private takeStep(): boolean {
    this.wake();
    if (this.runQueue.isEmpty) return false;
    this.stepCount++;
    this.observer.onStep?.(this.stepCount);
    const task = this.runQueue.take();
    this.hasher.word(task);
    this.hasher.number(this.nowMs);
    // The lowest task numbers stand for threads. The rest stand for channels that have a batch of
    // messages to deliver.
    const thread = this.threads[task];
    if (thread === undefined) {
      this.router.deliverFrame(task);
    } else {
      this.observer.onTurn?.(task);
      thread.runTurn(this.wallMs);
    }
    this.router.deliverLocally();
    return true;
  }

  /**
   * Processes everything that is due at the current time: scheduled callbacks, delayed messages and
   * timers.
   */
  private wake(): void {
    while (this.events.dueMs <= this.nowMs) {
      this.events.pop()();
      this.router.deliverLocally();
    }
    if (this.network.dueMs() <= this.nowMs) {
      this.network.releaseDue(this.nowMs, this.router.forward);
      this.router.deliverLocally();
    }
    for (const thread of this.threads) {
      if (thread.timerDueMs <= this.nowMs) thread.scheduleTurn();
    }
  }

  // ---------------------------------------------- Creating and connecting the simulated components

  private createRouter(clientCount: number): SimulatedRouter {
    const threadCount = threadCountOf(this.config);
    return new SimulatedRouter({
      threadCount,
      clientCount,
      firstTask: threadCount,
      clock: this,
      network: this.network,
      runQueue: this.runQueue,
      hasher: this.hasher,
      onMessage: this.observer.onMessage?.bind(this.observer),
      deliver: this.deliver,
      announce: (thread, announcement) => this.host.notifyNodes(thread, announcement),
    });
  }

  private createThread(index: number): VirtualThread {
    return new VirtualThread({
      index,
      limits: this.config.limits,
      runQueue: this.runQueue,
      clock: this,
      environment: {
        route: this.router.route,
        deliverRouted: () => this.router.deliverLocally(),
        onCellFailed: (cell, error) => this.host.onCellFailed(cell, error),
      },
      skewOf: (node, wallMs) => this.host.machine(node).skewAt(wallMs),
      at: (timeMs, action) => this.schedule(timeMs, action),
    });
  }

  private threadWith(node: ActorAddress): VirtualThread {
    return this.threads[this.threadOf(node)]!;
  }

  private readonly deliver = (envelope: Envelope): void => {
    const { source, target, message } = envelope;
    if (isClientAddress(target)) {
      this.clientHost.receive(envelope);
      return;
    }
    const thread = this.threadWith(target);
    thread.runner.deliver(source, target, message, messageBytes(message), this.nowMs);
    thread.scheduleTurn();
  };

  // ------------------------------------------------------------------ Injecting and healing faults

  /**
   * Crashes a node as if its process had died. Committed data survives, and all other state is
   * lost.
   */
  crash(node: ActorAddress, reason = 'crash'): void {
    this.host.crash(node, reason);
  }

  /**
   * Stops a node and closes its store cleanly, as closing a cluster does.
   *
   * @param flush If `false`, the store keeps its write-ahead log, which later faults can corrupt.
   */
  shutDown(node: ActorAddress, flush = true): void {
    this.host.shutDown(node, flush);
  }

  /**
   * Simulates a power loss and reboot. All nodes crash at once, and each disk independently loses
   * some or all writes that were not fsynced.
   */
  losePower(): void {
    this.bootCount++;
    this.host.stopTogether(() => {
      for (const node of this.nodes) {
        if (this.isUp(node)) this.crash(node, 'power loss');
        const machine = this.host.machine(node);
        machine.disk.losePower(this.diskRandom);
        // The host remembers a disk failure only in memory, so a reboot clears it.
        machine.isSuspect = false;
      }
    });
    for (const { index } of this.threads) this.router.dropSentTo(index);
  }

  /**
   * Restarts a node that is down from the data on its disk.
   *
   * @param checksPeers If true, a store that has lost data is rejected unless the other nodes have
   * every acknowledged write, as in a real cluster.
   * @returns the state in which the node found its store, or `null` if it rejected the store and
   * stays down
   */
  restart(node: ActorAddress, checksPeers = false): OpenReport | null {
    assert(!this.isUp(node), 'the node is down');
    const report = this.host.start(node, checksPeers);
    if (report !== null) this.host.announce(node, 'up');
    return report;
  }

  /**
   * Starts a new node with an empty disk, and returns its address. The node becomes a member of the
   * ring once the other nodes have agreed to the join.
   */
  addNode(id: string): ActorAddress {
    const address = this.host.addMachine(id);
    const copies = this.memory.shared.copies.get(address);
    if (copies !== undefined) this.direct.addNode(address, copies);
    this.host.start(address);
    this.host.announce(address, 'up');
    return address;
  }

  /** Places a node in a zone of the simulated network. This affects its latency, but not the ring. */
  setZone(node: ActorAddress, zone: string): void {
    this.network.setZones(this.zones.set(node, zone));
  }

  /** Removes a node permanently, together with all data on its disk. */
  retireNode(node: ActorAddress): void {
    // The host saves the membership first, because this node may be the only one that knows about
    // its own departure.
    this.host.refreshMembership();
    if (this.isUp(node)) this.crash(node, 'gone for good');
    // Clients may have been told that the node will restart, so they need the final status.
    else this.clientHost.onMemberStatus(node, 'down');
    this.memory.forgetNode(node);
    this.tellClients();
    this.host.retire(node);
  }

  /**
   * Updates all clients with the current cluster membership. Without this, a client that missed
   * several membership changes might know only nodes that have since left.
   */
  tellClients(): void {
    const { ring } = this;
    for (const client of this.clients) client.updateRing(ring);
  }

  /** Crashes all nodes and drops all messages in flight, as if the host process had died. */
  killProcess(): void {
    this.host.stopTogether(() => {
      for (const { index } of this.threads) this.killThread(index);
    });
    this.network.dropWaiting();
  }

  /**
   * Crashes all nodes on a thread, and drops the messages that are queued for them.
   *
   * @param willRestart If true, the client in the host process is told that the nodes will be back
   * soon.
   */
  killThread(thread: number, willRestart = false): void {
    this.host.stopTogether(() => {
      for (const node of this.nodesOfThread(thread)) {
        if (this.isUp(node)) this.host.crash(node, 'its thread died', willRestart);
      }
    });
    this.router.dropSentTo(thread);
  }

  /** Restarts the nodes on a thread that are down. */
  restartThread(thread: number): void {
    for (const node of this.nodesOfThread(thread)) if (!this.isUp(node)) this.restart(node);
  }

  /** Suspends the node's messages and timers, like a long GC pause. */
  pause(node: ActorAddress): void {
    this.threadWith(node).runner.pause(node);
    this.memory.setPaused(node, true);
  }

  /** Resumes a node that was suspended by {@link pause}. */
  resume(node: ActorAddress): void {
    const thread = this.threadWith(node);
    thread.runner.resume(node);
    this.memory.setPaused(node, false);
    thread.scheduleTurn();
  }

  /**
   * Skews or freezes a node's wall clock. The setting survives restarts, because the clock belongs
   * to the simulated machine.
   */
  setClock(node: ActorAddress, clock: NodeClock): void {
    this.host.machine(node).setClock(clock, this.wallMs);
  }

  /**
   * Slows a thread down, so that each of its turns (one batch of messages and timers) takes
   * `turnMs` milliseconds. Pass 0 to restore normal speed.
   */
  slowThread(thread: number, turnMs: number): void {
    this.threads[thread]!.turnMs = turnMs;
  }

  /** Limits the replica operations per second of each current node. `null` removes the limit. */
  setNodeCapacity(opsPerSecond: number | null): void {
    for (const client of this.clients) client.setMetered(opsPerSecond !== null);
    for (const node of this.nodes) {
      const { meter } = this.host.machine(node);
      if (meter.isLimited && this.isUp(node)) this.threadWith(node).scheduleTurn();
      meter.setCapacity(opsPerSecond);
    }
  }

  /**
   * Adds an average of `syncMs` milliseconds to each fsync of a node. Pass 0 to remove the delay.
   * The setting survives restarts.
   */
  slowDisk(node: ActorAddress, syncMs: number): void {
    const machine = this.host.machine(node);
    machine.slowSyncMs = syncMs;
    const store = this.isUp(node) ? this.cell(node).store : null;
    if (store instanceof SimulatedWalStore) store.useAsyncFsync(machine.startSync);
  }

  /** Returns the delay in milliseconds that {@link slowDisk} has set, or 0 if there is none. */
  diskDelayMs(node: ActorAddress): number {
    return this.host.machine(node).slowSyncMs;
  }

  /**
   * Removes all injected faults from links, threads, disks and clocks, and resumes paused nodes.
   * Nodes that are down stay down.
   */
  heal(): void {
    this.applyNetwork({ type: 'heal' });
    for (const thread of this.threads) thread.turnMs = 0;
    this.setNodeCapacity(null);
    for (const node of this.nodes) {
      const { disk } = this.host.machine(node);
      disk.isFull = false;
      disk.failCommit(Number.POSITIVE_INFINITY, 'io-error');
      this.slowDisk(node, 0);
      this.setClock(node, {});
      if (this.isPaused(node)) this.resume(node);
    }
  }

  /**
   * Delivers a message directly, bypassing the network links. Use it to forge or replay a message.
   */
  inject({ source, target, message }: Envelope): void {
    this.router.forward(source, target, message);
    this.router.deliverLocally();
  }

  /**
   * Applies a command to the simulated network, such as a partition or a change of link settings.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC
   */
  applyNetwork(command: NetworkCommandOptions): void {
    const resolved = resolveCommand(command, this.host.machineCount);
    this.network.apply(resolved, this.nowMs, this.router.forward);
    this.standingFaults = null;
    // Reads from shared memory bypass the links and would hide their faults from clients, so link
    // faults disable such reads. Some runs randomly keep them enabled, to verify that they are
    // still correct. An observer does not count as a fault, because tracing must not change the
    // run.
    const isOff =
      !this.network.isFaultFree && !this.probe.buggify('host: read directly despite link faults');
    this.memory.setLinkState(isOff ? this.network.linkState : 'intact');
    for (const client of this.clients) client.onNetworkCommands([resolved]);
    this.router.deliverLocally();
  }
}

/** Returns true if a node has no work in progress. A paused node always counts as idle. */
function isNodeIdle({ actor, store, cell }: RunningNode): boolean {
  if (cell.state !== 'running') return true;
  const { data, requests } = cell.mailbox;
  const hasHandled = data.count + requests.count === 0 && !cell.awaitsFsync;
  const isHandled = cell.hasStarted && !cell.isWaiting && hasHandled;
  return isHandled && store.durableNumber === store.commitNumber && actor.isAtRest;
}

const everything: EnvelopeFilter = { sources: null, targets: null, kinds: null };
