/** `ringlet bench --against` with real servers, and `--compare` with several clusters. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { ListTablesCommand } from '@aws-sdk/client-dynamodb';
import test, { type ExecutionContext } from 'ava';
import { parseRedisUrl } from '../../lib/benchmarking/plan/redis-url.ts';
import { openDynamoDb } from '../../lib/benchmarking/targets/dynamodb.ts';
import { openRedis } from '../../lib/benchmarking/targets/redis.ts';
import type { SettingFigures } from '../../lib/benchmarking/verdicts/comparison-figures.ts';
import { commandLine, runBriefly, runCommand } from '../helpers/command/command.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import { ask, hasRedis } from '../helpers/serve/real-redis.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';
import { clientOf, startDynalite, startOwnServer } from '../helpers/table/table-servers.ts';

const SMALL = ['bench', '--durability', 'memory', '--threads', '1', '--records', '20'] as const;
const COUNTED = [...SMALL, '-p', 'operationcount=105', '--json'] as const;
const PASSWORD = 'open-sesame';

const testWithRedis = needing('redis-server', hasRedis, test.serial);

/** Starts a Redis server on a free port, and waits until its log matches `ready`. */
async function startRedis(t: ExecutionContext, options: readonly string[], ready = /Ready to/) {
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = probe.address() as AddressInfo;
  await once(probe.close(), 'close');
  const child = spawn('redis-server', [
    ...['--bind', '127.0.0.1', '--port', String(port), '--dir', temporaryFolder(t), '--save', ''],
    ...['--repl-diskless-sync-delay', '0', ...options],
  ]);
  t.teardown(() => void child.kill('SIGKILL'));
  for await (const line of createInterface(child.stdout)) if (ready.test(line)) break;
  child.stdout.resume();
  return { port, child };
}

function sidesOf(stdout: string): readonly SettingFigures[] {
  return JSON.parse(stdout).comparison;
}

testWithRedis(
  "bench against Redis: writes wait for a replica, and cleanup deletes only the benchmark's keys",
  async (t) => {
    const { port } = await startRedis(t, ['--requirepass', PASSWORD, '--appendonly', 'yes']);
    const replica = ['--replicaof', '127.0.0.1', String(port), '--masterauth', PASSWORD];
    await startRedis(t, replica, /Finished with success/);
    const run = (...command: string[]) =>
      ask(port, [['AUTH', PASSWORD], ['SELECT', '2'], command, ['QUIT']]);
    await run('SET', 'mine', 'kept');
    const out = path.join(temporaryFolder(t), 'report.html');
    const { status, stdout, stderr } = await runBriefly([
      ...[...COUNTED, '-P', 'workloade', '--out', out, '--against', 'sqlite'],
      ...['--against', `redis://:${PASSWORD}@127.0.0.1:${port}/2`],
    ]);
    t.is(status, 0, stderr);
    const complete = { operations: 105, errors: 0, notFound: 0 };
    t.like(sidesOf(stdout), [
      { ...complete, label: 'Ringlet', replicas: '3; a write waits for 2' },
      { ...complete, label: 'SQLite', replicas: '1' },
      { ...complete, durability: 'fsync once per second (AOF, appendfsync everysec)' },
    ]);
    t.regex(await run('INFO', 'commandstats'), /cmdstat_wait:/);
    t.regex(await run('KEYS', '*'), /\*1\r\n\$4\r\nmine\r\n/);
    const html = fs.readFileSync(out, 'utf8');
    t.true(html.includes('2 (the primary and 1 replica)'));
    t.false((stdout + stderr + html).includes(PASSWORD));

    const refused = await runBriefly([...COUNTED, '--against', `redis://127.0.0.1:${port}`]);
    t.is(refused.status, 2);
    t.regex(refused.stderr, /NOAUTH.*Give the credentials in the URL/);
  },
);

