/**
 * The simulated cluster that applications test against. It wraps a {@link World} with buckets,
 * maps, promises and node IDs. The caller controls virtual time and injects faults. A run depends
 * only on the seed and the calls, and can be forked at any point.
 *
 * `lib/simulator/model-host/virtual-time.ts` explains how promises interact with virtual time, and
 * `lib/simulator/model-host/recorded-world.ts` explains forking.
 */

import { Bucket } from '../../buckets/bucket.ts';
import { BucketFormat, type Located } from '../../buckets/format.ts';
import type { BucketOptions } from '../../buckets/options.ts';
import { type BucketsOptions, listNames } from '../../client/scans/names.ts';
import { Session } from '../../client/session.ts';
import { WriteQueue } from '../../client/write-queue.ts';
import { ClusterNetwork, type NetworkHost } from '../../cluster/cluster-network.ts';
import {
  type ClusterEvent,
  ClusterEvents,
  underReplicationListener,
} from '../../cluster/events.ts';
import {
  type BucketOrMap,
  isMap,
  type KeyOfBucketOrMap,
  partitionOfKey,
} from '../../cluster/key-partition.ts';
import { NodeNames } from '../../cluster/node-names.ts';
import { type ReplicaView, viewRecord } from '../../cluster/replica-view.ts';
import type { Trace as RequestTrace } from '../../cluster/trace.ts';
import type { TraceOptions } from '../../cluster/tracing.ts';
import { nodeFaults, zoneHandle } from '../../cluster/zone-handle.ts';
import { type ActorAddress, nodeAddress } from '../../core/base/address.ts';
import { unreachable } from '../../core/base/assert.ts';
import { bindContext } from '../../core/base/async-context.ts';
import { checkInteger, checkNumber, invalidOption } from '../../core/base/check.ts';
import { inspect } from '../../core/base/console.ts';
import type { Key } from '../../core/base/key.ts';
import { Prng } from '../../core/base/prng.ts';
import { type HostTime, queueMicrotask } from '../../core/base/time.ts';
import { warnOnce } from '../../core/base/warn-once.ts';
import type { ClusterConfig } from '../../core/config/cluster-config.ts';
import type { ClusterOptions } from '../../core/config/cluster-options.ts';
import { resolveLocation } from '../../core/config/location.ts';
import { clusterQuorums } from '../../core/config/replication.ts';
import { messageOf } from '../../core/errors.ts';
import type { LinkSettings, NetworkCommandOptions } from '../../core/network/rules.ts';
import { MapAccess, type MapStore } from '../../maps/api/transactions/map-access.ts';
import { withAdmission } from '../../maps/contract/store/admitted-items.ts';
import type { OwnItems } from '../../maps/contract/store/item-access.ts';
import type { MapEnvironment } from '../../maps/contract/store/map-environment.ts';
import { openItems } from '../../maps/sequencer/access/open-items.ts';
import { createInstantBudget } from '../shared/instant-budget.ts';
import { RecordedClient } from './recorded-client.ts';
import { type FaultSource, RecordedWorld } from './recorded-world.ts';
import { repairReplicas } from './repair-replicas.ts';
import type { RequestChecker } from './request-checker.ts';
import { SimulatedNode } from './simulated-node.ts';
import { SimulatedTracing } from './simulated-tracing.ts';
import { TIME_MS_MAX, VirtualTime } from './virtual-time.ts';
import { joinObservers } from './world/observers.ts';
import { createTraceFilter, MessageTrace } from './world/trace.ts';
import { VoidedFiles } from './world/voided-files.ts';
import {
  type Failure,
  type NodeEvent,
  World,
  type WorldObserver,
  type WorldOptions,
} from './world/world.ts';

/** Hooks for observing a simulated cluster. They do not affect the run. */
export interface SimulatedClusterHooks {
  /**
   * Called with each line of the simulation's debug log, which records every message, batch of work
   * on a thread, commit and fault.
   */
  readonly trace?: ((line: string) => void) | undefined;
  /**
   * A comma-separated list of substrings. Only trace lines that contain one of them are passed to
   * `trace`.
   *
   * @default all lines
   */
  readonly traceFilter?: string | undefined;
  /**
   * For internal use. Receives structured events as they happen in the simulation. It must not call
   * the cluster.
   */
  readonly observer?: WorldObserver | undefined;
}

