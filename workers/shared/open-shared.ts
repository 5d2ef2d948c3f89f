/**
 * Shares a data directory between processes, with automatic failover. The process that holds the
 * directory's lock is the host and runs the nodes. The others are clients that connect to it
 * through a local socket.
 *
 * Failover works as follows:
 *
 * 1. A client detects that the host has exited when its socket closes. A host that shuts down
 *    gracefully first lets its successor prepare (`rehearsal.ts`). It then announces the shutdown, lets
 *    short snapshots finish, and responds to the requests in flight.
 * 2. Each client waits for a delay that depends on its rank (`successors.ts`), while it tries to
 *    connect to a new host. The first in rank does not wait, and a waiting request shortens the
 *    delay of the others. The client then tries to take the lock itself, unless it has
 *    `host: false` or runs as another user.
 * 3. The lock decides the election. The winner opens the stores with normal crash recovery and
 *    starts listening, and the others reconnect to it.
 *
 * New requests wait for the next host until their deadlines. A map operation that was in flight is
 * retried only if it was definitely not applied (`shared-items.ts`), and watches fail. A process
 * that became the host by failover hands the role on when it has no other work, so that it can
 * exit.
 *
 * Invariants:
 * 1. Only the process that holds the directory's lock modifies its files.
 * 2. An acknowledged write survives the exit of the host, so the next host finds it.
 * 3. A process fails over only to the cluster that it originally opened, as identified by the
 *    cluster ID.
 */

import type { RequestSettings } from '../../lib/client/client.ts';
import { closedError } from '../../lib/client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../lib/core/base/abort-listeners.ts';
import { type Backoff, backoffMs } from '../../lib/core/base/backoff.ts';
import { callName } from '../../lib/core/base/check.ts';
import { FailureStreak } from '../../lib/core/base/failure-streak.ts';
import { EMPTY_VECTOR } from '../../lib/core/clock/version-vector.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { clusterQuorums } from '../../lib/core/config/replication.ts';
import { resolveConfig } from '../../lib/core/config/resolve-config.ts';
import {
  abortError,
  adviceOf,
  isRingletError,
  problemOf,
  quote,
  RingletError,
} from '../../lib/core/errors.ts';
import type { HostCloseOptions, HostEvent } from '../../lib/core/runtime/host.ts';
import type { ItemAccess } from '../../lib/maps/contract/store/item-access.ts';
import { lockedError } from '../directory/directory-lock.ts';
import { realPathOf } from '../directory/real-paths.ts';
import { isServed } from '../directory/socket-path.ts';
import { hostClosedError } from '../host/host-state.ts';
import { environmentOf, type OpenedHost } from '../host/open-host.ts';
import { clearTimeout, hostTime, setTimeout } from '../system/host-time.ts';
import type { ClientEndpoint } from '../transport/client-endpoint.ts';
import { preloadServices } from '../transport/load-service.ts';
import { attachClient } from '../transport/remote-client.ts';
import type { RemoteItems } from '../transport/remote-items.ts';
import { type ClusterLocation, locateCluster } from './cluster-location.ts';
import { InProcessHost } from './in-process-host.ts';
import { ProcessClient } from './process-client.ts';
import { rehearse } from './rehearsal.ts';
import { traceScope } from './sequencer-tracers.ts';
import { type CurrentHost, SharedHost } from './shared-host.ts';
import { type ItemSource, SharedItems } from './shared-items.ts';

/**
 * The current provider of the cluster's nodes: either this process as the host, or a connection to
 * the host process.
 */
interface Backend {
  readonly config: ClusterConfig;
  readonly endpoint: ClientEndpoint;
  readonly host: CurrentHost;
  readonly items: ItemAccess;
  /**
   * The events that occurred while the nodes started. The array is empty if the host is another
   * process.
   */
  readonly openEvents: readonly HostEvent[];
  /**
   * Resolves when this host, or the connection to it, is no longer usable, which triggers a
   * failover.
   */
  readonly ended: Promise<void>;
  close(options?: HostCloseOptions): Promise<void>;
  /**
   * Returns how long this process waits after losing this host. The wait lets the processes with a
   * better failover rank take over first.
   */
  readonly yieldMs: () => number;
}

