/** Tests `ringlet export` and `ringlet import` with data directories, files and pipes. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { exportDirectory } from '../../lib/cli/export.ts';
import { importDirectory } from '../../lib/cli/import.ts';
import { DynamoService } from '../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../lib/emulators/faults.ts';
import { openOwnCluster } from '../../lib/emulators/own-cluster.ts';
import { Cluster, string } from '../../lib/index.ts';
import { ExitStatus, InputError } from '../../lib/terminal/exit.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { keysOf, openThreads } from '../helpers/cluster/cluster-threads.ts';
import { commandLine, runBriefly, runCommand } from '../helpers/command/command.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

/** These tests are not about timeouts, so a busy machine must not cause one. */
const patient = { requestTimeoutMs: 120_000, controlTimeoutMs: 120_000 } as const;

/** A session that collects the lines for stderr. */
function createSession() {
  const remarks: string[] = [];
  const output = { ...createOutput(true), remark: (line: string) => void remarks.push(line) };
  return { remarks, output, signal: new AbortController().signal };
}

test('export writes a data directory to JSON Lines, and import reads them from stdin', async (t) => {
  const parent = quickFolder(t);
  const [from, to, file] = ['from', 'to', 'lines.jsonl'].map((name) => path.join(parent, name));
  const cluster = await Cluster.open({ dataDir: from!, nodes: 3, threads: 1, ...patient });
  for (const name of ['notes', 'others']) {
    await cluster.bucket(name, { codec: string }).put('n', `milk\u2028 of ${name}`);
  }
  await cluster.close();

  const session = createSession();
  t.is(await exportDirectory(from!, file, { bucket: ['notes'] }, session), ExitStatus.Ok);
  t.deepEqual(session.remarks, ['Exported 1 key.']);
  if (process.platform !== 'win32') t.is(fs.statSync(file!).mode & 0o777, 0o600);
  const text = fs.readFileSync(file!, 'utf8');
  t.is(text, '{"bucket":"notes","key":"n","text":"milk\\u2028 of notes"}\n');
  await t.throwsAsync(exportDirectory(from!, `${file}.gz`, { bucket: [] }, createSession()), {
    message: /cannot end in \.gz/,
  });
  const misspelt = createSession();
  await t.throwsAsync(exportDirectory(from!, `${file}-0`, { bucket: ['note'] }, misspelt), {
    message: /Did you mean "notes".*--allow-empty/,
  });
  await t.throwsAsync(
    exportDirectory(from!, undefined, { bucket: [], dynamodb: `${file}-0` }, misspelt),
    { message: /no tables/ },
  );
  t.false(fs.existsSync(`${file}-0`));
  t.is(
    await exportDirectory(from!, `${file}-0`, { bucket: ['note'], allowEmpty: true }, misspelt),
    ExitStatus.Ok,
  );
  t.deepEqual(misspelt.remarks, [
    'Warning: The bucket "note" is not in the export, because it is empty or does not exist. Did you mean "notes"?',
    'Exported 0 keys.',
  ]);

  const args = ['import', to!, '--nodes', '1', '--skip-bad', '--json'];
  const { status, stdout, stderr } = await runCommand(args, { input: `${text}\r\n{}\n${text}` });
  t.is(status, 1, stderr);
  t.deepEqual(JSON.parse(stdout), { writtenCount: 1, unchangedCount: 1, badCount: 1 });
  t.is(stderr, 'Line 3: The line has neither a `map` nor a `bucket` field\n');

  fs.rmSync(path.join(from!, 'b.db'));
  const damaged = createSession();
  t.is(await exportDirectory(from!, `${file}-2`, { bucket: ['notes'] }, damaged), ExitStatus.Ok);
  t.deepEqual(damaged.remarks, [
    'Warning: node b has lost data: the file is missing',
    'Exported 1 key.',
  ]);

  if (process.platform === 'win32') return;
  // The reader ends at once. That must not print an error.
  const words = ['-c', '"$@" | true', 'sh', ...commandLine(['export', from!])];
  t.regex(
    spawnSync('sh', words, { encoding: 'utf8' }).stderr,
    /^(?:Exported (?:1 key|2 keys)\.\n)?$/,
  );
});

test('export reads a data directory that an application has open, without disturbing the application [slow]', async (t) => {
  const dataDir = quickFolder(t);
  const { cluster } = await openThreads(t, { dataDir, nodes: 3, threads: 1, ...patient });
  const bucket = cluster.bucket('notes', { codec: string });
  const keys = keysOf('n', 300);
  await Promise.all(keys.map((key) => bucket.put(key, 'milk')));
  const link = path.join(quickFolder(t), 'link');
  fs.symlinkSync(dataDir, link);
  const { status, stdout, stderr } = await runCommand(['export', link]);
  t.is(status, 0, stderr);
  t.deepEqual(
    stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).key)
      .sort(),
    keys.toSorted(),
  );
  t.regex(stderr, /in use.*from a temporary copy/);
  const { stderr: refusal } = await runCommand(['import', dataDir], {
    input: '{"bucket":"b","key":"k","text":"v"}\n',
  });
  t.regex(refusal, new RegExp(`locked by process ${process.pid}`));
  await bucket.put('later', 'v');
});

