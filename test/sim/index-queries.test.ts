/** Tests `anyOf`, `offset`, `first()` and bulk changes by index query with bad input, races and limits. */
import test from 'ava';
import { mapPrefix, recordKey } from '../../lib/core/base/address.ts';
import { json, type RingletError } from '../../lib/index.ts';
import { restoreIndexEntry } from '../../lib/maps/api/index/map-indexes.ts';
import { ClusterMap, partsOf } from '../../lib/maps/api/public/cluster-map.ts';
import { encoded, locateEntries } from '../../lib/maps/contract/format/entry-keys.ts';
import type { SimulatedClusterOptions } from '../../lib/simulator.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { openRows } from '../helpers/isolation/simulated-rows.ts';
import { listOf } from '../helpers/runner/list-of.ts';

interface Post {
  readonly by: number | number[];
  readonly at: number;
  readonly visits?: number;
}

const indexes = { by: 'by', feed: ['by', 'at'] };
const invalid = { code: 'RINGLET_OPTION_INVALID' };
const upTo = (length: number) => Array.from({ length }, (_, at) => at);
const keyAt = (at: number) => `k${String(at).padStart(5, '0')}`;

/** Opens a map whose posts belong to three authors in turn. */
async function open(count: number, options: SimulatedClusterOptions = {}) {
  const { cluster, run } = openRows(options);
  const usual = json<Post>();
  const spy = { decodeCount: 0 };
  const decode = (bytes: Uint8Array) => {
    spy.decodeCount++;
    return usual.decode(bytes);
  };
  const codec = { name: 'counting', encode: usual.encode, decode };
  const posts = cluster.map<Post>('posts', { indexes, codec });
  await run(() => posts.setMany(upTo(count).map((at) => [keyAt(at), { by: at % 3, at }])));
  return { cluster, run, posts, spy, codec };
}

test('invalid alternatives and offsets are rejected', async (t) => {
  const { run, posts } = await open(3);
  const queries = [
    ...[undefined, 1, new Set([1]), [[]], [1, [1, 2]], [[1, 2, 3]], upTo(10_001)].map((anyOf) => ({
      anyOf,
    })),
    { anyOf: [1], equals: 1 },
    { equals: [] },
    ...[-1, 0.5, '1', null, Number.POSITIVE_INFINITY].map((offset) => ({ offset })),
  ];
  await run(async () => {
    for (const query of queries)
      await t.throwsAsync(posts.first({ index: 'feed', ...query } as never), invalid);
    await t.throwsAsync(posts.page({ offset: -1 }), invalid);
    await t.throwsAsync(listOf(posts.keys({ offset: -1 })), invalid);
    await t.throwsAsync(posts.count({ index: 'by', anyOf: [undefined as never] }), {
      code: 'RINGLET_VALUE_TYPE',
    });
  });
});

test('the error for a misplaced option says why the call does not accept it', async (t) => {
  const { run, posts } = await open(3);
  const code = 'RINGLET_OPTION_UNKNOWN';
  const unsliced = [
    (options: never) => posts.count(options),
    (options: never) => posts.clear(options),
    (options: never) => posts.updateMany((post) => post, options),
  ];
  const listings = [
    (options: never) => posts.first(options),
    (options: never) => posts.page(options),
    (options: never) => listOf(posts.keys(options)),
  ];
  await run(async () => {
    for (const call of [...unsliced, ...listings]) {
      for (const options of [{ equals: 1 }, { anyOf: [1] }])
        await t.throwsAsync(call(options as never), { code, message: /`index` is missing/ });
    }
    const message = /cannot skip items/;
    for (const call of unsliced)
      await t.throwsAsync(call({ offset: 1 } as never), { code, message });
    await t.throwsAsync(posts.clear({ index: 'by', offset: 1 } as never), { code, message });
  });
});

