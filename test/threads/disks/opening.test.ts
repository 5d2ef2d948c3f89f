/**
 * Tests opening a cluster with several directories when one is missing, foreign, rolled back or
 * misconfigured.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster, type ClusterEvent } from '../../../lib/index.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { faultyThreads, injectFault } from '../../helpers/cluster/thread-faults.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { snapshotOf } from '../../helpers/store/data-folder.ts';
import {
  eventsOf,
  fillFolders,
  planFolders,
  setItems,
  snapshot,
  unmount,
  valuesOf,
  writeRound,
} from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const storesIn = (folder: string) => fs.readdirSync(folder).filter((name) => name.endsWith('.db'));

test('each node stores its files in its own directory, and the cluster opens through any directory', async (t) => {
  const { folders, options } = planFolders(t, ['ac', 'b'], false);
  {
    await using cluster = await Cluster.open(options);
    await setItems(cluster, 1);
    const warnings = cluster.events.recent.filter(({ type }) => type === 'folder');
    t.like(warnings, [
      {
        status: 'shared',
        folder: folders[0],
        detail: 'nodes a, c share this directory, so they would be lost together',
      },
      {
        status: 'shared',
        folder: folders[1],
        detail: `the directory is on the same disk as "${folders[0]}", so both would be lost together`,
      },
    ]);
    const racks = cluster.ring().members.map(({ rack }) => rack);
    t.deepEqual(racks, ['disk:1', 'disk:1', 'disk:2']);
    t.like(await cluster.disks(), {
      isOnOneDisk: true,
      sinceMs: null,
      folders: [{ nodes: ['a', 'c'] }],
    });
    await t.throwsAsync(Cluster.open({ dataDir: folders[1] }), { code: 'RINGLET_DATADIR_LOCKED' });
    t.throws(() => cluster.plan().setRack('a', 'x'), { code: 'RINGLET_OPTION_INVALID' });
  }
  t.deepEqual(folders.map(storesIn), [['a.db', 'c.db'], ['b.db']]);
  for (const dataDir of folders) {
    await using cluster = await Cluster.open({ dataDir });
    t.deepEqual(await valuesOf(cluster), [1]);
    t.is(cluster.dataDir, dataDir);
  }
});

for (const layout of [
  ['a', 'b', 'c'],
  ['ac', 'b'],
]) {
  for (const at of [0, 1]) {
    test(`a cluster with the disk layout ${layout.join('|')} opens without directory ${at + 1}, and does not recreate it`, async (t) => {
      const { folders, options } = await fillFolders(t, layout);
      const mount = unmount(folders[at]!);
      {
        await using cluster = await Cluster.open(options);
        await eventsOf(cluster).next(
          (event) =>
            event.type === 'folder' && event.status === 'missing' && event.folder === folders[at],
        );
        t.deepEqual(await valuesOf(cluster), [1]);
        await setItems(cluster, 2);
        t.is((await cluster.disks()).isOnOneDisk, layout.length === 2);
        await t.throwsAsync(cluster.node(layout[at]![0]!).restart(), { message: /Mount its disk/ });
      }
      t.false(fs.existsSync(folders[at]!));
      mount();
      await using cluster = await Cluster.open(options);
      t.deepEqual(await valuesOf(cluster), [2]);
      // Closing would wait for the disk to catch up.
      await cluster.node('a').kill();
    });
  }
}

test('an empty mount point is not used for a node, and the open fails without two of three directories', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  unmount(folders[0]!);
  fs.mkdirSync(folders[0]!);
  await writeRound(options, 2);
  t.deepEqual(fs.readdirSync(folders[0]!), []);
  unmount(folders[1]!);
  await t.throwsAsync(Cluster.open(options), {
    code: 'RINGLET_DATADIR',
    message: /disk1\/shop": the directory is missing or empty.*ringlet recover/,
  });
});

test('a disk that holds sole replicas is required until the other disk has caught up', async (t) => {
  const { folders, options } = await fillFolders(t, ['ac', 'bd']);
  const mount = unmount(folders[0]!);
  await writeRound(options, 2);
  mount();
  {
    // The first directory records that it is behind, but does not catch up.
    await using cluster = await Cluster.open(options);
    await cluster.node('a').kill();
  }
  const mountSecond = unmount(folders[1]!);
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_DATADIR', message: /disk2/ });
  mountSecond();
  // Closing waits for the disk to catch up, even right after opening.
  await askUntil(async () => {
    const cluster = await Cluster.open(options);
    await cluster.close();
    return cluster.events.recent.some((event) => event.type === 'disks' && event.status === 'two');
  });
  unmount(folders[1]!);
  await using cluster = await Cluster.open(options);
  t.deepEqual(await valuesOf(cluster), [2]);
});

test('two disks that each accepted writes without the other are reported as diverged', async (t) => {
  const { folders, options } = await fillFolders(t, ['ac', 'b']);
  for (const [at, folder] of folders.entries()) {
    const mount = unmount(folder);
    await writeRound(options, 2 + at);
    mount();
  }
  const isDiverged = (event: ClusterEvent) =>
    event.type === 'folder' && event.status === 'diverged';
  for (const count of [1, 0]) {
    await using cluster = await Cluster.open(options);
    t.is(cluster.events.recent.filter(isDiverged).length, count);
    await cluster.node('a').kill();
  }
});

test('a directory that was rolled back together with its high-water marks is detected from the other directories', async (t) => {
  const { folders, options } = await fillFolders(t, ['ac', 'b']);
  const setBack = snapshot(folders[0]!);
  await writeRound(options, 2);
  setBack();
  await using cluster = await Cluster.open(options);
  const detail = `"${folders[0]}": the file is older than the state recorded in cluster.json`;
  const told = cluster.events.recent.filter(({ type }) => type === 'store');
  t.deepEqual(told.map(({ node }) => node).sort(), ['a', 'c']);
  t.like(told[0], { status: 'rolled-back', detail });
  t.deepEqual(await valuesOf(cluster), [2]);
});

test('a rollback that is too recent to show in cluster.json is detected by the running nodes', async (t) => {
  const { folders, options } = await fillFolders(t, ['ac', 'b']);
  const setBack = snapshot(folders[0]!);
  const notes = path.join(folders[1]!, 'cluster.json');
  const earlier = fs.readFileSync(notes);
  {
    await using cluster = await Cluster.open(options);
    await setItems(cluster, 2);
    // A node detects the loss from a dot of its own, which only bucket writes have.
    await cluster.bucket('carts').put('ann', Uint8Array.of(1), { coordinator: 'a', w: 3 });
  }
  setBack();
  // A process that is killed leaves a cluster.json that is some seconds old.
  fs.writeFileSync(notes, earlier);
  await using cluster = await Cluster.open(options);
  // The two stale nodes form a quorum long before the other disk replies.
  for (const id of ['a', 'c']) await cluster.network.link('b', id).set({ latencyMs: 100 });
  t.deepEqual(await valuesOf(cluster), [2]);
  await cluster.bucket('carts').get('ann', { r: 3 });
  const detail = `"${folders[0]}": the store is older than the state that other nodes last saw`;
  const told = await eventsOf(cluster).next(({ type }) => type === 'store');
  t.like(told, { status: 'rolled-back', detail });
});

test('the open fails if two of three directories were rolled back', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const setBacks = folders.slice(1).map(snapshot);
  await writeRound(options, 2);
  for (const setBack of setBacks) setBack();
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_STORE_ROLLED_BACK' });
});

test('a rollback is detected although the threads were too busy to report their progress before the shutdown', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const setBacks = folders.slice(1).map(snapshot);
  const { cluster, host } = await openThreads(t, options, faultyThreads);
  for (const threadIndex of (await cluster.stats()).keys())
    await injectFault(host, threadIndex, 'silent-polls');
  await setItems(cluster, 2);
  await cluster.close();
  for (const setBack of setBacks) setBack();
  await t.throwsAsync(writeRound(options, 3), { code: 'RINGLET_STORE_ROLLED_BACK' });
});

test('a directory of another cluster is reported and left unchanged', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  fs.rmSync(folders[0]!, { recursive: true });
  await writeRound({ dataDir: folders[0], nodes: 1 }, 7);
  const before = snapshotOf(folders[0]!);
  {
    await using cluster = await Cluster.open(options);
    t.like((await cluster.disks()).folders[0], { status: 'foreign', path: folders[0] });
    t.deepEqual(await valuesOf(cluster), [1]);
    await t.throwsAsync(cluster.node('a').wipe(), { message: /another cluster/ });
  }
  t.deepEqual(snapshotOf(folders[0]!), before);
});

test('no cluster.json is written if any directory contains foreign stores', async (t) => {
  const { folders, options } = planFolders(t, ['a', 'b']);
  await writeRound({ dataDir: folders[1], nodes: 1, partitions: 8 }, 7);
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_DATADIR_FOREIGN' });
  fs.rmSync(path.join(folders[1]!, 'cluster.json'));
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_STORE_CORRUPT', message: /disk2/ });
  t.false(fs.existsSync(folders[0]!));
});

test('a corrupt cluster.json in one directory is rewritten', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b']);
  fs.writeFileSync(path.join(folders[0]!, 'cluster.json'), '{');
  await writeRound(options, 2);
  await using cluster = await Cluster.open({ dataDir: folders[0] });
  t.true(cluster.node('a').isUp && cluster.node('b').isUp);
});

test('directories that were moved or copied together open, but a copy of only one does not', async (t) => {
  const { folders } = await fillFolders(t, ['a', 'b']);
  const copies = planFolders(t, ['a', 'b']);
  for (const [at, copy] of copies.folders.entries())
    fs.cpSync(folders[at]!, copy, { recursive: true });
  await t.throwsAsync(Cluster.open({ dataDir: copies.folders[0] }), { message: /is a copy of/ });
  const before = folders.map(snapshotOf);
  await writeRound(copies.options, 2);
  await writeRound({ dataDir: copies.folders[1] }, 3);
  t.deepEqual(folders.map(snapshotOf), before);
});

test('invalid directory configurations are rejected', async (t) => {
  const root = temporaryFolder(t);
  const [one, two] = [path.join(root, 'one'), path.join(root, 'two')];
  const open = (a: object, b: object, more = {}) =>
    Cluster.open({
      nodes: [
        { id: 'a', ...a },
        { id: 'b', ...b },
      ],
      ...more,
    });
  const invalid = { code: 'RINGLET_OPTION_INVALID', message: /`folder`|Invalid folder: / };
  await t.throwsAsync(open({ folder: one }, {}), invalid);
  await t.throwsAsync(open({ folder: one }, { folder: 7 }), invalid);
  await t.throwsAsync(open({ folder: one }, { folder: two }, { durability: 'memory' }), invalid);
  await t.throwsAsync(open({ folder: one }, { folder: '' }), { code: 'RINGLET_DATADIR_NAME' });
  await t.throwsAsync(open({ folder: one }, { folder: `${one}/in` }), {
    message: /are nested on the same disk/,
  });
  await t.throwsAsync(open({ folder: one, rack: 'x' }, { folder: one, rack: 'y' }), {
    message: /in rack disk:x/,
  });
  await t.throwsAsync(open({ folder: one }, { folder: two }, { create: false }), {
    message: /does not contain a cluster/,
  });
  t.deepEqual(fs.readdirSync(root), []);
  await (await open({}, {}, { dataDir: one })).close();
  await t.throwsAsync(open({ folder: one }, { folder: two }), { message: /b keeps its files in/ });
});
