/** DynamoDB's API as programs use it: through the AWS SDK, against a server that this file starts. */
import {
  CreateTableCommand,
  DeleteTableCommand,
  DescribeTableCommand,
  DynamoDBClient,
  ListTablesCommand,
} from '@aws-sdk/client-dynamodb';
import {
  BatchGetCommand,
  BatchWriteCommand,
  DeleteCommand,
  DynamoDBDocumentClient,
  GetCommand,
  NumberValue,
  PutCommand,
  QueryCommand,
  ScanCommand,
  UpdateCommand,
} from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const server = await DynamoServer.open(cluster, { port: 0 });
const settings = settingsOf(server.url);
const client = new DynamoDBClient(settings);
// All reads use `ConsistentRead`, so that they see the latest writes.
client.middlewareStack.add(
  (next) => (request) =>
    next({ ...request, input: Object.assign({ ConsistentRead: true }, request.input) }),
  { step: 'initialize' },
);
const documents = DynamoDBDocumentClient.from(client);
/** Returns numbers with all their digits. */
const exactDocuments = DynamoDBDocumentClient.from(new DynamoDBClient(settings), {
  unmarshallOptions: { wrapNumbers: true },
});

test.after.always(async () => {
  client.destroy();
  exactDocuments.destroy();
  await server.close();
  await cluster.close();
});

type Key = Record<string, unknown>;

/** Creates a table with the key `customer`, `placedAt`. */
async function createOrders(TableName: string, sortType: 'S' | 'N' = 'S'): Promise<string> {
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [
        { AttributeName: 'customer', AttributeType: 'S' },
        { AttributeName: 'placedAt', AttributeType: sortType },
      ],
      KeySchema: [
        { AttributeName: 'customer', KeyType: 'HASH' },
        { AttributeName: 'placedAt', KeyType: 'RANGE' },
      ],
    }),
  );
  return TableName;
}

/** Reads all pages. */
async function readPages(
  send: (
    start: Key | undefined,
  ) => Promise<{ Items?: Key[] | undefined; LastEvaluatedKey?: Key | undefined }>,
): Promise<unknown[]> {
  const found: unknown[] = [];
  let start: Key | undefined;
  const isPage = limitPages();
  do {
    const page = await send(start);
    found.push(...page.Items!.map(({ placedAt }) => placedAt));
    start = page.LastEvaluatedKey;
  } while (isPage(start !== undefined));
  return found;
}

test('tables are created, described, listed and deleted', async (t) => {
  const TableName = await createOrders('described');
  const { Table: table } = await client.send(new DescribeTableCommand({ TableName }));
  t.is(table?.TableStatus, 'ACTIVE');
  t.is(table?.KeySchema?.[1]?.AttributeName, 'placedAt');
  t.true(table?.CreationDateTime instanceof Date);
  const { TableNames: names } = await client.send(new ListTablesCommand({}));
  t.true(names?.includes(TableName));
  await t.throwsAsync(createOrders(TableName), { name: 'ResourceInUseException' });
  await client.send(new DeleteTableCommand({ TableName }));
  const described = client.send(new DescribeTableCommand({ TableName }));
  await t.throwsAsync(described, { name: 'ResourceNotFoundException' });
});

test('a table that is created again is empty', async (t) => {
  const TableName = await createOrders('recreated');
  const Item = { customer: 'ann', placedAt: '1' };
  await documents.send(new PutCommand({ TableName, Item }));
  t.is((await documents.send(new ScanCommand({ TableName }))).Count, 1);
  await client.send(new DeleteTableCommand({ TableName }));
  await createOrders(TableName);
  t.is((await documents.send(new ScanCommand({ TableName }))).Count, 0);
});

test('items with all attribute types round-trip unchanged', async (t) => {
  const TableName = await createOrders('types');
  const Key = { customer: 'ann', placedAt: '2026-01-05' };
  const Item = {
    ...Key,
    weight: 1.5,
    isPaid: false,
    nothing: null,
    content: Uint8Array.of(0, 255),
    tags: new Set(['a', 'b']),
    amounts: new Set([1, 2]),
    products: [{ title: 'tea', price: 3 }, 'note'],
    remark: '',
  };
  await documents.send(new PutCommand({ TableName, Item }));
  const { Item: found } = await documents.send(new GetCommand({ TableName, Key }));
  t.deepEqual(found, Item);
  const projected = new GetCommand({
    TableName,
    Key,
    ProjectionExpression: 'products[0].price, #weight',
    ExpressionAttributeNames: { '#weight': 'weight' },
  });
  const { Item: part } = await documents.send(projected);
  t.deepEqual(part, { products: [{ price: 3 }], weight: 1.5 });
  await documents.send(new DeleteCommand({ TableName, Key }));
  t.is((await documents.send(new GetCommand({ TableName, Key }))).Item, undefined);
});

