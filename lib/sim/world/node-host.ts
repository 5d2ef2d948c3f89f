/**
 * The host of the nodes of a world. It starts them on their machines, notices when they
 * stop, and tells all others. On threads `workers/host/` does this.
 *
 * A node starts in four steps ({@link NodeHost.start}): its thread hears the news that the host has
 * for it, its store is opened from the disk, the node is made with the newest ring that the host
 * knows, and its thread is given a turn.
 *
 * Invariant: of a node that stopped only its {@link Machine} is left.
 */
import { Node } from '../../../actors/node.ts';
import { type HostMemory, memoryOf } from '../../api/client/host-memory.ts';
import type { NodeStatus } from '../../api/client/node-choice.ts';
import { type ActorAddress, nodeAddress } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import type { Prng } from '../../core/base/prng.ts';
import { drawIncarnation } from '../../core/clock/version-vector.ts';
import type { ClusterConfig } from '../../core/config/cluster-config.ts';
import type { Durability } from '../../core/config/durability.ts';
import { isRingletError, messageOf } from '../../core/errors.ts';
import { memberStatus } from '../../core/protocol/messages.ts';
import { diskOf } from '../../core/ring/disks.ts';
import { foundMembership, type MembershipRecord } from '../../core/ring/membership.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { RingCache } from '../../core/ring/ring-cache.ts';
import type { Probe } from '../../core/runtime/actor.ts';
import type { NodeCondition } from '../../core/runtime/disk-redundancy.ts';
import { NodeCell } from '../../core/runtime/node-cell.ts';
import { lossOf, type OpenReport } from '../../core/store/opening.ts';
import { isDiskError } from '../disk/disk-failures.ts';
import type { SimulatedStore } from '../disk/simulated-store.ts';
import { DiskWatch } from './disk-watch.ts';
import type { Fingerprint } from './fingerprint.ts';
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

/** A node while it is up. */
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
  /** The ring that the cluster is founded with. */
  readonly ring: Ring;
  /** Chance in what nodes do, and in what disks do. */
  readonly random: Prng;
  readonly diskRandom: Prng;
  /** Mean time of a sync; 0 if a commit is durable at once. */
  readonly syncMs: number;
  readonly durabilityOf: (nodeId: string) => Durability;
  readonly memory: HostMemory;
  readonly observer: WorldObserver;
  readonly probe: Probe;
  readonly hasher: Fingerprint;
  /** Calls back at a time. */
  readonly schedule: (timeMs: number, action: () => void) => void;
  /** Tells the clients that a node started or stopped. */
  readonly onStatus: (member: ActorAddress, status: NodeStatus) => void;
  /** A node stopped because of a bug. */
  readonly onFailure: (failure: Failure) => void;
}

export class NodeHost {
  /** All nodes but those that are gone for good, in the order of their addresses. */
  nodes: readonly ActorAddress[] = [];
  readonly rings = new RingCache();
  /** `null` if the cluster was founded without disks. */
  readonly diskWatch: DiskWatch | null = null;
  private readonly options: NodeHostOptions;
  /** Indexed by address, like all lists here. Nodes that are gone for good keep their places. */
  private readonly machines: Machine[] = [];
  /** `null` for a node that is down. */
  readonly running: (RunningNode | null)[] = [];
  private readonly names: string[] = [];
  private readonly down = new Set<ActorAddress>();
  /** The newest that a running node has told the host about the ring. */
  private membership: MembershipRecord;
  private startCount = 0;
  /** All nodes have started once. */
  private isBootstrapped = false;
  /** Several nodes stop at one instant: see {@link stopTogether}. */
  private isStoppingMany = false;

  constructor(options: NodeHostOptions) {
    this.options = options;
    this.membership = foundMembership(options.ring);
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

  // ------------------------------------------------------------------------------- what there is

  isUp(node: ActorAddress): boolean {
    return this.running[node] !== null;
  }

  /** The node must be up. */
  runningNode(node: ActorAddress): RunningNode {
    const running = this.running[node];
    assert(running !== null && running !== undefined, 'the node is up');
    return running;
  }

  /** Machines that there have ever been. */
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
    const { behindCount, owedCount } = actor.notes;
    const downPeers = this.nodes.filter((peer) => actor.detector.isDown(peer));
    const { isReadOnly } = store.stats();
    return { isReadOnly, behindCount, owedCount, hintCount: actor.hints.count, downPeers };
  }

  /** The latest ring that a running node reads by. */
  get latestRing(): Ring {
    let latest = this.membership.state.ring;
    for (const running of this.running) {
      if (running === null) continue;
      const { ring } = running.actor.ring;
      if (ring.epoch > latest.epoch) latest = ring;
    }
    return latest;
  }

