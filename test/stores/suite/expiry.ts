/** Tests item expiry on the real clock. No test relies on a short-lived item still existing. */
import { deserialize, serialize } from 'node:v8';
import { structured } from '../../../lib/adapters/structured.ts';
import { type Codec, json, withExpiry } from '../../../lib/index.ts';
import { JobQueue } from '../../../lib/jobs/job-queue.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { HOUR_MS, invalid, itemsOf, type Suite } from './fixture.ts';

export function testExpiry(test: Suite): void {
  test('an expired item behaves like one that never existed', async (t, { other, both }) => {
    const [mine, theirs] = both<number>();
    const keys = ['add', 'delete', 'update', 'version'];
    await mine.set('stays', 1, { ttlMs: HOUR_MS });
    const versions = await Promise.all(keys.map((key) => mine.set(key, 1, { ttlMs: 20 })));
    await askUntil(async () => !(await theirs.getMany(keys)).some(Boolean));
    const none = await theirs.entry('never');
    t.deepEqual(await theirs.entry('add'), none);
    t.deepEqual(await listOf(theirs.keys({ limit: 1 })), ['stays']);
    t.deepEqual(await listOf(theirs.entries()), [['stays', 1]]);
    t.deepEqual(await other.transaction(itemsOf(theirs, ['add', 'stays'])), [undefined, 1]);
    t.true(await mine.add('add', 2));
    t.false(await mine.delete('delete'));
    t.is(await mine.update('update', (count = 10) => count + 1), 11);
    const old = mine.set('version', 2, { ifVersion: versions[3] });
    await t.throwsAsync(old, { code: 'RINGLET_CONTEXT_STALE' });
    await mine.set('version', 3, { ifVersion: none.version });
    t.deepEqual(await theirs.getMany(keys), [2, undefined, 11, 3]);
  });

  test('every write that takes a value unwraps `withExpiry`', async (t, { both }) => {
    const [mine, theirs] = both<{ n: number }>({ ttlMs: HOUR_MS, indexes: { n: 'n' } });
    const expiresMs = Date.now() + 2 * HOUR_MS;
    const wrapped = withExpiry({ n: 1 }, { expiresMs });
    async function* stream() {
      yield ['e', wrapped] as const;
    }
    await mine.set('a', wrapped);
    await mine.set('b', wrapped, { ifVersion: await mine.set('b', { n: 0 }), ttlMs: HOUR_MS });
    await mine.add('c', wrapped);
    await mine.setMany([['d', wrapped]]);
    await mine.setMany(stream());
    await mine.setMany([['f', withExpiry({ n: 1 }, {})]], { expiresMs });
    const expected = [...'abcdef'].map((key) => ({ key, value: { n: 1 }, expiresMs }));
    t.like(await listOf(theirs.items({ index: 'n', equals: 1 })), expected);
  });

  test('`withExpiry` inside a value or a job is rejected', async (t, { one, name }) => {
    const wrapped = withExpiry(1, { ttlMs: HOUR_MS });
    const misplaced = { code: 'RINGLET_VALUE_TYPE', message: /withExpiry\(\) can wrap only/ };
    for (const codec of [json(), structured()]) {
      const map = one.map(name, { codec });
      for (const value of [{ token: wrapped }, [wrapped], { ...wrapped }])
        await t.throwsAsync(map.set('k', value), misplaced);
    }
    const codec: Codec<unknown> = { name: 'v8', encode: serialize, decode: deserialize };
    await t.throwsAsync(one.map(name, { codec }).set('k', [wrapped]), { code: misplaced.code });
    await t.throwsAsync(new JobQueue(one, `${name} jobs`).add(wrapped), misplaced);
    t.throws(() => withExpiry(wrapped, { ttlMs: 1 }), misplaced);
    t.false(await one.map(name).has('k'));
  });

  test("each write sets the expiry time that it specifies, or else the map's default", async (t, stores) => {
    const [mine, theirs] = stores.both<number>({ ttlMs: HOUR_MS });
    const startMs = Date.now();
    const hoursAfter = async (write: Promise<unknown>) => {
      await write;
      const { expiresMs } = await theirs.entry('k');
      return expiresMs && Math.round((expiresMs - startMs) / HOUR_MS);
    };
    t.is(await hoursAfter(mine.add('k', 1, { ttlMs: 2 * HOUR_MS })), 2);
    t.is(await hoursAfter(mine.set('k', 1)), 1);
    t.is(await hoursAfter(mine.set('k', 1, { ttlMs: Number.POSITIVE_INFINITY })), null);
    t.is(await hoursAfter(mine.update('k', () => 1, { expiresMs: startMs + 3 * HOUR_MS })), 3);
    t.is(await hoursAfter(mine.update('k', () => withExpiry(1, { ttlMs: 4 * HOUR_MS }))), 4);
    t.is(await hoursAfter(mine.setMany([['k', 1]], { expiresMs: null })), null);
    t.is(await hoursAfter(mine.set('k', 1, { expiresMs: startMs - 1 })), undefined);
    await mine.set('k', 1, { expiresMs: 8.64e15 });
    t.is((await theirs.entry('k')).expiresMs, 8.64e15);
  });

  test('an update sees the expiry time of an item, and can keep or change it', async (t, {
    one,
    both,
  }) => {
    const [mine, theirs] = both<number>({ ttlMs: HOUR_MS });
    const count = (map: typeof mine) =>
      map.update('a', (count = 0, { expiresMs }) => withExpiry(count + 1, { expiresMs }), {
        withEntry: true,
      });
    await count(mine);
    const { expiresMs: first } = await theirs.entry('a');
    t.true(first! > Date.now(), 'a new item gets the default TTL');
    await count(mine);
    await count(theirs);
    t.like(await mine.entry('a'), { value: 3, expiresMs: first });
    const moveTo = async (expiresMs: number | null) => {
      await one.transaction([[mine, 'a']], ([value]) => [withExpiry(value!, { expiresMs })]);
      return theirs.entry('a');
    };
    // Changing only the expiry time also counts as a write.
    const moved = await moveTo(first! + 1);
    t.like(moved, { value: 3, expiresMs: first! + 1 });
    t.deepEqual(await moveTo(first! + 1), moved, 'the item was not rewritten');
    t.like(await moveTo(null), { value: 3, expiresMs: null });
  });

  test.needing('transactions')(
    'each item of a transaction can have its own expiry time',
    async (t, stores) => {
      const [mine, theirs] = stores.both<number>({ ttlMs: HOUR_MS });
      const keys = ['usual', 'never', 'moment', 'past'];
      const expiresMs = Date.now() + 2 * HOUR_MS;
      await stores.one.transaction(itemsOf(mine, keys), () => [
        1,
        withExpiry(2, { expiresMs: null }),
        withExpiry(3, { expiresMs }),
        withExpiry(4, { expiresMs: Date.now() - 1000 }),
      ]);
      const entries = await Promise.all(keys.map((key) => theirs.entry(key)));
      const [usual, ...others] = entries.map((entry) => entry.expiresMs);
      t.is(Math.round((expiresMs - usual!) / HOUR_MS), 1);
      t.deepEqual(others, [null, expiresMs, undefined]);
    },
  );

  test('an invalid expiry time is rejected', async (t, { both }) => {
    const [map] = both<number>();
    const message = /^Invalid expiresMs: got .*, expected null, or a Unix time in milliseconds/;
    for (const expiresMs of [Math.floor(Date.now() / 1000), Number.NaN, '2030', new Date()]) {
      const write = map.set('a', 1, { expiresMs: expiresMs as number });
      await t.throwsAsync(write, { ...invalid, message });
    }
    const two = { ttlMs: 1000, expiresMs: Date.now() + 1000 };
    await t.throwsAsync(map.set('a', 1, two), {
      message: /`ttlMs` and `expiresMs` cannot be used together/,
    });
    t.throws(() => withExpiry(1, two), {
      message: /`ttlMs` and `expiresMs` cannot be used together/,
    });
    t.throws(() => withExpiry(1, { ttl: 1 } as never), { message: /Did you mean `ttlMs`/ });
  });
}
