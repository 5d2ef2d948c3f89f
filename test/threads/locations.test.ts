/** Tests locations on real threads, in the clients of a shared directory, and in the servers. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import { serve } from '../../lib/emulators/serve.ts';
import { Cluster, connect, string } from '../../lib/index.ts';
import { SharedProcess } from '../helpers/shared/shared-process.ts';

const ZONE_1 = ['a', 'd'];
const shape = {
  nodes: 6,
  zones: 3,
  partitions: 16,
  durability: 'normal',
  requestTimeoutMs: 30_000,
} as const;
const cutOff = { code: 'RINGLET_UNAVAILABLE', message: /location "zone-1" cannot reach/ };

function newDirectory(t: ExecutionContext): string {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'locations-'));
  t.teardown(() => fs.rmSync(directory, { recursive: true, force: true }));
  return directory;
}

test.serial(
  "a thread's client inherits the cluster's location, and does not serve cached reads during a network partition",
  async (t) => {
    await using cluster = await Cluster.open({ ...shape, location: 'zone-1' });
    using client = await connect(await cluster.client());
    for (const store of [cluster, client]) {
      const map = store.map('m');
      await map.set('k', 1);
      t.is(await map.get('k'), 1);
      await cluster.network.partition([ZONE_1]);
      await t.throwsAsync(map.get('k'), cutOff);
      await t.throwsAsync(map.count(), cutOff);
      await t.throwsAsync(store.maps({ r: 2 }), cutOff);
      await store.bucket('b', { codec: string }).put('k', 'x');
      await store.map('m', { location: null }).set('k', 2);
      await cluster.network.heal();
      t.is(await map.get('k'), 2);
    }
  },
);

test.serial(
  'metrics count the map operations that fail on the minority side of a network partition',
  async (t) => {
    await using cluster = await Cluster.open({ ...shape, location: 'zone-1' });
    const map = cluster.map('m');
    await map.set('k', 1);
    await cluster.network.partition([ZONE_1]);
    await t.throwsAsync(map.get('k'), cutOff);
    await t.throwsAsync(map.set('k', 2), cutOff);
    await t.throwsAsync(
      map.update('k', () => 3),
      cutOff,
    );
    t.like(cluster.latencies(), { get: { failedCount: 1 }, put: { failedCount: 2 } });
  },
);

test.serial(
  'each client process of a shared directory can be located in a different zone',
  async (t) => {
    const options = { ...shape, dataDir: newDirectory(t), shared: true };
    const host = await SharedProcess.start(t, { ...options, location: 'zone-2' });
    await using early = await Cluster.open({ ...options, location: 'zone-1' });
    await early.map('m').set('k', 1);
    t.is(await early.map('m').get('k'), 1);
    await early.network.partition([ZONE_1]);
    await using late = await Cluster.open({ ...options, location: 'zone-1', host: false });
    for (const client of [early, late]) {
      await t.throwsAsync(client.map('m').get('k'), cutOff);
      await t.throwsAsync(client.map('m').set('k', 3), cutOff);
      await t.throwsAsync(client.bucket('b').get('k', { strict: true }), cutOff);
    }
    await host.call((cluster) => cluster.map('m').set('k', 2));
    await t.throwsAsync(Cluster.open({ ...options, location: 'z' }), {
      message: /Unknown location/,
    });
    // The partition ends with its host.
    await host.call((cluster) => cluster.close());
    t.is(await late.map('m').get('k'), 2);
    t.is(await late.map('m').count(), 1);
  },
);

test.serial('opening with an unknown `location` fails without creating a cluster', async (t) => {
  const dataDir = newDirectory(t);
  await t.throwsAsync(Cluster.open({ dataDir, location: 'zone-1' }), {
    code: 'RINGLET_OPTION_INVALID',
    message: /no zones.*a, b, c/,
  });
  t.false(fs.existsSync(path.join(dataDir, 'cluster.json')));
});

test.serial(
  'the Redis and DynamoDB servers fail requests while their zone is isolated, and recover afterwards',
  async (t) => {
    await using cluster = await Cluster.open({
      ...shape,
      zoneLatencyMs: 5,
      limits: { keyBytesMax: 8192 },
    });
    await t.throwsAsync(serve(cluster, { port: 0, location: 'zone-9' }), {
      message: /zone-1, zone-2, zone-3/,
    });
    await using server = await serve(cluster, { port: 0, location: 'zone-1' });
    const redis = new Redis(server.redisUrl, { retryStrategy: () => null });
    t.teardown(() => redis.disconnect());
    const dynamo = async (operation: string, request: object) => {
      const response = await fetch(server.url, {
        method: 'POST',
        headers: {
          authorization:
            'AWS4-HMAC-SHA256 Credential=local/20260101/local/dynamodb/aws4_request, SignedHeaders=host, Signature=0',
          'x-amz-date': '20260101T000000Z',
          'x-amz-target': `DynamoDB_20120810.${operation}`,
          'content-type': 'application/x-amz-json-1.0',
        },
        body: JSON.stringify({ TableName: 'items', ...request }),
      });
      const text = await response.text();
      if (!response.ok) throw new Error(text);
    };
    await dynamo('CreateTable', {
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      BillingMode: 'PAY_PER_REQUEST',
    });
    const Key = { id: { S: 'k' } };
    const commands = (): Promise<unknown>[] => [
      redis.incr('n'),
      redis.get('n'),
      redis.mset('x', 1, 'y', 2),
      redis.hset('h', 'f', 1),
      redis.keys('*'),
      redis.dbsize(),
      dynamo('PutItem', { Item: Key }),
      dynamo('GetItem', { Key }),
      dynamo('Scan', {}),
    ];
    await Promise.all(commands());
    await cluster.network.partition([ZONE_1]);
    await Promise.all(commands().map((call) => t.throwsAsync(call, { message: /cannot reach/ })));
    await cluster.network.heal();
    await Promise.all(commands());
    t.is(await redis.get('n'), '2');
  },
);
