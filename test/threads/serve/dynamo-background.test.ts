/** Tests the background work of DynamoDB tables, with individual steps delayed or failing at the worst moment. */
import test, { type ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import {
  queryIndex,
  queryTable,
  scanIndex,
  scanTable,
} from '../../../lib/emulators/dynamo/operations/item-listings.ts';
import { getRecords, getShardIterator } from '../../../lib/emulators/dynamo/operations/streams.ts';
import { updateTable } from '../../../lib/emulators/dynamo/operations/tables.ts';
import { Catalog } from '../../../lib/emulators/dynamo/tables/catalog.ts';
import type { DynamoCluster } from '../../../lib/emulators/dynamo/tables/dynamo-cluster.ts';
import { ReplicationLag } from '../../../lib/emulators/dynamo/tables/recent-changes.ts';
import {
  entryKeyOf,
  type SecondaryIndex,
} from '../../../lib/emulators/dynamo/tables/secondary-index.ts';
import {
  changeItems,
  STRONGLY_CONSISTENT,
} from '../../../lib/emulators/dynamo/tables/table-items.ts';
import type {
  TableRecord,
  TableSettings,
} from '../../../lib/emulators/dynamo/tables/table-record.ts';
import type { Item } from '../../../lib/emulators/dynamo/values/attribute-value.ts';
import { keyOfItem, sortBytes } from '../../../lib/emulators/dynamo/values/key-schema.ts';
import { Cluster, type ClusterMap, RingletError } from '../../../lib/index.ts';
import { askUntil, WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import { seed } from '../../helpers/runner/seed.ts';

const limits = { keyBytesMax: 8192 };
const options = {
  nodes: 1,
  threads: 1,
  durability: 'memory',
  requestTimeoutMs: 30_000,
  limits,
} as const;
const shared = await Cluster.open(options);
test.after.always(() => shared.close());

/** Called before a step. `name` is that of the map, or '' for a transaction. */
type Hook = (name: string) => Promise<void> | void;

/** Opens a catalog whose writes can be delayed by hooks. */
function openCatalogue(cluster = shared): {
  catalog: Catalog;
  hooks: { before: Hook; after: Hook };
} {
  const hooks: { before: Hook; after: Hook } = { before: () => {}, after: () => {} };
  const around =
    <Given extends unknown[], T>(name: string, work: (...given: Given) => Promise<T>) =>
    async (...given: Given) => {
      await hooks.before(name);
      const result = await work(...given);
      await hooks.after(name);
      return result;
    };
  const map = (name: string, options: object) =>
    new Proxy(cluster.map(name, options), {
      get(target, member) {
        const value = Reflect.get(target, member);
        const isWrite = member === 'set' || member === 'update';
        return isWrite ? around(name, value.bind(target)) : value;
      },
    });
  const transaction = around('', cluster.transaction.bind(cluster) as never);
  return { catalog: Catalog.of({ map, transaction } as unknown as DynamoCluster), hooks };
}

/** Blocks the first step that matches `isMeant`. */
function holdOne(isMeant: (name: string) => boolean) {
  const [reached, free] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let isOver = false;
  const hook: Hook = async (name) => {
    if (isOver || !isMeant(name)) return;
    isOver = true;
    reached.resolve();
    await free.promise;
  };
  return { hook, reached: reached.promise, free };
}

const keys = { partition: { name: 'id', type: 'S' }, sort: null } as const;
const settings: TableSettings = {
  keys,
  billingMode: 'PAY_PER_REQUEST',
  readUnits: 0,
  writeUnits: 0,
  isProtected: false,
  indexes: [],
  stream: null,
  expiryAttribute: null,
  tags: {},
};
const stream = { view: 'NEW_IMAGE', label: '2020-01-01T00:00:00.000' } as const;

let indexCount = 0;
const newIndex = (isFilling: boolean): SecondaryIndex => ({
  name: 'byTeam',
  id: `index${indexCount++}`,
  kind: 'global',
  isFilling,
  projection: 'ALL',
  included: [],
  readUnits: 0,
  writeUnits: 0,
  keys: { partition: { name: 'team', type: 'S' }, sort: null },
});
const withIndexes = (indexes: readonly SecondaryIndex[]) => (record: TableRecord) => ({
  ...record,
  indexes,
});

const itemOf = (id: string) => ({ id: { S: id }, team: { S: 'red' } });
const primaryKeyOf = (id: string) => keyOfItem(keys, itemOf(id));

async function put(catalog: Catalog, name: string, id: string): Promise<void> {
  await (await catalog.table(name)).items.put(primaryKeyOf(id), itemOf(id));
}

/** Waits until an item is in the table's index, and returns the IDs of all indexed items. */
async function indexedOnce(catalog: Catalog, name: string, id: string): Promise<string[]> {
  return askUntil(
    () => indexed(catalog, name),
    (ids) => ids.includes(id),
  );
}

async function indexed(
  catalog: Catalog,
  name: string,
  lag: ReplicationLag | null = null,
): Promise<string[]> {
  const table = await catalog.table(name);
  const [index] = table.record.indexes;
  const found: string[] = [];
  for await (const item of scanIndex(table, index!, { index: 0, count: 1 }, null, { lag }))
    found.push((item.id as { S: string }).S);
  return found.sort();
}

async function untilFilled(catalog: Catalog, name: string): Promise<void> {
  const table = await catalog.table(name);
  await askUntil(() => !table.record.indexes[0]!.isFilling);
}

test('a table can be deleted while its index is being backfilled', async (t) => {
  const { catalog, hooks } = openCatalogue();
  const record = await catalog.create('gone', settings);
  const table = await catalog.table('gone');
  await put(catalog, 'gone', 'ann');
  const index = newIndex(true);
  let transactionCount = 0;
  // The first transaction adds the index, and the second records that the backfill is complete.
  const held = holdOne((name) => name === '' && ++transactionCount === 2);
  hooks.before = held.hook;
  await catalog.update('gone', withIndexes([index]));
  await held.reached;
  await catalog.drop(record);
  held.free.resolve();
  await t.notThrowsAsync(table.close());
  t.is(await catalog.find('gone'), undefined);
});

test('an index that is dropped and recreated includes all later writes', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('again', settings);
  for (const indexes of [[newIndex(true)], [], [newIndex(true)]]) {
    await catalog.update('again', withIndexes(indexes));
    if (indexes.length > 0) await untilFilled(catalog, 'again');
  }
  await checkOrder(t, catalog, hooks, 'again', async () => {
    await put(catalog, 'again', 'second');
  });
});

test('a new index includes writes that were in flight when it was created', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('busy', { ...settings, stream });
  await checkOrder(t, catalog, hooks, 'busy', async () => {
    await catalog.update('busy', withIndexes([newIndex(true)]));
    await untilFilled(catalog, 'busy');
    await put(catalog, 'busy', 'second');
  });
});