/** The reason why there is currently no host process, and the advice for the resulting error. */
interface Outage {
  readonly problem: string;
  readonly advice: string;
  /** The error with which the last attempt to find or become the host failed. */
  readonly cause?: unknown;
}

/** The interval at which a client polls its requests in flight while the host is shutting down. */
const DRAIN_POLL_MS = 2;

/** The interval between attempts to find or become the host. */
const POLL_MS = 10;

/** The backoff of a failover while the nodes cannot start, for example on a full disk. */
const FAILOVER_BACKOFF: Backoff = { firstMs: POLL_MS, maxMs: 1000 };

/**
 * How long to wait for the lock holder to start listening. A process that does not share the
 * directory never does.
 */
const LISTEN_MS_MAX = 1000;

/**
 * How long to wait for the lock holder to write its owner record, which it cannot do on a full
 * disk.
 */
const NAME_MS_MAX = 10_000;

/**
 * The delay per rank in the failover order. Before a process tries to become the host, it waits
 * this long for each process that is ahead of it.
 */
const SUCCESSOR_DELAY_MS = 250;

/**
 * How long a process that may not be the host waits for a host, unless `requestTimeoutMs` is set.
 */
const HOST_MS_MAX = 5000;

/**
 * The initial interval at which a host that took over by failover checks whether its process is
 * idle.
 */
const IDLE_MS = 250;

/**
 * The backoff factor for the interval between idleness checks. The interval grows each time that
 * this process gives up the host role because it seems idle. A process that keeps running after
 * that has work that the check cannot see.
 */
const IDLE_GROWTH = 8;
const IDLE_MS_MAX = 120_000;

const CONTROL_TIMEOUT_MS = 20_000;

const TIMER_MS_MAX = 2 ** 31 - 1;

const AWAIT_FAILOVER = 'Retry when another process has taken over as the host.';

/**
 * Opens a cluster with `shared: true`, either as its host or as a client of the host process.
 *
 * @throws {RingletError} as `Cluster.open`; RINGLET_OTHER_RELEASE
 */
export async function openShared(options: ClusterOptions): Promise<OpenedHost> {
  const { dataDir, durability, location, strictMode } = resolveConfig(options, {
    coreCount: 1,
    randomSeed: 0,
  });
  if (dataDir === null) {
    const problem = 'Cluster.open(): `shared: true` cannot be used with a temporary directory';
    const advice = 'Pass the same `dataDir` in every process.';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
  }
  if (durability === 'memory') {
    const problem =
      "Cluster.open(): `shared: true` cannot be used with durability 'memory', because a failover would lose all data";
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice: 'Omit `durability`.' });
  }
  const waitMs = Math.max(options.requestTimeoutMs ?? HOST_MS_MAX, options.lockTimeoutMs ?? 0);
  if (options.host !== false) await preloadHostCode(options);
  const shared = new SharedDirectory(await locateCluster(dataDir, options, waitMs), options);
  const { config, endpoint, openEvents } = await shared.open();
  const { requestTimeoutMs = config.requestTimeoutMs } = options;
  const own = { ...config, requestTimeoutMs, dataDir, location, strictMode };
  return {
    config: own,
    host: new SharedHost(shared),
    latencies: endpoint.latencies,
    dataDir: shared.location.directory,
    environment: {
      ...environmentOf(own, endpoint.client.ring, endpoint.client),
      traceScope,
      traceSequencer: async (recorder) => {
        const host = await shared.nextHost('trace');
        return host instanceof ProcessClient ? host.observers.traceSequencer(recorder) : null;
      },
    },
    commits: { run: async (commit) => (await shared.nextHost('commit')).runCommit(commit) },
    items: shared.sharedItems,
    openEvents,
    listeners: shared.listeners,
  };
}

