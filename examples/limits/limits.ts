/**
 * A Redis rate limiter and lock, each with a bug that its test misses. `fixed.ts` fixes both.
 * To find them, run `npx ringlet try -- node --test limits/limits.test.ts` (see `docs/testing.md`).
 */
import { randomUUID } from 'node:crypto';
import { Redis } from 'ioredis';

export const redis = new Redis(process.env.REDIS_URL ?? 'redis://127.0.0.1:6379');

const ORDER_COUNT_MAX = 3;

/** Counts an order and returns whether the customer is within the limit of three per minute. */
export async function mayOrder(customer: string): Promise<boolean> {
  const script = `
    local count = redis.call('INCR', KEYS[1])
    if count == 1 then redis.call('EXPIRE', KEYS[1], 60) end
    return count`;
  const count = await redis.eval(script, 1, `orders:${customer}`);
  return Number(count) <= ORDER_COUNT_MAX;
}

/** Acquires a 10-second lock. Returns the token for {@link unlock}, or `null` if it is held. */
export async function lock(name: string): Promise<string | null> {
  const owner = randomUUID();
  const reply = await redis.set(name, owner, 'PX', 10_000, 'NX');
  return reply === 'OK' ? owner : null;
}

/** Releases the lock, unless it has expired and another caller now holds it. */
export async function unlock(name: string, owner: string): Promise<void> {
  const script = `
    if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end`;
  await redis.eval(script, 1, name, owner);
}
