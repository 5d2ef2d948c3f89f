/** Two `node:test` tests that send the same request and do not retry it after a fault. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { Redis } from 'ioredis';

for (const name of ['one', 'other']) {
  test(name, async () => {
    const options = { maxRetriesPerRequest: 0, retryStrategy: () => null };
    const redis = new Redis(process.env.REDIS_URL!, options);
    try {
      assert.equal(await redis.incr('orders'), 1);
    } finally {
      redis.disconnect();
    }
  });
}