/**
 * Options for {@link SimulatedCluster.open}: those of a real cluster except `dataDir`,
 * plus the settings of the simulation.
 */
export interface SimulatedClusterOptions
  extends Omit<ClusterOptions, 'dataDir'>,
    Pick<WorldOptions, 'clients' | 'scheduler' | 'syncMs' | 'readsDirectly'>,
    SimulatedClusterHooks {
  /** The seed for all random choices. The same seed and calls give the same run. @default 1 */
  readonly seed?: number | undefined;
  /**
   * The number of simulated threads that the nodes are spread over. The scheduler reorders only the
   * work of different threads.
   *
   * @default 1
   */
  readonly threads?: number | undefined;
  /** The latency, loss and other settings of all network links. @default no latency and no loss */
  readonly links?: Partial<LinkSettings> | undefined;
}

/**
 * The components that `simulate` and the web UI attach to a cluster through
 * {@link SimulatedCluster.openWith}.
 */
interface SimulatedClusterCompany {
  /**
   * Creates the source of automatic faults. It is called once for the cluster, and once for each
   * copy that `fork()` makes.
   */
  readonly createFaults: () => FaultSource | null;
  /**
   * Checks the results of requests against Ringlet's guarantees. Copies that `fork()` makes are not
   * checked.
   */
  readonly watch: RequestChecker | null;
  /**
   * Turns off recording, so that memory use stays constant but the cluster cannot be forked.
   *
   * @default false
   */
  readonly isEndless?: boolean;
}

const noExtensions: SimulatedClusterCompany = { createFaults: () => null, watch: null };

/** One of the clients of a simulated cluster. Get one with {@link SimulatedCluster.client}. */
export interface SimulatedClient {
  /** Opens a bucket as `cluster.bucket` does. Its requests go through this client. */
  bucket<T = Uint8Array>(name: string, options?: BucketOptions<T>): Bucket<T>;
}

const SYNC_MS_MAX = 3_600_000;
const CLIENT_COUNT_MAX = 1024;

/**
 * A deterministic cluster that runs in memory and in virtual time. Time advances only when you call
 * {@link run}, {@link settle} or a similar method.
 *
 * @example
 * const cluster = SimulatedCluster.open({ seed: 7, nodes: 5 });
 * const carts = cluster.bucket('carts', { codec: json<string[]>() });
 * cluster.node('c').crash();
 * await cluster.settle(carts.put('cart:42', ['book']));
 */
export class SimulatedCluster extends MapAccess implements MapStore {
  /** The cluster's options, with defaults filled in. */
  readonly config: ClusterConfig;
  /** The ids of all nodes, in the order in which they were configured. */
  readonly nodeIds: readonly string[];
  /**
   * Injects faults into the links between nodes. It has the same API as in a real cluster, but
   * changes take effect immediately.
   */
  readonly network: ClusterNetwork;
  /**
   * Emits the events of nodes and buckets. Listeners are called the next time the simulation
   * yields, before virtual time advances.
   */
  readonly events = new ClusterEvents(() => this.wallMs);
  /**
   * For internal use. The underlying simulation engine, for inspection only. Changes made directly
   * to it are not recorded, so the cluster can no longer be forked after one.
   */
  readonly world: World;
  /** For internal use. Emits the process warnings about suspicious calls. */
  readonly warn: (code: string, message: string) => void = warnOnce;
  private readonly options: SimulatedClusterOptions;
  private readonly company: SimulatedClusterCompany;
  private readonly recorded: RecordedWorld;
  private readonly names: NodeNames;
  private readonly tracing: SimulatedTracing;
  /**
   * The state that all maps share. All clients use one sequencer to order their writes, like the
   * clients of one process. A copy from `fork()` gets a new sequencer, which is unaware of the
   * requests that were in flight.
   */
  protected readonly mapEnvironment: MapEnvironment;
  private readonly items: OwnItems;
  private readonly closed = new AbortController();
  private readonly time: VirtualTime;
  private readonly clientTime: HostTime;
  private readonly onUnderReplicated = underReplicationListener(this.events, (node) =>
    this.names.idOf(node),
  );
  /** The source of random numbers for buckets and maps. */
  private readonly random: Prng;
  /** For each client, the queue in which writes wait for earlier writes to the same key. */
  private readonly queues: WriteQueue[] = [];
  /** The callbacks that deliver events to listeners when the simulation next yields. */
  private readonly pendingEvents: (() => void)[] = [];
  /** The functions that end the application's observers of the links. */
  private readonly linkObservers = new Set<() => void>();
  private repairCount = 0;
  /** For internal use. The files that `voided` events name. */
  readonly voided: VoidedFiles;

