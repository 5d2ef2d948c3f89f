/** Nodes that start, join or are killed while an fsync of their files is held. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';
import { openFilesIn, refersTo } from '../../helpers/store/open-files.ts';
import { flipByte, temporaryFolder } from '../../helpers/store/store-fixture.ts';

const posixTest = needing('a POSIX file system', process.platform !== 'win32', test.serial);

/** The nodes run on this thread, so that the tests can intercept their fsyncs. */
const options = { nodes: 3, partitions: 8, threads: 0, requestTimeoutMs: 30_000 } as const;

async function openCluster(t: ExecutionContext) {
  const dataDir = temporaryFolder(t);
  const cluster = await Cluster.open({ ...options, ...neverIdle, dataDir });
  t.teardown(() => cluster.close());
  const counts = cluster.map<number>('counts');
  await counts.set('visits', 0);

  /** Holds the next background fsync of a file, and resolves to the function that releases it. */
  const holdFsync = (name: string) =>
    new Promise<() => void>((resolve) => {
      const { fdatasync } = fs;
      const restore = () => void Object.assign(fs, { fdatasync });
      const hold = (descriptor: number, callback: fs.NoParamCallback) => {
        if (!refersTo(descriptor, path.join(dataDir, name))) return fdatasync(descriptor, callback);
        restore();
        const released = Promise.withResolvers<void>();
        void released.promise.then(() => fdatasync(descriptor, callback));
        t.teardown(released.resolve);
        resolve(released.resolve);
      };
      Object.assign(fs, { fdatasync: hold });
      t.teardown(restore);
    });

  const assertServes = async () => {
    const count = (await counts.get('visits'))! + 1;
    await counts.set('visits', count);
    t.is(await counts.get('visits'), count);
  };
  const openFiles = () =>
    openFilesIn(dataDir).filter((file) => path.basename(file).startsWith('b.'));
  return { dataDir, cluster, node: cluster.node('b'), holdFsync, assertServes, openFiles };
}

/** Opens a cluster in which node b is in the middle of a restart. */
async function openStarting(t: ExecutionContext, name = 'b.db-wal') {
  const fixture = await openCluster(t);
  await fixture.node.kill();
  const held = fixture.holdFsync(name);
  const started = fixture.node.restart();
  started.catch(() => {});
  return { ...fixture, started, release: await held };
}

for (const name of ['b.db-log0', 'b.db-wal']) {
  test.serial(`other nodes serve requests while a starting node fsyncs ${name}`, async (t) => {
    const { cluster, node, assertServes, started, release } = await openStarting(t, name);
    await assertServes();
    t.false(node.isUp);
    release();
    await started;
    await cluster.node('a').kill();
    await assertServes();
  });
}

for (const name of ['d.db.new', 'cluster.json.new']) {
  test.serial(`other nodes serve requests while a join fsyncs ${name}`, async (t) => {
    const { cluster, holdFsync, assertServes } = await openCluster(t);
    const held = holdFsync(name);
    const joined = cluster.plan().join('d').commit();
    const release = await held;
    await assertServes();
    release();
    await joined;
    t.true(cluster.node('d').isUp);
  });
}

posixTest(
  'a second kill() and a wipe() wait until the files of a killed node are closed',
  async (t) => {
    const { dataDir, node, holdFsync, assertServes, openFiles } = await openCluster(t);
    const held = holdFsync('b.db');
    const kills = [node.kill().then(openFiles), node.kill().then(openFiles)];
    const wiped = node.wipe();
    const release = await held;
    await assertServes();
    t.true(fs.existsSync(path.join(dataDir, 'b.db')));
    release();
    t.deepEqual(await Promise.all(kills), [[], []]);
    await wiped;
    t.false(fs.readdirSync(dataDir).some((name) => name.startsWith('b.')));
  },
);

test.serial('killing a starting node cancels the start and closes its files', async (t) => {
  const { node, started, release, assertServes, openFiles } = await openStarting(t);
  const killed = node.kill();
  await assertServes();
  release();
  await killed;
  t.deepEqual(openFiles(), []);
  await t.throwsAsync(started, { code: 'RINGLET_NODE_STOPPED' });
});

test.serial('a second restart() of a node supersedes a restart that is in progress', async (t) => {
  const { node, started, release, assertServes } = await openStarting(t);
  const second = node.restart();
  await assertServes();
  release();
  await second;
  t.true(node.isUp);
  await t.throwsAsync(started, { code: 'RINGLET_NODE_STOPPED' });
});

test.serial('closing the cluster cancels the start of a node and closes its files', async (t) => {
  const { cluster, started, release, openFiles } = await openStarting(t);
  const closed = cluster.close();
  release();
  await closed;
  t.deepEqual(openFiles(), []);
  await t.throwsAsync(started);
});

test.serial('pause(), resume() and backup() wait for a node that is still starting', async (t) => {
  const { cluster, node, started, release, assertServes } = await openStarting(t);
  const dataDir = path.join(temporaryFolder(t), 'backup');
  const calls = [node.skewClock(5), node.pause(), node.resume(), cluster.backup(dataDir)];
  await assertServes();
  release();
  await Promise.all([started, ...calls]);
  await using restored = await Cluster.open({ ...options, dataDir });
  t.is(await restored.map('counts').get('visits'), 1);
});

test.serial(
  'a node with a corrupt write-ahead log entry restarts, and no acknowledged write is lost',
  async (t) => {
    const { dataDir, cluster, node, assertServes } = await openCluster(t);
    await cluster.node('a').kill();
    for (let count = 0; count < 3; count++) await assertServes();
    await node.kill();
    const log = path.join(dataDir, 'b.db-log0');
    flipByte(log, fs.readFileSync(log).indexOf('visits'));
    await Promise.all([node.restart(), cluster.node('a').restart()]);
    t.is(await cluster.map('counts').get('visits'), 3);
  },
);
