/**
 * Kills and partitions nodes while many clients write to a table with an index and a stream. Afterwards, the
 * stream must have each change once, and the index must match the table.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type AttributeValue,
  CreateTableCommand,
  DeleteItemCommand,
  DynamoDBClient,
  QueryCommand,
  ScanCommand,
  TransactWriteItemsCommand,
  UpdateItemCommand,
} from '@aws-sdk/client-dynamodb';
import {
  DescribeStreamCommand,
  DynamoDBStreamsClient,
  GetRecordsCommand,
  GetShardIteratorCommand,
  ListStreamsCommand,
  type StreamRecord,
} from '@aws-sdk/client-dynamodb-streams';
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { type ServedCluster, serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';
import { askUntil, WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const TableName = 'parcels';
const ITEM_COUNT = 4;
const ACKNOWLEDGED_COUNT = 160;
/** The number of writes that are attempted during each fault. */
const TRIED_COUNT = 40;
const WRITER_COUNT = 16;

type Item = Record<string, AttributeValue>;

function clientsOf(server: ServedCluster) {
  const settings = {
    ...settingsOf(server.url),
    maxAttempts: 1,
  };
  return { db: new DynamoDBClient(settings), streams: new DynamoDBStreamsClient(settings) };
}

const options = { nodes: 3, threads: 1, durability: 'normal', requestTimeoutMs: 3000 } as const;
const limits = { keyBytesMax: 8192 };

test('after node kills and network partitions, the stream has each change once and the index matches its table', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const dataDir = temporaryFolder(t);
  let cluster = await Cluster.open({ ...options, dataDir, limits });
  let server = await serve(cluster, { port: 0 });
  let { db, streams } = clientsOf(server);
  const close = async () => {
    db.destroy();
    streams.destroy();
    await server.close();
    await cluster.close();
  };
  t.teardown(close);
  await db.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [
        { AttributeName: 'id', AttributeType: 'S' },
        { AttributeName: 'place', AttributeType: 'S' },
      ],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      GlobalSecondaryIndexes: [
        {
          IndexName: 'byPlace',
          KeySchema: [{ AttributeName: 'place', KeyType: 'HASH' }],
          Projection: { ProjectionType: 'ALL' },
        },
      ],
      StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_AND_OLD_IMAGES' },
    }),
  );

  let acknowledged = 0;
  const move = (id: number, place: string) => ({
    TableName,
    Key: { id: { S: `parcel ${id}` } },
    UpdateExpression: 'SET place = :place ADD moves :one',
    ExpressionAttributeValues: { ':place': { S: place }, ':one': { N: '1' } },
  });
  const write = async () => {
    const place = `place ${random.int(5)}`;
    const [one, other] = [random.int(ITEM_COUNT), random.int(ITEM_COUNT)];
    const draw = random.int(10);
    if (draw === 0) {
      const { Key } = move(one, place);
      await db.send(new DeleteItemCommand({ TableName, Key }));
    } else if (draw < 4 && one !== other) {
      const TransactItems = [one, other].map((id) => ({ Update: move(id, place) }));
      await db.send(new TransactWriteItemsCommand({ TransactItems }));
    } else await db.send(new UpdateItemCommand(move(one, place)));
    acknowledged++;
  };
  let triedCount = 0;
  const writeMany = async () => {
    const endMs = performance.now() + 3 * WAIT_MS_MAX;
    while (acknowledged < ACKNOWLEDGED_COUNT) {
      if (performance.now() > endMs) throw new Error(`only ${acknowledged} writes succeeded`);
      triedCount++;
      await write().catch(() => {});
    }
  };
  const fail = async () => {
    for (const faults of [{ killed: ['b'] }, { cutOff: ['a'] }, { killed: ['a', 'c'] }]) {
      await server.setFaults(faults);
      const until = triedCount + TRIED_COUNT;
      await askUntil(() => triedCount >= until || acknowledged >= ACKNOWLEDGED_COUNT);
    }
    await server.setFaults();
  };
  await Promise.all([fail(), ...Array.from({ length: WRITER_COUNT }, writeMany)]);

  // The next process completes the work that was in flight.
  await close();
  cluster = await Cluster.open({ ...options, dataDir, limits, requestTimeoutMs: WAIT_MS_MAX });
  server = await serve(cluster, { port: 0 });
  ({ db, streams } = clientsOf(server));

  const scan = new ScanCommand({ TableName, ConsistentRead: true });
  const { Items: items = [] } = await db.send(scan);
  const changes = await readStream(streams);
  const latest = new Map<string, Item | undefined>();
  for (const { Keys, OldImage, NewImage } of changes) {
    const id = Keys!.id!.S!;
    // Each change follows the one before: none is missing, and none came twice.
    t.deepEqual(OldImage as Item | undefined, latest.get(id), id);
    latest.set(id, NewImage as Item | undefined);
  }
  const byId = (list: readonly Item[]) => [...list].sort((a, b) => (a.id!.S! < b.id!.S! ? -1 : 1));
  const expected = byId([...latest.values()].filter((item) => item !== undefined));
  t.deepEqual(byId(items), expected);

  const indexed = async () => {
    const pages = await Promise.all(
      [0, 1, 2, 3, 4].map((place) =>
        db.send(
          new QueryCommand({
            TableName,
            IndexName: 'byPlace',
            KeyConditionExpression: 'place = :place',
            ExpressionAttributeValues: { ':place': { S: `place ${place}` } },
          }),
        ),
      ),
    );
    return byId(pages.flatMap(({ Items = [] }) => Items));
  };
  const found = await askUntil(indexed, (answer) => isDeepStrictEqual(answer, expected));
  t.deepEqual(found, expected);
});

async function readStream(streams: DynamoDBStreamsClient): Promise<StreamRecord[]> {
  const { Streams } = await streams.send(new ListStreamsCommand({ TableName }));
  const { StreamArn } = Streams![0]!;
  const { StreamDescription } = await streams.send(new DescribeStreamCommand({ StreamArn }));
  const { ShardId } = StreamDescription!.Shards![0]!;
  const start = { StreamArn, ShardId, ShardIteratorType: 'TRIM_HORIZON' } as const;
  let { ShardIterator } = await streams.send(new GetShardIteratorCommand(start));
  const found: StreamRecord[] = [];
  let count = 0;
  do {
    const page = await streams.send(new GetRecordsCommand({ ShardIterator }));
    count = page.Records!.length;
    found.push(...page.Records!.map(({ dynamodb }) => dynamodb!));
    ShardIterator = page.NextShardIterator;
  } while (count > 0);
  return found;
}