  /**
   * Creates a simulated cluster. It holds no external resources, so it need not be closed.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_FAULT_SPEC or a
   * similar code if an option is invalid
   * @example
   * const cluster = SimulatedCluster.open({ seed: 7, links: { latencyMs: 2, loss: 0.01 } });
   */
  static open(options: SimulatedClusterOptions = {}): SimulatedCluster {
    return new SimulatedCluster(options, null, noExtensions);
  }

  /**
   * For internal use. Creates a simulated cluster that can also inject random faults and check
   * Ringlet's consistency guarantees as it runs. `simulate` and the web UI use this. Applications
   * should use {@link open}.
   */
  static openWith(
    options: SimulatedClusterOptions,
    company: SimulatedClusterCompany,
  ): SimulatedCluster {
    return new SimulatedCluster(options, null, company);
  }

  private constructor(
    options: SimulatedClusterOptions,
    origin: RecordedWorld | null,
    company: SimulatedClusterCompany,
  ) {
    super();
    const { trace: write, traceFilter = '', observer = {}, links, ...rest } = options;
    const { seed = 1, clients = 1, syncMs = 0, ...worldOptions } = rest;
    checkInteger('clients', clients, 1, CLIENT_COUNT_MAX);
    checkNumber('syncMs', syncMs, 0, SYNC_MS_MAX);
    this.options = options;
    this.company = company;
    const filter = createTraceFilter(traceFilter);
    const trace =
      write === undefined ? null : new MessageTrace({ write: bindContext(write), filter });
    let isPresent = origin === null;
    const own: WorldObserver = { onNode: (event) => this.onNode(event) };
    const observers = [own, company.watch?.observer, trace?.observer, observer];
    const faults = company.createFaults();
    const shown = joinObservers(observers, () => isPresent);
    const all = joinObservers([faults?.observer, shown]);
    this.world = new World({ ...worldOptions, seed, clients, syncMs, observer: all });
    trace?.follow(this.world);
    faults?.attach(this.world);
    this.config = this.world.config;
    resolveLocation(this.config.location, this.config.nodes);
    this.nodeIds = Object.freeze(this.config.nodes.map(({ id }) => id));
    const nodes = this.nodeIds.map((id, index) => ({ id, address: nodeAddress(index) }));
    this.names = new NodeNames(
      () => nodes,
      () => this.config.nodes,
    );
    this.time = new VirtualTime(this.world, () => this.onActed());
    const { isEndless } = company;
    this.recorded = new RecordedWorld(this.world, faults, () => this.onActed(), isEndless);
    const host = this.createNetworkHost();
    this.clientTime = Object.create(this, {
      yieldIfDue: { value: createInstantBudget(this) },
      onProgress: { value: () => this.time.restartRounds() },
    });
    this.network = new ClusterNetwork(this.names, host, undefined, this.clientTime);
    const nameOf = (node: ActorAddress) => this.names.idOf(node);
    this.tracing = new SimulatedTracing({ recorded: this.recorded, host, time: this, nameOf });
    if (origin !== null) origin.replayInto(this.recorded);
    else if (links !== undefined) this.applyNetwork({ type: 'set-default', settings: links });
    isPresent = true;
    // The generator's seed includes the current step, so that a copy from `fork()` does not repeat
    // random numbers that the original cluster may have stored.
    this.random = new Prng(seed).split(`callers from step ${this.step}`);
    this.voided = new VoidedFiles(this.world, (event) => this.events.publish(event));
    const saveVoided = this.voided.save;
    const shared = { ...this.environmentOf(this.createClient(0, false, null)), saveVoided };
    this.items = openItems({ ...shared, readCache: this.config.readCache });
    const random = this.random.split('maps');
    this.mapEnvironment = withAdmission({
      ...shared,
      items: this.items,
      random,
      closed: this.closed.signal,
    });
  }

