/** Tests the calls with which the web UI reads and edits buckets, maps and tables. */

import {
  CreateTableCommand,
  type CreateTableCommandInput,
  DeleteItemCommand,
  DynamoDBClient,
  type GlobalSecondaryIndex,
  PutItemCommand,
} from '@aws-sdk/client-dynamodb';
import { GetCommand, PutCommand, QueryCommand } from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { Redis } from 'ioredis';
import { serve } from '../../../lib/emulators/serve.ts';
import { bytes, Cluster, json, string } from '../../../lib/index.ts';
import { createCalls } from '../../../lib/local-cluster/web-ui/calls.ts';
import {
  codeOfChange,
  type ItemChange,
} from '../../../lib/local-cluster/web-ui/items/change-code.ts';
import type { StoreName, ValueText } from '../../../lib/local-cluster/web-ui/items/item-view.ts';
import { openServedStores } from '../../../lib/local-cluster/web-ui/items/served-stores.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await Cluster.open({ nodes: 3, threads: 1, durability: 'memory' });
const server = await serve(cluster, { port: 0 });
const calls = createCalls(cluster, hostTime, { served: openServedStores(cluster) });
const client = new DynamoDBClient(settingsOf(server.url));
const redis = new Redis(server.redisUrl);
const all = { filter: [], after: null };

test.after.always(async () => {
  client.destroy();
  redis.disconnect();
  await server.close();
  await cluster.close();
});

const bucketOf = (name: string): StoreName => ({ kind: 'bucket', name });
const mapOf = (name: string): StoreName => ({ kind: 'map', name });
const tableOf = (name: string): StoreName => ({ kind: 'table', name });
const keysOfRedis: StoreName = { kind: 'redis', name: 'Redis' };

async function open(store: StoreName, key: unknown) {
  const item = await calls.readItem({ store, key });
  if (item === null) throw new Error(`${store.name} has no ${JSON.stringify(key)}`);
  return item;
}

async function labelsOf(store: StoreName, filter: string[] = []): Promise<string[]> {
  const labels: string[] = [];
  let after: unknown = null;
  do {
    const page = await calls.listItems({ store, filter, after });
    labels.push(...page.items.map(({ label }) => label.join('/')));
    after = page.next;
  } while (after !== null && labels.length < 1000);
  return labels;
}

test('web UI: saving an unedited value preserves its bytes in every format', async (t) => {
  const store = bucketOf('bytes');
  const bucket = cluster.bucket('bytes', { codec: bytes });
  const texts = [
    '{"a":[1,"é"]}',
    '{ "a": 1 }',
    '{"id":12345678901234567890}',
    'tea',
    '42',
    '',
    '\ufeff',
  ];
  const values = [...texts.map((text) => Buffer.from(text)), Uint8Array.of(0, 255, 10)];
  const formats = ['json', 'text', 'text', 'text', 'json', 'text', 'text', 'base64'];
  for (const [index, value] of values.entries()) {
    await bucket.set('key', new Uint8Array(value));
    const item = await open(store, 'key');
    t.is(item.values[0]!.format, formats[index]! as ValueText['format']);
    await calls.saveItem({ store, ...item, value: item.values[0]! });
    t.deepEqual(Buffer.from((await bucket.get('key')).value!), Buffer.from(value));
  }
});

test("web UI: saving preserves a bucket's replication factor, last-writer-wins setting and TTL", async (t) => {
  const ways = { lastWriterWins: true, replication: { n: 2, r: 2, w: 2 } } as const;
  const bucket = cluster.bucket('ways', { codec: string, ...ways, ttlMs: 3_600_000 });
  await bucket.set('a', 'one');
  const lines = async () => {
    const found: Record<string, unknown>[] = [];
    for await (const line of cluster.export({ buckets: ['ways'] })) found.push(JSON.parse(line));
    return found;
  };
  const [before] = await lines();
  const startMs = Date.now();
  const store = bucketOf('ways');
  const value: ValueText = { format: 'text', text: 'two' };
  await calls.saveItem({ store, ...(await open(store, 'a')), value });
  const [after] = await lines();
  const endOf = (line: object | undefined) => Number(Object(line).expiresMs);
  t.true(Math.abs(endOf(after) - endOf(before)) < 1000 + Date.now() - startMs);
  t.like(after, { ...before, text: 'two', expiresMs: endOf(after) });
  await calls.saveItem({ store, ...(await open(store, 'a')), value, ttlMs: 300_000 });
  t.true((await open(store, 'a')).expiresMs! < Date.now() + 301_000);
  await calls.saveItem({ store, ...(await open(store, 'a')), value, ttlMs: null });
  t.is((await open(store, 'a')).expiresMs, null);
  await calls.saveItem({ store, key: 'b', version: null, value });
  t.like((await lines())[1], { n: 2, lastWriterWins: true });
});

