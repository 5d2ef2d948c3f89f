/** Tests which table and index definitions the DynamoDB API accepts, and how it describes them. */
import test from 'ava';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { Cluster } from '../../../lib/index.ts';
import { askUntil, limitPages } from '../../helpers/runner/ask-until.ts';

const cluster = await Cluster.open({
  nodes: 1,
  threads: 1,
  durability: 'memory',
  requestTimeoutMs: 30_000,
  limits: { keyBytesMax: 8192 },
});
const service = new DynamoService(cluster, noFaults);

test.after.always(async () => {
  service.close();
  await cluster.close();
});

const elementsOf = (text: string) =>
  text.split(' ').map((part) => {
    const [AttributeName, kind] = part.split(':');
    return { AttributeName, KeyType: kind === 'r' ? 'RANGE' : 'HASH' };
  });
/** @param keys Such as `shop day:r`: the second is a sort attribute. */
const indexOf = (IndexName: string, keys: string, more: object = {}) => ({
  IndexName,
  KeySchema: elementsOf(keys),
  Projection: { ProjectionType: 'ALL' },
  ...more,
});
/** @param names For example, `id count:N`. The default type is string. */
const definitionsOf = (names: string) =>
  names.split(' ').map((part) => {
    const [AttributeName, AttributeType = 'S'] = part.split(':');
    return { AttributeName, AttributeType };
  });

const units = (ReadCapacityUnits: number, WriteCapacityUnits = 1) => ({
  ProvisionedThroughput: { ReadCapacityUnits, WriteCapacityUnits },
});

function create(TableName: string, names: string, more: object = {}): Promise<object> {
  return service.request('CreateTable', {
    TableName,
    BillingMode: 'PAY_PER_REQUEST',
    KeySchema: elementsOf('id'),
    AttributeDefinitions: definitionsOf(names),
    ...more,
  });
}

interface Description {
  readonly [member: string]: unknown;
  readonly GlobalSecondaryIndexes: readonly Record<string, unknown>[];
}

async function describe(TableName: string): Promise<Description> {
  const answer = await service.request('DescribeTable', { TableName });
  return (answer as { readonly Table: Description }).Table;
}

const put = (TableName: string, Item: object) => service.request('PutItem', { TableName, Item });

/** Texts and numbers as attribute values. */
const itemOf = (fields: Readonly<Record<string, string | number>>) =>
  Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      typeof value === 'number' ? { N: `${value}` } : { S: value },
    ]),
  );

type Page = {
  readonly Items: readonly { readonly id: { readonly S: string } }[];
  readonly LastEvaluatedKey?: object;
};

/** The ids of all pages of a Query or a Scan. */
async function idsOf(operation: 'Query' | 'Scan', request: object): Promise<string> {
  const ids: string[] = [];
  let ExclusiveStartKey: object | undefined;
  const isPage = limitPages();
  do {
    const page = (await service.request(operation, { ...request, ExclusiveStartKey })) as Page;
    ids.push(...page.Items.map(({ id }) => id.S));
    ExclusiveStartKey = page.LastEvaluatedKey;
  } while (isPage(ExclusiveStartKey !== undefined));
  return ids.join('');
}