  /** Returns the parts of the cluster that both buckets and maps depend on. */
  private environmentOf(client: RecordedClient) {
    const { limits, requestTimeoutMs, location } = this.config;
    return {
      location,
      client,
      ring: this.world.ring,
      limits,
      replication: clusterQuorums(this.config),
      requestTimeoutMs,
      random: this.random,
      time: this.clientTime,
    };
  }

  // --------------------------------------------------------- Opening buckets, sessions and clients

  /**
   * Opens a bucket, as `cluster.bucket` does on a real cluster. Its requests complete only while
   * virtual time advances, so pass their promises to {@link settle}.
   */
  bucket<T = Uint8Array>(name: string, options: BucketOptions<T> = {}): Bucket<T> {
    return this.client(0).bucket(name, options);
  }

  /**
   * Returns the sorted names of all maps that contain at least one item, as `cluster.maps` does on
   * a real cluster. Pass the promise to {@link settle}.
   */
  maps(options: BucketsOptions = {}): Promise<string[]> {
    const { mapEnvironment } = this;
    return listNames('maps', mapEnvironment, options, mapEnvironment.items.admission);
  }

  /** Lets the earlier calls of maps and job queues finish first. Pass the promise to {@link settle}. */
  close(options: { readonly drain?: boolean | undefined }): Promise<void>;
  /**
   * Closes the cluster's clients, so that you can test an application's shutdown. Watches and
   * pending requests end, and later requests fail with RINGLET_CLOSED, also in later forks. Do not
   * call it in a workload of `simulate`, whose checks need the clients.
   */
  close(): Promise<void>;
  async close(...args: { readonly drain?: boolean | undefined }[]): Promise<void> {
    if (args[0]?.drain === true) await this.mapEnvironment.items.admission!.drain();
    this.closed.abort();
    // Recording a clean shutdown would need virtual time, so the result is not awaited.
    void this.items.close();
    this.recorded.act(({ world }) => {
      for (const client of world.clients) client.close();
    });
  }

  /**
   * Creates a session, or resumes one from its token, as `cluster.session` does on a real cluster.
   * It can be used with any client of this cluster or of its forks.
   */
  session(token?: string): Session {
    return Session.from(token, { ring: this.world.ring, limits: this.config.limits });
  }

  /**
   * Returns one of the cluster's clients. The `clients` option sets how many there are.
   *
   * @param index The number of the client, starting at 0.
   * @throws {RingletError} RINGLET_OPTION_INVALID
   */
  client(index: number): SimulatedClient {
    checkInteger('client', index, 0, this.world.clients.length - 1);
    return {
      bucket: (name, options = {}) => {
        const lastWriterWins = options?.lastWriterWins === true;
        const client = this.createClient(index, lastWriterWins, this.company.watch);
        this.queues[index] ??= new WriteQueue(this);
        return new Bucket(name, options, {
          ...this.environmentOf(client),
          queue: this.queues[index],
          onUnderReplicated: this.onUnderReplicated,
        });
      },
    };
  }

  private createClient(
    index: number,
    lastWriterWins: boolean,
    watch: RequestChecker | null,
  ): RecordedClient {
    const onEnded = () => this.time.recordCompletion();
    return new RecordedClient({
      recorded: this.recorded,
      index,
      lastWriterWins,
      requestChecker: watch,
      onEnded,
      allowsCaches: this.options.readsDirectly === true,
      isObserved: () => this.linkObservers.size > 0,
      repairCount: () => this.repairCount,
    });
  }

  // ------------------------------------------------------------ Reading and advancing virtual time

  /** The virtual time since the cluster was opened, in milliseconds. */
  get nowMs(): number {
    return this.world.nowMs;
  }

