/**
 * Runs a second application with popular libraries on top of the AWS SDK: a list of errands with two global
 * indexes. Batches leave items unprocessed, which each library retries in its own way, and errands are
 * reassigned in a transaction.
 */
import {
  CreateTableCommand,
  type CreateTableCommandInput,
  DescribeTableCommand,
  DescribeTimeToLiveCommand,
  DynamoDB,
} from '@aws-sdk/client-dynamodb';
import {
  DescribeStreamCommand,
  DynamoDBStreamsClient,
  GetRecordsCommand,
  GetShardIteratorCommand,
} from '@aws-sdk/client-dynamodb-streams';
import { DynamoDBDocumentClient } from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { Table as OneTable } from 'dynamodb-onetable';
import { Dynamo } from 'dynamodb-onetable/Dynamo';
import {
  BatchPutRequest,
  BatchWriteCommand,
  ConditionCheck,
  DeleteItemCommand,
  Entity,
  executeBatchWrite,
  executeTransactWrite,
  item,
  number,
  PutTransaction,
  QueryCommand,
  string,
  Table,
  UpdateTransaction,
} from 'dynamodb-toolbox';
import dynamoose from 'dynamoose';
import { createWriteTransaction, Entity as ElectroEntity } from 'electrodb';
import { serve } from '../../../lib/emulators/serve.ts';
import { limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

interface Errand {
  readonly id: string;
  readonly owner: string;
  readonly team: string;
  readonly state: string;
  readonly urgency: number;
}

/** The program, as it is written with one of the libraries. */
interface Errands {
  /** Retries the unprocessed items of a batch. */
  addAll(errands: readonly Errand[]): Promise<unknown>;
  /** A page of the ids in the index by owner, and where the next one begins. */
  ofOwner(owner: string, start: unknown): Promise<readonly [ids: readonly string[], next: unknown]>;
  /** The ids of open errands of a team from the index by state, the most urgent first. */
  openOf(team: string): Promise<readonly string[]>;
  /** Atomically adds an errand and reassigns another one to its owner. */
  swap(added: Errand, givenId: string): Promise<unknown>;
  remove(id: string): Promise<unknown>;
}

const cluster = await openServedCluster();
const server = await serve(cluster, { port: 0 });
const client = new DynamoDB(settingsOf(server.url));
const documentClient = DynamoDBDocumentClient.from(client);

test.before(() => server.setFaults({ partialBatches: 0.5 }));

test.after.always(async () => {
  client.destroy();
  await server.close();
  await cluster.close();
});

const errands: readonly Errand[] = Array.from({ length: 20 }, (_, index) => ({
  id: `errand-${String(index).padStart(2, '0')}`,
  owner: index % 4 === 0 ? 'bob' : 'ann',
  team: index % 2 === 0 ? 'north' : 'south',
  state: index % 3 === 0 ? 'done' : 'open',
  urgency: (index * 7) % 20,
}));

const runProgram = test.macro(async (t, open: (table: string) => Promise<Errands>) => {
  const program = await open(t.title.replace(/\W+/g, '-'));
  await program.addAll(errands);
  const idsOf = async (owner: string) => {
    const ids: string[] = [];
    let start: unknown;
    const isPage = limitPages();
    do {
      const [page, next] = await program.ofOwner(owner, start);
      t.true(page.length <= 6);
      ids.push(...page);
      start = next;
    } while (isPage(start !== undefined && start !== null));
    return ids;
  };
  const idsWhere = (isWanted: (errand: Errand) => boolean) =>
    errands.filter(isWanted).map(({ id }) => id);
  t.deepEqual(
    await idsOf('ann'),
    idsWhere(({ owner }) => owner === 'ann'),
  );
  const mostUrgent = errands
    .filter(({ team, state }) => team === 'south' && state === 'open')
    .sort((a, b) => b.urgency - a.urgency);
  t.deepEqual(
    await program.openOf('south'),
    mostUrgent.map(({ id }) => id),
  );
  const added = { ...errands[0]!, id: 'errand-20', owner: 'eve' };
  await program.swap(added, 'errand-01');
  t.deepEqual(await idsOf('eve'), ['errand-01', 'errand-20']);
  // The errand already exists, so no part of the second transaction is applied.
  await t.throwsAsync(async () => program.swap(added, 'errand-02'));
  t.deepEqual(await idsOf('eve'), ['errand-01', 'errand-20']);
  await program.remove('errand-20');
  t.deepEqual(await idsOf('eve'), ['errand-01']);
});

/** A table for libraries that create none: one index has two attributes in each part of its key. */
async function createTable(TableName: string, keys: Partial<CreateTableCommandInput> = {}) {
  const Projection = { ProjectionType: 'ALL' } as const;
  const element = (AttributeName: string, KeyType: 'HASH' | 'RANGE') => ({
    AttributeName,
    KeyType,
  });
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [
        ...['id', 'owner', 'team', 'state'].map((AttributeName) => ({
          AttributeName,
          AttributeType: 'S' as const,
        })),
        { AttributeName: 'urgency', AttributeType: 'N' },
      ],
      KeySchema: [element('id', 'HASH')],
      GlobalSecondaryIndexes: [
        {
          IndexName: 'byOwner',
          KeySchema: [element('owner', 'HASH'), element('id', 'RANGE')],
          Projection,
        },
        {
          IndexName: 'byState',
          KeySchema: [
            element('team', 'HASH'),
            element('state', 'HASH'),
            element('urgency', 'RANGE'),
            element('id', 'RANGE'),
          ],
          Projection,
        },
      ],
      ...keys,
    }),
  );
}

