/**
 * A program without a test runner that hangs or exits with an error if a visit is counted twice.
 */
import { Redis } from 'ioredis';

const redis = new Redis(process.env.REDIS_URL!);
if ((await redis.incr('visits')) !== 1) {
  if (process.env.FRAGILE_END === 'hang') await new Promise((resolve) => setTimeout(resolve, 1e9));
  console.log('too many visits');
  process.exit(1);
}
redis.disconnect();
