/** Secondary indexes of DynamoDB's API, through the AWS SDK. */
import {
  CreateTableCommand,
  DescribeTableCommand,
  DynamoDBClient,
  UpdateTableCommand,
} from '@aws-sdk/client-dynamodb';
import {
  BatchWriteCommand,
  DeleteCommand,
  DynamoDBDocumentClient,
  PutCommand,
  QueryCommand,
  ScanCommand,
  TransactWriteCommand,
  UpdateCommand,
} from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { Cluster } from '../../../lib/index.ts';
import { askUntil, limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';

const limits = { keyBytesMax: 8192 };
const cluster = await Cluster.open({
  nodes: 3,
  threads: 1,
  durability: 'memory',
  requestTimeoutMs: 30_000,
  limits,
});
const server = await DynamoServer.open(cluster, { port: 0 });
const client = new DynamoDBClient(settingsOf(server.url));
const documents = DynamoDBDocumentClient.from(client);

test.after.always(async () => {
  client.destroy();
  await server.close();
  await cluster.close();
});

type Fields = Record<string, unknown>;

const byStatus = {
  IndexName: 'byStatus',
  KeySchema: [
    { AttributeName: 'status', KeyType: 'HASH' },
    { AttributeName: 'amount', KeyType: 'RANGE' },
  ],
  Projection: { ProjectionType: 'ALL' },
} as const;

async function createOrders(TableName: string, more: object): Promise<void> {
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      KeySchema: [
        { AttributeName: 'customer', KeyType: 'HASH' },
        { AttributeName: 'id', KeyType: 'RANGE' },
      ],
      AttributeDefinitions: [
        { AttributeName: 'customer', AttributeType: 'S' },
        { AttributeName: 'id', AttributeType: 'S' },
      ],
      ...more,
    }),
  );
}

const definitions = [
  { AttributeName: 'customer', AttributeType: 'S' },
  { AttributeName: 'id', AttributeType: 'S' },
  { AttributeName: 'status', AttributeType: 'S' },
  { AttributeName: 'amount', AttributeType: 'N' },
] as const;

async function inIndex(TableName: string, status: string, more: Fields = {}): Promise<Fields[]> {
  const { Items = [] } = await documents.send(
    new QueryCommand({
      TableName,
      IndexName: 'byStatus',
      KeyConditionExpression: '#status = :status',
      ExpressionAttributeNames: { '#status': 'status' },
      ExpressionAttributeValues: { ':status': status },
      ...more,
    }),
  );
  return Items;
}

test('a global secondary index reflects puts, overwrites and deletes', async (t) => {
  const TableName = 'global';
  await createOrders(TableName, {
    AttributeDefinitions: definitions,
    GlobalSecondaryIndexes: [byStatus],
  });
  const put = (id: string, status: string, amount: number) =>
    documents.send(
      new PutCommand({ TableName, Item: { customer: 'ann', id, status, amount, note: id } }),
    );
  for (const [id, amount] of [
    ['a', 10],
    ['b', 9],
    ['c', -1],
    ['d', 100],
  ] as const) {
    await put(id, 'open', amount);
  }
  const idsOf = (items: Fields[]) => items.map(({ id }) => id).join('');
  const open = await askUntil(
    () => inIndex(TableName, 'open'),
    ({ length }) => length === 4,
  );
  t.is(idsOf(open), 'cbad');
  await put('a', 'paid', 10);
  await documents.send(new DeleteCommand({ TableName, Key: { customer: 'ann', id: 'b' } }));
  await askUntil(
    () => inIndex(TableName, 'open'),
    (items) => idsOf(items) === 'cd',
  );
  t.is(idsOf(await inIndex(TableName, 'paid')), 'a');
  const { Items = [], LastEvaluatedKey } = await documents.send(
    new ScanCommand({ TableName, IndexName: 'byStatus', Limit: 1 }),
  );
  const next = new ScanCommand({
    TableName,
    IndexName: 'byStatus',
    ExclusiveStartKey: LastEvaluatedKey,
  });
  const rest = await documents.send(next);
  t.is([...Items, ...rest.Items!].length, 3);
  await t.throwsAsync(put('e', 'open', 'much' as never), {
    message: /Type mismatch for Index Key amount Expected: N Actual: S IndexName: byStatus/,
  });
  await t.throwsAsync(inIndex(TableName, 'open', { ConsistentRead: true }), {
    message: 'Consistent reads are not supported on global secondary indexes',
  });
});

