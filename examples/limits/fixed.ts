/**
 * The rate limiter and lock from `limits.ts` with their bugs fixed (see `docs/tutorial-testing.md`).
 *
 * To check them, run `LIMITS=./fixed.ts npx ringlet try -- node --test limits/limits.test.ts`.
 */
import { randomUUID } from 'node:crypto';
import { redis, unlock } from './limits.ts';

export { redis, unlock };

const ORDER_COUNT_MAX = 3;

/**
 * Counts an order and returns whether the customer is within the limit of three per minute. Each
 * order has a unique ID, so the script is idempotent: a retried command counts only once.
 */
export async function mayOrder(customer: string): Promise<boolean> {
  const script = `
    redis.call('ZADD', KEYS[1], 0, ARGV[1])
    local count = redis.call('ZCARD', KEYS[1])
    if count == 1 then redis.call('EXPIRE', KEYS[1], 60) end
    return count`;
  const count = await redis.eval(script, 1, `orders:${customer}`, randomUUID());
  return Number(count) <= ORDER_COUNT_MAX;
}

/** Acquires a 10-second lock. Returns the token for {@link unlock}, or `null` if it is held. */
export async function lock(name: string): Promise<string | null> {
  const owner = randomUUID();
  const reply = await redis.set(name, owner, 'PX', 10_000, 'NX');
  // If a response was lost, the client's retry finds our own lock and fails, so check who holds it.
  return reply === 'OK' || (await redis.get(name)) === owner ? owner : null;
}
