/** Tests `ringlet serve` with real processes and the AWS SDK. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import {
  CreateTableCommand,
  DynamoDBClient,
  ExecuteStatementCommand,
  GetItemCommand,
  PutItemCommand,
} from '@aws-sdk/client-dynamodb';
import test, { type ExecutionContext } from 'ava';
import { faultNames } from '../../lib/emulators/fault-options.ts';
import { Cluster } from '../../lib/index.ts';
import { commandLine, runBriefly, runCommand } from '../helpers/command/command.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-serve-'));
test.after.always(() => fs.rmSync(folder, { recursive: true, force: true }));

interface Served {
  readonly child: ChildProcess;
  readonly url: string;
  readonly redisUrl: string;
  readonly client: DynamoDBClient;
  /** The output that the server has written to stderr. */
  readonly remarks: string[];
}

/** Starts the command with free ports, and reads the addresses from its first line. */
async function start(t: ExecutionContext, ...args: string[]): Promise<Served> {
  const [node, ...rest] = commandLine(['serve', '--port', '0', ...args]);
  const child = spawn(node!, rest, { stdio: ['ignore', 'pipe', 'pipe'] });
  const remarks: string[] = [];
  child.stderr!.on('data', (chunk) => remarks.push(String(chunk))).pipe(process.stderr);
  t.teardown(() => child.kill('SIGKILL'));
  const [line] = (await once(createInterface(child.stdout!), 'line')) as [string];
  const [url] = /http:\/\/127\.[\d.]+:\d+/.exec(line)!;
  const [redisUrl] = /redis:\/\/127\.[\d.]+:\d+/.exec(line)!;
  const credentials = { accessKeyId: 'any', secretAccessKey: 'any' };
  const client = new DynamoDBClient({ endpoint: url, region: 'any', credentials, maxAttempts: 1 });
  t.teardown(() => client.destroy());
  return { child, url, redisUrl, client, remarks };
}

async function end({ child }: Served, signal: NodeJS.Signals): Promise<unknown> {
  const exited = once(child, 'exit');
  child.kill(signal);
  return (await exited)[0];
}

const TableName = 'users';

const users = new CreateTableCommand({
  TableName,
  BillingMode: 'PAY_PER_REQUEST',
  AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
  KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
});

test('serve: --data persists tables across restarts, and idle connections do not delay shutdown [slow]', async (t) => {
  const data = ['--data', path.join(folder, 'kept')];
  // The longest key that DynamoDB has.
  const Item = { id: { S: 'k'.repeat(2048) }, name: { S: 'Ann' } };
  const first = await start(t, ...data);
  await first.client.send(users);
  await first.client.send(new PutItemCommand({ TableName, Item }));
  const { hostname, port } = new URL(first.redisUrl);
  const idle = connect(Number(port), hostname);
  idle.write('SET tea green\r\n');
  t.is(String((await once(idle, 'data'))[0]), '+OK\r\n');
  const closed = once(idle, 'close');
  t.is(await end(first, 'SIGTERM'), 0);
  await closed;

  const second = await start(t, ...data);
  const get = new GetItemCommand({ TableName, Key: { id: Item.id }, ConsistentRead: true });
  t.deepEqual((await second.client.send(get)).Item, Item);
  t.is(await end(second, 'SIGINT'), 0);
});

test('serve: an existing data directory keeps its node count, and --request-timeout-ms takes effect [slow]', async (t) => {
  const dataDir = path.join(folder, 'five nodes');
  const cluster = await Cluster.open({ dataDir, nodes: 5, threads: 1 });
  await cluster.close();
  // No write can reach another node in time.
  const slow = ['--latency-ms', '1000', '--request-timeout-ms', '200'];
  const served = await start(t, '--data', dataDir, '--killed', 'e', ...slow);
  t.is((await fetch(`${served.url}/ringlet/faults`)).status, 200);
  await t.throwsAsync(served.client.send(users), { name: 'InternalServerError' });
});

test('serve: the cluster options apply, and weak quorums do not weaken consistent reads [slow]', async (t) => {
  const shape = ['--memory', '--nodes', '9', '--threads', '1', '--replication', '5,1,1'];
  const zones = ['--zones', '3', '--zone-latency', '1ms'];
  const served = await start(t, ...shape, ...zones, '--killed', 'h,i');
  await served.client.send(users);
  const Item = { id: { S: 'ann' } };
  await served.client.send(new PutItemCommand({ TableName, Item }));
  const get = new GetItemCommand({ TableName, Key: Item, ConsistentRead: true });
  t.deepEqual((await served.client.send(get)).Item, Item);
  await fetch(`${served.url}/ringlet/faults`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ killed: [...'cdefghi'] }),
  });
  await t.throwsAsync(served.client.send(get), { name: 'InternalServerError' });
  t.regex(served.remarks.join(''), /R=1 and W=1 do not apply .* \(3 of 5\)/);
});

