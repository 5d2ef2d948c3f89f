/**
 * The libraries that people use on top of the AWS SDK run one small program against DynamoDB's API:
 * orders are added once, counted, listed in pages, and written and read in batches.
 */
import { CreateTableCommand, DynamoDB } from '@aws-sdk/client-dynamodb';
import {
  BatchGetCommand,
  BatchWriteCommand,
  DynamoDBDocumentClient,
  GetCommand,
  PutCommand,
  QueryCommand,
  UpdateCommand,
} from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import {
  $add,
  BatchGetCommand as BatchGet,
  BatchGetRequest,
  BatchPutRequest,
  BatchWriteCommand as BatchWrite,
  Entity,
  executeBatchGet,
  executeBatchWrite,
  GetItemCommand,
  item,
  number,
  PutItemCommand,
  QueryCommand as Query,
  string,
  Table,
  UpdateItemCommand,
} from 'dynamodb-toolbox';
import dynamoose from 'dynamoose';
import { Entity as ElectroEntity } from 'electrodb';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

interface Key {
  readonly customer: string;
  readonly placedAt: string;
}

interface Order extends Key {
  readonly total: number;
}

/** The application, as implemented with one of the libraries. Its reads see the latest write. */
interface Orders {
  /** Rejects an order that already exists. */
  add(order: Order): Promise<unknown>;
  countView(key: Key): Promise<unknown>;
  viewCount(key: Key): Promise<number | undefined>;
  /** The days of two orders of Ann's in February, and where the next page begins. */
  listFebruary(start: unknown): Promise<readonly [days: readonly string[], next: unknown]>;
  addAll(orders: readonly Order[]): Promise<unknown>;
  totals(keys: readonly Key[]): Promise<readonly (number | undefined)[]>;
}

const cluster = await openServedCluster();
const server = await DynamoServer.open(cluster, { port: 0 });
const client = new DynamoDB(settingsOf(server.url));
const documentClient = DynamoDBDocumentClient.from(client);

test.after.always(async () => {
  client.destroy();
  await server.close();
  await cluster.close();
});

const runProgram = test.macro(async (t, open: (table: string) => Promise<Orders>) => {
  const orders = await open(t.title.replace(/\W+/g, '-'));
  const first = { customer: 'ann', placedAt: '2026-02-01', total: 10 };
  await orders.add(first);
  const again = await t.throwsAsync(orders.add({ ...first, total: 20 }));
  t.regex(`${again.name} ${again.message}`, /The conditional request failed/);
  await Promise.all([1, 2, 3].map(() => orders.countView(first)));
  t.is(await orders.viewCount(first), 3);
  t.is(await orders.viewCount({ customer: 'bob', placedAt: first.placedAt }), undefined);
  const others = ['01-31', '02-28', '02-14', '03-01', '02-02'].map((day, index) => ({
    customer: 'ann',
    placedAt: `2026-${day}`,
    total: index,
  }));
  await orders.addAll(others);
  const pages: (readonly string[])[] = [];
  let start: unknown;
  const isPage = limitPages();
  do {
    const [days, next] = await orders.listFebruary(start);
    if (days.length > 0) pages.push(days);
    start = next;
  } while (isPage(start !== undefined && start !== null));
  t.deepEqual(pages, [
    ['2026-02-01', '2026-02-02'],
    ['2026-02-14', '2026-02-28'],
  ]);
  const totals = await orders.totals([others[1]!, first, others[4]!]);
  t.deepEqual(totals.toSorted(), [1, 10, 4]);
});

async function createTable(TableName: string, partition: string, sort: string): Promise<void> {
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [partition, sort].map((AttributeName) => ({
        AttributeName,
        AttributeType: 'S',
      })),
      KeySchema: [
        { AttributeName: partition, KeyType: 'HASH' },
        { AttributeName: sort, KeyType: 'RANGE' },
      ],
    }),
  );
}

test(
  'the AWS document client runs conditional puts, updates, paginated queries and batches',
  runProgram,
  async (TableName) => {
    await createTable(TableName, 'customer', 'placedAt');
    return {
      add: (Item) =>
        documentClient.send(
          new PutCommand({
            TableName,
            Item,
            ConditionExpression: 'attribute_not_exists(placedAt)',
          }),
        ),
      countView: ({ customer, placedAt }) =>
        documentClient.send(
          new UpdateCommand({
            TableName,
            Key: { customer, placedAt },
            UpdateExpression: 'SET #views = if_not_exists(#views, :zero) + :one',
            ExpressionAttributeNames: { '#views': 'views' },
            ExpressionAttributeValues: { ':zero': 0, ':one': 1 },
          }),
        ),
      viewCount: async ({ customer, placedAt }) => {
        const Key = { customer, placedAt };
        const get = new GetCommand({ TableName, Key, ConsistentRead: true });
        return (await documentClient.send(get)).Item?.views;
      },
      async listFebruary(start) {
        const query = new QueryCommand({
          TableName,
          KeyConditionExpression: 'customer = :customer AND begins_with(placedAt, :month)',
          ExpressionAttributeValues: { ':customer': 'ann', ':month': '2026-02' },
          ExclusiveStartKey: start as Record<string, unknown> | undefined,
          Limit: 2,
          ConsistentRead: true,
        });
        const { Items: items = [], LastEvaluatedKey: next } = await documentClient.send(query);
        return [items.map(({ placedAt }) => placedAt), next];
      },
      addAll: (orders) => {
        const writes = orders.map((Item) => ({ PutRequest: { Item } }));
        return documentClient.send(
          new BatchWriteCommand({ RequestItems: { [TableName]: writes } }),
        );
      },
      async totals(keys) {
        const Keys = keys.map(({ customer, placedAt }) => ({ customer, placedAt }));
        const RequestItems = { [TableName]: { Keys, ConsistentRead: true } };
        const answer = await documentClient.send(new BatchGetCommand({ RequestItems }));
        return answer.Responses![TableName]!.map(({ total }) => total);
      },
    };
  },
);

