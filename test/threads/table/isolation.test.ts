/** A store does not rely on plain reads seeing all of a transaction's writes at the same time. */
import { PutItemCommand, ScanCommand, UpdateItemCommand } from '@aws-sdk/client-dynamodb';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { InterceptedClient, refusal } from '../../helpers/table/intercepted-client.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer({ faults: { partialTransactions: 1 } });
const client = clientOf(server.url);
test.after.always(() => server[Symbol.asyncDispose]());

const indexes = { color: 'color' };
const keys = Array.from({ length: 12 }, (_, at) => `k${at + 10}`);

async function entriesIn(TableName: string) {
  const { Items = [] } = await client.send(new ScanCommand({ TableName, ConsistentRead: true }));
  return Items.filter(({ p }) => p!.S!.includes('#'));
}

test('a query does not delete index entries without a write time, which an earlier release is writing', async (t) => {
  const earlier = clientOf(server.url);
  earlier.middlewareStack.add(
    (next) => (parts) => {
      const { TransactItems = [] } = parts.input as {
        TransactItems?: { Put?: { Item: { c?: unknown } } }[];
      };
      for (const { Put } of TransactItems) delete Put?.Item.c;
      return next(parts);
    },
    { step: 'initialize' },
  );
  await using writer = await storeOn(server, 'earlier', { client: earlier });
  await using reader = await storeOn(server, 'earlier');
  const query = () => listOf(reader.map('teas', { indexes }).keys({ index: 'color' }));
  await query();
  for (const key of keys) {
    const writing = writer.map('teas').set(key, { color: 'green' });
    await Promise.all([writing, askUntil(query, (found) => found.includes(key))]);
  }
  t.deepEqual(await query(), keys);
});

test('a query deletes a stale index entry only when no write of it can be in flight', async (t) => {
  const TableName = 'stale';
  await using store = await storeOn(server, TableName);
  const teas = store.map('teas', { indexes });
  await teas.setMany(['new', 'old'].map((key) => [key, { color: 'green' }]));
  const entries = await entriesIn(TableName);
  t.true(
    entries.every(({ c }) => c !== undefined),
    'entries have a write time',
  );
  await teas.clear();
  for (const Item of entries) await client.send(new PutItemCommand({ TableName, Item }));
  const [recent, { p, s }] = entries as [(typeof entries)[0], (typeof entries)[0]];
  const aged = { UpdateExpression: 'SET c = :c', ExpressionAttributeValues: { ':c': { N: '1' } } };
  await client.send(new UpdateItemCommand({ TableName, Key: { p: p!, s: s! }, ...aged }));
  t.is(await teas.count({ index: 'color' }), 0);
  const left = await askUntil(
    () => entriesIn(TableName),
    ({ length }) => length < 2,
  );
  t.deepEqual(left, [recent]);
});

test('items that are too large for one TransactGetItems are still read as a snapshot', async (t) => {
  const own = new InterceptedClient(server.url);
  await using reader = await storeOn(server, 'large', { client: own.client });
  await using writer = await storeOn(server, 'large');
  own.intercept = async (operation, body, send) =>
    operation === 'TransactGetItems' && JSON.parse(body).TransactItems.length > 10
      ? refusal('ValidationException', 'The items exceed 4 MB')
      : send();
  const itemsOf = (store: typeof reader) =>
    keys.map((key) => [store.map<number>('m'), key] as const);
  for (let round = 0; round < 5; round++) {
    const writing = writer.transaction(itemsOf(writer), () => keys.map(() => round));
    const values = await askUntil(
      () => reader.transaction(itemsOf(reader)),
      (found) => found.includes(round),
    );
    t.deepEqual(values, await writing);
  }
});