  /**
   * The clients' virtual wall clock, as Unix time in milliseconds. Values expire by this clock. The
   * clocks of nodes may be skewed relative to it.
   */
  get wallMs(): number {
    return this.world.wallMs;
  }

  /**
   * The number of simulation steps so far. In one step, a thread processes a batch of messages and
   * timers, or the network delivers one message.
   */
  get step(): number {
    return this.world.stepCount;
  }

  /**
   * A hash of everything that has happened so far, as 16 hexadecimal digits. The same options and
   * calls give the same fingerprint in every JavaScript engine.
   */
  get fingerprint(): string {
    return this.world.fingerprint;
  }

  /** The errors that stopped a node without an injected fault. Each one is a bug in Ringlet. */
  get failures(): readonly Failure[] {
    return this.world.failures;
  }

  /**
   * Advances virtual time by `durationMs` milliseconds. When a request completes during that time,
   * its caller resumes at that same virtual instant.
   */
  run(durationMs: number): Promise<void> {
    return this.time.run(durationMs);
  }

  /**
   * Advances virtual time until a promise settles, and returns its result. Use it to await a
   * request or a whole workload.
   *
   * @param limitMs The timeout in milliseconds of virtual time, 600000 by default.
   * @throws {RingletError} RINGLET_TIMEOUT if the promise does not settle in time, or waits for
   * something outside this cluster. If the promise rejects, its error is thrown.
   * @example const { value } = await cluster.settle(carts.get('cart:42'));
   */
  settle<T>(promise: Promise<T>, limitMs?: number): Promise<T> {
    return this.time.settle(promise, limitMs);
  }

  /**
   * Advances virtual time until the cluster is idle: no request, message or background work is in
   * flight.
   *
   * Nodes may start new work later, when their timers fire. This does not wait for messages that a
   * link is holding or that are queued at a paused node, or for hints addressed to a node that is
   * down.
   *
   * @param limitMs The timeout in milliseconds of virtual time, 600000 by default.
   * @throws {RingletError} RINGLET_TIMEOUT
   */
  runUntilQuiet(limitMs?: number): Promise<void> {
    return this.time.runUntilQuiet(limitMs);
  }

  /**
   * Returns a promise that resolves after `durationMs` milliseconds of virtual time. It does not
   * advance time itself, so use it together with {@link run} or {@link settle}.
   */
  sleep(durationMs: number): Promise<void> {
    const endMs = this.nowMs + checkNumber('durationMs', durationMs, 0, TIME_MS_MAX);
    const own = this.recorded.target;
    return new Promise((resolve) => {
      this.recorded.act((target) => {
        target.world.at(endMs, () => {
          if (target !== own) return;
          this.time.recordCompletion();
          resolve();
        });
      });
    });
  }

  // ------------------------------------------------------------------ Injecting and healing faults

  /**
   * Starts the random fault injection that `simulate` configured. It does nothing on a cluster from
   * {@link open}.
   */
  startFaults(): void {
    this.recorded.act(({ faults }) => faults?.start());
  }

  /**
   * Stops the random fault injection that `simulate` configured, and heals its faults. To undo
   * faults that you injected yourself, use {@link heal}.
   */
  healFaults(): void {
    this.recorded.act(({ faults }) => faults?.heal());
  }

  /**
   * Returns the node with this id, so that you can inject faults into it or inspect it. With the name
   * of a zone, each fault applies to all of its nodes, and `restart()` returns `null`.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN
   */
  node(id: string): SimulatedNode {
    const zone = this.names.zoneNamed(id)?.map((member) => this.node(member));
    const faults = [
      ...nodeFaults,
      'crash',
      'setClock',
      'fillDisk',
      'failCommit',
      'rotMeta',
    ] as const;
    if (zone !== undefined) return zoneHandle(id, zone, faults, () => null);
    return new SimulatedNode(id, this.names.addressOf(id, 'RINGLET_NODE_UNKNOWN'), this.recorded);
  }

  /**
   * Simulates a power loss: all nodes crash, and each disk may lose writes that were not fsynced.
   */
  losePower(): void {
    this.recorded.act(({ world }) => world.losePower());
  }

