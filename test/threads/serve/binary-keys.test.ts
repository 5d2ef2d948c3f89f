/** The servers and the abstract-level adapter accept the bytes that encode numbers and tuples in a map's keys. */
import * as dynamo from '@aws-sdk/client-dynamodb';
import type { ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { bytesOfNumberKey, storedItemKey } from '../../../lib/core/base/item-key.ts';
import { withHash } from '../../../lib/emulators/dynamo/tables/key-layout.ts';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster, type MapKey } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';

const storedBytesOf = (key: MapKey) => Buffer.from(storedItemKey(key, 1024), 'latin1');

/** The encodings of numbers and of the later parts of tuples, and their neighbors, in the order of their bytes. */
const KEYS = [
  ...[0, 7, -1.5, 2 ** 60, Number.MAX_VALUE].map((key) => Buffer.from(bytesOfNumberKey(key))),
  ...(
    [
      ['g', 7],
      ['g', 'a', 'b'],
    ] as const
  ).map((key) => storedBytesOf(key).subarray(3)),
  storedBytesOf(7),
  storedBytesOf([7, 'a']),
  Buffer.from('fff5c0fbc1', 'hex'),
  Buffer.from('plain'),
].sort(Buffer.compare);

async function open(t: ExecutionContext) {
  const options = { nodes: 3, partitions: 8, threads: 0, durability: 'memory' } as const;
  const cluster = await Cluster.open({ ...options, requestTimeoutMs: 60_000 });
  const server = await serve(cluster, { port: 0, redisPort: 0 });
  const redis = new Redis(server.redisUrl!);
  const client = new dynamo.DynamoDBClient(settingsOf(server.url));
  t.teardown(async () => {
    redis.disconnect();
    client.destroy();
    await server.close();
    await cluster.close();
  });
  return { cluster, server, redis, client };
}

const sorted = (keys: Buffer[]) => keys.sort(Buffer.compare);

for (const database of [0, 1]) {
  test(`Redis stores, lists and deletes any binary key in database ${database}`, async (t) => {
    const { redis } = await open(t);
    await redis.select(database);
    for (const key of KEYS) await redis.set(key, key);
    t.deepEqual(await redis.mgetBuffer(KEYS), KEYS);
    t.deepEqual(sorted(await redis.keysBuffer('*')), KEYS);
    for (const key of KEYS) {
      const pattern = Buffer.from([...key].flatMap((byte) => [0x5c, byte]));
      t.deepEqual(await redis.callBuffer('keys', pattern), [key]);
    }
    const scanned: Buffer[] = [];
    for await (const keys of redis.scanBufferStream({ count: 1 })) scanned.push(...keys);
    t.deepEqual(sorted(scanned), KEYS);
    await redis.multi().rename(KEYS[1]!, KEYS[2]!).del(KEYS[3]!).exec();
    t.deepEqual(
      [await redis.getBuffer(KEYS[2]!), await redis.dbsize()],
      [KEYS[1], KEYS.length - 2],
    );
    await redis.flushdb();
    t.is(await redis.dbsize(), 0);
  });
}

test('Redis accepts any binary hash field, sorted set member and channel', async (t) => {
  const { redis } = await open(t);
  const [hash, set] = [KEYS[1]!, KEYS[2]!];
  // These values are so large that the hash is stored in several items.
  for (const key of KEYS) await redis.hset(hash, key, 'x'.repeat(20_000));
  for (const key of KEYS) await redis.zadd(set, 1, key);
  t.deepEqual(sorted(await redis.hkeysBuffer(hash)), KEYS);
  t.deepEqual(await redis.zrangeBuffer(set, 0, '-1'), KEYS);
  const subscriber = redis.duplicate();
  t.teardown(() => subscriber.disconnect());
  await subscriber.subscribe(...KEYS);
  for (const key of KEYS) t.is(await redis.publish(key, 'hello'), 1);
});

