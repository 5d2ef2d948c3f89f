/** Compares index queries, offsets and bulk changes with a model that filters and sorts all items. */
import type { ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Cluster, ClusterMap, SnapshotMap, TransactionMap } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { keyAt, type Suite, upTo } from './fixture.ts';

export interface Post {
  readonly author: number;
  readonly rank: number;
  readonly tags: number[];
  readonly visits: number;
}

const rangesRejected = { code: 'RINGLET_OPTION_INVALID', message: /DynamoDB table/ };

type Model = Map<string, Post>;
type Posts = TransactionMap<Post>;

interface Filter {
  index?: keyof typeof indexes;
  equals?: number[];
  anyOf?: number[][];
  gte?: number;
  lt?: number;
}

export const indexes = {
  author: ['author'],
  feed: ['author', 'rank'],
  tag: ['tags'],
  tagged: ['tags', 'rank'],
  byRank: ['rank', 'tags'],
} as const;

const KEY_COUNT = 40;
const VALUE_COUNT = 5;

function drawPost(random: Prng): Post {
  const draw = () => random.int(VALUE_COUNT);
  return { author: draw(), rank: draw(), tags: upTo(random.int(4)).map(draw), visits: 0 };
}

function drawFilter(random: Prng): Filter {
  const index = random.pick(Object.keys(indexes)) as keyof typeof indexes;
  const fieldCount = indexes[index].length;
  const equalCount = random.chance(0.15) ? 0 : 1 + random.int(fieldCount);
  const draw = () => upTo(equalCount).map(() => random.int(VALUE_COUNT + 1));
  const filter: Filter = { index };
  if (equalCount > 0 && random.chance(0.25)) filter.equals = draw();
  else if (equalCount > 0) filter.anyOf = upTo(random.int(6)).map(draw);
  if (equalCount < fieldCount && random.chance(0.4)) filter.gte = random.int(VALUE_COUNT);
  if (equalCount < fieldCount && random.chance(0.4)) filter.lt = 1 + random.int(VALUE_COUNT);
  return filter;
}

/** Returns the keys that a query lists. Every value has one digit, so positions sort as text. */
function expectedKeys(model: Model, { index, equals, anyOf, gte = 0, lt = 10 }: Filter): string[] {
  const positions = new Set<string>();
  for (const [key, post] of model) {
    let entries = [''];
    for (const field of index ? indexes[index] : [])
      entries = entries.flatMap((start) => [post[field]].flat().map((value) => start + value));
    for (const values of anyOf ?? [equals ?? []]) {
      for (const entry of entries.filter((one) => one.startsWith(values.join('')))) {
        const rest = entry.slice(values.length);
        if (rest === '' || (gte <= Number(rest[0]) && Number(rest[0]) < lt))
          positions.add(`${rest} ${key}`);
      }
    }
  }
  return [...positions].sort().map((position) => position.split(' ')[1]!);
}

export async function checkReads(
  t: ExecutionContext,
  random: Prng,
  posts: SnapshotMap<Post>,
  model: Model,
) {
  const filter = random.chance(0.2) ? {} : drawFilter(random);
  const [reverse, offset, limit] = [
    random.chance(0.5),
    random.pick([0, 0, 1, 7, 99]),
    random.pick([1, 3, 50]),
  ];
  const all = expectedKeys(model, filter);
  const keys = (reverse ? all.toReversed() : all).slice(offset);
  const query = { ...filter, reverse, offset } as { reverse: boolean };
  const message = JSON.stringify({ ...query, limit });
  const entries = keys.map((key) => [key, model.get(key)]);
  const checks = [
    async () => t.is(await posts.count(filter as object), all.length, message),
    async () => t.deepEqual(await listOf(posts.keys(query)), keys, message),
    async () =>
      t.deepEqual(await listOf(posts.keys({ ...query, limit })), keys.slice(0, limit), message),
    async () =>
      t.deepEqual(
        await listOf(posts.entries({ ...query, limit })),
        entries.slice(0, limit),
        message,
      ),
    async () => t.deepEqual((await posts.first(query))?.value, model.get(keys[0]!), message),
    async () => {
      const paged = [];
      let cursor: string | null = null;
      do {
        const page: Awaited<ReturnType<Posts['page']>> = await posts.page({
          ...query,
          limit: 4 * limit,
          cursor,
        });
        paged.push(...page.items.map(({ key, value }) => [key, value]));
        cursor = page.cursor;
      } while (cursor !== null);
      t.deepEqual(paged, entries, message);
    },
  ];
  // Each read finds the caches in another state.
  for (const check of random.shuffle(checks)) await check();
}

