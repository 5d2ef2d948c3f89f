/** Tests the responses of DynamoDB operations, without the HTTP layer. */
import test from 'ava';
import { prepareBatchGet } from '../../../lib/emulators/dynamo/operations/batches.ts';
import { faultFree } from '../../../lib/emulators/dynamo/request-faults.ts';
import { unsupported } from '../../../lib/emulators/dynamo/request-handler.ts';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import type { Catalog } from '../../../lib/emulators/dynamo/tables/catalog.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';
import { openSimulatedService, tableRequest } from '../../helpers/serve/simulated-service.ts';

const KB = 1024;

test('DynamoDB: BatchGetItem returns at most 16 MB, and the rest as UnprocessedKeys', async (t) => {
  const keys = Array.from({ length: 100 }, (_, index) => ({ id: { S: String(index) } }));
  const text = { S: 'x'.repeat(399 * KB) };
  let underWay = 0;
  let underWayMax = 0;
  const tableOf = (name: string) => ({
    record: { name, keys: { partition: { name: 'id', type: 'S' }, sort: null } },
    items: {
      async get({ partition }: { readonly partition: Uint8Array }) {
        underWayMax = Math.max(underWayMax, ++underWay);
        await null;
        underWay--;
        const key = { id: { S: Buffer.from(partition).toString() } };
        return name === 'large' ? { ...key, text } : key;
      },
    },
  });
  const catalog = { table: tableOf } as unknown as Catalog;
  type Part = { readonly Keys: typeof keys; readonly ConsistentRead?: boolean };
  const read = async (RequestItems: Record<string, Part>) => {
    const run = await prepareBatchGet(catalog, { RequestItems });
    return (await run(faultFree)) as {
      readonly Responses: Readonly<Record<string, typeof keys>>;
      readonly UnprocessedKeys: Record<string, Part>;
    };
  };
  const given = {
    small: { Keys: keys.slice(0, 5) },
    large: { Keys: keys.slice(5), ConsistentRead: true },
  };
  const first = await read(given);
  const found = first.Responses.large!.length;
  t.is(found, 41, '16 MB have room for 41 items of 399 KB');
  t.is(first.Responses.small!.length, 5);
  t.true(underWayMax * 400 * KB <= 16 * KB * KB, `${underWayMax} items were read at the same time`);
  const left = { large: { Keys: keys.slice(5 + found), ConsistentRead: true } };
  t.deepEqual({ ...first.UnprocessedKeys }, left);
  const turned = await read({ ...left, small: given.small });
  t.deepEqual(turned.Responses.small, [], 'the response has no room for more items');
  t.deepEqual(turned.UnprocessedKeys.small, given.small);
});

const Key = { id: { S: 'a' }, at: { N: '1' } };
const values = { ':v': { SS: ['x'] } };

test('DynamoDB: an update with only REMOVE or DELETE actions does not create a missing item', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', tableRequest('users'));
  const updates = [
    { UpdateExpression: 'REMOVE x.y' },
    { UpdateExpression: 'REMOVE x[0], z' },
    { UpdateExpression: 'DELETE x.y :v', ExpressionAttributeValues: values },
  ];
  for (const update of updates) {
    const request = { TableName: 'users', Key, ...update };
    t.deepEqual(await call('UpdateItem', request), {}, update.UpdateExpression);
    t.deepEqual(await call('TransactWriteItems', { TransactItems: [{ Update: request }] }), {});
  }
  t.deepEqual((await call('Scan', { TableName: 'users' })).Items, []);
  await call('PutItem', { TableName: 'users', Item: Key });
  await t.throwsAsync(call('UpdateItem', { TableName: 'users', Key, ...updates[0] }), {
    message: /document path provided in the update expression is invalid/,
  });
});

test('DynamoDB: legacy AttributeUpdates report a type mismatch with their own error message', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', tableRequest('users'));
  await call('PutItem', { TableName: 'users', Item: { ...Key, text: { S: 'a' }, n: { N: '1' } } });
  for (const [name, Action, Value] of [
    ['text', 'ADD', { N: '1' }],
    ['n', 'DELETE', { SS: ['a'] }],
    ['n', 'ADD', { L: [] }],
  ] as const) {
    const AttributeUpdates = { [name]: { Action, Value } };
    await t.throwsAsync(call('UpdateItem', { TableName: 'users', Key, AttributeUpdates }), {
      message: 'Type mismatch for attribute to update',
    });
  }
});

