/** Tests when the pages of a map read ahead, by the requests that they send. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';

const LIMIT = 20;
/** A node lists at most this many rows for a page that does not read ahead. */
const PLAIN_COUNT_MAX = 2 * LIMIT;

/** Opens a map whose rows are not cached. Only every `livePeriod`th item outlives the load. */
async function open(count: number, { livePeriod = 1, cacheBytes = 2 ** 25 } = {}) {
  const fixture = await ReadFixture.open({ readCache: true });
  const { cluster } = fixture;
  Object.assign(Reflect.get(cluster, 'mapEnvironment'), { itemCache: { bytesMax: cacheBytes } });
  replaceSequencer(cluster);
  const map = cluster.map<number>('m');
  const keys = keysUpTo(count);
  const live = keys.filter((_, at) => at % livePeriod === 0);
  const expiring = keys.filter((_, at) => at % livePeriod !== 0);
  await fixture.replicate([
    map.setMany(live.map((key) => [key, 0])),
    map.setMany(
      expiring.map((key) => [key, 0]),
      { ttlMs: 1000 },
    ),
  ]);
  await cluster.run(1000);
  /** Returns the keys of a listing, and the ranges that it has requested from the nodes. */
  const measure = async (options: Parameters<typeof map.entries>[0]) => {
    const { result, requests } = await fixture.measure(() => listOf(map.entries(options)));
    const ranges = requests.flatMap(({ message }) =>
      message.kind === MessageKind.NodeRead && message.range !== null ? [message.range] : [],
    );
    const isAhead = ranges.some(({ countMax }) => countMax > PLAIN_COUNT_MAX);
    return { keys: result.map(([key]) => key), ranges, isAhead };
  };
  return { keys, live, measure };
}

for (const reverse of [false, true]) {
  const order = reverse ? 'descending' : 'ascending';
  const pageAt = (key: string) => ({ [reverse ? 'lte' : 'gte']: key, limit: LIMIT, reverse });
  const expectedAt = (live: readonly string[], key: string) =>
    (reverse ? live.filter((one) => one <= key).reverse() : live.filter((one) => one >= key)).slice(
      0,
      LIMIT,
    );

  for (const [items, livePeriod] of [
    ['live items', 1],
    ['mostly expired items', 10],
  ] as const) {
    test(`few of many ${order} pages among ${items} read the nodes (seed ${seed}) [slow]`, async (t) => {
      const { keys, live, measure } = await open(5000, { livePeriod });
      const random = new Prng(seed);
      let requestCount = 0;
      for (let count = 0; count < 300; count++) {
        const key = random.pick(keys);
        const page = await measure(pageAt(key));
        t.deepEqual(page.keys, expectedAt(live, key));
        requestCount += page.ranges.length;
      }
      // Without read-aheads, more than half of the pages would each send several requests.
      t.true(requestCount > 0 && requestCount <= 150, `${requestCount} requests`);
    });
  }

  test(`a read-ahead in ${order} order stops at a cached range, in which its page continues`, async (t) => {
    const { keys, measure } = await open(1000);
    await measure({ ...pageAt(keys[500]!), limit: 300 });
    const key = keys[reverse ? 505 : 495]!;
    const page = await measure(pageAt(key));
    t.deepEqual(page.keys, expectedAt(keys, key));
    t.true(page.isAhead);
    for (const { from, to } of page.ranges) t.true((reverse ? from : to).includes(keys[500]!));
  });
}

test('the first page of a range does not read ahead', async (t) => {
  const { measure } = await open(1000);
  for (let digit = 0; digit < 10; digit++) {
    const { ranges, isAhead } = await measure({ prefix: `k1${digit}`, limit: LIMIT });
    t.true(ranges.length > 0);
    t.false(isAhead);
  }
});

test('pages that never hit the cache read only a little ahead', async (t) => {
  const { keys, measure } = await open(3000);
  for (let at = 2800; at >= 0; at -= 400) {
    const { ranges } = await measure({ gte: keys[at]!, limit: LIMIT });
    const countMax = Math.max(...ranges.map((range) => range.countMax));
    t.true(ranges.length > 0 && countMax <= 100, `The nodes were asked for ${countMax} rows.`);
  }
});

test('pages do not read ahead into a full cache', async (t) => {
  const { keys, measure } = await open(3000, { cacheBytes: 2 ** 16 });
  const pages = [];
  for (let at = 0; at < keys.length; at += 30)
    pages.push(await measure({ gte: keys[at]!, limit: LIMIT }));
  t.true(pages.slice(0, 10).some(({ isAhead }) => isAhead));
  for (const { ranges, isAhead } of pages.slice(-10)) t.true(ranges.length > 0 && !isAhead);
});