test('a bulk change rejects a query that would select everything by mistake', async (t) => {
  const { run, posts } = await open(3);
  const queries = [
    { index: undefined },
    { equals: [] },
    { equals: undefined },
    { anyOf: undefined },
    { lt: undefined },
  ];
  await run(async () => {
    for (const query of queries.map((own) => ({ index: 'by', ...own }) as never)) {
      await t.throwsAsync(posts.clear(query), invalid);
      await t.throwsAsync(
        posts.updateMany((_, item) => item.delete(), query),
        invalid,
      );
    }
    for (const own of [{ limit: 1 }, { offset: 1 }])
      await t.throwsAsync(posts.clear({ index: 'by', ...own }), { code: 'RINGLET_OPTION_UNKNOWN' });
    t.is(await posts.clear({ index: 'by', anyOf: [] }), 0);
    t.is(await posts.count(), 3);
  });
});

test('an alternative of the wrong type is suspicious, but an empty list is not', async (t) => {
  const { run, posts } = await open(3);
  await run(async () => {
    for (const anyOf of [['1'], [1, '2']])
      await t.throwsAsync(posts.page({ index: 'by', anyOf }), { code: 'RINGLET_SUSPICIOUS_CALL' });
    t.deepEqual(await posts.page({ index: 'by', anyOf: [] }), { items: [], cursor: null });
  });
});

test('a cursor is short, and stays valid when the alternatives change', async (t) => {
  const { run, posts } = await open(9);
  await run(async () => {
    const { cursor } = await posts.page({ index: 'feed', anyOf: upTo(1000), limit: 4 });
    t.true(cursor!.length < 60);
    const next = async (anyOf: number[]) =>
      (await posts.page({ index: 'feed', anyOf, cursor })).items.map(({ value }) => value.at);
    t.deepEqual([await next([1]), await next([0, 2]), await next([])], [[4, 7], [5, 6, 8], []]);
    await t.throwsAsync(posts.page({ index: 'feed', equals: 1, cursor }), {
      code: 'RINGLET_CURSOR_INVALID',
    });
  });
});

test('an offset and a count decode no item, also in a snapshot', async (t) => {
  const { cluster, run, posts, spy } = await open(30);
  const query = { index: 'feed', anyOf: [0, 1, 2] };
  await run(async () => {
    spy.decodeCount = 0;
    t.is((await posts.first({ ...query, offset: 20 }))?.value.at, 20);
    t.is((await posts.first({ offset: 20 }))?.value.at, 20);
    t.is(await posts.count(query), 30);
    await cluster.snapshot(async (view) => {
      t.is((await view.map(posts).first({ ...query, offset: 20 }))?.value.at, 20);
      t.is(await view.map(posts).count(query), 30);
    });
    t.is(spy.decodeCount, 3);
  });
});

test('a stale entry is neither skipped by an offset nor changed by a bulk call', async (t) => {
  const { run, posts } = await open(6);
  const { environment, reads } = partsOf(posts);
  const { items, ring } = environment;
  const settings = reads.settingsOf({});
  const addStaleEntry = async () => {
    const index = (await items.indexes.define('posts', [], settings))[0]!;
    const key = recordKey(mapPrefix('posts'), keyAt(0));
    const [entry] = locateEntries(ring, key, [index], [[encoded(1, String, 9)]], null);
    await restoreIndexEntry(items, entry!, settings);
  };
  const query = { index: 'by', anyOf: [1, 2] };
  await run(async () => {
    await addStaleEntry();
    t.is((await posts.first({ ...query, offset: 1 }))?.value.at, 2);
    await addStaleEntry();
    t.is((await posts.updateMany((post) => post, query)).updated, 4);
    await addStaleEntry();
    t.is(await posts.clear(query), 4);
    t.deepEqual(await listOf(posts.keys()), [0, 3].map(keyAt));
  });
});