test('DynamoDB: TagResource, UntagResource and DeleteTable return the same fields as on AWS', async (t) => {
  const call = openSimulatedService();
  const { TableDescription: created } = await call<{
    readonly TableDescription: { readonly TableArn: string };
  }>('CreateTable', tableRequest('users'));
  const { TableArn: ResourceArn } = created;
  const Tags = [{ Key: 'a', Value: 'b' }];
  t.deepEqual(await call('TagResource', { ResourceArn, Tags }), {});
  t.deepEqual(await call('UntagResource', { ResourceArn, TagKeys: ['a'] }), {});
  const { TableDescription: deleted } = await call('DeleteTable', { TableName: 'users' });
  const missing = Object.keys(created).filter((name) => !(name in (deleted as object)));
  t.deepEqual(missing.sort(), ['AttributeDefinitions', 'CreationDateTime', 'KeySchema']);
});

test('DynamoDB: CreateTable rejects a key schema with a repeated or undefined attribute', async (t) => {
  const call = openSimulatedService();
  const keyOf = (...names: string[]) =>
    names.map((AttributeName, index) => ({
      AttributeName,
      KeyType: index === 0 ? 'HASH' : 'RANGE',
    }));
  const AttributeDefinitions = [{ AttributeName: 'id', AttributeType: 'S' }];
  for (const KeySchema of [keyOf('id', 'id'), keyOf('id', 'at')]) {
    const request = tableRequest('users', { AttributeDefinitions, KeySchema });
    const message = 'Invalid KeySchema: Some index key attribute have no definition';
    await t.throwsAsync(call('CreateTable', request), { message });
  }
});

test('DynamoDB: a validation error takes precedence over a missing table', async (t) => {
  const call = openSimulatedService();
  const TableName = 'nowhere';
  const large = { ...Key, text: { S: 'x'.repeat(400 * KB) } };
  const tooLarge = 'Item size has exceeded the maximum allowed size';
  const empty =
    'Supplied AttributeValue is empty, must contain exactly one of the supported datatypes';
  const batch = (request: object) => ({ RequestItems: { [TableName]: [request] } });
  const cases: [operation: string, request: object, message: string][] = [
    ['PutItem', { TableName, Item: large }, tooLarge],
    ['BatchWriteItem', batch({ PutRequest: { Item: large } }), tooLarge],
    ['BatchWriteItem', batch({ PutRequest: { Item: { id: {} } } }), empty],
    ['BatchWriteItem', batch({ DeleteRequest: { Key: { id: {} } } }), empty],
    [
      'Query',
      {
        TableName,
        ExpressionAttributeValues: { ':v': { S: 'a' } },
        KeyConditionExpression: 'id = :v OR id2 = :v',
      },
      'Invalid KeyConditionExpression: Invalid operator used in KeyConditionExpression: OR',
    ],
    ...['Query', 'Scan'].map((operation): [string, object, string] => [
      operation,
      {
        TableName,
        ExclusiveStartKey: { id: {} },
        ...(operation === 'Query' && {
          ExpressionAttributeValues: { ':v': { S: 'a' } },
          KeyConditionExpression: 'id = :v',
        }),
      },
      `The provided starting key is invalid: ${empty}`,
    ]),
    ['GetItem', { TableName, Key }, 'Requested resource not found'],
  ];
  for (const [operation, request, message] of cases) {
    await t.throwsAsync(call(operation, request), { message }, operation);
  }
});

