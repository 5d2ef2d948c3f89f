/** Tests the copy of a data directory into one with another N and partition count. */
import fs from 'node:fs';
import path from 'node:path';
import { DynamoDB } from '@aws-sdk/client-dynamodb';
import test from 'ava';
import { Redis } from 'ioredis';
import { JobQueue } from '../../lib/adapters/jobs.ts';
import { serve } from '../../lib/emulators/serve.ts';
import { Cluster, string } from '../../lib/index.ts';
import { indexesOf } from '../../lib/maps/api/internal.ts';
import { runBriefly } from '../helpers/command/command.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const HOUR_MS = 3_600_000;
const TableName = 'orders';
/** The key of this item exceeds the default limit of a cluster. */
const order = { id: { S: 'x'.repeat(2000) }, city: { S: 'Oslo' } };
const hash = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [at, 'v'.repeat(100)]));

function open(dataDir: string, nodes?: number): Promise<Cluster> {
  const limits = { keyBytesMax: 8192 };
  return Cluster.open({
    dataDir,
    nodes,
    threads: 0,
    shared: true,
    limits,
    requestTimeoutMs: 120_000,
  });
}

async function withServers(
  cluster: Cluster,
  work: (dynamo: DynamoDB, redis: Redis) => Promise<void>,
): Promise<void> {
  await using server = await serve(cluster, { port: 0, redisPort: 0 });
  const credentials = { accessKeyId: 'test', secretAccessKey: 'test' };
  const dynamo = new DynamoDB({ endpoint: server.url, region: 'us-east-1', credentials });
  const redis = new Redis(server.redisUrl);
  try {
    await work(dynamo, redis);
  } finally {
    dynamo.destroy();
    redis.disconnect();
  }
}

const queueOf = (cluster: Cluster) => new JobQueue<string>(cluster, 'mail', { leaseMs: 2000 });
const bucketOf = (cluster: Cluster, n?: number) =>
  cluster.bucket(`carts ${n}`, { codec: string, replication: { n } });

async function fillServers(dynamo: DynamoDB, redis: Redis): Promise<void> {
  const keyOf = (AttributeName: string) => [{ AttributeName, KeyType: 'HASH' as const }];
  await dynamo.createTable({
    TableName,
    BillingMode: 'PAY_PER_REQUEST',
    KeySchema: keyOf('id'),
    AttributeDefinitions: ['id', 'city'].map((AttributeName) => ({
      AttributeName,
      AttributeType: 'S',
    })),
    GlobalSecondaryIndexes: [
      { IndexName: 'city', KeySchema: keyOf('city'), Projection: { ProjectionType: 'ALL' } },
    ],
    StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' },
  });
  await dynamo.putItem({ TableName, Item: order });
  await redis.hset('hash', hash);
  await redis.pexpire('hash', HOUR_MS);
}

/** Leaves a paused queue with a job in each state. One job runs until the result is disposed. */
async function fillQueue(queue: JobQueue<string>): Promise<AsyncDisposable> {
  await queue.add('done', { id: 'done', keepMs: HOUR_MS });
  await queue.add('dead', { attemptsMax: 1 });
  await queue.add('running');
  const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const stop = new AbortController();
  const handle = async (task: string) => {
    if (task === 'dead') throw new Error('The address is unknown');
    if (task === 'done') return 'sent';
    started.resolve();
    return released.promise;
  };
  const working = queue.work(handle, { concurrency: 1, signal: stop.signal });
  await started.promise;
  await queue.pause();
  await queue.add('first');
  await queue.add('prioritized', { priority: 1 });
  await queue.add('delayed', { delayMs: HOUR_MS });
  await queue.repeat('leap day', 'recurring', { cron: '0 0 29 2 *' });
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      released.resolve();
      await working;
    },
  };
}

test('a full export copies maps, buckets, queues and served data to another N and partition count', async (t) => {
  const parent = quickFolder(t);
  const [from, to, file] = [
    path.join(parent, 'from'),
    path.join(parent, 'to'),
    path.join(parent, 'all.jsonl'),
  ];
  await using source = await open(from, 3);
  const expiresMs = Date.now() + HOUR_MS;
  const ann = { born: new Date(0) };
  await source.map('users', { indexes: { born: 'born' } }).set('ann', ann, { expiresMs });
  for (const n of [undefined, 1])
    for (const value of ['milk', 'tea']) await bucketOf(source, n).put('k', value);
  await withServers(source, fillServers);
  await using _worker = await fillQueue(queueOf(source));

  const exported = await runBriefly(['export', from, file, '--full']);
  t.is(exported.status, 0, exported.stderr);
  const input = fs.readFileSync(file, 'utf8');
  const args = [
    'import',
    to,
    ...'--threads 0 --nodes 5 --replication 5,3,3 --partitions 8'.split(' '),
  ];
  const cut = await runBriefly(args, { input: input.split('\n').slice(0, 5).join('\n') });
  t.not(cut.status, 0);
  t.regex(cut.stderr, /Line 5: The export is incomplete/);
  const imported = await runBriefly(args, { input });
  t.is(imported.status, 0, imported.stderr);

  await using target = await open(to);
  t.like(target.config, { partitions: 8, replication: { n: 5 } });
  const mapLines = (lines: string[]) => lines.filter((line) => line.startsWith('{"map"'));
  t.deepEqual(mapLines(await listOf(target.export({ full: true }))), mapLines(input.split('\n')));
  for (const name of await target.maps())
    for (const index of await indexesOf(target.map(name))) t.like(index, { isWhole: true }, name);
  t.like(await target.map('users').entry('ann'), { value: ann, expiresMs });
  t.deepEqual(await listOf(target.map('users').keys({ index: 'born', equals: ann.born })), ['ann']);
  for (const n of [undefined, 1])
    t.deepEqual((await bucketOf(target, n).get('k')).siblings.toSorted(), ['milk', 'tea']);
  await withServers(target, async (dynamo, redis) => {
    t.deepEqual((await dynamo.scan({ TableName, IndexName: 'city' })).Items, [order]);
    t.deepEqual(await redis.hgetall('hash'), hash);
    t.true((await redis.pttl('hash')) > 0);
  });

  const queue = queueOf(target);
  t.deepEqual(await queue.counts(), { waiting: 4, running: 1, dead: 1 });
  t.is(await queue.result('done'), 'sent');
  t.true(await queue.isPaused());
  await queue.add('second');
  await queue.resume();
  const tasks = new Set<string>();
  const stop = new AbortController();
  const handle = async (task: string) => {
    if (tasks.add(task).size === 4) stop.abort();
  };
  await queue.work(handle, { concurrency: 1, signal: stop.signal });
  t.true(tasks.delete('running') && tasks.delete('prioritized'));
  t.deepEqual([...tasks], ['first', 'second']);
});

test('--max-value-size sets the size limit of imported values', async (t) => {
  const input = JSON.stringify({ map: 'm', key: 'k', text: 'x'.repeat(2 ** 23 + 1) });
  const args = ['import', path.join(quickFolder(t), 'to'), '--nodes', '1', '--threads', '0'];
  const { status, stderr } = await runBriefly([...args, '--max-value-size', '9MiB'], { input });
  t.is(status, 0, stderr);
});
