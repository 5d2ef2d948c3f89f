/**
 * A world: a cluster in one thread with a virtual clock. Nodes, turns, ring, links, client and
 * codec are those of a real cluster. Only threads, clocks and disks are simulated, and they fail
 * when told to.
 *
 * Time does not pass by itself. At each instant there may be several tasks that can run: a thread
 * has a turn to run, or a frame can arrive at a thread or a client. The scheduler picks one of
 * them, and running it is a step. When no task is left the clock jumps to the next timer or
 * arrival. So an hour in which little happens costs next to nothing.
 *
 * @example
 * const world = new World({ seed: 7, nodes: 3 });
 * world.at(100, () => world.crash(world.nodes[0]!));
 * world.runUntil(5_000);
 * world.fingerprint; // the same each time
 *
 * Invariants:
 * 1. A run is a function of the world's options and of the calls made to it: the same ones give the
 *    same fingerprint.
 * 2. Between two threads, and between a client or the host and a thread, frames arrive in the order
 *    in which they were sent.
 * 3. While the world runs, its code cannot read a clock or draw a random number that the seed does
 *    not decide: see `lib/sim/world/forbidden-globals.ts`.
 */
import type { Node } from '../../../actors/node.ts';
import {
  type ActorAddress,
  isClientAddress,
  type PartitionId,
  type RecordKey,
} from '../../base/address.ts';
import { assert } from '../../base/assert.ts';
import { DelayQueue } from '../../base/delay-queue.ts';
import { createHashSeed } from '../../base/hash.ts';
import { Prng } from '../../base/prng.ts';
import type { Client } from '../../client/client.ts';
import { DirectReads } from '../../client/direct-reads.ts';
import { HostMemory } from '../../client/host-memory.ts';
import {
  type ClusterConfig,
  type ClusterOptions,
  type Durability,
  resolveConfig,
  threadCountOf,
} from '../../config.ts';
import { Network } from '../../network/network.ts';
import type { VerdictEvent, VerdictFilter } from '../../network/observers.ts';
import {
  type EnvelopeFilter,
  type NetworkCommand,
  type NetworkCommandOptions,
  resolveCommand,
} from '../../network/rules.ts';
import { messageBytes } from '../../protocol/frame.ts';
import { isHeartbeat } from '../../protocol/heartbeat.ts';
import type { PreferenceLists } from '../../ring/ring.ts';
import { createMembers, createRing, type Ring } from '../../ring/ring.ts';
import type { Probe } from '../../runtime/actor.ts';
import { type NodeCell, silentProbe } from '../../runtime/node-cell.ts';
import type { StoredRecord } from '../../store/contract.ts';
import type { OpenReport } from '../../store/opening.ts';
import type { SimulatedDisk } from '../disk/disk.ts';
import type { SimulatedStore } from '../disk/simulated-store.ts';
import type { DiskWatch } from './disk-watch.ts';
import { Fingerprint } from './fingerprint.ts';
import { withForbiddenGlobals } from './forbidden-globals.ts';
import type { NodeClock } from './machine.ts';
import { type Envelope, Mail } from './mail.ts';
import { type Failure, NodeHost, type RunningNode } from './node-host.ts';
import type { WorldObserver } from './observers.ts';
import { RunQueue } from './run-queue.ts';
import { createScheduler, type SchedulerOptions } from './scheduler.ts';
import { VirtualThread } from './virtual-thread.ts';
import { WorldClients } from './world-clients.ts';

export type { NodeClock } from './machine.ts';
export type { ObservedEnvelope } from './mail.ts';
export type { Failure } from './node-host.ts';
export type { NodeEvent, WorldObserver } from './observers.ts';

export interface WorldOptions extends ClusterOptions {
  readonly seed: number;
  /** Clients, each with an address of its own. @default 1 */
  readonly clients?: number | undefined;
  /** Decides what runs next when several threads or messages are ready. @default { type: 'random' } */
  readonly scheduler?: SchedulerOptions | undefined;
  /**
   * Milliseconds that a sync takes on average, exponentially distributed, with durability `full`. 0:
   * a commit is durable at once.
   *
   * @default 0
   */
  readonly syncMs?: number | undefined;
  /**
   * For nodes that promise something else than the others.
   *
   * @default the durability of the options, for all
   */
  readonly durabilityOf?: ((nodeId: string) => Durability) | undefined;
  /**
   * Clients read what they can from memory that nodes share, as on threads. Such a read takes no
   * virtual time, so a loop of reads must let time pass itself, or the clock never moves. @default
   * false
   */
  readonly readsDirectly?: boolean | undefined;
  /** @default one that does nothing */
  readonly probe?: Probe | undefined;
  readonly observer?: WorldObserver | undefined;
}

