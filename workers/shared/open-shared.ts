/**
 * A data folder that several processes share. One of them has its lock and runs the nodes, and the others talk to it
 * through a socket. When it ends, another one takes over, and all go on.
 *
 * Invariants:
 * 1. Only the process with the folder's lock changes its files.
 * 2. A request that was answered is durable, so whoever takes over finds it.
 */

import fs from 'node:fs';
import type { RequestSettings } from '../../lib/api/client/client.ts';
import { closedError } from '../../lib/api/client/request-errors.ts';
import type { ItemAccess } from '../../lib/api/map/item-access.ts';
import { type Backoff, backoffMs } from '../../lib/core/base/backoff.ts';
import { callName } from '../../lib/core/base/check.ts';
import { NOTHING } from '../../lib/core/clock/version-vector.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { resolveConfig } from '../../lib/core/config/resolve-config.ts';
import {
  abortError,
  adviceOf,
  isRingletError,
  problemOf,
  quote,
  RingletError,
} from '../../lib/core/errors.ts';
import type { HostEvent } from '../../lib/core/runtime/host.ts';
import {
  findMatchingCluster,
  givenDirectories,
  probeCluster,
  realPathOf,
} from '../directory/cluster-search.ts';
import { findOwner, findSharing, lockedError } from '../directory/directory-lock.ts';
import { checkName, isWritable, prepareDirectory } from '../directory/directory-names.ts';
import { searchQuietly } from '../directory/hold-cluster.ts';
import { findSocket, findSocketUser, isServed } from '../directory/socket-path.ts';
import { hostClosedError } from '../host/host-state.ts';
import { environmentOf, type OpenedHost, shapeOptionsOf } from '../host/open-host.ts';
import { clearTimeout, hostTime, setTimeout } from '../system/host-time.ts';
import type { ClientEndpoint } from '../transport/client-endpoint.ts';
import { attachClient } from '../transport/remote-client.ts';
import type { RemoteItems } from '../transport/remote-items.ts';
import { InProcessHost, traceScope } from './in-process-host.ts';
import { ProcessClient } from './process-client.ts';
import { type CurrentHost, SharedHost } from './shared-host.ts';
import { type ItemSource, SharedItems } from './shared-items.ts';

/** What the cluster rests on now: the nodes of this process, or a connection to another one. */
interface Backend {
  readonly config: ClusterConfig;
  readonly endpoint: ClientEndpoint;
  readonly host: CurrentHost;
  readonly items: ItemAccess;
  /** What happened while the nodes started, if that was for this. */
  readonly openEvents: readonly HostEvent[];
  /** Resolves when there has to be another one. */
  readonly ended: Promise<void>;
  close(): Promise<void>;
  /** How long other processes may take over before this one when it has ended. */
  readonly yieldMs: () => number;
}

/** Why there is no host process, and what to do about it. */
interface Outage {
  readonly problem: string;
  readonly advice: string;
  /** The error with which the last attempt to find or become the host failed. */
  readonly cause?: unknown;
}

/** The pause until the requests under way are counted again. */
const DRAIN_POLL_MS = 2;

/** The pause between two attempts to find the process that has the folder. */
const PAUSE_MS = 10;

/** The backoff of a failover while the nodes cannot start, for example on a full disk. */
const FAILOVER_BACKOFF: Backoff = { firstMs: PAUSE_MS, maxMs: 1000 };

/** A process that has locked the folder listens soon. One that does not share it never does. */
const LISTEN_MS_MAX = 1000;

/** Whoever has locked the folder then writes its name. On a full disk it cannot. */
const NAME_MS_MAX = 10_000;

/** A process leaves each one that is to take over before it so much time to do so. */
const SUCCESSOR_DELAY_MS = 250;

/** A process that may not run the nodes waits for one that does, as long as for a request. */
const HOST_MS_MAX = 5000;

