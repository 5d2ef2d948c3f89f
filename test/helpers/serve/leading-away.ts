/**
 * `node:test` tests whose clients have hard-coded endpoints: one like that of AWS, and one of a
 * container. The application code that they call has a bug.
 */
import assert from 'node:assert/strict';
import test from 'node:test';
import {
  CreateTableCommand,
  DynamoDBClient,
  type UpdateItemCommandOutput,
} from '@aws-sdk/client-dynamodb';
import { countVisit } from './older-program.ts';

const credentials = { accessKeyId: 'any', secretAccessKey: 'any' };
const open = (endpoint: string) => new DynamoDBClient({ endpoint, region: 'any', credentials });

test('a table is created', async () => {
  const client = open('https://dynamodb.invalid');
  await client.send(
    new CreateTableCommand({
      TableName: 'pages',
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
  client.destroy();
});

test('a visit counts once', async () => {
  const client = open('http://dynamodb:8000');
  const { Attributes } = (await countVisit(client)) as UpdateItemCommandOutput;
  client.destroy();
  assert.equal(Attributes!.visits!.N, '1');
});
