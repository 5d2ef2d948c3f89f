/** Starts and stops the DynamoDB and Redis servers of a cluster, which share one fault injector. */

import { checkInteger, checkOneOf, invalidOption, readOptions } from '../core/base/check.ts';
import { rejectRestriction } from '../core/base/ignored-arguments.ts';
import type { Cluster } from '../index.ts';
import { createControl } from './control.ts';
import { checkAlternatorSupport } from './dynamo/alternator.ts';
import { DynamoServer } from './dynamo/server.ts';
import type { FaultOptions, FaultsMet } from './fault-options.ts';
import type { FaultSelector } from './fault-selector.ts';
import { Faults } from './faults.ts';
import type { HealScope } from './link-faults.ts';
import { locatedAt } from './located-cluster.ts';
import { DYNAMO_PORT, REDIS_PORT } from './ports.ts';
import { RedisServer } from './redis/server.ts';

/** Options for {@link serve}. */
export interface ServeOptions {
  /** The port of the DynamoDB API. Pass 0 to use a free port. @default 8000 */
  readonly port?: number | undefined;
  /**
   * The port of the Redis protocol. Pass 0 to use a free port.
   *
   * @default 6379, or a free port if 6379 is in use or `port` is 0
   */
  readonly redisPort?: number | undefined;
  /**
   * The address to listen on. There is no authentication, so anyone who can reach this address can
   * read and modify all data. With `'127.0.0.1'`, that is every user of the machine.
   *
   * @default the loopback interface, where on Linux only the user of this process and root can connect
   */
  readonly host?: string | undefined;
  /**
   * The consistency of read-only Redis commands. `'last'` always returns the latest value. `'any'`
   * reads from any one replica, as when reading from a Redis replica, so values can be stale. The
   * `staleReads` fault affects Redis only with `'any'`.
   *
   * @default 'last'
   */
  readonly redisReads?: 'last' | 'any' | undefined;
  /**
   * The zone or node at which both servers are located, or `null` for no location. Their data
   * commands fail while that location is cut off from a majority of the replicas.
   *
   * @default the cluster's `location`
   */
  readonly location?: string | null | undefined;
  /** The faults to inject from the start. See {@link ServedCluster.setFaults}. */
  readonly faults?: FaultOptions | undefined;
  /** The random seed that determines which requests get a fault. @default 1 */
  readonly seed?: number | undefined;
  /**
   * The DynamoDB implementation to imitate. With `'alternator'`, the server rejects requests that
   * ScyllaDB Alternator does not support.
   *
   * @default 'dynamodb'
   */
  readonly like?: 'dynamodb' | 'alternator' | undefined;
}

const serveOptionNames = {
  port: true,
  redisPort: true,
  host: true,
  redisReads: true,
  location: true,
  faults: true,
  seed: true,
  like: true,
} as const;

/**
 * Starts both servers.
 * @param selector Under `ringlet try`, decides which requests get faults.
 * @throws the same errors as `serve`
 */
