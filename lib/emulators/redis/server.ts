/**
 * The TCP server that implements the Redis protocol (RESP) on a cluster's maps. By default, it
 * accepts only local connections.
 */

import { createServer, type Server, type Socket } from 'node:net';
import { type FaultDraws, noFaults, undisturbed } from '../faults.ts';
import { authorityOf, closeServer, listenLocally } from '../loopback.ts';
import { MemoryBudget, serverBudgetOf } from '../memory-budget.ts';
import { REDIS_PORT } from '../ports.ts';
import { redisRejection } from '../rejections.ts';
import type { ClientState } from './commands/command.ts';
import { Connection, type ServerState } from './connection.ts';
import { keyIn } from './key-names.ts';
import { Keyspace, linearizableRead, type MapSource, type ReplicaChoice } from './keyspace.ts';
import { PubSub } from './pub-sub.ts';
import { Cursors } from './scan-cursors.ts';

export interface RedisServerOptions {
  /** The port to listen on, or 0 for any free port. @default 6379 */
  readonly port?: number;
  /** The address to listen on. @default the loopback interface */
  readonly host?: string | undefined;
  /**
   * The name of the map that holds database 0. The other databases share a second map. @default
   * 'redis'
   */
  readonly map?: string;
  /**
   * The memory limit for the requests and replies of all connections, in bytes. A command whose
   * reply would exceed it fails with `OOM` and changes nothing. A connection whose requests exceed
   * it is closed.
   * @default the cluster's `limits.clientHeldBytesMax`, but from 64 to 256 MiB
   */
  readonly memoryBytesMax?: number;
  /**
   * The consistency of read-only commands. `last` returns the latest value. `any` reads one
   * replica, like a read from a Redis replica, so it can be stale and is subject to the
   * `staleReads` fault.
   * @default 'last'
   */
  readonly reads?: 'last' | 'any';
  /**
   * The faults to inject into requests. By default there are none. With `lostAnswers`, a write is
   * applied and the connection closes without a reply, after which ioredis retries the write and
   * node-redis rejects it. `throttled` and `partialBatches` have no effect, because Redis clients
   * do not expect them.
   */
  readonly faults?: FaultDraws;
}

/** The maximum number of connections for each listening address. */
const CONNECTION_COUNT_MAX = 10_000;

export class RedisServer {
  /** The server's URL, such as `redis://127.0.0.1:6379`. */
  readonly url: string;
  private readonly state: ServerState;
  private readonly closing = new AbortController();
  private readonly servers: readonly Server[];
  private readonly sockets: ReadonlySet<Socket>;

  /**
   * Starts a server. The caller still owns the cluster, and must close it after the server.
   * @throws the errors of `listen` in Node.js, such as EADDRINUSE
   */
  static async listen(cluster: MapSource, options: RedisServerOptions = {}): Promise<RedisServer> {
    const {
      port = REDIS_PORT,
      host,
      map = 'redis',
      memoryBytesMax = serverBudgetOf(cluster.config.limits),
      reads = 'last',
      faults = noFaults,
    } = options;
    const sockets = new Set<Socket>();
    const memory = new MemoryBudget(memoryBytesMax, cluster.config.limits.valueBytesMax);
    const pubSub = new PubSub();
    const keyspace = new Keyspace(cluster, map, {
      ...(reads === 'any' && { chooseReplica: (names) => chooseReplica(faults, names) }),
      memory,
      pubSub,
    });
    const cursors = new Cursors();
    const clients = new Set<ClientState>();
    const totals = { total_connections_received: 0, total_commands_processed: 0 };
    const state: ServerState = { keyspace, cursors, memory, faults, clients, totals, pubSub };
    const create = () => {
      const server = createServer({ allowHalfOpen: true }, (socket) => {
        sockets.add(socket);
        socket.on('close', () => sockets.delete(socket));
        new Connection(socket, state);
      });
      server.maxConnections = CONNECTION_COUNT_MAX;
      return server;
    };
    const servers = await listenLocally(create, { port, host, rejection: redisRejection });
    return new RedisServer(state, servers, sockets);
  }

  private constructor(
    state: ServerState,
    servers: readonly [Server, ...Server[]],
    sockets: ReadonlySet<Socket>,
  ) {
    this.state = state;
    void state.keyspace.sweep.work(this.closing.signal);
    this.servers = servers;
    this.sockets = sockets;
    this.url = `redis://${authorityOf(servers[0])}`;
    // An error of a listening server only means that one connection could not be accepted.
    for (const server of servers) server.on('error', () => {});
  }

  /** Deletes all keys. */
  async clear(): Promise<void> {
    await this.state.keyspace.clear();
    this.state.cursors.dropPages();
  }

  /** Closes all connections, including busy ones, and releases the port. */
  async close(): Promise<void> {
    this.closing.abort();
    const closed = this.servers.map(closeServer);
    for (const socket of this.sockets) socket.destroy();
    await Promise.all(closed);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function chooseReplica(faults: FaultDraws, names: readonly string[]): ReplicaChoice {
  const keys = () => names.map((name) => keyIn(name).toString()).join(' ');
  const { draw, inject } = faults.isOn ? faults.begin('read', keys()) : undisturbed;
  if (draw('staleReads')) return { copy: 'oldest', onStale: () => inject('staleReads') };
  // With `staleReads`, replicas lag deliberately, so reads that were not selected for the fault
  // must be linearizable.
  return faults.options.staleReads ? linearizableRead : { ...linearizableRead, copy: 'any' };
}
