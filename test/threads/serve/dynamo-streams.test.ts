/** Streams of DynamoDB's API, through the AWS SDK. */
import {
  type AttributeValue,
  CreateTableCommand,
  DescribeTableCommand,
  DynamoDBClient,
  UpdateTableCommand,
} from '@aws-sdk/client-dynamodb';
import {
  DescribeStreamCommand,
  DynamoDBStreamsClient,
  GetRecordsCommand,
  GetShardIteratorCommand,
  ListStreamsCommand,
  type ShardIteratorType,
} from '@aws-sdk/client-dynamodb-streams';
import {
  DeleteCommand,
  DynamoDBDocumentClient,
  PutCommand,
  UpdateCommand,
} from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const server = await DynamoServer.open(cluster, { port: 0 });
const settings = settingsOf(server.url);
const client = new DynamoDBClient(settings);
const documents = DynamoDBDocumentClient.from(client);
const streams = new DynamoDBStreamsClient(settings);

test.after.always(async () => {
  client.destroy();
  streams.destroy();
  await server.close();
  await cluster.close();
});

const on = { StreamEnabled: true, StreamViewType: 'NEW_AND_OLD_IMAGES' } as const;

async function createStreamed(TableName: string): Promise<void> {
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      StreamSpecification: on,
    }),
  );
}

const listStreams = async (request: object) => {
  const { Streams, LastEvaluatedStreamArn } = await streams.send(new ListStreamsCommand(request));
  return { arns: Streams!.map(({ StreamArn }) => StreamArn!), last: LastEvaluatedStreamArn };
};
const describe = async (StreamArn: string) =>
  (await streams.send(new DescribeStreamCommand({ StreamArn }))).StreamDescription!;

/** Reads a stream as programs do, until it ends or has nothing more. */
async function readAll(StreamArn: string, ShardIteratorType: ShardIteratorType = 'TRIM_HORIZON') {
  const [shard] = (await describe(StreamArn)).Shards!;
  const start = { StreamArn, ShardId: shard!.ShardId, ShardIteratorType };
  let { ShardIterator: next } = await streams.send(new GetShardIteratorCommand(start));
  const ids: string[] = [];
  const isPage = limitPages();
  while (isPage(next !== undefined)) {
    const page = await streams.send(new GetRecordsCommand({ ShardIterator: next, Limit: 2 }));
    if (page.Records!.length > 2) throw new Error('a page has more records than were asked for');
    ids.push(...page.Records!.map(({ dynamodb }) => dynamodb!.Keys!.id!.S!));
    next = page.NextShardIterator;
    if (next !== undefined && page.Records!.length === 0) return { ids, hasEnded: false };
  }
  return { ids, hasEnded: true };
}

