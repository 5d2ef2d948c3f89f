/** Tests the HTTP control API, with which tests in other languages inject faults and empty tables. */
import {
  CreateTableCommand,
  DynamoDBClient,
  PutItemCommand,
  ScanCommand,
} from '@aws-sdk/client-dynamodb';
import test from 'ava';
import { Redis } from 'ioredis';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';

const options = { nodes: 3, threads: 1, durability: 'memory', requestTimeoutMs: 30_000 } as const;
const cluster = await Cluster.open({ ...options, limits: { keyBytesMax: 8192 } });
const server = await serve(cluster, { port: 0 });

function openClient(endpoint: string): DynamoDBClient {
  const credentials = { accessKeyId: 'any', secretAccessKey: 'any' };
  return new DynamoDBClient({ endpoint, region: 'any', credentials, maxAttempts: 1 });
}

const client = openClient(server.url);
const redis = new Redis(server.redisUrl);

test.after.always(async () => {
  redis.disconnect();
  client.destroy();
  await server.close();
  await cluster.close();
});

async function send(method: string, path: string, body: string | null = null, headers = {}) {
  const type = body === null ? {} : { 'content-type': 'application/json' };
  const sent = { method, body, headers: { ...type, ...headers } };
  const answer = await fetch(server.url + path, sent);
  return { status: answer.status, body: (await answer.json()) as { error?: string } };
}

test.serial('HTTP control API: /ringlet/faults sets, returns and clears faults', async (t) => {
  const faults = { throttled: 1, killed: ['c'], cutOff: ['b', 'b'] };
  const set = await send('PUT', '/ringlet/faults', JSON.stringify(faults));
  t.deepEqual(set, { status: 200, body: faults });
  t.deepEqual(server.faults, faults);
  t.false(cluster.node('c').isUp);
  t.deepEqual((await send('GET', '/ringlet/faults')).body, faults);
  t.deepEqual(await send('PUT', '/ringlet/faults', '{}'), { status: 200, body: {} });
  t.true(cluster.node('c').isUp);
});

const mistakes: [status: number, error: RegExp, ...sent: Parameters<typeof send>][] = [
  [400, /not valid JSON/, 'PUT', '/ringlet/faults', '{'],
  [400, /a plain object/, 'PUT', '/ringlet/faults', 'null'],
  [400, /Unknown fault "staleRead".*`staleReads`/, 'PUT', '/ringlet/faults', '{"staleRead":1}'],
  [400, /staleReads: got 2/, 'PUT', '/ringlet/faults', '{"staleReads":2}'],
  [400, /burstSeconds: got 301/, 'PUT', '/ringlet/faults', '{"burstSeconds":301}'],
  [400, /killed: got "ab"/, 'PUT', '/ringlet/faults', '{"killed":"ab"}'],
  [400, /no node "z"/, 'PUT', '/ringlet/faults', '{"killed":["a","z"]}'],
  [415, /Content-Type header/, 'PUT', '/ringlet/faults', '{}', { 'content-type': 'text/plain' }],
  [413, /too large/, 'PUT', '/ringlet/faults', ' '.repeat(2 ** 24 + 1)],
  [404, /valid requests are: GET or PUT/, 'POST', '/ringlet/faults', '{}'],
  [404, /valid requests are: GET or PUT/, 'DELETE', '/ringlet/tables'],
];

test.serial(
  'HTTP control API: an invalid request gets a descriptive error and leaves the faults unchanged',
  async (t) => {
    const faults = { staleReads: 0.5 };
    await server.setFaults(faults);
    for (const [status, error, ...sent] of mistakes) {
      const answer = await send(...sent);
      t.is(answer.status, status, `${error}`);
      t.regex(answer.body.error!, error);
      t.deepEqual(server.faults, faults);
    }
    await server.setFaults();
  },
);

async function fill(sender: DynamoDBClient, TableName: string): Promise<void> {
  await sender.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
  await sender.send(new PutItemCommand({ TableName, Item: { id: { S: 'ann' } } }));
}

async function countItems(sender: DynamoDBClient, TableName: string): Promise<number> {
  return (await sender.send(new ScanCommand({ TableName, ConsistentRead: true }))).Count!;
}

test.serial(
  'HTTP control API: DELETE /ringlet/items clears tables and Redis keys, but rejects browser requests',
  async (t) => {
    await redis.set('tea', 'green');
    await fill(client, 'users');
    for (const origin of ['null', server.url, 'http://localhost:3000']) {
      t.is((await send('DELETE', '/ringlet/items', null, { origin })).status, 403);
      t.is((await send('PUT', '/ringlet/faults', '{"throttled":1}', { origin })).status, 403);
    }
    t.deepEqual(server.faults, {});
    t.is(await countItems(client, 'users'), 1);
    t.is(await redis.dbsize(), 1);
    for (let round = 0; round < 2; round++) {
      t.deepEqual(await send('DELETE', '/ringlet/items'), { status: 200, body: {} });
      t.is(await countItems(client, 'users'), 0);
      t.is(await redis.dbsize(), 0);
      await client.send(new PutItemCommand({ TableName: 'users', Item: { id: { S: 'bob' } } }));
      await redis.set('tea', 'black');
    }
    t.is(await countItems(client, 'users'), 1);
  },
);

test.serial(
  'a server that cannot listen removes the faults that it injected into its cluster',
  async (t) => {
    await server.setFaults();
    const portOf = (url: string) => Number(new URL(url).port);
    for (const ports of [
      { port: portOf(server.url) },
      { port: 0, redisPort: portOf(server.redisUrl) },
    ]) {
      const opening = serve(cluster, { ...ports, faults: { killed: ['c'] } });
      await t.throwsAsync(opening, { code: 'EADDRINUSE' });
      t.true(cluster.node('c').isUp);
    }
  },
);
