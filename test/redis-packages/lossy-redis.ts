/**
 * A proxy for a real Redis that drops the connection between a write and its reply, like Ringlet's
 * `lostAnswers` fault. A retried write gets its reply.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import type { ExecutionContext } from 'ava';
import { type Request, RequestParser } from '../../lib/emulators/redis/request-parser.ts';
import { encode, openRealRedis } from '../helpers/serve/real-redis.ts';

const WRITE = /^(?:set|del|incr\w*|eval(?:sha)?|publish)$/i;

/** Starts Redis behind the proxy, and returns the proxy's URL. */
export async function openLossyRedis(t: ExecutionContext, isLossy: boolean): Promise<string> {
  const path = await openRealRedis(t);
  const spared = new Set<string>();
  const isLost = (request: Request, reply: Buffer) => {
    // Error replies are delivered, because nothing has changed.
    if (!isLossy || !WRITE.test(String(request[0])) || reply[0] === 0x2d) return false;
    const write = request.join(' ');
    if (spared.delete(write)) return false;
    spared.add(write);
    return true;
  };
  const server = createServer((client) => {
    const redis = connect(path);
    const parser = new RequestParser(1024 * 1024);
    // Requests are forwarded one at a time, so that each reply can be matched to its request.
    let present: Request | null = null;
    const proceed = () => {
      present ??= parser.next();
      if (present !== null)
        redis.write(encode([present.map((word) => word.toString('latin1'))]), 'latin1');
    };
    client.on('data', (chunk: Buffer) => {
      parser.push(chunk);
      if (present === null) proceed();
    });
    redis.on('data', (reply: Buffer) => {
      if (present !== null && isLost(present, reply)) {
        client.destroy();
        return;
      }
      client.write(reply);
      present = null;
      proceed();
    });
    client.on('error', () => {});
    client.on('close', () => redis.destroy());
    redis.on('end', () => client.end());
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => void server.close());
  return `redis://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
