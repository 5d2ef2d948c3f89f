/** Tests fault injection in the DynamoDB API, as applications see it through the AWS SDK. */
import {
  CreateTableCommand,
  type CreateTableCommandInput,
  DescribeTableCommand,
  DynamoDBClient,
  UpdateTimeToLiveCommand,
} from '@aws-sdk/client-dynamodb';
import {
  BatchGetCommand,
  type BatchGetCommandInput,
  type BatchGetCommandOutput,
  BatchWriteCommand,
  type BatchWriteCommandInput,
  type BatchWriteCommandOutput,
  DeleteCommand,
  DynamoDBDocumentClient,
  ExecuteStatementCommand,
  GetCommand,
  PutCommand,
  QueryCommand,
  ScanCommand,
  TransactGetCommand,
  TransactWriteCommand,
  UpdateCommand,
} from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { type FaultOptions, serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';
import { askUntil, limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';

const TableName = 'pages';
const cluster = await Cluster.open({
  nodes: 3,
  threads: 1,
  durability: 'memory',
  requestTimeoutMs: 30_000,
  // Frequent anti-entropy would repair lagging replicas, unless the server keeps them stale.
  background: { antiEntropyMs: 10 },
});
const server = await serve(cluster, { port: 0 });
const open = (url: string, maxAttempts: number) =>
  DynamoDBDocumentClient.from(
    new DynamoDBClient({
      ...settingsOf(url),
      maxAttempts,
    }),
  );
/** A client that retries failed requests, as the SDK does by default. */
const patient = open(server.url, 4);
const hasty = open(server.url, 1);

test.before(async () => {
  await patient.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
});

test.after.always(async () => {
  patient.destroy();
  hasty.destroy();
  await server.close();
  await cluster.close();
});

const visit = (id: string) =>
  new UpdateCommand({
    TableName,
    Key: { id },
    UpdateExpression: 'ADD visits :one',
    ExpressionAttributeValues: { ':one': 1 },
  });
const find = async (id: string) =>
  (await patient.send(new GetCommand({ TableName, Key: { id }, ConsistentRead: true }))).Item;

/** Sends 20 updates under the given faults, and returns their outcomes. */
async function visitOften(faults: FaultOptions): Promise<string[]> {
  await server.setFaults(faults);
  const outcomes: string[] = [];
  for (let index = 0; index < 20; index++) {
    const visited = hasty.send(visit(`often ${index}`));
    outcomes.push(
      await visited.then(
        () => 'visited',
        ({ name }: Error) => name,
      ),
    );
  }
  await server.setFaults();
  return outcomes;
}

test.serial(
  "lost responses: the SDK's retry applies a non-idempotent counter update twice",
  async (t) => {
    await server.setFaults({ lostAnswers: 1, retriesSucceed: true });
    await patient.send(visit('home'));
    await server.setFaults();
    t.deepEqual(await find('home'), { id: 'home', visits: 2 });
  },
);

test.serial('a throttled request is not applied, and its error identifies the table', async (t) => {
  await server.setFaults({ throttled: 1 });
  const reason = (operation: string) => [
    {
      reason: `Table${operation}KeyRangeThroughputExceeded`,
      resource: `arn:aws:dynamodb:ddblocal:000000000000:table/${TableName}`,
    },
  ];
  const name = 'ThrottlingException';
  const write = await t.throwsAsync(hasty.send(visit('busy')), { name });
  t.like(write, { throttlingReasons: reason('Write') });
  const read = await t.throwsAsync(hasty.send(new ScanCommand({ TableName })), { name });
  t.like(read, { throttlingReasons: reason('Read') });
  // Validation errors take precedence over throttling.
  const mistaken = hasty.send(new PutCommand({ TableName, Item: { name: 'home' } }));
  await t.throwsAsync(mistaken, { name: 'ValidationException' });
  await server.setFaults();
  t.is(await find('busy'), undefined);
});

test.serial('an on-demand table throttles requests above its maximum throughput', async (t) => {
  const capped = { TableName: 'capped' };
  await patient.send(
    new CreateTableCommand({
      ...capped,
      BillingMode: 'PAY_PER_REQUEST',
      OnDemandThroughput: { MaxWriteRequestUnits: 1 },
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
  await server.setFaults({ burstSeconds: 0 });
  t.teardown(() => server.setFaults());
  // This write consumes five minutes of capacity.
  const Item = { id: 'large', text: 'x'.repeat(300_000) };
  await hasty.send(new PutCommand({ ...capped, Item }));
  const RequestItems = { capped: [{ PutRequest: { Item: { id: 'next' } } }] };
  const requests = [
    () => hasty.send(new PutCommand({ ...capped, Item: { id: 'next' } })),
    () => hasty.send(new BatchWriteCommand({ RequestItems })),
  ];
  for (const request of requests) {
    const error = await t.throwsAsync(request, { name: 'ThrottlingException' });
    t.like(error, { throttlingReasons: [{ reason: 'TableWriteMaxOnDemandThroughputExceeded' }] });
  }
  t.is((await hasty.send(new ScanCommand(capped))).Count, 1);
});

test.serial('a provisioned table throttles requests above its throughput', async (t) => {
  const small = 'small';
  const units = { ReadCapacityUnits: 1, WriteCapacityUnits: 5 };
  await patient.send(
    new CreateTableCommand({
      TableName: small,
      ProvisionedThroughput: units,
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
  const name = 'ProvisionedThroughputExceededException';
  await server.setFaults({ throttled: 1 });
  const refusal = await t.throwsAsync(hasty.send(new ScanCommand({ TableName: small })), { name });
  t.like(refusal, { ThrottlingReasons: [{ reason: 'TableReadProvisionedThroughputExceeded' }] });
  const items = Array.from({ length: 20 }, (_, index) => ({ id: `item ${index}` }));
  const put = (table: string) =>
    Promise.allSettled(items.map((Item) => hasty.send(new PutCommand({ TableName: table, Item }))));
  /** The number of puts that may succeed: the initial capacity, plus the refill until the last response. */
  const startMs = performance.now();
  const allowed = () => 5 + Math.ceil((performance.now() - startMs) / 200);
  await server.setFaults({ burstSeconds: 0 });
  const results = await put(small);
  const done = results.filter((one) => one.status === 'fulfilled');
  t.true(done.length >= 5 && done.length <= allowed(), `${done.length}`);
  t.is(done[0]!.value.ConsumedCapacity, undefined);
  for (const one of results) if (one.status === 'rejected') t.is(one.reason.name, name);
  t.true((await put(TableName)).every(({ status }) => status === 'fulfilled'));

  // Setting the faults again restores the full burst capacity.
  await server.setFaults({ burstSeconds: 1 });
  const RequestItems = { [small]: items.map((Item) => ({ PutRequest: { Item } })) };
  const batch = { RequestItems, ReturnConsumedCapacity: 'TOTAL' } as const;
  const { UnprocessedItems, ConsumedCapacity } = await hasty.send(new BatchWriteCommand(batch));
  t.is(UnprocessedItems![small]!.length, 15);
  t.deepEqual(ConsumedCapacity, [{ TableName: small, CapacityUnits: 5 }]);

  await server.setFaults({ burstSeconds: 1 });
  const text = 'x'.repeat(300_000);
  const Item = { id: 'large', text };
  const { ConsumedCapacity: cost } = await hasty.send(
    new PutCommand({ TableName: small, Item, ReturnConsumedCapacity: 'INDEXES' }),
  );
  t.deepEqual(cost, { TableName: small, CapacityUnits: 293, Table: { CapacityUnits: 293 } });
  const Statement = `INSERT INTO ${small} VALUE {'id': 'stated'}`;
  const TransactItems = [{ Put: { TableName: small, Item: items[0] } }];
  await t.throwsAsync(hasty.send(new BatchWriteCommand(batch)), { name });
  await t.throwsAsync(hasty.send(new ExecuteStatementCommand({ Statement })), { name });
  await t.throwsAsync(hasty.send(new TransactWriteCommand({ TransactItems })), { name });
  await server.setFaults();
  t.true((await put(small)).every(({ status }) => status === 'fulfilled'));
});

test.serial('partial batches: retrying the unprocessed items completes a batch', async (t) => {
  await server.setFaults({ partialBatches: 1 });
  const ids = ['a', 'b', 'c'];
  type Batch = BatchWriteCommandInput['RequestItems'];
  let writes: Batch = { [TableName]: ids.map((id) => ({ PutRequest: { Item: { id } } })) };
  const left: number[] = [];
  const isBatch = limitPages();
  while (isBatch(writes?.[TableName] !== undefined)) {
    left.push(writes![TableName]!.length);
    const sent: BatchWriteCommandOutput = await hasty.send(
      new BatchWriteCommand({ RequestItems: writes }),
    );
    writes = sent.UnprocessedItems;
  }
  t.deepEqual(left, [3, 2, 1]);
  const found: unknown[] = [];
  let keys: BatchGetCommandInput['RequestItems'] = {
    [TableName]: { Keys: ids.map((id) => ({ id })) },
  };
  while (isBatch(keys?.[TableName] !== undefined)) {
    const read: BatchGetCommandOutput = await hasty.send(
      new BatchGetCommand({ RequestItems: keys }),
    );
    found.push(...read.Responses![TableName]!);
    keys = read.UnprocessedKeys;
  }
  t.deepEqual(found, [{ id: 'a' }, { id: 'b' }, { id: 'c' }]);
  t.deepEqual(
    server.faultsMet().counts,
    { partialBatches: 4 },
    'the last batches had no unprocessed items',
  );
  await server.setFaults();
});

test.serial(
  'stale reads: an eventually consistent read returns the old item, and ConsistentRead returns the new one',
  async (t) => {
    const Key = { id: 'news' };
    const put = (title: string) =>
      patient.send(new PutCommand({ TableName, Item: { ...Key, title } }));
    const query = {
      TableName,
      KeyConditionExpression: 'id = :id',
      ExpressionAttributeValues: { ':id': Key.id },
    };
    const read = async (ConsistentRead: boolean) => {
      const RequestItems = { [TableName]: { Keys: [Key], ConsistentRead } };
      const [got, batch, queried, scanned] = await Promise.all([
        patient.send(new GetCommand({ TableName, Key, ConsistentRead })),
        patient.send(new BatchGetCommand({ RequestItems })),
        patient.send(new QueryCommand({ ...query, ConsistentRead })),
        patient.send(new ScanCommand({ TableName, ConsistentRead })),
      ]);
      const found = scanned.Items!.find(({ id }) => id === Key.id);
      const others = [batch.Responses![TableName]![0], queried.Items![0], found];
      return [got.Item, ...others].map((item) => item?.title);
    };
    await put('old');
    await server.setFaults({ staleReads: 1 });
    // The write to the last replica may still be in flight.
    await askUntil(
      () => read(false),
      (titles) => !titles.includes(undefined),
    );
    await put('new');
    t.deepEqual(await read(false), Array(4).fill('old'));
    const staleCount = () => server.faultsMet().counts.staleReads ?? 0;
    const before = staleCount();
    t.deepEqual(await read(true), Array(4).fill('new'));
    t.is(staleCount(), before);
    const runs: boolean[][] = [];
    for (const run of ['first', 'second']) {
      await server.setFaults({ staleReads: 0.3 });
      const isStale: boolean[] = [];
      for (let index = 0; index < 30; index++) {
        await put(`${run} ${index}`);
        const { Item } = await patient.send(new GetCommand({ TableName, Key }));
        isStale.push(Item?.title !== `${run} ${index}`);
      }
      t.is(staleCount(), isStale.filter(Boolean).length);
      runs.push(isStale);
    }
    t.deepEqual(runs[0], runs[1]);
    t.is(new Set(runs[0]).size, 2);
    await server.setFaults();
  },
);

test.serial(
  'index lag: a query misses a recent write, and only affected queries are counted as faults',
  async (t) => {
    const late = 'late';
    await patient.send(
      new CreateTableCommand({
        TableName: late,
        BillingMode: 'PAY_PER_REQUEST',
        AttributeDefinitions: ['id', 'state'].map((AttributeName) => ({
          AttributeName,
          AttributeType: 'S',
        })),
        KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
        GlobalSecondaryIndexes: [
          {
            IndexName: 'byState',
            KeySchema: [{ AttributeName: 'state', KeyType: 'HASH' }],
            Projection: { ProjectionType: 'ALL' },
          },
        ],
      }),
    );
    const count = async (state: string) =>
      (
        await patient.send(
          new QueryCommand({
            TableName: late,
            IndexName: 'byState',
            KeyConditionExpression: '#state = :state',
            ExpressionAttributeNames: { '#state': 'state' },
            ExpressionAttributeValues: { ':state': state },
          }),
        )
      ).Count;
    await server.setFaults({ indexLagMs: 60_000 });
    await patient.send(new PutCommand({ TableName: late, Item: { id: 'a', state: 'open' } }));
    t.deepEqual([await count('open'), await count('closed')], [0, 0]);
    t.deepEqual(server.faultsMet().counts, { indexLagMs: 1 });
    await server.setFaults();
    t.is(await count('open'), 1);
  },
);

test.serial(
  "lost responses: 100 concurrent writes succeed with the SDK's default retries [slow]",
  async (t) => {
    await server.setFaults({ lostAnswers: 1, retriesSucceed: true });
    // This client has the SDK's default settings.
    const usual = DynamoDBDocumentClient.from(new DynamoDBClient(settingsOf(server.url)));
    const ids = Array.from({ length: 100 }, (_, index) => `crowd ${index}`);
    await Promise.all(ids.map((id) => usual.send(visit(id))));
    const { lostAnswers = 0 } = server.faultsMet().counts;
    t.true(lostAnswers >= 20, 'at least 20 responses were lost and retried');
    await Promise.all(Array.from({ length: 50 }, () => usual.send(visit('one of them'))));
    usual.destroy();
    await server.setFaults();
    t.true((await find('one of them'))!.visits > 50);
  },
);

test.serial(
  'lost responses: a conditional put fails on its own retry, and succeeds after the item is deleted',
  async (t) => {
    await server.setFaults({ lostAnswers: 1, retriesSucceed: true });
    const lock = () =>
      patient.send(
        new PutCommand({
          TableName,
          Item: { id: 'lock' },
          ConditionExpression: 'attribute_not_exists(id)',
        }),
      );
    await t.throwsAsync(lock(), { name: 'ConditionalCheckFailedException' });
    await patient.send(new DeleteCommand({ TableName, Key: { id: 'lock' } }));
    await lock();
    await server.setFaults();
    t.pass();
  },
);

test.serial(
  'small pages: a scan returns one item and a LastEvaluatedKey from which it can continue [slow]',
  async (t) => {
    for (const id of ['small a', 'small b', 'small c']) await patient.send(visit(id));
    const read = async (start?: Record<string, unknown>, Limit?: number) => {
      const { Items, LastEvaluatedKey } = await patient.send(
        new ScanCommand({ TableName, ConsistentRead: true, ExclusiveStartKey: start, Limit }),
      );
      return { ids: Items!.map(({ id }) => id), next: LastEvaluatedKey };
    };
    const all = await read();
    t.is(all.next, undefined);
    await server.setFaults({ smallPages: 1, retriesSucceed: true });
    const first = await read();
    t.deepEqual(first, { ids: [all.ids[0]], next: { id: all.ids[0] } });
    t.deepEqual(
      (await read(first.next)).ids,
      all.ids.slice(1),
      'the second page has all remaining items',
    );
    t.is(
      (await read(undefined, 1000)).ids.length,
      all.ids.length,
      'a request with a Limit gets a full page',
    );
    t.deepEqual(server.faultsMet().counts, { smallPages: 1 });
    await server.setFaults({ smallPages: 1 });
    const found: unknown[] = [];
    for (let page = await read(); ; page = await read(page.next)) {
      found.push(...page.ids);
      if (page.next === undefined) break;
      t.is(page.ids.length, 1);
    }
    t.deepEqual(found, all.ids);
    const KeyConditionExpression = 'id = :id';
    const query = {
      TableName,
      KeyConditionExpression,
      ExpressionAttributeValues: { ':id': 'small a' },
    };
    t.is((await patient.send(new QueryCommand(query))).LastEvaluatedKey, undefined);
    await server.setFaults();
  },
);

test.serial(
  'table lag: a new table stays in CREATING and rejects writes until the fault is removed',
  async (t) => {
    const slow = 'slow';
    const table = {
      TableName: slow,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    } satisfies CreateTableCommandInput;
    const status = async () =>
      (await patient.send(new DescribeTableCommand({ TableName: slow }))).Table!.TableStatus;
    await server.setFaults({ tableLagMs: 60_000 });
    await patient.send(new CreateTableCommand(table));
    t.is(await status(), 'CREATING');
    const put = () => patient.send(new PutCommand({ TableName: slow, Item: { id: 'a' } }));
    await t.throwsAsync(put(), { name: 'ResourceNotFoundException' });
    t.deepEqual(server.faultsMet().counts, { tableLagMs: 1 });
    await server.setFaults();
    t.is(await status(), 'ACTIVE');
    await put();
  },
);

test.serial('expiry lag: expired items remain readable for expiryLagMs [slow]', async (t) => {
  const TimeToLiveSpecification = { AttributeName: 'ends', Enabled: true };
  await patient.send(new UpdateTimeToLiveCommand({ TableName, TimeToLiveSpecification }));
  const put = (id: string, ageSeconds: number) => {
    const ends = Math.floor(Date.now() / 1000) - ageSeconds;
    return patient.send(new PutCommand({ TableName, Item: { id, ends } }));
  };
  await server.setFaults({ expiryLagMs: 3_600_000 });
  await put('expired', 60);
  await put('long expired', 2 * 3600);
  await askUntil(
    () => find('long expired'),
    (item) => item === undefined,
  );
  t.truthy(await find('expired'));
  await server.setFaults();
  await askUntil(
    () => find('expired'),
    (item) => item === undefined,
  );
  t.pass();
});

test.serial(
  'injected transaction conflicts affect only tables on which transactions are used',
  async (t) => {
    const plain = new PutCommand({ TableName: 'small', Item: { id: 'a' } });
    const Get = { TableName, Key: { id: 'a' } };
    const reads = () => hasty.send(new TransactGetCommand({ TransactItems: [{ Get }] }));
    await server.setFaults({ conflicts: 1, retriesSucceed: true });
    await hasty.send(plain);
    const TransactItems = [{ Put: { TableName, Item: { id: 'a' } } }];
    await t.throwsAsync(hasty.send(new TransactWriteCommand({ TransactItems })), {
      name: 'TransactionCanceledException',
    });
    await hasty.send(new TransactWriteCommand({ TransactItems }));
    await t.throwsAsync(hasty.send(visit('a')), { name: 'TransactionConflictException' });
    await hasty.send(visit('a'));
    await t.throwsAsync(reads(), { name: 'TransactionCanceledException' });
    await reads();
    await hasty.send(plain);
    await server.setFaults();
  },
);

test.serial(
  'faultsMet() reports the operation, table and key of each affected request [slow]',
  async (t) => {
    await server.setFaults({ throttled: 1, retriesSucceed: true });
    await patient.send(new PutCommand({ TableName, Item: { id: 'told', visits: Math.random() } }));
    const RequestItems = { [TableName]: [{ DeleteRequest: { Key: { id: 'told' } } }] };
    await patient.send(new BatchWriteCommand({ RequestItems }));
    await patient.send(
      new ScanCommand({
        TableName,
        FilterExpression: 'visits > :v',
        ExpressionAttributeValues: { ':v': 1 },
      }),
    );
    const Statement = 'SELECT * FROM pages WHERE id = ?';
    await patient.send(new ExecuteStatementCommand({ Statement, Parameters: ['told'] }));
    const TransactItems = [{ Put: { TableName, Item: { id: 'a', visits: 1 } } }];
    await patient.send(new TransactWriteCommand({ TransactItems }));
    const { last, counts, requestCount } = server.faultsMet();
    await server.setFaults();
    t.deepEqual([counts, requestCount], [{ throttled: 5 }, 10]);
    t.deepEqual(
      last.map(({ operation, about }) => `${operation} ${about}`),
      [
        'PutItem pages {"id":{"S":"told"}}',
        'BatchWriteItem pages {"id":{"S":"told"}}',
        'Scan pages visits > :v {":v":{"N":"1"}}',
        `ExecuteStatement ${Statement} [{"S":"told"}]`,
        'TransactWriteItems pages {"id":{"S":"a"}}',
      ],
    );
  },
);

test.serial('fault injection is deterministic for the same sequence of requests', async (t) => {
  const faults = { throttled: 0.3, lostAnswers: 0.3 };
  const outcomes = await visitOften(faults);
  t.deepEqual(await visitOften(faults), outcomes);
  const names = ['InternalServerError', 'ThrottlingException', 'visited'];
  t.deepEqual([...new Set(outcomes)].sort(), names);
  const lostOnly = await visitOften({ lostAnswers: 0.3 });
  t.false(lostOnly.includes('ThrottlingException'));
});

test.serial(
  'partial transactions: non-transactional reads see part of a transaction until it completes',
  async (t) => {
    const ids = ['part a', 'part b'];
    const write = (n: number, ConditionExpression?: string) =>
      hasty.send(
        new TransactWriteCommand({
          TransactItems: ids.map((id, at) => ({
            Put: { TableName, Item: { id, n }, ...(at === 1 && { ConditionExpression }) },
          })),
        }),
      );
    const Keys = ids.map((id) => ({ id }));
    const plain = { TableName, ConsistentRead: true };
    const valuesOf = (items: readonly (Record<string, unknown> | undefined)[] = []) =>
      ids.map((id) => items.find((item) => item?.id === id)?.n);
    const reads = {
      GetItem: async () => {
        const gets = Keys.map((Key) => hasty.send(new GetCommand({ ...plain, Key })));
        return (await Promise.all(gets)).map(({ Item }) => Item);
      },
      BatchGetItem: async () => {
        const RequestItems = { [TableName]: { Keys, ConsistentRead: true } };
        return (await hasty.send(new BatchGetCommand({ RequestItems }))).Responses![TableName];
      },
      Scan: async () => (await hasty.send(new ScanCommand(plain))).Items,
    };
    await write(0);
    await server.setFaults({ partialTransactions: 1 });
    t.teardown(() => server.setFaults());
    let n = 0;
    for (const [name, read] of Object.entries(reads)) {
      // On a busy machine a read can miss the period in which a transaction is partly visible.
      await askUntil(async () => {
        const writing = write(++n);
        const values = await askUntil(
          async () => valuesOf(await read()),
          (found) => found.includes(n),
        );
        await writing;
        t.deepEqual(valuesOf(await read()), [n, n], name);
        return values.includes(n - 1);
      });
    }
    await t.throwsAsync(write(-1, 'attribute_not_exists(id)'), {
      message: /ConditionalCheckFailed/,
    });
    t.deepEqual(
      server.faultsMet().counts,
      { partialTransactions: n },
      'a canceled transaction is never visible',
    );
  },
);