test('DynamoDB: an invalid attribute value is reported before an invalid expression', async (t) => {
  const call = openSimulatedService();
  const TableName = 'nowhere';
  const wrong = { id: { N: 'x' } };
  const notNumeric = 'The parameter cannot be converted to a numeric value: x';
  const noExpression =
    'ExpressionAttributeValues can only be specified when using expressions: FilterExpression and KeyConditionExpression are null';
  const cases: [operation: string, request: object, message: string][] = [
    ['GetItem', { Key: wrong, ProjectionExpression: 'a b' }, notNumeric],
    ['PutItem', { Item: wrong, ConditionExpression: 'a b' }, notNumeric],
    ['DeleteItem', { Key: wrong, ConditionExpression: 'a b' }, notNumeric],
    ['UpdateItem', { Key: wrong, UpdateExpression: 'a b' }, notNumeric],
    ['Query', { ExclusiveStartKey: wrong, KeyConditionExpression: 'a b' }, notNumeric],
    ['Scan', { ExclusiveStartKey: wrong, FilterExpression: 'a b', Segment: 1 }, notNumeric],
    ['Query', { ExpressionAttributeValues: values }, noExpression],
    [
      'Scan',
      { ExpressionAttributeValues: values, ProjectionExpression: 'x' },
      'ExpressionAttributeValues can only be specified when using expressions: FilterExpression is null',
    ],
    [
      'CreateTable',
      {
        ...tableRequest(TableName),
        BillingMode: 'PROVISIONED',
        KeySchema: [indexBy('x').KeySchema[0]],
      },
      invalid(
        'ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED',
      ),
    ],
    [
      'CreateTable',
      tableRequest(TableName, {
        AttributeDefinitions: ['id', 'at', 'other'].map((AttributeName) => ({
          AttributeName,
          AttributeType: 'S',
        })),
        GlobalSecondaryIndexes: [indexBy('id', { Projection: {} })],
      }),
      invalid(
        'Some AttributeDefinitions are not used. AttributeDefinitions: [id, at, other], keys used: [id, at]',
      ),
    ],
  ];
  for (const [operation, request, message] of cases) {
    await t.throwsAsync(call(operation, { TableName, ...request }), { message }, operation);
  }
});

test('DynamoDB: TransactGetItems reports which key does not match the schema', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', tableRequest('users'));
  const get = (Key: object) => ({ Get: { TableName: 'users', Key } });
  const error = await t.throwsAsync(
    call('TransactGetItems', { TransactItems: [get(Key), get({ id: { S: 'a' } }), get(Key)] }),
    { name: 'TransactionCanceledException', message: /\[None, ValidationError, None\]$/ },
  );
  t.like(error, {
    members: {
      CancellationReasons: [
        { Code: 'None' },
        {
          Code: 'ValidationError',
          Message: 'The provided key element does not match the schema',
        },
        { Code: 'None' },
      ],
    },
  });
});

const mismatch = 'The provided key element does not match the schema';
const emptyKey =
  'One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an empty string value. Key: id';

test('DynamoDB: TransactWriteItems is canceled if an item does not match the schema', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', usersBySize);
  const TableName = 'users';
  const write = (action: object) => {
    const TransactItems = [{ Put: { TableName, Item: Key } }, action];
    return call('TransactWriteItems', { TransactItems });
  };
  const wrong = { ...Key, at: { S: 'now' } };
  const remove = { UpdateExpression: 'REMOVE x' };
  const set = { UpdateExpression: 'SET #s = :v', ExpressionAttributeNames: { '#s': 'size' } };
  const size = { ':v': { S: 'large' } };
  const invalid = (problem: string) => `One or more parameter values were invalid: ${problem}`;
  const sizeMismatch = invalid(
    'Type mismatch for Index Key size Expected: N Actual: S IndexName: bySize',
  );
  const reasons: [action: object, reason: string][] = [
    [
      { Put: { TableName, Item: wrong } },
      invalid('Type mismatch for key at expected: N actual: S'),
    ],
    [{ Put: { TableName, Item: { id: Key.id } } }, invalid('Missing the key at in the item')],
    [{ Put: { TableName, Item: { ...Key, size: { S: 'large' } } } }, sizeMismatch],
    [{ Delete: { TableName, Key: wrong } }, mismatch],
    [{ Update: { TableName, Key: wrong, ...remove } }, mismatch],
    [
      {
        Update: {
          TableName,
          Key: { ...Key, id: { S: 'b' } },
          ...set,
          ExpressionAttributeValues: size,
        },
      },
      sizeMismatch,
    ],
    [
      { ConditionCheck: { TableName, Key: {}, ConditionExpression: 'attribute_exists(id)' } },
      mismatch,
    ],
  ];
  for (const [action, Message] of reasons) {
    const error = await t.throwsAsync(write(action), {
      name: 'TransactionCanceledException',
      message: /\[None, ValidationError\]$/,
    });
    const CancellationReasons = [{ Code: 'None' }, { Code: 'ValidationError', Message }];
    t.like(error, { members: { CancellationReasons } }, JSON.stringify(action));
  }
  const nobody = { ...Key, id: { S: '' } };
  for (const action of [
    { Put: { TableName, Item: nobody } },
    { Delete: { TableName, Key: nobody } },
  ]) {
    await t.throwsAsync(write(action), { name: 'ValidationException', message: emptyKey });
  }
  const get = { Get: { TableName, Key: nobody } };
  await t.throwsAsync(call('TransactGetItems', { TransactItems: [get] }), { message: emptyKey });
  t.deepEqual((await call('Scan', { TableName })).Items, []);
});

