/**
 * The DynamoDB and Redis servers of `ringlet start`, through which an application uses the cluster
 * while the user injects faults in the REPL.
 */

import { DYNAMO_PORT, REDIS_PORT } from '../../emulators/ports.ts';
import type { ServedCluster } from '../../emulators/serve.ts';
import type { Cluster, ClusterOptions } from '../../index.ts';
import type { Output } from '../../terminal/output.ts';

/** The server options of `ringlet start`. A port is `true` if its option has no number. */
export interface ServerArguments {
  readonly port?: number | true;
  readonly redisPort?: number | true;
  readonly host?: string;
}

function hasServers({ port, redisPort }: ServerArguments): boolean {
  return port !== undefined || redisPort !== undefined;
}

/** Returns the cluster options that the servers need. */
export async function serverOptionsOf(
  given: ServerArguments & Pick<ClusterOptions, 'durability'>,
): Promise<ClusterOptions> {
  if (!hasServers(given)) return {};
  const { KEY_BYTES_MAX } = await import('../../emulators/own-cluster.ts');
  return { limits: { keyBytesMax: KEY_BYTES_MAX }, durability: given.durability ?? 'full' };
}

/**
 * Starts both servers if either port was given, and prints their addresses. The server without a
 * port option gets a free port, so that it cannot conflict with another program.
 *
 * @throws {InputError} if a server cannot listen on its port
 */
export async function openServers(
  given: ServerArguments,
  cluster: Cluster,
  output: Output,
): Promise<ServedCluster | null> {
  if (!hasServers(given)) return null;
  const { listen, remarkOnQuorums } = await import('../../emulators/listen.ts');
  const port = given.port === true ? DYNAMO_PORT : (given.port ?? 0);
  const redisPort = given.redisPort === true ? REDIS_PORT : (given.redisPort ?? 0);
  const server = await listen(cluster, { port, redisPort, host: given.host }, null, 'own');
  const addresses = `DynamoDB ${server.url}  Redis ${server.redisUrl}`;
  if (output.isJson) output.remark(addresses);
  else output.say(addresses);
  remarkOnQuorums(cluster.config, output);
  return server;
}
