/** Tests the legacy parameters of the DynamoDB API, which predate expressions. */
import {
  type ComparisonOperator,
  CreateTableCommand,
  DynamoDBClient,
} from '@aws-sdk/client-dynamodb';
import {
  BatchGetCommand,
  DeleteCommand,
  DynamoDBDocumentClient,
  GetCommand,
  PutCommand,
  QueryCommand,
  type QueryCommandInput,
  ScanCommand,
  UpdateCommand,
  type UpdateCommandInput,
} from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const TableName = 'orders';
const cluster = await openServedCluster();
const server = await DynamoServer.open(cluster, { port: 0 });
const client = DynamoDBDocumentClient.from(new DynamoDBClient(settingsOf(server.url)));

test.before(async () => {
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [
        { AttributeName: 'customer', AttributeType: 'S' },
        { AttributeName: 'number', AttributeType: 'N' },
      ],
      KeySchema: [
        { AttributeName: 'customer', KeyType: 'HASH' },
        { AttributeName: 'number', KeyType: 'RANGE' },
      ],
    }),
  );
});

test.after.always(async () => {
  client.destroy();
  await server.close();
  await cluster.close();
});

const put = (Item: Record<string, unknown>) => client.send(new PutCommand({ TableName, Item }));

test('the legacy ScanFilter supports every comparison operator', async (t) => {
  const customer = 'filters';
  const tags = new Set(['new', 'gift']);
  await put({ customer, number: 1, total: 5, state: 'open', tags });
  await put({ customer, number: 2, total: 9, state: 'closed' });
  await put({ customer, number: 3, state: 'opened', total: null });
  const find = async (name: string, ComparisonOperator: ComparisonOperator, values: unknown[]) => {
    const found = await client.send(
      new ScanCommand({
        TableName,
        ConsistentRead: true,
        ScanFilter: {
          customer: { ComparisonOperator: 'EQ', AttributeValueList: [customer] },
          [name]: { ComparisonOperator, AttributeValueList: values },
        },
      }),
    );
    return found.Items!.map(({ number }) => number as number);
  };
  const cases: [string, ComparisonOperator, unknown[], number[]][] = [
    ['total', 'EQ', [5], [1]],
    ['total', 'NE', [5], [2, 3]],
    ['total', 'LT', [9], [1]],
    ['total', 'LE', [9], [1, 2]],
    ['total', 'GT', [5], [2]],
    ['total', 'GE', [5], [1, 2]],
    ['total', 'BETWEEN', [6, 10], [2]],
    ['total', 'IN', [1, 9], [2]],
    ['tags', 'NULL', [], [2, 3]],
    ['total', 'NOT_NULL', [], [1, 2, 3]],
    ['state', 'BEGINS_WITH', ['open'], [1, 3]],
    ['state', 'CONTAINS', ['ose'], [2]],
    ['tags', 'CONTAINS', ['gift'], [1]],
    ['tags', 'NOT_CONTAINS', ['sold'], [1]],
  ];
  for (const [name, operator, values, numbers] of cases) {
    t.deepEqual(await find(name, operator, values), numbers, `${name} ${operator}`);
  }
});

test('Query supports the legacy KeyConditions, QueryFilter and AttributesToGet', async (t) => {
  const customer = 'query';
  for (const number of [1, 2, 3, 4]) await put({ customer, number, 'a.b': number % 2, weight: 1 });
  const request: QueryCommandInput = {
    TableName,
    ConsistentRead: true,
    KeyConditions: {
      customer: { ComparisonOperator: 'EQ', AttributeValueList: [customer] },
      number: { ComparisonOperator: 'GT', AttributeValueList: [1] },
    },
  };
  const { Items: odd } = await client.send(
    new QueryCommand({
      ...request,
      QueryFilter: { 'a.b': { ComparisonOperator: 'EQ', AttributeValueList: [1] } },
      AttributesToGet: ['number', 'a.b'],
    }),
  );
  t.deepEqual(odd, [{ number: 3, 'a.b': 1 }]);
  const { Count: count } = await client.send(
    new QueryCommand({
      ...request,
      FilterExpression: 'weight > :n',
      ExpressionAttributeValues: { ':n': 0 },
    }),
  );
  t.is(count, 3, 'KeyConditions can be combined with a FilterExpression');
  const Keys = [{ customer, number: 1 }];
  const { Responses: responses } = await client.send(
    new BatchGetCommand({
      RequestItems: { [TableName]: { Keys, AttributesToGet: ['weight'], ConsistentRead: true } },
    }),
  );
  t.deepEqual(responses, { [TableName]: [{ weight: 1 }] });
});

test('a write is applied only if its legacy Expected condition holds', async (t) => {
  const Item = { customer: 'expected', number: 1, version: 1 };
  const create = new PutCommand({ TableName, Item, Expected: { customer: { Exists: false } } });
  await client.send(create);
  await t.throwsAsync(client.send(create), { name: 'ConditionalCheckFailedException' });
  const remove = (version: number, size: number, ConditionalOperator: 'AND' | 'OR') =>
    client.send(
      new DeleteCommand({
        TableName,
        Key: { customer: 'expected', number: 1 },
        ConditionalOperator,
        Expected: {
          version: { Value: version },
          size: { ComparisonOperator: 'LT', AttributeValueList: [size] },
        },
        ReturnValues: 'ALL_OLD',
      }),
    );
  await t.throwsAsync(remove(1, 5, 'AND'), { name: 'ConditionalCheckFailedException' });
  t.deepEqual((await remove(1, 5, 'OR')).Attributes, Item);
});

test('the legacy AttributeUpdates supports PUT, ADD and DELETE', async (t) => {
  const Key = { customer: 'updates', number: 1 };
  const update = async (AttributeUpdates: UpdateCommandInput['AttributeUpdates']) => {
    await client.send(new UpdateCommand({ TableName, Key, AttributeUpdates }));
    const read = new GetCommand({ TableName, Key, ConsistentRead: true });
    return (await client.send(read)).Item;
  };
  t.is(await update({ gone: { Action: 'DELETE' } }), undefined, 'creates no item');
  const tags = new Set(['a', 'b']);
  const first = {
    name: { Value: 'x' },
    visits: { Action: 'ADD', Value: 2 },
    tags: { Action: 'PUT', Value: tags },
    list: { Action: 'ADD', Value: [1] },
  } as const;
  t.deepEqual(await update(first), { ...Key, name: 'x', visits: 2, tags, list: [1] });
  const second = {
    name: { Action: 'DELETE' },
    visits: { Action: 'ADD', Value: -5 },
    tags: { Action: 'DELETE', Value: new Set(['a']) },
    list: { Action: 'ADD', Value: [2] },
  } as const;
  t.deepEqual(await update(second), { ...Key, visits: -3, tags: new Set(['b']), list: [1, 2] });
  // An update expression with this many actions would be rejected.
  const names = Array.from({ length: 400 }, (_, index) => `attribute ${index}`);
  const many = await update(Object.fromEntries(names.map((name) => [name, { Value: name }])));
  t.is(many?.['attribute 399'], 'attribute 399');
});
