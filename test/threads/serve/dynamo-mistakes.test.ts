/** Fuzzes requests. An invalid request must get a 400, because clients retry a 500. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { DynamoError } from '../../../lib/emulators/dynamo/errors.ts';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { Cluster } from '../../../lib/index.ts';
import { seed } from '../../helpers/runner/seed.ts';

const REQUEST_COUNT = 5000;

const TableName = 'users';
const Key = { id: { S: 'ann' }, age: { N: '1' } };
const Item = { ...Key, list: { L: [{ M: { x: { SS: ['a'] } } }, { B: 'YQ==' }] }, n: { N: '5' } };
const ExpressionAttributeValues = { ':n': { N: '1' }, ':s': { S: 'a' } };
const statement = { Statement: "SELECT * FROM users WHERE id = 'ann' AND age = 1" };
const throughput = { ReadCapacityUnits: 1, WriteCapacityUnits: 1 };
const table = {
  TableName,
  ProvisionedThroughput: throughput,
  AttributeDefinitions: [
    { AttributeName: 'id', AttributeType: 'S' },
    { AttributeName: 'age', AttributeType: 'N' },
  ],
  KeySchema: [
    { AttributeName: 'id', KeyType: 'HASH' },
    { AttributeName: 'age', KeyType: 'RANGE' },
  ],
};

const update = {
  TableName,
  Key,
  ExpressionAttributeValues,
  UpdateExpression: 'SET list[1] = if_not_exists(n, :n), #m = :s ADD n :n REMOVE other',
  ExpressionAttributeNames: { '#m': 'more' },
};
const condition = {
  TableName,
  Key,
  ExpressionAttributeValues,
  ConditionExpression: 'attribute_not_exists(id) OR (n > :n AND begins_with(id, :s))',
};

/** Valid requests, which the test mutates. */
const requests: readonly (readonly [operation: string, request: object])[] = [
  ['PutItem', { TableName, Item, ReturnValues: 'ALL_OLD', ReturnConsumedCapacity: 'TOTAL' }],
  ['GetItem', { TableName, Key, ProjectionExpression: 'list[0].x, n', ConsistentRead: true }],
  ['UpdateItem', update],
  ['DeleteItem', condition],
  [
    'Query',
    {
      TableName,
      ExpressionAttributeValues,
      Limit: 5,
      ExclusiveStartKey: Key,
      KeyConditionExpression: 'id = :s AND age BETWEEN :n AND :n',
    },
  ],
  ['Scan', { TableName, Segment: 1, TotalSegments: 3, Limit: 3, ExclusiveStartKey: Key }],
  ['BatchWriteItem', { RequestItems: { [TableName]: [{ PutRequest: { Item } }] } }],
  ['BatchGetItem', { RequestItems: { [TableName]: { Keys: [Key] } } }],
  [
    'TransactWriteItems',
    {
      TransactItems: [
        { Update: update },
        { ConditionCheck: { ...condition, Key: { id: Key.id } } },
      ],
      ClientRequestToken: 'token',
    },
  ],
  ['TransactGetItems', { TransactItems: [{ Get: { TableName, Key } }] }],
  ['ExecuteStatement', { ...statement, Parameters: [{ S: 'a' }], Limit: 2 }],
  ['BatchExecuteStatement', { Statements: [statement] }],
  ['ExecuteTransaction', { TransactStatements: [statement] }],
  ['CreateTable', table],
  ['ListTables', { Limit: 3, ExclusiveStartTableName: 'users' }],
];

const wrongValues: readonly unknown[] = [
  ...[null, true, '', 'a', ':n', '#m', 'a.b[0]', 'NOT (', '__proto__', '\ud800', 0, -1, 1.5, 1e300],
  ...[[], [null], [[]], {}, { S: 1 }, { N: 'x' }, { N: '1e999' }, { M: {} }, { L: [null] }],
  ...[{ SS: [] }, { NULL: false }, { B: '*' }, { S: 'a', N: '1' }, { constructor: { S: 'a' } }],
];
const wrongNames = ['', '__proto__', 'constructor', 'x', '#b', ':z'];

/** Replaces, removes or renames a part. The arguments are copies, as they come from JSON. */
function spoil(value: unknown, random: Prng): unknown {
  if (typeof value !== 'object' || value === null || random.chance(0.15)) {
    return random.pick(wrongValues);
  }
  const entries = Object.entries(value);
  if (entries.length === 0) return random.pick(wrongValues);
  const index = random.int(entries.length);
  const [name, part] = entries[index]!;
  const isRenamed = random.chance(0.05);
  entries[index] = [isRenamed ? random.pick(wrongNames) : name, spoil(part, random)];
  if (random.chance(0.05)) entries.splice(index, 1);
  return Array.isArray(value) ? entries.map(([, part]) => part) : Object.fromEntries(entries);
}

test('fuzzing: a malformed request gets a 400 response, never a 500', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const limits = { keyBytesMax: 8192 };
  const cluster = await Cluster.open({
    nodes: 1,
    threads: 1,
    durability: 'memory',
    requestTimeoutMs: 30_000,
    limits,
  });
  t.teardown(() => cluster.close());
  const service = new DynamoService(cluster, noFaults);
  t.teardown(() => service.close());
  await service.request('CreateTable', table);
  const mistakes = new Set<string>();
  for (let count = 0; count < REQUEST_COUNT; count++) {
    const [operation, request] = random.pick(requests);
    let spoiled: unknown = request;
    for (let rest = random.int(3); rest >= 0; rest--) spoiled = spoil(spoiled, random);
    const text = JSON.stringify(spoiled);
    try {
      await service.request(operation, JSON.parse(text));
    } catch (error) {
      const { status, message } = error as DynamoError;
      if (status !== 400) t.fail(`${operation} ${text}: ${message}`);
      mistakes.add((error as DynamoError).type);
    }
  }
  t.true(mistakes.has('SerializationException') && mistakes.has('ValidationException'));
});