test('a global index with multi-attribute partition and sort keys can be queried and scanned', async (t) => {
  const TableName = 'orders';
  const IndexName = 'byPlace';
  const KeySchema = elementsOf('shop city state:r count:r');
  await create(TableName, 'id shop city state count:N', {
    GlobalSecondaryIndexes: [indexOf(IndexName, 'shop city state:r count:r')],
  });
  t.deepEqual((await describe(TableName)).GlobalSecondaryIndexes[0]!.KeySchema, KeySchema);
  const orders: [id: string, shop: string, city: string, state: string, count: number][] = [
    ['a', 'tea', 'Rome', 'open', 10],
    ['b', 'tea', 'Rome', 'open', 9],
    ['c', 'tea', 'Rome', 'ope', 5],
    ['d', 'tea', 'Rome', 'open\0', 1],
    ['e', 'tea', 'Rome', 'paid', -1],
    // Concatenated, these attributes equal those above.
    ['f', 'teaR', 'ome', 'open', 9],
  ];
  for (const [id, shop, city, state, count] of orders) {
    await put(TableName, itemOf({ id, shop, city, state, count }));
  }
  await put(TableName, itemOf({ id: 'g', shop: 'tea', city: 'Rome', state: 'open' }));
  const query = (condition: string, more: object = {}) =>
    idsOf('Query', {
      TableName,
      IndexName,
      ...more,
      KeyConditionExpression: `shop = :shop AND city = :city${condition}`,
      ExpressionAttributeNames: /#state/.test(condition) ? { '#state': 'state' } : undefined,
      ExpressionAttributeValues: itemOf({
        ':shop': 'tea',
        ':city': 'Rome',
        ...(/:open/.test(condition) ? { ':open': 'open' } : {}),
      }),
    });
  const cases: [condition: string, ids: string][] = [
    ['', 'cbade'],
    [' AND #state = :open', 'ba'],
    [' AND #state > :open', 'de'],
    [' AND begins_with(#state, :open)', 'bad'],
  ];
  for (const [condition, ids] of cases) {
    t.is(await query(condition), ids, condition);
    t.is(await query(condition, { Limit: 1 }), ids, `${condition}, one by one`);
    const reversed = [...ids].reverse().join('');
    t.is(await query(condition, { Limit: 1, ScanIndexForward: false }), reversed, condition);
  }
  const names = { ExpressionAttributeNames: { '#state': 'state', '#count': 'count' } };
  for (const [comparison, ids] of [
    ['=', 'b'],
    ['>', 'a'],
    ['>=', 'ba'],
    ['<', ''],
  ]) {
    const found = await idsOf('Query', {
      TableName,
      IndexName,
      ...names,
      KeyConditionExpression: `shop = :shop AND city = :city AND #state = :open AND #count ${comparison} :nine`,
      ExpressionAttributeValues: itemOf({
        ':shop': 'tea',
        ':city': 'Rome',
        ':open': 'open',
        ':nine': 9,
      }),
    });
    t.is(found, ids!, comparison);
  }
  const scanned = await idsOf('Scan', { TableName, IndexName, Limit: 2 });
  t.is([...scanned].sort().join(''), 'abcdef');
  await t.throwsAsync(put(TableName, itemOf({ id: 'h', count: 'many' })), {
    message: /Type mismatch for Index Key count Expected: N Actual: S IndexName: byPlace/,
  });
  const Statement = `SELECT * FROM "${TableName}"."${IndexName}" WHERE shop = 'tea'`;
  await t.throwsAsync(service.request('ExecuteStatement', { Statement }), {
    message: /cannot be executed on tables with multi-attribute HASH keys/,
  });
});

test('CreateTable rejects a key schema with too many, duplicate or misordered attributes', async (t) => {
  const cases: [keys: string, message: RegExp][] = [
    ['a b c d e', /exceeds the maximum allowed number of HASH key attributes/],
    ['a b:r c:r d:r e:r f:r', /exceeds the maximum allowed number of RANGE key attributes/],
    ['a b:r c', /All HASH key attributes must precede RANGE key attributes/],
    ['a b b', /contains multiple key attributes with the same name/],
    ['a:r b:r', /The first KeySchemaElement is not a HASH key type/],
  ];
  for (const [keys, message] of cases) {
    const GlobalSecondaryIndexes = [indexOf('byAll', keys)];
    const names = new Set(keys.replaceAll(':r', '').split(' '));
    const created = create('wrong', ['id', ...names].join(' '), { GlobalSecondaryIndexes });
    await t.throwsAsync(created, { message }, keys);
  }
  const KeySchema = elementsOf('id a:r b:r');
  await t.throwsAsync(create('wrong', 'id a b', { KeySchema }), {
    message: /at 'keySchema' .+ less than or equal to 2/,
  });
});