test('an escaped attribute name is not confused with a similar one', async (t) => {
  const TableName = await createOrders('escapes');
  const Key = { customer: 'ann', placedAt: '2026-01-05' };
  const paths = ['\\', '\n'].map((name) =>
    Object.fromEntries([
      ['drive', 1],
      [name, 2],
    ]),
  );
  await documents.send(new PutCommand({ TableName, Item: { ...Key, paths } }));
  // The server checks the name, because the SDK's parser could confuse it too.
  const remove = new DeleteCommand({
    TableName,
    Key,
    ConditionExpression: 'attribute_exists(paths[1].#name)',
    ExpressionAttributeNames: { '#name': '\n' },
  });
  await t.notThrowsAsync(documents.send(remove));
});

test('linearizability: exactly one of many concurrent conditional puts succeeds', async (t) => {
  const TableName = await createOrders('seats');
  const put = (buyer: number) =>
    documents.send(
      new PutCommand({
        TableName,
        Item: { customer: 'ann', placedAt: 'seat 1', buyer },
        ConditionExpression: 'attribute_not_exists(placedAt)',
        ReturnValuesOnConditionCheckFailure: 'ALL_OLD',
      }),
    );
  const results = await Promise.allSettled(Array.from({ length: 20 }, (_, buyer) => put(buyer)));
  const winner = results.findIndex(({ status }) => status === 'fulfilled');
  const failures = results.filter((result) => result.status === 'rejected');
  t.is(failures.length, 19);
  for (const { reason } of failures) {
    t.is(reason.name, 'ConditionalCheckFailedException');
    t.is(reason.message, 'The conditional request failed');
    t.deepEqual(reason.Item.buyer, { N: String(winner) });
  }
});

test('UpdateItem honors ReturnValues, and a REMOVE does not create a missing item', async (t) => {
  const TableName = await createOrders('returned');
  const Key = { customer: 'ann', placedAt: '1' };
  const update = async (
    UpdateExpression: string | undefined,
    ReturnValues: 'ALL_OLD' | 'ALL_NEW' | 'UPDATED_OLD' | 'UPDATED_NEW',
    ExpressionAttributeValues?: Key,
  ) => {
    const input = { TableName, Key, UpdateExpression, ReturnValues, ExpressionAttributeValues };
    return (await documents.send(new UpdateCommand(input))).Attributes;
  };
  t.is(await update('REMOVE a', 'ALL_NEW'), undefined);
  t.is((await documents.send(new GetCommand({ TableName, Key }))).Item, undefined);
  t.deepEqual(await update(undefined, 'ALL_NEW'), Key);
  const values = { ':a': { b: 'dog', c: [1, 2, 3] } };
  t.deepEqual(await update('SET a = :a', 'ALL_OLD', values), Key);
  t.deepEqual(await update('SET a.c[1] = :x', 'UPDATED_OLD', { ':x': 7 }), { a: { c: [2] } });
  t.deepEqual(await update('SET a.b = :x', 'UPDATED_NEW', { ':x': 'cat' }), { a: { b: 'cat' } });
  t.is(await update('REMOVE a.b', 'UPDATED_NEW'), undefined);
  t.deepEqual(await update('SET d = :x', 'ALL_NEW', { ':x': 1 }), {
    ...Key,
    a: { c: [1, 7, 3] },
    d: 1,
  });
});

test('numeric updates are atomic and exact to 38 digits', async (t) => {
  const TableName = await createOrders('visits');
  const Key = { customer: 'ann', placedAt: 'visits' };
  const update = (by: number | NumberValue) =>
    documents.send(
      new UpdateCommand({
        TableName,
        Key,
        UpdateExpression: 'ADD visits :by SET lastBy = :by',
        ExpressionAttributeValues: { ':by': by },
        ReturnValues: 'UPDATED_NEW',
      }),
    );
  await Promise.all(Array.from({ length: 30 }, () => update(1)));
  t.is((await documents.send(new GetCommand({ TableName, Key }))).Item?.visits, 30);
  await exactDocuments.send(
    new UpdateCommand({
      TableName,
      Key,
      UpdateExpression: 'SET visits = visits + :by',
      ExpressionAttributeValues: {
        ':by': NumberValue.from('12345678901234567890123456789012345678'),
      },
    }),
  );
  const get = new GetCommand({ TableName, Key, ConsistentRead: true });
  const { Item: item } = await exactDocuments.send(get);
  t.is(String(item?.visits), '12345678901234567890123456789012345708');
});

