/** `ringlet start --background` and `ringlet stop`. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import { Cluster } from '../../lib/index.ts';
import { hasOpen, isRunning, statusOf } from '../../workers/system/processes.ts';
import { commandLine, runBriefly, runCommand } from '../helpers/command/command.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import test from '../helpers/runner/serial.ts';
import { SharedProcess } from '../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

const linuxTest = needing('Linux', process.platform === 'linux', test);
const rootTest = needing('root', process.getuid?.() === 0, test);

const newPath = (t: ExecutionContext) => path.join(fs.realpathSync(temporaryFolder(t)), 'my data');
const isAlive = (pid: number) => isRunning(pid) && statusOf(pid)?.isZombie !== true;
const startArguments = (data: string) => [
  'start',
  '--background',
  '--json',
  '--nodes',
  '3',
  '--data',
  data,
];
const ctl = (data: string, ...args: string[]) => runBriefly(['ctl', '--data', data, ...args]);
const stop = (data: string) => runBriefly(['stop', '--data', data]);

async function kill(pid: number, signal = 'SIGKILL'): Promise<void> {
  if (isAlive(pid)) process.kill(pid, signal);
  await askUntil(() => !isAlive(pid));
}

/** Starts a cluster as `npx` would. Like `$(…)` in a shell, it waits until the output pipes close. */
async function start(t: ExecutionContext, data: string, ...args: string[]) {
  const result = await runCommand([...startArguments(data), ...args], {
    env: { npm_lifecycle_script: 'ringlet' },
  });
  const started: { pid: number } & Record<'url' | 'redisUrl' | 'pageUrl' | 'logFile', string> =
    JSON.parse(result.stdout || '{}');
  if (result.status === 0) t.teardown(() => kill(started.pid));
  return { ...result, ...started };
}

/** Returns the PIDs of the processes that have this data directory on their command line. */
function processesOf(data: string): number[] {
  return fs
    .readdirSync('/proc')
    .map(Number)
    .filter((pid) => {
      try {
        return fs.readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(data);
      } catch {
        return false;
      }
    });
}

function listing(data: string): string[] | null {
  if (!fs.existsSync(data)) return null;
  return ['', ...fs.readdirSync(data, { recursive: true, encoding: 'utf8' })].map(
    (name) => `${name} ${fs.statSync(path.join(data, name)).mtimeMs}`,
  );
}

async function assertNotRunning(t: ExecutionContext, data: string): Promise<void> {
  const before = listing(data);
  for (const { status, stderr } of [await ctl(data, 'status'), await stop(data)]) {
    t.is(status, 2);
    t.regex(stderr, /^ringlet: No cluster is running in .*\n$/);
  }
  t.deepEqual(listing(data), before);
}

test('`stop` does not advise starting a cluster', async (t) => {
  const data = newPath(t);
  fs.mkdirSync(data, { recursive: true });
  t.regex((await stop(data)).stderr, /Nothing was stopped\.\n$/);
});

test('the servers are ready when `start --background` returns, and closed when `stop` returns', async (t) => {
  const data = newPath(t);
  const { pid, url, redisUrl, pageUrl, logFile } = await start(t, data, '--port', '0', '--page');
  const redis = new Redis(redisUrl, { retryStrategy: () => null });
  t.teardown(() => redis.disconnect());
  t.is(await redis.set('tea', 'green'), 'OK');
  t.is((await fetch(`${url}/ringlet/faults`)).status, 200);
  t.is((await fetch(pageUrl)).status, 200);
  t.is((await ctl(data, 'page')).stdout, `${pageUrl}\n`);
  t.false(fs.readFileSync(logFile, 'utf8').includes(new URL(pageUrl).pathname));
  t.is((await ctl(data, 'kill', 'b,c')).status, 0);
  await t.throwsAsync(redis.set('tea', 'black'));
  t.regex((await start(t, data)).stderr, /already running/);
  t.like(await stop(data), { status: 0, stderr: '' });
  await t.throwsAsync(fetch(url));
  await askUntil(() => !isAlive(pid));
  t.regex(fs.readFileSync(logFile, 'utf8'), /Node b is down.*The cluster has stopped\.\n$/s);
  await assertNotRunning(t, data);
});

test('ctl and stop create nothing in a missing or empty directory', async (t) => {
  const data = newPath(t);
  await assertNotRunning(t, data);
  fs.mkdirSync(data);
  await assertNotRunning(t, data);
});

test('killing a background cluster fails a waiting `ringlet ctl`, and a new start keeps the data', async (t) => {
  const data = newPath(t);
  const { pid } = await start(t, data);
  const waiting = runCommand(['ctl', '--data', data], { input: 'set tea green\nsleep 30m\n' });
  await askUntil(async () => (await ctl(data, 'get', 'tea')).stdout === 'green\n');
  await ctl(data, 'set', 'milk', 'fresh');
  await kill(pid);
  t.is((await waiting).status, 1);
  t.regex((await waiting).stderr, /has stopped/);
  await assertNotRunning(t, data);
  t.is((await start(t, data)).status, 0);
  t.is((await ctl(data, 'get', 'milk')).stdout, 'fresh\n');
});

test('`ringlet stop` does not stop a cluster that an application hosts', async (t) => {
  const dataDir = newPath(t);
  const application = await SharedProcess.start(t, { dataDir });
  const { status, stderr } = await stop(dataDir);
  t.is(status, 2);
  t.regex(stderr, new RegExp(`belongs to process ${application.process.pid}`));
  await application.call((cluster) => cluster.map('items').set('tea', 1));
});

