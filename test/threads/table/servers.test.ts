/**
 * Tests that a store avoids features that are unsafe on ScyllaDB, and warns about global tables.
 */
import { json } from 'node:stream/consumers';
import { DescribeTimeToLiveCommand, PutItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import test from '../../helpers/runner/serial.ts';
import { answerOf, InterceptedClient } from '../../helpers/table/intercepted-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

/** Returns a client for which table descriptions have these members. */
function clientDescribing(members: object) {
  const own = new InterceptedClient(server.url);
  own.intercept = async (operation, _body, send) => {
    const answer = await send();
    if (operation !== 'DescribeTable' || answer.statusCode !== 200) return answer;
    const { Table } = (await json(answer.body)) as { Table: object };
    return answerOf(200, { Table: { ...Table, ...members } });
  };
  return own.client;
}

const client = clientDescribing({ TableArn: 'arn:scylla:alternator:alternator_t:scylla:table/t' });

async function ttlStatusOf(TableName: string) {
  const { TimeToLiveDescription } = await client.send(new DescribeTimeToLiveCommand({ TableName }));
  return TimeToLiveDescription?.TimeToLiveStatus;
}

test('on ScyllaDB, a table with TTL is rejected unless the store may disable it', async (t) => {
  await (await storeOn(server, 'expiring')).close();
  await t.throwsAsync(storeOn(server, 'expiring', { client, create: false }), {
    code: 'RINGLET_TABLE',
    message: /has TTL enabled.*Disable TTL/,
  });
  await (await storeOn(server, 'expiring', { client })).close();
  t.is(await ttlStatusOf('expiring'), 'DISABLED');
});

test('on ScyllaDB, scans remove old tombstones in place of TTL', async (t) => {
  const TableName = 'scylla';
  await using store = await storeOn(server, TableName, { client });
  t.is(await ttlStatusOf(TableName), 'DISABLED');
  const map = store.map('m');
  for (const key of ['old', 'recent']) await map.set(key, 1).then(() => map.delete(key));
  const tombstones = async () => {
    const { Items = [] } = await client.send(new ScanCommand({ TableName }));
    return new Map(
      Items.filter(({ e }) => e).map((item) => [Buffer.from(item.s!.B!).toString(), item]),
    );
  };
  const Item = { ...(await tombstones()).get('old'), e: { N: '1' } };
  await client.send(new PutItemCommand({ TableName, Item }));
  t.is(await map.count(), 0);
  await askUntil(async () => !(await tombstones()).has('old'));
  t.deepEqual([...(await tombstones()).keys()], ['recent']);
});

test('opening a global table warns that only one region may write', async (t) => {
  const warned = nextWarning(/RINGLET_GLOBAL_TABLE/);
  const global = clientDescribing({ Replicas: [{ RegionName: 'us-east-1' }] });
  await (await storeOn(server, 'global', { client: global })).close();
  t.like((await warned)[0], { code: 'RINGLET_GLOBAL_TABLE' });
});

test('on ScyllaDB, a query removes an expired index entry only after its item', async (t) => {
  const TableName = 'scylla-entries';
  await using store = await storeOn(server, TableName, { client });
  const map = store.map('m', { indexes: { kind: 'kind' } });
  await map.count({ index: 'kind' });
  await map.set('k', { kind: 'item' }, { ttlMs: 3_600_000 });
  const expiring = async () => {
    const { Items = [] } = await client.send(new ScanCommand({ TableName }));
    return Items.filter(({ e }) => e);
  };
  const records = await expiring();
  t.is(records.length, 2);
  for (const record of records) {
    const Item = { ...record, x: { N: '1000' }, e: { N: '1' } };
    await client.send(new PutItemCommand({ TableName, Item }));
  }
  t.is(await map.count({ index: 'kind' }), 0);
  // Unlike its item, an index entry has no value.
  await askUntil(async () => (await expiring()).every(({ v }) => v !== undefined));
  t.deepEqual(await expiring(), []);
});
