/** Tests `ringlet move` when the command is killed, applications keep writing, or a server rejects requests. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import { ApiClient } from '../../lib/dynamodb/move/api-client.ts';
import type { Item } from '../../lib/dynamodb/move/items.ts';
import { moveTables } from '../../lib/dynamodb/move/move.ts';
import { ProgressFile } from '../../lib/dynamodb/move/progress-file.ts';
import type { TableDescription } from '../../lib/dynamodb/move/table-definition.ts';
import { type ServedCluster, serve } from '../../lib/emulators/serve.ts';
import { Cluster } from '../../lib/index.ts';
import { commandLine, runBriefly, runCommand } from '../helpers/command/command.ts';
import { StreamedTable } from '../helpers/move/streamed-table.ts';
import { seed } from '../helpers/runner/seed.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const cluster = await Cluster.open({ nodes: 3, threads: 1, durability: 'memory' });
const target = await serve(cluster, { port: 0, seed });
const client = clientOf(target);
test.after.always(async () => {
  await target.close();
  await cluster.close();
});

function clientOf(
  { url }: Pick<ServedCluster, 'url'>,
  signal = new AbortController().signal,
): ApiClient {
  const credentials = { keyId: 'any', secret: 'any' };
  return new ApiClient(url, { credentials, region: 'any', signal });
}

async function openSource(t: ExecutionContext, name: string): Promise<StreamedTable> {
  const source = await StreamedTable.open(name);
  t.teardown(() => source.close());
  return source;
}

/** The items of a table on the target, in the order of their keys. */
async function itemsOf(TableName: string): Promise<Item[]> {
  const request = { TableName, ConsistentRead: true };
  const { Items: items } = await client.request<{ readonly Items: Item[] }>('Scan', request);
  return sorted(items);
}

function sorted(items: Iterable<Item>): Item[] {
  const idOf = (item: Item) => item.id!.S as string;
  return [...items].sort((a, b) => (idOf(a) < idOf(b) ? -1 : 1));
}

test.serial(
  'table migration: a killed run resumes from its progress file while the source is being written [slow]',
  async (t) => {
    t.log(`RINGLET_SEED=${seed}`);
    const random = new Prng(seed);
    const source = await openSource(t, 'busy');
    for (let id = 0; id < 400; id++) {
      source.items.set(`${id}`, { id: { S: `${id}` }, text: { S: 'old' } });
    }
    const file = path.join(quickFolder(t), 'progress.json');
    const options = ['--quiet', '0.1', '--progress', file];
    const args = ['move', 'busy', '--from', source.url, '--to', target.url, ...options];
    const doneCount = () => {
      if (!fs.existsSync(file)) return 0;
      const { segments } = JSON.parse(fs.readFileSync(file, 'utf8')).tables.busy;
      return segments.filter(({ isDone }: { isDone: boolean }) => isDone).length;
    };
    let child: ReturnType<typeof spawn> | null = null;
    let changeCount = 0;
    source.onRequest = (operation) => {
      if (operation !== 'Scan') return;
      if (doneCount() >= 30) child?.kill('SIGKILL');
      if (changeCount > 400) return;
      for (let count = 0; count < 4; count++) {
        const text = random.int(4) === 0 ? null : `change ${++changeCount}`;
        source.write(`${random.int(450)}`, text);
      }
      if (random.int(15) === 0) source.endShard();
      if (random.int(10) === 0) source.expireIterators();
    };
    await target.setFaults({ partialBatches: 0.2, throttled: 0.05, lostAnswers: 0.05 });
    const [node, ...words] = commandLine(args);
    child = spawn(node!, words, { stdio: 'inherit' });
    t.deepEqual(await once(child, 'exit'), [null, 'SIGKILL']);
    child = null;
    const leftCount = 64 - doneCount();
    source.requests.length = 0;

    const { status, stdout, stderr } = await runCommand(args);
    t.regex(stdout, /busy: source and target match/, stderr);
    t.is(status, 0);
    t.regex(stderr, /Stop the applications that write/);
    await target.setFaults();
    t.deepEqual(await itemsOf('busy'), sorted(source.items.values()));
    t.false(fs.existsSync(file), 'a finished move leaves no file');
    const firstStep = source.requests.slice(0, source.requests.indexOf('GetRecords'));
    const scanCount = firstStep.filter((operation) => operation === 'Scan').length;
    t.true(scanCount <= 2 * leftCount, `${scanCount} pages for ${leftCount} segments`);
  },
);

