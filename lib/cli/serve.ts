/**
 * `ringlet serve`: runs a cluster behind a DynamoDB server and a Redis server. The command runs
 * until it is interrupted, which counts as a normal shutdown.
 *
 * Invariant: the first line of stdout has both addresses, so that scripts can read them.
 */
import { once } from 'node:events';
import { listen, remarkOnQuorums } from '../emulators/listen.ts';
import { type FaultOptions, openOwnCluster } from '../emulators/own-cluster.ts';
import { REDIS_PORT } from '../emulators/ports.ts';
import { type Cluster, type ClusterOptions, isRingletError } from '../index.ts';
import { openPage } from '../local-cluster/servers/open-page.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { remarkOnLostData } from '../terminal/lost-data.ts';
import { remarkOnMigration } from '../terminal/migration-progress.ts';
import { type ClusterArguments, clusterLine } from '../terminal/options.ts';
import { type Terminal, withReplicationAdvice } from '../terminal/with-cluster.ts';
import { remarkOnIgnoredZones, zoneOptionsOf } from '../terminal/zones.ts';

/** The options that describe the cluster. Each has a default that suits a test server. */
type ShapeArguments = Partial<Omit<ClusterArguments, 'data' | 'seed' | 'json'>>;

/** The options of `ringlet serve`, as parsed by Commander. */
export interface ServeArguments extends FaultOptions, ShapeArguments {
  readonly port: number;
  readonly redisPort?: number;
  readonly host?: string;
  readonly data?: string;
  readonly memory?: boolean;
  readonly redisReads: 'last' | 'any';
  readonly seed: number;
  readonly requestTimeoutMs?: number;
  readonly controlTimeoutMs?: number;
  readonly like: 'dynamodb' | 'alternator';
  /** The port of the web UI, or `true` for any free port. */
  readonly page?: number | true;
}

export async function serveCluster(
  {
    data,
    memory,
    page: pagePort,
    requestTimeoutMs,
    controlTimeoutMs,
    memoryBudget,
    flushOnClose,
    partitions,
    ...rest
  }: ServeArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  const { nodes, threads, replication, durability, zones, zoneLatency, location, ...given } = rest;
  if (durability === 'memory' && data !== undefined) {
    throw new InputError(
      '--durability memory writes nothing to disk, so --data would not keep the data. Remove one of them.',
    );
  }
  const overrides: ClusterOptions = {
    ...(nodes !== undefined && { nodes }),
    ...(partitions !== undefined && { partitions }),
    ...(threads !== undefined && { threads }),
    ...(replication !== undefined && { replication }),
    ...(durability !== undefined && { durability }),
    ...zoneOptionsOf({ zones, zoneLatency, location }),
  };
  const timeouts = { requestTimeoutMs, controlTimeoutMs };
  await using cluster = await openOwnCluster({
    dataDir: data,
    isInMemory: memory,
    memoryBytesMax: memoryBudget,
    seed: given.seed,
    overrides: { ...overrides, flushOnClose, ...remarkOnMigration(output) },
    ...timeouts,
  }).catch(withReplicationAdvice);
  remarkOnLostData(cluster, output);
  remarkOnIgnoredZones(overrides, cluster.config, output);
  if (data !== undefined && replication !== undefined) await checkReplicationFactor(cluster);
  if (data !== undefined) {
    const { remarkOnLastRun } = await import('../terminal/last-run.ts');
    remarkOnLastRun(cluster, overrides, output);
  }
  const { port, redisPort, host, redisReads, seed, like, ...faults } = given;
  await using server = await listen(cluster, {
    port,
    redisReads,
    seed,
    like,
    faults,
    ...(redisPort === undefined ? {} : { redisPort }),
    ...(host === undefined ? {} : { host }),
  });
  // The web UI opens before the addresses are printed, because scripts treat that line as the
  // signal that startup has succeeded.
  await using _page = await openPage({ page: pagePort, host }, cluster, output, server);
  output.say(`DynamoDB ${server.url}  Redis ${server.redisUrl}`);
  if (redisPort === undefined && port !== 0 && !server.redisUrl.endsWith(`:${REDIS_PORT}`)) {
    output.remark(
      `Port ${REDIS_PORT} is in use, so point your Redis clients at the address above.`,
    );
  }
  if (Object.keys(overrides).length > 0) output.say(`Cluster: ${clusterLine(cluster.config)}`);
  remarkOnQuorums(cluster.config, output);
  const storage = data === undefined ? 'temporary and is deleted on exit' : `stored in ${data}`;
  output.say(`Data is ${storage}. Press Ctrl-C to stop the server.`);
  if (!signal.aborted) await once(signal, 'abort');
  return ExitStatus.Ok;
}

/**
 * Rejects a replication factor that differs from that of the stored tables. Maps check it on their
 * first request, so the server would otherwise start and then fail every request.
 *
 * @throws {RingletError} RINGLET_OPTION_N
 */
async function checkReplicationFactor(cluster: Cluster): Promise<void> {
  try {
    await cluster.map('probe').get('probe');
  } catch (error) {
    // Other errors, such as unavailable nodes, do not prevent the server from starting.
    if (isRingletError(error, 'RINGLET_OPTION_N')) throw error;
  }
}
