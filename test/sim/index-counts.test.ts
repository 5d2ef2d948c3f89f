/** Tests the rules by which index counts and key listings avoid reading items, in virtual time. */
import test from 'ava';
import type { Client, ScanResult } from '../../lib/client/client.ts';
import {
  INDEXED_PREFIX,
  indexPrefix,
  mapPrefix,
  type RequestId,
  SEQUENCE_KEY,
} from '../../lib/core/base/address.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { emptyPage } from '../../lib/core/protocol/messages.ts';
import { bytes, json } from '../../lib/index.ts';
import { restoreIndexEntry } from '../../lib/maps/api/index/map-indexes.ts';
import { environmentOf } from '../../lib/maps/api/internal.ts';
import type { ItemLocation } from '../../lib/maps/contract/format/item.ts';
import { MapMetadata } from '../../lib/recovery/map-metadata.ts';
import type { World } from '../../lib/simulator/model-host/world/world.ts';
import type { SimulatedClusterOptions } from '../../lib/simulator.ts';
import { atEachMoment, endOf, openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { listOf } from '../helpers/runner/list-of.ts';

interface Value {
  readonly v: number | readonly number[];
  readonly note?: string;
}

const ENTRIES = indexPrefix('m', 0).slice(0, -2);
const ITEMS: string = mapPrefix('m');
const ALL = { index: 'v' } as const;
const usual = json<Value>();

/** A map with the items `a`, `b` and `c`, whose indexed values are 1, 2 and 3. */
async function open(options: SimulatedClusterOptions = {}) {
  const cluster = openSmallCluster({ requestTimeoutMs: 4000, ...options });
  const clock = { skewMs: 0 };
  const spy = {
    readCount: 0,
    decodeCount: 0,
    /** Writes of the keys with this prefix fail. */
    failing: null as string | null,
    entryWrites: [] as Parameters<Client['startPut']>[],
  };
  const decode = (value: Uint8Array): Value => {
    spy.decodeCount++;
    return usual.decode(value);
  };
  const codec = { name: 'counting', encode: usual.encode, decode };
  const start = () => {
    const process = replaceSequencer(cluster, {}, clock);
    const { client } = process.environment;
    const { startPut, startGet } = client;
    const spies: Partial<Client> = {
      recall: (_location, _settings, onDone) => onDone(false),
      startGet(...request) {
        if (request[1].startsWith(ITEMS)) spy.readCount++;
        return startGet(...request);
      },
      startPut(...request) {
        if (request[1].startsWith(ENTRIES)) spy.entryWrites.push(request);
        if (spy.failing === null || !request[1].startsWith(spy.failing))
          return startPut(...request);
        request[5](new RingletError('RINGLET_UNAVAILABLE', 'injected', { definite: true }));
        return 0 as RequestId;
      },
    };
    Object.assign(client, spies);
    return process;
  };
  const shop = {
    cluster,
    world: Reflect.get(cluster, 'world') as World,
    clock,
    spy,
    process: start(),
    map: cluster.map<Value>('m', { codec, indexes: { v: 'v' } }),
    async restart(how: 'close' | 'crash', whileClosed = () => {}) {
      if (how === 'crash') shop.process.crash();
      else await cluster.settle(Promise.resolve(shop.process.items.close()));
      whileClosed();
      shop.process = start();
      shop.map = cluster.map<Value>('m', { codec });
    },
    async failing(prefix: string, write: () => Promise<unknown>) {
      spy.failing = prefix;
      await cluster.settle(endOf(write()));
      spy.failing = null;
    },
    /** Returns the count and the number of items that it has read. */
    async count(conditions: object = {}) {
      await cluster.settle(shop.map.indexNames());
      await cluster.run(200);
      spy.readCount = 0;
      return [await cluster.settle(shop.map.count({ ...ALL, ...conditions })), spy.readCount];
    },
    total: async () => (await shop.count())[0],
  };
  await cluster.settle(
    shop.map.setMany(['a', 'b', 'c'].map((key, at) => [key, { v: at + 1 }] as const)),
  );
  return shop;
}

test('counts and keys read no items, and other queries decode each value once', async (t) => {
  const { cluster, map, spy, count } = await open();
  await cluster.settle(map.set('c', { v: [3, 4, 4] }));
  await cluster.run(100);
  spy.decodeCount = 0;
  t.deepEqual(await count(), [4, 0]);
  t.deepEqual(await count({ equals: 4 }), [1, 0]);
  t.deepEqual(await count({ gt: 1, reverse: true }), [3, 0]);
  t.deepEqual(await count({ limit: 2 }), [2, 0]);
  t.deepEqual(await cluster.settle(listOf(map.keys(ALL))), ['a', 'b', 'c', 'c']);
  t.deepEqual([spy.decodeCount, spy.readCount], [0, 0]);
  await cluster.settle(listOf(map.values({ ...ALL, lt: 4 })));
  t.is(spy.decodeCount, 3);
  await cluster.settle(map.page({ ...ALL, lt: 4 }));
  t.is(spy.decodeCount, 6);
});

test('a write that keeps the indexed fields and the expiry touches no entry', async (t) => {
  const { cluster, map, spy } = await open();
  await cluster.settle(map.set('c', { v: [3, 4] }));
  await cluster.run(100);
  spy.entryWrites = [];
  await cluster.settle(map.set('c', { v: [4, 3] }));
  await cluster.settle(map.updateMany((value) => ({ ...value, note: 'x' })));
  await cluster.settle(
    cluster.transaction(
      [
        [map, 'a'],
        [map, 'b'],
      ],
      () => [{ v: 1 }, { v: 2 }],
    ),
  );
  t.is(spy.entryWrites.length, 0);
});

test('a count follows expiry times that are shortened or extended', async (t) => {
  const { cluster, map, count } = await open();
  await cluster.settle(map.set('a', { v: 1 }, { ttlMs: 1000 }));
  await cluster.settle(map.set('b', { v: 2 }, { ttlMs: 1000 }));
  await cluster.settle(map.set('b', { v: 2 }));
  t.deepEqual(await count(), [3, 0]);
  await cluster.run(1000);
  t.deepEqual(await count(), [2, 0]);
});

test('a count ignores a deleted expired item after the clock is set back', async (t) => {
  const { cluster, map, clock, total } = await open();
  const watch = map.watch();
  void watch.next();
  await cluster.settle(map.set('a', { v: 1 }, { ttlMs: 1000 }));
  await cluster.run(1500);
  clock.skewMs = -1000;
  t.false(await cluster.settle(map.has('a')));
  t.is(await total(), 2);
});

test('a count repairs the entries of failed writes and failed removals', async (t) => {
  const { map, failing, count, total } = await open();
  await failing(ITEMS, () => map.set('d', { v: 4 }));
  t.deepEqual(await count(), [3, 1]);
  await failing(ENTRIES, () => map.delete('a'));
  t.is(await total(), 2);
  t.deepEqual(await count(), [2, 0]);
  // Unlike a delete, a bulk call does not defer its removals.
  await failing(ENTRIES, () => map.clear({ prefix: 'b' }));
  t.is(await total(), 1);
});

test('a failed entry write has no effect if it arrives after the repair', async (t) => {
  const { cluster, map, spy, process, failing, count, total } = await open();
  await cluster.settle(map.set('d', { v: 4 }, { ttlMs: 2000 }));
  await failing(ENTRIES, () => map.set('d', { v: 4 }));
  const [partition, key, write, settings] = spy.entryWrites.at(-1)!;
  t.is(await total(), 4);
  process.environment.client.startPut(
    partition,
    key,
    write,
    settings,
    () => {},
    () => t.fail(),
  );
  await cluster.run(2000);
  t.deepEqual(await count(), [3, 0]);
});

test('a slow removal does not hide the failure of a later write', async (t) => {
  const { cluster, map, process, failing, total } = await open();
  process.delays.answer = (key) => (key.startsWith(ENTRIES) ? 100 : 0);
  // A bulk call does not defer its removals, so the entry stays pending until the reply arrives.
  await cluster.settle(map.clear({ prefix: 'a' }));
  process.delays.answer = () => 0;
  await failing(ITEMS, () => map.set('a', { v: 1 }));
  t.is(await total(), 2);
});

test('an item that moves during a count is counted once', async (t) => {
  for (const isCountFirst of [true, false]) {
    await atEachMoment(async (interrupt, moment) => {
      const { cluster, map, process, total } = await open({ partitions: 32 });
      await total();
      process.delays.request = (key) => (key.startsWith(ITEMS) ? 8 : 0);
      const count = async () => t.is(await map.count(ALL), 3, moment);
      const move = () => Promise.all(['a', 'b', 'c'].map((key, at) => map.set(key, { v: at + 7 })));
      const [first, second] = isCountFirst ? [count, move] : [move, count];
      t.is(await interrupt(cluster, first(), () => cluster.settle<unknown>(second())), 'ok');
    }, 5);
  }
});

test('a write that fails during a slow count is not counted', async (t) => {
  const { cluster, map, process, failing, total } = await open();
  await total();
  const { client } = process.environment;
  const { startScan } = client;
  const delayed: Client['startScan'] = (...request) =>
    void cluster.sleep(100).then(() => startScan(...request));
  Object.assign(client, { startScan: delayed });
  const count = map.count({ ...ALL, equals: 1 });
  await cluster.run(10);
  await failing(ITEMS, () => map.set('d', { v: 1 }));
  t.is(await cluster.settle(count), 1);
});

test('a count of many slices is exact while items move [slow]', async (t) => {
  const cluster = openSmallCluster({ requestTimeoutMs: 4000 });
  const map = cluster.map('m', { indexes: { v: ['kind', 'v'] } });
  const length = 600;
  await cluster.settle(
    map.setMany(Array.from({ length }, (_, v) => [`${v}`, { kind: 1, v }] as const)),
  );
  const move = async (first: number) => {
    for (let v = first; v < length; v += 37) await map.set(`${v}`, { kind: 1, v: length - v });
  };
  const moves = Promise.all([0, 10, 300].map(move));
  for (let round = 0; round < 6; round++)
    t.is(await cluster.settle(map.count({ ...ALL, equals: 1 })), length);
  await cluster.settle(moves);
});

test('counts and keys omit a concurrent write that fails', async (t) => {
  const { cluster, map, spy, process, total } = await open();
  await total();
  spy.failing = ITEMS;
  process.delays.answer = () => 100;
  void endOf(map.set('d', { v: 4 }));
  await cluster.run(20);
  const results = Promise.all([map.count(ALL), listOf(map.keys(ALL))]);
  t.deepEqual(await cluster.settle(results), [3, ['a', 'b', 'c']]);
});

test('keys omit an entry that appeared and disappeared during the listing', async (t) => {
  const { cluster, map, process, failing, total } = await open();
  await total();
  const { client } = process.environment;
  const { scan } = client;
  const delayed: Client['scan'] = (...request) => cluster.sleep(100).then(() => scan(...request));
  Object.assign(client, { scan: delayed });
  process.delays.pageMs = 1000;
  const keys = listOf(map.keys({ ...ALL, equals: 4 }));
  await cluster.run(10);
  await failing(ITEMS, () => map.set('d', { v: 4 }));
  await total();
  t.deepEqual(await cluster.settle(keys), []);
});

test('a clean shutdown keeps an index exact, unless an entry is pending', async (t) => {
  const shop = await open();
  await shop.total();
  await shop.cluster.settle(shop.map.delete('c'));
  await shop.restart('close');
  t.deepEqual(await shop.count(), [2, 0]);
  await shop.failing(ENTRIES, () => shop.map.delete('a'));
  await shop.restart('close');
  t.is(await shop.total(), 1);
  // No intent removes the entry of a write that has failed to store its item.
  await shop.failing(ITEMS, () => shop.map.set('d', { v: 4 }));
  await shop.restart('close');
  t.is(await shop.total(), 1);
});

test('after a crash, each range is verified once', async (t) => {
  const shop = await open();
  await shop.restart('close');
  await shop.cluster.settle(shop.map.set('c', { v: 3, note: 'x' }));
  await shop.failing(ITEMS, () => shop.map.set('c', { v: 4 }));
  await shop.failing(ENTRIES, () => shop.map.set('b', { v: 2 }, { ttlMs: 3000 }));
  await shop.restart('crash');
  t.deepEqual(await shop.count({ equals: 1 }), [1, 1]);
  t.deepEqual(await shop.count({ equals: 1 }), [1, 0]);
  t.is(await shop.total(), 3);
  await shop.cluster.run(3000);
  t.deepEqual(await shop.count(), [2, 0]);
});

test('no range is verified while a replica that may hold a stale entry is down', async (t) => {
  const shop = await open();
  await shop.total();
  await shop.failing(ENTRIES, () => shop.map.set('d', { v: 4 }));
  await shop.restart('close');
  shop.cluster.node('a').kill();
  await shop.total();
  t.deepEqual(await shop.count(), [3, 3]);
});

test('a write with unknown entries makes the next count verify the index', async (t) => {
  const { cluster, total } = await open();
  await total();
  await cluster.settle(cluster.map('m', { codec: bytes }).delete('a'));
  t.is(await total(), 2);
});

test('a restored corrupt entry is not counted', async (t) => {
  const { cluster, map, spy, process, total } = await open();
  await cluster.settle(map.delete('a'));
  await total();
  const [partition, recordKey] = spy.entryWrites.findLast(([, key]) => key.endsWith('a'))!;
  const entry: ItemLocation = { partition, recordKey };
  await cluster.settle(restoreIndexEntry(process.items, entry, settingsOf({ n: 3, r: 2, w: 2 })));
  t.is(await total(), 2);
});

test('a count omits the items of a wiped node, whichever process wiped it', async (t) => {
  for (const isOtherProcess of [false, true]) {
    for (const node of ['a', 'b', 'c']) {
      const shop = await open({ replication: { n: 1 } });
      const { cluster } = shop;
      await shop.total();
      if (isOtherProcess) await shop.restart('close');
      cluster.node(node).wipe();
      cluster.heal();
      await cluster.run(1000);
      if (isOtherProcess) await shop.restart('close');
      // The node may have held the definition of the index.
      if ((await cluster.settle(shop.map.indexNames())).length === 0) continue;
      const total = await shop.total();
      t.is(total, (await cluster.settle(listOf(shop.map.values(ALL)))).length, node);
    }
  }
});

test('the state of a clean shutdown is void after a rollback or a recovery', async (t) => {
  const shop = await open();
  const { cluster, world } = shop;
  await shop.total();
  await shop.restart('close', () => {
    const stores = new Map(world.nodes.map((node) => [world.nameOf(node), world.store(node)]));
    new MapMetadata(world.ring, stores).resetIndexes(() => true);
    world.killProcess();
    for (const node of world.nodes) world.restart(node);
  });
  await shop.count({ limit: 1 });
  t.deepEqual(await shop.count(), [3, 3]);
  await shop.restart('close', () => {
    const openEvents = [{ type: 'store', status: 'rolled-back' }];
    Object.assign(Reflect.get(cluster, 'mapEnvironment'), { openEvents });
  });
  t.deepEqual(await shop.count(), [3, 3]);
});

test('a loss is not forgotten if its process crashes without using a map', async (t) => {
  for (const node of ['a', 'b', 'c']) {
    const shop = await open({ replication: { n: 1 } });
    const { cluster } = shop;
    await shop.total();
    await shop.restart('close');
    cluster.node(node).wipe();
    cluster.heal();
    await cluster.run(1000);
    await shop.restart('crash', () => {
      const openEvents = [{ type: 'store', status: 'recovered' }];
      Object.assign(Reflect.get(cluster, 'mapEnvironment'), { openEvents });
    });
    if ((await cluster.settle(shop.map.indexNames())).length === 0) continue;
    const total = await shop.total();
    t.is(total, (await cluster.settle(listOf(shop.map.values(ALL)))).length, node);
  }
});

test('an index that is declared again after a rollback ignores its earlier entries', async (t) => {
  const cluster = openSmallCluster();
  const first = replaceSequencer(cluster);
  const map = cluster.map<Value>('m', { indexes: { note: 'note' } });
  await cluster.settle(map.set('a', { v: 1 }));
  await cluster.run(200);
  // The nodes keep the entries of the second index, but lose its definition.
  const { client } = first.environment;
  const { startPut } = client;
  const losing: Client['startPut'] = (partition, key, ...rest) =>
    startPut(
      partition,
      key.startsWith(INDEXED_PREFIX) ? (`${mapPrefix('lost')}m` as typeof key) : key,
      ...rest,
    );
  Object.assign(client, { startPut: losing });
  const count = () => cluster.settle(cluster.map('m', { indexes: { v: 'v' } }).count(ALL));
  t.is(await count(), 1);
  first.crash();
  Object.assign(first.environment, { openEvents: [{ type: 'store', status: 'rolled-back' }] });
  replaceSequencer(cluster);
  await cluster.settle(cluster.map('m').delete('a'));
  await cluster.run(2000);
  t.is(await count(), 0);
});

test('a variant of the JSON codec omits an item that plain JSON has deleted', async (t) => {
  const cluster = openSmallCluster();
  const plain = json<Partial<Value>>();
  const codec = { ...plain, decode: (value: Uint8Array) => ({ v: 0, ...plain.decode(value) }) };
  const map = cluster.map<Partial<Value>>('m', { codec, indexes: { v: 'v' } });
  for (const query of [() => map.count(ALL), async () => (await listOf(map.keys(ALL))).length]) {
    await cluster.settle(map.set('a', {}));
    t.is(await cluster.settle(query()), 1);
    await cluster.settle(cluster.map('m').delete('a'));
    t.is(await cluster.settle(query()), 0);
  }
});

test('a failed write with unknown old entries does not shorten their expiry', async (t) => {
  const { cluster, map, failing, total } = await open();
  const value = { v: Array.from({ length: 101 }, (_, at) => at) };
  await cluster.settle(map.set('d', value, { ttlMs: 60_000 }));
  // The entries are now newer than their item, so the next write stores all of them again.
  await failing(ITEMS, () => map.set('d', value));
  await failing(ITEMS, () => map.set('d', value, { ttlMs: 1000 }));
  await cluster.run(1000);
  t.deepEqual(await cluster.settle(listOf(map.values({ ...ALL, equals: 50 }))), [value]);
  await cluster.settle(map.set('d', value, { ttlMs: 3000 }));
  t.is(await total(), 104);
  await cluster.run(3000);
  t.is(await total(), 3);
});

test('the first writes to a new map wait for its empty backfill, which would otherwise follow them', async (t) => {
  const cluster = openSmallCluster({});
  const { client } = environmentOf(cluster.map('m')) as unknown as { client: Client };
  const scan = client.scan.bind(client);
  await cluster.settle(cluster.map('other').set('k', 1));
  Object.assign(client, {
    scan: (...request: Parameters<typeof scan>) => cluster.sleep(100).then(() => scan(...request)),
  });
  const reports: unknown[] = [];
  const map = cluster.map<Value>('m', {
    indexes: { v: 'v' },
    onBackfillProgress: (progress) => reports.push(progress),
  });
  await cluster.settle(map.set('a', { v: 1 }));
  t.is(await cluster.settle(map.count(ALL)), 1);
  t.deepEqual(reports.at(-1), { completedCount: 0, isDone: true });
});

test('counts are exact if coordinators split their groups of partitions', async (t) => {
  const shop = await open();
  await shop.failing(ITEMS, () => shop.map.set('d', { v: 4 }));
  await shop.restart('crash');
  const { client } = shop.process.environment;
  const { startScan } = client;
  const splits = new Set<string>();
  const startSplitScan: Client['startScan'] = (wanted, settings, onDone, onFailed) => {
    const respond = (result: ScanResult): void => {
      if (wanted.partitions.length === 1) return onDone(result);
      splits.add(`${wanted.content} of ${wanted.from.startsWith(ENTRIES) ? 'entries' : 'items'}`);
      onDone({ ...result, page: emptyPage, count: 0, mustSplit: true });
    };
    return startScan(wanted, settings, respond, onFailed);
  };
  const spies: Partial<Client> = {
    startScan: startSplitScan,
    scan: (wanted, settings) =>
      new Promise((resolve, reject) => startSplitScan(wanted, settings, resolve, reject)),
  };
  Object.assign(client, spies);
  Object.assign(Reflect.get(environmentOf(shop.map), 'client') as Client, { scan: spies.scan });
  await shop.total();
  await shop.cluster.run(30_000);
  t.is(await shop.total(), 3);
  t.is(await shop.cluster.settle(shop.map.count()), 3);
  for (const split of ['values of entries', 'count of entries', 'count of items'])
    t.true(splits.has(split), split);
});

test('a shutdown record that is rewritten under another number has no exact ranges', async (t) => {
  const { world, restart, count } = await open();
  await restart('close', () => {
    const stores = new Map(world.nodes.map((node) => [world.nameOf(node), world.store(node)]));
    const metadata = new MapMetadata(world.ring, stores);
    const { sequenceNumber, value } = Reflect.get(metadata, 'read').call(metadata, SEQUENCE_KEY);
    Reflect.get(metadata, 'write').call(metadata, SEQUENCE_KEY, sequenceNumber + 1, value);
    for (const node of world.nodes) {
      world.store(node).commit();
      world.crash(node);
      world.restart(node);
    }
  });
  t.not((await count())[1], 0);
});