/** How often a process that has taken over looks whether it has anything else to do. */
const IDLE_MS = 250;

/** A process that goes on after it has handed the nodes over has work that cannot be seen. It then looks ever more seldom. */
const IDLE_GROWTH = 8;
const IDLE_MS_MAX = 120_000;

const CONTROL_TIMEOUT_MS = 20_000;

const AWAIT_FAILOVER = 'Retry when another process has taken over as the host.';

/** @throws {RingletError} as `Cluster.open`; RINGLET_OTHER_RELEASE */
export async function openShared(options: ClusterOptions): Promise<OpenedHost> {
  const { dataDir, durability } = resolveConfig(options, { coreCount: 1, randomSeed: 0 });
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
  const names = givenDirectories(dataDir, shapeOptionsOf(options));
  for (const name of names) checkName(name);
  await probeCluster(names);
  if (options.create === false) findMatchingCluster(dataDir, shapeOptionsOf(options));
  const home = findHome(names) ?? dataDir;
  if (options.host === false) await awaitDirectory(home, options);
  const folder = new SharedDirectory(prepareDirectory(home), options);
  const { config, endpoint, openEvents } = await folder.open();
  const { requestTimeoutMs = config.requestTimeoutMs } = options;
  const own = { ...config, requestTimeoutMs, dataDir };
  return {
    config: own,
    host: new SharedHost(folder),
    latencies: endpoint.latencies,
    dataDir: folder.directory,
    environment: { ...environmentOf(own, endpoint.client.ring, endpoint.client), traceScope },
    items: folder.sharedItems,
    openEvents,
    listeners: folder.listeners,
  };
}

/**
 * Call this while this process has the directory open with `shared: true`.
 *
 * @returns whether another process has it open too, either as the host or as a client
 */
export async function hasOtherProcesses(dataDir: string): Promise<boolean> {
  const directory = realPathOf(dataDir);
  const clientCount = await InProcessHost.countClientProcesses(directory);
  return clientCount === null ? isServed(directory) : clientCount > 0;
}

/**
 * The folder by which a cluster in several is reached now: one in which somebody listens, if there is any.
 *
 * @returns its real path; `null` if these are not the folders of such a cluster
 */
function findHome(names: readonly string[]): string | null {
  const folders = searchQuietly(names)?.folders.filter(({ trouble }) => trouble === null) ?? [];
  const paths = folders.map(({ path }) => realPathOf(path));
  const usable = paths.filter(isWritable);
  return usable.find(InProcessHost.isIn) ?? usable.find(hasSocket) ?? usable[0] ?? null;
}

function hasSocket(directory: string): boolean {
  return findSocket(directory) !== null;
}

/**
 * A process that may not run the nodes makes no folder either: it would stand in the way of one that was moved.
 *
 * @throws {RingletError} RINGLET_UNAVAILABLE
 */
async function awaitDirectory(name: string, options: ClusterOptions): Promise<void> {
  const { lockTimeoutMs = 0, requestTimeoutMs = HOST_MS_MAX } = options;
  const endMs = hostTime.nowMs + Math.max(requestTimeoutMs, lockTimeoutMs);
  while (!fs.existsSync(name)) {
    if (hostTime.nowMs >= endMs) {
      const problem = `The data directory ${quote(name)} does not exist, and \`host: false\` prevents this process from creating it`;
      const advice =
        'Check the path, and start a process that opens it with `shared: true` and without `host: false`.';
      throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, advice });
    }
    await hostTime.sleep(PAUSE_MS);
  }
}

