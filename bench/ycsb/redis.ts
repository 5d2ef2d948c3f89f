/**
 * Starts a Redis primary with two replicas for the YCSB comparison. Each server fsyncs its
 * append-only file on every write, which is the closest match to Ringlet's durability `full`.
 */

import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { openRedis } from '../../lib/benchmarking/targets/redis.ts';
import { RedisConnection } from '../../lib/benchmarking/targets/redis-connection.ts';
import type { RedisLoad } from '../../lib/benchmarking/targets/redis-memory.ts';
import type { Target } from '../../lib/benchmarking/targets/target.ts';
import { freePorts, retryUntilSuccess, startServer } from '../harness/servers.ts';

const REPLICA_COUNT = 2;
const HOST = '127.0.0.1';

function startRedis(port: number, primaryPort: number): Promise<void> {
  const folder = path.join(os.tmpdir(), String(port));
  fs.mkdirSync(folder);
  const parameters = ['--port', String(port), '--bind', HOST, '--save', ''];
  // By default, a primary waits five seconds for more replicas before it synchronizes the first.
  parameters.push('--repl-diskless-sync-delay', '0');
  parameters.push('--appendonly', 'yes', '--appendfsync', 'always');
  if (port !== primaryPort) parameters.push('--replicaof', HOST, String(primaryPort));
  return startServer('redis-server', parameters, { folder, port });
}

/** Starts the servers, which run until this process exits, and connects to the primary. */
export async function startReplicatedRedis(load: RedisLoad, signal: AbortSignal): Promise<Target> {
  const ports = await freePorts(1 + REPLICA_COUNT);
  for (const port of ports) await startRedis(port, ports[0]!);
  const defaults = { isTls: false, username: '', password: '', database: 0 };
  const address = { ...defaults, host: HOST, port: ports[0]! };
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