test(
  'ElectroDB runs conditional puts, updates, paginated queries and batches',
  runProgram,
  async (table) => {
    await createTable(table, 'pk', 'sk');
    const orders = new ElectroEntity(
      {
        model: { service: 'shop', entity: 'order', version: '1' },
        attributes: {
          customer: { type: 'string', required: true },
          placedAt: { type: 'string', required: true },
          total: { type: 'number', required: true },
          views: { type: 'number' },
        },
        indexes: {
          ofCustomer: {
            pk: { field: 'pk', composite: ['customer'] },
            sk: { field: 'sk', composite: ['placedAt'] },
          },
        },
      },
      { client: documentClient, table },
    );
    const consistent = true;
    return {
      add: (order) => orders.create(order).go(),
      countView: (key) => orders.patch(key).add({ views: 1 }).go(),
      viewCount: async (key) => (await orders.get(key).go({ consistent })).data?.views,
      async listFebruary(start) {
        const { data, cursor } = await orders.query
          .ofCustomer({ customer: 'ann' })
          .between({ placedAt: '2026-02-01' }, { placedAt: '2026-02-31' })
          .go({ limit: 2, cursor: (start as string | undefined) ?? null, consistent });
        return [data.map(({ placedAt }) => placedAt), cursor];
      },
      addAll: (list) => orders.put([...list]).go(),
      totals: async (keys) =>
        (await orders.get([...keys]).go({ consistent })).data.map(({ total }) => total),
    };
  },
);

test(
  'dynamodb-toolbox runs conditional puts, updates, paginated queries and batches',
  runProgram,
  async (name) => {
    await createTable(name, 'customer', 'placedAt');
    const table = new Table({
      name,
      documentClient,
      partitionKey: { name: 'customer', type: 'string' },
      sortKey: { name: 'placedAt', type: 'string' },
    });
    const orders = new Entity({
      name: 'order',
      table,
      schema: item({
        customer: string().key(),
        placedAt: string().key(),
        total: number(),
        views: number().optional(),
      }),
    });
    const consistent = true;
    return {
      add: (order) =>
        orders
          .build(PutItemCommand)
          .item(order)
          .options({ condition: { attr: 'placedAt', exists: false } })
          .send(),
      countView: ({ customer, placedAt }) =>
        orders
          .build(UpdateItemCommand)
          .item({ customer, placedAt, views: $add(1) })
          .send(),
      async viewCount(key) {
        const get = orders.build(GetItemCommand).key(key).options({ consistent });
        return (await get.send()).Item?.views;
      },
      async listFebruary(start) {
        const exclusiveStartKey = start as Record<string, unknown> | undefined;
        const { Items: items = [], LastEvaluatedKey: next } = await table
          .build(Query)
          .entities(orders)
          .query({ partition: 'ann', range: { between: ['2026-02-01', '2026-02-31'] } })
          .options({ limit: 2, consistent, ...(exclusiveStartKey && { exclusiveStartKey }) })
          .send();
        return [items.map(({ placedAt }) => placedAt), next];
      },
      addAll: (list) => {
        const writes = list.map((order) => orders.build(BatchPutRequest).item(order));
        return executeBatchWrite(table.build(BatchWrite).requests(...writes));
      },
      async totals(keys) {
        const reads = keys.map((key) => orders.build(BatchGetRequest).key(key));
        const read = table
          .build(BatchGet)
          .requests(...reads)
          .options({ consistent });
        const { Responses: answers } = await executeBatchGet(read);
        return answers.flat().map((order) => order?.total);
      },
    };
  },
);

test(
  'Dynamoose runs conditional puts, updates, paginated queries and batches',
  runProgram,
  async (name) => {
    dynamoose.aws.ddb.set(client);
    // Dynamoose creates the table and waits for it automatically.
    const orders = dynamoose.model(name, {
      customer: { type: String, hashKey: true },
      placedAt: { type: String, rangeKey: true },
      total: Number,
      views: Number,
    });
    const keyOf = ({ customer, placedAt }: Key) => ({ customer, placedAt });
    return {
      add: (order) => orders.create({ ...order }),
      countView: (key) => orders.update(keyOf(key), { $ADD: { views: 1 } }),
      viewCount: async (key) => (await orders.get(keyOf(key), { consistent: true }))?.views,
      async listFebruary(start) {
        const query = orders.query('customer').eq('ann').where('placedAt').beginsWith('2026-02');
        const from = start as Record<string, unknown> | undefined;
        const page = await query.limit(2).startAt(from).consistent().exec();
        return [page.map(({ placedAt }) => placedAt), page.lastKey];
      },
      addAll: (list) => orders.batchPut(list.map((order) => ({ ...order }))),
      totals: async (keys) =>
        (await orders.batchGet(keys.map(keyOf), { consistent: true })).map(({ total }) => total),
    };
  },
);