test('`start --background` rejects invalid options before it creates the directory', async (t) => {
  const data = newPath(t);
  for (const args of [
    ['--replication', '3,4,2'],
    ['--durability', 'memory'],
    ['--map', 'users'],
  ]) {
    t.like(await runBriefly([...startArguments(data), ...args]), { status: 2, stdout: '' });
  }
  t.false(fs.existsSync(data));
  t.regex((await runBriefly(['start', '--background'])).stderr, /requires --data/);
});

linuxTest(
  '`start --background` reports a failed startup and leaves no process running',
  async (t) => {
    const data = newPath(t);
    const assertFails = async (message: RegExp, ...args: string[]) => {
      const result = await start(t, data, ...args);
      t.like(result, { status: 2, stdout: '' });
      t.regex(result.stderr, message);
      t.deepEqual(processesOf(data), []);
    };
    await using server = net.createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const port = String((server.address() as net.AddressInfo).port);
    await assertFails(/is in use/, '--redis-port', port);
    await assertFails(/web UI cannot listen/, '--port', '0', '--page', port);
    await using _unshared = await Cluster.open({ dataDir: data });
    await assertFails(/RINGLET_DATADIR_LOCKED/);
  },
);

linuxTest('exactly one of two concurrent `start --background` commands succeeds', async (t) => {
  const data = newPath(t);
  const results = await Promise.all([start(t, data), start(t, data)]);
  t.deepEqual(results.map(({ status }) => status).toSorted(), [0, 2]);
  t.is(processesOf(data).length, 1);
});

linuxTest('the background process exits if the start command is killed first', async (t) => {
  const data = newPath(t);
  const [node, ...args] = commandLine(startArguments(data));
  const launcher = spawn(node!, args, { stdio: 'ignore' });
  const pid = (await askUntil(() => processesOf(data).find((one) => one !== launcher.pid)))!;
  t.teardown(() => kill(pid));
  launcher.kill('SIGKILL');
  t.true(await askUntil(() => !isAlive(pid)));
});

linuxTest('control uses only a private Unix domain socket, and SIGTERM removes it', async (t) => {
  const data = newPath(t);
  const { pid, logFile } = await start(t, data);
  await ctl(data, 'status');
  const socket = path.join(data, 'ringlet.sock');
  t.deepEqual(
    [data, socket, logFile].map((file) => fs.statSync(file).mode & 0o777),
    [0o700, 0o600, 0o600],
  );
  const networkInodes = fs
    .globSync(`/proc/${pid}/net/{tcp,tcp6,udp,udp6}`)
    .flatMap((table) => fs.readFileSync(table, 'utf8').split('\n'))
    .map((row) => Number(row.trim().split(/\s+/)[9]));
  const sockets = fs
    .readdirSync(`/proc/${pid}/fd`)
    .flatMap((name) => fs.statSync(`/proc/${pid}/fd/${name}`, { throwIfNoEntry: false }) ?? [])
    .filter((file) => file.isSocket());
  t.true(sockets.length > 0);
  t.false(sockets.some(({ ino }) => networkInodes.includes(ino)));
  await kill(pid, 'SIGTERM');
  t.false(fs.existsSync(socket));
});

linuxTest("the background process closes its caller's file descriptors", (t) => {
  const data = newPath(t);
  const lock = `${data}.lock`;
  const script = '"$@" 3>"$0" 9>"$0" 40>"$0" 200<"$0"';
  const { stdout } = spawnSync('bash', ['-c', script, lock, ...commandLine(startArguments(data))]);
  const { pid } = JSON.parse(String(stdout));
  t.teardown(() => kill(pid));
  t.false(hasOpen(pid, fs.statSync(lock, { bigint: true })));
});

rootTest('root gives all files to the owner of the data directory', async (t) => {
  const data = newPath(t);
  fs.mkdirSync(data);
  fs.chownSync(data, 1234, 1234);
  await start(t, data);
  t.is((await stop(data)).status, 0);
  const names = fs.readdirSync(data, { recursive: true, encoding: 'utf8' });
  t.deepEqual(
    names.filter((name) => fs.statSync(path.join(data, name)).uid !== 1234),
    [],
  );
});

const remove = (file: string) => fs.rmSync(file, { recursive: true, force: true, maxRetries: 5 });
const losses: Record<string, (data: string) => void> = {
  deleted: remove,
  moved: (data) => fs.renameSync(data, `${data}.old`),
  emptied(data) {
    for (const name of fs.readdirSync(data)) remove(path.join(data, name));
  },
};

for (const [name, lose] of Object.entries(losses)) {
  linuxTest(`the background process exits if its directory is ${name}`, async (t) => {
    const data = newPath(t);
    const { pid } = await start(t, data);
    lose(data);
    await askUntil(() => !isAlive(pid));
    await assertNotRunning(t, data);
    t.is((await start(t, data)).status, 0);
    t.is((await ctl(data, 'set', 'tea', 'green')).status, 0);
  });
}

linuxTest('a background cluster on several disks survives the loss of one directory', async (t) => {
  const nodes = ['a', 'b', 'c'].map((id) => ({ id, rack: id, folder: newPath(t) }));
  await (await Cluster.open({ nodes })).close();
  const { logFile, pid } = await start(t, nodes[0]!.folder);
  remove(path.dirname(logFile));
  // This write makes node a stop. A bucket write would fail if that node were its coordinator.
  const write = ['ctl', '--data', nodes[1]!.folder, '--map', 'drinks', 'set', 'tea', 'green'];
  t.like(await runCommand(write), { status: 0, stderr: '' });
  t.true(isAlive(pid));
});
