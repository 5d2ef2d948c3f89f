/** Tests a running cluster whose directories disappear, return, are replaced and are added. */

import fs from 'node:fs';
import path from 'node:path';
import { Cluster, type ClusterEvent } from '../../../lib/index.ts';
import { SettledMark } from '../../../lib/maps/sequencer/recovery/fences/settled-mark.ts';
import { findCluster } from '../../../workers/storage/directory/cluster-file.ts';
import { examineDirectory, troubleOf } from '../../../workers/storage/directory/cluster-search.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import {
  destroy,
  eventsOf,
  fillFolders,
  isNews,
  planFolders,
  setInTheEnd,
  setItems,
  unhurried,
  unmount,
  valuesOf,
  writeRound,
} from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('a cluster on two disks survives the loss of one and, after it returns, the loss of the other [slow]', async (t) => {
  const { folders, options } = await fillFolders(t, ['ac', 'b']);
  await using cluster = await Cluster.open(options);
  const events = eventsOf(cluster);
  t.regex(await cluster.metrics(), /^ringlet_on_one_disk 0$/m);
  const mount = unmount(folders[0]!);
  t.like(await events.next(isNews('disks', 'one')), { folder: folders[1], node: 'b' });
  await setInTheEnd(cluster, 2);
  await askUntil(() => events.all.some(isNews('folder', 'missing')));
  const metrics = await cluster.metrics();
  t.regex(metrics, /^ringlet_on_one_disk 1$/m);
  t.true(metrics.includes(`ringlet_folder_ok{folder="${folders[0]}"} 0`));
  t.false(fs.existsSync(folders[0]!));

  mount();
  await events.next(isNews('folder', 'ok'));
  t.deepEqual(await valuesOf(cluster), [2]);
  await events.next(isNews('disks', 'two'));
  destroy(folders[1]!);
  await events.next(isNews('disks', 'one'));
  t.deepEqual(await askUntil(() => valuesOf(cluster).catch(() => null)), [2]);
  await setInTheEnd(cluster, 3);
});

test('a cluster on three disks cannot lose another disk until a replacement has caught up', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  await using cluster = await Cluster.open(options);
  const events = eventsOf(cluster);
  await cluster.network.partition([['a', 'c'], ['b']]);
  await cluster.node('b').wipe();
  await cluster.node('b').restart();
  t.like(await events.next(isNews('disks', 'one')), { node: 'b', folder: folders[1] });
  t.true((await cluster.disks()).isOnOneDisk);
  await cluster.network.heal();
  t.like(await events.next(isNews('disks', 'two')), { node: 'b' });
  t.like(await cluster.disks(), { isOnOneDisk: false, sinceMs: null });
  destroy(folders[2]!);
  await setInTheEnd(cluster, 2);
  t.deepEqual(await valuesOf(cluster), [2]);
});

test('a node that was excluded from quorums is marked as behind until anti-entropy has finished [slow]', async (t) => {
  const { folders, options } = await fillFolders(t, ['ac', 'b']);
  const mount = unmount(folders[0]!);
  await using cluster = await Cluster.open(options);
  await setItems(cluster, 2);
  await cluster.network.partition([['a', 'c'], ['b']]);
  mount();
  await askUntil(() => cluster.node('a').isUp);
  t.like(await cluster.node('a').stats(), { counters: { behindCount: 8 } });
});

test('only wipe recreates a lost directory, and the old directory is not used if it returns [slow]', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const mount = unmount(folders[2]!);
  {
    await using cluster = await Cluster.open(options);
    await cluster.map('items').delete('k0');
    await cluster.node('c').wipe();
    await cluster.node('c').restart();
    // A repair skips a partition whose nodes are slow, and hints may still be in flight.
    await askUntil(
      () => cluster.repair(),
      ({ isComplete }) => isComplete,
    );
    const report = await askUntil(
      () => cluster.verify(),
      ({ divergedCount }) => divergedCount === 0,
    );
    t.is(report.downCount, 0);
  }
  const old = { dataDir: `${folders[2]}-away` };
  await t.throwsAsync(Cluster.open(old), {
    code: 'RINGLET_DATADIR_FOREIGN',
    message: /out of date, because the cluster stopped using it/,
  });
  {
    // Opening the outdated disk must not attach a directory that has newer data.
    const file = findCluster(old.dataDir)!;
    t.like(troubleOf(examineDirectory(folders[0]!), file, file.folders[0]!), { status: 'foreign' });
  }
  mount();
  await using cluster = await Cluster.open({ dataDir: folders[2], ...unhurried });
  t.like((await cluster.disks()).folders[2], { status: 'foreign' });
  t.false(cluster.node('c').isUp);
  t.is(await cluster.map('items').get('k0'), undefined);
});

test('migration: a single-directory cluster moves to two disks while it accepts writes [slow]', async (t) => {
  const dataDir = fs.realpathSync(temporaryFolder(t));
  const [folder] = planFolders(t, ['d']).folders;
  await writeRound({ dataDir, nodes: 3, partitions: 8, ...unhurried }, 1);
  let value = 1;
  {
    await using cluster = await Cluster.open({ dataDir, ...unhurried });
    const events = eventsOf(cluster);
    t.true((await cluster.disks()).isOnOneDisk);
    const change = await cluster.plan().replace('c', 'd', { folder, rack: 'second' }).commit();
    let isDone = false;
    const done = change.done.then(() => {
      isDone = true;
    });
    while (!isDone) await setItems(cluster, ++value);
    await done;
    await events.next(isNews('disks', 'two'));
    const racks = cluster.ring().members.map(({ id, rack }) => `${id} ${rack}`);
    t.deepEqual(racks, ['a disk:1', 'b disk:1', 'd disk:second']);
  }
  await writeRound({ dataDir, nodes: 3, ...unhurried }, ++value);
  fs.rmSync(dataDir, { recursive: true });
  const nodes = [{ id: 'd', folder }, { id: 'a' }, { id: 'b' }];
  await using cluster = await Cluster.open({ dataDir, nodes, ...unhurried });
  t.deepEqual(await valuesOf(cluster), [value]);
});