  /**
   * Crashes all nodes on a thread, and drops the messages that are queued for them.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID
   */
  killThread(thread: number): void {
    this.checkThread(thread);
    this.recorded.act(({ world }) => world.killThread(thread));
  }

  /** Restarts the nodes on a thread that are down. @throws {RingletError} RINGLET_OPTION_INVALID */
  restartThread(thread: number): void {
    this.checkThread(thread);
    this.recorded.act(({ world }) => world.restartThread(thread));
  }

  /**
   * Slows a thread down, so that each of its turns (one batch of messages and timers) takes
   * `turnMs` milliseconds. Pass 0 to restore normal speed.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID
   */
  slowThread(thread: number, turnMs: number): void {
    this.checkThread(thread);
    checkNumber('turnMs', turnMs, 0, TIME_MS_MAX);
    this.recorded.act(({ world }) => world.slowThread(thread, turnMs));
  }

  /**
   * Removes all injected faults and restarts the nodes that are down. It heals links, resets
   * clocks, frees disk space, restores the speed of disks and threads, and cancels pending commit
   * failures. Lost data stays lost.
   *
   * @returns the ids of the nodes that failed to start. A node with an empty disk, as after
   * {@link SimulatedNode.wipe}, does start.
   */
  heal(): string[] {
    this.recorded.act(({ world }) => world.heal());
    const nodes = this.nodeIds.map((id) => this.node(id));
    return nodes.filter((node) => !node.isUp && node.restart() === null).map(({ id }) => id);
  }

  /**
   * Makes all running replicas converge. Call it before you check the final state.
   *
   * It reads keys from all their replicas until none differs, and waits until all hints for running
   * nodes are delivered. Nodes also do this on their own, but slowly (Dynamo §4.6, §4.7, §5).
   *
   * @throws {RingletError} RINGLET_TIMEOUT if the replicas do not converge, for example during a
   * network partition
   */
  async repair(): Promise<void> {
    const flushing = this.mapEnvironment.client.overlay?.source.flush?.();
    if (flushing) await this.time.settle(flushing);
    await repairReplicas(this.world, this.createClient(0, false, null), this.time);
    this.repairCount++;
  }

  private checkThread(thread: number): void {
    checkInteger('thread', thread, 0, this.world.threadCount - 1);
  }

  private applyNetwork(command: NetworkCommandOptions): void {
    this.recorded.act(({ world }) => world.applyNetwork(command));
  }

  private createNetworkHost(): NetworkHost {
    return {
      applyNetwork: async (command) => this.applyNetwork(command),
      networkCounters: async () => this.world.linkCounters,
      networkFaults: async () => this.world.linkFaults,
      observeNetwork: async (filter, listener) => {
        const end = this.world.observeNetwork(filter, (event) => {
          this.pendingEvents.push(() => listener(event));
        });
        if (filter.isTraced !== true) this.linkObservers.add(end);
        return async () => {
          this.linkObservers.delete(end);
          end();
        };
      },
    };
  }

  // ------------------------------------------------------ Inspecting replicas and tracing requests

  /**
   * Returns what each node stores for a key, in the order of {@link nodeIds}. It inspects the
   * stores directly, so it sends no request and triggers no read repair.
   *
   * @param bucket A bucket of this cluster, or of another cluster with the same options. Only its
   * name and codec are used.
   * @throws {RingletError} RINGLET_OPTION_INVALID for a map, the same errors as `bucket.get` for an
   * invalid key, and any error that the codec throws
   * @example
   * cluster.replicas(carts, 'cart:42').map(({ siblings }) => siblings.map(({ value }) => value));
   */
  replicas<T>(bucket: Bucket<T>, key: Key): ReplicaView<T>[] {
    if (isMap(bucket)) throw invalidOption('bucket', bucket, 'a bucket, not a map');
    const { partition, recordKey } = this.locate(bucket, key);
    return this.world.nodes.map((address, index) => {
      const isUp = this.world.isUp(address);
      const record = isUp ? this.world.store(address).get(partition, recordKey) : undefined;
      return viewRecord(this.nodeIds[index]!, record, bucket.codec);
    });
  }

