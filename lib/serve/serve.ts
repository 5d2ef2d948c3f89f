/**
 * The entry `ringlet/serve`: a cluster for programs that speak DynamoDB's API or Redis's protocol.
 * `ringlet serve` is the same on the command line.
 */
import type { Cluster } from '../index.ts';
import { openServed, type ServedCluster, type ServeOptions } from './served-cluster.ts';

export type { FaultName, FaultOptions, FaultsMet, MetFault } from './fault-options.ts';
export { ServedCluster, type ServeOptions } from './served-cluster.ts';

/**
 * Serves a cluster on the loopback interface, with any credentials and in any region.
 * Open the cluster with `limits: { keyBytesMax: 8192 }`, since DynamoDB's keys may have 3 KB.
 *
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID; what `listen` of Node.js
 * reports, such as EADDRINUSE
 * @example
 * const server = await serve(cluster, { port: 0 });
 * const client = new DynamoDBClient({ endpoint: server.url, region: 'local', credentials });
 */
export function serve(cluster: Cluster, options: ServeOptions = {}): Promise<ServedCluster> {
  return openServed(cluster, options, null);
}