test('the nodes of a failed disk can be removed, which also drops its directory [slow]', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const [folder] = planFolders(t, ['d']).folders;
  unmount(folders[0]!);
  await using cluster = await Cluster.open(options);
  await (await cluster.plan().remove('a').join('d', { folder }).commit()).done;
  const paths = (await cluster.disks()).folders.map(({ path }) => path);
  t.deepEqual(paths, [folders[1], folders[2], folder]);
  t.deepEqual(await valuesOf(cluster), [1]);
});

test('a backup has all nodes in one directory, even while a disk is unavailable [slow]', async (t) => {
  const { folders, options } = await fillFolders(t, ['ac', 'b']);
  const copy = path.join(temporaryFolder(t), 'copy');
  unmount(folders[0]!);
  await using cluster = await Cluster.open(options);
  await setItems(cluster, 2);
  await cluster.backup(copy);
  await using opened = await Cluster.open({ dataDir: copy, ...unhurried });
  t.deepEqual(await valuesOf(opened), [2]);
  t.like(await opened.disks(), { isOnOneDisk: true, folders: { length: 1 } });
});

test('a backup is rejected while too many disks are unavailable [slow]', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const copy = path.join(temporaryFolder(t), 'copy');
  await using cluster = await Cluster.open(options);
  for (const folder of folders.slice(1)) unmount(folder);
  await askUntil(async () =>
    (await cluster.disks()).folders.slice(1).every(({ status }) => status === 'missing'),
  );
  await t.throwsAsync(cluster.backup(copy), { code: 'RINGLET_DATADIR', message: /disk2/ });
  t.false(fs.existsSync(copy));
});

test('failover: a client process becomes the host although the first data directory is missing [slow]', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const host = await SharedProcess.start(t, options);
  await using cluster = await Cluster.open({ ...options, shared: true });
  const events = eventsOf(cluster);
  unmount(folders[0]!);
  await events.next(isNews('folder', 'missing'));
  {
    await using later = await Cluster.open({ ...options, shared: true, host: false });
    await setItems(later, 2);
  }
  await host.kill();
  t.deepEqual(await valuesOf(cluster), [2]);
  await setItems(cluster, 3);
  t.like((await cluster.disks()).folders, [{ status: 'missing' }, { status: 'ok' }]);
  t.false(fs.existsSync(folders[0]!));
});

test('with one thread for each disk, the nodes of a disk run on the same thread', async (t) => {
  const { options } = planFolders(t, ['ab', 'cd']);
  await using cluster = await Cluster.open({ ...options, threads: 2 });
  const ids = (await cluster.stats()).map(({ nodes }) => nodes.map(({ id }) => id).join(''));
  t.deepEqual(ids, ['ab', 'cd']);
});

test('disk redundancy is not reported as restored while the directories share a device [slow]', async (t) => {
  const { folders, options } = planFolders(t, ['a', 'b', 'c'], false);
  await writeRound(options, 1);
  await using cluster = await Cluster.open(options);
  await cluster.network.partition([['a', 'c'], ['b']]);
  await cluster.node('b').wipe();
  await cluster.node('b').restart();
  const events = eventsOf(cluster);
  await events.next(isNews('disks', 'one'));
  const earlierCount = events.all.length;
  await cluster.network.heal();
  await askUntil(async () => (await cluster.disks()).sinceMs === null);
  const isVerdict = (event: ClusterEvent) => event.type === 'disks' || event.type === 'folder';
  const verdict = await askUntil(() => events.all.slice(earlierCount).find(isVerdict));
  t.like(verdict, { status: 'shared', folder: folders[1] });
  t.false(events.all.some(isNews('disks', 'two')));
});

for (const outdated of [0, 1]) {
  test(`a listing on only the outdated one of two disks deletes no item (disk ${outdated}) [slow]`, async (t) => {
    const { folders, options } = await fillFolders(t, ['ac', 'b']);
    const keysOf = (cluster: Cluster) => Array.fromAsync(cluster.map('later').keys());
    // The settled mark would restore the item even if a fence had voided it.
    const { onCommit } = SettledMark.prototype;
    t.teardown(() => Object.assign(SettledMark.prototype, { onCommit }));
    SettledMark.prototype.onCommit = () => {};
    {
      await using cluster = await Cluster.open(options);
      const events = eventsOf(cluster);
      await setItems(cluster, 2);
      await cluster.repair();
      const mount = unmount(folders[outdated]!);
      await events.next(isNews('disks', 'one'));
      await askUntil(() =>
        cluster
          .map('later')
          .set('item', 1)
          .then(
            () => true,
            () => false,
          ),
      );
      await cluster.close();
      mount();
    }
    const mount = unmount(folders[1 - outdated]!);
    {
      await using cluster = await Cluster.open(options);
      t.deepEqual(await keysOf(cluster), []);
    }
    mount();
    await using cluster = await Cluster.open(options);
    await cluster.repair();
    t.deepEqual(await keysOf(cluster), ['item']);
  });
}
