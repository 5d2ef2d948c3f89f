/** Transactions, expiry and tags of DynamoDB's API, through the AWS SDK. */
import {
  CreateTableCommand,
  DescribeContinuousBackupsCommand,
  DescribeEndpointsCommand,
  DescribeLimitsCommand,
  DescribeTimeToLiveCommand,
  DynamoDBClient,
  ListTagsOfResourceCommand,
  TagResourceCommand,
  type TransactionCanceledException,
  UntagResourceCommand,
  UpdateTimeToLiveCommand,
} from '@aws-sdk/client-dynamodb';
import {
  DescribeStreamCommand,
  DynamoDBStreamsClient,
  GetRecordsCommand,
  GetShardIteratorCommand,
  ListStreamsCommand,
} from '@aws-sdk/client-dynamodb-streams';
import {
  DynamoDBDocumentClient,
  GetCommand,
  PutCommand,
  TransactGetCommand,
  TransactWriteCommand,
  type TransactWriteCommandInput,
} from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';

const limits = { keyBytesMax: 8192 };
const cluster = await Cluster.open({
  nodes: 3,
  threads: 1,
  durability: 'memory',
  requestTimeoutMs: 30_000,
  limits,
});
const server = await serve(cluster, { port: 0 });
const settings = settingsOf(server.url);
const client = new DynamoDBClient(settings);
const documents = DynamoDBDocumentClient.from(client);
const streams = new DynamoDBStreamsClient(settings);

test.after.always(async () => {
  client.destroy();
  streams.destroy();
  await server.close();
  await cluster.close();
});

type Actions = TransactWriteCommandInput['TransactItems'];

async function createTable(TableName: string, more: object = {}): Promise<string> {
  const { TableDescription } = await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      ...more,
    }),
  );
  return TableDescription!.TableArn!;
}

const streamed = {
  StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_AND_OLD_IMAGES' },
};

const transact = (TransactItems: Actions, more: object = {}) =>
  documents.send(new TransactWriteCommand({ TransactItems, ...more }));

const pay = (TableName: string, from: string, to: string, sum: number): Actions => [
  {
    Update: {
      TableName,
      Key: { id: from },
      UpdateExpression: 'SET balance = balance - :sum',
      ConditionExpression: 'balance >= :sum',
      ExpressionAttributeValues: { ':sum': sum },
    },
  },
  {
    Update: {
      TableName,
      Key: { id: to },
      UpdateExpression: 'ADD balance :sum',
      ExpressionAttributeValues: { ':sum': sum },
    },
  },
];

test('TransactWriteItems is atomic, and a canceled transaction reports its CancellationReasons', async (t) => {
  const TableName = 'accounts';
  await createTable(TableName, streamed);
  await documents.send(new PutCommand({ TableName, Item: { id: 'ann', balance: 50 } }));
  await transact(pay(TableName, 'ann', 'bob', 30));
  const refused = await t.throwsAsync<TransactionCanceledException>(
    transact(pay(TableName, 'ann', 'bob', 30)),
  );
  t.is(refused.name, 'TransactionCanceledException');
  t.deepEqual(
    refused.CancellationReasons!.map(({ Code }) => Code),
    ['ConditionalCheckFailed', 'None'],
  );
  const keys = ['ann', 'bob', 'eve'].map((id) => ({ Get: { TableName, Key: { id } } }));
  const { Responses = [] } = await documents.send(new TransactGetCommand({ TransactItems: keys }));
  t.deepEqual(
    Responses.map(({ Item }) => Item?.balance),
    [20, 30, undefined],
  );
  await t.throwsAsync(transact([...keys, ...keys].map(({ Get }) => ({ Delete: Get }))), {
    message: 'Transaction request cannot include multiple operations on one item',
  });
  // Only one of the two errors is reported. The other must not crash the process.
  await t.throwsAsync(transact([{ Put: { TableName, Item: {} } }, {}]), {
    name: 'ValidationException',
  });
});

test('a transaction that is retried with the same ClientRequestToken is idempotent', async (t) => {
  const TableName = 'tokens';
  await createTable(TableName);
  await documents.send(new PutCommand({ TableName, Item: { id: 'ann', balance: 50 } }));
  const again = { ClientRequestToken: 'one' };
  await transact(pay(TableName, 'ann', 'bob', 1), again);
  await transact(pay(TableName, 'ann', 'bob', 1), { ...again, ReturnConsumedCapacity: 'TOTAL' });
  const other = transact(pay(TableName, 'ann', 'bob', 2), again);
  await t.throwsAsync(other, { name: 'IdempotentParameterMismatchException' });
  const read = new GetCommand({ TableName, Key: { id: 'ann' }, ConsistentRead: true });
  t.is((await documents.send(read)).Item!.balance, 49);
});

test('a canceled transaction can be retried with its token', async (t) => {
  const TableName = 'canceled';
  await createTable(TableName);
  const send = () => transact(pay(TableName, 'ann', 'bob', 1), { ClientRequestToken: 'retried' });
  await t.throwsAsync(send(), { name: 'TransactionCanceledException' });
  await documents.send(new PutCommand({ TableName, Item: { id: 'ann', balance: 1 } }));
  await t.notThrowsAsync(send());
});