test('a global secondary index can be created during writes and then deleted [slow]', async (t) => {
  const TableName = 'grown';
  await createOrders(TableName, {});
  const put = (index: number, status: string) =>
    documents.send(
      new PutCommand({
        TableName,
        Item: { customer: `c${index % 7}`, id: `${index}`, status, amount: index },
      }),
    );
  const indexes = Array.from({ length: 300 }, (_, index) => index);
  await Promise.all(indexes.map((index) => put(index, 'old')));
  const changes = indexes.filter((index) => index % 2 === 0).map((index) => put(index, 'new'));
  await client.send(
    new UpdateTableCommand({
      TableName,
      AttributeDefinitions: [...definitions],
      GlobalSecondaryIndexUpdates: [{ Create: byStatus as never }],
    }),
  );
  await Promise.all(changes);
  await askUntil(
    () => client.send(new DescribeTableCommand({ TableName })),
    ({ Table }) => Table!.GlobalSecondaryIndexes![0]!.IndexStatus === 'ACTIVE',
  );
  await askUntil(
    () => inIndex(TableName, 'new'),
    ({ length }) => length === 150,
  );
  const old = await askUntil(
    () => inIndex(TableName, 'old'),
    ({ length }) => length === 150,
  );
  t.deepEqual(
    old.map(({ amount }) => amount),
    indexes.filter((index) => index % 2 === 1),
  );
  await client.send(
    new UpdateTableCommand({
      TableName,
      GlobalSecondaryIndexUpdates: [{ Delete: { IndexName: 'byStatus' } }],
    }),
  );
  await t.throwsAsync(inIndex(TableName, 'new'), {
    message: 'The table does not have the specified index: byStatus',
  });
  const { Table } = await client.send(new DescribeTableCommand({ TableName }));
  const isOfIndex = (name: string) => name.includes(`${Table!.TableId} `) && !name.endsWith(' log');
  await askUntil(
    () => cluster.maps(),
    (maps) => !maps.some(isOfIndex),
  );
});

test('UpdateTable changes the provisioned throughput of an index', async (t) => {
  const TableName = 'provisioned';
  const units = (ReadCapacityUnits: number) => ({ ReadCapacityUnits, WriteCapacityUnits: 1 });
  await createOrders(TableName, {
    BillingMode: 'PROVISIONED',
    ProvisionedThroughput: units(1),
    AttributeDefinitions: definitions,
    GlobalSecondaryIndexes: [{ ...byStatus, ProvisionedThroughput: units(2) }],
  });
  const Update = { IndexName: 'byStatus', ProvisionedThroughput: units(7) };
  const GlobalSecondaryIndexUpdates = [{ Update }];
  await client.send(new UpdateTableCommand({ TableName, GlobalSecondaryIndexUpdates }));
  const { Table } = await client.send(new DescribeTableCommand({ TableName }));
  const [index] = Table!.GlobalSecondaryIndexes!;
  t.is(index!.ProvisionedThroughput!.ReadCapacityUnits, 7);
});

test('UpdateTable rejects creating two indexes in one request [slow]', async (t) => {
  const TableName = 'hasty';
  await createOrders(TableName, {});
  const create = (IndexName: string) => ({ Create: { ...byStatus, IndexName } });
  const update = new UpdateTableCommand({
    TableName,
    AttributeDefinitions: [...definitions],
    GlobalSecondaryIndexUpdates: [create('one'), create('other')] as never,
  });
  await t.throwsAsync(client.send(update), {
    name: 'LimitExceededException',
    message: /Only 1 online index can be created or deleted simultaneously per table/,
  });
});

