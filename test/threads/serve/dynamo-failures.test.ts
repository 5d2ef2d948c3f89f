/** Tests the DynamoDB API when nodes fail, at its limits, and after a server restart. */
import {
  BatchWriteItemCommand,
  CreateTableCommand,
  DeleteTableCommand,
  DynamoDBClient,
  GetItemCommand,
  PutItemCommand,
  QueryCommand,
  ScanCommand,
  UpdateItemCommand,
} from '@aws-sdk/client-dynamodb';
import test, { type ExecutionContext } from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { Cluster } from '../../../lib/index.ts';
import { askUntil, limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';

const TableName = 'users';

/** Opens a client that does not retry. */
function openClient({ url }: DynamoServer): DynamoDBClient {
  return new DynamoDBClient({ ...settingsOf(url), maxAttempts: 1 });
}

/** Opens a cluster, its server and a client. */
async function openUsers(t: ExecutionContext, { keyType = 'S' }: { keyType?: 'S' | 'B' } = {}) {
  const limits = { keyBytesMax: 8192 };
  const options = { nodes: 3, threads: 1, durability: 'memory', limits } as const;
  const cluster = await Cluster.open({ ...options, requestTimeoutMs: 30_000 });
  const server = await DynamoServer.open(cluster, { port: 0 });
  const client = openClient(server);
  t.teardown(async () => {
    client.destroy();
    await server.close();
    await cluster.close();
  });
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: keyType }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
  return { cluster, client, server };
}

test('without a quorum requests fail with a 500, and batches leave items unprocessed', async (t) => {
  const { cluster, client } = await openUsers(t);
  const Item = { id: { S: 'ann' } };
  await client.send(new PutItemCommand({ TableName, Item }));
  const [first, second] = cluster.nodeIds;
  await Promise.all([cluster.node(first!).kill(), cluster.node(second!).kill()]);
  const error = await t.throwsAsync(client.send(new PutItemCommand({ TableName, Item })));
  t.like(error, { name: 'InternalServerError', $metadata: { httpStatusCode: 500 } });
  const write = { PutRequest: { Item } };
  const batch = new BatchWriteItemCommand({ RequestItems: { [TableName]: [write] } });
  t.deepEqual((await client.send(batch)).UnprocessedItems, { [TableName]: [write] });
});

test('a binary partition key can contain any bytes, and is limited to 2048 bytes', async (t) => {
  const { client } = await openUsers(t, { keyType: 'B' });
  const keys = [
    Uint8Array.of(0),
    Uint8Array.of(0, 0),
    Uint8Array.of(0, 1),
    Uint8Array.of(0, 255),
    Uint8Array.of(255),
    new Uint8Array(2048),
    new Uint8Array(2048).fill(255),
  ];
  for (const B of keys) {
    await client.send(new PutItemCommand({ TableName, Item: { id: { B } } }));
  }
  const found: Uint8Array[] = [];
  let ExclusiveStartKey: { id: { B: Uint8Array } } | undefined;
  const isPage = limitPages();
  do {
    const options = { TableName, Limit: 1, ExclusiveStartKey, ConsistentRead: true };
    const page = await client.send(new ScanCommand(options));
    found.push(...page.Items!.map(({ id }) => id!.B!));
    ExclusiveStartKey = page.LastEvaluatedKey as typeof ExclusiveStartKey;
  } while (isPage(ExclusiveStartKey !== undefined));
  const inOrder = (list: readonly Uint8Array[]) =>
    list.map((key) => Buffer.from(key).toString('hex')).sort();
  t.deepEqual(inOrder(found), inOrder(keys));
  const query = new QueryCommand({
    TableName,
    KeyConditionExpression: 'id = :id',
    ExpressionAttributeValues: { ':id': { B: keys[3]! } },
    ConsistentRead: true,
  });
  t.is((await client.send(query)).Count, 1);
  const long = new PutItemCommand({ TableName, Item: { id: { B: new Uint8Array(2049) } } });
  await t.throwsAsync(client.send(long), { message: /Size of hashkey has exceeded/ });
});

test('ConsumedCapacity depends on the item size and the read consistency', async (t) => {
  const { client } = await openUsers(t);
  const Item = { id: { S: 'ann' }, notes: { S: 'x'.repeat(5000) } };
  const ReturnConsumedCapacity = 'TOTAL';
  const put = await client.send(new PutItemCommand({ TableName, Item, ReturnConsumedCapacity }));
  t.deepEqual(put.ConsumedCapacity, { TableName, CapacityUnits: 5 });
  const Key = { id: Item.id };
  const get = { TableName, Key, ReturnConsumedCapacity } as const;
  const found = await askUntil(
    () => client.send(new GetItemCommand(get)),
    ({ Item }) => Item !== undefined,
  );
  t.is(found.ConsumedCapacity?.CapacityUnits, 1);
  const consistent = new GetItemCommand({ ...get, ConsistentRead: true });
  t.is((await client.send(consistent)).ConsumedCapacity?.CapacityUnits, 2);
  const update = new UpdateItemCommand({
    TableName,
    Key,
    UpdateExpression: 'REMOVE notes',
    ReturnConsumedCapacity,
  });
  t.is((await client.send(update)).ConsumedCapacity?.CapacityUnits, 5);
});

test('backpressure: a response counts toward memoryBytesMax until the client has read it', async (t) => {
  const { cluster, client } = await openUsers(t);
  for (const [id, size] of [
    ['small', 90_000],
    ['large', 110_000],
  ] as const) {
    const Item = { id: { S: id }, notes: { S: 'x'.repeat(size) } };
    await client.send(new PutItemCommand({ TableName, Item }));
  }
  const limited = await DynamoServer.open(cluster, { port: 0, memoryBytesMax: 100_000 });
  const reader = openClient(limited);
  t.teardown(async () => {
    reader.destroy();
    await limited.close();
  });
  const get = (id: string) =>
    reader.send(new GetItemCommand({ TableName, Key: { id: { S: id } }, ConsistentRead: true }));
  await t.throwsAsync(get('large'), { name: 'ServiceUnavailable' });
  // A response that has been read no longer counts.
  for (let round = 0; round < 3; round++) t.truthy((await get('small')).Item);
});

test('the data of a deleted table is cleaned up after the server restarts', async (t) => {
  const { cluster, client, server } = await openUsers(t);
  await client.send(new PutItemCommand({ TableName, Item: { id: { S: 'ann' } } }));
  await client.send(new DeleteTableCommand({ TableName }));
  await server.close();
  const other = await DynamoServer.open(cluster, { port: 0 });
  t.teardown(() => other.close());
  await askUntil(
    () => cluster.maps(),
    (maps) => maps.length === 0,
  );
  t.pass();
});
