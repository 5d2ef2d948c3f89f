/** Tests item comparison, table definitions, request signing and export files in migrations. */

import fs from 'node:fs';
import path from 'node:path';
import { DynamoDBClient, ListTablesCommand } from '@aws-sdk/client-dynamodb';
import test from 'ava';
import { endpointOf } from '../../../lib/dynamodb/move/api-client.ts';
import { writeImportFiles, writeTableExports } from '../../../lib/dynamodb/move/import-files.ts';
import { canonicalText, type Item } from '../../../lib/dynamodb/move/items.ts';
import { signedHeaders } from '../../../lib/dynamodb/move/request-signing.ts';
import {
  creationOf,
  definitionDifferences,
  type TableDescription,
} from '../../../lib/dynamodb/move/table-definition.ts';
import { findTables } from '../../../lib/emulators/table-import/exported-files.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test('migration: item comparison ignores attribute order, set order and number formatting', (t) => {
  const equal: [Item, Item][] = [
    [
      { a: { S: 'x' }, b: { NULL: true } },
      { b: { NULL: true }, a: { S: 'x' } },
    ],
    [{ a: { N: '1.50E2' } }, { a: { N: '+0150.0' } }],
    [{ a: { N: '-0' } }, { a: { N: '0.00' } }],
    [{ a: { N: '0.0012' } }, { a: { N: '12e-4' } }],
    [{ a: { NS: ['10', '2'] } }, { a: { NS: ['2.0', '1E1'] } }],
    [{ a: { SS: ['x', 'y'] } }, { a: { SS: ['y', 'x'] } }],
    [{ a: { BS: ['AA==', 'AQ=='] } }, { a: { BS: ['AQ==', 'AB=='] } }],
    [
      { a: { M: { x: { L: [{ N: '1' }] }, y: { BOOL: true } } } },
      { a: { M: { y: { BOOL: true }, x: { L: [{ N: '1.0' }] } } } },
    ],
  ];
  for (const [one, other] of equal) t.is(canonicalText(one), canonicalText(other));
  const different: [Item, Item][] = [
    [{ a: { S: '1' } }, { a: { N: '1' } }],
    [{ a: { N: '-1' } }, { a: { N: '1' } }],
    [{ a: { N: '10' } }, { a: { N: '1' } }],
    [{ a: { L: [{ S: 'x' }, { S: 'y' }] } }, { a: { L: [{ S: 'y' }, { S: 'x' }] } }],
    [{ a: { SS: ['x,y'] } }, { a: { SS: ['x', 'y'] } }],
    [JSON.parse('{"__proto__":{"S":"x"}}'), {}],
  ];
  for (const [one, other] of different) t.not(canonicalText(one), canonicalText(other));
});

test('migration: the request signature matches that of the AWS SDK', async (t) => {
  const accessKeyId = 'AKID';
  const secretAccessKey = 'secret';
  const sessionToken = 'token';
  let sent: { headers: Record<string, string>; body: string } | undefined;
  const client = new DynamoDBClient({
    endpoint: 'http://localhost:8000',
    region: 'eu-west-1',
    credentials: { accessKeyId, secretAccessKey, sessionToken },
    maxAttempts: 1,
    // Nothing leaves this process.
    requestHandler: {
      handle: (request: typeof sent) => {
        sent = request;
        return Promise.reject(new Error('not sent'));
      },
    },
  });
  await t.throwsAsync(client.send(new ListTablesCommand({ Limit: 5 })), { message: 'not sent' });
  const { authorization, ...others } = sent!.headers;
  const names = /SignedHeaders=([^,]+)/.exec(authorization!)![1]!.split(';');
  const headers = Object.fromEntries(
    names.filter((name) => name !== 'host').map((name) => [name, others[name]!]),
  );
  const date = new Date(
    others['x-amz-date']!.replace(/(....)(..)(..)T(..)(..)(..)Z/, '$1-$2-$3T$4:$5:$6Z'),
  );
  const request = { url: new URL('http://localhost:8000/'), headers, body: sent!.body };
  const credentials = { keyId: accessKeyId, secret: secretAccessKey, sessionToken };
  t.is(signedHeaders(request, credentials, 'eu-west-1', date).authorization, authorization);
});

const orders: TableDescription = {
  TableName: 'orders',
  TableStatus: 'ACTIVE',
  AttributeDefinitions: [
    { AttributeName: 'id', AttributeType: 'S' },
    { AttributeName: 'day', AttributeType: 'N' },
  ],
  KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  ProvisionedThroughput: { ReadCapacityUnits: 5, WriteCapacityUnits: 0 },
  GlobalSecondaryIndexes: [
    {
      IndexName: 'by-day',
      KeySchema: [{ AttributeName: 'day', KeyType: 'HASH' }],
      Projection: { ProjectionType: 'KEYS_ONLY' },
    },
  ],
};