test('the ConsumedCapacity of a batch includes index writes, and uses the larger of the old and new item', async (t) => {
  const TableName = 'counted';
  await createOrders(TableName, {
    AttributeDefinitions: definitions,
    GlobalSecondaryIndexes: [byStatus],
  });
  const write = async (note: string) => {
    const Item = { customer: 'ann', id: 'a', status: 'open', amount: 1, note };
    const RequestItems = { [TableName]: [{ PutRequest: { Item } }] };
    const batch = new BatchWriteCommand({ RequestItems, ReturnConsumedCapacity: 'INDEXES' });
    return (await documents.send(batch)).ConsumedCapacity;
  };
  const costing = (units: number) => [
    {
      TableName,
      CapacityUnits: 2 * units,
      Table: { CapacityUnits: units },
      GlobalSecondaryIndexes: { byStatus: { CapacityUnits: units } },
    },
  ];
  t.deepEqual(await write('x'.repeat(2000)), costing(2));
  t.deepEqual(await write('short'), costing(2));
  t.deepEqual(await write('other'), costing(1));
});

test('a paginated index query returns each item once, in both directions', async (t) => {
  const TableName = 'paged';
  const indexOf = (IndexName: string, first: string) => ({
    IndexName,
    KeySchema: [
      { AttributeName: first, KeyType: 'HASH' },
      { AttributeName: 'place', KeyType: 'RANGE' },
    ],
    Projection: { ProjectionType: 'ALL' },
  });
  await createOrders(TableName, {
    AttributeDefinitions: ['customer', 'id', 'team', 'place'].map((AttributeName) => ({
      AttributeName,
      AttributeType: 'S',
    })),
    LocalSecondaryIndexes: [indexOf('local', 'customer')],
    GlobalSecondaryIndexes: [indexOf('global', 'team')],
  });
  const places = ['a', 'ab', 'ab', 'ab', 'ab\0', 'ab\0c', 'abc', 'abc', 'b'];
  const items = places.map((place, index) => {
    return { customer: 'ann', id: `${index % 4}${index}`, team: 'ann', place, count: index };
  });
  for (const Item of items) await documents.send(new PutCommand({ TableName, Item }));
  const read = async (IndexName: string, more: Fields) => {
    const found: Fields[] = [];
    let ExclusiveStartKey: Fields | undefined;
    const isPage = limitPages();
    do {
      const page = await documents.send(
        new QueryCommand({
          TableName,
          IndexName,
          ExclusiveStartKey,
          KeyConditionExpression: '#first = :ann AND begins_with(place, :ab)',
          FilterExpression: '#count <> :five',
          ExpressionAttributeNames: {
            '#first': IndexName === 'local' ? 'customer' : 'team',
            '#count': 'count',
          },
          ExpressionAttributeValues: { ':ann': 'ann', ':ab': 'ab', ':five': 5 },
          ...more,
        }),
      );
      found.push(...page.Items!);
      ExclusiveStartKey = page.LastEvaluatedKey;
    } while (isPage(ExclusiveStartKey !== undefined));
    return found.map(({ count }) => count).join(' ');
  };
  await askUntil(
    () => read('global', {}),
    (found) => found.length === '1 2 3 4 6 7'.length,
  );
  for (const name of ['local', 'global']) {
    const all = await read(name, {});
    t.deepEqual(all.split(' ').sort(), ['1', '2', '3', '4', '6', '7']);
    for (const Limit of [1, 2, 3]) {
      t.is(await read(name, { Limit }), all, `${name} by ${Limit}`);
      const reversed = await read(name, { Limit, ScanIndexForward: false });
      t.is(reversed, all.split(' ').reverse().join(' '), `${name} by ${Limit}, reversed`);
    }
  }
});

const byAmount = {
  IndexName: 'byAmount',
  KeySchema: [
    { AttributeName: 'customer', KeyType: 'HASH' },
    { AttributeName: 'amount', KeyType: 'RANGE' },
  ],
  Projection: { ProjectionType: 'KEYS_ONLY' },
};
const withLocalIndex = {
  AttributeDefinitions: definitions.filter(({ AttributeName }) => AttributeName !== 'status'),
  LocalSecondaryIndexes: [byAmount],
};

