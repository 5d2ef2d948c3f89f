/**
 * Tests packages that use Redis for rate limits, locks and pub/sub. Each must behave the same with Ringlet,
 * even if a response is lost and ioredis retries a command that was already applied.
 */
import test, { type ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import { serve } from '../../lib/emulators/serve.ts';
import { hasRedis } from '../helpers/serve/real-redis.ts';
import { openServedCluster } from '../helpers/serve/served-cluster.ts';
import { openLossyRedis } from './lossy-redis.ts';
import * as programs from './programs.ts';

interface Outcomes {
  readonly program: programs.Program;
  readonly well: unknown;
  /** The outcome if the response to each command is lost once. */
  readonly lost: unknown;
}

/** Each visit counts twice. */
const limited = { well: [200, 200, 200, 429], lost: [200, 429, 429, 429] };
/** The retry is denied the lock that its first attempt acquired, so no client can use it. */
const locked = { well: [true, false, true], lost: [false, false, false] };

const packages: Readonly<Record<string, Outcomes>> = {
  'rate-limiter-flexible': { program: programs.limitFlexibly, ...limited },
  'rate-limit-redis': { program: programs.limitExpress, ...limited },
  '@fastify/rate-limit': { program: programs.limitFastify, ...limited },
  '@nest-lab/throttler-storage-redis': { program: programs.limitNest, ...limited },
  redlock: { program: programs.lockOnce, ...locked },
  'redis-semaphore (Mutex)': { program: programs.lockMutex, ...locked },
  'redis-semaphore (Semaphore)': {
    program: programs.lockSemaphore,
    well: [true, true, false],
    lost: [true, false, false],
  },
  '@socket.io/redis-adapter': {
    program: programs.sendToSockets,
    well: [['hello'], ['hello']],
    lost: [['hello'], ['hello', 'hello']],
  },
  'graphql-redis-subscriptions': {
    program: programs.sendToGraphql,
    well: ['hello', 'last'],
    lost: ['hello', 'hello', 'last'],
  },
};

async function run(url: string, program: programs.Program): Promise<unknown> {
  const clients: Redis[] = [];
  const found = await program((options = {}) => {
    clients.push(new Redis(url, { ...options, replyMapping: 'legacy' }));
    return clients.at(-1)!;
  });
  await clients[0]!.flushall();
  // A package does not wait for its last replies when it closes. The reply to this PING shows that they have
  // arrived.
  await Promise.all(clients.map((client) => client.ping()));
  await Promise.all(clients.map((client) => client.quit()));
  return found;
}

const cluster = await openServedCluster();
const ringlet = await serve(cluster, { port: 0 });

test.after.always(async () => {
  await ringlet.close();
  await cluster.close();
});

for (const [name, { program, well, lost }] of Object.entries(packages)) {
  test.serial(
    `${name} behaves as on Redis, with and without lost responses`,
    async (t: ExecutionContext) => {
      await ringlet.setFaults();
      t.deepEqual(await run(ringlet.redisUrl, program), well);
      await ringlet.setFaults({ lostAnswers: 1, retriesSucceed: true });
      t.deepEqual(await run(ringlet.redisUrl, program), lost);
      if (!hasRedis) return;
      t.deepEqual(await run(await openLossyRedis(t, false), program), well, 'Redis');
      t.deepEqual(await run(await openLossyRedis(t, true), program), lost, 'Redis');
    },
  );
}