class SharedDirectory implements ItemSource {
  /** With several folders it changes when this one is lost. */
  directory: string;
  /** All folders, as they were last seen. */
  private others: readonly string[] = [];
  readonly listeners = new Set<(event: HostEvent) => void>();
  readonly sharedItems = new SharedItems(this);
  isClosed = false;
  private readonly options: ClusterOptions;
  /** The user of the last process that ran the nodes, if that was another one than this. */
  private hostUser: number | null = null;
  /** Known as soon as this is open: what was read and written there must not be missed in another cluster. */
  private clusterId: string | null = null;
  private backend: Backend | null = null;
  /** The last one, for what is asked while there is none. */
  private latest: Backend | null = null;
  /** Called when there is a base again, or when this is closed. */
  private readonly waiting = new Set<() => void>();
  private readonly ringListeners = new Set<() => void>();
  private outage: Outage = { problem: 'no host process has started yet', advice: AWAIT_FAILOVER };
  private failoverLoop: Promise<void> = Promise.resolve();
  private readonly openedMs = hostTime.nowMs;
  /** How long others may take over first. */
  private yieldMs = 0;
  /** Since when nobody listens; `null` while the last process may still be closing the nodes. */
  private vacantMs: number | null = null;
  /** When a request that waits has used half of its time. Others get no longer than that to take over. */
  private urgentMs = Number.POSITIVE_INFINITY;
  private idleMs = IDLE_MS;
  /** Ends the wait for a process that is slow to start or to close its nodes. */
  private readonly closing = new AbortController();

  constructor(directory: string, options: ClusterOptions) {
    this.directory = directory;
    this.options = options;
  }

  async open(): Promise<Backend> {
    const { host = true, lockTimeoutMs = 0, requestTimeoutMs = HOST_MS_MAX } = this.options;
    const patienceMs = Math.max(host ? LISTEN_MS_MAX : requestTimeoutMs, lockTimeoutMs);
    const backend = await this.find(hostTime.nowMs + patienceMs);
    try {
      // This part of the program may have to open the folder itself one day.
      const found = findMatchingCluster(this.directory, shapeOptionsOf(this.options));
      this.clusterId = found?.cluster.clusterId ?? null;
      this.others = found?.folders.map(({ path }) => path) ?? [];
    } catch (error) {
      await backend.close();
      throw error;
    }
    this.enter(backend);
    this.failoverLoop = this.runFailoverLoop(backend);
    return backend;
  }