/** Runs `meanwhile` while a write is in flight, and checks that the index still includes that write. */
async function checkOrder(
  t: ExecutionContext,
  catalog: Catalog,
  hooks: { before: Hook },
  name: string,
  meanwhile: () => Promise<void>,
): Promise<void> {
  // A table with a stream is written by transactions.
  const held = holdOne((step) => step === '' || /^dynamodb \S{36}$/.test(step));
  hooks.before = held.hook;
  const first = put(catalog, name, 'first');
  await held.reached;
  await meanwhile();
  held.free.resolve();
  await first;
  await put(catalog, name, 'third');
  t.deepEqual(await indexedOnce(catalog, name, 'third'), ['first', 'second', 'third']);
}

test('a LATEST shard iterator returns writes that were in flight when it was created', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('latest', { ...settings, stream });
  const held = holdOne((name) => name === '');
  hooks.before = held.hook;
  const first = put(catalog, 'latest', 'first');
  await held.reached;
  const { ShardIterator } = (await getShardIterator(catalog, {
    StreamArn: `arn:aws:dynamodb:ddblocal:000000000000:table/latest/stream/${stream.label}`,
    ShardId: 'shardId-00000000000000000001-00000000',
    ShardIteratorType: 'LATEST',
  })) as { ShardIterator: string };
  held.free.resolve();
  await first;
  const { Records } = (await getRecords(catalog, { ShardIterator })) as { Records: unknown[] };
  t.is(Records.length, 1);
});