test('DynamoDB: BatchWriteItem reports the same key mismatch error for puts and deletes', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', tableRequest('users'));
  for (const request of [
    { PutRequest: { Item: { ...Key, at: { S: 'now' } } } },
    { PutRequest: { Item: { at: Key.at } } },
    { DeleteRequest: { Key: { at: Key.at } } },
  ]) {
    const batch = call('BatchWriteItem', { RequestItems: { users: [request] } });
    await t.throwsAsync(batch, { name: 'ValidationException', message: mismatch });
  }
  await call('BatchWriteItem', {
    RequestItems: { users: [{ PutRequest: { Item: { ...Key, text: { S: 'a' } } } }] },
  });
  t.deepEqual((await call('GetItem', { TableName: 'users', Key })).Item, {
    ...Key,
    text: { S: 'a' },
  });
});

test('DynamoDB: an update cannot set an index key to an empty string', async (t) => {
  const call = openSimulatedService();
  const GlobalSecondaryIndexes = [
    {
      IndexName: 'byName',
      KeySchema: [{ AttributeName: 'name', KeyType: 'HASH' }],
      Projection: { ProjectionType: 'ALL' },
    },
  ];
  const AttributeDefinitions = [
    ...tableRequest('users').AttributeDefinitions,
    { AttributeName: 'name', AttributeType: 'S' },
  ];
  await call(
    'CreateTable',
    tableRequest('users', { AttributeDefinitions, GlobalSecondaryIndexes }),
  );
  const update = {
    TableName: 'users',
    Key,
    UpdateExpression: 'SET #n = :v',
    ExpressionAttributeNames: { '#n': 'name' },
    ExpressionAttributeValues: { ':v': { S: '' } },
  };
  const refused = {
    name: 'ValidationException',
    message:
      /^One or more parameter values are not valid\. The update expression attempted to update a secondary index key .+ empty string value\.$/,
  };
  await t.throwsAsync(call('UpdateItem', update), refused);
  await t.throwsAsync(call('TransactWriteItems', { TransactItems: [{ Update: update }] }), refused);
});

const usersBySize = tableRequest('users', {
  AttributeDefinitions: [
    ...tableRequest('users').AttributeDefinitions,
    { AttributeName: 'size', AttributeType: 'N' },
  ],
  LocalSecondaryIndexes: [
    {
      IndexName: 'bySize',
      KeySchema: [
        { AttributeName: 'id', KeyType: 'HASH' },
        { AttributeName: 'size', KeyType: 'RANGE' },
      ],
      Projection: { ProjectionType: 'KEYS_ONLY' },
    },
  ],
});

test('DynamoDB: a local index query fetches non-projected attributes from the table, at one read per item', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', usersBySize);
  const text = { S: 'x'.repeat(3 * KB) };
  for (const at of ['1', '2', '3']) {
    const Item = { id: { S: 'a' }, at: { N: at }, size: { N: at }, text };
    await call('PutItem', { TableName: 'users', Item });
  }
  const read = async (more: object) => {
    const { Items, ConsumedCapacity } = await call<{
      readonly Items: readonly object[];
      readonly ConsumedCapacity: object;
    }>('Query', {
      TableName: 'users',
      IndexName: 'bySize',
      ConsistentRead: true,
      KeyConditionExpression: 'id = :a',
      ExpressionAttributeValues: { ':a': { S: 'a' } },
      ReturnConsumedCapacity: 'INDEXES',
      ...more,
    });
    const { CapacityUnits, Table, LocalSecondaryIndexes } = ConsumedCapacity as Record<
      string,
      never
    >;
    return [Object.keys(Items[0]!).join(), CapacityUnits, Table, LocalSecondaryIndexes];
  };
  const units = (CapacityUnits: number) => ({ CapacityUnits });
  const names = { '#t': 'text', '#s': 'size' };
  for (const [more, attributes, total] of [
    [{}, 'id,at,size', 1],
    [{ Select: 'ALL_ATTRIBUTES' }, 'id,at,size,text', 4],
    [{ ProjectionExpression: '#t, #s', ExpressionAttributeNames: names }, 'text,size', 4],
    [{ ProjectionExpression: '#s', ExpressionAttributeNames: { '#s': 'size' } }, 'size', 1],
  ] as const) {
    const expected = [attributes, total, units(total - 1), { bySize: units(1) }];
    t.deepEqual(await read(more), expected, JSON.stringify(more));
  }
});