testWithRedis(
  'bench against Redis: the benchmark stays below maxmemory, and evicts nothing',
  async (t) => {
    const { port } = await startRedis(t, [
      '--maxmemory',
      '6mb',
      '--maxmemory-policy',
      'allkeys-lru',
    ]);
    const run = (...command: string[]) => ask(port, [command, ['QUIT']]);
    await run('SET', 'mine', 'kept');
    await run('ACL', 'SETUSER', 'limited', 'on', '>secret', '~*', '+@all', '-info', '-config');
    const inserts = ['-p', 'insertproportion=1', '-p', 'operationcount=20000'];
    for (const [options, user, expected, message] of [
      [[], '', 0, /^/],
      [['--records', '10000'], '', 2, /maxmemory leaves room for about/],
      [inserts, '', 1, /close to its maxmemory/],
      [[], 'limited:secret@', 2, /rejects INFO/],
    ] as const) {
      const against = ['--against', `redis://${user}127.0.0.1:${port}`];
      const { status, stderr } = await runBriefly([...COUNTED, ...options, ...against]);
      t.is(status, expected, stderr);
      t.regex(stderr, message);
      t.regex(await run('INFO'), /evicted_keys:0\r.*db0:keys=1,/s);
    }
  },
);

testWithRedis(
  'bench against Redis: if INFO and CONFIG are disabled, the benchmark runs only on an empty server',
  async (t) => {
    const hidden = ['INFO', 'CONFIG'].flatMap((name) => ['--rename-command', name, '']);
    const { port } = await startRedis(t, hidden);
    const run = () => runBriefly([...COUNTED, '--against', `redis://127.0.0.1:${port}`]);
    t.like(await run(), { status: 0 });
    await ask(port, [['SELECT', '15'], ['SET', 'mine', 'kept'], ['QUIT']]);
    const { status, stderr } = await run();
    t.is(status, 2);
    t.regex(stderr, /rejects INFO/);
  },
);

testWithRedis(
  "bench against Redis: Ctrl-C removes the benchmark's keys, and a stopped server is reported",
  async (t) => {
    const { port, child } = await startRedis(t, ['--rename-command', 'CONFIG', '']);
    const args = [...SMALL, '--duration', '1h', '--against', `redis://127.0.0.1:${port}`];
    const keyCount = async () => Number(/\d+/.exec(await ask(port, [['DBSIZE'], ['QUIT']])));
    const untilLoaded = () => askUntil(keyCount, (count) => count >= 20);

    const interrupted = spawn(process.execPath, commandLine(args).slice(1), { stdio: 'ignore' });
    t.teardown(() => void interrupted.kill());
    await untilLoaded();
    interrupted.kill('SIGINT');
    t.deepEqual(await once(interrupted, 'exit'), [130, null]);
    t.is(await keyCount(), 0);

    const running = runCommand(args);
    await untilLoaded();
    child.kill('SIGKILL');
    const { status, stdout, stderr } = await running;
    t.is(status, 1);
    t.regex(stdout, /durability +at most periodic snapshots/);
    t.regex(stderr, /^ringlet: Redis [\d.:]+ failed: .*keys that match ringlet-bench-\w+:\*/s);

    const down = await runBriefly(args);
    t.like(down, { status: 2, stdout: '' });
    t.regex(down.stderr, /ECONNREFUSED.*Check that a Redis server is running/);
  },
);

testWithRedis(
  'bench against Redis: connections survive the idle timeout of the server',
  async (t) => {
    const { port } = await startRedis(t, ['--timeout', '3']);
    await ask(port, [['ACL', 'SETUSER', 'guest', 'on', 'nopass', '~*', '+@all'], ['QUIT']]);
    const address = parseRedisUrl(`redis://guest:@127.0.0.1:${port}?db=1`);
    const target = await openRedis(address, 'Redis', null, new AbortController().signal);
    // The server closes this newer connection only after the benchmark's have been idle for as long.
    await once(connect(port, '127.0.0.1').resume(), 'close');
    await target.store.insert('a', Uint8Array.of(1));
    t.deepEqual(await target.store.read('a'), Buffer.of(1));
    await target.close();
    t.notRegex(await ask(port, [['INFO', 'keyspace'], ['QUIT']]), /keys=/);
  },
);