test('web UI: all keys of a bucket with a lower replication factor are listed', async (t) => {
  const bucket = cluster.bucket('single', { codec: json(), replication: { n: 1, r: 1, w: 1 } });
  const keys = Array.from({ length: 40 }, (_, index) => `key ${index + 10}`);
  await Promise.all(keys.map((key) => bucket.set(key, 1)));
  t.deepEqual(await labelsOf(bucketOf('single')), keys);
});

test('web UI: saving or deleting fails if the item has changed since it was read', async (t) => {
  const value: ValueText = { format: 'json', text: '"mine"' };
  const bucket = cluster.bucket('seen', { codec: json() });
  const map = cluster.map('seen');
  for (const [store, owner] of [
    [bucketOf('seen'), bucket],
    [mapOf('seen'), map],
  ] as const) {
    await owner.set('a', 'one');
    const item = await open(store, 'a');
    await owner.set('a', 'two');
    const stale = { code: 'RINGLET_CONTEXT_STALE' };
    await t.throwsAsync(calls.saveItem({ store, ...item, value }), stale);
    await t.throwsAsync(calls.removeItem({ store, ...item }), stale);
    await t.throwsAsync(calls.saveItem({ store, key: 'a', version: null, value }), stale);
    t.is((await open(store, 'a')).values[0]!.text, '"two"');
  }
});

test('web UI: all siblings are shown, and saving one resolves the conflict', async (t) => {
  const store = bucketOf('siblings');
  const bucket = cluster.bucket('siblings', { codec: string });
  for (const value of ['one', 'two']) await bucket.put('a', value);
  const item = await open(store, 'a');
  t.deepEqual(item.values.map(({ text }) => text).toSorted(), ['one', 'two']);
  const removal = await calls.removeItem({ store, ...item });
  t.is(await calls.readItem({ store, key: 'a' }), null);
  await calls.restoreItem(removal);
  t.is((await bucket.get('a')).siblings.length, 2);
  await calls.saveItem({ store, ...(await open(store, 'a')), value: item.values[0]! });
  t.deepEqual((await bucket.get('a')).siblings, [item.values[0]!.text]);
});

test('web UI: a delete can be undone unless the key has been written since', async (t) => {
  const map = cluster.map<string>('removed');
  const store = mapOf('removed');
  const key = ['ann', 'order 1'] as const;
  await map.set(key, 'one', { ttlMs: 3_600_000 });
  const { expiresMs } = await open(store, key);
  const remove = async () => calls.removeItem({ store, ...(await open(store, key)) });
  await calls.restoreItem(await remove());
  t.is(await map.get(key), 'one');
  t.true(Math.abs((await open(store, key)).expiresMs! - expiresMs!) < 1000);
  const removal = await remove();
  await map.set(key, 'other');
  await t.throwsAsync(calls.restoreItem(removal), { code: 'RINGLET_CONTEXT_STALE' });
  t.is(await map.get(key), 'other');
});

test('web UI: keys are paginated in order and can be filtered by prefix', async (t) => {
  const map = cluster.map('pages');
  const orders = Array.from({ length: 60 }, (_, index) => `order ${index + 100}`);
  await Promise.all([
    ...orders.map((order) => map.set(['ann', order], 1)),
    ...['an', 'ann', 'anna', 'bob'].map((key) => map.set(key, 1)),
    map.set(['anna', 'x'], 1),
    map.set(new Uint8Array([255]), 1),
  ]);
  const ofAnn = orders.map((order) => `ann/${order}`);
  const store = mapOf('pages');
  t.deepEqual(await labelsOf(store), ['an', 'ann', ...ofAnn, 'anna', 'anna/x', 'bob', '0xff']);
  t.deepEqual(await labelsOf(store, ['ann']), ['ann', ...ofAnn, 'anna', 'anna/x']);
  t.deepEqual(await labelsOf(store, ['ann', 'order 11']), ofAnn.slice(10, 20));
  const bucket = cluster.bucket('pages', { codec: json() });
  await Promise.all(orders.map((key) => bucket.set(key, 1)));
  t.deepEqual(await labelsOf(bucketOf('pages')), orders);
  t.deepEqual(await labelsOf(bucketOf('pages'), ['order 12']), orders.slice(20, 30));
});