test('an item that matches several alternatives counts once, also in a later process', async (t) => {
  for (const isClean of [true, false]) {
    const { cluster, run, codec } = await open(3);
    const query = { index: 'by', anyOf: [0, 1] };
    const start = () => {
      const { environment } = replaceSequencer(cluster);
      return { environment, posts: new ClusterMap('posts', { codec }, environment) };
    };
    const first = start();
    t.is(await run(() => first.posts.count(query)), 2);
    await run(() => first.posts.set('both', { by: [0, 1], at: 9 }));
    t.is(await run(() => first.posts.count(query)), 3);
    if (isClean) await run(async () => await Reflect.get(cluster, 'items').close());
    const { posts } = start();
    for (let count = 0; count < 3; count++) {
      t.is(await run(() => posts.count(query)), 3);
      await run(() => cluster.sleep(10_000));
    }
  }
});

test('a page with an offset sees one state while items move past it', async (t) => {
  const { run, posts, cluster } = await open(8, {
    readCache: false,
    links: { latencyMs: 2, jitterMs: 8 },
  });
  let isDone = false;
  // One item precedes the others at all times, under changing keys and authors.
  const ends = ['a', 'b'].map((key) => [posts, key] as const);
  const move = async () => {
    while (!isDone)
      await cluster.transaction(ends, ([a]) =>
        a ? [undefined, { by: 1, at: -2 }] : [{ by: 0, at: -1 }, undefined],
      );
  };
  const read = async () => {
    for (let round = 0; round < 30; round++) {
      for (const query of [{}, { index: 'feed', anyOf: [0, 1, 2] }]) {
        const { items } = await posts.page({ ...query, offset: 2, limit: 2 });
        t.deepEqual(
          items.map(({ value }) => value.at),
          [1, 2],
        );
      }
    }
  };
  await run(async () => {
    await posts.set('a', { by: 0, at: -1 });
    await Promise.all([move(), read().finally(() => (isDone = true))]);
  });
});

test('updateMany() skips an item that has stopped matching since its scan', async (t) => {
  const { run, posts } = await open(1001 * 3);
  const last = keyAt(3000);
  const onProgress = () => posts.set(last, { by: 1, at: 0 });
  await run(async () => {
    const visit = (post: Post) => ({ ...post, visits: 1 });
    t.is((await posts.updateMany(visit, { index: 'by', equals: 0, onProgress })).updated, 1000);
    t.deepEqual(await posts.get(last), { by: 1, at: 0 });
  });
});

test('a resumed updateMany() changes each item once, in one pass, several or a scan of the map', async (t) => {
  const { run, posts } = await open(90);
  const { limits } = partsOf(posts).environment;
  const query = { index: 'feed', anyOf: [0, 1], gte: 0 };
  const move = ({ at, visits = 0 }: Post) => ({ by: [0, 1], at: at + 100, visits: visits + 1 });
  for (const [round, memoryBytesMax] of [2 ** 30, 2 ** 16, 2 ** 12].entries()) {
    const environment = { ...partsOf(posts).environment, limits: { ...limits, memoryBytesMax } };
    const own = new ClusterMap('posts', { codec: partsOf(posts).values.codec }, environment);
    await run(async () => {
      const failing = own.updateMany(
        (post, { key }) => (key === keyAt(45) ? JSON.parse('') : move(post)),
        query,
      );
      const { progress } = (await t.throwsAsync(failing)) as RingletError;
      const { cursor } = progress!;
      await t.throwsAsync(own.updateMany(move, { ...query, anyOf: [2], cursor }), {
        code: 'RINGLET_CURSOR_INVALID',
      });
      t.is(progress!.updated + (await own.updateMany(move, { ...query, cursor })).updated, 60);
      const visits = (await listOf(posts.values())).map((post) => post.visits);
      t.deepEqual(
        visits,
        upTo(90).map((at) => (at % 3 === 2 ? undefined : round + 1)),
      );
    });
  }
});

test('an offset beyond the rows that a listing keeps is still exact [slow]', async (t) => {
  const { run, numbers } = openRows({ nodes: 1 });
  await run(async () => {
    await numbers.setMany(upTo(10_010).map((at) => [keyAt(at), at]));
    t.deepEqual(await listOf(numbers.values({ offset: 10_007, limit: 2 })), [10_007, 10_008]);
    t.is(await numbers.first({ offset: Number.MAX_SAFE_INTEGER }), undefined);
  });
});
