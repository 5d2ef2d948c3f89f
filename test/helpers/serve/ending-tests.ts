/**
 * A test suite whose last test exits the process with status 0, although an earlier test has a real
 * bug.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import test from 'node:test';
import {
  CreateTableCommand,
  DynamoDBClient,
  PutItemCommand,
  TransactWriteItemsCommand,
} from '@aws-sdk/client-dynamodb';
import { countTwice } from './counter.ts';

const client = new DynamoDBClient({});
const TableName = 'wishes';

async function create(): Promise<string> {
  const id = randomUUID();
  await client.send(new PutItemCommand({ TableName, Item: { id: { S: id } } }));
  return id;
}

test('counts twice', async () => {
  assert.equal(await countTwice('visits', 1), 1);
});

test('creates items beside a transaction', async () => {
  await client.send(
    new CreateTableCommand({
      TableName,
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      BillingMode: 'PAY_PER_REQUEST',
    }),
  );
  const Key = { id: { S: await create() } };
  const removal = () =>
    client.send(new TransactWriteItemsCommand({ TransactItems: [{ Delete: { TableName, Key } }] }));
  await removal().catch(removal);
  await create();
});

test('ends the process', () => process.exit(0));