test('DynamoDB: a Query or Scan of a local index stops reading when its client disconnects', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const service = new DynamoService(cluster, noFaults);
  const call = (
    operation: string,
    request: object,
    client?: { readonly isDisconnected: boolean },
  ) => cluster.settle(service.handle(operation, request, client && { client }));
  await call('CreateTable', usersBySize);
  for (let at = 0; at < 10; at++) {
    const Item = { id: { S: 'a' }, at: { N: String(at) } };
    await call('PutItem', { TableName: 'users', Item });
  }
  const read = { TableName: 'users', IndexName: 'bySize' };
  const query = {
    ...read,
    KeyConditionExpression: 'id = :a',
    ExpressionAttributeValues: { ':a': { S: 'a' } },
  };
  for (const [operation, request] of [
    ['Scan', read],
    ['Query', query],
  ] as const) {
    let count = 0;
    await call(operation, request, {
      get isDisconnected() {
        return ++count > 3;
      },
    });
    t.is(count, 4, `${operation} reads no further`);
  }
});

test('DynamoDB: Query and Scan work on a table and on its global secondary index', async (t) => {
  const call = openSimulatedService();
  const KeySchema = [{ AttributeName: 'at', KeyType: 'HASH' }];
  const Projection = { ProjectionType: 'ALL' };
  const GlobalSecondaryIndexes = [{ IndexName: 'byAt', KeySchema, Projection }];
  await call('CreateTable', tableRequest('users', { GlobalSecondaryIndexes }));
  await call('PutItem', { TableName: 'users', Item: Key });
  const equal = (name: string, value: object) => ({
    KeyConditionExpression: `#n = :v`,
    ExpressionAttributeNames: { '#n': name },
    ExpressionAttributeValues: { ':v': value },
  });
  const read = { TableName: 'users' };
  t.deepEqual((await call('Query', { ...read, ...equal('id', Key.id) })).Items, [Key]);
  t.deepEqual((await call('Scan', read)).Items, [Key]);
  // The index is eventually consistent, so only the shape of the response is checked.
  const ofIndex = { ...read, IndexName: 'byAt' };
  t.true(Array.isArray((await call('Query', { ...ofIndex, ...equal('at', Key.at) })).Items));
  t.true(Array.isArray((await call('Scan', ofIndex)).Items));
  const { TableDescription: deleted } = await call('DeleteTable', read);
  t.false('GlobalSecondaryIndexes' in (deleted as object));
});

