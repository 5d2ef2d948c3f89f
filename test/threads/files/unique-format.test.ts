/**
 * The first unique index raises `cluster.json` to format 6, which earlier releases refuse. Every copy of
 * the data keeps that format.
 */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { FollowedSource } from '../../../workers/backup/follow/followed-source.ts';
import { snapshotDirectory } from '../../../workers/backup/snapshot/directory-snapshot.ts';
import { findCluster, writeCluster } from '../../../workers/directory/cluster-file.ts';
import { searchCluster } from '../../../workers/directory/cluster-search.ts';
import { ThreadFleet } from '../../../workers/host/thread-fleet.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { fillFolders, unmount } from '../../helpers/store/several-folders.ts';

function formatOf(...names: string[]): number {
  return JSON.parse(fs.readFileSync(path.join(...names, 'cluster.json'), 'utf8')).format;
}

async function declareUnique(cluster: Cluster): Promise<void> {
  const users = cluster.map('users', { indexes: { byEmail: { fields: 'email', unique: true } } });
  await users.set('ann', { email: 'ann@example.com' });
}

test('only a unique index raises the format, and later changes keep it', async (t) => {
  const site = new FollowedCluster(t);
  const { dataDir } = site;
  const formats = () => [formatOf(dataDir), formatOf(dataDir, 'marks')];
  {
    await using cluster = await site.open();
    await cluster.map('posts', { indexes: { byTag: { fields: 'tag' } } }).set('a', { tag: 'x' });
    t.deepEqual(formats(), [5, 5]);
    await declareUnique(cluster);
    t.deepEqual(formats(), [6, 6]);
    await cluster.map('users').removeIndex('byEmail');
    await (await cluster.plan().join('late').commit()).done;
  }
  await site.write({ green: 1 });
  t.deepEqual(formats(), [6, 6]);
  fs.rmSync(path.join(dataDir, 'cluster.json'));
  await runCommand(['recover', dataDir, '--yes']);
  t.deepEqual(formats(), [6, 6]);
});

test('a unique index is not stored if the format cannot be raised', async (t) => {
  const site = new FollowedCluster(t);
  await using cluster = await site.open();
  const obstacle = path.join(site.dataDir, 'cluster.json.new');
  // A background write may be using that name.
  await askUntil(
    () => !fs.existsSync(obstacle) && Boolean(fs.mkdirSync(obstacle, { recursive: true })),
  );
  await t.throwsAsync(declareUnique(cluster), { code: 'RINGLET_DATADIR' });
  const error = await t.throwsAsync(declareUnique(cluster));
  t.like(error, { code: 'RINGLET_DATADIR', definite: true });
  await cluster.map('users').setMany([
    ['bob', { email: 'same' }],
    ['eve', { email: 'same' }],
  ]);
  await cluster.map('users').delete('eve');
  fs.rmdirSync(obstacle);
  await declareUnique(cluster);
  t.is(formatOf(site.dataDir), 6);
});

test('opening a map with a unique index raises an outdated format', async (t) => {
  const site = new FollowedCluster(t);
  {
    await using cluster = await site.open();
    await declareUnique(cluster);
  }
  writeCluster(site.dataDir, { ...findCluster(site.dataDir)!, format: 5 });
  await site.write({ green: 1 });
  t.is(formatOf(site.dataDir), 6);
});

test('every data directory gets the format, also one that was away', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const mount = unmount(folders[2]!);
  {
    await using cluster = await Cluster.open(options);
    await declareUnique(cluster);
    t.deepEqual([formatOf(folders[0]!), formatOf(folders[1]!)], [6, 6]);
  }
  mount();
  writeCluster(folders[2]!, { ...findCluster(folders[2]!)!, revision: 1000 });
  t.like(searchCluster(folders)!.cluster, { revision: 1000, format: 6 });
  await (await Cluster.open(options)).close();
  t.deepEqual(
    folders.map((folder) => formatOf(folder)),
    [6, 6, 6],
  );
});

test('a client process raises the format, also after a failover', async (t) => {
  const { dataDir } = new FollowedCluster(t);
  const first = await SharedProcess.start(t, { dataDir });
  const second = await SharedProcess.start(t, { dataDir });
  await first.kill();
  await second.call((cluster) => cluster.map('teas').get('green'));
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  t.is(formatOf(dataDir), 5);
  await declareUnique(cluster);
  t.is(formatOf(dataDir), 6);
});

test.serial(
  'a backup and its restore have the format of an index that was declared meanwhile',
  async (t) => {
    const site = new FollowedCluster(t);
    await site.write({ green: 1 });
    await using cluster = await site.open();
    const { callAll } = ThreadFleet.prototype;
    t.teardown(() => Object.assign(ThreadFleet.prototype, { callAll }));
    ThreadFleet.prototype.callAll = async function (this: ThreadFleet, name, ...parameters) {
      // The backup has copied the stores, and is about to take its cut.
      if (name === 'holdTurns') await declareUnique(cluster);
      return Reflect.apply(callAll, this, [name, ...parameters]);
    };
    await cluster.backup(site.target);
    const restored = path.join(site.parent, 'restored');
    await Cluster.restore(site.target, restored);
    t.deepEqual([formatOf(site.target), formatOf(restored)], [6, 6]);
    await using copy = await Cluster.open({ dataDir: restored, threads: 0 });
    t.deepEqual(await copy.map('users').indexNames(), ['byEmail']);
  },
);

test('a continuous backup follows the format', async (t) => {
  const site = new FollowedCluster(t);
  await site.write({ green: 1 });
  const follower = await site.follow();
  await using cluster = await site.open();
  await follower.pass();
  await follower.pass();
  t.is(formatOf(site.latest), 5);
  await declareUnique(cluster);
  await askUntil(async () => (await follower.pass()).status !== 'waiting');
  t.is(formatOf(site.latest), 6);
  const restored = path.join(site.parent, 'restored');
  await Cluster.restore(site.target, restored);
  t.is(formatOf(restored), 6);
});

test.serial('a snapshot has the format that the source had at its cut', async (t) => {
  const site = new FollowedCluster(t);
  await site.write({ green: 1 });
  const { readCluster } = FollowedSource.prototype;
  t.teardown(() => Object.assign(FollowedSource.prototype, { readCluster }));
  let readCount = 0;
  FollowedSource.prototype.readCluster = function () {
    const cluster = readCluster.call(this);
    // The second read is the last one before the cut.
    if (++readCount === 2) writeCluster(site.dataDir, { ...cluster, format: 6 });
    return cluster;
  };
  fs.mkdirSync(path.join(site.target, 'marks'), { recursive: true });
  const { signal } = new AbortController();
  t.is((await snapshotDirectory(site.dataDir, site.target, { signal })).format, 6);
});