/**
 * The smallest table of shared copies that there can be. It fills at once, so that copies are soon
 * overwritten by others.
 */
const SHARED_COPY_BYTES = 0;

/** When the wall clock starts: any fixed time will do. */
const WALL_START_MS = 1_767_225_600_000;

/** A cluster in one thread with a virtual clock. */
export class World {
  /** The options with all defaults filled in. */
  readonly config: ClusterConfig;
  /** In the order of their addresses. */
  readonly clients: readonly Client[];
  /** Milliseconds since the world began. */
  nowMs = 0;
  /** Steps until now: turns of threads, and frames that arrived. */
  stepCount = 0;
  /** The errors that stopped nodes, in order. Each is a bug in Ringlet. */
  readonly failures: Failure[] = [];
  /** Times that the machine lost power and started again. */
  bootCount = 0;
  private readonly observer: WorldObserver;
  private readonly probe: Probe;
  private readonly diskRandom: Prng;
  private readonly network: Network;
  private readonly runQueue: RunQueue;
  private readonly mail: Mail;
  private readonly threads: readonly VirtualThread[];
  private readonly host: NodeHost;
  private readonly memory: HostMemory;
  /** `null` if all requests of clients are messages. */
  private readonly direct: DirectReads | null;
  private readonly clientHost: WorldClients;
  private readonly events = new DelayQueue<() => void>();
  /** Events that came through {@link at}. */
  private awaitedCount = 0;
  /** See {@link linkFaults}; `null` if they have changed. */
  private standingFaults: readonly NetworkCommand[] | null = null;
  private readonly log = new Fingerprint();

  constructor(options: WorldOptions) {
    const {
      clients = 1,
      scheduler = { type: 'random' },
      syncMs = 0,
      durabilityOf = () => this.config.durability,
      readsDirectly = false,
      probe = silentProbe,
      observer = {},
      ...clusterOptions
    } = options;
    const config = resolveConfig(clusterOptions, { coreCount: 1, randomSeed: options.seed });
    const { nodes, seed, partitions, replication, limits } = config;
    this.config = config;
    this.observer = observer;
    this.probe = probe;
    const random = new Prng(seed);
    this.diskRandom = random.split('disks');
    this.runQueue = new RunQueue(createScheduler(scheduler, random.split('scheduler')));
    const ring = createRing({
      members: createMembers(nodes),
      partitionCount: partitions,
      replicationFactor: replication.n,
      hashSeed: createHashSeed(seed),
    });
    this.network = new Network({ seed, heldCountMax: limits.networkHeldCountMax });
    if (observer.onVerdict !== undefined) {
      this.observeNetwork(everything, (event) => observer.onVerdict?.(event));
    }
    this.memory = new HostMemory(readsDirectly ? SHARED_COPY_BYTES : null);
    this.mail = this.createMail(clients);
    this.threads = Array.from({ length: threadCountOf(config) }, (_, index) =>
      this.createThread(index),
    );
    const schedule = (timeMs: number, action: () => void) => this.schedule(timeMs, action);
    const { mail, threads, memory, log, diskRandom } = this;
    const shared = { config, ring, mail, probe, clock: this, schedule };
    this.host = new NodeHost({
      ...shared,
      threads,
      memory,
      log,
      observer,
      diskRandom,
      syncMs,
      durabilityOf,
      random: random.split('nodes'),
      onStatus: (member, status) => this.clientHost.onMemberStatus(member, status),
      onFailure: (failure) => this.failures.push(failure),
    });
    for (const { id } of nodes) this.host.addMachine(id);
    this.direct = memory.shared && new DirectReads(memory.shared);
    this.clientHost = new WorldClients({
      ...shared,
      count: clients,
      hearAtOnce: this.host.diskWatch !== null,
      random,
      direct: this.direct,
      threadOf: (node) => this.threadOf(node),
    });
    this.clients = this.clientHost.all;
    this.host.found();
  }

  // ------------------------------------------------------------------------------- what there is

  /** 16 hexadecimal digits over all that has happened. */
  get fingerprint(): string {
    return this.log.toString();
  }

  /** 32 bits of {@link fingerprint}, quick to get after each step. */
  get digest(): number {
    return this.log.digest;
  }

  /** Messages that the links let through, those of clients included. */
  get messageCount(): number {
    return this.mail.messageCount;
  }