  // ------------------------------------------------------------------------------- starting

  /** Adds a machine with an empty disk. @returns the address of the node that will run on it */
  addMachine(nodeId: string): ActorAddress {
    const { clock, durabilityOf, syncMs, diskRandom, memory, schedule } = this.options;
    const address = nodeAddress(this.machines.length);
    const machine = new Machine({
      nodeId,
      durability: durabilityOf(nodeId),
      syncMs,
      random: diskRandom,
      after: (durationMs, action) => schedule(clock.nowMs + durationMs, action),
    });
    this.machines.push(machine);
    memory.addNode(address);
    this.running.push(null);
    this.names.push(nodeId);
    this.nodes = Object.freeze([...this.nodes, address]);
    return address;
  }

  /**
   * Starts a node from what its disk holds.
   *
   * @returns how its store was found; `null` if the store did not open
   */
  start(address: ActorAddress): OpenReport | null {
    const { config, threads, router, memory, probe, observer } = this.options;
    const thread = threads[this.threadOf(address)]!;
    router.deliverAnnouncements(thread.index);
    router.deliverLocally();
    const random = this.options.random.split(`node ${address} ${this.startCount++}`);
    const store = this.openStore(address, random);
    if (store === null) return null;
    this.refreshMembership();
    const isFounding = !this.isBootstrapped;
    const loss = lossOf(store.openReport, isFounding);
    const mustCatchUp = loss === 'nothing' && this.diskWatch?.mustCatchUp(address) === true;
    const actor = new Node({
      address,
      config,
      membership: this.membership,
      rings: this.rings,
      store,
      memory: memoryOf(memory.shared, address),
      needsOtherThread: (other) => this.threadOf(other) !== this.threadOf(address),
      down: [...this.down].filter((member) => member !== address),
      isFounding,
      loss: mustCatchUp ? 'copies' : loss,
    });
    const cell = new NodeCell({ address, actor, store, random, limits: config.limits, probe });
    this.running[address] = { actor, store, cell };
    thread.runner.add(cell);
    observer.onNode?.({ type: 'started', node: address, report: store.openReport });
    thread.scheduleTurn();
    return store.openReport;
  }

  private openStore(node: ActorAddress, random: Prng): SimulatedStore | null {
    const { clock, hasher, observer } = this.options;
    const machine = this.machines[node]!;
    try {
      const store = machine.disk.open({
        createIncarnation: () => drawIncarnation(random),
        hasPeers: this.nodes.length > 1,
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
   * Takes over what running nodes know of the ring: a node that stops for good takes its knowledge
   * with it.
   */
  refreshMembership(): void {
    for (const running of this.running) {
      if (running === null) continue;
      const { state } = running.actor.gossip.record;
      if (state.ring.epoch > this.membership.state.ring.epoch) {
        // A copy, as a message would bring it: the node goes on changing its own.
        this.membership = { state: { ...state, progress: new Map(state.progress) }, plan: [] };
      }
    }
  }

  // ------------------------------------------------------------------------------- stopping

  /** Ends a node as the death of its process would. */
  crash(node: ActorAddress, reason: string, willRestart = false): void {
    this.options.threads[this.threadOf(node)]!.drop(this.runningNode(node).cell);
    this.onStopped(node, reason, false, willRestart);
  }

  /** Stops several nodes at one instant, so that none of them seems to have gone on without the others. */
  stopTogether(stopNodes: () => void): void {
    const { isStoppingMany } = this;
    this.isStoppingMany = true;
    stopNodes();
    this.isStoppingMany = isStoppingMany;
    if (!isStoppingMany) this.diskWatch?.look();
  }

  /** Forgets a node that is down and will never return. */
  retire(node: ActorAddress): void {
    this.nodes = Object.freeze(this.nodes.filter((other) => other !== node));
  }

  /**
   * A node's handler or its store threw. An error that the simulated disk was told to throw is no
   * bug.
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
    this.running[node] = null;
    this.options.observer.onNode?.({ type: 'stopped', node, reason, isFailure });
    this.announce(node, 'down', willRestart ? 'returning' : 'down');
  }

  // ------------------------------------------------------------------------------- telling

  /** Tells all nodes and clients that a node started or stopped. */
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

  /** An announcement arrived at a thread: its nodes get it as a message. */
  notifyNodes(thread: number, { member, status }: Announcement): void {
    const { threads, router } = this.options;
    for (const { self } of threads[thread]!.runner.all()) {
      if (self === member) continue;
      const message = memberStatus({ member, status });
      router.postLocally({ source: member, target: self, message });
    }
  }
}