test('a disabled stream includes writes that were in flight when it was disabled', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('ending', { ...settings, stream });
  const StreamArn = `arn:aws:dynamodb:ddblocal:000000000000:table/ending/stream/${stream.label}`;
  const held = holdOne((name) => name === '');
  hooks.before = held.hook;
  const first = put(catalog, 'ending', 'first');
  await held.reached;
  await updateTable(catalog, {
    TableName: 'ending',
    StreamSpecification: { StreamEnabled: false },
  });
  const ShardId = 'shardId-00000000000000000001-00000000';
  const start = { StreamArn, ShardId, ShardIteratorType: 'TRIM_HORIZON' } as const;
  const { ShardIterator } = (await getShardIterator(catalog, start)) as { ShardIterator: string };
  type Page = { readonly Records: readonly unknown[]; readonly NextShardIterator: string };
  const early = (await getRecords(catalog, { ShardIterator })) as Page;
  t.deepEqual(early.Records, []);
  held.free.resolve();
  await first;
  const { catalog: later } = openCatalogue();
  for (const one of [catalog, later]) {
    const late = await getRecords(one, { ShardIterator: early.NextShardIterator });
    t.is((late as Page).Records.length, 1);
  }
});

test('a transaction that fails to start does not block later writes or table updates', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('plain', settings);
  await catalog.create('logged', { ...settings, stream });
  hooks.before = (name) => {
    if (name === 'dynamodb sequence') throw new RingletError('RINGLET_TIMEOUT', 'no node answers');
  };
  const tables = await Promise.all([catalog.table('plain'), catalog.table('logged')]);
  const changes = tables.map(({ items }) => ({
    items,
    key: primaryKeyOf('ann'),
    decide: () => itemOf('ann'),
  }));
  await t.throwsAsync(changeItems(changes), { code: 'RINGLET_TIMEOUT' });
  hooks.before = () => {};
  // Enabling a stream waits for the writes that are in flight.
  const addBoth = (record: TableRecord) => ({ ...record, stream, indexes: [newIndex(true)] });
  await within(catalog.update('plain', addBoth), () => 'the failed transaction');
  await within(changeItems(changes), () => 'the new stream');
  t.deepEqual(await indexedOnce(catalog, 'plain', 'ann'), ['ann']);
});

test('a stream records writes in commit order, even if one overtakes another', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('overtaken', { ...settings, stream });
  const { items, log } = await catalog.table('overtaken');
  const key = primaryKeyOf('ann');
  const versions = ['a', 'b', 'c', 'late'].map((S) => ({ ...itemOf('ann'), team: { S } }));
  const held = holdOne((name) => name === '');
  hooks.before = held.hook;
  const late = items.put(key, versions[3]);
  await held.reached;
  await Promise.all(versions.slice(0, 3).map((item) => items.put(key, item)));
  held.free.resolve();
  await late;
  const logged = [];
  for await (const { after } of log.read(0, 10)) logged.push(after);
  t.deepEqual(logged, versions);
  t.deepEqual(await items.get(key, STRONGLY_CONSISTENT), versions[3]);
});

test('clearing a table preserves a concurrent change to its settings', async (t) => {
  // All tables of a cluster are emptied.
  const cluster = await Cluster.open(options);
  t.teardown(() => cluster.close());
  const { catalog, hooks } = openCatalogue(cluster);
  await catalog.create('tagged', settings);
  await put(catalog, 'tagged', 'ann');
  const held = holdOne((name) => name === '');
  hooks.before = held.hook;
  const clearing = catalog.clear();
  await held.reached;
  const tags = { team: 'red' };
  await catalog.update('tagged', (record) => ({ ...record, tags }));
  held.free.resolve();
  await clearing;
  t.deepEqual((await catalog.table('tagged')).record.tags, tags);
  const stored: ClusterMap<TableRecord> = cluster.map('dynamodb tables');
  t.deepEqual((await stored.get(['all', 'tagged']))?.tags, tags);
});

test('a new index is maintained even if the response to its creation was lost', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('unsure', settings);
  hooks.after = (name) => {
    if (name === '') throw new RingletError('RINGLET_TIMEOUT', 'no node answers');
  };
  const add = () =>
    catalog.update('unsure', (record) => {
      if (record.indexes.length > 0) throw new Error('duplicate');
      return { ...record, indexes: [newIndex(true)] };
    });
  await t.throwsAsync(add(), { code: 'RINGLET_TIMEOUT' });
  hooks.after = () => {};
  await t.throwsAsync(add(), { message: 'duplicate' });
  await put(catalog, 'unsure', 'ann');
  t.deepEqual(await indexedOnce(catalog, 'unsure', 'ann'), ['ann']);
});