test(
  'ElectroDB runs index queries, transactions and retries of partial batches',
  runProgram,
  async (table) => {
    await createTable(table);
    const entity = new ElectroEntity(
      {
        model: { service: 'town', entity: 'errand', version: '1' },
        attributes: {
          id: { type: 'string', required: true },
          owner: { type: 'string', required: true },
          team: { type: 'string', required: true },
          state: { type: 'string', required: true },
          urgency: { type: 'number', required: true },
        },
        indexes: {
          byId: { pk: { field: 'id', composite: ['id'] } },
          ofOwner: {
            index: 'byOwner',
            type: 'composite',
            pk: { composite: ['owner'] },
            sk: { composite: ['id'] },
          },
          ofState: {
            index: 'byState',
            type: 'composite',
            pk: { composite: ['team', 'state'] },
            sk: { composite: ['urgency', 'id'] },
          },
        },
      },
      { client: documentClient, table },
    );
    return {
      async addAll(list) {
        let left: readonly Errand[] = list;
        const isPage = limitPages();
        while (isPage(left.length > 0)) {
          const { unprocessed } = await entity.put([...left]).go({ unprocessed: 'item' });
          const ids = new Set(unprocessed.map(({ id }) => id));
          left = list.filter(({ id }) => ids.has(id));
        }
      },
      async ofOwner(owner, start) {
        const cursor = (start as string | undefined) ?? null;
        const page = await entity.query.ofOwner({ owner }).go({ limit: 6, cursor });
        return [page.data.map(({ id }) => id), page.cursor];
      },
      async openOf(team) {
        const query = entity.query.ofState({ team, state: 'open' });
        return (await query.go({ order: 'desc' })).data.map(({ id }) => id);
      },
      async swap(added, id) {
        const result = await createWriteTransaction({ entity }, ({ entity }) => [
          entity.create(added).commit(),
          entity.patch({ id }).set({ owner: added.owner }).commit(),
        ]).go();
        if (result.canceled) throw new Error('canceled');
      },
      remove: (id) => entity.delete({ id }).go(),
    };
  },
);

