/** Tests that an unusable table or an unsupported operation causes an error with advice. */
import { json } from 'node:stream/consumers';
import { CreateTableCommand, DeleteTableCommand, PutItemCommand } from '@aws-sdk/client-dynamodb';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { openTable, type TableOptions } from '../../../lib/dynamodb/maps/table-store.ts';
import { bytes, type ItemOf, type RingletError } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import test from '../../helpers/runner/serial.ts';
import { answerOf, InterceptedClient, refusal } from '../../helpers/table/intercepted-client.ts';
import {
  clientOf,
  startDynalite,
  startOwnServer,
  storeOn,
} from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
const client = clientOf(server.url);
test.after.always(() => server[Symbol.asyncDispose]());

function createTable(TableName: string, sortType: 'B' | 'S') {
  return client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [
        { AttributeName: 'p', AttributeType: 'S' },
        { AttributeName: 's', AttributeType: sortType },
      ],
      KeySchema: [
        { AttributeName: 'p', KeyType: 'HASH' },
        { AttributeName: 's', KeyType: 'RANGE' },
      ],
    }),
  );
}

function putItem(TableName: string, p: string, s: string, others = {}) {
  const Item = { p: { S: p }, s: { B: Buffer.from(s) }, ...others };
  return client.send(new PutItemCommand({ TableName, Item }));
}

test('openTable() rejects invalid options', async (t) => {
  const wrong = [
    { client: 'eu-west-1' },
    { table: 'a b' },
    { table: 'arn:aws:dynamodb:eu-west-1:000000000000:table/shop/index/color' },
    { table: 'arn:aws:s3:::shop' },
    { create: 'yes' },
    { partitions: 3 },
    { indexDelayMs: 0 },
    { requestTimeoutMs: 0 },
    { pollMs: -1 },
    { jobPollMs: 0 },
    { streams: {} },
    { tabel: 'shop' },
  ];
  for (const option of wrong) {
    const options = { client, table: 'shop', ...option } as unknown as TableOptions;
    const message = new RegExp(Object.keys(option)[0]!);
    await t.throwsAsync(openTable(options), { name: 'RingletError', message });
  }
});

test('openTable() creates a table only with create: true, and its partition count is then fixed', async (t) => {
  const missing = { code: 'RINGLET_TABLE', message: /"made" does not exist.*`create: true`/ };
  await t.throwsAsync(openTable({ client, table: 'made' }), missing);
  const stores = await Promise.all(
    [1, 2, 3].map(() => storeOn(server, 'made', { partitions: 16 })),
  );
  const keys = Array.from({ length: 20 }, (_, at) => `key ${at + 10}`);
  await stores[0]!.map('m').setMany(keys.map((key) => [key, 1]));
  await using later = await openTable({ client, table: 'made' });
  t.deepEqual(await listOf(later.map('m').keys()), keys);
  const other = {
    code: 'RINGLET_OPTION_INVALID',
    message: /fixed at 16 when the table was first opened/,
  };
  await t.throwsAsync(openTable({ client, table: 'made', partitions: 4 }), other);
});

test('a table can be opened by its ARN, but not created', async (t) => {
  const arn = 'arn:aws:dynamodb:eu-west-1:000000000000:table/named';
  await t.throwsAsync(storeOn(server, arn), {
    code: 'RINGLET_TABLE',
    message: /does not exist.*pass its name and `create: true`/,
  });
  await using byName = await storeOn(server, 'named');
  await using store = await storeOn(server, arn);
  const teas = store.map('teas', { indexes: { color: 'color' } });
  const changes = teas.watch();
  await teas.set('a', { color: 'green' });
  t.like((await changes.next()).value, { key: 'a' });
  await store.transaction(
    [
      [teas, 'a'],
      [teas, 'b'],
    ],
    ([a]) => [a, a],
  );
  await server.served.setFaults({ partialBatches: 1 });
  t.teardown(() => server.served.setFaults());
  t.deepEqual(await listOf(teas.keys({ index: 'color' })), ['a', 'b']);
  t.is(await byName.map('teas').count(), 2);
});

test('a table that is being deleted is created again once it is gone', async (t) => {
  await (await storeOn(server, 'doomed')).close();
  const own = new InterceptedClient(server.url);
  own.once('DescribeTable', async (send) => {
    const { Table } = (await json((await send()).body)) as { Table: object };
    await client.send(new DeleteTableCommand({ TableName: 'doomed' }));
    return answerOf(200, { Table: { ...Table, TableStatus: 'DELETING' } });
  });
  await using store = await storeOn(server, 'doomed', { client: own.client });
  t.true(await store.map('m').add('k', 1));
});