test('TTL: an item is kept if its expiry time is extended while it is being deleted', async (t) => {
  const { catalog, hooks } = openCatalogue();
  await catalog.create('extended', { ...settings, expiryAttribute: 'end' });
  const { items } = await catalog.table('extended');
  const seconds = Math.floor(Date.now() / 1000);
  const ending = (end: number) => ({ ...itemOf('ann'), end: { N: `${end}` } });
  await items.put(primaryKeyOf('ann'), ending(seconds - 1));
  const held = holdOne((name) => name === '');
  const ended = Promise.withResolvers<void>();
  hooks.before = held.hook;
  hooks.after = (name) => {
    if (name === '') ended.resolve();
  };
  await held.reached;
  await items.put(primaryKeyOf('ann'), ending(seconds + 3600));
  held.free.resolve();
  await ended.promise;
  t.deepEqual(await items.get(primaryKeyOf('ann'), STRONGLY_CONSISTENT), ending(seconds + 3600));
  await catalog.drop((await catalog.table('extended')).record);
});

test('TTL: only items that expired within the last five years are deleted, as in DynamoDB', async (t) => {
  const { catalog } = openCatalogue();
  await catalog.create('aged', { ...settings, expiryAttribute: 'end' });
  const { items } = await catalog.table('aged');
  const seconds = Math.floor(Date.now() / 1000);
  const daySeconds = 24 * 3600;
  const ends: Readonly<Record<string, object>> = {
    expired: { N: `${seconds - (5 * 365 - 1) * daySeconds}` },
    'a mistake': { N: `${seconds - (5 * 365 + 1) * daySeconds}` },
    'in milliseconds': { N: `${1000 * seconds}` },
    'no number': { S: `${seconds - 10}` },
  };
  const idsLeft = async () => {
    const found: string[] = [];
    for await (const { id } of items.all()) found.push((id as { S: string }).S);
    return found.sort();
  };
  // By the end of the third round, a complete sweep has visited all items.
  for (let round = 0; round < 3; round++) {
    for (const [id, end] of Object.entries(ends)) {
      await items.put(primaryKeyOf(id), { ...itemOf(id), end } as Item);
    }
    await askUntil(async () => !(await idsLeft()).includes('expired'));
  }
  t.deepEqual(await idsLeft(), ['a mistake', 'in milliseconds', 'no number']);
  await catalog.drop((await catalog.table('aged')).record);
});

test('an index read misses recent writes with injected lag, and sees them without it', async (t) => {
  const { catalog } = openCatalogue();
  await catalog.create('late', { ...settings, indexes: [newIndex(false)] });
  await put(catalog, 'late', 'first');
  await indexedOnce(catalog, 'late', 'first');
  catalog.registerLags(() => ({ readMs: 3_600_000, tableMs: 0, expiryMs: 0 }));
  await put(catalog, 'late', 'second');
  await (await catalog.table('late')).items.put(primaryKeyOf('first'), undefined);
  t.deepEqual(await indexed(catalog, 'late', new ReplicationLag(3_600_000)), ['first']);
  t.deepEqual(await indexed(catalog, 'late'), ['second']);
});

test('an index query sees a write immediately, even if one replica is partitioned', async (t) => {
  const cluster = await Cluster.open({ ...options, nodes: 3 });
  t.teardown(() => cluster.close());
  const { catalog } = openCatalogue(cluster);
  const index = newIndex(false);
  await catalog.create('cut off', { ...settings, indexes: [index] });
  const table = await catalog.table('cut off');
  await cluster.network.partition([['a'], ['b', 'c']]);
  for (let count = 1; count <= 30; count++) {
    await put(catalog, 'cut off', `${count}`);
    const found: Item[] = [];
    const items = queryIndex(table, index, Buffer.from('red'), {}, {});
    for await (const item of items) found.push(item);
    t.is(found.length, count);
  }
});

