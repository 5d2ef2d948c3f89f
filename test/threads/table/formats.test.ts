/** Tests that archived tables of all formats open, and are raised to the current one. */
import { GetItemCommand, PutItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { RingletStore } from '../../../lib/adapters/keyv.ts';
import { FORMAT_VERSION, SETTINGS_KEY } from '../../../lib/dynamodb/maps/table-format.ts';
import { indexesOf } from '../../../lib/maps/api/internal.ts';
import { readText } from '../../helpers/project/project-files.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import test from '../../helpers/runner/serial.ts';
import { InterceptedClient, refusal } from '../../helpers/table/intercepted-client.ts';
import { catalogRecordOf } from '../../helpers/table/table-contents.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
const client = clientOf(server.url);
test.after.always(() => server[Symbol.asyncDispose]());

/** Binary values are archived in base64. */
const fromText = (name: string, value: unknown) =>
  name === 'B' ? Buffer.from(value as string, 'base64') : value;

async function createArchive(TableName: string, format: number): Promise<void> {
  await (await storeOn(server, TableName)).close();
  for (const Item of JSON.parse(readText(`test/threads/table/format-${format}.json`), fromText))
    await client.send(new PutItemCommand({ TableName, Item }));
}

async function openArchive(TableName: string, format: number) {
  await createArchive(TableName, format);
  return storeOn(server, TableName, { indexDelayMs: undefined });
}

async function formatOf(TableName: string): Promise<number> {
  const { Item } = await client.send(new GetItemCommand({ TableName, Key: SETTINGS_KEY }));
  return Number(Item!.format!.N);
}

for (let format = 1; format <= FORMAT_VERSION; format++) {
  test(`a table of format ${format} opens, and new items use the same keys as its existing items`, async (t) => {
    const TableName = `archive-${format}`;
    await using store = await openArchive(TableName, format);
    const { Count } = await client.send(new ScanCommand({ TableName }));
    const teas = store.map<{ cups: number }>('tées');
    const keys = ['assam', ['green', 'sencha'], 'oolong', Uint8Array.of(255, 0)] as const;
    t.deepEqual(await store.maps(), [
      ...(format >= 5 ? ['lines'] : []),
      ...(format >= 6 ? ['orders'] : []),
      ...(format >= 4 ? ['people'] : []),
      ...(format >= 2 ? ['q'] : []),
      'tées',
    ]);
    t.deepEqual(await teas.getMany([...keys, 'gone']), [
      ...[1, 2, 3, 4].map((cups) => ({ cups })),
      undefined,
    ]);
    t.is((await teas.entry('oolong')).expiresMs, 4_000_000_000_000);
    for (const cups of [1, 2, 3, 4]) {
      t.deepEqual(await listOf(teas.keys({ index: 'cups', equals: cups })), [keys[cups - 1]]);
    }
    for (const key of keys) await teas.update(key, (tea) => ({ cups: -tea!.cups }));
    t.is((await client.send(new ScanCommand({ TableName }))).Count, Count);
    t.is(await formatOf(TableName), FORMAT_VERSION);
  });
}

const keyvValues = { envelope: '{"value":1}', compressed: 'H4sI', custom: '{"json":{"value":1}}' };

/** Creates an upgraded table that has the values of three adapters, as release 0.11.0 stored them. */
async function createKeyvTable(TableName: string): Promise<void> {
  await using store = await openArchive(TableName, 5);
  for (const [name, value] of Object.entries(keyvValues))
    await new RingletStore(store, name, { inMap: true }).set('k', value);
}

function readOnlyClient() {
  const reader = new InterceptedClient(server.url);
  reader.intercept = async (operation, _body, send) =>
    /^(?:Get|Query|Describe)/.test(operation) ? send() : refusal('AccessDeniedException', 'denied');
  return reader.client;
}

test('in an upgraded table, Keyv keeps using the map of its values, also if it may only read', async (t) => {
  await createKeyvTable('keyv');
  await using reader = await storeOn(server, 'keyv', {
    indexDelayMs: undefined,
    client: readOnlyClient(),
  });
  t.is(await new RingletStore(reader, 'envelope').get('k'), keyvValues.envelope);

  await using store = await storeOn(server, 'keyv', { indexDelayMs: undefined });
  const open = (): RingletStore => new RingletStore(store, 'envelope');
  t.is(await open().get('k'), keyvValues.envelope);
  await open().clear();
  await open().set('b', keyvValues.envelope);
  t.deepEqual(await listOf(store.map('envelope').keys()), ['b']);
  await store.map('envelope').set('price', { amount: 12 });
  await t.throwsAsync(open().clear(), { code: 'RINGLET_SUSPICIOUS_CALL' });

  // The reader follows a writer that records the other map.
  await new RingletStore(store, 'drained', { inMap: true }).set('k', keyvValues.envelope);
  const follower = new RingletStore(reader, 'drained');
  t.true(await follower.has('k'));
  await store.map('drained').clear();
  await new RingletStore(store, 'drained').set('later', keyvValues.envelope);
  t.true(await follower.has('later'));

  await new RingletStore(store, 'empty').set('k', keyvValues.custom);
  t.is(await store.map('empty').count(), 0);
});

test('in an upgraded table, Keyv rejects a map whose values it does not recognize', async (t) => {
  await createKeyvTable('opaque');
  await using store = await storeOn(server, 'opaque', { indexDelayMs: undefined });
  const rejection = { code: 'RINGLET_SUSPICIOUS_CALL', message: /inMap: true/ };
  t.is(await new RingletStore(store, 'compressed').get('k'), keyvValues.compressed);
  const warning = nextWarning(/RINGLET_SUSPICIOUS_CALL .*"custom"/);
  await t.throwsAsync(new RingletStore(store, 'custom').get('k'), rejection);
  t.regex((await warning)[0].message, rejection.message);
  await t.throwsAsync(new RingletStore(store, 'custom').set('k', 'other'), rejection);
  for (const options of [{ inMap: true }, { exclusive: true }])
    t.is(await new RingletStore(store, 'custom', options).get('k'), keyvValues.custom);
});

test('a table of format 2 keeps its jobs', async (t) => {
  await using store = await openArchive('raised', 2);
  const stop = new AbortController();
  await new JobQueue(store, 'q').work((task) => stop.abort(task), { signal: stop.signal });
  t.is(stop.signal.reason, 'brew');
  await new JobQueue(store, 'another').add('pour');
});

test('a failed index in a table of format 3 is rebuilt after its item was deleted', async (t) => {
  await using store = await openArchive('failed', 3);
  const teas = store.map('tées');
  await teas.set('gone', { origin: {} });
  await t.throwsAsync(teas.count({ index: 'origin' }), { message: /Item "gone"/ });
  await teas.delete('gone');
  await teas.set('assam', { origin: 'India' });
  t.deepEqual(await listOf(teas.keys({ index: 'origin' })), ['assam']);
});

test('the record of a map has the current format, whatever its indexes are', async (t) => {
  await using store = await storeOn(server, 'constrained');
  await store.map('plain', { indexes: { email: 'email' } }).set('ann', { email: 'a' });
  const indexes = { email: { fields: 'email', unique: true } };
  await store.map('users', { indexes }).set('ann', { email: 'a' });
  t.regex(await catalogRecordOf(client, 'constrained', 'users'), /^Format 6: \{/);
  t.regex(await catalogRecordOf(client, 'constrained', 'plain'), /^Format 6: \{/);
});

test('a table of format 4 enforces its complete and its failed unique index', async (t) => {
  await using store = await openArchive('unique', 4);
  const people = store.map('people');
  const code = 'RINGLET_UNIQUE_VIOLATION';
  t.like(await t.throwsAsync(people.set('eve', { email: 'a' })), { code, conflictingKey: 'ann' });
  await t.throwsAsync(people.count({ index: 'city' }), { message: /"ann" and "bob"/ });
  await people.delete('ann');
  t.like(await t.throwsAsync(people.set('eve', { city: 'Oslo' })), { code, conflictingKey: 'bob' });
  await people.set('eve', { email: 'freed' });
  t.is(await people.count({ index: 'city' }), 1);
});

test('a folded or partial index has the prefix of format 5, whose archive has one', async (t) => {
  await using store = await storeOn(server, 'partial');
  await store.map('m', { indexes: { a: { fields: 'a', where: { b: 1 } } } }).set('k', {});
  t.regex(await catalogRecordOf(client, 'partial', 'm'), /^Format 6: \{/);

  await using archive = await openArchive('folded', 5);
  const lines = archive.map('lines', { keyType: ['string', 'number'] });
  await lines.set(['ann', 10], { sku: 'STRASSE' });
  t.deepEqual(await listOf(lines.keys({ index: 'sku', equals: 'strasse' })), [
    ['ann', 2],
    ['ann', 10],
  ]);
});

test('a table of format 6 has a complete index through an array, and accepts its saved cursor', async (t) => {
  await using store = await openArchive('nested', 6);
  const orders = store.map('orders');
  t.like(await indexesOf(orders), [{ isWhole: true }]);
  const cursor = (await orders.get('cursor')) as string;
  t.like((await orders.page({ index: 'sku', cursor })).items, [{ key: 'o2' }]);
});

test('stores that upgrade a table concurrently agree on the key of its cursors', async (t) => {
  await createArchive('raced', 5);
  const open = () => storeOn(server, 'raced', { indexDelayMs: undefined });
  const stores = await Promise.all([open(), open(), open()]);
  const pages = await Promise.all(stores.map((store) => store.map('tées').page({ limit: 1 })));
  t.is(new Set(pages.map(({ cursor }) => cursor)).size, 1);
  for (const store of stores) await store.close();
});

test('a store that may only read pages through an earlier format, and later uses its key', async (t) => {
  const TableName = 'read-only';
  await using filler = await storeOn(server, TableName);
  const entries = Array.from({ length: 1100 }, (_, at) => [`k${1000 + at}`, at] as const);
  await filler.map<number>('m').setMany(entries);
  const { Item } = await client.send(new GetItemCommand({ TableName, Key: SETTINGS_KEY }));
  const { cursorKey: _, ...settings } = Item!;
  await client.send(new PutItemCommand({ TableName, Item: { ...settings, format: { N: '5' } } }));
  await using store = await storeOn(server, TableName, { client: readOnlyClient() });
  const map = store.map<number>('m');
  const query = { filter: (value: number) => value >= 1050, limit: 1 };
  // A plain cursor must not hold a rejected key, so the page does not end before its first match.
  const { items, cursor } = await map.page(query);
  t.like(items, [{ value: 1050 }]);

  await using writer = await storeOn(server, TableName);
  const next = await writer.map<number>('m').page({ ...query, cursor });
  t.like((await map.page({ ...query, cursor: next.cursor })).items, [{ value: 1052 }]);
  t.deepEqual((await map.page(query)).items, []);
});