test('migration: table creation and schema comparison include secondary indexes', (t) => {
  const { TableStatus, ...settings } = orders;
  t.deepEqual(creationOf(orders), {
    ...settings,
    BillingMode: 'PROVISIONED',
    ProvisionedThroughput: { ReadCapacityUnits: 5, WriteCapacityUnits: 1 },
    GlobalSecondaryIndexes: [
      {
        ...orders.GlobalSecondaryIndexes![0],
        ProvisionedThroughput: { ReadCapacityUnits: 1, WriteCapacityUnits: 1 },
      },
    ],
  });
  const { GlobalSecondaryIndexes: indexes, ...plain } = orders;
  const onDemand = { ...plain, BillingModeSummary: { BillingMode: 'PAY_PER_REQUEST' } };
  t.like(creationOf(onDemand), {
    BillingMode: 'PAY_PER_REQUEST',
    ProvisionedThroughput: undefined,
  });
  t.deepEqual(definitionDifferences(orders, orders), []);
  t.deepEqual(definitionDifferences(orders, plain), [
    'only the source has the global index by-day with HASH day (N), which projects KEYS_ONLY',
  ]);
});

test('migration: import files omit local secondary indexes and their attribute definitions', async (t) => {
  const folder = quickFolder(t);
  const byDay = { ...orders.GlobalSecondaryIndexes![0]!, IndexName: 'local' };
  const { GlobalSecondaryIndexes: _, ...plain } = orders;
  const noPages = async function* () {};
  await writeImportFiles(folder, { ...plain, LocalSecondaryIndexes: [byDay] }, noPages());
  const file = path.join(folder, 'AWSDynamoDB/orders/table.json');
  const definition = JSON.parse(fs.readFileSync(file, 'utf8'));
  t.deepEqual(definition.AttributeDefinitions, [orders.AttributeDefinitions[0]]);
  t.false('LocalSecondaryIndexes' in definition);
});

test('migration: exported data is fsynced before the summary manifest is written', async (t) => {
  const folder = quickFolder(t);
  const root = path.join(folder, 'AWSDynamoDB/orders');
  const synced: number[] = [];
  const { fsync } = fs;
  const watch: typeof fs.fsync = Object.assign(
    (descriptor: number, callback: fs.NoParamCallback) => {
      const isFirst = !fs.existsSync(path.join(root, 'manifest-summary.json'));
      if (isFirst) synced.push(fs.fstatSync(descriptor).ino);
      fsync(descriptor, callback);
    },
    { __promisify__: fsync.__promisify__ },
  );
  fs.fsync = watch;
  t.teardown(() => {
    fs.fsync = fsync;
  });
  const pages = async function* () {
    yield [{ id: { S: 'a' } }];
  };
  await writeImportFiles(folder, orders, pages());
  t.true(synced.includes(fs.statSync(path.join(root, 'data/00000.json.gz')).ino));
});

test('migration: a failed export removes its files, and the next export succeeds', async (t) => {
  const folder = quickFolder(t);
  const failing = async function* () {
    yield [{ id: { S: 'a' } }];
    throw new Error('the disk is full');
  };
  await t.throwsAsync(writeImportFiles(folder, orders, failing()), { message: /disk is full/ });
  t.deepEqual(fs.readdirSync(path.join(folder, 'AWSDynamoDB')), []);
  const pages = async function* () {
    yield [{ id: { S: 'a' } }];
  };
  t.is(await writeImportFiles(folder, orders, pages()), 1);
});

test('migration: an export of several tables cannot be imported until all are written', async (t) => {
  const folder = quickFolder(t);
  const write = async (TableName: string) => {
    await writeImportFiles(folder, { ...orders, TableName }, (async function* () {})());
    t.throws(() => findTables(folder), { message: /is incomplete/ });
  };
  const foundNames = () => findTables(folder).map(({ name }) => name);
  await writeTableExports(folder, ['one', 'two'], write);
  t.deepEqual(foundNames(), ['one', 'two']);
  await t.throwsAsync(writeTableExports(folder, ['new', 'two'], write), { code: 'EEXIST' });
  t.deepEqual(foundNames(), ['one', 'two'], 'a failed export removes only its own tables');
});

test('migration: the region and the Streams endpoint are derived from an AWS endpoint URL', (t) => {
  const addresses: [url: string, streams: string, region: string][] = [
    ['http://127.0.0.1:8000', 'http://127.0.0.1:8000/', 'given'],
    [
      'https://dynamodb.eu-west-1.amazonaws.com',
      'https://streams.dynamodb.eu-west-1.amazonaws.com/',
      'eu-west-1',
    ],
    [
      'https://dynamodb.cn-north-1.amazonaws.com.cn',
      'https://streams.dynamodb.cn-north-1.amazonaws.com.cn/',
      'cn-north-1',
    ],
    [
      'https://dynamodb.us-east-1.api.aws',
      'https://streams-dynamodb.us-east-1.api.aws/',
      'us-east-1',
    ],
    [
      'https://dynamodb.us-east-1.amazonaws.com.example.org',
      'https://dynamodb.us-east-1.amazonaws.com.example.org/',
      'given',
    ],
  ];
  for (const [url, streams, region] of addresses) {
    const endpoint = endpointOf(url, 'given');
    t.deepEqual([endpoint.streamsRoot.href, endpoint.region], [streams, region]);
  }
});
