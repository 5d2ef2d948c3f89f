/** Tests that each option of maps and of their requests has an effect. */
import test from 'ava';
import { json } from '../../lib/core/base/json.ts';
import type {
  changeOptionNames,
  clearOptionNames,
  listOptionNames,
  mapOptionNames,
  readOptionNames,
  removeOptionNames,
  storeOptionNames,
  updateOptionNames,
} from '../../lib/maps/api/options/options.ts';
import type { ClusterMap } from '../../lib/maps/api/public/cluster-map.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';

type Numbers = ClusterMap<number>;

interface Fixture {
  readonly cluster: SimulatedCluster;
  readonly map: Numbers;
}

/** Returns whether an option has taken effect. */
type Effect = (fixture: Fixture) => Promise<boolean>;

async function listOf<T>(values: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const value of values) list.push(value);
  return list;
}

const codeOf = (request: Promise<unknown>) =>
  request.then(
    () => null,
    (error: { code: string }) => error.code,
  );

/** Returns whether the item exists now and is gone after its TTL. */
async function expires({ cluster, map }: Fixture, key: string): Promise<boolean> {
  const before = await cluster.settle(map.has(key));
  await cluster.run(2000);
  return before && !(await cluster.settle(map.has(key)));
}

const isStale = async (request: Promise<unknown>) =>
  (await codeOf(request)) === 'RINGLET_CONTEXT_STALE';

/** Pauses all nodes, so that only the option can end the request. */
async function endsEarly(
  { cluster }: Fixture,
  begin: (options: { timeoutMs?: number; signal?: AbortSignal }) => Promise<unknown>,
  option: 'timeoutMs' | 'signal',
): Promise<boolean> {
  for (const id of cluster.nodeIds) cluster.node(id).pause();
  const aborter = new AbortController();
  const isTimeout = option === 'timeoutMs';
  const request = codeOf(begin(isTimeout ? { timeoutMs: 100 } : { signal: aborter.signal }));
  const beganMs = cluster.nowMs;
  if (!isTimeout) aborter.abort();
  const code = await cluster.settle(request);
  const expected = isTimeout ? 'RINGLET_TIMEOUT' : 'RINGLET_ABORTED';
  return code === expected && cluster.nowMs - beganMs < 1000;
}

/** Returns whether the request is rejected because its coordinator is unknown. */
const isNamed = async ({ cluster }: Fixture, request: Promise<unknown>) =>
  (await cluster.settle(codeOf(request))) === 'RINGLET_NODE_UNKNOWN';
const coordinator = 'nobody';

const ttlMs = 1000;

const ofMap: Record<keyof typeof mapOptionNames, Effect> = {
  onBackfillProgress: async ({ cluster }) => {
    let isDone = false;
    const map = cluster.map('reported', {
      indexes: { n: 'n' },
      onBackfillProgress: (progress) => {
        isDone = progress.isDone;
      },
    });
    await cluster.settle(map.count({ index: 'n' }));
    return isDone;
  },
  location: async ({ cluster }) => {
    await cluster.network.partition([['a']]);
    const read = cluster.map('m', { location: 'a' }).get('a');
    return (await cluster.settle(read.catch((error) => error.code))) === 'RINGLET_UNAVAILABLE';
  },
  keyType: async ({ cluster }) => {
    const keys = cluster.map('m', { keyType: 'bytes' }).keys({ limit: 1 });
    const [key] = await cluster.settle(listOf(keys));
    return key instanceof Uint8Array;
  },
  codec: async ({ cluster }) => {
    const codec = { ...json<number>(), decode: () => 7 };
    return (await cluster.settle(cluster.map('m', { codec }).get('a'))) === 7;
  },
  ttlMs: async ({ cluster }) => {
    const map = cluster.map<number>('m', { ttlMs });
    await cluster.settle(map.set('new', 1));
    return expires({ cluster, map }, 'new');
  },
  indexes: async ({ cluster }) => {
    const map = cluster.map<{ a: number }>('m', { indexes: { a: 'a' } });
    await cluster.settle(map.set('new', { a: 1 }));
    return (await cluster.settle(map.count({ index: 'a', equals: 1 }))) === 1;
  },
};

const ofSet: Record<keyof typeof storeOptionNames, Effect> = {
  timeoutMs: (on) => endsEarly(on, (options) => on.map.set('a', 2, options), 'timeoutMs'),
  signal: (on) => endsEarly(on, (options) => on.map.set('a', 2, options), 'signal'),
  ifVersion: ({ cluster, map }) => cluster.settle(isStale(map.set('a', 2, { ifVersion: '0' }))),
  ttlMs: async (on) => {
    await on.cluster.settle(on.map.set('a', 2, { ttlMs }));
    return expires(on, 'a');
  },
  expiresMs: async (on) => {
    await on.cluster.settle(on.map.set('a', 2, { expiresMs: on.cluster.wallMs + 1000 }));
    return expires(on, 'a');
  },
  coordinator: (on) => isNamed(on, on.map.set('a', 2, { coordinator })),
};

const ofUpdate: Record<keyof typeof updateOptionNames, Effect> = {
  timeoutMs: (on) => endsEarly(on, (options) => on.map.update('a', () => 2, options), 'timeoutMs'),
  signal: (on) => endsEarly(on, (options) => on.map.update('a', () => 2, options), 'signal'),
  ttlMs: async (on) => {
    await on.cluster.settle(on.map.update('a', () => 2, { ttlMs }));
    return expires(on, 'a');
  },
  expiresMs: async (on) => {
    const expiresMs = on.cluster.wallMs + 1000;
    await on.cluster.settle(on.map.update('a', () => 2, { expiresMs }));
    return expires(on, 'a');
  },
  coordinator: (on) =>
    isNamed(
      on,
      on.map.update('a', () => 2, { coordinator }),
    ),
  keepExpiry: async (on) => {
    await on.cluster.settle(on.map.set('a', 1, { ttlMs }));
    await on.cluster.settle(on.map.update('a', () => 2, { keepExpiry: true }));
    return expires(on, 'a');
  },
  withEntry: async ({ cluster, map }) => {
    const change = (_: unknown, { expiresMs }: { expiresMs?: unknown }) =>
      Number(expiresMs === null);
    return (await cluster.settle(map.update('a', change, { withEntry: true }))) === 1;
  },
};