/** Loads the code that this thread needs as the host, before an upgrade can remove its files. */
async function preloadHostCode({ threads }: ClusterOptions): Promise<void> {
  await preloadServices();
  if (threads === 0) await import('../thread/node-thread.ts');
}

/**
 * Returns whether another process also has the directory open, either as the host or as a client.
 * Call this while this process has it open with `shared: true`.
 */
export async function hasOtherProcesses(dataDir: string): Promise<boolean> {
  const directory = realPathOf(dataDir);
  const clientCount = await InProcessHost.countClientProcesses(directory);
  return clientCount === null ? isServed(directory) : clientCount > 0;
}

/** True if this process runs the nodes of a shared directory. */
export function isHostProcess(dataDir: string): boolean {
  return InProcessHost.isIn(realPathOf(dataDir));
}

class SharedDirectory implements ItemSource {
  readonly location: ClusterLocation;
  readonly listeners = new Set<(event: HostEvent) => void>();
  readonly sharedItems = new SharedItems(this);
  isClosed = false;
  private readonly options: ClusterOptions;
  private backend: Backend | null = null;
  /**
   * The most recent host or connection to a host, which serves synchronous getters during a
   * failover.
   */
  private latest: Backend | null = null;
  /**
   * The callbacks that wake the callers who are waiting for a host. They run when a host is
   * available again, or on close.
   */
  private readonly waiting = new Set<() => void>();
  private readonly ringListeners = new Set<() => void>();
  private outage: Outage = { problem: 'no host process has started yet', advice: AWAIT_FAILOVER };
  private failoverLoop: Promise<void> = Promise.resolve();
  private readonly openedMs = hostTime.nowMs;
  /**
   * How long this process lets other client processes try to become the host first in the current
   * failover.
   */
  private yieldMs = 0;
  /**
   * The time since which no host has been listening, or `null` while the last host may still be
   * shutting down.
   */
  private vacantMs: number | null = null;
  /**
   * The time at which the most urgent waiting request has used half of its timeout. This process
   * then stops waiting for other processes to become the host, and tries itself.
   */
  private urgentMs = Number.POSITIVE_INFINITY;
  private idleMs = IDLE_MS;
  /** True from the time when this process has prepared to take over until there is a new host. */
  private isSuccessor = false;
  /** Aborted on close, to cancel the wait for a host that is slow to start or shut down. */
  private readonly closing = new AbortController();

  constructor(location: ClusterLocation, options: ClusterOptions) {
    this.location = location;
    this.options = options;
  }

  async open(): Promise<Backend> {
    const { host = true, lockTimeoutMs = 0, requestTimeoutMs = HOST_MS_MAX } = this.options;
    const patienceMs = Math.max(host ? LISTEN_MS_MAX : requestTimeoutMs, lockTimeoutMs);
    const backend = await this.find(hostTime.nowMs + patienceMs);
    try {
      // The options are checked even in a client process, because it may have to open the directory
      // after a failover.
      this.location.pin();
    } catch (error) {
      await backend.close();
      throw error;
    }
    this.enter(backend);
    this.failoverLoop = this.runFailoverLoop(backend);
    return backend;
  }

  /**
   * Waits until the current host is gone and fails over to a new one, repeatedly until the cluster
   * is closed.
   */
  private async runFailoverLoop(first: Backend): Promise<void> {
    for (let backend = first; ; ) {
      await backend.ended;
      if (this.isClosed) return;
      this.backend = null;
      backend.endpoint.leave();
      this.outage = { problem: 'the host process has exited', advice: AWAIT_FAILOVER };
      this.yieldMs = backend.yieldMs();
      this.vacantMs = null;
      const next = await this.findAgain();
      if (next === null) return;
      backend = next;
      this.enter(backend);
      this.onEvent({ type: 'fault', fault: { type: 'failover' } });
    }
  }