  /**
   * Returns the ids of a key's replica nodes, in the order of its preference list (Dynamo §4.3).
   *
   * @param bucket The bucket or map that holds the key.
   * @param n The number of nodes to return. The default is the cluster's replication factor.
   */
  preferenceList<K = never>(
    bucket: BucketOrMap<K>,
    key: KeyOfBucketOrMap<K>,
    n = Math.min(this.config.replication.n, this.nodeIds.length),
  ): string[] {
    checkInteger('n', n, 1, this.nodeIds.length);
    const { limits } = this.config;
    const partition = partitionOfKey(bucket, key, { ring: this.world.ring, limits });
    return this.world.preferenceLists.of(partition, n).map((node) => this.names.idOf(node));
  }

  /**
   * Runs `work` and records a trace of its requests, as `cluster.trace` does on a real cluster. The
   * trace includes every request that any client starts during that time. It does not advance
   * virtual time, so pass the promise to {@link settle}.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN; RINGLET_OVERLOADED if
   * another trace is in progress
   * @example console.log(String(await cluster.settle(cluster.trace(() => carts.get('cart:42')))));
   */
  trace<T>(work: () => T | Promise<T>, options: TraceOptions = {}): Promise<RequestTrace<T>> {
    return this.tracing.trace(work, options);
  }

  /** Returns the short description that `console.log` prints for the cluster. */
  [inspect](): string {
    const { config, nodeIds, nowMs } = this;
    const upCount = nodeIds.filter((id) => this.node(id).isUp).length;
    return `SimulatedCluster(seed ${config.seed}, ${upCount} of ${nodeIds.length} nodes up, ${nowMs} ms)`;
  }

  private locate(bucket: { readonly name: string }, key: Key): Located {
    const { limits } = this.config;
    return new BucketFormat(bucket.name, { ring: this.world.ring, limits }).locate(key);
  }

  // -------------------------------------------------- Copying the cluster by replaying its history

  /**
   * Creates an independent copy of the cluster in its current state, so that a test can try two
   * continuations of the same history. The fork replays the whole history, which takes about as
   * long as the original run.
   *
   * Contexts from earlier reads are valid in both clusters. Requests in flight continue in both,
   * but their promises belong to the original. The fork has its own buckets, nodes and listeners.
   *
   * @param hooks The hooks that observe the fork from now on. It does not inherit this cluster's
   * hooks.
   * @throws {RingletError} RINGLET_OVERLOADED if more than a million calls were made on this
   * cluster
   * @throws {AssertionError} if the {@link world} was changed directly
   * @example
   * const other = cluster.fork();
   * other.node('a').wipe();
   */
  fork(hooks: SimulatedClusterHooks = {}): SimulatedCluster {
    const { trace: _, traceFilter: __, observer: ___, ...options } = this.options;
    const company = { ...this.company, watch: null };
    return new SimulatedCluster({ ...options, ...hooks }, this.recorded, company);
  }

  // ---------------------------------------------------------------- Delivering events to listeners

  /**
   * Delivers pending events to listeners and gives callers time to react. It runs after each
   * request or fault that a caller starts, and whenever the simulation pauses.
   */
  private onActed(): void {
    this.time.restartRounds();
    for (const notify of this.pendingEvents.splice(0)) queueMicrotask(notify);
  }

  private onNode(event: NodeEvent): void {
    this.pendingEvents.push(() => {
      for (const published of this.publicEvents(event)) this.events.publish(published);
    });
  }

  private publicEvents(event: NodeEvent): ClusterEvent[] {
    const node = this.world.nameOf(event.node);
    switch (event.type) {
      case 'stopped':
        return [{ type: 'down', node, reason: event.reason }];
      case 'refused':
        return [{ type: 'down', node, reason: messageOf(event.error) }];
      case 'started': {
        const { status, detail } = event.report;
        const up: ClusterEvent = { type: 'up', node, reason: status };
        if (status === 'created' || status === 'opened') return [up];
        return [up, { type: 'store', node, status, detail }];
      }
      default:
        return unreachable(event);
    }
  }
}
