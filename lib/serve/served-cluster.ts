/** The servers of a cluster, one for each protocol, and the faults that both have. */
import { checkOneOf, invalidOption, readOptions } from '../base/check.ts';
import type { Cluster } from '../index.ts';
import { createControl } from './control.ts';
import { refuseAsAlternator } from './dynamo/alternator.ts';
import { DynamoServer } from './dynamo/server.ts';
import type { FaultOptions, FaultsMet } from './fault-options.ts';
import { Faults } from './faults.ts';
import { DYNAMO_PORT, REDIS_PORT } from './ports.ts';
import { RedisServer } from './redis/server.ts';
import type { Trial } from './tried/trial.ts';

/** How a cluster is served. */
export interface ServeOptions {
  /** For DynamoDB's API. 0 takes a free one. @default 8000 */
  readonly port?: number | undefined;
  /** For Redis's protocol. 0 takes a free one. @default 6379, or a free one if that is in use or `port` is 0 */
  readonly redisPort?: number | undefined;
  /**
   * The address to listen on. Anybody who can reach it can read and change everything: no credentials
   * are checked.
   *
   * @default the loopback interface, which only programs on the same machine reach
   */
  readonly host?: string | undefined;
  /**
   * The values that Redis's clients find when they only read: the `last` value, or what `any` copy has, as from a
   * replica of Redis. Only then do they meet `staleReads`.
   *
   * @default 'last'
   */
  readonly redisReads?: 'last' | 'any' | undefined;
  /** The faults from the start on: see {@link ServedCluster.setFaults}. */
  readonly faults?: FaultOptions | undefined;
  /** Decides which requests meet faults. @default 1 */
  readonly seed?: number | undefined;
  /**
   * Refuses what another server of DynamoDB's API lacks: `alternator` is that of ScyllaDB.
   *
   * @default `dynamodb`, the service itself
   */
  readonly like?: 'dynamodb' | 'alternator' | undefined;
}

const serveOptionNames = {
  port: true,
  redisPort: true,
  host: true,
  redisReads: true,
  faults: true,
  seed: true,
  like: true,
} as const;

/**
 * @param trial Decides which requests meet faults, if a program is being tried.
 * @throws as `serve`
 */
export async function openServed(
  cluster: Cluster,
  options: ServeOptions,
  trial: Trial | null,
): Promise<ServedCluster> {
  const given = readOptions('serve option', options, serveOptionNames);
  const { port = DYNAMO_PORT, host, seed = 1 } = given;
  const { redisPort = port === 0 ? 0 : REDIS_PORT } = given;
  // Node.js takes an empty address for all that the machine has.
  if (host === '') throw invalidOption('host', host, 'an address');
  const like = checkOneOf('like', given.like ?? 'dynamodb', ['dynamodb', 'alternator']);
  const reads = checkOneOf('redisReads', given.redisReads ?? 'last', ['last', 'any']);
  const check = like === 'alternator' ? refuseAsAlternator : undefined;
  const faults = new Faults(cluster, seed, trial);
  // Without the option the cluster keeps what its program has done to links and nodes.
  if (given.faults !== undefined) await faults.set(given.faults);
  const served = Promise.withResolvers<ServedCluster>();
  const control = createControl(served.promise);
  const dynamo = await DynamoServer.open(cluster, {
    ...{ port, host, faults, check, control },
    spaceOf: trial?.spaceOf,
  });
  try {
    const listen = (at: number) => RedisServer.listen(cluster, { port: at, host, reads, faults });
    const redis = await listen(redisPort).catch((error: NodeJS.ErrnoException) => {
      // A Redis may run there, and the program may want DynamoDB alone.
      if (given.redisPort !== undefined || error.code !== 'EADDRINUSE') throw error;
      return listen(0);
    });
    served.resolve(new ServedCluster(dynamo, redis, faults));
    return served.promise;
  } catch (error) {
    await dynamo.close();
    throw error;
  }
}

/** A cluster that is being served. {@link serve} returns one. */
export class ServedCluster {
  /** The address of DynamoDB's API, such as `http://127.0.0.1:8000`. */
  readonly url: string;
  /** Such as `redis://127.0.0.1:6379`. */
  readonly redisUrl: string;
  private readonly dynamo: DynamoServer;
  private readonly redis: RedisServer;
  private readonly present: Faults;

  /** Use {@link serve}. */
  constructor(dynamo: DynamoServer, redis: RedisServer, faults: Faults) {
    this.dynamo = dynamo;
    this.redis = redis;
    this.present = faults;
    this.url = dynamo.url;
    this.redisUrl = redis.url;
  }

  /**
   * Lets requests, nodes and links fail. Replaces all earlier faults; without any everything heals.
   *
   * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_FAULT_SPEC
   * @example await server.setFaults({ lostAnswers: 0.1, killed: ['c'] });
   */
  async setFaults(faults: FaultOptions = {}): Promise<void> {
    await this.present.set(faults);
  }

  /** The present faults. */
  get faults(): FaultOptions {
    return this.present.options;
  }

  /**
   * What requests have met since faults were last set. Healing them changes nothing of it.
   *
   * @example console.log(server.faultsMet().counts.staleReads);
   */
  faultsMet(): FaultsMet {
    return this.present.met;
  }

  /**
   * Empties all tables, and deletes all keys of Redis. The tables stay. What is written meanwhile may
   * stay too.
   *
   * @throws {RingletError} as `transaction`, if nodes are down
   * @example afterEach(() => server.clear());
   */
  async clear(): Promise<void> {
    await Promise.all([this.dynamo.clear(), this.redis.clear()]);
  }

  /** Ends all connections at once, idle or not. The cluster stays open. */
  async close(): Promise<void> {
    await Promise.all([this.dynamo.close(), this.redis.close()]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