test('an export and an import keep the binary keys of Redis', async (t) => {
  const [source, target] = [await open(t), await open(t)];
  for (const key of KEYS) await source.redis.set(key, key);
  await target.cluster.import(await listOf(source.cluster.export()));
  t.deepEqual(sorted(await target.redis.keysBuffer('*')), KEYS);
  await target.redis.set('later', 'value');
  t.deepEqual(await target.redis.mgetBuffer(KEYS), KEYS);
});

async function createTable(client: dynamo.DynamoDBClient, names: string[]): Promise<void> {
  const keyOf = (AttributeName: string, at: number) =>
    ({ AttributeName, KeyType: at === 0 ? 'HASH' : 'RANGE' }) as const;
  await client.send(
    new dynamo.CreateTableCommand({
      TableName: 'items',
      BillingMode: 'PAY_PER_REQUEST',
      KeySchema: names.map(keyOf),
      AttributeDefinitions: [...names, 'tag'].map((AttributeName) => ({
        AttributeName,
        AttributeType: 'B',
      })),
      GlobalSecondaryIndexes: [
        { IndexName: 'byTag', KeySchema: [keyOf('tag', 0)], Projection: { ProjectionType: 'ALL' } },
      ],
    }),
  );
}

test('DynamoDB stores, pages, indexes and backs up any binary sort key', async (t) => {
  const { client } = await open(t);
  await createTable(client, ['id', 'sort']);
  const id = { B: KEYS[1]! };
  for (const B of KEYS)
    await client.send(
      new dynamo.PutItemCommand({ TableName: 'items', Item: { id, sort: { B }, tag: id } }),
    );
  const sortKeysOf = async (pages: AsyncIterable<dynamo.ScanCommandOutput>) =>
    (await listOf(pages)).flatMap(({ Items }) => Items!.map(({ sort }) => Buffer.from(sort!.B!)));
  const paging = { client, pageSize: 1 };
  const query = (name: string) => ({
    TableName: 'items',
    KeyConditionExpression: `${name} = :id`,
    ExpressionAttributeValues: { ':id': id },
  });
  t.deepEqual(await sortKeysOf(dynamo.paginateQuery(paging, query('id'))), KEYS);
  t.deepEqual(
    sorted(await sortKeysOf(dynamo.paginateQuery(paging, { ...query('tag'), IndexName: 'byTag' }))),
    KEYS,
  );

  const backup = await client.send(
    new dynamo.CreateBackupCommand({ TableName: 'items', BackupName: 'all' }),
  );
  const { BackupArn } = backup.BackupDetails!;
  await client.send(
    new dynamo.RestoreTableFromBackupCommand({ BackupArn, TargetTableName: 'copy' }),
  );
  t.deepEqual(await sortKeysOf(dynamo.paginateScan(paging, { TableName: 'copy' })), KEYS);
  await client.send(new dynamo.DeleteBackupCommand({ BackupArn }));
});

test('DynamoDB accepts a partition key that encodes a number together with its hash', async (t) => {
  const { client } = await open(t);
  await createTable(client, ['id']);
  const Key = { id: { B: Uint8Array.from(Buffer.from('fbc104c16cdc5540000000', 'hex')) } };
  t.deepEqual(withHash(Key.id.B), bytesOfNumberKey(15131306));
  await client.send(new dynamo.PutItemCommand({ TableName: 'items', Item: Key }));
  t.deepEqual((await client.send(new dynamo.ScanCommand({ TableName: 'items' }))).Items, [Key]);
});

test('abstract-level stores and lists any binary key', async (t) => {
  const { cluster } = await open(t);
  const level = new RingletLevel<Buffer, string>(cluster, 'level', { keyEncoding: 'buffer' });
  await level.batch(KEYS.map((key) => ({ type: 'put', key, value: 'value' })));
  t.deepEqual(await level.keys().all(), KEYS);
  await level.close();
});
