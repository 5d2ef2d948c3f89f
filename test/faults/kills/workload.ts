/**
 * A process that performs every kind of atomic write until it is killed: map writes, transactions,
 * writes to a DynamoDB table with two global indexes, and Redis commands. It also writes large
 * documents, which fill small write buffers, and logs each as `document KEY VERSION`.
 */

import { CreateTableCommand, DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DeleteCommand, DynamoDBDocumentClient, PutCommand } from '@aws-sdk/lib-dynamodb';
import { Redis } from 'ioredis';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import {
  INDEXED,
  KEY_COUNT,
  openTagged,
  TABLE,
  TAG_COUNT,
  type VersionedDocument,
} from './checker.ts';

/** The number of concurrent writers for each kind of write. */
const WRITER_COUNT = 24;
const DOCUMENT_COUNT = 100;
const DOCUMENT_BYTES = 32_000;

const { random, settings } = workloadContext<{ options: ClusterOptions; round: number }>();
const { options, round } = settings;
const cluster = await Cluster.open(options);
const served = await serve(cluster, { port: 0 });
const client = new DynamoDBClient(settingsOf(served.url));
const documents = DynamoDBDocumentClient.from(client);
const redis = new Redis(served.redisUrl);
const map = cluster.map<string>('items');
const pairs = cluster.map<string>('pairs');
const tagged = openTagged(cluster);
if (round === 0) await createTable();

let count = 0;
let isPaused = false;
let writers: Promise<unknown>;
/**
 * Picks a key. Half of the keys are new in each round, and the others are overwritten in every
 * round.
 */
const keyOf = () =>
  random.chance(0.5) ? `${round}.${count % KEY_COUNT}` : `k${random.int(KEY_COUNT)}`;

const kinds: readonly (() => Promise<unknown>)[] = [
  () => {
    const key = `k${random.int(KEY_COUNT)}`;
    const tags = [random.int(TAG_COUNT), random.int(TAG_COUNT)];
    return random.chance(0.2) ? tagged.delete(key) : tagged.set(key, { tags });
  },
  () => {
    const key = keyOf();
    return random.chance(0.2) ? map.delete(key) : map.set(key, `${round} ${count}`);
  },
  () => {
    const key = keyOf();
    const value = random.chance(0.2) ? undefined : `${round} ${count}`;
    const items = [
      [pairs, `a ${key}`],
      [pairs, `b ${key}`],
    ] as const;
    return cluster.transaction(items, () => [value, value]);
  },
  () => {
    const id = keyOf();
    if (random.chance(0.2)) {
      return documents.send(new DeleteCommand({ TableName: TABLE, Key: { id } }));
    }
    const indexed = Object.fromEntries(INDEXED.map((name) => [name, `${random.int(5)}`]));
    const Item = { id, ...indexed, count };
    return documents.send(new PutCommand({ TableName: TABLE, Item }));
  },
  () => {
    const key = keyOf();
    return random.chance(0.2) ? redis.del(key) : redis.set(key, `${round} ${count}`);
  },
  async () => {
    const key = `${random.int(DOCUMENT_COUNT)}`;
    let version = 0;
    await cluster.map<VersionedDocument>('documents').update(key, (document) => {
      version = (document?.version ?? 0) + 1;
      return { version, text: 'x'.repeat(DOCUMENT_BYTES) };
    });
    record(`document ${key} ${version}`);
  },
];

async function write(change: () => Promise<unknown>): Promise<void> {
  while (!isPaused) {
    count++;
    await change();
  }
}

async function createTable(): Promise<void> {
  await client.send(
    new CreateTableCommand({
      TableName: TABLE,
      BillingMode: 'PAY_PER_REQUEST',
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      AttributeDefinitions: ['id', ...INDEXED].map((AttributeName) => ({
        AttributeName,
        AttributeType: 'S',
      })),
      GlobalSecondaryIndexes: INDEXED.map((AttributeName) => ({
        IndexName: AttributeName,
        KeySchema: [{ AttributeName, KeyType: 'HASH' }],
        Projection: { ProjectionType: 'ALL' },
      })),
    }),
  );
}

async function resume(): Promise<void> {
  isPaused = false;
  // On a busy machine, the kill could otherwise come before the first write is stored.
  await Promise.all(kinds.map((change) => change()));
  writers = Promise.all(
    kinds.flatMap((change) => Array.from({ length: WRITER_COUNT }, () => write(change))),
  );
}

await resume();
serveCommands({
  resume,
  async pause() {
    isPaused = true;
    await writers;
  },
});