test.serial(
  'table migration: differences between source and target are listed, and --replace fixes them [slow]',
  async (t) => {
    const source = await openSource(t, 'notes');
    for (const id of ['a', 'b', 'c', 'd']) source.write(id, 'text');
    const put = (id: string, text: string) => ({
      PutRequest: { Item: { id: { S: id }, text: { S: text } } },
    });
    const removal = { DeleteRequest: { Key: { id: { S: 'b' } } } };
    let isCopied = false;
    source.onRequest = async (operation) => {
      // The stream is read after all items have been copied. At that point, another client writes to the
      // target.
      if (operation !== 'GetRecords' || isCopied) return;
      isCopied = true;
      const changes = [put('a', 'other'), put('e', 'more'), removal];
      await client.request('BatchWriteItem', { RequestItems: { notes: changes } });
    };
    const file = path.join(quickFolder(t), 'progress.json');
    const args = ['move', '--all', '--from', source.url, '--to', target.url];
    args.push('--quiet', '0', '--progress', file);
    const found = await runBriefly(args);
    t.is(found.status, 1, found.stderr);
    t.deepEqual(found.stdout.split('\n').slice(0, 4).sort(), [
      '  different: {"id":{"S":"a"}}',
      '  missing in the target: {"id":{"S":"b"}}',
      '  only in the target: {"id":{"S":"e"}}',
      'notes: 3 items differ (the source has 4 items, 0 kB):',
    ]);

    const repaired = await runBriefly([...args, '--replace', '--json']);
    t.is(repaired.status, 0, repaired.stderr);
    const { isEqual, tables } = JSON.parse(repaired.stdout);
    t.true(isEqual);
    t.like(tables[0], { table: 'notes', itemCount: 4, differences: [] });
    t.deepEqual(await itemsOf('notes'), sorted(source.items.values()));

    const { status, stderr } = await runBriefly(args);
    t.is(status, 2);
    t.regex(stderr, /^ringlet: The table "notes" already has items in the target\. Use --replace/);
  },
);

test.serial('table migration: a target is not empty because its first page is', async (t) => {
  const [from, to] = [await openSource(t, 'users'), await openSource(t, 'users')];
  from.write('ann', 'test');
  to.write('ann', 'paid');
  to.startsWithEmptyPage = true;
  const moving = moveTables({
    tables: ['users'],
    clients: { from: clientOf(from), to: clientOf(to) },
    progress: ProgressFile.open(path.join(quickFolder(t), 'progress.json'), from.url, to.url),
    isReplacing: false,
    quietMs: 0,
    remark: () => {},
    onStep: () => {},
  });
  await t.throwsAsync(moving, { message: /already has items in the target/ });
});

test.serial(
  'table migration: the command waits for the --quiet period, which TTL deletes do not extend [slow]',
  async (t) => {
    const source = await openSource(t, 'sessions');
    for (let id = 0; id < 60; id++) source.write(`${id}`, 'text');
    const pausesMs: number[] = [];
    let scannedMs = 0;
    let next = 0;
    source.onRequest = (operation) => {
      if (operation === 'Scan') {
        // The time before the first scan does not count as a pause.
        const isLater = scannedMs > 0 && source.requests.at(-2) !== 'Scan';
        if (isLater) pausesMs.push(performance.now() - scannedMs);
        scannedMs = performance.now();
      }
      if (operation === 'GetRecords' && next < 60) source.expire(`${next++}`);
    };
    const args = ['move', 'sessions', '--from', source.url, '--to', target.url, '--quiet', '0.3'];
    args.push('--progress', path.join(quickFolder(t), 'progress.json'));
    const { status, stdout, stderr } = await runBriefly(args);
    t.is(status, 0, stderr);
    t.regex(stdout, /^sessions: source and target match/);
    t.true(next < 60, 'some items had not expired yet');
    t.deepEqual(await itemsOf('sessions'), sorted(source.items.values()));
    // The comparison reads all items, and may look at some once more.
    t.true(
      pausesMs.slice(-2).some((ms) => ms >= 300),
      `${pausesMs} ms between scans`,
    );
  },
);

test.serial(
  'table migration: an item that expires during verification is not reported as a difference',
  async (t) => {
    const source = await openSource(t, 'codes');
    source.expiryAttribute = 'end';
    for (const [id, end] of Object.entries({ old: '1', late: '99999999999', other: '1' })) {
      source.items.set(id, { id: { S: id }, end: { N: end } });
    }
    let scanCount = 0;
    source.onRequest = (operation) => {
      // The stream and the scan are not a consistent snapshot.
      if (operation === 'Scan' && source.requests.includes('GetRecords') && scanCount++ === 0) {
        source.items.delete('old');
        source.items.delete('late');
      }
    };
    const [result] = await moveTables({
      clients: { from: clientOf(source), to: client },
      progress: ProgressFile.open(path.join(quickFolder(t), 'progress.json'), 'a', 'b'),
      tables: ['codes'],
      isReplacing: false,
      quietMs: 0,
      remark: t.fail,
      onStep() {},
    });
    t.deepEqual(result!.differences, [{ key: { id: { S: 'late' } }, problem: 'only there' }]);
    const left = await itemsOf('codes');
    t.deepEqual(
      left.map(({ id }) => id!.S),
      ['late', 'other'],
    );
  },
);