test('web UI: large values are truncated and read-only', async (t) => {
  const bucket = cluster.bucket('large', { codec: string });
  await bucket.set('a', 'é'.repeat(500_000));
  const store = bucketOf('large');
  const { items } = await calls.listItems({ store, ...all });
  t.true(items[0]!.preview.length <= 201);
  const item = await open(store, 'a');
  t.true(item.values[0]!.text.length < 50_000);
  t.regex(item.lock!, /too large/);
});

const id = { AttributeName: 'id', AttributeType: 'S' } as const;
const byId = { AttributeName: 'id', KeyType: 'HASH' } as const;

async function createTable(
  name: string,
  more: Partial<CreateTableCommandInput> = {},
): Promise<void> {
  const usual: CreateTableCommandInput = {
    TableName: name,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: [id],
    KeySchema: [byId],
  };
  await client.send(new CreateTableCommand({ ...usual, ...more }));
}

const put = (table: string, item: Record<string, unknown>) =>
  client.send(new PutCommand({ TableName: table, Item: item }));

async function find(table: string, key: Record<string, unknown>) {
  return (await client.send(new GetCommand({ TableName: table, Key: key }))).Item;
}

test('web UI: DynamoDB items are shown as plain JSON, and can be edited, deleted and restored', async (t) => {
  await createTable('users');
  const store = tableOf('users');
  await put('users', { id: 'ann', age: 30, tags: ['a'], address: { city: 'Ulm' }, none: null });
  const { items, keyNames } = await calls.listItems({ store, ...all });
  t.deepEqual(keyNames, ['id']);
  t.like(items[0], {
    label: ['ann'],
    preview: '{"age":30,"tags":["a"],"address":{"city":"Ulm"},"none":null}',
  });
  const { key } = items[0]!;
  const item = await open(store, key);
  const [value] = item.values;
  t.is(value!.format, 'json');
  const older = { ...value!, text: value!.text.replace('30', '31') };
  await calls.saveItem({ store, ...item, value: older });
  t.like(await find('users', { id: 'ann' }), { age: 31 });
  await t.throwsAsync(calls.saveItem({ store, ...item, value: older }), {
    code: 'RINGLET_CONTEXT_STALE',
  });
  await calls.saveItem({
    store,
    key: null,
    version: null,
    value: { format: 'json', text: '{"id":"bob"}' },
  });
  const removal = await calls.removeItem({ store, ...(await open(store, key)) });
  t.is(await find('users', { id: 'ann' }), undefined);
  await calls.restoreItem(removal);
  t.like(await find('users', { id: 'ann' }), { age: 31 });
});

test('web UI: editing a DynamoDB item updates the secondary indexes', async (t) => {
  const index: GlobalSecondaryIndex = {
    IndexName: 'byCity',
    KeySchema: [{ AttributeName: 'city', KeyType: 'HASH' }],
    Projection: { ProjectionType: 'ALL' },
  };
  await createTable('indexed', {
    AttributeDefinitions: [id, { AttributeName: 'city', AttributeType: 'S' }],
    GlobalSecondaryIndexes: [index],
  });
  const store = tableOf('indexed');
  await put('indexed', { id: 'ann', city: 'Ulm' });
  const idsIn = async (city: string) => {
    const condition = { KeyConditionExpression: 'city = :city' };
    const values = { ExpressionAttributeValues: { ':city': city } };
    const query = { TableName: 'indexed', IndexName: 'byCity', ...condition, ...values };
    const { Items = [] } = await client.send(new QueryCommand(query));
    return Items.map((item) => Object(item).id).join();
  };
  const value = { format: 'json', text: '{"id":"ann","city":"Bonn"}' } as const;
  const key = { id: { S: 'ann' } };
  await calls.saveItem({ store, ...(await open(store, key)), value });
  await askUntil(
    () => idsIn('Bonn'),
    (ids) => ids === 'ann',
  );
  t.is(await idsIn('Ulm'), '');
  const removal = await calls.removeItem({ store, ...(await open(store, key)) });
  await askUntil(
    () => idsIn('Bonn'),
    (ids) => ids === '',
  );
  await calls.restoreItem(removal);
  await askUntil(
    () => idsIn('Bonn'),
    (ids) => ids === 'ann',
  );
});

