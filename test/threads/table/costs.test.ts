/** The requests that each call sends to a table, as the manual lists them, and the items that it leaves there. */
import { PutItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';
import { readText } from '../../helpers/project/project-files.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { InterceptedClient } from '../../helpers/table/intercepted-client.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

test('the manual lists the requests that each call sends', async (t) => {
  const own = new InterceptedClient(server.url);
  // No record of a map is read again meanwhile.
  const options = { indexDelayMs: 600_000 };
  await using store = await storeOn(server, 'costs', { ...options, client: own.client });
  await using other = await storeOn(server, 'costs', options);
  const map = store.map<number>('m');
  const teas = store.map('teas', { indexes: { color: 'color' } });
  const keys = Array.from({ length: 100 }, (_, at) => ['g', `k${at}`] as const);
  await map.set('own', 0);
  await teas.set('first', { color: 'red' });
  await other.map('m').setMany([
    ['a', 0],
    ['b', 0],
    ['c', 0],
    ['d', 0],
  ]);
  const calls: Record<string, readonly (() => Promise<unknown>)[]> = {
    '`get`, `has`, `entry`': [() => map.get('a'), () => map.has('a'), () => map.entry('a')],
    '`set`, `add`, `update`, `delete`': [
      () => map.set('a', 1),
      () => map.add('new', 1),
      () => map.update('b', () => 1),
      () => map.delete('c'),
    ],
    'A write to an item that this store wrote last': [() => map.update('own', () => 1)],
    '`setMany` with 100 new items': [() => map.setMany(keys.map((key) => [key, 1]))],
    '`getMany` with 100 keys': [() => map.getMany(keys)],
    'A scan of a group with 100 items': [() => listOf(map.entries({ group: 'g' }))],
    'A scan of the first 10 items of a map': [() => listOf(map.entries({ limit: 10 }))],
    '`transaction`': [
      () =>
        store.transaction(
          [
            [map, 'a'],
            [map, 'd'],
          ],
          () => [2, 2],
        ),
    ],
    'A write that changes an indexed field': [() => teas.set('tea', { color: 'green' })],
    'An index query with `equals`': [
      () => listOf(teas.entries({ index: 'color', equals: 'green' })),
    ],
  };
  const guide = readText('docs/migrate-to-dynamodb.md');
  for (const [name, each] of Object.entries(calls)) {
    for (const call of each) {
      own.operations.length = 0;
      await call();
      const counts = [...Map.groupBy(own.operations, (operation) => operation)];
      const row = `| ${name} | ${counts.map(([operation, { length }]) => `${length} ${operation}`).join(', ')} |`;
      t.true(guide.includes(row), row);
    }
  }
});

/** A table of format 1. Binary values are in base64. */
const archive = JSON.parse(readText('test/threads/table/format-1.json')) as object[];

const fromText = (name: string, value: unknown) =>
  name === 'B' ? Buffer.from(value as string, 'base64') : value;

test('a table of format 1 opens, and new items lie where its own do', async (t) => {
  const client = clientOf(server.url);
  await (await storeOn(server, 'archive')).close();
  for (const item of archive) {
    const Item = JSON.parse(JSON.stringify(item), fromText);
    await client.send(new PutItemCommand({ TableName: 'archive', Item }));
  }
  await using store = await storeOn(server, 'archive', { indexDelayMs: undefined });
  const teas = store.map<{ cups: number }>('tées');
  const keys = ['assam', ['green', 'sencha'], 'oolong', Uint8Array.of(255, 0)] as const;
  t.deepEqual(await store.maps(), ['tées']);
  t.deepEqual(await teas.getMany([...keys, 'gone']), [
    ...[1, 2, 3, 4].map((cups) => ({ cups })),
    undefined,
  ]);
  t.is((await teas.entry('oolong')).expiresMs, 4_000_000_000_000);
  for (const cups of [1, 2, 3, 4]) {
    t.deepEqual(await listOf(teas.keys({ index: 'cups', equals: cups })), [keys[cups - 1]]);
  }
  for (const key of keys) await teas.update(key, (tea) => ({ cups: -tea!.cups }));
  t.is((await client.send(new ScanCommand({ TableName: 'archive' }))).Count, archive.length);
});
