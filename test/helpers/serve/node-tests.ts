/** A sample application's `node:test` suite, which `test/threads/serve/testing.test.ts` runs. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, afterEach, before, describe, type TestContext, test } from 'node:test';
import {
  CreateTableCommand,
  DynamoDBClient,
  GetItemCommand,
  PutItemCommand,
} from '@aws-sdk/client-dynamodb';
import { server } from '../../../lib/testing/setup/testing.ts';

const { AWS_ENDPOINT_URL_DYNAMODB, AWS_ENDPOINT_URL_DYNAMODB_STREAMS, REDIS_URL } = process.env;
assert.equal(AWS_ENDPOINT_URL_DYNAMODB, server.url);
assert.equal(AWS_ENDPOINT_URL_DYNAMODB_STREAMS, server.url);
assert.equal(REDIS_URL, server.redisUrl);

const client = new DynamoDBClient({ maxAttempts: 1 });
const TableName = 'users';
const id = { S: 'ann' };
const get = new GetItemCommand({ TableName, Key: { id }, ConsistentRead: true });

before(async () => {
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
});

const killings = [
  ['b', 'c'],
  ['a', 'b', 'c'],
  ['a', 'b'],
];
for (const [index, killed] of killings.entries()) {
  test(`test ${index} finds an empty table and no faults`, async () => {
    assert.equal((await client.send(get)).Item, undefined);
    await client.send(new PutItemCommand({ TableName, Item: { id } }));
    assert.deepEqual((await client.send(get)).Item, { id });
    await server.setFaults({ killed });
    await assert.rejects(client.send(get), { name: 'InternalServerError' });
    await assert.rejects(server.clear());
  });
}

test('a client that goes elsewhere has no key that counts', async () => {
  const keys: (string | undefined)[] = [];
  const elsewhere = createServer((request, response) => {
    keys.push(/Credential=(\w+)/.exec(request.headers.authorization ?? '')?.[1]);
    response.writeHead(400).end('{}');
  }).listen(0, '127.0.0.1');
  await once(elsewhere, 'listening');
  const { port } = elsewhere.address() as AddressInfo;
  const other = new DynamoDBClient({ endpoint: `http://127.0.0.1:${port}`, maxAttempts: 1 });
  await assert.rejects(other.send(new PutItemCommand({ TableName, Item: { id } })));
  other.destroy();
  elsewhere.close();
  assert.deepEqual(keys, ['test']);
});

const partsTest = 'a test keeps its items until all of its parts have ended';

afterEach(async (t) => {
  if ((t as TestContext).name === partsTest) assert((await client.send(get)).Item);
});

test(partsTest, async (t) => {
  await t.test('one writes', async () => {
    await client.send(new PutItemCommand({ TableName, Item: { id } }));
  });
  await t.test('another reads', async () => assert((await client.send(get)).Item));
});

describe('with items of its own', () => {
  before(async () => {
    server.keepItems();
    await client.send(new PutItemCommand({ TableName, Item: { id } }));
  });
  after(() => server.keepItems(false));
  for (const name of ['first', 'second']) {
    test(`the ${name} test finds them`, async () => {
      assert((await client.send(get)).Item);
      await server.setFaults({ killed: ['b', 'c'] });
    });
  }
});

test('mistakes are explained', async () => {
  const code = 'RINGLET_OPTION_INVALID';
  await assert.rejects(server.setFaults({ staleReads: 2 }), { code, message: /staleReads: got 2/ });
});