test('DynamoDB: describe operations return the stored settings, and not-found errors for missing resources', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', tableRequest('users'));
  const named = { TableName: 'users' };
  const backups = (status: string, more: object = {}) => ({
    ContinuousBackupsDescription: {
      ContinuousBackupsStatus: 'ENABLED',
      PointInTimeRecoveryDescription: { PointInTimeRecoveryStatus: status, ...more },
    },
  });
  const update = (PointInTimeRecoveryEnabled: boolean, RecoveryPeriodInDays?: number) => {
    const specification = { PointInTimeRecoveryEnabled, RecoveryPeriodInDays };
    return { ...named, PointInTimeRecoverySpecification: specification };
  };
  const cases: [operation: string, request: object, answer: object][] = [
    ['DescribeContinuousBackups', named, backups('DISABLED')],
    ['UpdateContinuousBackups', update(true), backups('ENABLED', { RecoveryPeriodInDays: 35 })],
    ['UpdateContinuousBackups', update(true, 7), backups('ENABLED', { RecoveryPeriodInDays: 7 })],
    ['DescribeContinuousBackups', named, backups('ENABLED', { RecoveryPeriodInDays: 7 })],
    ['UpdateContinuousBackups', update(false), backups('DISABLED')],
    ['DescribeContinuousBackups', named, backups('DISABLED')],
    ['ListBackups', named, { BackupSummaries: [] }],
    ['ListGlobalTables', {}, { GlobalTables: [] }],
    ['ListExports', {}, { ExportSummaries: [] }],
    ['ListImports', {}, { ImportSummaryList: [] }],
    ['ListContributorInsights', {}, { ContributorInsightsSummaries: [] }],
    [
      'DescribeContributorInsights',
      named,
      { ...named, ContributorInsightsRuleList: [], ContributorInsightsStatus: 'DISABLED' },
    ],
    ['DescribeKinesisStreamingDestination', named, { ...named, KinesisDataStreamDestinations: [] }],
    [
      'DescribeTableReplicaAutoScaling',
      named,
      { TableAutoScalingDescription: { ...named, TableStatus: 'ACTIVE', Replicas: [] } },
    ],
  ];
  for (const [operation, request, answer] of cases) {
    t.deepEqual(await call(operation, request), answer, operation);
  }
  const nowhere = { TableName: 'nowhere' };
  const arn = 'arn:aws:dynamodb:ddblocal:000000000000:table/users';
  for (const [operation, request, name] of [
    ['UpdateContinuousBackups', { ...update(true), ...nowhere }, 'TableNotFoundException'],
    ['UpdateContinuousBackups', update(false, 7), 'ValidationException'],
    ['DescribeContributorInsights', nowhere, 'ResourceNotFoundException'],
    ['DescribeContributorInsights', { ...named, IndexName: 'none' }, 'ResourceNotFoundException'],
    ['DescribeKinesisStreamingDestination', nowhere, 'ResourceNotFoundException'],
    ['DescribeGlobalTable', { GlobalTableName: 'users' }, 'GlobalTableNotFoundException'],
    ['DescribeExport', { ExportArn: `${arn}/export/1` }, 'ExportNotFoundException'],
    ['DescribeImport', { ImportArn: `${arn}/import/1` }, 'ImportNotFoundException'],
  ] as const) {
    await t.throwsAsync(call(operation, request), { name }, operation);
  }
});

test('DynamoDB: the error for an unsupported operation names it, and suggests an alternative if one exists', (t) => {
  t.is(unsupported('').message, '');
  t.is(unsupported('CreateGlobalTable').message, 'CreateGlobalTable is not supported by Ringlet');
  t.regex(unsupported('ImportTable').message, /^ImportTable is not .*: use `ringlet import`/);
});

const invalid = (problem: string) => `One or more parameter values were invalid: ${problem}`;
const units = (ReadCapacityUnits: number) => ({
  ProvisionedThroughput: { ReadCapacityUnits, WriteCapacityUnits: 1 },
});
const stream = {
  StreamSpecification: { StreamEnabled: true, StreamViewType: 'KEYS_ONLY' },
};
const warm = (ReadUnitsPerSecond: number) => ({ WarmThroughput: { ReadUnitsPerSecond } });
const indexBy = (name: string, more: object = {}) => ({
  IndexName: `by-${name}`,
  KeySchema: [{ AttributeName: name, KeyType: 'HASH' }],
  Projection: { ProjectionType: 'ALL' },
  ...more,
});

