/** Tests that archived tables of all formats open, and that a format is raised only when necessary. */
import { GetItemCommand, PutItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';
import { JobQueue } from '../../../lib/embedding/adapters/jobs.ts';
import { FORMAT_VERSION, SETTINGS_KEY } from '../../../lib/embedding/dynamodb-maps/table-format.ts';
import { readText } from '../../helpers/project/project-files.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { catalogRecordOf } from '../../helpers/table/table-contents.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
const client = clientOf(server.url);
test.after.always(() => server[Symbol.asyncDispose]());

/** Binary values are archived in base64. */
const fromText = (name: string, value: unknown) =>
  name === 'B' ? Buffer.from(value as string, 'base64') : value;

async function openArchive(TableName: string, format: number) {
  await (await storeOn(server, TableName)).close();
  for (const Item of JSON.parse(readText(`test/threads/table/format-${format}.json`), fromText))
    await client.send(new PutItemCommand({ TableName, Item }));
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
    t.is(await formatOf(TableName), format);
  });
}

test('a table of format 2 keeps its jobs, and is raised to format 3 by its first failed index', async (t) => {
  await using store = await openArchive('raised', 2);
  const stop = new AbortController();
  await new JobQueue(store, 'q').work((task) => stop.abort(task), { signal: stop.signal });
  t.is(stop.signal.reason, 'brew');
  await new JobQueue(store, 'another').add('pour');
  await store.map('pots').set('clay', { owner: { id: 1 } });
  t.is(await store.map('pots', { indexes: { id: 'owner.id' } }).count({ index: 'id' }), 1);
  t.is(await formatOf('raised'), 2);
  await t.throwsAsync(store.map('pots', { indexes: { owner: 'owner' } }).count({ index: 'owner' }));
  t.is(await formatOf('raised'), 3);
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

test('a new table has format 3 until its first unique index, whose map record is not plain JSON', async (t) => {
  await using store = await storeOn(server, 'constrained');
  await store.map('plain', { indexes: { email: 'email' } }).set('ann', { email: 'a' });
  t.is(await formatOf('constrained'), 3);
  const indexes = { email: { fields: 'email', unique: true } };
  await store.map('users', { indexes }).set('ann', { email: 'a' });
  t.is(await formatOf('constrained'), 4);
  t.regex(await catalogRecordOf(client, 'constrained', 'users'), /^Format 4: \{/);
  t.regex(await catalogRecordOf(client, 'constrained', 'plain'), /^\{/);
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

test('a folded or partial index raises a table to format 5, whose archive has one', async (t) => {
  await using store = await storeOn(server, 'partial');
  await store.map('ids', { keyType: 'number' }).set(1, 1);
  t.is(await formatOf('partial'), 3);
  await store.map('m', { indexes: { a: { fields: 'a', where: { b: 1 } } } }).set('k', {});
  t.is(await formatOf('partial'), 5);
  t.regex(await catalogRecordOf(client, 'partial', 'm'), /^Format 5: \{/);

  await using archive = await openArchive('folded', 5);
  const lines = archive.map('lines', { keyType: ['string', 'number'] });
  await lines.set(['ann', 10], { sku: 'STRASSE' });
  t.deepEqual(await listOf(lines.keys({ index: 'sku', equals: 'strasse' })), [
    ['ann', 2],
    ['ann', 10],
  ]);
});