export async function openServed(
  cluster: Cluster,
  options: ServeOptions,
  selector: FaultSelector | null,
  healScope: HealScope = 'all',
): Promise<ServedCluster> {
  const given = readOptions('serve option', options, serveOptionNames);
  const { seed = 1 } = given;
  const host = given.host ?? undefined;
  const port = checkPort('port', given.port ?? DYNAMO_PORT);
  const redisPort = checkPort('redisPort', given.redisPort ?? (port === 0 ? 0 : REDIS_PORT));
  if (!Number.isFinite(seed)) throw invalidOption('seed', seed, 'a number');
  // Node.js would treat an empty host as all network interfaces.
  if (host !== undefined && (typeof host !== 'string' || host === ''))
    throw invalidOption('host', host, 'a host name or an IP address');
  const like = checkOneOf('like', given.like ?? 'dynamodb', ['dynamodb', 'alternator']);
  const reads = checkOneOf('redisReads', given.redisReads ?? 'last', ['last', 'any']);
  const check = like === 'alternator' ? checkAlternatorSupport : undefined;
  const maps = locatedAt(cluster, given.location);
  const faults = new Faults(cluster, seed, selector, healScope);
  if (healScope !== 'none')
    faults.onRequestFaults = (description) => cluster.reportRequestFaults(description);
  // Faults are set only if the option is given, because setting them heals the network first. That
  // would remove link faults that the application has set itself.
  if (given.faults !== undefined) await faults.set(given.faults);
  const served = Promise.withResolvers<ServedCluster>();
  const control = createControl(served.promise);
  let dynamo: DynamoServer | undefined;
  try {
    dynamo = await DynamoServer.open(maps, {
      ...{ port, host, faults, check, control },
      spaceOf: selector?.spaceOf,
    });
    const listen = (at: number) => RedisServer.listen(maps, { port: at, host, reads, faults });
    const redis = await listen(redisPort).catch((error: NodeJS.ErrnoException) => {
      // A real Redis may be using the default port while the application needs only DynamoDB, so a
      // free port is used instead.
      if (given.redisPort !== undefined || error.code !== 'EADDRINUSE') throw error;
      return listen(0);
    });
    served.resolve(new ServedCluster(dynamo, redis, faults));
    return served.promise;
  } catch (error) {
    await dynamo?.close();
    // The server failed to start, so its faults are turned off here. The caller gets no server with
    // which to restart the killed nodes and heal the links.
    if (given.faults !== undefined) await faults.set().catch(() => {});
    throw error;
  }
}

/** The running DynamoDB and Redis servers of a cluster. {@link serve} returns one. */
export class ServedCluster {
  /** The endpoint of the DynamoDB API, such as `http://127.0.0.1:8000`. */
  readonly url: string;
  /** The URL for Redis clients, such as `redis://127.0.0.1:6379`. */
  readonly redisUrl: string;
  private readonly dynamo: DynamoServer;
  private readonly redis: RedisServer;
  private readonly injector: Faults;

  /** For internal use. Use {@link serve} instead. */
  constructor(dynamo: DynamoServer, redis: RedisServer, faults: Faults) {
    this.dynamo = dynamo;
    this.redis = redis;
    this.injector = faults;
    this.url = dynamo.url;
    this.redisUrl = redis.url;
  }

  /**
   * Sets the faults to inject into requests, nodes and network links, replacing all earlier faults.
   * Call it without arguments to turn fault injection off.
   *
   * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_FAULT_SPEC
   * @example await server.setFaults({ lostAnswers: 0.1, killed: ['c'] });
   */
  async setFaults(faults: FaultOptions = {}): Promise<void> {
    await this.injector.set(faults);
  }

  /** The faults that are currently set. */
  get faults(): FaultOptions {
    return this.injector.options;
  }

  /**
   * Returns a report of the faults that were injected since faults were last set. Turning faults
   * off does not reset the report.
   *
   * @example console.log(server.faultsMet().counts.staleReads);
   */
  faultsMet(): FaultsMet {
    return this.injector.met;
  }

  /**
   * Deletes all items from all DynamoDB tables, and all Redis keys. The tables themselves remain.
   * Data that is written concurrently may remain too.
   *
   * @throws {RingletError} the same errors as `cluster.transaction` if nodes are down
   * @example afterEach(() => server.clear());
   */
  clear(): Promise<void>;
  async clear(...args: unknown[]): Promise<void> {
    rejectRestriction('clear', 'deletes all data', args);
    await Promise.all([this.dynamo.clear(), this.redis.clear()]);
  }

  /**
   * Stops both servers and closes all connections immediately, even active ones. The cluster stays
   * open.
   */
  async close(): Promise<void> {
    await Promise.all([this.dynamo.close(), this.redis.close()]);
  }

  /** Calls {@link close}, so that the server can be declared with `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Accepts the digits of an environment variable too. Node.js would read another string as a path. */
function checkPort(name: string, port: unknown): number {
  const isDigits = typeof port === 'string' && /^\s*\d+\s*$/.test(port);
  return checkInteger(name, isDigits ? Number(port) : port, 0, 65_535);
}