test('DynamoDB: UpdateTable rejects changes that cannot be combined, and reports the conflict', async (t) => {
  const call = openSimulatedService();
  const alone = (what: string) => invalid(`${what} must be the only operation in the request`);
  const sse = { SSESpecification: { Enabled: true } };
  const tableClass = { TableClass: 'STANDARD' };
  const isProtected = { DeletionProtectionEnabled: true };
  const limited = { OnDemandThroughput: { MaxReadRequestUnits: 5 } };
  const onDemand = { BillingMode: 'PAY_PER_REQUEST' };
  const provisioned = { BillingMode: 'PROVISIONED', ...units(2) };
  const remove = { GlobalSecondaryIndexUpdates: [{ Delete: { IndexName: 'by-at' } }] };
  const add = { GlobalSecondaryIndexUpdates: [{ Create: indexBy('at') }] };
  const cases: [request: object, message: string][] = [
    [{ ...isProtected, ...sse, ...tableClass }, alone('Server-Side Encryption modification')],
    [{ ...isProtected, ...tableClass }, alone('TableClass modification')],
    [{ ...isProtected, ...onDemand, ...remove }, alone('DeletionProtection modification')],
    [{ ...isProtected, ...remove }, alone('DeletionProtection modification')],
    [{ ...warm(20_000), ...stream }, alone('WarmThroughput')],
    [{ ...warm(20_000), ...provisioned }, alone('WarmThroughput')],
    [
      { ...limited, ...stream },
      invalid('OnDemandThroughput can only be combined with BillingMode in an UpdateTable request'),
    ],
    [
      { ...provisioned, ...stream },
      invalid('You cannot modify stream status while updating table IOPS'),
    ],
    [
      { ...stream, ...remove },
      invalid('You cannot create or delete index while changing stream status'),
    ],
    [
      { ...units(2), ...add },
      invalid('You cannot create or delete index while updating table IOPS'),
    ],
    [
      { ...warm(20_000), ...add },
      invalid('Create global secondary index cannot be specified when updating WarmThroughput'),
    ],
    [
      { ...isProtected, GlobalSecondaryIndexUpdates: [] },
      invalid('List of GlobalSecondaryIndexUpdates is empty'),
    ],
  ];
  for (const [request, message] of cases) {
    const update = call('UpdateTable', { TableName: 'nowhere', ...request });
    await t.throwsAsync(update, { name: 'ValidationException', message }, JSON.stringify(request));
  }
  await call('CreateTable', { ...tableRequest('users'), BillingMode: 'PROVISIONED', ...units(1) });
  const { TableDescription: table } = await call('UpdateTable', {
    TableName: 'users',
    ...onDemand,
    ...stream,
  });
  t.like(table, { BillingModeSummary: onDemand, ...stream });
});

