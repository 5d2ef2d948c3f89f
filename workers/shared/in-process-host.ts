/**
 * The host of a shared data directory when it runs in this process. All cluster objects that open
 * the directory here are its users and share it by reference counting. It also serves the client
 * processes.
 */

import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { messageOf, quote } from '../../lib/core/errors.ts';
import type { HostCloseOptions } from '../../lib/core/runtime/host.ts';
import type { OwnItems } from '../../lib/maps/contract/store/item-access.ts';
import { cacheSettingsOf, openItems } from '../../lib/maps/sequencer/access/open-items.ts';
import { watchForIdleness } from '../host/forgotten-close.ts';
import { environmentOf, type StartedHost, shapeOptionsOf, startHost } from '../host/open-host.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { type DataDirectory, openDataDirectory } from '../storage/directory/data-directory.ts';
import { awaitOwnerExits } from '../storage/directory/hold-cluster.ts';
import {
  findVirtualDirectory,
  openVirtualDirectory,
} from '../storage/directory/virtual-directory.ts';
import { endWorkers, startWorkers } from '../system/thread-worker.ts';
import { perProcess } from '../system/virtual-host.ts';
import type { ClientEndpoint } from '../transport/client-endpoint.ts';
import { ProcessServer } from './process-server.ts';
import { SequencerTracers, traceScope } from './sequencer-tracers.ts';

/** A host that is open, or is being opened. */
interface Opening {
  readonly own: Promise<InProcessHost>;
  /**
   * The number of cluster objects in this process that have the directory open or are opening it.
   */
  readonly users: { count: number };
}

/** The hosts in this process, by the real path of their data directory. */
const ownOpenings = perProcess(() => new Map<string, Opening>());

/** A cluster object that releases the host when the process has no other work. */
interface IdleUser {
  isInUse(): boolean;
  onIdle(): void;
}

export class InProcessHost {
  /** True if this process became the host by failover. */
  isTakenOver = false;
  /**
   * The shutdown of the host, which starts when the last cluster object in this process stops using
   * it.
   */
  closing: Promise<void> | null = null;
  private readonly idleUsers = new Set<IdleUser>();
  private endIdleWatch: (() => void) | null = null;
  readonly host: ThreadHost;
  readonly started: StartedHost;
  /**
   * The map sequencer. It has its own client, so that it can outlive any one of the cluster objects
   * that share the host.
   */
  readonly items: OwnItems;
  /** The measurements of the sequencer's requests, which it makes for all threads and processes. */
  readonly latencies: ClientEndpoint['latencies'];
  private readonly tracers: SequencerTracers;
  /**
   * Resolves if another process has taken over the directory's lock. The nodes then stop
   * automatically.
   */
  readonly lost: Promise<void>;
  private readonly directory: string;
  /** The option as the application has given it. By default, a host that has a successor does not flush. */
  private flushOnClose: boolean | undefined;
  private readonly users: Opening['users'];
  /** The server for client processes, or `null` if its socket could not be created. */
  private readonly server: ProcessServer | null;

  /** True if this process is the host of the directory. */
  static isIn(directory: string): boolean {
    return ownOpenings().has(directory);
  }

  /**
   * Returns the number of connected client processes, or `null` if this process is not the host.
   */
  static async countClientProcesses(directory: string): Promise<number | null> {
    const own = await ownOpenings().get(directory)?.own;
    return own === undefined ? null : (own.server?.clientCount ?? 0);
  }

  /**
   * Starts the host of a directory in this process, or joins the existing one. Call {@link leave}
   * when done.
   *
   * @param clusterId The ID of the cluster that the directory must contain, or `null` for any or a
   * new cluster.
   * @throws {RingletError} as `Cluster.open`; RINGLET_DATADIR_LOCKED if another process is the host
   */
  static async open(
    directory: string,
    options: ClusterOptions,
    clusterId: string | null,
  ): Promise<InProcessHost> {
    const wanted = { ...shapeOptionsOf(options), clusterId };
    const openings = ownOpenings();
    const virtual = findVirtualDirectory(directory);
    const exitedOwners =
      openings.has(directory) || virtual !== null
        ? new Map()
        : await awaitOwnerExits(directory, wanted);
    let opening = openings.get(directory);
    if (opening === undefined) {
      const opened = virtual
        ? openVirtualDirectory(virtual, wanted)
        : openDataDirectory(directory, wanted, { exitedOwners, sharing: 'yes' });
      const users = { count: 0 };
      opening = { own: InProcessHost.start(directory, opened, options, users), users };
      openings.set(directory, opening);
    }
    // The caller is counted as a user before the host is ready. Otherwise an earlier user could
    // close and shut the host down before the caller has attached its client.
    opening.users.count++;
    return opening.own;
  }

