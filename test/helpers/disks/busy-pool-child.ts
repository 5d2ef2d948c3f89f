/** Scenarios that occupy libuv's thread pool, and therefore need their own process. Each throws if it fails. */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { pbkdf2, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { mock } from 'node:test';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { gzip } from 'node:zlib';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { BackgroundFsync } from '../../../workers/storage/store/background-fsync.ts';
import { ReplacementFile } from '../../../workers/storage/store/replacement-file.ts';
import { Disk } from '../../../workers/storage/wal/disk.ts';
import {
  readSteps,
  runInBackground,
  truncateSteps,
} from '../../../workers/storage/wal/disk-steps.ts';
import { FileSyncer } from '../../../workers/storage/wal/file-syncer.ts';
import { protectLocks } from '../../../workers/storage/wal/late-close.ts';
import { publishInBackground } from '../../../workers/system/background-publish.ts';
import { setDeadline } from '../../../workers/system/host-time.ts';
import { ioThreads } from '../../../workers/system/io-threads.ts';
import { threadPool } from '../../../workers/system/thread-pool.ts';
import { askUntil } from '../runner/ask-until.ts';
import { IoFaults } from './io-faults.ts';

const [scenario, root] = process.argv.slice(2) as [string, string];
const file = path.join(root, 'file');
const dataDir = path.join(root, 'data');
const options = { nodes: 3, threads: 1, partitions: 8, requestTimeoutMs: 30_000 };
const onThreeDisks = { nodes: [...'abc'].map((id) => ({ id, folder: path.join(root, id) })) };
const smallBudget = { limits: { memoryBytesMax: 160 * 2 ** 20 } };

/** Returns a FIFO, which blocks every reader's open until `release` is called. */
function createFifo(): { name: string; release: () => void } {
  const name = path.join(root, randomBytes(8).toString('hex'));
  execFileSync('mkfifo', [name]);
  const release = (): void => void fs.openSync(name, 'r+');
  process.once('exit', release);
  return { name, release };
}

/** Blocks all four threads of the pool. Returns a function that releases them. */
function blockPool(): () => Promise<unknown> {
  const { name, release } = createFifo();
  for (let count = 0; count < 4; count++) fs.open(name, 'r', () => {});
  return () => {
    release();
    return until(() => !threadPool.isCongested);
  };
}

function until(condition: () => boolean): Promise<boolean> {
  return askUntil(async () => condition(), Boolean);
}

function openCount(): number {
  const links = fs.readdirSync('/proc/self/fd').map((name) => `/proc/self/fd/${name}`);
  return links.filter((link) => fs.existsSync(link) && fs.readlinkSync(link) === file).length;
}

function temporaryFiles(): string[] {
  return fs.readdirSync(root).filter((name) => name.startsWith('file.new'));
}

function sync(syncer: FileSyncer): Promise<Error | null> {
  return new Promise((resolve) => syncer.syncInBackground(resolve));
}

async function useCluster(given: ClusterOptions): Promise<void> {
  const all = { ...options, limits: { bufferBytesMax: 500_000 }, ...given };
  let cluster = await Cluster.open(all);
  blockPool();
  const users = cluster.map<{ email: string }>('users');
  await users.withIndexes({ email: { fields: 'email', unique: true } }).set('ann', { email: 'a' });
  for (let key = 0; key < 100; key++) await cluster.map('large').set(`${key}`, 'x'.repeat(200_000));
  await cluster.node('a').kill();
  await cluster.node('a').restart();
  await cluster.node('b').slowDisk(10_000);
  for (let key = 0; key < 20; key++) await cluster.map('small').set(`${key}`, key);
  await cluster.node('b').slowDisk(0);
  await cluster.close();
  cluster = await Cluster.open(all);
  assert.equal(await cluster.map('large').count(), 100);
  assert.equal(await cluster.map('small').get('19'), 19);
  await cluster.close();
}

function blockPoolAndTwoThreads(): void {
  blockPool();
  for (const _ of [1, 2]) void ioThreads.call('open', [createFifo().name, 'r']);
}

/** Asserts that the warning about a forgotten cluster comes only after `work`, which spans several checks. */
async function warnsAfter(work: (endMs: number) => Promise<unknown>): Promise<void> {
  await Cluster.open({ ...options, dataDir });
  const warned = once(process, 'warning').then(([{ code }]) => code);
  assert.equal(await Promise.race([warned, work(Date.now() + 4000).then(() => 'done')]), 'done');
  assert.equal(await warned, 'RINGLET_STILL_OPEN');
}

const hash = (): Promise<Buffer> => promisify(pbkdf2)('password', 'salt', 100_000, 32, 'sha256');

const scenarios: Record<string, () => Promise<unknown>> = {
  worker: () => useCluster({ dataDir }),
  inline: () => useCluster({ dataDir, threads: 0 }),
  disks: () => useCluster(onThreeDisks),

  async threadRestart() {
    const started = once(process, 'worker');
    const cluster = await Cluster.open({ ...options, dataDir });
    const [worker] = await started;
    blockPool();
    await cluster.map('m').set('k', 1);
    await worker.terminate();
    const write = (): Promise<boolean> =>
      cluster
        .map('m')
        .set('other', 2)
        .then(
          () => true,
          () => false,
        );
    await askUntil(write, Boolean);
    assert.equal(await cluster.map('m').get('k'), 1);
    await cluster.close();
  },

  async host() {
    const cluster = await Cluster.open({ ...options, dataDir, shared: true });
    await cluster.map('m').set('k', 1);
    console.log('ready');
    await once(process.stdin.resume(), 'end');
  },

  async takeover() {
    const host = spawn(process.execPath, [import.meta.filename, 'host', root]);
    await once(host.stdout, 'data');
    blockPool();
    const cluster = await Cluster.open({ ...options, dataDir, shared: true });
    host.kill('SIGKILL');
    await once(host, 'exit');
    assert.equal(await cluster.map('m').get('k'), 1);
    await cluster.map('m').set('k', 2);
    await cluster.close();
  },

  async free() {
    const cluster = await Cluster.open({ ...options, dataDir });
    // Thread IDs count all workers of the process, including nested ones.
    assert.equal(new Worker('', { eval: true }).threadId, options.threads + 1);
    await cluster.close();
  },

  async hanging() {
    await Cluster.open({ ...options, dataDir, limits: { memoryBytesMax: 2 ** 30 } });
    blockPoolAndTwoThreads();
    assert.equal(await sync(new FileSyncer(fs.openSync(file, 'w'), file)), null);
  },

  async hangingDisk() {
    blockPoolAndTwoThreads();
    const cluster = await Cluster.open({ ...options, ...onThreeDisks, ...smallBudget });
    assert.equal(await cluster.map('m').add('k', 1), true);
  },

  async budget() {
    await (await Cluster.open({ ...options, ...smallBudget, dataDir })).close();
    const fifos = Array.from({ length: 6 }, createFifo);
    let [startedCount, readyCount] = [0, 0];
    process.on('worker', (worker) => {
      startedCount++;
      worker.once('message', () => readyCount++);
    });
    const calls = fifos.map(({ name }) => ioThreads.call('open', [name, 'r']));
    // Timers fire in order, so each of these follows the timer that would start another thread.
    for (let seenCount = -1; seenCount < startedCount; ) {
      await until(() => readyCount === startedCount);
      seenCount = startedCount;
      await new Promise<void>((resolve) => setDeadline(resolve, 50));
    }
    assert(startedCount <= 2, `${startedCount} threads have started`);
    for (const { release } of fifos) release();
    await Promise.all(calls);
  },

  async lateError() {
    const descriptor = fs.openSync(file, 'w');
    const syncer = new FileSyncer(descriptor, file);
    const spy = mock.method(fs, 'fdatasync');
    const release = blockPool();
    assert.equal(await sync(syncer), null);
    assert.notEqual(spy.mock.calls[0]!.arguments[0], descriptor);
    IoFaults.inherited().inject({ operation: 'fsync', file, times: 1 });
    await release();
    assert.match(String(await sync(syncer)), /EIO/);
  },

  async overlap() {
    const syncer = new FileSyncer(fs.openSync(file, 'w'), file);
    blockPool();
    await sync(syncer);
    const fault = IoFaults.inherited().inject({ operation: 'fsync', file, times: 1 });
    const background = sync(syncer);
    while (fault.failureCount() === 0);
    assert.throws(() => syncer.syncBlocking(), { code: 'EIO' });
    assert.notEqual(await background, null);
  },

  async fileLimit() {
    execFileSync('prlimit', [`--pid=${process.pid}`, '--nofile=80']);
    const syncer = new FileSyncer(fs.openSync(file, 'w'), file);
    assert.equal(openCount(), 1);
    await sync(syncer);
    const fault = IoFaults.inherited().inject({ operation: 'fsync', file, times: 1 });
    const background = sync(syncer);
    while (fault.failureCount() === 0);
    assert.throws(() => syncer.syncBlocking(), { code: 'EIO' });
    assert.notEqual(await background, null);
  },

  async recovery() {
    const descriptor = fs.openSync(file, 'w+');
    const spies = [mock.method(fs, 'readSync'), mock.method(fs, 'ftruncateSync')];
    for (const isBlocked of [false, true]) {
      fs.writeFileSync(file, 'abcd');
      const release = isBlocked ? blockPool() : null;
      const target = Buffer.alloc(4, '-');
      assert.equal(await runInBackground(readSteps(descriptor, target, 1), new Disk()), 3);
      await runInBackground(truncateSteps(descriptor, 1), new Disk());
      fs.appendFileSync(file, 'new');
      await release?.();
      assert.equal(`${target} ${fs.readFileSync(file, 'utf8')}`, 'bcd- anew');
    }
    for (const spy of spies)
      assert(spy.mock.calls.every((call) => call.arguments[0] !== descriptor));
  },

  async replacement() {
    const replacement = new ReplacementFile(file);
    replacement.create({
      clusterId: 'c',
      nodeId: 'a',
      incarnation: 1,
      durability: 'full',
      isClean: true,
      bootId: '',
      writtenNumber: 0,
    });
    replacement.connection.exec('CREATE TABLE locked (a)');
    const spies = [mock.method(fs, 'openSync'), mock.method(fs, 'closeSync')];
    await runInBackground(replacement.syncSteps(), new Disk());
    for (const spy of spies) assert.equal(spy.mock.callCount(), 0);
  },

  async staleTemporary() {
    const names = { name: file, unfinished: `${file}.new` };
    for (const step of [1, 2, 3, 4]) {
      fs.writeFileSync(`${names.unfinished}-crashed`, '');
      let release: (() => Promise<unknown>) | undefined;
      let count = 0;
      await publishInBackground(names, 'old', () => {
        if (++count === step) release = blockPool();
        return true;
      });
      fs.writeFileSync(names.unfinished, 'of another process');
      await release!();
      assert.equal(fs.readFileSync(names.unfinished, 'utf8'), 'of another process');
      assert.deepEqual(temporaryFiles(), ['file.new']);
      fs.rmSync(names.unfinished);
    }
  },

  async descriptors() {
    fs.writeFileSync(file, '');
    const fsync = new BackgroundFsync(file, 'file');
    const release = blockPool();
    fsync.start(new Disk(), () => {});
    fsync.close();
    assert.equal(openCount(), 2);
    await until(() => openCount() === 1);
    const restarted = { name: file, open: true };
    protectLocks(restarted);
    await release();
    assert.equal(openCount(), 1);
    restarted.open = false;
    await until(() => openCount() === 0);
  },

  async staleRename() {
    const names = { name: file, unfinished: `${file}.new` };
    let release: (() => Promise<unknown>) | undefined;
    await publishInBackground(names, 'old', () => {
      if (temporaryFiles().length > 0) release ??= blockPool();
      return true;
    });
    await publishInBackground(names, 'new', () => true);
    await release!();
    assert.equal(fs.readFileSync(file, 'utf8'), 'new');
  },

  hashing: () =>
    warnsAfter(async (endMs) => {
      while (Date.now() < endMs) await hash();
    }),

  compressing: () =>
    warnsAfter(async (endMs) => {
      const bytes = randomBytes(1_000_000);
      while (Date.now() < endMs) await promisify(gzip)(bytes);
    }),

  queued: () =>
    warnsAfter(async (endMs) => {
      const { name, release } = createFifo();
      const code = `for (let i = 0; i < 4; i++) require('fs').open(${JSON.stringify(name)}, () => {});
        require('worker_threads').parentPort.postMessage(0);`;
      const worker = new Worker(code, { eval: true });
      await once(worker, 'message');
      worker.unref();
      setTimeout(release, endMs - Date.now()).unref();
      await hash();
    }),
};

await scenarios[scenario]!();
process.exit();