test.serial(
  'bench against DynamoDB: table setup is retried, and operation errors are classified as retryable or not',
  async (t) => {
    const transient = ['400 ThrottlingException', '503 ServiceUnavailable', 'reset'];
    const replies: Record<string, string[]> = {
      DescribeTable: [
        ...transient,
        '400 ResourceNotFoundException',
        ...transient,
        '200 ACTIVE',
        'reset',
        '200 ACTIVE',
        '200 DELETING',
      ],
      CreateTable: [...transient, '400 ResourceInUseException'],
      PutItem: [...transient, '400 ValidationException'],
      DeleteTable: [...transient, '400 ResourceInUseException'],
    };
    await using server = http.createServer((request, response) => {
      const operation = String(request.headers['x-amz-target']).split('.')[1]!;
      const [status, name] = replies[operation]!.shift()!.split(' ');
      if (status === 'reset') request.socket.destroy();
      else
        response
          .writeHead(Number(status))
          .end(JSON.stringify({ __type: name, Table: { TableStatus: name } }));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const target = await openDynamoDb(url, 'DynamoDB', new AbortController().signal);
    for (const isRetryable of [true, true, true, false]) {
      t.like(await t.throwsAsync(target.store.insert('a', Uint8Array.of(1))), { isRetryable });
    }
    await target.close();
    t.deepEqual(Object.values(replies).flat(), []);
  },
);

test.serial(
  'bench against DynamoDB: the workload runs on a table that is deleted afterward',
  async (t) => {
    await using server = await startOwnServer();
    const args = [...COUNTED, '-P', 'workloadf', '--against', server.url];
    const { status, stdout, stderr } = await runBriefly(args);
    t.is(status, 0, stderr);
    t.like(sidesOf(stdout)[1], { operations: 105, errors: 0, notFound: 0, isInProcess: false });
    t.deepEqual((await clientOf(server.url).send(new ListTablesCommand())).TableNames, []);
  },
);

test.serial(
  'bench against DynamoDB: a stopped server fails the run, and the error names the leftover table',
  async (t) => {
    const server = await startDynalite();
    const target = await openDynamoDb(server.url, 'dynalite', new AbortController().signal);
    await target.store.insert('a', Uint8Array.of(1));
    t.deepEqual(await target.store.read('a'), Buffer.of(1));
    await server[Symbol.asyncDispose]();
    await t.throwsAsync(target.store.read('a'), { name: 'StoreError' });
    t.true(target.failed!.aborted);
    await t.throwsAsync(target.close(), { message: /Delete the table ringlet-bench-\w+ / });
  },
);

test.serial(
  '--compare gives each setting its own cluster, and SQLite leaves no files',
  async (t) => {
    const data = path.join(temporaryFolder(t), 'data');
    const { status, stdout, stderr } = await runBriefly([
      ...[...COUNTED, '--durability', 'normal', '--api', 'map', '--data', data],
      ...['--compare', 'nodes=3 1,1,1,durability=full', '--against', 'sqlite'],
    ]);
    t.is(status, 0, stderr);
    t.like(sidesOf(stdout), [
      { cluster: { nodes: 3, durability: 'normal' }, replication: { n: 3 } },
      { cluster: { nodes: 5, durability: 'full' }, replication: { n: 1 } },
      { durability: 'no fsync before an acknowledgment (WAL, synchronous=NORMAL)' },
    ]);
    t.notRegex(JSON.parse(stdout).command, /--nodes/);
    t.deepEqual(fs.readdirSync(data).sort(), ['1-1-1-durability-full', 'nodes-3']);
  },
);
