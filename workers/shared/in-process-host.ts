/** The nodes of a shared folder, if they run in this process. All that open the folder here use the same ones. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { TraceRecorder, TraceScope } from '../../lib/api/cluster/tracing.ts';
import type { OwnItems } from '../../lib/api/map/item-access.ts';
import { openItems } from '../../lib/api/map/open-items.ts';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { messageOf, quote } from '../../lib/core/errors.ts';
import { type DataDirectory, openDataDirectory } from '../directory/data-directory.ts';
import { awaitOwnerExits } from '../directory/hold-cluster.ts';
import { watchForIdleness } from '../host/forgotten-close.ts';
import { environmentOf, type StartedHost, shapeOptionsOf, startHost } from '../host/open-host.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { endWorkers, startWorkers } from '../host/thread-worker.ts';
import type { ClientEndpoint } from '../transport/client-endpoint.ts';
import { ProcessServer } from './process-server.ts';

/** A host that is open, or is being opened. */
interface Opening {
  readonly own: Promise<InProcessHost>;
  /** The parts of this process that have the folder open, or are about to. */
  readonly users: { count: number };
}

const scope = new AsyncLocalStorage<TraceRecorder>();

/** Tells the keeper of all items to which trace a request belongs. Those who close their cluster leave it to the others. */
export const traceScope: TraceScope = {
  run: (recorder, work) => scope.run(recorder, work),
  getStore: () => scope.getStore(),
  disable() {},
};

/** By the real paths of their folders. */
const openings = new Map<string, Opening>();

/** A cluster object that leaves the nodes when the process has nothing else to do. */
interface IdleUser {
  isInUse(): boolean;
  onIdle(): void;
}

export class InProcessHost {
  /** The process got the nodes because another one ended. */
  isTakenOver = false;
  /** Set when the last user leaves. */
  closing: Promise<void> | null = null;
  private readonly idleUsers = new Set<IdleUser>();
  private endIdleWatch: (() => void) | null = null;
  readonly host: ThreadHost;
  readonly started: StartedHost;
  /** The keeper of all items has a client of its own, so that it outlives those who use it. */
  readonly items: OwnItems;
  private readonly client: ClientEndpoint['client'];
  /** Resolves if another process has taken the folder. The nodes end by themselves then. */
  readonly lost: Promise<void>;
  private readonly directory: string;
  private readonly users: Opening['users'];
  /** `null` if other processes cannot reach this one. */
  private readonly server: ProcessServer | null;

  /** @returns whether this process runs the nodes of the folder */
  static isIn(directory: string): boolean {
    return openings.has(directory);
  }

  /** @returns the number of other processes that use the nodes of this one; `null` if it is not the host */
  static async countClientProcesses(directory: string): Promise<number | null> {
    const own = await openings.get(directory)?.own;
    return own === undefined ? null : (own.server?.clientCount ?? 0);
  }

  /**
   * Runs the nodes of a folder. Call {@link leave} in the end.
   *
   * @param clusterId The cluster that has to be there; `null` for any, or a new one.
   * @throws {RingletError} as `Cluster.open`; RINGLET_DATADIR_LOCKED if another process does
   */
  static async open(
    directory: string,
    options: ClusterOptions,
    clusterId: string | null,
  ): Promise<InProcessHost> {
    const wanted = { ...shapeOptionsOf(options), clusterId };
    const exitedOwners = openings.has(directory)
      ? new Map()
      : await awaitOwnerExits(directory, wanted);
    let opening = openings.get(directory);
    if (opening === undefined) {
      const folder = openDataDirectory(directory, wanted, { exitedOwners, sharing: 'yes' });
      const users = { count: 0 };
      opening = { own: InProcessHost.start(directory, folder, options, users), users };
      openings.set(directory, opening);
    }
    // Counted at once: the first user may leave before this one has entered.
    opening.users.count++;
    return opening.own;
  }

  private static async start(
    directory: string,
    folder: DataDirectory,
    options: ClusterOptions,
    users: Opening['users'],
  ): Promise<InProcessHost> {
    // The threads load their code meanwhile.
    const workers = startWorkers(options);
    let server: ProcessServer | null = null;
    let host: ThreadHost | null = null;
    let isClosed = false;
    const shared: DataDirectory = {
      ...folder,
      close() {
        // A second time it would remove the socket of the next process.
        if (isClosed) return;
        isClosed = true;
        openings.delete(directory);
        server?.hide();
        folder.close();
        // Those that have waited for an answer find the folder free.
        server?.close();
      },
    };
    try {
      server = await ProcessServer.listen(() => folder.directories.paths).catch(
        (error: unknown) => {
          // Some disks have no sockets. What one process can do there goes on.
          folder.directories.stopSharing();
          const text = `Other processes cannot share the data directory ${quote(directory)} while this process has it open, because its socket could not be created: ${messageOf(error)}. To share it, move it to a local file system that supports Unix domain sockets.`;
          process.emitWarning(text, { code: 'RINGLET_NOT_SHARED' });
          return null;
        },
      );
      const started = await startHost(options, shared, {}, workers);
      ({ host } = started);
      const endpoint = await started.host.openClient();
      endpoint.isInBackground = true;
      const own = new InProcessHost(directory, folder, users, started, server, endpoint.client);
      started.listeners.add((event) => server?.onEvent(event, started.host));
      server?.start(started.host);
      return own;
    } catch (error) {
      // The folder stays locked until no node writes to it.
      await host?.close().catch(() => {});
      shared.close();
      throw error;
    } finally {
      await endWorkers(workers);
    }
  }

  private constructor(
    directory: string,
    folder: DataDirectory,
    users: Opening['users'],
    started: StartedHost,
    server: ProcessServer | null,
    client: ClientEndpoint['client'],
  ) {
    const { config, ring, host } = started;
    this.directory = directory;
    this.lost = folder.directories.lost;
    this.users = users;
    this.started = started;
    this.server = server;
    this.host = host;
    this.client = client;
    this.items = openItems({ ...environmentOf(config, ring, client), traceScope });
    host.clients.items = this.items;
  }

  /** True if other threads of this process have ports to these nodes, which cannot follow them elsewhere. */
  private get hasThreadClients(): boolean {
    return this.host.clients.remoteCount > (this.server?.clientCount ?? 0);
  }

  /** @param former The client of this user, if it had another host before. */
  async enter(former: ClientEndpoint | null): Promise<ClientEndpoint> {
    const endpoint = await this.host.openClient(former);
    endpoint.client.helper = this.client;
    return endpoint;
  }

  /**
   * Tells all users together, since one that stays would keep the process running.
   *
   * @returns a function that ends the looks for this user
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

  /** The last one closes the nodes. @param endpoint `null` if the user could not enter, or takes its client elsewhere. */
  async leave(endpoint: ClientEndpoint | null): Promise<void> {
    if (endpoint !== null) this.host.clients.end(endpoint);
    if (--this.users.count > 0) return;
    // Whoever opens the folder from now on waits until it is free.
    if (openings.get(this.directory)?.users === this.users) openings.delete(this.directory);
    this.closing = this.close();
    await this.closing;
  }

  private async close(): Promise<void> {
    this.items.keepEphemeral();
    await this.server?.drain(this.started.config.requestTimeoutMs);
    await this.items.close();
    await this.host.close();
  }
}