test('export and import reject unusable paths before they create any files', async (t) => {
  const parent = quickFolder(t);
  const [folder, file] = ['none', 'file'].map((name) => path.join(parent, name));
  fs.writeFileSync(file!, '');
  const refusals = [
    () => exportDirectory(parent, undefined, { bucket: [] }, createSession()),
    () => importDirectory(folder!, folder, { durability: 'full' }, createSession()),
    () => importDirectory(folder!, parent, { durability: 'full' }, createSession()),
  ];
  for (const act of refusals) await t.throwsAsync(act, { instanceOf: InputError });
  await t.throwsAsync(exportDirectory(folder!, undefined, { bucket: [] }, createSession()), {
    code: 'RINGLET_DATADIR',
  });
  t.deepEqual(fs.readdirSync(parent), ['file']);
});

test('import names --max-value-size for a value that is too large', async (t) => {
  const args = ['import', quickFolder(t), '--max-value-size', '1MiB'];
  // The longer line is rejected before it is parsed.
  for (const length of [2 ** 20 + 1, 2 ** 22]) {
    const input = JSON.stringify({ map: 'files', key: 'k', text: 'x'.repeat(length) });
    for (const flags of [[], ['--skip-bad']]) {
      const { stderr } = await runBriefly([...args, ...flags], { input });
      t.regex(stderr, /Line 1: .* is 1048576\. .*--max-value-size/);
    }
  }
});

test('a full export names the option with which its import keeps the zones', async (t) => {
  const parent = quickFolder(t);
  const [from, to, file] = ['from', 'to', 'lines.jsonl'].map((name) => path.join(parent, name));
  const options = { nodes: 2, zones: ['us', 'eu'], threads: 0, ...patient };
  await (await Cluster.open({ ...options, dataDir: from })).close();
  const session = createSession();
  await exportDirectory(from!, file, { bucket: [], full: true }, session);
  const [flags] = /--zones \S+/.exec(session.remarks.join('\n'))!;
  const { status, stderr } = await runBriefly([
    'import',
    to!,
    file!,
    '--nodes',
    '2',
    ...flags.split(' '),
  ]);
  t.is(status, 0, stderr);
  await t.notThrowsAsync(async () => (await Cluster.open({ ...options, dataDir: to })).close());
});

/** Returns the keys and values in the export of a data directory. */
async function exported(t: ExecutionContext, folder: string): Promise<Map<string, string>> {
  const file = path.join(quickFolder(t), 'lines.jsonl');
  await exportDirectory(folder, file, { bucket: [] }, createSession());
  const lines = fs.readFileSync(file, 'utf8').trimEnd().split('\n');
  return new Map(lines.map((line) => JSON.parse(line)).map(({ key, text }) => [key, text]));
}

test.serial('an export of 300 large records contains every key [slow]', async (t) => {
  const dataDir = quickFolder(t);
  const { cluster } = await openThreads(t, { dataDir, nodes: 1, ...patient });
  const value = 'x'.repeat(1000);
  const keys = keysOf('key', 300);
  const bucket = cluster.bucket('b', { codec: string });
  await Promise.all(keys.map((key) => bucket.put(key, value)));
  await cluster.close();
  t.deepEqual(await exported(t, dataDir), new Map(keys.sort().map((key) => [key, value])));
});

test.serial(
  'export waits for hinted handoff, so it includes keys that exist only as hints [slow]',
  async (t) => {
    const dataDir = quickFolder(t);
    const options = { dataDir, nodes: 5, threads: 1, partitions: 8, ...patient };
    const { cluster, replicasOf } = await openThreads(t, options);
    const owners = replicasOf('b', 'key0');
    const keys = keysOf('key', 3000).filter(
      (key) => replicasOf('b', key).sort().join() === owners.sort().join(),
    );
    for (const id of owners) await cluster.node(id).kill();
    const bucket = cluster.bucket('b', { codec: string });
    await Promise.all(keys.map((key) => bucket.put(key, key)));
    await cluster.close();

    // No replica node has these keys, so the export must wait for the hints to be delivered.
    t.deepEqual(await exported(t, dataDir), new Map(keys.sort().map((key) => [key, key])));
  },
);