test('a local secondary index supports strongly consistent queries', async (t) => {
  const TableName = 'local';
  await createOrders(TableName, withLocalIndex);
  for (const [id, amount] of [
    ['a', 3],
    ['b', 1],
    ['c', 2],
    ['d', 2],
  ] as const) {
    await documents.send(
      new PutCommand({ TableName, Item: { customer: 'ann', id, amount, note: 'x' } }),
    );
  }
  await documents.send(new PutCommand({ TableName, Item: { customer: 'ann', id: 'e' } }));
  const ask = (more: Fields) =>
    documents.send(
      new QueryCommand({
        TableName,
        IndexName: 'byAmount',
        ConsistentRead: true,
        KeyConditionExpression: 'customer = :ann AND amount >= :two',
        ExpressionAttributeValues: { ':ann': 'ann', ':two': 2 },
        ...more,
      }),
    );
  const { Items } = await ask({});
  const keysOf = (id: string, amount: number) => ({ customer: 'ann', id, amount });
  t.deepEqual(Items, [keysOf('c', 2), keysOf('d', 2), keysOf('a', 3)]);
  const first = await ask({ Limit: 1, ScanIndexForward: false, Select: 'ALL_ATTRIBUTES' });
  t.deepEqual(first.Items, [{ ...keysOf('a', 3), note: 'x' }]);
  const { LastEvaluatedKey } = first;
  t.deepEqual(LastEvaluatedKey, keysOf('a', 3));
  const second = await ask({ ScanIndexForward: false, ExclusiveStartKey: LastEvaluatedKey });
  t.deepEqual(second.Items, [keysOf('d', 2), keysOf('c', 2)]);
});

test('writes return ItemCollectionMetrics only on request, and only for tables with a local index', async (t) => {
  const [TableName, plain] = ['collected', 'uncollected'];
  await Promise.all([createOrders(TableName, withLocalIndex), createOrders(plain, {})]);
  const metricsOf = (customer: string) => ({
    ItemCollectionKey: { customer },
    SizeEstimateRangeGB: [0, 1],
  });
  const [ann, ben] = ['ann', 'ben'].map((customer) => ({ customer, id: 'a' }));
  const size = { ReturnItemCollectionMetrics: 'SIZE' } as const;
  for (const write of [
    new PutCommand({ TableName, Item: ann, ...size }),
    new UpdateCommand({ TableName, Key: ann, ...size }),
    new DeleteCommand({ TableName, Key: ann, ...size }),
  ]) {
    const { ItemCollectionMetrics } = await documents.send(write as PutCommand);
    t.deepEqual(ItemCollectionMetrics, metricsOf('ann'));
  }
  const unasked = await documents.send(new PutCommand({ TableName, Item: ann }));
  t.is(unasked.ItemCollectionMetrics, undefined);
  const without = await documents.send(new PutCommand({ TableName: plain, Item: ann, ...size }));
  t.is(without.ItemCollectionMetrics, undefined);
  const parts = [ann, { ...ann, id: 'b' }, ben].map((Item) => ({ PutRequest: { Item } }));
  const RequestItems = { [TableName]: parts, [plain]: parts };
  const batch = await documents.send(new BatchWriteCommand({ RequestItems, ...size }));
  t.deepEqual(batch.ItemCollectionMetrics, { [TableName]: [metricsOf('ann'), metricsOf('ben')] });
  const condition = { ConditionExpression: 'attribute_exists(id)' };
  const TransactItems = [
    { ConditionCheck: { TableName, Key: ann, ...condition } },
    { Delete: { TableName, Key: ben } },
    { Put: { TableName: plain, Item: ann } },
  ];
  const transaction = await documents.send(new TransactWriteCommand({ TransactItems, ...size }));
  t.deepEqual(transaction.ItemCollectionMetrics, { [TableName]: [metricsOf('ben')] });
});
