/**
 * The simulated host, which supervises the nodes of a world. It starts them on their machines,
 * detects when they stop, and notifies the other nodes and the clients. `workers/host/` does the
 * same for real threads.
 *
 * {@link NodeHost.start} starts a node in four steps. It delivers the thread's pending
 * announcements, opens the store, creates the node with the newest ring that the host knows, and
 * schedules a turn on the thread.
 *
 * Invariant: only a node's {@link Machine} survives when the node stops.
 */
import { Node } from '../../../../actors/node.ts';
import { type HostReadCaches, memoryOf } from '../../../client/host-read-caches.ts';
import type { NodeStatus } from '../../../client/node-health.ts';
import { type ActorAddress, nodeAddress } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import type { Prng } from '../../../core/base/prng.ts';
import { drawIncarnation } from '../../../core/clock/version-vector.ts';
import type { ClusterConfig } from '../../../core/config/cluster-config.ts';
import type { Durability } from '../../../core/config/durability.ts';
import { clusterQuorums, currentQuorums } from '../../../core/config/replication.ts';
import { isRingletError, messageOf } from '../../../core/errors.ts';
import { memberStatus } from '../../../core/protocol/messages.ts';
import { diskOf } from '../../../core/ring/disks.ts';
import { initialMembership, type MembershipRecord } from '../../../core/ring/membership.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import { RingCache } from '../../../core/ring/ring-cache.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import type { NodeCondition } from '../../../core/runtime/disk-redundancy.ts';
import { haveAllWrites } from '../../../core/runtime/loss-tolerance.ts';
import { NodeCell } from '../../../core/runtime/node-cell.ts';
import { isAmnesia, lossOf, mayBeCorrupt, type OpenReport } from '../../../core/store/opening.ts';
import { isDiskError } from '../../shared/disk/disk-failures.ts';
import type { SimulatedStore } from '../../shared/disk/simulated-store.ts';
import type { Fingerprint } from '../../shared/fingerprint.ts';
import { DiskWatch } from './disk-watch.ts';
import { Machine } from './machine.ts';
import type { WorldObserver } from './observers.ts';
import type { Announcement, SimulatedRouter } from './simulated-router.ts';
import type { VirtualThread } from './virtual-thread.ts';

/** An error that stopped a node without an injected fault. It indicates a bug in Ringlet. */
export interface Failure {
  /** The address of the node that stopped. */
  readonly node: ActorAddress;
  /** The error that was thrown. */
  readonly error: unknown;
}

/** The volatile state of a node, which exists only while the node is up. */
export interface RunningNode {
  readonly actor: Node;
  readonly store: SimulatedStore;
  readonly cell: NodeCell;
}

interface NodeHostOptions {
  readonly config: ClusterConfig;
  readonly clock: { readonly nowMs: number; readonly bootCount: number };
  readonly threads: readonly VirtualThread[];
  readonly router: SimulatedRouter;
  /** The cluster's initial ring. */
  readonly ring: Ring;
  readonly random: Prng;
  readonly drawSyncMs: (meanMs: number) => number;
  /** The mean duration of an fsync, or 0 if commits are durable immediately. */
  readonly syncMs: number;
  readonly durabilityOf: (nodeId: string) => Durability;
  readonly memory: HostReadCaches;
  readonly observer: WorldObserver;
  readonly probe: Probe;
  readonly hasher: Fingerprint;
  /** Runs `action` at the virtual time `timeMs`. */
  readonly schedule: (timeMs: number, action: () => void) => void;
  /** Notifies the clients that a node has started or stopped. */
  readonly onStatus: (member: ActorAddress, status: NodeStatus) => void;
  /** Called when a node stops because of a bug rather than an injected fault. */
  readonly onFailure: (failure: Failure) => void;
}

export class NodeHost {
  /** The addresses of all nodes in ascending order, excluding permanently removed nodes. */
  nodes: readonly ActorAddress[] = [];
  readonly rings = new RingCache();
  /** The monitor of shared disks, or `null` if the initial ring assigns no node to a disk. */
  readonly diskWatch: DiskWatch | null = null;
  private readonly options: NodeHostOptions;
  /**
   * The machines by node address, which also indexes the other arrays here. Permanently removed
   * nodes keep their slots.
   */
  private readonly machines: Machine[] = [];
  /** The running nodes by address, with `null` for each node that is down. */
  readonly running: (RunningNode | null)[] = [];
  private readonly names: string[] = [];
  private readonly down = new Set<ActorAddress>();
  /** The nodes that had no amnesia when they stopped, and have not tried to start since. */
  private readonly stoppedComplete = new Set<ActorAddress>();
  /** The newest membership state that the host has learned from a running node. */
  private membership: MembershipRecord;
  private startCount = 0;
  /** True once all initial nodes have been started. */
  private isBootstrapped = false;
  /** True while {@link stopTogether} is stopping several nodes at the same instant. */
  private isStoppingMany = false;

