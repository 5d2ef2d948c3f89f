/**
 * A program that leaves an orphaned server process behind. The next run cannot bind the port until
 * that process is gone.
 */
import { fork } from 'node:child_process';
import net from 'node:net';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';

if (process.send !== undefined) {
  net
    .createServer()
    .listen(Number(process.env.LEFT_PORT), '127.0.0.1', () => process.send!('there'));
} else {
  const redis = new Redis(process.env.REDIS_URL!);
  await redis.incr('visits');
  redis.disconnect();
  const server = fork(fileURLToPath(import.meta.url));
  server.once('message', () => process.exit());
  server.once('exit', () => process.exit(1));
}