  /** Nodes that are not gone for good, up or not, in the order of their addresses. */
  get nodes(): readonly ActorAddress[] {
    return this.host.nodes;
  }

  /** As the application calls a node. */
  nameOf(node: ActorAddress): string {
    return this.host.nameOf(node);
  }

  /** The latest ring that a running node reads by. */
  get ring(): Ring {
    return this.host.latestRing;
  }

  /** The preference lists of {@link ring}. */
  get preferenceLists(): PreferenceLists {
    return this.host.rings.listsOf(this.host.latestRing);
  }

  /** Knows which disks can be lost, and which nodes are excused; `null` if nodes have no disks as racks. */
  get diskWatch(): DiskWatch | null {
    return this.host.diskWatch;
  }

  /** Threads that the nodes share. */
  get threadCount(): number {
    return this.threads.length;
  }

  /** The thread of a node, counted from 0. */
  threadOf(node: ActorAddress): number {
    return this.host.threadOf(node);
  }

  /** The thread's nodes, up or down. Nodes that are gone for good are left out. */
  nodesOfThread(thread: number): ActorAddress[] {
    return this.nodes.filter((node) => this.threadOf(node) === thread);
  }

  /** False for a node that has crashed, or whose store did not open. */
  isUp(node: ActorAddress): boolean {
    return this.host.isUp(node);
  }

  /** No node that is up knows of a change of the ring. */
  get isRingSettled(): boolean {
    return this.nodes.every((node) => !this.isUp(node) || this.node(node).gossip.isSettled);
  }

  /** The node is up, and its mail and timers wait. */
  isPaused(node: ActorAddress): boolean {
    return this.isUp(node) && this.host.runningNode(node).cell.state === 'paused';
  }

  /** The actor of a node that is up, to read its counters. */
  node(address: ActorAddress): Node {
    return this.host.runningNode(address).actor;
  }

  /** Mailbox, timers and clock of a node that is up. */
  cell(address: ActorAddress): NodeCell {
    return this.host.runningNode(address).cell;
  }

  /** The store of a node that is up. */
  store(address: ActorAddress): SimulatedStore {
    return this.host.runningNode(address).store;
  }

  /** The disk of a node, up or not. */
  disk(address: ActorAddress): SimulatedDisk {
    return this.host.machine(address).disk;
  }

  /** Counters of the envelopes of each link, by their fate. */
  get linkCounters(): ReturnType<Network['counters']> {
    return this.network.counters();
  }

  /** The faults of links that are in force. The list is the same one until they change. */
  get linkFaults(): readonly NetworkCommand[] {
    this.standingFaults ??= this.network.standingCommands();
    return this.standingFaults;
  }

  /**
   * Calls back at every verdict on the envelopes that a filter chooses. Must not call the world.
   *
   * @returns a function that ends it
   */
  observeNetwork(filter: VerdictFilter, callback: (event: VerdictEvent) => void): () => void {
    return this.network.observe(filter, callback);
  }

  /** A key's record at every node that is up, whether the node owns the key or not. */
  recordsOf(
    partition: PartitionId,
    key: RecordKey,
  ): { node: ActorAddress; record: StoredRecord }[] {
    return this.nodes
      .filter((node) => this.isUp(node))
      .map((node) => ({ node, record: this.store(node).get(partition, key) }));
  }

  // ------------------------------------------------------------------------------- time