  /**
   * Retries with exponential backoff until it has found or become the host. Returns `null` if the
   * cluster was closed first.
   */
  private async findAgain(): Promise<Backend | null> {
    const failures = new FailureStreak(
      hostTime,
      `Finding a new host for ${quote(this.location.directory)}`,
    );
    for (let retryCount = 0; !this.isClosed; retryCount++) {
      try {
        const backend = await this.find(hostTime.nowMs + LISTEN_MS_MAX);
        if (!this.isClosed) return backend;
        await backend.close();
      } catch (error) {
        const advice = adviceOf(error) ?? AWAIT_FAILOVER;
        this.outage = { problem: problemOf(error), advice, cause: error };
        if (this.isClosed) break;
        failures.add(error);
        await this.wait(backoffMs(FAILOVER_BACKOFF, retryCount), { isIdle: true });
      }
    }
    return null;
  }

  private enter(backend: Backend): void {
    this.backend = backend;
    this.latest = backend;
    this.isSuccessor = false;
    this.urgentMs = Number.POSITIVE_INFINITY;
    backend.host.onRingNews(this.notifyRingListeners);
    this.notifyRingListeners();
    for (const resolve of [...this.waiting]) resolve();
  }

  private readonly notifyRingListeners = (): void => {
    for (const listener of [...this.ringListeners]) listener();
  };

  /**
   * Connects to the host process, or becomes the host if the directory is free.
   *
   * @param endMs The deadline for waiting on a lock holder that does not share the directory.
   */
  private async find(endMs: number): Promise<Backend> {
    const { options, location } = this;
    const former = this.latest?.endpoint ?? null;
    await location.probe();
    for (;;) {
      if (this.isClosed) throw hostClosedError();
      location.choose();
      const { directory } = location;
      // The socket is tried before the lock, because an attempt to lock a directory that is in use
      // blocks this thread.
      const client = InProcessHost.isIn(directory) ? null : await this.joinAny();
      // Another cluster object in this process may have become the host in the meantime, and is
      // reached without a socket.
      if (InProcessHost.isIn(directory)) client?.close();
      else if (client !== null) {
        this.checkSameCluster(client);
        return this.remoteBackend(client, former);
      }
      if (!InProcessHost.isIn(directory) && !this.mayHostNow(endMs)) {
        await hostTime.sleep(POLL_MS);
        continue;
      }
      const found = await InProcessHost.open(directory, options, location.clusterId).catch(
        (error: unknown) => error,
      );
      if (found instanceof InProcessHost) return this.localBackend(found, former);
      if (!isRingletError(found, 'RINGLET_DATADIR_LOCKED')) throw found;
      this.checkMayWait(found, endMs);
      await hostTime.sleep(POLL_MS);
    }
  }

  /** Connects to the host process through the chosen directory, or else through another one. */
  private async joinAny(): Promise<ProcessClient | null> {
    let client = await this.join(this.location.directory);
    if (client !== null) return client;
    for (const directory of this.location.alternatives)
      if (!InProcessHost.isIn(directory)) client ??= await this.join(directory);
    return client;
  }

  /** Connects to the host process. The timeout is extended while that process migrates stores. */
  private async join(directory: string): Promise<ProcessClient | null> {
    const timeoutMs = this.options.controlTimeoutMs ?? CONTROL_TIMEOUT_MS;
    for (let lastState = ''; ; ) {
      try {
        return await ProcessClient.join(directory, timeoutMs, {
          mayHost: this.mayTakeOver,
          ageMs: hostTime.nowMs - this.openedMs,
          signal: this.closing.signal,
        });
      } catch (error) {
        if (!isRingletError(error, 'RINGLET_TIMEOUT')) throw error;
        const state = this.location.migrationState(directory);
        if (state === lastState) throw error;
        lastState = state;
      }
    }
  }

  /**
   * True if this process may become the host. It must run as the same user as the last host,
   * because files created by another user, such as root, would lock that user out.
   */
  private get mayTakeOver(): boolean {
    const { host = true } = this.options;
    return host && this.location.isOfSameUser;
  }