test('DescribeTable returns the throughput, table class and encryption settings', async (t) => {
  const limits = (MaxReadRequestUnits: number) => ({ OnDemandThroughput: { MaxReadRequestUnits } });
  await create('shown', 'id team', {
    GlobalSecondaryIndexes: [indexOf('byTeam', 'team', limits(7))],
    ...limits(5),
    TableClass: 'STANDARD_INFREQUENT_ACCESS',
    WarmThroughput: { ReadUnitsPerSecond: 20_000 },
    SSESpecification: { Enabled: true, SSEType: 'KMS', KMSMasterKeyId: 'alias/tea' },
  });
  const warm = { ReadUnitsPerSecond: 12_000, WriteUnitsPerSecond: 4000, Status: 'ACTIVE' };
  const table = await describe('shown');
  t.like(table, {
    ...limits(5),
    WarmThroughput: { ...warm, ReadUnitsPerSecond: 20_000 },
    TableClassSummary: { TableClass: 'STANDARD_INFREQUENT_ACCESS' },
    SSEDescription: {
      Status: 'ENABLED',
      SSEType: 'KMS',
      KMSMasterKeyArn: 'arn:aws:kms:ddblocal:000000000000:alias/tea',
    },
  });
  t.like(table.GlobalSecondaryIndexes[0], { ...limits(7), WarmThroughput: warm });
  const update = (more: object) => service.request('UpdateTable', { TableName: 'shown', ...more });
  await update(limits(-1));
  await update({ SSESpecification: { Enabled: false } });
  await update({ TableClass: 'STANDARD' });
  const changed = await describe('shown');
  t.is(changed.OnDemandThroughput, undefined);
  t.is(changed.SSEDescription, undefined);
  t.deepEqual(changed.TableClassSummary, { TableClass: 'STANDARD' });
  await t.throwsAsync(update({ SSESpecification: { Enabled: false } }), {
    message: /Table is already encrypted by default/,
  });
});

test('DescribeTable reports the item count and size of a table and its indexes', async (t) => {
  await create('counted', 'id team', {
    GlobalSecondaryIndexes: [
      indexOf('byTeam', 'team', { Projection: { ProjectionType: 'KEYS_ONLY' } }),
    ],
  });
  const count = async () => {
    const { ItemCount, TableSizeBytes, GlobalSecondaryIndexes } = await describe('counted');
    const [index] = GlobalSecondaryIndexes;
    return [ItemCount, TableSizeBytes, index!.ItemCount, index!.IndexSizeBytes];
  };
  // On a busy machine, a response may have stale counts.
  const countedAs = (...expected: number[]) =>
    askUntil(count, (found) => String(found) === String(expected));
  t.deepEqual(await count(), [0, 0, 0, 0]);
  await put('counted', itemOf({ id: 'ann', team: 'red', note: 'long' }));
  await put('counted', itemOf({ id: 'ben' }));
  await countedAs(2, 25, 1, 12);
  await service.request('DeleteItem', { TableName: 'counted', Key: itemOf({ id: 'ann' }) });
  await countedAs(1, 5, 0, 0);
  await service.request('UpdateTable', {
    TableName: 'counted',
    AttributeDefinitions: definitionsOf('id'),
    GlobalSecondaryIndexUpdates: [{ Create: indexOf('byId', 'id') }],
  });
  await askUntil(
    async () => (await describe('counted')).GlobalSecondaryIndexes[1]!.ItemCount === 1,
  );
});

test('UpdateTable validates a change against the existing table definition', async (t) => {
  const TableName = 'changed';
  await create(TableName, 'id team', { GlobalSecondaryIndexes: [indexOf('byTeam', 'team')] });
  const update = (more: object) => service.request('UpdateTable', { TableName, ...more });
  const add = (Create: object, names: string | null) => ({
    ...(names === null ? {} : { AttributeDefinitions: definitionsOf(names) }),
    GlobalSecondaryIndexUpdates: [{ Create }],
  });
  const mistakes: [request: object, message: RegExp][] = [
    [{}, /^At least one of ProvisionedThroughput, BillingMode/],
    [{ AttributeDefinitions: [] }, /^At least one of ProvisionedThroughput, BillingMode/],
    [{ GlobalSecondaryIndexUpdates: [{}] }, /Delete must not be null$/],
    [
      add(indexOf('byId', 'id'), 'id:N'),
      /The attribute id is already a key attribute of type S in this table, so the index byId cannot define it as type N/,
    ],
    [add(indexOf('other', 'day team:r'), 'day team:B'), /is already a key attribute of type S/],
    [add(indexOf('byDay', 'day'), null), /AttributeDefinitions is not specified for index: byDay/],
    [add(indexOf('byTeam', 'id'), 'id'), /Attempting to create an index which already exists/],
    [add(indexOf('byDay', 'day', units(1)), 'day'), /can be specified for index: byDay when/],
    [{ BillingMode: 'PROVISIONED' }, /ProvisionedThroughput must be specified when/],
    [
      { BillingMode: 'PROVISIONED', ...units(1) },
      /ProvisionedThroughput must be specified for index: byTeam/,
    ],
    [units(1), /Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when/],
  ];
  for (const [request, message] of mistakes) {
    await t.throwsAsync(update(request), { name: 'ValidationException', message });
  }
  // The types of existing key attributes need not be repeated.
  await update(add(indexOf('byDay', 'day team:r'), 'day'));
  await t.notThrowsAsync(put(TableName, itemOf({ id: 'ann', team: 'red', day: 'today' })));
});

