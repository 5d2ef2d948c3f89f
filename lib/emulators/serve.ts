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
 * The DynamoDB server differs from AWS in these ways:
 *
 * - Global tables, exports to S3 and imports from S3 are not supported.
 * - Point-in-time recovery keeps no history, so it works only with `UseLatestRestorableTime`.
 *   Backups are synchronous, and emptying all tables deletes them.
 * - Resource policies, Contributor Insights, encryption keys and table classes are stored, but have
 *   no effect.
 * - Throughput is not limited unless you inject `burstSeconds`. A global secondary index has no lag
 *   of its own unless you inject `indexLagMs`, although any eventually consistent read may miss a
 *   recent write.
 * - Sets are returned in sorted order, which AWS does not guarantee.
 * - The account ID in an ARN must be `000000000000`.
 *
 * The Redis server differs from Redis in these ways:
 *
 * - A command on several keys is atomic if it has at most 256 keys, and their values fit into the
 *   server's memory budget. Beyond that, `MGET`, `MSET`, `DEL`, `UNLINK`, `EXISTS`, `TOUCH` and
 *   read-only scripts handle each key separately, and other commands fail.
 * - Commands that work on all keys, such as `KEYS` and `FLUSHALL`, are not atomic. A `MULTI` block
 *   is atomic if it uses at most 100 keys and has no such command.
 * - `WATCH` compares the state of up to 150 keys. A key may count as unchanged if it was
 *   overwritten with the same value, or created and deleted again.
 * - A script can access only the keys in `KEYS`, and is aborted after ten million steps. It can use
 *   `cjson`, but not `bit`, `struct` or `cmsgpack`. Error messages, the order of `pairs`, the
 *   length of a table with holes and the results of `math.random` may differ.
 * - A sorted set is stored as one value, so it must fit the size limit of a value, and every change
 *   rewrites all of it.
 * - Published messages reach only the clients of the same server process.
 * - `INCRBYFLOAT` is exact, whereas Redis rounds the result.
 *
 * A request to either server can have up to 16 MB. Each argument of a Redis command counts as 128
 * extra bytes.
 *
 * If several DynamoDB servers share a data directory, send all writes for a table with a stream to
 * one of them, or the stream can be out of order.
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