test(
  'dynamodb-toolbox runs index queries, transactions and retries of partial batches',
  runProgram,
  async (name) => {
    await createTable(name);
    const table = new Table({
      name,
      documentClient,
      partitionKey: { name: 'id', type: 'string' },
      indexes: {
        byOwner: {
          type: 'global',
          partitionKey: { name: 'owner', type: 'string' },
          sortKey: { name: 'id', type: 'string' },
        },
        byState: {
          type: 'global',
          partitionKeys: [
            { name: 'team', type: 'string' },
            { name: 'state', type: 'string' },
          ],
          sortKeys: [
            { name: 'urgency', type: 'number' },
            { name: 'id', type: 'string' },
          ],
        },
      },
    });
    const entity = new Entity({
      name: 'errand',
      table,
      schema: item({
        id: string().key(),
        owner: string(),
        team: string(),
        state: string(),
        urgency: number(),
      }),
    });
    return {
      addAll(list) {
        const writes = list.map((errand) => entity.build(BatchPutRequest).item(errand));
        const command = table.build(BatchWriteCommand).requests(...writes);
        return executeBatchWrite({ maxAttempts: 100 }, command);
      },
      async ofOwner(partition, start) {
        const exclusiveStartKey = start as Record<string, unknown> | undefined;
        const { Items: items = [], LastEvaluatedKey: next } = await table
          .build(QueryCommand)
          .entities(entity)
          .query({ index: 'byOwner', partition })
          .options({ limit: 6, ...(exclusiveStartKey && { exclusiveStartKey }) })
          .send();
        return [items.map(({ id }) => id), next];
      },
      async openOf(team) {
        const { Items: items = [] } = await table
          .build(QueryCommand)
          .entities(entity)
          .query({ index: 'byState', partition: [team, 'open'] })
          .options({ reverse: true })
          .send();
        return items.map(({ id }) => id);
      },
      swap: (added, id) =>
        executeTransactWrite(
          entity
            .build(PutTransaction)
            .item(added)
            .options({ condition: { attr: 'id', exists: false } }),
          entity.build(UpdateTransaction).item({ id, owner: added.owner }),
          entity
            .build(ConditionCheck)
            .key({ id: 'errand-03' })
            .condition({ attr: 'id', exists: true }),
        ),
      remove: (id) => entity.build(DeleteItemCommand).key({ id }).send(),
    };
  },
);

/** Dynamoose creates and configures the table. */
async function openDynamoose(name: string) {
  dynamoose.aws.ddb.set(client);
  const model = dynamoose.model(name, {
    id: { type: String, hashKey: true },
    owner: { type: String, index: { name: 'byOwner', type: 'global', rangeKey: 'id' } },
    team: { type: String, index: { name: 'byTeam', type: 'global', rangeKey: 'urgency' } },
    state: String,
    urgency: Number,
  });
  const table = new dynamoose.Table(name, [model], {
    expires: { ttl: 3_600_000, attribute: 'expires' },
    streamOptions: { enabled: true, type: 'NEW_IMAGE' },
    tags: { town: 'north' },
    waitForActive: { enabled: true, check: { frequency: 0, timeout: 10_000 } },
    initialize: false,
  });
  await table.initialize();
  return model;
}

test(
  'Dynamoose runs index queries, transactions and retries of partial batches',
  runProgram,
  async (name) => {
    const model = await openDynamoose(name);
    return {
      async addAll(list) {
        let left = list.map((errand) => ({ ...errand }));
        const isPage = limitPages();
        while (isPage(left.length > 0)) {
          const { unprocessedItems } = await model.batchPut(left);
          left = unprocessedItems as typeof left;
        }
      },
      async ofOwner(owner, start) {
        const query = model.query('owner').eq(owner).using('byOwner').limit(6);
        const page = await query.startAt(start as Record<string, unknown> | undefined).exec();
        return [page.map(({ id }) => id), page.lastKey];
      },
      async openOf(team) {
        const query = model.query('team').eq(team).using('byTeam').filter('state').eq('open');
        return (await query.sort('descending').exec()).map(({ id }) => id);
      },
      swap: (added, id) =>
        dynamoose.transaction([
          model.transaction.create({ ...added }),
          model.transaction.update({ id }, { $SET: { owner: added.owner } }),
        ]),
      remove: (id) => model.delete(id),
    };
  },
);