test('a table opens with a warning if its TTL setting cannot be read', async (t) => {
  const own = new InterceptedClient(server.url);
  await (await storeOn(server, 'throttled')).close();
  own.intercept = async (operation, _body, send) =>
    operation === 'DescribeTimeToLive' ? refusal('ThrottlingException', 'Rate exceeded') : send();
  const warned = nextWarning(/Rate exceeded/);
  await using _ = await storeOn(server, 'throttled', {
    client: own.client,
    requestTimeoutMs: 2000,
  });
  t.regex((await warned)[0].detail, /Rate exceeded/);
});

test('a table of another application is rejected although its first page is empty', async (t) => {
  await createTable('sparse', 'B');
  await putItem('sparse', 'user', 'ann');
  const own = new InterceptedClient(server.url);
  const LastEvaluatedKey = { p: { S: 'user' }, s: { B: Buffer.from('a').toString('base64') } };
  own.once('Scan', async () => answerOf(200, { Items: [], LastEvaluatedKey }));
  await t.throwsAsync(storeOn(server, 'sparse', { client: own.client }), {
    message: /items of another application/,
  });
  t.false(own.operations.includes('PutItem'));
});

test('tables and items of other applications and of later releases are not modified', async (t) => {
  const code = 'RINGLET_TABLE';
  await createTable('keyed', 'S');
  await t.throwsAsync(storeOn(server, 'keyed'), {
    code,
    message: /the key schema p \(S\) and s \(S\)/,
  });
  await createTable('filled', 'B');
  await putItem('filled', 'user', 'ann');
  await t.throwsAsync(storeOn(server, 'filled'), { code, message: /items of another application/ });
  await putItem('filled', 'ringlet', '\0', { format: { N: '7' } });
  await t.throwsAsync(storeOn(server, 'filled'), { code: 'RINGLET_FORMAT_NEWER' });

  await using store = await storeOn(server, 'mixed');
  for (const partition of [0, 1, 2, 3]) await putItem('mixed', `m/${partition}`, 'k');
  await t.throwsAsync(store.map('m').set('k', 1), {
    code,
    message: /that Ringlet did not write, under the partition key "m\/\d"/,
  });
  await t.throwsAsync(store.map('m').count(), { code });
});

test('a table without TTL causes a warning, and one without a stream rejects watches', async (t) => {
  await createTable('bare', 'B');
  const warned = nextWarning(/"bare"/);
  await using store = await openTable({ client, table: 'bare' });
  t.regex((await warned)[0].message, /"bare", so deleted items may never be removed/);
  const code = 'RINGLET_UNSUPPORTED';
  await t.throwsAsync(store.map('m').watch().next(), { code, message: /no stream/ });
  const queue = new JobQueue(store, 'mails');
  const stop = new AbortController();
  await queue.add('ann');
  await queue.work(() => stop.abort(), { signal: stop.signal });
  t.is(await queue.jobs.count(), 0, 'a job queue needs no stream');
});

test('a permanent error fails a call immediately, and a transient one at its deadline', async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'refusing', { client: own.client });
  const map = store.map('m');
  const cases = [
    ['AccessDeniedException', 'not authorized', 'RINGLET_TABLE', /denied access.*credentials/],
    ['ResourceNotFoundException', 'not found', 'RINGLET_TABLE', /does not exist/],
    ['InvalidSignatureException', 'Signature expired', 'RINGLET_TABLE', /this machine's clock/],
    ['ThrottlingException', 'Rate exceeded', 'RINGLET_OVERLOADED', /increase the table's capacity/],
    [
      'TransactionConflictException',
      'ongoing',
      'RINGLET_TIMEOUT',
      /concurrent writes to the same item/,
    ],
  ] as const;
  await map.set('k', 0);
  for (const [type, text, code, message] of cases) {
    own.intercept = async (operation, _body, send) =>
      operation === 'PutItem' ? refusal(type, text) : send();
    const error = await t.throwsAsync<RingletError>(map.set('k', 1, { timeoutMs: 1000 }));
    t.like(error, { code, definite: true }, type);
    t.regex(error.message, message);
  }
  t.is(await map.get('k'), 0);
});