test('paginated stale reads of a table and its index match the earlier state of the table', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const { catalog } = openCatalogue();
  const index = {
    ...newIndex(false),
    keys: { partition: { name: 'team', type: 'S' }, sort: { name: 'age', type: 'N' } },
  } as const;
  const own = {
    partition: { name: 'town', type: 'S' },
    sort: { name: 'id', type: 'S' },
  } as const;
  await catalog.create('aging', { ...settings, keys: own, indexes: [index] });
  const table = await catalog.table('aging');
  const changeAny = async () => {
    const item = { town: { S: random.pick(['Ulm', 'Bern']) }, id: { S: `${random.int(15)}` } };
    const key = keyOfItem(own, item);
    if (random.int(4) === 0) return table.items.put(key, undefined);
    const team = { S: random.pick(['red', 'blue']) };
    return table.items.put(key, { ...item, team, age: { N: `${random.int(9)}` } });
  };
  const all = { index: 0, count: 1 };
  const gte = sortBytes(index.keys.sort, { N: '2' });
  const from = { gte: sortBytes(own.sort, { S: '12' }) };
  const read = async (limit: number, reverse: boolean, lag: ReplicationLag | null) => {
    const answers: string[] = [];
    const listing = { limit, reverse, lag };
    const reading = { copy: undefined, lag };
    const page = async (items: AsyncIterable<Item>) => {
      const found: Item[] = [];
      for await (const item of items) if (found.length < limit) found.push(item);
      answers.push(JSON.stringify(found));
      return found;
    };
    for (const team of ['red', 'blue'])
      await page(queryIndex(table, index, Buffer.from(team), { gte }, listing));
    for (const town of ['Ulm', 'Bern'])
      await page(queryTable(table, Buffer.from(town), from, listing, reading));
    const scans = [
      (after: Item | undefined) =>
        scanIndex(table, index, all, after ? entryKeyOf(index, own, after)! : null, listing),
      (after: Item | undefined) =>
        scanTable(table, all, after ? keyOfItem(own, after) : null, limit, reading),
    ];
    for (const scan of scans) {
      let found: Item[] = [];
      do found = await page(scan(found.at(-1)));
      while (found.length === limit);
    }
    return answers;
  };
  const readAll = (lag: ReplicationLag | null) =>
    Promise.all([3, 100].flatMap((count) => [read(count, false, lag), read(count, true, lag)]));
  for (let count = 0; count < 60; count++) await changeAny();
  for (let round = 0; round < 3; round++) {
    const before = await readAll(null);
    const unfollow = catalog.registerLags(() => ({ readMs: 3_600_000, tableMs: 0, expiryMs: 0 }));
    for (let count = 0; count < 4; count++) {
      await changeAny();
      t.deepEqual(await readAll(new ReplicationLag(3_600_000)), before);
    }
    t.notDeepEqual(await readAll(null), before);
    unfollow();
    await changeAny();
  }
});

test('a dropped index is cleaned up even if the process exits right after the drop', async (t) => {
  const { catalog } = openCatalogue();
  const index = newIndex(false);
  await catalog.create('shed', { ...settings, indexes: [index] });
  await put(catalog, 'shed', 'ann');
  await indexedOnce(catalog, 'shed', 'ann');
  await catalog.update('shed', withIndexes([]));
  const { catalog: later } = openCatalogue();
  await later.clearDropped(AbortSignal.timeout(WAIT_MS_MAX));
  const { items } = await catalog.table('shed');
  await t.throwsAsync(items.map.count({ index: index.id }), { message: /The map has no index/ });
});

test('index data in the format of earlier releases is deleted, and the index still works', async (t) => {
  const { catalog } = openCatalogue();
  const index = newIndex(false);
  const { id } = await catalog.create('old', { ...settings, indexes: [index] });
  const entries = shared.map(`dynamodb ${id} ${index.id}`);
  const positions = shared.map('dynamodb index positions');
  await Promise.all([entries.set('ann', itemOf('ann')), positions.set(id, 7)]);
  await put(catalog, 'old', 'ben');
  const { catalog: later } = openCatalogue();
  await later.clearDropped(AbortSignal.timeout(WAIT_MS_MAX));
  t.deepEqual([await entries.count(), await positions.count()], [0, 0]);
  t.deepEqual(await indexed(later, 'old'), ['ben']);
});
