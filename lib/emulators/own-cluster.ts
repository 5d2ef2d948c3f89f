/**
 * Opens the dedicated cluster of `ringlet serve`, `ringlet try` and `ringlet/testing`, with
 * settings that suit a local test server. The package bundles this module and its dependencies into
 * few files for a fast startup.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster, type ClusterOptions } from '../index.ts';

export { type FaultOptions, type ServedCluster, type ServeOptions, serve } from './serve.ts';
export { openServed } from './served-cluster.ts';

/**
 * The default request timeout. It is long because applications and tests that start with the server
 * may leave it little CPU time. A longer one would delay errors while a majority of nodes is
 * partitioned by an injected fault.
 */
const REQUEST_TIMEOUT_MS = 20_000;

/**
 * The key size limit that the servers need. DynamoDB keys can be up to 3 KB, and the key encoding
 * escapes some bytes as two.
 */
export const KEY_BYTES_MAX = 8192;

interface OwnClusterOptions {
  /** The options that the user has chosen, such as `nodes`. They override the defaults. */
  readonly overrides?: ClusterOptions;
  /**
   * The data directory in which tables persist. Without it, they are lost when the cluster closes.
   */
  readonly dataDir?: string | undefined;
  /**
   * True to keep all tables in memory instead of in files. They must then fit in memory. @default
   * false
   */
  readonly isInMemory?: boolean | undefined;
  /**
   * The seed that determines which nodes store a key. It is ignored with `dataDir`, which stores
   * its own seed.
   */
  readonly seed: number;
  /**
   * The size of the read cache. See `limits.sharedBytesMax`. @default the same as for any cluster
   */
  readonly sharedBytesMax?: number;
  /** The memory budget. See `limits.memoryBytesMax`. @default the same as for any cluster */
  readonly memoryBytesMax?: number | undefined;
  /** The timeouts of `Cluster.open`, which can be raised for very busy machines. */
  readonly requestTimeoutMs?: number | undefined;
  readonly controlTimeoutMs?: number | undefined;
}

/**
 * The cluster options for tests. Without worker threads and files, the cluster opens in half the
 * CPU time, and each request costs less. A node that is killed by fault injection still has its
 * items when it restarts.
 */
const inMemory = { threads: 0, durability: 'memory' } as const;

/**
 * An in-memory cluster has the minimum number of partitions, because a table scan has to query each
 * of them. A cluster with more nodes or replicas than that gets the usual default.
 */
const PARTITION_COUNT_MIN = 8;

/**
 * Opens a cluster for the servers. By default, a new cluster has three nodes.
 * @throws {RingletError} the same errors as `Cluster.open`
 */
export function openOwnCluster(given: OwnClusterOptions): Promise<Cluster> {
  const { dataDir, seed, requestTimeoutMs = REQUEST_TIMEOUT_MS } = given;
  const { controlTimeoutMs, sharedBytesMax, memoryBytesMax, overrides = {} } = given;
  const options = {
    requestTimeoutMs,
    ...(controlTimeoutMs !== undefined && { controlTimeoutMs }),
    // An existing data directory keeps the nodes that it already has.
    ...(dataDir !== undefined && hasCluster(dataDir) ? {} : { nodes: 3 }),
    limits: { keyBytesMax: KEY_BYTES_MAX, sharedBytesMax, memoryBytesMax },
  };
  if (given.isInMemory) {
    const { nodes = 3, replication } = overrides;
    const size = Math.max(typeof nodes === 'number' ? nodes : nodes.length, replication?.n ?? 0);
    const partitions = size <= PARTITION_COUNT_MIN ? PARTITION_COUNT_MIN : undefined;
    return Cluster.open({ ...options, ...inMemory, partitions, seed, ...overrides });
  }
  // One worker thread lets the nodes and the servers use different cores. More threads would slow
  // down the startup.
  const inFiles = { ...options, threads: 1, ...overrides };
  // A temporary directory does not outlive a power loss, so it needs no fsyncs.
  if (dataDir === undefined) return Cluster.open({ durability: 'normal', ...inFiles, seed });
  return Cluster.open({ ...inFiles, dataDir, shared: true });
}

function hasCluster(dataDir: string): boolean {
  return fs.existsSync(path.join(dataDir, 'cluster.json'));
}
