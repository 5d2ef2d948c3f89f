/** Runs a real Redis server, so that tests can compare its replies with Ringlet's. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { ExecutionContext } from 'ava';
import { temporaryFolder } from '../store/store-fixture.ts';

/** True if `redis-server` is installed, which the comparison tests need. */
export const hasRedis = spawnSync('redis-server', ['--version']).status === 0;

/** Starts a Redis server for one test, and returns the path of its Unix socket. */
export async function openRealRedis(t: ExecutionContext): Promise<string> {
  const socket = path.join(temporaryFolder(t), 'redis.sock');
  const redis = spawn('redis-server', ['--port', '0', '--unixsocket', socket, '--save', '']);
  t.teardown(() => void redis.kill());
  for await (const line of createInterface(redis.stdout)) {
    if (/ready to accept connections/i.test(line)) break;
  }
  return socket;
}

type Requests = readonly (readonly string[])[];

/**
 * Pipelines all requests, and returns everything received until the server closes the connection.
 */
export async function ask(address: number | string, requests: Requests): Promise<string> {
  const { socket, replies, closed } = openRaw(address);
  socket.write(encode(requests), 'latin1');
  await closed;
  return replies.join('');
}

/**
 * Sends batches of requests over two connections in the given order, and returns what each
 * connection received.
 */
export async function askInTurns(
  address: number | string,
  turns: readonly { readonly from: number; readonly requests: Requests }[],
): Promise<string[]> {
  const connections = [openRaw(address), openRaw(address)];
  for (const [index, { from, requests }] of turns.entries()) {
    const { socket, replies } = connections[from]!;
    const mark = `mark ${index}`;
    socket.write(encode([...requests, ['PING', mark]]), 'latin1');
    while (!replies.join('').includes(mark)) await once(socket, 'data');
  }
  for (const { socket, closed } of connections) {
    socket.write(encode([['QUIT']]));
    await closed;
  }
  return connections.map(({ replies }) => replies.join(''));
}

function openRaw(address: number | string) {
  const socket = typeof address === 'number' ? connect(address, '127.0.0.1') : connect(address);
  const replies: string[] = [];
  socket.setEncoding('latin1').on('data', (chunk: string) => replies.push(chunk));
  return { socket, replies, closed: once(socket, 'close') };
}

/** Encodes requests in RESP, as a string to be written with the `latin1` encoding. */
export function encode(requests: Requests): string {
  const texts = requests.map((words) => {
    const parts = words.map((word) => `$${word.length}\r\n${word}\r\n`);
    return `*${words.length}\r\n${parts.join('')}`;
  });
  return texts.join('');
}