  /**
   * Returns whether this process should try to become the host now, or keep waiting.
   *
   * @throws {RingletError} RINGLET_UNAVAILABLE if it may not be the host and none has appeared by
   * `endMs`, RINGLET_DATADIR_LOCKED
   */
  private mayHostNow(endMs: number): boolean {
    const { host = true } = this.options;
    this.vacantMs ??= hostTime.nowMs;
    // Only a failover requires this process to run as the same operating system user as the last
    // host. The initial open does not.
    if (this.location.clusterId === null ? host : this.mayTakeOver) {
      return hostTime.nowMs >= Math.min(this.vacantMs + this.yieldMs, this.urgentMs);
    }
    if (hostTime.nowMs < endMs) return false;
    const name = quote(this.location.directory);
    if (this.location.hasOwner) {
      if (this.location.sharing !== 'no') {
        this.checkMayWait(lockedError(this.location.directory, 'another process'), endMs);
        return false;
      }
      throw new RingletError(
        'RINGLET_DATADIR_LOCKED',
        `Cannot use ${name}: another process has opened the data directory without sharing it`,
        { advice: 'Open it with `shared: true` in that process too, or stop that process.' },
      );
    }
    // The message does not name the option `host`, because commands set it without the user's request.
    const reason = host
      ? 'it runs as a different user than the last host'
      : 'it has opened the directory only as a client';
    const problem = `The data directory ${name} has no host process, and this process cannot become the host because ${reason}`;
    const advice =
      'Start the process that runs the nodes, then retry. If that was a command such as `ringlet export`, let it finish before you start the next one.';
    throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, advice });
  }

  /**
   * Decides whether to keep waiting for the process that holds the lock. If that process shares the
   * directory, the wait is extended by `controlTimeoutMs`, because it may be slow to listen on a
   * busy machine.
   *
   * @throws {RingletError} RINGLET_DATADIR_LOCKED
   */
  private checkMayWait(locked: RingletError, endMs: number): void {
    const waitedMs = hostTime.nowMs - endMs;
    if (waitedMs < 0) return;
    const { sharing } = this.location;
    if (sharing === null && waitedMs < NAME_MS_MAX) return;
    if (sharing === 'yes') {
      const { controlTimeoutMs = CONTROL_TIMEOUT_MS } = this.options;
      if (waitedMs < controlTimeoutMs) return;
      const problem = `${problemOf(locked)}, which shares it but has not accepted a connection within ${controlTimeoutMs} ms`;
      const advice =
        'Check that the process is not suspended, and that it runs on this machine as the same user. To wait longer, raise `lockTimeoutMs`.';
      throw new RingletError('RINGLET_DATADIR_LOCKED', problem, { cause: locked, advice });
    }
    if (sharing !== 'impossible') throw locked;
    const problem = `${problemOf(locked)}, which cannot share it because the file system does not support Unix domain sockets`;
    const advice =
      'Move the data directory to a local file system, or use it from one process at a time.';
    throw new RingletError('RINGLET_DATADIR_LOCKED', problem, { cause: locked, advice });
  }

  /**
   * Checks that a new host runs the cluster that this process originally opened.
   *
   * @throws {RingletError} RINGLET_DATADIR if the directory now contains a different cluster
   */
  private checkSameCluster(client: ProcessClient): void {
    try {
      this.location.checkSameCluster();
    } catch (error) {
      client.close();
      throw error;
    }
  }

  private async localBackend(own: InProcessHost, former: ClientEndpoint | null): Promise<Backend> {
    const endpoint = await own.enter(former).catch(async (error) => {
      await own.leave(null);
      throw error;
    });
    const { config, listeners, openEvents } = own.started;
    listeners.add(this.onEvent);
    own.latencies.subscribers.add(endpoint.latencies);
    const ended = Promise.withResolvers<void>();
    let left: Promise<void> | null = null;
    const leave = (closed: ClientEndpoint | null, options?: HostCloseOptions) => {
      endWatch();
      listeners.delete(this.onEvent);
      own.latencies.subscribers.delete(endpoint.latencies);
      left = own.leave(closed, options);
      return left;
    };
    const handOver = async () => {
      if (left !== null) return;
      this.backend = null;
      this.outage = {
        problem: 'this process is handing over its role as the host',
        advice: AWAIT_FAILOVER,
      };
      own.host.clients.release(endpoint);
      // Errors from closing are ignored, because the next host detects any problem with the files.
      await leave(null)
        .then(() => own.closing)
        .catch(() => {});
      // This wait does not keep the process alive, so a process without other work exits here.
      if (!this.isClosed) await this.wait(POLL_MS, { isIdle: true });
      ended.resolve();
    };
    own.isTakenOver ||= former !== null;
    const endWatch = own.isTakenOver ? this.whenIdle(own, endpoint, handOver) : () => {};
    void own.lost.then(handOver);
    return {
      config,
      endpoint,
      host: own.host,
      items: own.items,
      openEvents,
      ended: ended.promise,
      yieldMs: () => 0,
      close: (options) => left ?? leave(endpoint, options),
    };
  }

  /**
   * Calls `handOver` when the process is idle. A client process exits when its work is done, and
   * becoming the host by failover must not prevent that.
   *
   * @returns a function that stops the idleness checks
   */
  private whenIdle(
    own: InProcessHost,
    { client }: ClientEndpoint,
    handOver: () => void,
  ): () => void {
    const isInUse = () =>
      this.sharedItems.checkInUse() || client.pendingCount > 0 || this.ringListeners.size > 0;
    const onIdle = () => {
      this.idleMs = Math.min(IDLE_GROWTH * this.idleMs, IDLE_MS_MAX);
      handOver();
    };
    return own.whenIdle({ isInUse, onIdle }, this.idleMs);
  }

  private remoteBackend(client: ProcessClient, former: ClientEndpoint | null): Backend {
    const { open } = client;
    const { config } = open;
    const { endpoint, items, receive } = attachClient(client.items, open, {
      onClose: () => client.close(),
      former,
      strictMode: this.options.strictMode === true,
    });
    client.listen(receive);
    items.currentTrace = client.observers.currentTrace;
    former?.arrive(open);
    // This first request lets the host measure the normal transit time from this process. The host
    // needs that baseline to reject requests that arrive too late.
    const { requestTimeoutMs: timeoutMs } = config;
    const replication = clusterQuorums(config);
    const settings = { replication, timeoutMs, required: EMPTY_VECTOR, signal: null };
    items.ready({ ...settings, coordinatorId: undefined }).catch(() => {});
    // The connection must not keep an idle client process alive, because the nodes run elsewhere.
    client.unref();
    void client.closed.then(() => items.close());
    endpoint.client.record(client.requestLog);
    client.onNotification = (notification) => {
      if (notification.type === 'view') endpoint.client.record(client.requestLog);
      if (notification.type === 'event') this.onEvent(notification.event);
      if (notification.type === 'prepare') void this.prepare(client);
      if (notification.type === 'leaving') void this.leave(client, endpoint, items);
    };
    return {
      config,
      endpoint,
      host: client,
      items,
      openEvents: client.earlierEvents,
      ended: client.closed,
      yieldMs: () => client.successorRank * SUCCESSOR_DELAY_MS,
      close: async () => {
        endpoint.close();
        client.close();
      },
    };
  }

  /** Starts the threads that this process will need as the host. If that fails, the failover reports it. */
  private async prepare(client: ProcessClient): Promise<void> {
    await rehearse(this.options).catch(() => {});
    if (this.isClosed || this.backend?.host !== client) return;
    this.isSuccessor = true;
    client.reportPrepared();
  }

  /**
   * Disconnects from a host that is shutting down, once short snapshots have finished and the requests
   * already sent have responses. Unsent requests wait for the next host.
   */
  private async leave(
    client: ProcessClient,
    endpoint: ClientEndpoint,
    items: RemoteItems,
  ): Promise<void> {
    const isConnected = () => this.backend?.host === client;
    await this.sharedItems.snapshots.finish(isConnected, () => {
      this.backend = null;
      this.outage = { problem: 'the host process is shutting down', advice: AWAIT_FAILOVER };
      endpoint.client.prepareToLeave();
    });
    while (this.backend === null && (items.inFlightCount > 0 || endpoint.client.sentCount > 0))
      await hostTime.sleep(DRAIN_POLL_MS);
    client.close();
  }

  private readonly onEvent = (event: HostEvent): void => {
    // A node with a new store may have joined in a new data directory, so the list of directories
    // in which a failover looks for the host is refreshed.
    if (event.type === 'up' && event.reason === 'created') this.location.refresh();
    for (const listener of [...this.listeners]) listener(event);
  };

  get hasNodes(): boolean {
    return !this.isClosed && this.backend !== null && !(this.backend.host instanceof ProcessClient);
  }

  get items(): ItemAccess | null {
    // A closed cluster object must not use the map sequencer, even if the sequencer keeps running
    // for other cluster objects in this process.
    return this.isClosed ? null : (this.backend?.items ?? null);
  }

  /** The current host, or the previous one during a failover. */
  get host(): CurrentHost {
    return this.latest!.host;
  }

  async nextItems(
    operation: string,
    { timeoutMs, signal }: Pick<RequestSettings, 'timeoutMs' | 'signal'>,
  ): Promise<ItemAccess> {
    const startMs = hostTime.nowMs;
    try {
      return (await this.next(operation, timeoutMs, signal)).items;
    } catch (error) {
      if (operation !== 'watch') {
        this.latest?.endpoint.latencies.recordMapCall(operation, hostTime.nowMs - startMs, true);
      }
      throw error;
    }
  }

  async nextHost(operation: string): Promise<CurrentHost> {
    return (await this.next(operation, CONTROL_TIMEOUT_MS, null)).host;
  }

  private async next(
    operation: string,
    timeoutMs: number,
    signal: AbortSignal | null,
  ): Promise<Backend> {
    if (this.backend === null && !this.isClosed && signal?.aborted !== true) {
      this.urgentMs = Math.min(this.urgentMs, hostTime.nowMs + timeoutMs / 2);
      await this.wait(timeoutMs, { signal });
    }
    if (this.isClosed) throw closedError(operation);
    if (signal?.aborted === true) throw abortError(callName(operation), signal, true);
    if (this.backend !== null) return this.backend;
    const { problem: reason, ...details } = this.outage;
    const problem = `${callName(operation)}: no process is running the nodes of the shared cluster (${reason})`;
    throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, ...details });
  }

  /**
   * Waits until a host is available, the cluster is closed, or the timeout expires. With `isIdle`,
   * the wait does not keep the process alive.
   */
  private wait(
    timeoutMs: number,
    { signal = null, isIdle = false }: { signal?: AbortSignal | null; isIdle?: boolean },
  ): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        clearTimeout(timer);
        removeAbortListener(signal, end);
        this.waiting.delete(end);
        resolve();
      };
      const timer = setTimeout(end, timeoutMs);
      if (isIdle) timer.unref();
      addAbortListener(signal, end);
      this.waiting.add(end);
    });
  }

  onRingNews(listener: () => void): () => void {
    this.ringListeners.add(listener);
    // The socket does not keep a client process alive while it waits for a ring change.
    const keepAlive = setTimeout(() => {}, TIMER_MS_MAX);
    return () => {
      clearTimeout(keepAlive);
      this.ringListeners.delete(listener);
    };
  }

  async close(options?: HostCloseOptions): Promise<void> {
    // The last host has left its write buffers to this process, which must flush them or pass them on.
    if (this.isSuccessor && !this.isClosed && options?.flush !== false)
      await this.wait(HOST_MS_MAX, {});
    if (this.isClosed) return;
    this.isClosed = true;
    this.closing.abort();
    for (const resolve of [...this.waiting]) resolve();
    this.notifyRingListeners();
    const { backend } = this;
    if (backend === null) this.latest?.endpoint.close();
    else await backend.close(options);
    await (backend === null ? this.failoverLoop : null);
  }
}