export async function change(t: ExecutionContext, random: Prng, posts: Posts, model: Model) {
  const filter = drawFilter(random);
  const keys = new Set(expectedKeys(model, filter));
  const options = filter as { index: string };
  if (random.chance(0.3)) {
    t.is(await posts.clear(options), keys.size, JSON.stringify(filter));
    for (const key of keys) model.delete(key);
  } else {
    // The item moves forward in every index.
    const next = (value: number) => Math.min(VALUE_COUNT, value + 1);
    const move = ({ author, rank, tags, visits }: Post) => ({
      author: next(author),
      rank: next(rank),
      tags: tags.map(next),
      visits: visits + 1,
    });
    t.is((await posts.updateMany(move, options)).updated, keys.size, JSON.stringify(filter));
    for (const key of keys) model.set(key, move(model.get(key)!));
  }
  const added = upTo(6).map(() => [keyAt(random.int(KEY_COUNT)), drawPost(random)] as const);
  await posts.setMany(added);
  for (const [key, post] of added) model.set(key, post);
}

export async function load(t: ExecutionContext, posts: ClusterMap<Post>, label: string) {
  t.log(`seed ${seed}`);
  const random = new Prng(seed).split(label);
  const model: Model = new Map(upTo(KEY_COUNT).map((at) => [keyAt(at), drawPost(random)]));
  await posts.setMany(model);
  return { random, model };
}

export function testQueryModel(test: Suite): void {
  test('random queries and bulk changes agree with a model [slow]', async (t, stores) => {
    const maps = stores.both<Post>({ indexes });
    const { random, model } = await load(t, maps[0], 'maps');
    for (let round = 0; round < 8; round++) {
      for (let count = 0; count < 5; count++) await checkReads(t, random, random.pick(maps), model);
      await change(t, random, random.pick(maps), model);
    }
    t.deepEqual(Object.fromEntries(await listOf(maps[1].entries())), Object.fromEntries(model));
  });

  test('random queries in a transaction see its own writes [slow]', async (t, stores) => {
    const maps = stores.both<Post>({ indexes });
    if (!stores.traits.hasNodes) {
      const counted = (stores.one as Cluster).transaction((tx) => tx.map(maps[0]).count());
      return void (await t.throwsAsync(counted, rangesRejected));
    }
    const { random, model } = await load(t, maps[0], 'transactions');
    for (const [at, store] of ([stores.one, stores.other] as Cluster[]).entries()) {
      await store.transaction(async (tx) => {
        const posts = tx.map(maps[at]!);
        for (let round = 0; round < 4; round++) {
          await change(t, random, posts, model);
          for (let count = 0; count < 3; count++) await checkReads(t, random, posts, model);
        }
      });
    }
    t.deepEqual(Object.fromEntries(await listOf(maps[1].entries())), Object.fromEntries(model));
  });

  test('random queries in a snapshot ignore later writes [slow]', async (t, stores) => {
    const maps = stores.both<Post>({ indexes });
    if (!stores.traits.hasNodes) {
      const counted = (stores.one as Cluster).snapshot((view) => view.map(maps[0]).count());
      return void (await t.throwsAsync(counted, rangesRejected));
    }
    const { random, model } = await load(t, maps[0], 'snapshots');
    for (const [at, store] of ([stores.one, stores.other] as Cluster[]).entries()) {
      const before = new Map(model);
      await store.snapshot(async (view) => {
        for (let round = 0; round < 3; round++) {
          for (let count = 0; count < 5; count++)
            await checkReads(t, random, view.map(maps[at]!), before);
          await change(t, random, maps[0], model);
        }
      });
    }
  });
}