test('UpdateTable rejects unchanged or out-of-range provisioned throughput', async (t) => {
  const TableName = 'provisioned';
  const BillingMode = 'PROVISIONED';
  const GlobalSecondaryIndexes = [indexOf('byTeam', 'team', units(2))];
  await create(TableName, 'id team', { BillingMode, ...units(5), GlobalSecondaryIndexes });
  const update = (more: object) => service.request('UpdateTable', { TableName, ...more });
  const change = (more: object) => ({
    GlobalSecondaryIndexUpdates: [{ Update: { IndexName: 'byTeam', ...more } }],
  });
  const mistakes: [request: object, message: RegExp][] = [
    [units(5), /^The provisioned throughput for the table will not change\. .+ the table: 5\./],
    [change(units(2)), /^The provisioned throughput for the index byTeam will not change/],
    [change({}), /must be specified for index: byTeam/],
    [units(1e12), /^Given value 1000000000000 for ReadCapacityUnits is out of bounds$/],
    [change(units(3, 1e12)), /^Given value 1000000000000 for WriteCapacityUnits/],
  ];
  for (const [request, message] of mistakes) {
    await t.throwsAsync(update(request), { name: 'ValidationException', message });
  }
  await update({ ...units(6), ...change(units(3)) });
  const table = await describe(TableName);
  t.like(table, { WarmThroughput: { ReadUnitsPerSecond: 6 } });
  t.like(table.GlobalSecondaryIndexes[0], { ProvisionedThroughput: { ReadCapacityUnits: 3 } });
});

test('a global index reflects a write as soon as the write is acknowledged', async (t) => {
  const TableName = 'followed';
  await create(TableName, 'id team', { GlobalSecondaryIndexes: [indexOf('byTeam', 'team')] });
  const find = (team: string) =>
    idsOf('Query', {
      TableName,
      IndexName: 'byTeam',
      KeyConditionExpression: 'team = :team',
      ExpressionAttributeValues: itemOf({ ':team': team }),
    });
  const work = Array.from({ length: 8 }, async (_, worker) => {
    for (let turn = 0; turn < 20; turn++) {
      const team = `${worker} ${turn}`;
      await put(TableName, itemOf({ id: `${worker}`, team }));
      t.is(await find(team), `${worker}`);
      if (turn > 0) t.is(await find(`${worker} ${turn - 1}`), '');
    }
  });
  await Promise.all(work);
});

const invalid = { name: 'ValidationException' };

