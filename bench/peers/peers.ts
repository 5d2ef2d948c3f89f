/**
 * The catalog of stores that are compared with Ringlet. It lists each store's replication,
 * durability and prerequisites, the Ringlet configuration to compare it with, and the performance
 * goals. SQLite, Redis and etcd are compared in `bench/ycsb/`.
 */

/** A store in one configuration. */
export interface Store {
  readonly name: string;
  /** The URL of the trial's script. */
  readonly file: string;
  /** Store-specific trial options, in addition to the key count and duration. */
  readonly options?: object;
  readonly copies: number;
  /** A description of how durable a write is when the store acknowledges it. */
  readonly durability: string;
}

/** Ringlet in one configuration. */
interface RingletStore extends Store {
  readonly options: { readonly durability: string; readonly server?: 'ringlet' };
}

const ringletNormal: RingletStore = {
  name: 'Ringlet, durability normal',
  file: import.meta.resolve('../macro/cluster.ts'),
  options: { durability: 'normal' },
  copies: 3,
  durability: 'written to 2 of 3 replicas, before fsync',
};

const ringletFull: RingletStore = {
  name: 'Ringlet, durability full',
  file: import.meta.resolve('../macro/cluster.ts'),
  options: { durability: 'full' },
  copies: 3,
  durability: 'fsynced on 2 of 3 replicas',
};

const nats: Store = {
  name: 'NATS JetStream KV, 3 servers',
  file: import.meta.resolve('./nats.ts'),
  copies: 3,
  durability: 'written to 2 of 3 replicas, before fsync',
};

const lmdb: Store = {
  name: 'lmdb',
  file: import.meta.resolve('./lmdb.ts'),
  copies: 1,
  durability: 'written, before fsync',
};

const classicLevel: Store = {
  name: 'classic-level',
  file: import.meta.resolve('./classic-level.ts'),
  copies: 1,
  durability: 'written, before fsync',
};

const dynamoHttp: RingletStore = {
  name: 'Ringlet, DynamoDB API',
  file: import.meta.resolve('./dynamo-http.ts'),
  options: { server: 'ringlet', durability: 'memory' },
  copies: 3,
  durability: 'in memory on 2 of 3 replicas',
};

const dynaliteHttp: Store = {
  name: 'dynalite over HTTP',
  file: import.meta.resolve('./dynamo-http.ts'),
  options: { server: 'dynalite' },
  copies: 1,
  durability: 'in memory',
};

const plainHttp: Store = {
  name: 'plain node:http server',
  file: import.meta.resolve('./dynamo-http.ts'),
  options: { server: 'plain' },
  copies: 1,
  durability: 'in memory',
};

const testingSuite: Store = {
  name: 'ringlet/testing',
  file: import.meta.resolve('./dynamo-suite.ts'),
  options: { server: 'testing' },
  copies: 3,
  durability: 'in memory on 2 of 3 replicas',
};

const dynaliteSuite: Store = {
  name: 'dynalite in a test suite',
  file: import.meta.resolve('./dynamo-suite.ts'),
  options: { server: 'dynalite' },
  copies: 1,
  durability: 'in memory',
};

const redisProtocol: RingletStore = {
  name: 'Ringlet, Redis protocol',
  file: import.meta.resolve('./redis-benchmark.ts'),
  options: { server: 'ringlet', durability: 'memory' },
  copies: 3,
  durability: 'in memory on 2 of 3 replicas',
};

const redisBenchmark: Store = {
  name: 'Redis, 2 replicas, redis-benchmark',
  file: import.meta.resolve('./redis-benchmark.ts'),
  options: { server: 'redis' },
  copies: 3,
  durability: 'in memory',
};

/** The Ringlet configurations that are measured regardless of `--peers`. */
export const ringlets: readonly Store[] = [ringletFull, ringletNormal];

/** The software that must be installed to benchmark a store. */
export interface Prerequisites {
  /** The server executable, and the Debian package that provides it. */
  readonly server?: { readonly program: string; readonly debianPackage: string };
  /** The npm packages, which are installed in `bench/peers`. */
  readonly packages: readonly string[];
}

/** An entry that `--peers` can select: one store in one or more configurations. */
export interface Peer extends Prerequisites {
  readonly stores: readonly Store[];
  /**
   * True if the comparison runs Ringlet from the built package, so the package must be built first.
   */
  readonly isCommand?: true;
}

export const peers: Readonly<Record<string, Peer>> = {
  nats: {
    stores: [nats],
    server: { program: 'nats-server', debianPackage: 'nats-server' },
    packages: ['@nats-io/transport-node', '@nats-io/jetstream', '@nats-io/kv'],
  },
  lmdb: { stores: [lmdb], packages: ['lmdb'] },
  'classic-level': { stores: [classicLevel], packages: ['classic-level'] },
  'dynamodb-api': {
    stores: [dynamoHttp, dynaliteHttp, plainHttp, testingSuite, dynaliteSuite],
    isCommand: true,
    packages: ['dynalite'],
  },
  'redis-protocol': {
    stores: [redisProtocol, redisBenchmark],
    isCommand: true,
    server: { program: 'redis-benchmark', debianPackage: 'redis-tools redis-server' },
    packages: [],
  },
};

/** A comparison of Ringlet's throughput with another store's throughput for one workload. */
export interface Comparison {
  readonly workload: 'put' | 'get';
  readonly ringlet: RingletStore;
  readonly store: Store;
  /**
   * The minimum ratio of Ringlet's throughput to the other store's, or `null` if there is no goal.
   */
  readonly goal: number | null;
}

function compareBoth(
  store: Store,
  put: number | null,
  get: number | null,
  ringlet = ringletFull,
): Readonly<Record<string, Comparison>> {
  return {
    put: { workload: 'put', ringlet, store, goal: put },
    get: { workload: 'get', ringlet, store, goal: get },
  };
}

/**
 * The goals for `ringlet serve`, as upper limits on its overhead compared with a plain HTTP server.
 */
export const serveLimits = {
  store: dynamoHttp,
  /** The baseline server, which handles the same HTTP requests without a database. */
  plain: plainHttp,
  /** The maximum CPU time per GetItem in excess of the plain server's. */
  getMicros: 40,
  /**
   * The maximum time from process start until the first table exists, in excess of the plain
   * server's.
   */
  openMs: 200,
} as const;

/** The goals for `ringlet/testing`, as upper limits on its CPU time and startup time. */
export const testingLimits = {
  store: testingSuite,
  other: dynaliteSuite,
  /** The maximum CPU time of each workload relative to the other store. */
  cpuRatios: {
    table: { what: 'create, fill and delete a table of 20 items', atMost: 1.5 },
    'indexed-put': { what: 'put an item with two global indexes', atMost: 1.5 },
  },
  /** The maximum time from importing the module until the first table exists. */
  openMs: 200,
} as const;

/** All throughput comparisons, keyed by the names of their ratios in the JSON output. */
export const comparisons: Readonly<Record<string, Readonly<Record<string, Comparison>>>> = {
  nats: compareBoth(nats, 5, 5),
  lmdb: compareBoth(lmdb, 1.5, null),
  classicLevel: compareBoth(classicLevel, 0.6, null),
  dynamoHttp: compareBoth(dynaliteHttp, 1.5, 2, dynamoHttp),
  redisProtocol: compareBoth(redisBenchmark, 0.3, 0.3, redisProtocol),
};
