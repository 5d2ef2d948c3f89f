/**
 * Starts a Redis primary with two replicas for the YCSB comparison. Each server fsyncs its
 * append-only file on every write, which is the closest match to Ringlet's durability `full`.
 */

import { openRedis } from '../../lib/benchmarking/engine/targets/redis.ts';
import { RedisConnection } from '../../lib/benchmarking/engine/targets/redis-connection.ts';
import type { RedisLoad } from '../../lib/benchmarking/engine/targets/redis-memory.ts';
import type { Target } from '../../lib/benchmarking/engine/targets/target.ts';
import { freePorts, retryUntilSuccess, startRedis } from '../peers/servers.ts';

const REPLICA_COUNT = 2;

/** Starts the servers, which run until this process exits, and connects to the primary. */
export async function startReplicatedRedis(load: RedisLoad, signal: AbortSignal): Promise<Target> {
  const ports = await freePorts(1 + REPLICA_COUNT);
  await startRedis(ports, 'always');
  const defaults = { isTls: false, username: '', password: '', database: 0 };
  const address = { ...defaults, host: '127.0.0.1', port: ports[0]! };
  const connection = await retryUntilSuccess(() => RedisConnection.open(address));
  await retryUntilSuccess(async () => {
    // WAIT counts only the replicas that have received a write of this connection.
    await connection.send('SET', 'ready', '');
    const count = await connection.send('WAIT', String(REPLICA_COUNT), '1000');
    if (count !== REPLICA_COUNT) throw new Error('A Redis replica did not come online');
  });
  connection.close();
  return openRedis(address, 'Redis', load, signal);
}
