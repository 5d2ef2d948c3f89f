/**
 * Tests for the rate limiter and lock in `limits.ts`. They pass normally and fail when faults are
 * injected.
 *
 * Run them with `npx ringlet try -- node --test limits/limits.test.ts` (see `docs/testing.md`). Set
 * `LIMITS=./fixed.ts` to test the fixed version.
 */
import assert from 'node:assert/strict';
import test, { after } from 'node:test';

const limits: typeof import('./limits.ts') = await import(process.env.LIMITS ?? './limits.ts');

after(() => limits.redis.disconnect());

test('a customer can place three orders per minute', async () => {
  const results: boolean[] = [];
  for (let order = 0; order < 4; order++) results.push(await limits.mayOrder('ann'));
  assert.deepEqual(results, [true, true, true, false]);
});

test('only one caller holds the lock at a time', async () => {
  const owner = await limits.lock('report');
  assert.ok(owner);
  assert.equal(await limits.lock('report'), null);
  await limits.unlock('report', owner);
  assert.ok(await limits.lock('report'));
});