test.serial('an export with R < N does not start while a node still has hints', async (t) => {
  const dataDir = quickFolder(t);
  const { cluster } = await openThreads(t, { dataDir, nodes: 3, ...patient });
  await cluster.close();

  // Real hints may be delivered before an export could miss them, so the first report has a fake one.
  // The reports do not involve the nodes, so a slow node cannot use up the export's time limit.
  const { export: exportLines } = Cluster.prototype;
  const steps: string[] = [];
  Cluster.prototype.stats = async () => {
    const hintCount = steps.length === 0 ? 1 : 0;
    steps.push(hintCount === 0 ? 'no hints' : 'hints');
    const threads = [{ nodes: [{ counters: { hintCount, behindCount: 0 } }] }];
    return threads as unknown as Awaited<ReturnType<Cluster['stats']>>;
  };
  Cluster.prototype.export = function (options) {
    steps.push('export');
    return exportLines.call(this, options);
  };
  t.teardown(() => {
    for (const name of ['stats', 'export']) Reflect.deleteProperty(Cluster.prototype, name);
  });
  const session = createSession();
  const given = { bucket: [], replication: { n: 3, r: 2, w: 2, pr: 0, pw: 0, strict: false } };
  await exportDirectory(dataDir, path.join(quickFolder(t), 'lines.jsonl'), given, session);
  t.deepEqual(steps, ['hints', 'no hints', 'export']);
  t.deepEqual(session.remarks, ['Exported 0 keys.']);
});

test.serial('both kinds of export open a snapshot with a longer request timeout', async (t) => {
  const parent = quickFolder(t);
  const dataDir = path.join(parent, 'data');
  await using _locking = await Cluster.open({ dataDir, nodes: 1, threads: 1, ...patient });
  const { open } = Cluster;
  const timeouts: unknown[] = [];
  const stop = new Error('the snapshot is about to be opened');
  Cluster.open = (options) => {
    if (options?.dataDir === fs.realpathSync(dataDir)) return open.call(Cluster, options);
    timeouts.push(options?.requestTimeoutMs);
    return Promise.reject(stop);
  };
  t.teardown(() => {
    Cluster.open = open;
  });
  for (const given of [{ bucket: [] }, { bucket: [], dynamodb: path.join(parent, 'out') }])
    await t.throwsAsync(exportDirectory(dataDir, undefined, given, createSession()), { is: stop });
  t.deepEqual(timeouts, [30_000, 30_000]);
});

test.serial(
  "export --dynamodb writes tables in DynamoDB's S3 export format, even while they are being served [slow]",
  async (t) => {
    const parent = quickFolder(t);
    const dataDir = path.join(parent, 'tables');
    await using cluster = await openOwnCluster({ dataDir, seed: 1, ...patient });
    const service = new DynamoService(cluster, noFaults);
    const definition = {
      TableName: 'users',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      BillingMode: 'PAY_PER_REQUEST',
    };
    await service.request('CreateTable', definition);
    await service.request('CreateTable', { ...definition, TableName: 'empty' });
    const items = Array.from({ length: 5 }, (_, number) => ({
      id: { S: `line\u2028${number}\n` },
      // A scan page is limited to 1 MB, so these items need two pages.
      bytes: { B: Buffer.alloc(300_000, number).toString('base64') },
    }));
    for (const Item of items) await service.request('PutItem', { TableName: 'users', Item });

    const out = path.join(parent, 'out');
    const session = createSession();
    await exportDirectory(dataDir, undefined, { bucket: [], dynamodb: out }, session);
    t.deepEqual(session.remarks.sort(), [
      'Exported 0 items from the table empty.',
      'Exported 5 items from the table users.',
    ]);
    const read = (key: string) => fs.readFileSync(path.join(out, key));
    const root = 'AWSDynamoDB/users';
    const summary = JSON.parse(read(`${root}/manifest-summary.json`).toString());
    t.like(summary, { version: '2020-06-30', itemCount: 5, outputFormat: 'DYNAMODB_JSON' });
    const entry = JSON.parse(read(summary.manifestFilesS3Key).toString());
    t.is(entry.itemCount, 5);
    const data = read(entry.dataFileS3Key);
    t.is(entry.md5Checksum, createHash('md5').update(data).digest('base64'));
    const lines = gunzipSync(data).toString().trimEnd().split('\n');
    const found = lines.map((line) => JSON.parse(line).Item);
    t.deepEqual(
      found.sort((a, b) => (a.id.S < b.id.S ? -1 : 1)),
      items,
    );
    t.deepEqual(JSON.parse(read(`${root}/table.json`).toString()), definition);
    t.is(gunzipSync(read('AWSDynamoDB/empty/data/00000.json.gz')).length, 0);

    const again = exportDirectory(
      dataDir,
      undefined,
      { bucket: [], dynamodb: out },
      createSession(),
    );
    await t.throwsAsync(again, { instanceOf: InputError, message: /EEXIST/ });
    t.is(read(entry.dataFileS3Key).length, data.length, 'the existing file is unchanged');
    await service.close();
  },
);