test('serve: a replication factor that differs from that of the stored tables is rejected at startup [slow]', async (t) => {
  const data = ['--data', path.join(folder, 'three replicas')];
  const first = await start(t, ...data);
  await first.client.send(users);
  await end(first, 'SIGTERM');
  const signalAfter = { text: 'DynamoDB', signal: 'SIGTERM' } as const;
  const args = ['serve', '--port', '0', ...data, '--replication', '1,1,1'];
  const { status, stderr } = await runCommand(args, { signalAfter });
  t.is(status, 2);
  t.regex(stderr, /a replication factor of 3.*Omit --replication/);
});

test('serve: flags inject faults, and --host sets the listen address', async (t) => {
  const flags = ['--stale-reads', '1', '--latency-ms', '1', '--killed', 'b,c'];
  flags.push('--burst-seconds', '300', '--like', 'alternator', '--redis-reads', 'any');
  const served = await start(t, ...flags, '--host', '127.0.0.2');
  t.regex(served.url, /127\.0\.0\.2/);
  t.regex(served.redisUrl, /127\.0\.0\.2/);
  const faults = await (await fetch(`${served.url}/ringlet/faults`)).json();
  t.deepEqual(faults, { staleReads: 1, burstSeconds: 300, latencyMs: 1, killed: ['b', 'c'] });
  const { hostname, port } = new URL(served.redisUrl);
  const redis = connect(Number(port), hostname);
  redis.end('GET tea\r\n');
  t.is(String((await once(redis, 'data'))[0]), '$-1\r\n', 'one replica is enough');
  await t.throwsAsync(served.client.send(users), { name: 'InternalServerError' });
  const statement = new ExecuteStatementCommand({ Statement: 'SELECT * FROM users' });
  await t.throwsAsync(served.client.send(statement), {
    name: 'UnknownOperationException',
    message: 'Unsupported operation ExecuteStatement',
  });
  t.is(await end(served, 'SIGTERM'), 0);
});

test('serve: help has an example of each fault', async (t) => {
  const { stdout } = await runBriefly(['serve', '--help']);
  for (const name of Object.keys(faultNames)) {
    const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    t.regex(stdout, new RegExp(`^  --${flag}(?: [\\w.,]+)?\\s{2,}\\w`, 'm'), name);
  }
  t.regex(stdout, /no passwords or encryption/);
});

const badInput: [args: string[], message: RegExp][] = [
  [['--stale-reads', '2'], /--stale-reads.* number from 0 to 1/],
  [['--port', '70000'], /an integer from 0 to 65535/],
  [['--killed', 'z'], /no node "z"/],
  [['--host', ''], /host: got "", expected a host name or an IP address/],
  [['--request-timeout-ms', '0'], /requestTimeoutMs: got 0/],
  [['--control-timeout-ms', '0'], /controlTimeoutMs: got 0/],
];

for (const [args, message] of badInput) {
  test.serial(
    `serve: invalid arguments exit with 2 and a one-line error: ${args.join(' ')}`,
    async (t) => {
      const { status, stdout, stderr } = await runBriefly(['serve', '--port', '0', ...args]);
      t.is(status, 2);
      t.regex(stderr, message);
      t.regex(stderr, /^ringlet: [^\n]+\n$/, 'the error message is a single line');
      t.is(stdout, '');
    },
  );
}

test.serial(
  'serve: a port that is in use is reported with the option that changes it [slow]',
  async (t) => {
    const server: Server = createServer().listen(0, '127.0.0.1');
    t.teardown(() => server.close());
    await once(server, 'listening');
    const { port } = server.address() as { port: number };
    for (const option of ['--port', '--redis-port']) {
      // The last value of an option counts.
      const args = ['serve', '--port', '0', option, `${port}`];
      if (option === '--port') args.push('--redis-port', '0');
      const { status, stdout, stderr } = await runBriefly(args);
      t.is(stderr, `ringlet: Port ${port} is in use. Choose another port with ${option}.\n`);
      t.is(status, 2);
      t.is(stdout, '');
    }
  },
);

test.serial(
  'serve: the Redis API falls back to a free port if 6379 is in use [slow]',
  async (t) => {
    const [redis, free] = [createServer(), createServer()];
    t.teardown(() => redis.close());
    // The test also works if another process already uses the port.
    redis.on('error', () => {}).listen(6379, '127.0.0.1');
    await once(free.listen(0, '127.0.0.1'), 'listening');
    const { port } = free.address() as { port: number };
    await once(free.close(), 'close');
    const { redisUrl, remarks } = await start(t, '--port', `${port}`);
    t.not(new URL(redisUrl).port, '6379');
    await askUntil(() => remarks.join('').includes('Port 6379 is in use'));
    const client = connect(Number(new URL(redisUrl).port), '127.0.0.1');
    t.teardown(() => client.destroy());
    client.write('PING\r\n');
    t.is(String((await once(client, 'data'))[0]), '+PONG\r\n');
  },
);