test.serial(
  'table migration: the end of the copy phase is reported even under continuous writes',
  async (t) => {
    const source = await openSource(t, 'log');
    source.write('a', 'text');
    let count = 0;
    source.onRequest = (operation) => {
      if (operation === 'GetRecords' && count < 1000) source.write('a', `change ${++count}`);
    };
    const controller = new AbortController();
    const moving = moveTables({
      clients: { from: clientOf(source, controller.signal), to: client },
      progress: ProgressFile.open(path.join(quickFolder(t), 'progress.json'), 'a', 'b'),
      tables: ['log'],
      isReplacing: false,
      quietMs: 60_000,
      remark: t.fail,
      onStep(step) {
        if (step === 'follow') controller.abort(new Error('followed'));
      },
    });
    await t.throwsAsync(moving);
    t.true(controller.signal.aborted);
    t.true(count < 1000, 'the migration did not wait for the last change');
  },
);

test.serial(
  'table migration: an item that the target rejects does not block the other items',
  async (t) => {
    const source = await openSource(t, 'mixed');
    for (const id of ['a', 'b', 'c']) source.write(id, 'text');
    source.items.set('b', { id: { S: 'b' }, text: { N: 'no number' } });
    const args = ['move', 'mixed', '--from', source.url, '--to', target.url, '--quiet', '0'];
    args.push('--progress', path.join(quickFolder(t), 'progress.json'));
    const { status, stdout, stderr } = await runBriefly(args);
    t.is(status, 1);
    t.regex(
      stderr,
      /^mixed: the target rejected the item {"id":{"S":"b"}}: ValidationException: .* numeric/m,
    );
    t.regex(
      stdout,
      /^mixed: 1 item differs \(the source has 3 items.*\):\n {2}missing in the target: {"id":{"S":"b"}}\n/,
    );
  },
);

test.serial(
  'table migration: table settings are copied, and concurrent writes are replicated through the stream',
  async (t) => {
    const other = await Cluster.open({ nodes: 3, threads: 1, durability: 'memory' });
    t.teardown(() => other.close());
    const server = await serve(other, { port: 0 });
    t.teardown(() => server.close());
    const source = clientOf(server);
    const index = {
      IndexName: 'by-day',
      KeySchema: [{ AttributeName: 'day', KeyType: 'HASH' }],
      Projection: { ProjectionType: 'KEYS_ONLY' },
    };
    await source.request('CreateTable', {
      TableName: 'moving',
      AttributeDefinitions: [
        { AttributeName: 'id', AttributeType: 'S' },
        { AttributeName: 'day', AttributeType: 'N' },
      ],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      GlobalSecondaryIndexes: [index],
      BillingMode: 'PAY_PER_REQUEST',
      StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' },
      DeletionProtectionEnabled: true,
      Tags: [{ Key: 'team', Value: 'shop' }],
    });
    const expiry = { Enabled: true, AttributeName: 'end' };
    await source.request('UpdateTimeToLive', {
      TableName: 'moving',
      TimeToLiveSpecification: expiry,
    });
    const put = (id: string) => ({ PutRequest: { Item: { id: { S: id } } } });
    const write = (...writes: object[]) =>
      source.request('BatchWriteItem', { RequestItems: { moving: writes } });
    await write(put('a'), put('b'));
    const steps: string[] = [];
    const [result] = await moveTables({
      clients: { from: source, to: client },
      progress: ProgressFile.open(path.join(quickFolder(t), 'progress.json'), 'a', 'b'),
      tables: ['moving'],
      isReplacing: false,
      quietMs: 1000,
      remark: t.fail,
      onStep(step) {
        steps.push(step);
        // All items have been copied at this point.
        if (step === 'follow') void write(put('c'), { DeleteRequest: { Key: { id: { S: 'a' } } } });
      },
    });
    t.deepEqual(steps, ['copy', 'follow', 'compare']);
    t.like(result, { differences: [], missingSettings: [] });
    t.deepEqual(await itemsOf('moving'), [{ id: { S: 'b' } }, { id: { S: 'c' } }]);
    const { Table: table } = await client.request<{ Table: TableDescription }>('DescribeTable', {
      TableName: 'moving',
    });
    t.like(table.GlobalSecondaryIndexes![0], index);
    t.like(table, {
      StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' },
      DeletionProtectionEnabled: true,
    });
    t.deepEqual(await client.request('ListTagsOfResource', { ResourceArn: table.TableArn }), {
      Tags: [{ Key: 'team', Value: 'shop' }],
    });
    t.like(await client.request('DescribeTimeToLive', { TableName: 'moving' }), {
      TimeToLiveDescription: { AttributeName: 'end', TimeToLiveStatus: 'ENABLED' },
    });
  },
);