  private static async start(
    directory: string,
    opened: DataDirectory,
    options: ClusterOptions,
    users: Opening['users'],
  ): Promise<InProcessHost> {
    // The workers start first, so that they load their code while the socket is set up.
    const workers = startWorkers(options);
    let server: ProcessServer | null = null;
    let host: ThreadHost | null = null;
    let isClosed = false;
    const shared: DataDirectory = {
      ...opened,
      close() {
        // A second close would remove the socket of the next host process.
        if (isClosed) return;
        isClosed = true;
        ownOpenings().delete(directory);
        server?.hide();
        opened.close();
        // Clients are disconnected after the lock is released, so that they find the directory
        // free.
        server?.close();
      },
    };
    try {
      server = await ProcessServer.listen(() => opened.directories.paths).catch(
        (error: unknown) => {
          // Some file systems do not support sockets. The cluster then works in this process only.
          opened.directories.stopSharing();
          const text = `Other processes cannot share the data directory ${quote(directory)} while this process has it open, because its socket could not be created: ${messageOf(error)}. To share it, move it to a local file system that supports Unix domain sockets.`;
          process.emitWarning(text, { code: 'RINGLET_NOT_SHARED' });
          return null;
        },
      );
      const started = await startHost(options, shared, {}, workers);
      ({ host } = started);
      const endpoint = await started.host.openClient();
      endpoint.isInBackground = true;
      const own = new InProcessHost(directory, opened, users, started, server, endpoint);
      own.flushOnClose = options.flushOnClose;
      started.listeners.add((event) => server?.onEvent(event, started.host));
      server?.start(started.host, own.tracers);
      return own;
    } catch (error) {
      // The host is closed first, because the directory must stay locked until no node writes to
      // it.
      await host?.close().catch(() => {});
      shared.close();
      throw error;
    } finally {
      await endWorkers(workers);
    }
  }

  private constructor(
    directory: string,
    opened: DataDirectory,
    users: Opening['users'],
    started: StartedHost,
    server: ProcessServer | null,
    endpoint: ClientEndpoint,
  ) {
    const { client, latencies } = endpoint;
    const { config, ring, host } = started;
    this.directory = directory;
    this.lost = opened.directories.lost;
    this.users = users;
    this.started = started;
    this.server = server;
    this.host = host;
    this.tracers = new SequencerTracers(client);
    this.latencies = latencies;
    this.items = openItems({
      ...environmentOf(config, ring, endpoint),
      traceScope,
      restored: host.restored,
      saveVoided: host.saveVoided,
      ...cacheSettingsOf(config),
      openEvents: started.openEvents,
      ...findVirtualDirectory(directory)?.onSequencer(client, host),
    });
    host.clients.items = this.items;
  }

  /**
   * True if other threads of this process have ports to these nodes. Such clients cannot fail over.
   */
  private get hasThreadClients(): boolean {
    return this.host.clients.remoteCount > (this.server?.clientCount ?? 0);
  }

  /**
   * Opens a client for a cluster object that uses this host.
   *
   * @param former The object's existing client, if it is failing over from another host.
   */
  async enter(former: ClientEndpoint | null): Promise<ClientEndpoint> {
    const endpoint = await this.host.openClient(former);
    endpoint.client.helper = this.tracers.createSlot();
    return endpoint;
  }

  /**
   * Registers a cluster object to be notified when the process is idle. All of them are notified
   * together, because any one that kept using the host would keep the process alive.
   *
   * @returns a function that unregisters the object
   */
  whenIdle(user: IdleUser, intervalMs: number): () => void {
    const { idleUsers } = this;
    const countPorts = () => {
      const uses = [...idleUsers].map((one) => one.isInUse());
      return uses.includes(true) || this.hasThreadClients ? 0 : this.host.portCount;
    };
    idleUsers.add(user);
    this.endIdleWatch ??= watchForIdleness(countPorts, intervalMs, () => {
      for (const one of [...idleUsers]) one.onIdle();
    });
    return () => {
      if (!idleUsers.delete(user) || idleUsers.size > 0) return;
      this.endIdleWatch?.();
      this.endIdleWatch = null;
    };
  }

  /**
   * Detaches a cluster object from the host, and shuts down the host if it was the last one.
   *
   * @param endpoint The object's client to close, or `null` if it has none or is moving it to
   * another host.
   */
  async leave(endpoint: ClientEndpoint | null, options?: HostCloseOptions): Promise<void> {
    if (endpoint !== null) this.host.clients.end(endpoint);
    if (--this.users.count > 0) return;
    // From now on, a cluster object that opens the directory must wait for its lock instead of
    // joining this host, which is shutting down.
    const openings = ownOpenings();
    if (openings.get(this.directory)?.users === this.users) openings.delete(this.directory);
    this.closing = this.close(options);
    await this.closing;
  }

  private async close(options?: HostCloseOptions): Promise<void> {
    const hasSuccessor = (await this.server?.prepareSuccessor()) === true;
    this.items.keepEphemeral();
    await this.server?.drain();
    await this.items.close();
    const flush = options?.flush ?? (hasSuccessor ? (this.flushOnClose ?? false) : undefined);
    await this.host.close({ ...options, flush });
  }
}
