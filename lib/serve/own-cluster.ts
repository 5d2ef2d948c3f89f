/**
 * Opens the dedicated cluster of `ringlet serve`, `ringlet try` and `ringlet/testing`, with
 * settings that suit a local test server. The package bundles this module and its dependencies into
 * few files for a fast startup.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster } from '../index.ts';

export { type FaultOptions, type ServedCluster, type ServeOptions, serve } from './serve.ts';
export { openServed } from './served-cluster.ts';

/**
 * The default request timeout. It is long because applications and tests that start with the server
 * may leave it little CPU time. A longer one would delay errors while a majority of nodes is
 * partitioned by an injected fault.
 */
const REQUEST_TIMEOUT_MS = 20_000;

interface OwnClusterOptions {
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
  /** The timeouts of `Cluster.open`, which can be raised for very busy machines. */
  readonly requestTimeoutMs?: number | undefined;
  readonly controlTimeoutMs?: number | undefined;
}

/**
 * The cluster options for tests. Without worker threads and files, the cluster opens in half the
 * CPU time, and each request costs less. A node that is killed by fault injection still has its
 * items when it restarts.
 */
const inMemory = {
  threads: 0,
  durability: 'memory',
  // The cluster uses the minimum number of partitions, because a table scan has to query each of
  // them.
  partitions: 8,
} as const;

/**
 * Opens a cluster for the servers. A new cluster has three nodes.
 * @throws {RingletError} the same errors as `Cluster.open`
 */
export function openOwnCluster(given: OwnClusterOptions): Promise<Cluster> {
  const { dataDir, seed, requestTimeoutMs = REQUEST_TIMEOUT_MS } = given;
  const { controlTimeoutMs, sharedBytesMax } = given;
  const options = {
    requestTimeoutMs,
    ...(controlTimeoutMs !== undefined && { controlTimeoutMs }),
    // An existing data directory keeps the nodes that it already has.
    ...(dataDir !== undefined && hasCluster(dataDir) ? {} : { nodes: 3 }),
    // DynamoDB keys can be up to 3 KB, and the key encoding escapes some bytes as two.
    limits: { keyBytesMax: 8192, ...(sharedBytesMax !== undefined && { sharedBytesMax }) },
  };
  if (given.isInMemory) return Cluster.open({ ...options, ...inMemory, seed });
  // One worker thread lets the nodes and the servers use different cores. More threads would slow
  // down the startup.
  const inFiles = { ...options, threads: 1, durability: 'normal' } as const;
  if (dataDir === undefined) return Cluster.open({ ...inFiles, seed });
  return Cluster.open({ ...inFiles, dataDir, shared: true });
}

function hasCluster(dataDir: string): boolean {
  return fs.existsSync(path.join(dataDir, 'cluster.json'));
}