test.serial(
  'table migration: --data reads the source from a data directory without a running server [slow]',
  async (t) => {
    const folder = quickFolder(t);
    const dataDir = path.join(folder, 'tables');
    const limits = { keyBytesMax: 8192 };
    const closed = await Cluster.open({
      dataDir,
      nodes: 3,
      threads: 1,
      durability: 'normal',
      limits,
    });
    const server = await serve(closed, { port: 0 });
    const pages = clientOf(server);
    await pages.request('CreateTable', {
      TableName: 'pages',
      AttributeDefinitions: [
        { AttributeName: 'book', AttributeType: 'S' },
        { AttributeName: 'page', AttributeType: 'N' },
      ],
      KeySchema: [
        { AttributeName: 'book', KeyType: 'HASH' },
        { AttributeName: 'page', KeyType: 'RANGE' },
      ],
      ProvisionedThroughput: { ReadCapacityUnits: 3, WriteCapacityUnits: 4 },
      StreamSpecification: { StreamEnabled: true, StreamViewType: 'KEYS_ONLY' },
    });
    const Item = { book: { S: 'b' }, page: { N: '12' }, image: { B: 'AAEC' } };
    await pages.request('PutItem', { TableName: 'pages', Item });
    await server.close();
    await closed.close();

    const progress = ['--progress', path.join(folder, 'progress.json')];
    const args = ['move', 'pages', '--data', dataDir, '--to', target.url, ...progress];
    const { status, stderr } = await runBriefly(args);
    t.deepEqual([status, stderr], [0, '']);
    t.deepEqual(await client.request('Scan', { TableName: 'pages', ConsistentRead: true }), {
      Items: [Item],
      Count: 1,
      ScannedCount: 1,
    });
    const { Table: table } = await client.request<{ Table: object }>('DescribeTable', {
      TableName: 'pages',
    });
    t.like(table, { ProvisionedThroughput: { ReadCapacityUnits: 3, WriteCapacityUnits: 4 } });
  },
);

test.serial(
  'table migration: invalid arguments and conflicting tables are rejected before anything is written',
  async (t) => {
    // The target has a table with the same name and a different key.
    await client.request('CreateTable', {
      TableName: 'clash',
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'book', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'book', KeyType: 'HASH' }],
    });
    const source = await openSource(t, 'clash');
    source.write('a', 'text');
    const fresh = await openSource(t, 'fresh');
    const silent = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    t.teardown(() => silent.close());
    await once(silent, 'listening');
    const silentUrl = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
    const folder = quickFolder(t);
    const other = path.join(folder, 'other.json');
    fs.writeFileSync(other, JSON.stringify({ format: 1, from: 'a', to: 'b', tables: {} }));
    const broken = path.join(folder, 'broken.json');
    fs.writeFileSync(broken, '{');
    // Later options win. Each case names its servers, so that none is looked for elsewhere.
    const common = ['--from', source.url, '--to', target.url];
    common.push('--progress', path.join(folder, 'progress.json'));
    const cases: [args: string[], status: number, message: RegExp][] = [
      [[], 2, /Pass either table names or --all/],
      [['clash', '--all'], 2, /Pass either table names or --all/],
      [['clash', '--to', 'ftp://127.0.0.1'], 2, /--to: got "ftp:.* such as http/],
      [['clash', '--from', `${source.url}/path`], 2, /--from: got .* such as http/],
      [['clash', '--to', source.url], 2, /the same server/],
      [['clash', '--progress', other], 2, /belongs to an unfinished migration from "a" to "b"/],
      [['clash', '--progress', broken], 2, /not a progress file/],
      [['fresh', '--from', fresh.url, '--progress', '/dev/null/x'], 2, /Cannot .*progress/],
      [
        ['clash'],
        2,
        /"clash" already exists in the target with different keys or indexes: only the source has the key HASH id \(S\); only the target has the key/,
      ],
      [['clash', '--from', silentUrl], 1, /No response from/],
    ];
    for (const [args, expected, message] of cases) {
      const { status, stdout, stderr } = await runBriefly(['move', ...common, ...args]);
      t.regex(stderr, message);
      t.regex(stderr, /^ringlet: [^\n]+\n$/, 'the error message is a single line');
      t.deepEqual([status, stdout], [expected, '']);
    }
    t.deepEqual(fs.readdirSync(folder).sort(), ['broken.json', 'other.json']);
  },
);