test('DynamoDB: invalid table and index definitions are rejected with the same messages as on AWS', async (t) => {
  const call = openSimulatedService();
  const create = (more: object) => call('CreateTable', tableRequest('users', more));
  const view = (StreamEnabled: boolean, StreamViewType?: string) => ({
    StreamSpecification: { StreamEnabled, StreamViewType },
  });
  const names = Array.from({ length: 21 }, (_, index) => `name${index}`);
  const definitions = (...more: string[]) => ({
    AttributeDefinitions: [
      ...tableRequest('users').AttributeDefinitions,
      ...more.map((AttributeName) => ({ AttributeName, AttributeType: 'S' })),
    ],
  });
  const included = (count: number) => ({
    Projection: { ProjectionType: 'INCLUDE', NonKeyAttributes: names.slice(0, count) },
  });
  const limits = (MaxReadRequestUnits: number) => ({ OnDemandThroughput: { MaxReadRequestUnits } });
  const requested = (what: string, problem: string) => invalid(`Requested ${what} ${problem}`);
  const outOfRange = 'is outside of valid range';
  const initial =
    'is lower than initial throughput for OnDemand. See: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/on-demand-capacity-mode.html#on-demand-capacity-mode-initial';
  const warmTable = 'ReadUnitsPerSecond for WarmThroughput for table';
  const limitOfTable = 'MaxReadRequestUnits for OnDemandThroughput for table';
  const created: [request: object, message: string][] = [
    [{ GlobalSecondaryIndexes: [] }, invalid('List of GlobalSecondaryIndexes is empty')],
    [{ LocalSecondaryIndexes: [] }, invalid('List of LocalSecondaryIndexes is empty')],
    [
      view(true),
      invalid('Table is being created with a stream enabled, UpdateViewType is required'),
    ],
    [
      view(false, 'KEYS_ONLY'),
      invalid(
        'Table is being created with a stream disabled, UpdateViewType should not be specified',
      ),
    ],
    [
      {
        ...definitions(...names.slice(0, 6)),
        GlobalSecondaryIndexes: names.slice(0, 6).map((name) => indexBy(name, included(17))),
      },
      invalid(
        'Number of projected attributes in all indexes exceeds limit of 100, number of projected attributes:102',
      ),
    ],
    [limits(0), requested(limitOfTable, outOfRange)],
    [limits(-1), requested(limitOfTable, outOfRange)],
    [warm(100), requested(warmTable, initial)],
    [
      { BillingMode: 'PROVISIONED', ...units(5), ...warm(4) },
      requested(warmTable, 'is lower than ReadCapacityUnits of ProvisionedThroughput'),
    ],
    [
      { GlobalSecondaryIndexes: [indexBy('at', warm(100))] },
      requested('ReadUnitsPerSecond for WarmThroughput for index by-at', initial),
    ],
    [
      { GlobalSecondaryIndexes: [indexBy('at', limits(0))] },
      requested('MaxReadRequestUnits for OnDemandThroughput for index : by-at', outOfRange),
    ],
  ];
  for (const [request, message] of created) {
    await t.throwsAsync(create(request), { message }, JSON.stringify(request));
  }
  await create({
    ...definitions(...names.slice(0, 20)),
    GlobalSecondaryIndexes: names.slice(0, 20).map((name) => indexBy(name)),
    ...warm(20_000),
  });
  const update = (more: object) => call('UpdateTable', { TableName: 'users', ...more });
  const change = (IndexName: string, more: object) => ({
    GlobalSecondaryIndexUpdates: [{ Update: { IndexName, ...more } }],
  });
  const decreased =
    'is lower than current WarmThroughput, decreasing WarmThroughput is not supported';
  const changed: [request: object, message: string][] = [
    [view(false), 'Table has no stream to disable: TableName: users'],
    [view(true), invalid('If stream is being enabled then UpdateViewType is required')],
    [
      view(false, 'KEYS_ONLY'),
      invalid('If stream is being disabled, then UpdateViewType must not be specified'),
    ],
    [warm(15_000), requested(warmTable, decreased)],
    [
      change('by-name0', warm(100)),
      requested('ReadUnitsPerSecond for WarmThroughput for index by-name0', decreased),
    ],
    [limits(0), requested(limitOfTable, outOfRange)],
    [change('none', limits(5)), 'Requested resource not found: Index none for table users'],
    [
      { ...definitions('name20'), GlobalSecondaryIndexUpdates: [{ Create: indexBy('name20') }] },
      'Subscriber limit exceeded: Number of global secondary indexes exceeds per-table limit of 20',
    ],
  ];
  for (const [request, message] of changed) {
    await t.throwsAsync(update(request), { message }, JSON.stringify(request));
  }
  const encrypt = (KMSMasterKeyId: string, SSEType?: string) =>
    update({ SSESpecification: { Enabled: true, SSEType, KMSMasterKeyId } });
  await t.throwsAsync(encrypt('alias/tea'), {
    message: invalid('SSEType KMS is required if KMSMasterKeyId is specified'),
  });
  for (const key of ['alias/tea', 'alias/tea']) await encrypt(key, 'KMS');
  await t.throwsAsync(encrypt('arn:aws:kms:ddblocal:000000000000:alias/tea', 'KMS'), {
    message: /Table is already encrypted with given KMSMasterKeyId/,
  });
  await update({ WarmThroughput: { WriteUnitsPerSecond: 5000 } });
  const { Table: table } = await call('DescribeTable', { TableName: 'users' });
  t.like(table, { WarmThroughput: { ReadUnitsPerSecond: 20_000, WriteUnitsPerSecond: 5000 } });
  await update(stream);
  const again = 'Table already has an enabled stream: TableName: users';
  await t.throwsAsync(update(stream), { message: again });
});

test('DynamoDB: a number set stays sorted when ADD inserts members', async (t) => {
  const call = openSimulatedService();
  await call('CreateTable', tableRequest('sets'));
  const add = (NS: readonly string[]) =>
    call('UpdateItem', {
      TableName: 'sets',
      Key: { id: { S: 'a' }, at: { N: '1' } },
      UpdateExpression: 'ADD sizes :sizes',
      ExpressionAttributeValues: { ':sizes': { NS } },
      ReturnValues: 'UPDATED_NEW',
    });
  await add(['10', '30']);
  t.like(await add(['20', '4']), { Attributes: { sizes: { NS: ['4', '10', '20', '30'] } } });
});

// AWS formerly responded with AccessDeniedException and "Invalid ResourceArn" in these cases.
test('DynamoDB: tag operations reject an ARN that is not that of a table or stream', async (t) => {
  const call = openSimulatedService();
  const name = 'ValidationException';
  const Tags = [{ Key: 'team', Value: 'shop' }];
  await t.throwsAsync(call('TagResource', { ResourceArn: 'nonsense', Tags }), {
    name,
    message: /ARNs must start with 'arn:'/,
  });
  const ResourceArn = 'arn:aws:dynamodb:ddblocal:000000000000:table/orders/index/byDay';
  await t.throwsAsync(call('ListTagsOfResource', { ResourceArn }), {
    name,
    message: /Invalid resource arn provided, only table or stream is accepted/,
  });
});
