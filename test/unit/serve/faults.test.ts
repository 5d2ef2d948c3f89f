/** The seeded sampling and the logging of injected faults. */
import test from 'ava';
import type { DrawnFault, FaultOptions } from '../../../lib/emulators/fault-options.ts';
import { Faults } from '../../../lib/emulators/faults.ts';
import type { Cluster } from '../../../lib/index.ts';

const network = { heal() {}, setDefault() {}, rule() {} } as unknown as Cluster['network'];
const config = { replication: { n: 1 } } as Cluster['config'];
const cluster = {
  network,
  config,
  events: {} as never,
  ring: () => ({ members: [] }) as never,
  nodeIds: ['a'],
  node: () => ({}) as never,
};

async function drawOften(
  kind: DrawnFault,
  options: FaultOptions,
  seed: number,
  count: number,
): Promise<boolean[]> {
  const faults = new Faults(cluster, seed);
  await faults.set(options);
  return Array.from({ length: count }, () => faults.begin('PutItem', 'cart').draw(kind));
}

const countOf = (draws: readonly boolean[]) => draws.filter(Boolean).length;

test('fault injection: every ten requests for an item fail at exactly the configured rate, for any seed', async (t) => {
  for (let seed = 0; seed < 50; seed++) {
    for (const share of [0, 0.1, 0.5, 0.7, 1]) {
      const draws = await drawOften('throttled', { throttled: share }, seed, 30);
      for (const start of [0, 10, 20]) {
        t.is(countOf(draws.slice(start, start + 10)), share * 10, `seed ${seed}`);
      }
    }
    const rare = await drawOften('throttled', { throttled: 0.01 }, seed, 1000);
    t.is(countOf(rare), 10, `seed ${seed}`);
  }
});

test('fault injection: a 50% rate affects two or three of the first five requests, for any seed', async (t) => {
  for (let seed = 0; seed < 50; seed++) {
    const count = countOf(await drawOften('lostAnswers', { lostAnswers: 0.5 }, seed, 5));
    t.true(count === 2 || count === 3, `seed ${seed}: ${count}`);
  }
});

test('fault injection: enabling one fault does not change which requests get another', async (t) => {
  const alone = await drawOften('lostAnswers', { lostAnswers: 0.3 }, 7, 50);
  const faults = new Faults(cluster, 7);
  await faults.set({ lostAnswers: 0.3, throttled: 0.5 });
  const together = alone.map(() => {
    const request = faults.begin('PutItem', 'cart');
    return [request.draw('throttled'), request.draw('lostAnswers')][1];
  });
  t.deepEqual(together, alone);
});

test('fault injection: requests for other items do not change the faults of an item', async (t) => {
  const alone = await drawOften('throttled', { throttled: 0.3 }, 7, 50);
  const faults = new Faults(cluster, 7);
  await faults.set({ throttled: 0.3 });
  const others: boolean[] = [];
  const together = alone.map((_, index) => {
    for (let other = 0; other < index % 3; other++) {
      others.push(faults.begin('PutItem', `cart ${other}`).draw('throttled'));
      others.push(faults.begin('GetItem', 'cart').draw('throttled'));
    }
    return faults.begin('PutItem', 'cart').draw('throttled');
  });
  t.deepEqual(together, alone);
  t.true(others.includes(true));
});

test('with retriesSucceed, the retry of a failed request succeeds', async (t) => {
  const faults = new Faults(cluster, 1);
  await faults.set({ throttled: 1, lostAnswers: 1, partialBatches: 1, retriesSucceed: true });
  const kinds = ['throttled', 'lostAnswers'] as const;
  const send = (about: string) => {
    const request = faults.begin('PutItem', about);
    return kinds.find((kind) => request.draw(kind)) ?? 'done';
  };
  t.deepEqual(['a', 'b', 'a', 'b', 'a'].map(send), [
    'throttled',
    'throttled',
    'done',
    'done',
    'throttled',
  ]);
  const batch = (...parts: string[]) => {
    const request = faults.begin('BatchWriteItem', parts.join());
    return parts.filter((part) => request.draw('partialBatches', part));
  };
  t.deepEqual(batch('a', 'b'), ['a', 'b']);
  t.deepEqual(batch('b', 'c'), ['c']);
  t.is(faults.met.counts.partialBatches, 2);
  t.like(faults.met.last.at(-1), { operation: 'BatchWriteItem', about: 'b,c' });
  await faults.set({ throttled: 1 });
  t.deepEqual(['a', 'a'].map(send), ['throttled', 'throttled']);
});

test('injected faults are counted and listed, also after faults are turned off', async (t) => {
  const faults = new Faults(cluster, 1);
  await faults.set({ throttled: 1, staleReads: 1, latencyMs: 5 });
  faults.log.requestCount += 3;
  const request = faults.begin('GetItem', 'x'.repeat(400));
  t.true(request.draw('throttled'));
  // A stale read is not counted here, because it may still return the latest value.
  t.true(request.draw('staleReads'));
  t.deepEqual(faults.met.counts, { latencyMs: 3, throttled: 1 });
  for (let index = 0; index < 3000; index++)
    faults.begin('GetItem', `${index}`).inject('staleReads');
  await faults.set();
  const { requestCount, counts, last } = faults.met;
  t.deepEqual([requestCount, counts], [3, { latencyMs: 3, throttled: 1, staleReads: 3000 }]);
  t.like(last.at(-1), { fault: 'staleReads', operation: 'GetItem', about: '2999' });
  t.is(last.length, 1000);
  await faults.set({ conflicts: 1 });
  t.deepEqual(faults.met, { requestCount: 0, counts: {}, last: [] });
});