async function openOneTable(name: string) {
  const table = new OneTable({
    name,
    client: new Dynamo({ client }),
    partial: false,
    schema: {
      format: 'onetable:1.1.0',
      version: '0.0.1',
      indexes: {
        primary: { hash: 'id' },
        byOwner: { hash: 'owner', sort: 'id' },
        byState: { hash: 'teamState', sort: 'urgency' },
      },
      models: {
        Errand: {
          id: { type: String, required: true },
          owner: { type: String, required: true },
          team: { type: String, required: true },
          state: { type: String, required: true },
          urgency: { type: Number, required: true },
          // biome-ignore lint/suspicious/noTemplateCurlyInString: OneTable fills in the attributes.
          teamState: { type: String, value: '${team}#${state}' },
          expires: { type: Date, ttl: true },
        },
      },
      params: { isoDates: true, timestamps: true },
    } as const,
  });
  await table.createTable({
    StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_AND_OLD_IMAGES' },
    TimeToLiveSpecification: { Enabled: true, AttributeName: 'expires' },
  });
  return table;
}

test(
  'OneTable runs index queries, transactions and retries of partial batches',
  runProgram,
  async (name) => {
    const table = await openOneTable(name);
    const model = table.getModel('Errand');
    const expires = new Date('2100-01-01');
    return {
      async addAll(list) {
        const batch = {};
        for (const errand of list)
          await model.create({ ...errand, expires }, { batch, exists: null });
        await table.batchWrite(batch);
      },
      async ofOwner(owner, start) {
        const next = start as object | undefined;
        const page = await model.find(
          { owner },
          { index: 'byOwner', limit: 6, ...(next && { next }) },
        );
        return [page.map(({ id }) => id), page.next];
      },
      async openOf(team) {
        const options = { index: 'byState', reverse: true };
        return (await model.find({ team, state: 'open' }, options)).map(({ id }) => id);
      },
      async swap(added, id) {
        const transaction = {};
        await model.create({ ...added }, { transaction });
        await model.update({ id, owner: added.owner }, { transaction });
        await table.transact('write', transaction);
      },
      remove: (id) => model.remove({ id }),
    };
  },
);

/** Returns the stream and TTL settings of a table. */
async function settingsOfTable(TableName: string) {
  const { Table: table } = await client.send(new DescribeTableCommand({ TableName }));
  const ttl = await client.send(new DescribeTimeToLiveCommand({ TableName }));
  return {
    streamArn: table!.LatestStreamArn,
    view: table!.StreamSpecification?.StreamViewType,
    expires: ttl.TimeToLiveDescription,
  };
}

test('Dynamoose and OneTable create tables with a stream and a time to live', async (t) => {
  const expires = { TimeToLiveStatus: 'ENABLED', AttributeName: 'expires' } as const;
  await openDynamoose('settings-of-dynamoose');
  t.like(await settingsOfTable('settings-of-dynamoose'), { view: 'NEW_IMAGE', expires });
  const table = await openOneTable('settings-of-onetable');
  const { streamArn: StreamArn, ...others } = await settingsOfTable('settings-of-onetable');
  t.deepEqual(others, { view: 'NEW_AND_OLD_IMAGES', expires });

  await table.getModel('Errand').create({ ...errands[0]! });
  await table.getModel('Errand').remove({ id: errands[0]!.id });
  const streams = new DynamoDBStreamsClient(settingsOf(server.url));
  t.teardown(() => streams.destroy());
  const { StreamDescription: stream } = await streams.send(
    new DescribeStreamCommand({ StreamArn }),
  );
  const [shard] = stream!.Shards!;
  const { ShardIterator } = await streams.send(
    new GetShardIteratorCommand({
      StreamArn,
      ShardId: shard!.ShardId,
      ShardIteratorType: 'TRIM_HORIZON',
    }),
  );
  const { Records: records } = await streams.send(new GetRecordsCommand({ ShardIterator }));
  const changes = table.stream(records as never).Errand!;
  t.deepEqual(
    changes.map(({ type, new: after, old: before }) => [type, after?.id, before?.id]),
    [
      ['INSERT', errands[0]!.id, undefined],
      ['REMOVE', undefined, errands[0]!.id],
    ],
  );
});
