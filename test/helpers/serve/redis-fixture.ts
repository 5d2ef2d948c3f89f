/** A cluster with a Redis server, and a raw TCP connection to that server. */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { RedisServer } from '../../../lib/emulators/redis/server.ts';
import { Cluster } from '../../../lib/index.ts';

export interface RedisFixture {
  readonly cluster: Cluster;
  readonly server: RedisServer;
  readonly url: string;
  readonly port: number;
}

interface Teardown {
  teardown(work: () => Promise<void>): void;
}

/** Opens a cluster and its Redis server, which are closed in the test's teardown. */
export async function openRedis(t: Teardown, options: ClusterOptions = {}): Promise<RedisFixture> {
  const cluster = await Cluster.open({
    nodes: 3,
    threads: 1,
    durability: 'memory',
    requestTimeoutMs: 30_000,
    ...options,
  });
  t.teardown(() => cluster.close());
  const server = await RedisServer.listen(cluster, { port: 0 });
  t.teardown(() => server.close());
  return { cluster, server, url: server.url, port: Number(new URL(server.url).port) };
}

/** Sends raw bytes, and returns everything received until the server closes the connection. */
export async function exchange(port: number, ...chunks: (string | Uint8Array)[]): Promise<string> {
  const socket = connect(port, '127.0.0.1');
  const replies: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => replies.push(chunk));
  const closed = once(socket, 'close');
  for (const chunk of chunks) socket.write(chunk);
  socket.end();
  await closed;
  return Buffer.concat(replies).toString('latin1');
}