const ofAdd: Record<keyof typeof changeOptionNames, Effect> = {
  timeoutMs: (on) => endsEarly(on, (options) => on.map.add('new', 2, options), 'timeoutMs'),
  signal: (on) => endsEarly(on, (options) => on.map.add('new', 2, options), 'signal'),
  ttlMs: async (on) => {
    await on.cluster.settle(on.map.add('new', 2, { ttlMs }));
    return expires(on, 'new');
  },
  expiresMs: async (on) => {
    await on.cluster.settle(on.map.add('new', 2, { expiresMs: on.cluster.wallMs + 1000 }));
    return expires(on, 'new');
  },
  coordinator: (on) => isNamed(on, on.map.add('new', 2, { coordinator })),
};

const ofDelete: Record<keyof typeof removeOptionNames, Effect> = {
  timeoutMs: (on) => endsEarly(on, (options) => on.map.delete('a', options), 'timeoutMs'),
  signal: (on) => endsEarly(on, (options) => on.map.delete('a', options), 'signal'),
  ifVersion: ({ cluster, map }) => cluster.settle(isStale(map.delete('a', { ifVersion: '0' }))),
  coordinator: (on) => isNamed(on, on.map.delete('a', { coordinator })),
};

/** Stops all nodes but one, so that only a single-replica read can succeed. */
const readsCopy = async ({ cluster, map }: Fixture, read: (map: Numbers) => Promise<unknown>) => {
  for (const id of cluster.nodeIds.slice(1)) cluster.node(id).kill();
  return (await cluster.settle(codeOf(read(map)))) === null;
};

const ofGet: Record<keyof typeof readOptionNames, Effect> = {
  timeoutMs: (on) => endsEarly(on, (options) => on.map.get('a', options), 'timeoutMs'),
  signal: (on) => endsEarly(on, (options) => on.map.get('a', options), 'signal'),
  copy: (on) => readsCopy(on, (map) => map.get('a', { copy: 'oldest' })),
  coordinator: (on) => isNamed(on, on.map.get('a', { coordinator })),
};

const lists =
  (expected: readonly number[], options: Parameters<Numbers['values']>[0]): Effect =>
  async ({ cluster, map }) =>
    String(await cluster.settle(listOf(map.values(options)))) === String(expected);

const ofList: Record<keyof typeof listOptionNames, Effect> = {
  timeoutMs: (on) => endsEarly(on, (options) => listOf(on.map.values(options)), 'timeoutMs'),
  signal: (on) => endsEarly(on, (options) => listOf(on.map.values(options)), 'signal'),
  copy: (on) => readsCopy(on, (map) => listOf(map.values({ copy: 'oldest' }))),
  group: lists([4], { group: 'g' }),
  gt: lists([2, 3, 4], { gt: 'a' }),
  gte: lists([2, 3, 4], { gte: 'b' }),
  lt: lists([1], { lt: 'b' }),
  lte: lists([1, 2], { lte: 'b' }),
  prefix: lists([2], { prefix: 'b' }),
  limit: lists([1, 2], { limit: 2 }),
  offset: lists([3, 4], { offset: 2 }),
  reverse: lists([4, 3, 2, 1], { reverse: true }),
  filter: lists([2, 4], { filter: (value) => value % 2 === 0 }),
};

/** Clears a range, and returns whether exactly the expected items remain. */
const clears =
  (left: readonly number[], options: Parameters<Numbers['clear']>[0]): Effect =>
  async ({ cluster, map }) => {
    const count = await cluster.settle(map.clear(options));
    const found = await cluster.settle(listOf(map.values()));
    return count === 4 - left.length && String(found) === String(left);
  };

const ofClear: Record<keyof typeof clearOptionNames, Effect> = {
  timeoutMs: (on) => endsEarly(on, (options) => on.map.clear(options), 'timeoutMs'),
  signal: (on) => endsEarly(on, (options) => on.map.clear(options), 'signal'),
  group: clears([1, 2, 3], { group: 'g' }),
  gt: clears([1], { gt: 'a' }),
  gte: clears([1], { gte: 'b' }),
  lt: clears([2, 3, 4], { lt: 'b' }),
  lte: clears([3, 4], { lte: 'b' }),
  prefix: clears([1, 3, 4], { prefix: 'b' }),
};

const calls = { map: ofMap, set: ofSet, update: ofUpdate, add: ofAdd, delete: ofDelete };
const effects: Record<string, Record<string, Effect>> = {
  ...calls,
  get: ofGet,
  list: ofList,
  clear: ofClear,
};

for (const [call, options] of Object.entries(effects)) {
  test(`maps: every ${call} option takes effect`, async (t) => {
    for (const [option, hasEffect] of Object.entries(options)) {
      const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
      const map = cluster.map<number>('m');
      await cluster.settle(Promise.all([map.set('a', 1), map.set('b', 2), map.set('c', 3)]));
      await cluster.settle(map.set(['g', 'x'], 4));
      await cluster.runUntilQuiet();
      t.true(await hasEffect({ cluster, map }), option);
    }
  });
}