test('requests may name a table by its ARN', async (t) => {
  const name = 'named';
  const streamed = { StreamEnabled: true, StreamViewType: 'KEYS_ONLY' };
  await create(name, 'id', { StreamSpecification: streamed });
  // Any region is accepted.
  const arn = `arn:aws:dynamodb:eu-central-1:000000000000:table/${name}`;
  const Key = itemOf({ id: 'ann' });
  await put(arn, Key);
  await service.request('UpdateTable', { TableName: arn, DeletionProtectionEnabled: true });
  t.like(await describe(arn), { TableName: name, DeletionProtectionEnabled: true });
  const batch = { RequestItems: { [arn]: { Keys: [Key] } } };
  t.like(await service.request('BatchGetItem', batch), { Responses: { [arn]: [Key] } });
  for (const [operation, request] of [
    ['GetItem', { TableName: arn, Key }],
    ['Scan', { TableName: arn }],
    ['UpdateItem', { TableName: arn, Key }],
  ] as const) {
    const counted = { ...request, ReturnConsumedCapacity: 'TOTAL' };
    const { ConsumedCapacity } = (await service.request(operation, counted)) as {
      readonly ConsumedCapacity: { readonly TableName: string };
    };
    t.is(ConsumedCapacity.TableName, arn, `${operation} echoes the table ARN of the request`);
  }
  const TransactItems = [{ Delete: { TableName: arn, Key } }];
  await service.request('TransactWriteItems', { TransactItems });
  t.deepEqual(await service.request('GetItem', { TableName: name, Key }), {});
  type Streams = { readonly Streams: readonly { readonly StreamArn: string }[] };
  const { Streams: streams } = (await service.request('ListStreams', {
    TableName: arn,
  })) as Streams;
  t.is(streams.length, 1);

  const other = arn.replace('000000000000', '123456789012');
  const [stream, denied] = [streams[0]!.StreamArn, { name: 'AccessDeniedException' }];
  const refused: [operation: string, request: object, error: { name: string }][] = [
    ['GetItem', { TableName: other, Key }, denied],
    ['ListTagsOfResource', { ResourceArn: other }, denied],
    ['DescribeStream', { StreamArn: stream.replace('000000000000', '123456789012') }, denied],
    ...['arn:aws:s3:::tables', `${arn}/index/byTeam`, `${arn}${'x'.repeat(1024)}`].flatMap(
      (TableName): [string, object, { name: string }][] => [
        ['GetItem', { TableName, Key }, invalid],
        ['BatchGetItem', { RequestItems: { [TableName]: { Keys: [Key] } } }, invalid],
        ['ListTagsOfResource', { ResourceArn: TableName }, invalid],
      ],
    ),
    ['CreateTable', { TableName: arn }, invalid],
    ['ListStreams', { ExclusiveStartStreamArn: 'x'.repeat(40) }, invalid],
    ['ListStreams', { ExclusiveStartStreamArn: stream, TableName: 'other' }, invalid],
    ['DescribeTable', { TableName: `${arn}s` }, { name: 'ResourceNotFoundException' }],
  ];
  for (const [operation, request, error] of refused) {
    await t.throwsAsync(service.request(operation, request), error, JSON.stringify(request));
  }
});

test('tags are limited to 50 per table and to the characters that DynamoDB allows', async (t) => {
  const tagsOf = (from: number, to: number) =>
    Array.from({ length: to - from }, (_, index) => ({ Key: `tag ${from + index}`, Value: 'é' }));
  const ResourceArn = 'arn:aws:dynamodb:ddblocal:000000000000:table/tagged';
  const tag = (Tags: object[]) => service.request('TagResource', { ResourceArn, Tags });
  await create('tagged', 'id', { Tags: tagsOf(0, 49) });
  await tag([{ Key: 'a+b-c=d._:/@1', Value: '' }]);
  await tag([{ Key: 'tag 1', Value: 'again' }]);
  const mistakes: [tags: object[], message: string][] = [
    [tagsOf(49, 50), 'Number of Tags exceed the current limit for the provided ResourceArn'],
    [[{ Key: 'no!', Value: '' }], 'The Tag Key provided is invalid, Key: no!'],
    [[{ Key: 'tag 1', Value: '!' }], 'The Tag Value provided is invalid, Value: !'],
    [[{ Key: 'aws:x', Value: '' }], 'Tag Key cannot be prefixed with aws:, Key: aws:x'],
    [[], 'Atleast one Tag needs to be provided as Input.'],
    [[{ Key: '', Value: '' }], 'The Tag Key provided is invalid, Key: '],
    [[{ Key: 'a' }], 'The Tag Value provided is invalid, Value: null'],
    [
      [{ Key: 'a', Value: 'v'.repeat(257) }],
      `The Tag Value provided is invalid, Value: ${'v'.repeat(257)}`,
    ],
  ];
  for (const [tags, message] of mistakes) {
    await t.throwsAsync(tag(tags), { ...invalid, message });
  }
  const untag = (...TagKeys: string[]) =>
    service.request('UntagResource', { ResourceArn, TagKeys });
  await t.throwsAsync(untag(), { message: 'Atleast one Tag Key needs to be provided as Input.' });
  await t.throwsAsync(untag('no!'), { message: 'The Tag Key provided is invalid, Key: no!' });
  await t.throwsAsync(service.request('ListTagsOfResource', {}), { message: 'Invalid TableArn' });
  const tooMany = create('untagged', 'id', { Tags: tagsOf(0, 51) });
  await t.throwsAsync(tooMany, { message: /Number of Tags exceed/ });
});