test('web UI: a DynamoDB item that plain JSON cannot represent keeps its attribute types', async (t) => {
  await createTable('typed');
  const store = tableOf('typed');
  const item = {
    id: 'a',
    set: new Set(['x']),
    bytes: Uint8Array.of(1, 255),
    large: 12345678901234567890n,
  };
  await put('typed', item);
  const { items } = await calls.listItems({ store, ...all });
  const opened = await open(store, items[0]!.key);
  t.is(opened.values[0]!.format, 'dynamodb');
  await calls.saveItem({ store, ...opened, value: opened.values[0]! });
  t.deepEqual((await open(store, items[0]!.key)).values, opened.values);
  t.true(opened.values[0]!.text.includes('12345678901234567890'));
});

test('web UI: DynamoDB items are paginated completely and can be filtered by key prefix [slow]', async (t) => {
  await createTable('events', {
    AttributeDefinitions: [id, { AttributeName: 'at', AttributeType: 'N' }],
    KeySchema: [byId, { AttributeName: 'at', KeyType: 'RANGE' }],
  });
  const names = Array.from({ length: 60 }, (_, index) => `day ${index + 100}`);
  await Promise.all([
    ...names.map((id) => put('events', { id, at: 1 })),
    ...names.map((_, at) => put('events', { id: 'day', at })),
  ]);
  const store = tableOf('events');
  const found = await labelsOf(store);
  t.is(found.length, 120);
  t.is(new Set(found).size, 120);
  t.is((await labelsOf(store, ['da'])).length, 120);
  // Exact matches come first, in sort key order.
  const ofDay = names.map((_, at) => `day/${at}`);
  const days = await labelsOf(store, ['day']);
  t.deepEqual(days.slice(0, 60), ofDay);
  t.is(new Set(days).size, 120);
  t.deepEqual((await labelsOf(store, ['day 11'])).length, 10);
  t.deepEqual(await labelsOf(store, ['day', '7']), ['day/7']);
  t.deepEqual(await labelsOf(store, ['day', 'x']), []);
});

test('web UI: Redis strings and hashes can be edited, and editing preserves the TTL', async (t) => {
  const store = keysOfRedis;
  await redis.set('text', 'one', 'EX', 3600);
  await redis.hset('user', { name: 'Ann', picture: Buffer.from([0, 255]) });
  const text = await open(store, 'text');
  await calls.saveItem({ store, ...text, value: { format: 'text', text: 'two' } });
  t.is(await redis.get('text'), 'two');
  t.true((await redis.ttl('text')) > 3500);
  const brief = { value: { format: 'text', text: 'two' }, ttlMs: 5000 } as const;
  await calls.saveItem({ store, ...(await open(store, 'text')), ...brief });
  t.true((await redis.ttl('text')) <= 5);
  const user = await open(store, 'user');
  const [value] = user.values;
  await calls.saveItem({
    store,
    ...user,
    value: { ...value!, text: value!.text.replace('Ann', 'Bob') },
  });
  t.is(await redis.hget('user', 'name'), 'Bob');
  t.deepEqual(await redis.hgetBuffer('user', 'picture'), Buffer.from([0, 255]));
  const removal = await calls.removeItem({ store, ...(await open(store, 'user')) });
  t.is(await redis.exists('user'), 0);
  await calls.restoreItem(removal);
  t.is(await redis.hget('user', 'name'), 'Bob');
});

test('web UI: the internal maps of DynamoDB tables and Redis keys are not listed as maps', async (t) => {
  await redis.set('a', 1);
  await createTable('listed');
  await cluster.map('own').set('a', 1);
  await cluster.bucket('own', { codec: json() }).set('a', 1);
  const stores = await calls.listStores(null);
  for (const store of [tableOf('listed'), keysOfRedis, mapOf('own'), bucketOf('own')]) {
    t.true(stores.some(({ kind, name }) => kind === store.kind && name === store.name));
  }
  t.false(stores.some(({ kind, name }) => kind === 'map' && /^dynamodb|^redis/.test(name)));
});

/** Runs a code snippet as if a user had pasted it. */
const AsyncFunction = (async () => {}).constructor as new (
  ...parts: string[]
) => (...given: unknown[]) => Promise<void>;