  /** Looks for another base whenever the present one has ended. */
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
    }
  }

  /** @returns `null` if this was closed */
  private async findAgain(): Promise<Backend | null> {
    for (let retryCount = 0; !this.isClosed; retryCount++) {
      try {
        const backend = await this.find(hostTime.nowMs + LISTEN_MS_MAX);
        if (!this.isClosed) return backend;
        await backend.close();
      } catch (error) {
        const advice = adviceOf(error) ?? AWAIT_FAILOVER;
        this.outage = { problem: problemOf(error), advice, cause: error };
        if (!this.isClosed)
          await this.wait(backoffMs(FAILOVER_BACKOFF, retryCount), { isIdle: true });
      }
    }
    return null;
  }

  private enter(backend: Backend): void {
    this.backend = backend;
    this.latest = backend;
    this.urgentMs = Number.POSITIVE_INFINITY;
    backend.host.onRingNews(this.notifyRingListeners);
    this.notifyRingListeners();
    for (const resolve of [...this.waiting]) resolve();
  }

  private readonly notifyRingListeners = (): void => {
    for (const listener of [...this.ringListeners]) listener();
  };

  /** @param endMs When to give up if the folder is locked by a process that does not share it. */
  private async find(endMs: number): Promise<Backend> {
    const { options } = this;
    const former = this.latest?.endpoint ?? null;
    const timeoutMs = options.controlTimeoutMs ?? CONTROL_TIMEOUT_MS;
    if (this.others.length > 0) await probeCluster([this.directory, ...this.others]);
    for (;;) {
      if (this.isClosed) throw hostClosedError();
      this.directory = findHome([this.directory, ...this.others]) ?? this.directory;
      const { directory } = this;
      // Whoever listens is asked first: an attempt to lock a folder that is in use blocks this thread for a while.
      this.hostUser = findSocketUser(directory) ?? this.hostUser;
      const client = InProcessHost.isIn(directory)
        ? null
        : await ProcessClient.join(directory, timeoutMs, {
            mayHost: this.mayTakeOver,
            ageMs: hostTime.nowMs - this.openedMs,
            signal: this.closing.signal,
          });
      // Another part of this process may have taken the nodes meanwhile. It needs no socket to reach them.
      if (InProcessHost.isIn(directory)) client?.close();
      else if (client !== null) {
        this.checkSameCluster(client);
        return this.remoteBackend(client, former);
      }
      if (!InProcessHost.isIn(directory) && !this.mayHostNow(endMs)) {
        await hostTime.sleep(PAUSE_MS);
        continue;
      }
      const found = await InProcessHost.open(directory, options, this.clusterId).catch(
        (error: unknown) => error,
      );
      if (found instanceof InProcessHost) return this.localBackend(found, former);
      if (!isRingletError(found, 'RINGLET_DATADIR_LOCKED')) throw found;
      this.checkMayWait(found, endMs);
      await hostTime.sleep(PAUSE_MS);
    }
  }

  /** The files of another user, such as root, would lock out the processes of the one who has run the nodes. */
  private get mayTakeOver(): boolean {
    const { host = true } = this.options;
    return host && (this.hostUser === null || this.hostUser === process.getuid?.());
  }

  /** @throws {RingletError} RINGLET_UNAVAILABLE if nobody else has come, RINGLET_DATADIR_LOCKED */
  private mayHostNow(endMs: number): boolean {
    const { host = true } = this.options;
    this.vacantMs ??= hostTime.nowMs;
    // Whoever finds a folder that nobody has opened may do so.
    if (this.clusterId === null ? host : this.mayTakeOver) {
      return hostTime.nowMs >= Math.min(this.vacantMs + this.yieldMs, this.urgentMs);
    }
    if (hostTime.nowMs < endMs) return false;
    const name = quote(this.directory);
    if (findOwner(this.directory) !== null) {
      if (findSharing(this.directory) !== 'no') {
        this.checkMayWait(lockedError(this.directory, 'another process'), endMs);
        return false;
      }
      throw new RingletError(
        'RINGLET_DATADIR_LOCKED',
        `Cannot use ${name}: another process has opened the data directory without sharing it`,
        { advice: 'Open it with `shared: true` in that process too, or stop that process.' },
      );
    }
    const reason = host ? 'it runs as a different user than the last host' : 'it has `host: false`';
    const problem = `The data directory ${name} has no host process, and this process cannot become the host because ${reason}`;
    const advice = 'Start the process that runs the nodes, then retry.';
    throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, advice });
  }

  /**
   * Decides whether to keep waiting for the process that holds the lock. One that shares the
   * directory may be slow to listen on a busy machine, so it gets `controlTimeoutMs` more.
   *
   * @throws {RingletError} RINGLET_DATADIR_LOCKED
   */
  private checkMayWait(locked: RingletError, endMs: number): void {
    const { directory } = this;
    const waitedMs = hostTime.nowMs - endMs;
    if (waitedMs < 0) return;
    const sharing = findSharing(directory);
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

  /** @throws {RingletError} RINGLET_DATADIR if a process runs another cluster where the one of this program was */
  private checkSameCluster(client: ProcessClient): void {
    const { directory, options, clusterId } = this;
    if (clusterId === null) return;
    try {
      findMatchingCluster(directory, { ...shapeOptionsOf(options), clusterId });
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
    const ended = Promise.withResolvers<void>();
    let left: Promise<void> | null = null;
    const leave = (closed: ClientEndpoint | null) => {
      endWatch();
      listeners.delete(this.onEvent);
      left = own.leave(closed);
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
      // The next process finds what is wrong with the files.
      await leave(null)
        .then(() => own.closing)
        .catch(() => {});
      // A process without other work ends here.
      if (!this.isClosed) await this.wait(PAUSE_MS, { isIdle: true });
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
      close: () => left ?? leave(endpoint),
    };
  }

  /**
   * A process that has taken over would have ended with its work if it had not. So it hands the nodes over then.
   *
   * @returns a function that ends the looks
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
      takesBatches: client.takesBatches,
    });
    client.listen(receive);
    former?.arrive(open);
    // The other process learns from the first request how fast they are, and by that which ones come too late.
    const { replication, requestTimeoutMs: timeoutMs } = config;
    const settings = { replication, timeoutMs, required: NOTHING, signal: null };
    items.ready({ ...settings, coordinatorId: undefined }).catch(() => {});
    // An idle client lets its process end: the nodes are elsewhere.
    client.unref();
    void client.closed.then(() => items.close());
    client.onNotification = (news) => {
      if (news.type === 'event') this.onEvent(news.event);
      if (news.type === 'leaving') void this.leave(client, endpoint, items);
    };
    return {
      config,
      endpoint,
      host: client,
      items,
      openEvents: [],
      ended: client.closed,
      yieldMs: () => client.replacementMs + client.successorRank * SUCCESSOR_DELAY_MS,
      close: async () => {
        endpoint.close();
        client.close();
      },
    };
  }

  /** Goes when the requests that were sent are answered. The others wait for the next host. */
  private async leave(
    client: ProcessClient,
    endpoint: ClientEndpoint,
    items: RemoteItems,
  ): Promise<void> {
    this.backend = null;
    this.outage = { problem: 'the host process is shutting down', advice: AWAIT_FAILOVER };
    endpoint.client.prepareToLeave();
    while (items.askedCount > 0 || endpoint.client.sentCount > 0)
      await hostTime.sleep(DRAIN_POLL_MS);
    client.close();
  }

  private refreshDirectories(): void {
    const found = searchQuietly([this.directory, ...this.others]);
    if (found !== null) this.others = found.folders.map(({ path }) => path);
  }

  private readonly onEvent = (event: HostEvent): void => {
    // A node may have joined in a new folder.
    if (event.type === 'up' && event.reason === 'created') this.refreshDirectories();
    for (const listener of [...this.listeners]) listener(event);
  };

  get hasNodes(): boolean {
    return !this.isClosed && this.backend !== null && !(this.backend.host instanceof ProcessClient);
  }

  get items(): ItemAccess | null {
    // Those of this process go on for others after this was closed.
    return this.isClosed ? null : (this.backend?.items ?? null);
  }

  /** The host as it was last seen. */
  get host(): CurrentHost {
    return this.latest!.host;
  }

  async nextItems(
    operation: string,
    { timeoutMs, signal }: Pick<RequestSettings, 'timeoutMs' | 'signal'>,
  ): Promise<ItemAccess> {
    return (await this.next(operation, timeoutMs, signal)).items;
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

  /** Waits until there is a base, or this is closed. @param isIdle The process may end meanwhile. */
  private wait(
    timeoutMs: number,
    { signal = null, isIdle = false }: { signal?: AbortSignal | null; isIdle?: boolean },
  ): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', end);
        this.waiting.delete(end);
        resolve();
      };
      const timer = setTimeout(end, timeoutMs);
      if (isIdle) timer.unref();
      signal?.addEventListener('abort', end);
      this.waiting.add(end);
    });
  }

  onRingNews(listener: () => void): () => void {
    this.ringListeners.add(listener);
    return () => this.ringListeners.delete(listener);
  }

  async close(): Promise<void> {
    if (this.isClosed) return;
    this.isClosed = true;
    this.closing.abort();
    for (const resolve of [...this.waiting]) resolve();
    this.notifyRingListeners();
    const { backend } = this;
    if (backend === null) this.latest?.endpoint.close();
    else await backend.close();
    await (backend === null ? this.failoverLoop : null);
  }
}