test.serial(
  'a disabled stream can be read to its end, and enabling it again creates a new stream [slow]',
  async (t) => {
    const TableName = 'switched';
    await createStreamed(TableName);
    const put = (id: string) => documents.send(new PutCommand({ TableName, Item: { id } }));
    const change = (StreamSpecification: { StreamEnabled: boolean }) =>
      client.send(new UpdateTableCommand({ TableName, StreamSpecification }));
    const latest = async () => {
      const { Table } = await client.send(new DescribeTableCommand({ TableName }));
      return Table!.LatestStreamArn!;
    };
    const first = await latest();
    for (const id of ['a', 'b', 'c']) await put(id);
    t.deepEqual(await readAll(first), { ids: ['a', 'b', 'c'], hasEnded: false });
    await change({ StreamEnabled: false });
    await put('unseen');
    t.is(await latest(), first);
    t.deepEqual(await readAll(first), { ids: ['a', 'b', 'c'], hasEnded: true });
    t.deepEqual(await readAll(first, 'LATEST'), { ids: [], hasEnded: true });
    const { StreamStatus, Shards, StreamViewType } = await describe(first);
    t.deepEqual([StreamStatus, StreamViewType], ['DISABLED', 'NEW_AND_OLD_IMAGES']);
    t.regex(Shards![0]!.SequenceNumberRange!.EndingSequenceNumber!, /^\d{21}$/);

    await change(on);
    await put('d');
    const second = await latest();
    t.not(second, first);
    await change({ StreamEnabled: false });
    await change(on);
    await put('e');
    const third = await latest();
    t.deepEqual(await readAll(first), { ids: ['a', 'b', 'c'], hasEnded: true });
    t.deepEqual(await readAll(second), { ids: ['d'], hasEnded: true });
    t.deepEqual(await readAll(third), { ids: ['e'], hasEnded: false });
    t.is((await describe(third)).StreamStatus, 'ENABLED');

    await createStreamed('another');
    const { arns: others } = await listStreams({ TableName: 'another' });
    const expected = [...others, third, second, first];
    t.deepEqual(await listStreams({}), { arns: expected, last: undefined });
    const paged: string[] = [];
    let start: string | undefined;
    const isPage = limitPages();
    do {
      const page = await listStreams({ Limit: 1, ExclusiveStartStreamArn: start });
      paged.push(...page.arns);
      start = page.last;
    } while (isPage(start !== undefined));
    t.deepEqual(paged, expected);
    const rest = await listStreams({ TableName, ExclusiveStartStreamArn: third });
    t.deepEqual(rest.arns, [second, first]);

    // Clearing the server removes disabled streams, so that later tests do not see them.
    await server.clear();
    t.deepEqual((await listStreams({ TableName })).arns, [third]);
  },
);

test.serial('a stream contains each change exactly once, in order for each item', async (t) => {
  const TableName = 'streamed';
  await createStreamed(TableName);
  const keys = ['a', 'b', 'c'].map((id) => ({ id }));
  const visit = (Key: { id: string }) =>
    documents.send(
      new UpdateCommand({
        TableName,
        Key,
        UpdateExpression: 'ADD visits :one',
        ExpressionAttributeValues: { ':one': 1 },
      }),
    );
  await Promise.all(Array.from({ length: 90 }, (_, index) => visit(keys[index % 3]!)));
  await documents.send(new DeleteCommand({ TableName, Key: keys[0] }));
  await documents.send(new DeleteCommand({ TableName, Key: keys[0] }));
  const { arns } = await listStreams({ TableName });
  const StreamArn = arns[0]!;
  const { ShardId } = (await describe(StreamArn)).Shards![0]!;
  const { ShardIterator } = await streams.send(
    new GetShardIteratorCommand({ StreamArn, ShardId, ShardIteratorType: 'TRIM_HORIZON' }),
  );
  const seen = new Map<string, number[]>();
  const names: string[] = [];
  let next = ShardIterator;
  for (let count = 0; count < 91; ) {
    const page = await streams.send(new GetRecordsCommand({ ShardIterator: next, Limit: 20 }));
    for (const { eventName, dynamodb } of page.Records!) {
      const { Keys, NewImage } = dynamodb!;
      const { id } = Keys as Record<string, AttributeValue.SMember>;
      names.push(eventName!);
      if (NewImage === undefined) continue;
      seen.set(id!.S, [...(seen.get(id!.S) ?? []), Number(NewImage.visits!.N)]);
    }
    count += page.Records!.length;
    next = page.NextShardIterator;
  }
  const ascending = Array.from({ length: 30 }, (_, index) => index + 1);
  t.deepEqual([...seen].sort(), [
    ['a', ascending],
    ['b', ascending],
    ['c', ascending],
  ]);
  t.is(names.filter((name) => name === 'INSERT').length, 3);
  t.is(names.at(-1), 'REMOVE');
  const { Records } = await streams.send(new GetRecordsCommand({ ShardIterator: next }));
  t.deepEqual(Records, [], 'deleting a missing item creates no stream record');
});