test('concurrent transactions on the same item either commit or fail with TransactionConflict', async (t) => {
  const TableName = 'conflicts';
  await createTable(TableName, streamed);
  await documents.send(new PutCommand({ TableName, Item: { id: 'ann', balance: 1000 } }));
  const outcomes = await Promise.all(
    Array.from({ length: 40 }, () =>
      transact(pay(TableName, 'ann', 'bob', 1)).then(
        () => 'paid',
        (error: TransactionCanceledException) => error.CancellationReasons?.[0]?.Code,
      ),
    ),
  );
  t.deepEqual([...new Set(outcomes)].sort(), ['TransactionConflict', 'paid']);
  const read = new GetCommand({ TableName, Key: { id: 'bob' }, ConsistentRead: true });
  t.is((await documents.send(read)).Item!.balance, outcomes.filter((one) => one === 'paid').length);
});

test('TransactGetItems does not conflict with concurrent reads and writes', async (t) => {
  const TableName = 'prices';
  await createTable(TableName);
  const Item = { id: 'tea', price: 3 };
  await documents.send(new PutCommand({ TableName, Item }));
  const read = new TransactGetCommand({
    TransactItems: [{ Get: { TableName, Key: { id: 'tea' } } }],
  });
  const reads = Array.from({ length: 20 }, async () => {
    await documents.send(new PutCommand({ TableName, Item }));
    return documents.send(read);
  });
  for (const { Responses } of await Promise.all(reads)) t.deepEqual(Responses, [{ Item }]);
});

test('TTL deletes an expired item, and the stream attributes the delete to DynamoDB [slow]', async (t) => {
  const TableName = 'sessions';
  await createTable(TableName, streamed);
  const nowSeconds = Math.floor(Date.now() / 1000);
  for (const [id, until] of [
    ['old', nowSeconds - 60],
    ['new', nowSeconds + 3600],
  ] as const) {
    await documents.send(new PutCommand({ TableName, Item: { id, until } }));
  }
  const read = (id: string) => new GetCommand({ TableName, Key: { id }, ConsistentRead: true });
  const TimeToLiveSpecification = { Enabled: true, AttributeName: 'until' };
  await client.send(new UpdateTimeToLiveCommand({ TableName, TimeToLiveSpecification }));
  const described = await client.send(new DescribeTimeToLiveCommand({ TableName }));
  t.is(described.TimeToLiveDescription!.TimeToLiveStatus, 'ENABLED');
  t.deepEqual(await deletions(TableName), [['old', 'dynamodb.amazonaws.com']]);
  t.is((await documents.send(read('old'))).Item, undefined);
  t.is((await documents.send(read('new'))).Item!.id, 'new');
});

/**
 * Reads a table's stream until it contains a delete.
 * @returns the item ID and the principal of each delete
 */
async function deletions(TableName: string): Promise<unknown[][]> {
  const { Streams } = await streams.send(new ListStreamsCommand({ TableName }));
  const { StreamArn } = Streams![0]!;
  const { StreamDescription } = await streams.send(new DescribeStreamCommand({ StreamArn }));
  const { ShardId } = StreamDescription!.Shards![0]!;
  const start = new GetShardIteratorCommand({
    StreamArn,
    ShardId,
    ShardIteratorType: 'TRIM_HORIZON',
  });
  let { ShardIterator } = await streams.send(start);
  const readPage = async () => {
    const page = await streams.send(new GetRecordsCommand({ ShardIterator }));
    ShardIterator = page.NextShardIterator;
    return page.Records!.filter(({ eventName }) => eventName === 'REMOVE');
  };
  const removed = await askUntil(readPage, ({ length }) => length > 0);
  return removed.map(({ dynamodb, userIdentity }) => [
    dynamodb!.Keys!.id!.S,
    userIdentity?.PrincipalId,
  ]);
}

test('tags can be added to a table, listed and removed', async (t) => {
  const ResourceArn = await createTable('tagged', { Tags: [{ Key: 'team', Value: 'tea' }] });
  const list = async () => (await client.send(new ListTagsOfResourceCommand({ ResourceArn }))).Tags;
  await client.send(new TagResourceCommand({ ResourceArn, Tags: [{ Key: 'stage', Value: 'x' }] }));
  t.deepEqual(await list(), [
    { Key: 'team', Value: 'tea' },
    { Key: 'stage', Value: 'x' },
  ]);
  await client.send(new UntagResourceCommand({ ResourceArn, TagKeys: ['team'] }));
  t.deepEqual(await list(), [{ Key: 'stage', Value: 'x' }]);
});

test('DescribeEndpoints, DescribeLimits and DescribeContinuousBackups return valid responses', async (t) => {
  const TableName = 'managed';
  await createTable(TableName);
  const Address = `localhost:${new URL(server.url).port}`;
  const byName = new DynamoDBClient(settingsOf(`http://${Address}`));
  t.teardown(() => byName.destroy());
  const { Endpoints } = await byName.send(new DescribeEndpointsCommand({}));
  t.deepEqual(Endpoints, [{ Address, CachePeriodInMinutes: 1440 }]);
  const { TableMaxReadCapacityUnits } = await client.send(new DescribeLimitsCommand({}));
  t.is(TableMaxReadCapacityUnits, 40_000);
  const backups = await client.send(new DescribeContinuousBackupsCommand({ TableName }));
  t.is(backups.ContinuousBackupsDescription!.ContinuousBackupsStatus, 'ENABLED');
  const missing = new DescribeContinuousBackupsCommand({ TableName: 'missing' });
  await t.throwsAsync(client.send(missing), { name: 'TableNotFoundException' });
});