test('web UI: the code snippet that is shown for an edit performs that edit', async (t) => {
  await createTable('copied');
  await redis.hset('copied', { old: 1 });
  const names = {
    cluster,
    client,
    bytes,
    json,
    string,
    Buffer,
    DeleteItemCommand,
    PutCommand,
    PutItemCommand,
  };
  const run = async (change: Omit<ItemChange, 'isNew' | 'ttlMs'>, isNew: boolean) => {
    const code = codeOfChange({ ...change, isNew, ttlMs: isNew ? null : 60_000 });
    if (change.store !== keysOfRedis) {
      await new AsyncFunction(...Object.keys(names), code)(...Object.values(names));
      return;
    }
    for (const line of code.split('\n')) {
      const words = line.match(/"(?:\\.|[^"\\])*"|\S+/g)!.map(readWord);
      await redis.call(words[0]!.toString(), ...words.slice(1));
    }
  };
  const key = { id: { S: "it's" } };
  const binary = { base64: 'AP8=' };
  const sets = { M: { B: { BS: ['AA==', 'AP8='] }, text: { S: '{"B":"AA=="}' } } };
  const withBytes = { ...key, one: { B: 'AP8=' }, sets };
  const changes: readonly (readonly [StoreName, unknown, ValueText])[] = [
    [bucketOf('copied'), "it's", { format: 'json', text: '{\n  "a": 1\n}' }],
    [bucketOf('copied'), binary, { format: 'text', text: 'two\n"lines"' }],
    [mapOf('copied'), ['ann', "it's"], { format: 'base64', text: 'AP8=' }],
    [mapOf('copied'), 'a', { format: 'json', text: '"a"' }],
    [tableOf('copied'), key, { format: 'json', text: '{\n  "id": "it\'s",\n  "age": 3\n}' }],
    [
      tableOf('copied'),
      key,
      { format: 'dynamodb', text: '{\n  "id": {\n    "S": "it\'s"\n  }\n}' },
    ],
    [tableOf('copied'), key, { format: 'dynamodb', text: JSON.stringify(withBytes, null, 2) }],
    [keysOfRedis, 'a key', { format: 'text', text: 'two\n"lines" é' }],
    [keysOfRedis, binary, { format: 'base64', text: 'AP8=' }],
    [keysOfRedis, 'copied', { format: 'hash', text: '{\n  "name": "Ann Lee"\n}' }],
  ];
  for (const [store, key, value] of changes) {
    const isNew = (await calls.readItem({ store, key })) === null;
    await run({ store, key, value }, isNew);
    const shown = await open(store, key);
    // Without bytes it is shown as plain JSON.
    const isPlain = value.format === 'dynamodb' && !value.text.includes('"B"');
    const expected = isPlain ? '{\n  "id": "it\'s"\n}' : value.text;
    t.is(shown.values[0]!.text, expected);
    await run({ store, key, value }, false);
    t.is((await open(store, key)).values[0]!.text, expected);
    await run({ store, key, value: null }, false);
    t.is(await calls.readItem({ store, key }), null);
  }
});

/** A word as redis-cli reads it. */
function readWord(word: string): Buffer {
  if (!word.startsWith('"')) return Buffer.from(word);
  const parts = word.slice(1, -1).match(/\\x..|\\.|[^\\]+/g) ?? [];
  return Buffer.concat(
    parts.map((part) => {
      if (part.startsWith('\\x')) return Buffer.from(part.slice(2), 'hex');
      return Buffer.from(part.startsWith('\\') ? part.slice(1) : part);
    }),
  );
}

test('two instances of the catalog module share one table catalog per cluster', async (t) => {
  const path = '../../../lib/emulators/dynamo/tables/catalog.ts';
  const [one, other] = await Promise.all([import(path), import(`${path}?copy`)]);
  t.not(one.Catalog, other.Catalog);
  t.is(one.Catalog.of(cluster), other.Catalog.of(cluster));
});