  /**
   * Does all that is due up to and including a time, and sets the clock to that time.
   *
   * @param isDone Asked before every step and before every jump of the clock; ends the run early.
   */
  runUntil(endMs: number, isDone: () => boolean = () => false): void {
    withForbiddenGlobals(() => {
      while (!isDone()) {
        if (this.takeStep()) continue;
        // Timers and events are no steps, but they may have done what `isDone` waits for.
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

  /** Runs one task at the present time. @returns `false` if nothing is left to do now. */
  step(): boolean {
    return withForbiddenGlobals(() => this.takeStep());
  }

  /**
   * True if nothing is under way: no request of a client, no event that somebody waits for, no
   * message but heartbeats, no sync, and nothing that a running node has begun. Nodes always have
   * timers; what these may find to do later is not under way yet. Messages that a link holds or
   * that wait for a paused node do not count either.
   */
  get isAtRest(): boolean {
    if (!this.runQueue.isEmpty || this.awaitedCount > 0) return false;
    return (
      this.clients.every(({ pendingCount }) => pendingCount === 0) &&
      this.host.running.every((running) => running === null || isResting(running)) &&
      !this.network.hasDelayed((kind) => !isHeartbeat(kind))
    );
  }

  /** When something happens next: now if a task can run. */
  get nextEventMs(): number {
    if (!this.runQueue.isEmpty) return this.nowMs;
    let nextMs = Math.min(this.events.dueMs, this.network.dueMs());
    for (const { timerDueMs } of this.threads) nextMs = Math.min(nextMs, timerDueMs);
    return nextMs;
  }

  /** Calls `action` at a time, as an event of the world. The world is not at rest before. */
  at(timeMs: number, action: () => void): void {
    this.awaitedCount++;
    this.schedule(timeMs, () => {
      this.awaitedCount--;
      action();
    });
  }

  /** {@link at} for what the world itself does by the clock: it may be at rest before. */
  private schedule(timeMs: number, action: () => void): void {
    this.events.push(Math.max(timeMs, this.nowMs), action);
  }

  /** Milliseconds since 1970, by the clients' clock. Nodes may have others. */
  get wallMs(): number {
    return WALL_START_MS + this.nowMs;
  }

  private takeStep(): boolean {
    this.wake();
    if (this.runQueue.isEmpty) return false;
    this.stepCount++;
    this.observer.onStep?.(this.stepCount);
    const task = this.runQueue.take();
    this.log.word(task);
    this.log.number(this.nowMs);
    // Tasks are numbered: first the turns of all threads, then the arrivals of all channels.
    const thread = this.threads[task];
    if (thread === undefined) {
      this.mail.deliverFrame(task);
    } else {
      this.observer.onTurn?.(task);
      thread.runTurn(this.wallMs);
    }
    this.mail.deliverLocally();
    return true;
  }

  /** Does what the clock alone decides: events, envelopes that links had delayed, timers. */
  private wake(): void {
    while (this.events.dueMs <= this.nowMs) {
      this.events.pop()();
      this.mail.deliverLocally();
    }
    if (this.network.dueMs() <= this.nowMs) {
      this.network.releaseDue(this.nowMs, this.mail.forward);
      this.mail.deliverLocally();
    }
    for (const thread of this.threads) {
      if (thread.timerDueMs <= this.nowMs) thread.scheduleTurn();
    }
  }

  // ------------------------------------------------------------------------------- parts

  private createMail(clientCount: number): Mail {
    const threadCount = threadCountOf(this.config);
    return new Mail({
      threadCount,
      clientCount,
      firstTask: threadCount,
      clock: this,
      network: this.network,
      runQueue: this.runQueue,
      log: this.log,
      onMessage: this.observer.onMessage?.bind(this.observer),
      deliver: this.deliver,
      announce: (thread, announcement) => this.host.tellNodes(thread, announcement),
    });
  }

  private createThread(index: number): VirtualThread {
    return new VirtualThread({
      index,
      limits: this.config.limits,
      runQueue: this.runQueue,
      clock: this,
      environment: {
        route: this.mail.route,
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

  // ------------------------------------------------------------------------------- faults

  /** Ends a node as the death of its process would: what it committed stays, the rest is gone. */
  crash(node: ActorAddress, reason = 'crash'): void {
    this.host.crash(node, reason);
  }

  /**
   * Ends all nodes at once and takes from every disk, independently, what was not synced. The
   * machine starts anew.
   */
  losePower(): void {
    this.bootCount++;
    this.host.together(() => {
      for (const node of this.nodes) {
        if (this.isUp(node)) this.crash(node, 'power loss');
        const machine = this.host.machine(node);
        machine.disk.losePower(this.diskRandom);
        // The host only remembers in memory that a disk had failed.
        machine.isSuspect = false;
      }
    });
    for (const { index } of this.threads) this.mail.loseSentTo(index);
  }

  /**
   * Starts a node again from what its disk holds.
   *
   * @returns how its store was found; `null` if it was refused, and is down
   */
  restart(node: ActorAddress): OpenReport | null {
    assert(!this.isUp(node), 'the node is down');
    const report = this.host.start(node);
    if (report !== null) this.host.announce(node, 'up');
    return report;
  }

  /** Starts a node on an empty disk. It is a member once the others have agreed to its joining. */
  addNode(id: string): ActorAddress {
    const address = this.host.addMachine(id);
    const copies = this.memory.shared?.copies.get(address);
    if (copies !== undefined) this.direct?.addNode(address, copies);
    this.host.start(address);
    this.host.announce(address, 'up');
    return address;
  }

  /** Takes a node away for good, with all that its disk holds. */
  retireNode(node: ActorAddress): void {
    // The node may be the only one that knows why it goes.
    this.host.learnRing();
    if (this.isUp(node)) this.crash(node, 'gone for good');
    // Clients may have been told that it will be back.
    else this.clientHost.onMemberStatus(node, 'down');
    this.memory.forgetNode(node);
    this.tellClients();
    this.host.retire(node);
  }

  /**
   * Gives all clients the latest ring. A client that missed several changes may know no node any
   * more that could tell it.
   */
  tellClients(): void {
    const { ring } = this;
    for (const client of this.clients) client.updateRing(ring);
  }

  /** Ends all nodes, with every message under way, as the death of the process does that has them. */
  killProcess(): void {
    this.host.together(() => {
      for (const { index } of this.threads) this.killThread(index);
    });
    this.network.loseWaiting();
  }

  /**
   * Ends all nodes of a thread, with what waits for them.
   *
   * @param willRestart The client of the host's process is told that they will be back soon.
   */
  killThread(thread: number, willRestart = false): void {
    this.host.together(() => {
      for (const node of this.nodesOfThread(thread)) {
        if (this.isUp(node)) this.host.crash(node, 'its thread died', willRestart);
      }
    });
    this.mail.loseSentTo(thread);
  }

  /** Starts those of its nodes that are down. */
  restartThread(thread: number): void {
    for (const node of this.nodesOfThread(thread)) if (!this.isUp(node)) this.restart(node);
  }

  /** Mail and timers wait, as in a long collection of garbage. */
  pause(node: ActorAddress): void {
    this.threadWith(node).runner.pause(node);
    this.memory.setPaused(node, true);
  }

  /** Ends {@link pause}. */
  resume(node: ActorAddress): void {
    const thread = this.threadWith(node);
    thread.runner.resume(node);
    this.memory.setPaused(node, false);
    thread.scheduleTurn();
  }

  /**
   * Sets a node's wall clock ahead or back, or stops it. It stays so over restarts, because it is
   * the machine's clock.
   */
  setClock(node: ActorAddress, clock: NodeClock): void {
    this.host.machine(node).setClock(clock, this.wallMs);
  }

  /** From now on each turn of a thread takes this long; 0 ends it. */
  slowThread(thread: number, turnMs: number): void {
    this.threads[thread]!.turnMs = turnMs;
  }

  /**
   * Each sync of a node takes this much longer on average; 0 ends it. A disk whose syncs take no
   * time at all is slow from its node's next start on.
   */
  slowDisk(node: ActorAddress, syncMs: number): void {
    this.host.machine(node).slowSyncMs = syncMs;
  }

  /** Ends all faults of links, threads, disks and clocks. Nodes that are down stay so. */
  heal(): void {
    this.applyNetwork({ type: 'heal' });
    for (const thread of this.threads) thread.turnMs = 0;
    for (const node of this.nodes) {
      const { disk } = this.host.machine(node);
      disk.isFull = false;
      disk.failCommit(Number.POSITIVE_INFINITY, 'io-error');
      this.slowDisk(node, 0);
      this.setClock(node, {});
      if (this.isPaused(node)) this.resume(node);
    }
  }

  /** Lets a message arrive past the links: one that nobody sent, or that has arrived before. */
  inject({ source, target, message }: Envelope): void {
    this.mail.forward(source, target, message);
    this.mail.deliverLocally();
  }

  /** Changes the links. @throws {RingletError} RINGLET_FAULT_SPEC */
  applyNetwork(command: NetworkCommandOptions): void {
    const resolved = resolveCommand(command, this.host.machineCount);
    this.network.apply(resolved, this.nowMs, this.mail.forward);
    this.standingFaults = null;
    // Direct reads bypass the links, so a client would not notice their faults: links with faults
    // switch such reads off. In some runs the probe leaves them on, to show that they are right
    // beside faulty links too. An observer is no fault: a trace must change nothing.
    const isOff = !this.network.isSound && !this.probe.buggify('host: read directly beside links');
    this.memory.setWatched(isOff);
    this.mail.deliverLocally();
  }
}

/** True if a node has nothing under way. A paused node is at rest as it is. */
function isResting({ actor, store, cell }: RunningNode): boolean {
  if (cell.state !== 'running') return true;
  const { data, requests } = cell.mailbox;
  const hasHandled = data.count + requests.count === 0 && !cell.awaitsSync;
  const isHandled = cell.hasStarted && !cell.isWaiting && hasHandled;
  return isHandled && store.durableNumber === store.commitNumber && actor.isAtRest;
}

const everything: EnvelopeFilter = { sources: null, targets: null, kinds: null };