  constructor(options: NodeHostOptions) {
    this.options = options;
    this.membership = initialMembership(options.ring);
    if (options.ring.members.every((member) => diskOf(member) === null)) return;
    this.diskWatch = new DiskWatch({
      ...options,
      ringOf: () => this.latestRing,
      statsOf: (node) => this.statsOf(node),
      stop: (node) => this.crash(node, 'its disk takes no writes'),
    });
  }

  /** Starts all nodes of a new cluster. */
  bootstrap(): void {
    for (const node of this.nodes) this.start(node);
    this.isBootstrapped = true;
    this.diskWatch?.start();
  }

  // ------------------------------------------------------- Looking up nodes, machines and the ring

  isUp(node: ActorAddress): boolean {
    return this.running[node] !== null;
  }

  /**
   * Returns the volatile state of a node, which must be up: its actor, its store, and the cell that
   * holds its mailbox and timers.
   */
  runningNode(node: ActorAddress): RunningNode {
    const running = this.running[node];
    assert(running !== null && running !== undefined, 'the node is up');
    return running;
  }

  /** The number of machines ever added, including those of removed nodes. */
  get machineCount(): number {
    return this.machines.length;
  }

  machine(node: ActorAddress): Machine {
    return this.machines[node]!;
  }

  nameOf(node: ActorAddress): string {
    return this.names[node]!;
  }

  threadOf(node: ActorAddress): number {
    return node % this.options.threads.length;
  }

  private statsOf(node: ActorAddress): NodeCondition['stats'] {
    if (!this.isUp(node)) return null;
    const { actor, store } = this.runningNode(node);
    const { behindCount, owedCount } = actor.metadata;
    const { downPeers } = actor.detector;
    const { isReadOnly } = store.stats();
    return { isReadOnly, behindCount, owedCount, hintCount: actor.hints.count, downPeers };
  }

  /** The newest ring that the host knows or that any running node uses for reads. */
  get latestRing(): Ring {
    let latest = this.membership.state.ring;
    for (const running of this.running) {
      if (running === null) continue;
      const { ring } = running.actor.ring;
      if (ring.epoch > latest.epoch) latest = ring;
    }
    return latest;
  }

  // ------------------------------------------------------------ Adding machines and starting nodes

  /**
   * Adds a machine with an empty disk.
   * @returns the address of the node that will run on it
   */
  addMachine(nodeId: string): ActorAddress {
    const { clock, durabilityOf, syncMs, drawSyncMs, memory, schedule } = this.options;
    const address = nodeAddress(this.machines.length);
    const machine = new Machine({
      nodeId,
      durability: durabilityOf(nodeId),
      syncMs,
      drawSyncMs,
      after: (durationMs, action) => schedule(clock.nowMs + durationMs, action),
    });
    this.machines.push(machine);
    // A simulated node has its own buffer, as if it were alone on a thread.
    memory.addNode(address, address);
    this.running.push(null);
    this.names.push(nodeId);
    this.nodes = Object.freeze([...this.nodes, address]);
    return address;
  }

  /**
   * Starts a node from the data on its disk.
   * @param checksPeers If true, a store that has lost data opens only if the other nodes have that data.
   * @returns the store's open report, or `null` if the store failed to open
   */
  start(address: ActorAddress, checksPeers = false): OpenReport | null {
    const { config, threads, router, memory, probe, observer } = this.options;
    const thread = threads[this.threadOf(address)]!;
    router.deliverAnnouncements(thread.index);
    router.deliverLocally();
    const random = this.options.random.split(`node ${address} ${this.startCount++}`);
    const store = this.openStore(address, random, checksPeers && !this.canTolerateLossOf(address));
    this.stoppedComplete.delete(address);
    if (store === null) return null;
    this.refreshMembership();
    const isFounding = !this.isBootstrapped;
    const loss = lossOf(store.openReport, isFounding);
    const mustCatchUp = !isAmnesia(loss) && this.diskWatch?.mustCatchUp(address) === true;
    const actor = new Node({
      address,
      config,
      membership: this.membership,
      rings: this.rings,
      store,
      memory: memoryOf(memory.shared, address),
      needsOtherThread: (other) => this.threadOf(other) !== this.threadOf(address),
      down: [...this.down].filter((member) => member !== address),
      isOpening: isFounding,
      loss: mustCatchUp ? 'copies' : loss,
      mayBeCorrupt: mayBeCorrupt(store.openReport),
    });
    const { meter } = this.machine(address);
    const cell = new NodeCell({
      address,
      actor,
      store,
      random,
      meter,
      limits: config.limits,
      probe,
    });
    this.running[address] = { actor, store, cell };
    thread.runner.add(cell);
    observer.onNode?.({ type: 'started', node: address, report: store.openReport });
    thread.scheduleTurn();
    return store.openReport;
  }

