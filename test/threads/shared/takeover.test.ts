/**
 * Tests failover in a shared data directory when the host process exits. `npm run verify -- shared-kills`
 * covers more cases.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { Cluster, json, type RingletError } from '../../../lib/index.ts';
import { ProcessClient } from '../../../workers/shared/process-client.ts';
import { findOwner } from '../../../workers/storage/directory/directory-lock.ts';
import { SOCKET_FILE } from '../../../workers/storage/directory/socket-path.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('failover: a client process becomes the host when the host is killed', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await SharedProcess.start(t, { dataDir });
  await first.call((cluster) => cluster.map('items').set('a', 1));
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const items = cluster.map<number>('items');
  t.is(await items.get('a'), 1);
  await items.set('b', 2);
  await using hasty = await Cluster.open({ ...sharedOptions, dataDir, requestTimeoutMs: 1 });
  const bucket = cluster.bucket<number>('bucket', { codec: json() });
  await bucket.put('c', 3);

  // A watch reports the gap that the failover causes. A job queue rescans for the jobs that it missed.
  const changes = items.watch();
  const change = changes.next();
  const jobs = new JobQueue<string>(cluster, 'jobs');
  const done: string[] = [];
  const stop = new AbortController();
  const work = jobs.work((task) => void done.push(task), { signal: stop.signal });
  await jobs.add('before', { id: 'before' });
  await askUntil(() => done.length === 1);

  // Requests of all kinds are in flight, and others start while there is no host.
  await first.suspend();
  const written = items.set('e', 5);
  const readings = [items.get('a'), items.get('b'), items.update('d', (count = 3) => count + 1)];
  const read = bucket.get('c');
  const listed = items.count({ prefix: 'a' });
  await new Promise(setImmediate);
  await first.kill();
  const codeOf = (error: RingletError) => error.code;
  const isUnavailable = (code: unknown) => code === 'RINGLET_UNAVAILABLE';
  await askUntil(() => hasty.map('items').get('a').catch(codeOf), isUnavailable);
  // A watch waits beyond the request timeout.
  const later = hasty.map('later').watch().next();
  readings.push(items.update('d', (count = 0) => count + 1));
  // The write is in doubt. The other requests are retried automatically.
  await t.throwsAsync(written, { code: 'RINGLET_NODE_STOPPED', message: /host process .* exited/ });
  t.deepEqual(await Promise.all(readings), [1, 2, 4, 5]);
  t.deepEqual((await read).siblings, [3]);
  t.is(await listed, 1);
  await cluster.map('later').set('f', 6);
  t.like(await later, { value: { key: 'f', value: 6 } });
  await t.throwsAsync(change, { code: 'RINGLET_WATCH_BEHIND' });
  await jobs.add('after', { id: 'after' });
  await askUntil(() => done.length === 2);
  t.deepEqual(done, ['before', 'after']);
  stop.abort();
  await work;
  // Now this process runs the nodes.
  t.truthy(await cluster.client());
});

test("jobs run although the host's request timeout is too short for any request", async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const options = { ...sharedOptions, dataDir };
  await using host = await Cluster.open({ ...options, requestTimeoutMs: 1 });
  await host.network.setDefault({ latencyMs: 5 });
  await using cluster = await Cluster.open(options);
  const jobs = new JobQueue<string>(cluster, 'jobs');
  const done: string[] = [];
  const stop = new AbortController();
  const work = jobs.work((task) => void done.push(task), { signal: stop.signal });
  await jobs.add('task', { id: 'task' });
  await askUntil(() => done.length > 0);
  stop.abort();
  await work;
  t.deepEqual(done, ['task']);
});

test('writes that timed out while the host was suspended are not applied when it resumes [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const items = cluster.map<string>('items');
  await items.set('a', 'one');
  await host.suspend();
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  // These writes overflow the socket buffer, so the host receives their cancellations late.
  const value = 'late'.padEnd(1_000_000);
  const writes = keys.map((key) => items.set(key, value, { timeoutMs: 300 }));
  const ends = await Promise.allSettled(writes);
  t.true(ends.every(({ status }) => status === 'rejected'));
  host.process.kill('SIGCONT');
  // A request that comes after them is answered after them.
  await items.set('a', 'two', { timeoutMs: 60_000 });
  t.is(await items.count(), 1);
});

test('failover: a client neither creates nor joins a different cluster if the data directory has disappeared [slow]', async (t) => {
  const folder = temporaryFolder(t);
  const dataDir = path.join(folder, 'data');
  const elsewhere = path.join(folder, 'elsewhere');
  const first = await SharedProcess.start(t, { dataDir });
  await first.call((cluster) => cluster.map('items').set('a', 1));
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const items = cluster.map<number>('items');
  t.is(await items.get('a'), 1);
  fs.renameSync(dataDir, elsewhere);
  await first.kill();
  const gone = { code: 'RINGLET_UNAVAILABLE', message: /Put the original data directory back/ };
  await t.throwsAsync(items.get('a', { timeoutMs: 500 }), gone);
  t.false(fs.existsSync(dataDir));
  // The client also rejects a cluster that another process has created at the same path.
  const other = await SharedProcess.start(t, { dataDir });
  await other.call((own) => own.map('items').set('a', 2));
  await t.throwsAsync(items.get('a', { timeoutMs: 500 }), gone);
  await other.kill();
  fs.rmSync(dataDir, { recursive: true });
  fs.renameSync(elsewhere, dataDir);
  t.is(await items.get('a', { timeoutMs: 60_000 }), 1);
});

test('failover: a process with host: false waits for another process to become the host [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const guest = { ...sharedOptions, dataDir, host: false, requestTimeoutMs: 500 };
  const nobody = { code: 'RINGLET_UNAVAILABLE', message: /`host: false`/ };
  await t.throwsAsync(Cluster.open(guest), nobody);
  t.false(fs.existsSync(dataDir));
  fs.mkdirSync(dataDir);
  await t.throwsAsync(Cluster.open(guest), { ...nobody, message: /only as a client/ });
  t.false(fs.existsSync(path.join(dataDir, 'cluster.json')));
  await t.throwsAsync(Cluster.open({ ...guest, shared: false }), {
    code: 'RINGLET_OPTION_INVALID',
  });
  const first = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...guest, requestTimeoutMs: 60_000 });
  const items = cluster.map<number>('items');
  await items.set('a', 1);
  await first.kill();
  await t.throwsAsync(items.get('a', { timeoutMs: 500 }), { code: 'RINGLET_UNAVAILABLE' });
  t.is(findOwner(dataDir), null);
  await SharedProcess.start(t, { dataDir });
  t.is(await items.get('a', { timeoutMs: 60_000 }), 1);
});

const rootTest = needing('root', process.getuid?.() === 0, test);

rootTest(
  "failover: root does not become the host of another user's data directory [slow]",
  async (t) => {
    const dataDir = path.join(temporaryFolder(t), 'data');
    const first = await SharedProcess.start(t, { dataDir });
    fs.chownSync(path.join(dataDir, SOCKET_FILE), 1234, 1234);
    await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
    const items = cluster.map<number>('items');
    await items.set('a', 1);
    await first.kill();
    await t.throwsAsync(items.get('a', { timeoutMs: 500 }), { code: 'RINGLET_UNAVAILABLE' });
    t.is(findOwner(dataDir), null);
  },
);

test('failover: the process that joined last becomes the host [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await SharedProcess.start(t, { dataDir });
  const older = await SharedProcess.start(t, { dataDir });
  // The older process waits longer for each process that joined after it.
  const join = (mayHost: boolean) =>
    ProcessClient.join(fs.realpathSync(dataDir), 60_000, { mayHost }) as Promise<ProcessClient>;
  const between = await Promise.all(Array.from({ length: 8 }, () => join(true)));
  const guest = await join(false);
  t.teardown(() => [...between, guest].forEach((client) => void client.close()));
  const youngest = await SharedProcess.start(t, { dataDir });
  await first.kill();
  // A write that is sent before the host's exit is detected would fail.
  await older.call((cluster) => cluster.map('items').get('a', { timeoutMs: 60_000 }));
  t.is(findOwner(dataDir)?.pid, youngest.process.pid!);
});

test('failover: a client can still close and exit if the data directory cannot be reopened [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await SharedProcess.start(t, { dataDir });
  const { href } = new URL('../../../lib/index.ts', import.meta.url);
  const options = JSON.stringify({ ...sharedOptions, dataDir, requestTimeoutMs: 2000 });
  const program = `
    const { Cluster } = await import('${href}');
    const cluster = await Cluster.open(${options});
    console.log('open');
    await new Promise((resolve) => process.stdin.once('end', resolve).resume());
    await cluster.map('items').get('a').catch(({ code }) => console.log(code));
    await cluster.close();
    console.log('closed');`;
  const given = ['--no-warnings', '--input-type=module', '--eval', program];
  const child = spawn(process.execPath, given, { stdio: ['pipe', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.on('data', (part) => {
    output += part;
  });
  await askUntil(() => output.includes('open'));
  fs.writeFileSync(path.join(dataDir, 'cluster.json'), 'damaged');
  await first.kill();
  child.stdin.end();
  t.deepEqual(await once(child, 'exit'), [0, null]);
  t.regex(output, /RINGLET_UNAVAILABLE\nclosed/);
});

test('failover: no request fails when the host shuts down gracefully [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir, requestTimeoutMs: 30_000 });
  const counts = cluster.map<number>('counts');
  const bucket = cluster.bucket<number>('bucket', { codec: json() });
  let isClosed = false;
  const count = async (index: number) => {
    let own = 0;
    for (; !isClosed; own++) {
      await counts.update(`${index}`, (found = 0) => found + 1);
      await bucket.set(`${index}`, own);
    }
    // This update goes to the new host.
    t.is(await counts.update(`${index}`, (found = 0) => found + 1), own + 1);
    t.deepEqual((await bucket.get(`${index}`)).siblings, [own - 1]);
  };
  const counting = Promise.all(Array.from({ length: 8 }, (_, index) => count(index)));
  await askUntil(async () => ((await counts.get('7')) ?? 0) > 10);
  await first.call((remote) => remote.close());
  isClosed = true;
  await counting;
  t.truthy(await cluster.client());
});
