/**
 * The `ringlet/serve` entry point: serves a cluster through the DynamoDB API and the Redis
 * protocol. The `ringlet serve` command does the same from the command line.
 */
import type { Cluster } from '../index.ts';
import { openServed, type ServedCluster, type ServeOptions } from './served-cluster.ts';

export type { FaultName, FaultOptions, FaultsMet, MetFault } from './fault-options.ts';
export { ServedCluster, type ServeOptions } from './served-cluster.ts';

/**
 * Starts DynamoDB-compatible and Redis-compatible servers for a cluster. By default they listen on
 * the loopback interface, and on Linux accept only the user of this process and root. They accept
 * any credentials and any region.
 *
 * Open the cluster with `limits: { keyBytesMax: 8192 }`, because DynamoDB keys can be up to 3 KB.
 *
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID
 * @throws a Node.js error such as EADDRINUSE if a server cannot listen
 * @example
 * const server = await serve(cluster, { port: 0 });
 * const client = new DynamoDBClient({ endpoint: server.url, region: 'local', credentials });
 */
export function serve(cluster: Cluster, options: ServeOptions = {}): Promise<ServedCluster> {
  return openServed(cluster, options, null);
}