test('a write fails as unavailable if the server is down, and times out if it is unresponsive', async (t) => {
  const gone = await startDynalite();
  await using store = await storeOn(gone, 'gone');
  await gone[Symbol.asyncDispose]();
  const error = await t.throwsAsync<RingletError>(store.map('m').set('k', 1, { timeoutMs: 500 }));
  t.like(error, { code: 'RINGLET_UNAVAILABLE', definite: true });
  t.regex(
    error.message,
    /is unreachable.*\. Check the client's endpoint and the network, then retry\.$/,
  );

  const own = new InterceptedClient(server.url);
  await using silent = await storeOn(server, 'silent', { client: own.client });
  const map = silent.map('m');
  await map.set('k', 0);
  const sent = Promise.withResolvers<void>();
  own.intercept = (operation, _body, send) => {
    if (operation !== 'PutItem') return send();
    sent.resolve();
    return new Promise(() => {});
  };
  const closed = t.throwsAsync(map.set('other', 1));
  await sent.promise;
  t.like(await t.throwsAsync(map.set('k', 1, { timeoutMs: 900 })), {
    code: 'RINGLET_TIMEOUT',
    definite: false,
  });
  await silent.close();
  t.like(await closed, { code: 'RINGLET_INTERRUPTED', definite: false });
});

test("a request fails if the local clock differs from the server's by minutes", async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'clocks', { client: own.client });
  const getAt = (serverAheadMs: number) => {
    own.once('GetItem', async (send) => {
      const answer = await send();
      answer.headers.date = new Date(Date.now() + serverAheadMs).toUTCString();
      return answer;
    });
    return store.map('m').get('k');
  };
  t.is(await getAt(30_000), undefined);
  await t.throwsAsync(getAt(-120_000), { code: 'RINGLET_TABLE', message: /1\d\d s ahead of/ });
  await t.throwsAsync(getAt(120_000), {
    message: /1\d\d s behind.*Synchronize this machine's clock/,
  });
});

test('a request beyond the limits of DynamoDB is rejected with the limit and its size', async (t) => {
  await using store = await storeOn(server, 'limits');
  const map = store.map('m'.repeat(64), { codec: bytes });
  const largest = new Uint8Array(398 * 1024);
  await map.set('k'.repeat(1024), largest, { ttlMs: 60_000 });
  await t.throwsAsync(map.set('k', new Uint8Array(407_553)), {
    message: /407553 bytes, but the limit is 407552 bytes/,
  });
  const long = {
    code: 'RINGLET_KEY_TOO_LARGE',
    message: /with its group it takes 1202 bytes, and the limit .* is 1024/,
  };
  await t.throwsAsync(map.set(['g'.repeat(600), 'k'.repeat(600)], largest), long);
  const indexed = store.map('indexed', { indexes: { name: 'name' } });
  await t.throwsAsync(indexed.set('k'.repeat(600), { name: 'n'.repeat(600) }), {
    message: /the indexed values/,
  });
  const items = (length: number) => Array.from({ length }, (_, at): ItemOf => [map, `k${at}`]);
  await t.throwsAsync(store.transaction(items(101)), {
    message: /has 101 items, but the limit .* is 100/,
  });
  const heavy = store.transaction(items(11), (values) => values.map(() => largest));
  await t.throwsAsync(heavy, { code: 'RINGLET_VALUE_TOO_LARGE', message: /limit .* is 4194304/ });
  t.is(await map.count(), 1);
});

test('a new index is rejected while an existing item is too long for it', async (t) => {
  await using store = await storeOn(server, 'older');
  const key = 'k'.repeat(600);
  await store.map('m').set(key, { name: 'n'.repeat(500) });
  const map = store.map('m', { indexes: { name: 'name' } });
  await t.throwsAsync(map.count({ index: 'name' }), { message: /Item "k+" .*limit .* is 1024/ });
  await map.set(key, { name: 'n' });
  t.is(await map.count({ index: 'name' }), 1);
});

test('an update succeeds despite expired credentials and a stale cached item', async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'renewed', { client: own.client });
  await using other = await storeOn(server, 'renewed');
  const map = store.map<{ n: unknown; next?: unknown }>('m', { indexes: { n: 'n' } });
  await map.set('k', { n: 1, next: {} });
  await other.map('m').set('k', { n: 1, next: 2 });
  own.once('GetItem', async () => refusal('ExpiredTokenException', 'expired'));
  t.deepEqual(await map.update('k', (value) => ({ n: value!.next })), { n: 2 });
});
