/**
 * An application with a deliberate bug: it increments twice if the response to its request is lost.
 */
import { Redis } from 'ioredis';

export async function countTwice(key: string, by: number): Promise<number> {
  const redis = new Redis(process.env.REDIS_URL!);
  try {
    return await redis.incrby(key, by);
  } finally {
    redis.disconnect();
  }
}
