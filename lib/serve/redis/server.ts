/**
 * A server that speaks Redis's protocol over a map of a cluster. By default only programs on the same
 * machine can connect.
 */

import { createServer, type Server, type Socket } from 'node:net';
import { type FaultDraws, noFaults, undisturbed } from '../faults.ts';
import { authorityOf, closeServer, listenLocally } from '../loopback.ts';
import { MemoryBudget } from '../memory-budget.ts';
import { REDIS_PORT } from '../ports.ts';
import type { ClientState } from './commands/command.ts';
import { Connection, type ServerState } from './connection.ts';
import { keyIn } from './key-names.ts';
import { Keyspace, linearizableRead, type MapSource, type ReplicaChoice } from './keyspace.ts';
import { PubSub } from './pub-sub.ts';
import { Cursors } from './scan-cursors.ts';

export interface RedisServerOptions {
  /** 0 takes a free one. @default 6379 */
  readonly port?: number;
  /** The address to listen on. @default the loopback interface */
  readonly host?: string | undefined;
  /** The map that has the keys of database 0. Those of others are in a second one beside it. @default 'redis' */
  readonly map?: string;
  /**
   * Bytes that all connections hold together, in requests and in replies. A command whose reply would
   * exceed it is refused with the error `OOM`, and changes nothing. A connection whose requests exceed it is
   * ended.
   *
   * @default 268435456
   */
  readonly memoryBytesMax?: number;
  /**
   * The values that commands find that only read: the `last` value, or what `any` copy has, as from a replica of
   * Redis. That may lack the last writes, and does where `faults` draws `staleReads`.
   *
   * @default 'last'
   */
  readonly reads?: 'last' | 'any';
  /**
   * The faults that requests meet; none without it. With `lostAnswers` a write takes place, and the connection
   * ends without an answer: ioredis then sends the write again, node-redis rejects it. `throttled` and
   * `partialBatches` do nothing, because no client of Redis expects them.
   */
  readonly faults?: FaultDraws;
}

/** For each address. */
const CONNECTION_COUNT_MAX = 10_000;

export class RedisServer {
  /** Such as `redis://127.0.0.1:6379`. */
  readonly url: string;
  private readonly state: ServerState;
  private readonly closing = new AbortController();
  private readonly servers: readonly Server[];
  private readonly sockets: ReadonlySet<Socket>;

  /**
   * Begins to listen. The cluster stays the caller's: close it after the server.
   *
   * @throws what `listen` of Node.js reports, such as EADDRINUSE
   */
  static async listen(cluster: MapSource, options: RedisServerOptions = {}): Promise<RedisServer> {
    const {
      port = REDIS_PORT,
      host,
      map = 'redis',
      memoryBytesMax,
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
    return new RedisServer(state, await listenLocally(create, { port, host }), sockets);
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
    // Errors of a server that listens are about a connection that could not be accepted.
    for (const server of servers) server.on('error', () => {});
  }

  /** Deletes all keys. */
  async clear(): Promise<void> {
    await this.state.keyspace.clear();
    this.state.cursors.dropPages();
  }

  /** Ends all connections, idle or not, and frees the port. */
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
  const { draw, meet } = faults.isOn ? faults.begin('read', keys()) : undisturbed;
  if (draw('staleReads')) return { copy: 'oldest', onStale: () => meet('staleReads') };
  // Copies are late on command, and only the reads that were drawn may notice.
  return faults.options.staleReads ? linearizableRead : { ...linearizableRead, copy: 'any' };
}