  /**
   * Applies the rule of the real host (`workers/host/node-supervisor.ts`). A node that has stopped
   * counts like one that the application has killed, until it fails to open its store.
   */
  private canTolerateLossOf(address: ActorAddress): boolean {
    const isComplete = (node: ActorAddress): boolean =>
      this.isUp(node)
        ? this.runningNode(node).actor.metadata.amnesicPartitions.length === 0
        : this.stoppedComplete.has(node) && this.machine(node).disk.hasStore;
    const complete = this.nodes.filter((node) => node !== address && isComplete(node));
    const ring = this.latestRing;
    const quorums = currentQuorums(clusterQuorums(this.options.config), ring.members);
    const redundancy = this.diskWatch?.cover.state ?? { alone: [] };
    return haveAllWrites(complete, ring, quorums, redundancy, address);
  }

  private openStore(node: ActorAddress, random: Prng, isUnsure: boolean): SimulatedStore | null {
    const { clock, hasher, observer } = this.options;
    const machine = this.machines[node]!;
    try {
      const store = machine.disk.open({
        createIncarnation: () => drawIncarnation(random),
        hasPeers: this.nodes.length > 1 && !isUnsure,
        isUnsure,
        bootId: `boot ${clock.bootCount}`,
        isSuspect: machine.isSuspect,
        startSync: machine.startSync,
      });
      if (!store.stats().isReadOnly) machine.isSuspect = false;
      store.onCommitted = (puts) => {
        hasher.word(node);
        hasher.number(store.commitNumber);
        observer.onCommitted?.(node, puts);
      };
      return store;
    } catch (error) {
      observer.onNode?.({ type: 'refused', node, error });
      return null;
    }
  }

  /**
   * Saves the newest membership state of the running nodes, which would otherwise be lost if the
   * only node that knows it is removed.
   */
  refreshMembership(): void {
    for (const running of this.running) {
      if (running === null) continue;
      const { state } = running.actor.gossip.record;
      if (state.ring.epoch > this.membership.state.ring.epoch) {
        // The membership state is copied, as it would be in a message, because the node keeps
        // modifying its own.
        this.membership = { state: { ...state, progress: new Map(state.progress) }, plan: [] };
      }
    }
  }

  // ------------------------------------------------------------------- Stopping and removing nodes

  /** Stops a node as if its process had crashed. */
  crash(node: ActorAddress, reason: string, willRestart = false): void {
    this.options.threads[this.threadOf(node)]!.drop(this.runningNode(node).cell);
    this.onStopped(node, reason, false, willRestart);
  }

  /** Stops a node and closes its store cleanly. An injected disk fault turns this into a crash. */
  shutDown(node: ActorAddress, flush: boolean): void {
    const { actor, store } = this.runningNode(node);
    try {
      actor.close();
      store.close(flush);
    } catch (error) {
      if (!isDiskError(error)) this.options.onFailure({ node, error });
    }
    this.crash(node, 'shutdown');
  }

  /**
   * Stops several nodes at the same instant, so that the disk monitor never sees some of them
   * running without the others.
   */
  stopTogether(stopNodes: () => void): void {
    const { isStoppingMany } = this;
    this.isStoppingMany = true;
    stopNodes();
    this.isStoppingMany = isStoppingMany;
    if (!isStoppingMany) this.diskWatch?.look();
  }

  /** Removes a node that is down and will never return from the list of nodes. */
  retire(node: ActorAddress): void {
    this.nodes = Object.freeze(this.nodes.filter((other) => other !== node));
  }

  /**
   * Handles an error from a node's message handler or store. It is reported as a bug unless it is
   * an injected disk fault.
   */
  onCellFailed({ self }: NodeCell, error: unknown): void {
    if (!isDiskError(error)) this.options.onFailure({ node: self, error });
    else if (isRingletError(error, 'RINGLET_STORE_FAILED')) this.machines[self]!.isSuspect = true;
    this.onStopped(self, messageOf(error), true);
  }

  private onStopped(
    node: ActorAddress,
    reason: string,
    isFailure: boolean,
    willRestart = false,
  ): void {
    if (this.running[node]?.actor.metadata.amnesicPartitions.length === 0)
      this.stoppedComplete.add(node);
    this.running[node] = null;
    this.options.observer.onNode?.({ type: 'stopped', node, reason, isFailure });
    this.announce(node, 'down', willRestart ? 'returning' : 'down');
  }

  // ------------------------------------------------- Notifying nodes and clients of status changes

  /** Notifies all nodes and clients that a node has started or stopped. */
  announce(
    member: ActorAddress,
    status: 'up' | 'down',
    statusForClients: NodeStatus = status,
  ): void {
    if (status === 'down') this.down.add(member);
    else this.down.delete(member);
    if (!this.isStoppingMany) this.diskWatch?.look();
    const { threads, router, onStatus } = this.options;
    for (const { index } of threads) router.announce(index, { member, status });
    onStatus(member, statusForClients);
  }

  /**
   * Delivers the host's notification that a member has started or stopped to each node on a thread,
   * as a message.
   */
  notifyNodes(thread: number, { member, status }: Announcement): void {
    const { threads, router } = this.options;
    for (const { self } of threads[thread]!.runner.all()) {
      if (self === member) continue;
      const message = memberStatus({ member, status });
      router.postLocally({ source: member, target: self, message });
    }
  }
}