test('queries return a range of sort keys in both directions, page by page', async (t) => {
  const TableName = await createOrders('ranges', 'N');
  const numbers = [-100, -2.5, -1, 0, 0.01, 3, 20, 100, 1e15];
  for (const placedAt of [...numbers.slice(4), ...numbers.slice(0, 4)]) {
    const Item = { customer: 'ann', placedAt, isEven: placedAt % 2 === 0 };
    await documents.send(new PutCommand({ TableName, Item }));
  }
  const other = { customer: 'bob', placedAt: 1 };
  await documents.send(new PutCommand({ TableName, Item: other }));
  const query = (range: string, values: object, more: object = {}) =>
    readPages((ExclusiveStartKey) =>
      documents.send(
        new QueryCommand({
          TableName,
          KeyConditionExpression: `customer = :customer${range}`,
          ExpressionAttributeValues: { ':customer': 'ann', ...values },
          ExclusiveStartKey,
          Limit: 2,
          ...more,
        }),
      ),
    );
  const reverse = { ScanIndexForward: false };
  t.deepEqual(await query('', {}), numbers);
  t.deepEqual(await query('', {}, reverse), numbers.toReversed());
  t.deepEqual(await query(' AND placedAt > :low', { ':low': -1 }), numbers.slice(3));
  const between = ' AND placedAt BETWEEN :low AND :high';
  t.deepEqual(await query(between, { ':low': -2.5, ':high': 3 }), numbers.slice(1, 6));
  const upTo = ' AND placedAt <= :high';
  t.deepEqual(await query(upTo, { ':high': 0 }, reverse), [0, -1, -2.5, -100]);
  const filter = { FilterExpression: 'isEven = :true' };
  t.deepEqual(await query('', { ':true': true }, filter), [-100, 0, 20, 100, 1e15]);
});

test('a query page is limited to 1 MB before the filter is applied', async (t) => {
  const TableName = await createOrders('large');
  const content = 'x'.repeat(300_000);
  for (const placedAt of ['1', '2', '3', '4', '5']) {
    const Item = { customer: 'ann', placedAt, content };
    await documents.send(new PutCommand({ TableName, Item }));
  }
  const query = {
    TableName,
    KeyConditionExpression: 'customer = :customer',
    FilterExpression: 'attribute_not_exists(content)',
    ExpressionAttributeValues: { ':customer': 'ann' },
  };
  const page = await documents.send(new QueryCommand(query));
  t.like(page, { Count: 0, ScannedCount: 4, LastEvaluatedKey: { placedAt: '4' } });
  const { LastEvaluatedKey: ExclusiveStartKey } = page;
  const last = await documents.send(new QueryCommand({ ...query, ExclusiveStartKey }));
  t.is(last.ScannedCount, 1);
  t.is(last.LastEvaluatedKey, undefined);
  const Item = { customer: 'ann', placedAt: '6', content: 'x'.repeat(400 * 1024) };
  await t.throwsAsync(documents.send(new PutCommand({ TableName, Item })), {
    message: 'Item size has exceeded the maximum allowed size',
  });
});

test('scans return every item once, in segments and in pages', async (t) => {
  const TableName = await createOrders('scanned');
  const items = Array.from({ length: 50 }, (_, index) => ({
    customer: `customer ${index % 7}`,
    placedAt: `order ${index}`,
  }));
  for (const part of [items.slice(0, 25), items.slice(25)]) {
    const requests = part.map((Item) => ({ PutRequest: { Item } }));
    const written = new BatchWriteCommand({ RequestItems: { [TableName]: requests } });
    t.deepEqual((await documents.send(written)).UnprocessedItems, {});
  }
  for (const TotalSegments of [1, 3]) {
    const segments = Array.from({ length: TotalSegments }, (_, Segment) =>
      readPages((ExclusiveStartKey) =>
        documents.send(
          new ScanCommand({ TableName, Segment, TotalSegments, ExclusiveStartKey, Limit: 4 }),
        ),
      ),
    );
    const found = (await Promise.all(segments)).flat();
    t.deepEqual(found.sort(), items.map(({ placedAt }) => placedAt).sort());
  }
  const Keys = [...items.slice(0, 3), { customer: 'nobody', placedAt: 'never' }];
  const read = new BatchGetCommand({
    RequestItems: { [TableName]: { Keys, ConsistentRead: true } },
  });
  t.is((await documents.send(read)).Responses?.[TableName]?.length, 3);
});

test('invalid expressions and keys get the same error messages as in DynamoDB', async (t) => {
  const TableName = await createOrders('mistakes');
  const Key = { customer: 'ann', placedAt: '1' };
  const update = (UpdateExpression: string, ExpressionAttributeValues?: Key) =>
    documents.send(
      new UpdateCommand({ TableName, Key, UpdateExpression, ExpressionAttributeValues }),
    );
  const mistakes: [() => Promise<unknown>, string][] = [
    [
      () => update('SET name = :a', { ':a': 1 }),
      'Invalid UpdateExpression: Attribute name is a reserved keyword; reserved keyword: name',
    ],
    [
      () => update('SET a = :b', { ':a': 1 }),
      'Invalid UpdateExpression: An expression attribute value used in expression is not defined; attribute value: :b',
    ],
    [() => update('SET a ='), 'Invalid UpdateExpression: Syntax error; token: "<EOF>", near: "="'],
    [
      () => update('REMOVE placedAt'),
      'One or more parameter values were invalid: Cannot update attribute placedAt. This attribute is part of the key',
    ],
    [
      () => documents.send(new GetCommand({ TableName, Key: { customer: 'ann' } })),
      'The provided key element does not match the schema',
    ],
  ];
  for (const [send, message] of mistakes) {
    await t.throwsAsync(send, { name: 'ValidationException', message });
  }
  const missing = documents.send(new GetCommand({ TableName: 'nowhere', Key }));
  await t.throwsAsync(missing, { name: 'ResourceNotFoundException' });
});