test('web UI: invalid item requests are rejected with an explanation', async (t) => {
  await createTable('mistakes');
  const store = tableOf('mistakes');
  await put('mistakes', { id: 'a' });
  const item = await open(store, { id: { S: 'a' } });
  const own = bucketOf('mistakes');
  const save = (store: unknown, text: string, format = 'json', key: unknown = 'a') =>
    calls.saveItem({ store, key, version: null, value: { format, text } } as never);
  const mistakes: readonly (readonly [RegExp, () => Promise<unknown>])[] = [
    [/not found/, () => calls.listItems({ store: tableOf('nowhere'), ...all })],
    [/not match the schema/, () => calls.readItem({ store, key: { name: { S: 'a' } } })],
    [/./, () => calls.readItem({ store, key: null })],
    [
      /primary key of an item cannot be changed/,
      () => calls.saveItem({ store, ...item, value: { format: 'json', text: '{"id":"b"}' } }),
    ],
    [/Type mismatch/, () => save(store, '{"id":1}')],
    [/a JSON object/, () => save(store, '[]')],
    [/not valid JSON/, () => save(own, '{"a":')],
    [/JavaScript/, () => save(own, '12345678901234567890')],
    [/base64/, () => save(own, '???', 'base64')],
    [/./, () => save(own, 'a', 'yaml')],
    [/./, () => save(own, '1', 'json', 5)],
    [/groups/, () => save(own, '1', 'json', ['a', 'b'])],
    [/a hash/i, () => save(keysOfRedis, '{}', 'hash', 'no fields')],
    [/kind/, () => save({ kind: 'file', name: 'a' }, '1')],
    [/name/, () => save({ kind: 'bucket' }, '1')],
    [/./, () => save(bucketOf(''), '1')],
    [/./, () => calls.listItems({ store: own, filter: [1], after: null } as never)],
    [/./, () => calls.listItems({ store: own, filter: [], after: { a: 1 } })],
    [
      /ttlMs/,
      () => calls.saveItem({ store: own, ...item, key: 'a', value: item.values[0]!, ttlMs: -1 }),
    ],
    [/last 20 deletions can be undone/, () => calls.restoreItem(-1)],
    [/./, () => calls.listItems(null as never)],
  ];
  for (const [reason, run] of mistakes) {
    const error = await t.throwsAsync(run, { name: 'RingletError' }, String(run));
    t.regex(error?.message ?? '', reason, String(run));
  }
});

test('web UI: map items can be queried by index, with pagination', async (t) => {
  const jobs = cluster.map<{ state: string | number }>('indexed', { indexes: { state: 'state' } });
  const key = (index: number) => `job ${index + 100}`;
  await jobs.setMany(
    Array.from({ length: 130 }, (_, index) => [key(index), { state: index < 120 ? 'open' : 7 }]),
  );
  const store = mapOf('indexed');
  const find = async (name: string, value: string) => {
    const labels: unknown[] = [];
    let after: unknown = null;
    do {
      const page = await calls.listItems({ ...all, store, after, index: { name, value } });
      t.deepEqual(page.indexes, ['state']);
      labels.push(...page.items.map(({ label }) => label[0]));
      after = page.next;
    } while (after !== null && labels.length < 200);
    return labels;
  };
  const keys = Array.from({ length: 130 }, (_, index) => key(index));
  t.deepEqual(await find('state', 'open'), keys.slice(0, 120));
  t.deepEqual(await find('state', '7'), keys.slice(120));
  t.deepEqual(await find('state', '"7"'), []);
  await t.throwsAsync(find('stat', 'open'), { message: /Did you mean .state/ });
  await t.throwsAsync(calls.listItems({ ...all, store, index: { name: 1 } as never }), {
    message: 'Invalid index: expected an object with the strings `name` and `value`.',
  });
});

test('web UI: without a quorum, items are read from one replica and marked as possibly stale [slow]', async (t) => {
  await using own = await openServedCluster();
  await using served = await serve(own, { port: 0 });
  const tables = new DynamoDBClient(settingsOf(served.url));
  const keys = new Redis(served.redisUrl);
  const TableName = 'users';
  const definition = { AttributeDefinitions: [id], KeySchema: [byId] };
  await tables.send(
    new CreateTableCommand({ TableName, BillingMode: 'PAY_PER_REQUEST', ...definition }),
  );
  await tables.send(new PutCommand({ TableName, Item: { id: 'ann' } }));
  await keys.set('ann', '1');
  keys.disconnect();
  tables.destroy();
  await own.map('teas').set('ann', 1);
  await own.bucket('carts', { codec: json() }).set('ann', 1);
  t.true((await own.repair()).isComplete);
  await served.setFaults({ killed: ['b'], cutOff: ['c'] });

  const { listStores, listItems, readItem } = createCalls(own, hostTime, {
    served: openServedStores(own),
  });
  const isOneCopy = true;
  const stores = await listStores({ isOneCopy });
  t.deepEqual(stores, [tableOf(TableName), keysOfRedis, bucketOf('carts'), mapOf('teas')]);
  for (const store of stores) {
    const { items } = await listItems({ store, ...all, isOneCopy });
    t.deepEqual(
      items.map(({ label }) => label),
      [['ann']],
      store.kind,
    );
    const item = await readItem({ store, key: items[0]!.key, isOneCopy });
    t.regex(item!.lock!, /may be stale/, store.kind);
  }
});
