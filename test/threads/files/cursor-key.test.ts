/** A cluster encrypts its cursors with the key in `cluster.json`, which every client and every copy of the data has. */
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { inspect } from 'node:util';
import { Worker } from 'node:worker_threads';
import test from 'ava';
import { Cluster, type MapStore } from '../../../lib/index.ts';
import { findCluster, writeCluster } from '../../../workers/storage/directory/cluster-file.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { savedQueries, unpackRelease } from '../../helpers/store/release-archive.ts';
import { fillFolders, unmount } from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const indexUrl = new URL('../../../lib/index.ts', import.meta.url).href;

/** Fills a map, and returns the cursor after its first item. */
async function firstCursorOf(store: MapStore): Promise<string> {
  const map = store.map('paged');
  await map.setMany(Object.entries({ first: 1, second: 2 }));
  return (await map.page({ limit: 1 })).cursor!;
}

async function keyAfter(store: MapStore, cursor: string): Promise<unknown> {
  return (await store.map('paged').page({ cursor })).items[0]?.key;
}

async function keyIn(dataDir: string, cursor: string): Promise<unknown> {
  await using cluster = await Cluster.open({ dataDir, threads: 0 });
  return await keyAfter(cluster, cursor);
}

/** Gives a directory the `cluster.json` of an earlier release. */
function removeKey(dataDir: string, change: object = {}): void {
  writeCluster(dataDir, { ...findCluster(dataDir)!, format: 7, cursorKey: undefined, ...change });
}

test('a cursor works after a restart, a recovery from the spare file, and a restore', async (t) => {
  const site = new FollowedCluster(t);
  const cluster = await site.open();
  const cursor = await firstCursorOf(cluster);
  await cluster.backup(site.target);
  await cluster.close();
  t.is(await keyIn(site.dataDir, cursor), 'second');
  fs.rmSync(path.join(site.dataDir, 'cluster.json'));
  await runCommand(['recover', site.dataDir, '--yes']);
  t.is(await keyIn(site.dataDir, cursor), 'second');
  const restored = path.join(site.parent, 'restored');
  await Cluster.restore(site.target, restored);
  t.is(await keyIn(restored, cursor), 'second');
});

test('a cursor works in another process, after a failover, and in a worker thread', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const cursor = await firstCursorOf(cluster);
  t.is(await host.call(keyAfter, cursor), 'second');
  await host.kill();
  t.is(await keyAfter(cluster, cursor), 'second');
  const port = await cluster.client();
  const program = `const { parentPort, workerData: { port, cursor } } = require('node:worker_threads');
    import('${indexUrl}').then(async ({ connect }) => {
      parentPort.postMessage(await (await connect(port)).map('paged').page({ cursor }));
    });`;
  const thread = new Worker(program, {
    eval: true,
    workerData: { port, cursor },
    transferList: [port],
  });
  t.teardown(() => thread.terminate());
  t.like((await once(thread, 'message'))[0].items, [{ key: 'second' }]);
});

test('clusters with the same seed reject the cursors of each other', async (t) => {
  await using one = await Cluster.open({ seed: 1, nodes: 1, threads: 0 });
  await using other = await Cluster.open({ seed: 1, nodes: 1, threads: 0 });
  await firstCursorOf(other);
  await t.throwsAsync(keyAfter(other, await firstCursorOf(one)), {
    code: 'RINGLET_CURSOR_INVALID',
    message: /another cluster/,
  });
});

test('a directory of 0.11.0 accepts its saved cursors, and keeps the key that it gets', async (t) => {
  const { dataDir, cursors } = unpackRelease(temporaryFolder(t));
  const child = await SharedProcess.start(t, { dataDir, nodes: 1 });
  const cursor = await child.call(firstCursorOf);
  await child.kill();
  t.is(Buffer.from(cursor, 'base64url')[0], 3);
  await using cluster = await Cluster.open({ dataDir, threads: 0 });
  t.is(await keyAfter(cluster, cursor), 'second');
  const pages = savedQueries.map((query, at) =>
    cluster.map('orders').page({ ...query, cursor: cursors[at], limit: 1 }),
  );
  t.deepEqual(
    (await Promise.all(pages)).map(({ items }) => items[0]!.key),
    ['o0002', 'o1497', 'o0002'],
  );
});

test('a data directory that was away during the upgrade gets the same key', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  for (const folder of folders) removeKey(folder);
  const mount = unmount(folders[2]!);
  await (await Cluster.open(options)).close();
  const { cursorKey } = findCluster(folders[0]!)!;
  t.truthy(cursorKey);
  mount();
  removeKey(folders[2]!, { revision: 1000 });
  await (await Cluster.open(options)).close();
  for (const folder of folders) t.like(findCluster(folder), { format: 8, cursorKey });
});

test('a continuous backup gets the key of a cluster that is upgraded', async (t) => {
  const site = new FollowedCluster(t);
  await site.write({ green: 1 });
  removeKey(site.dataDir);
  const follower = await site.follow();
  await follower.pass();
  t.is(findCluster(site.latest)!.format, 7);
  await using cluster = await site.open();
  const cursor = await firstCursorOf(cluster);
  await askUntil(async () => (await follower.pass()).status !== 'waiting');
  const restored = path.join(site.parent, 'restored');
  await Cluster.restore(site.target, restored);
  t.is(await keyIn(restored, cursor), 'second');
});

test('no command and no inspected object shows the key', async (t) => {
  const site = new FollowedCluster(t);
  const cluster = await site.open();
  await firstCursorOf(cluster);
  const deep = { depth: 8, customInspect: false, showHidden: true };
  const outputs = [inspect(cluster.map('paged'), deep), JSON.stringify(cluster.config)];
  await cluster.close();
  for (const command of [
    ['inspect', site.dataDir],
    ['recover', site.dataDir, '--yes'],
    ['backup', site.dataDir, site.target],
    ['restore', site.target, path.join(site.parent, 'restored')],
  ])
    outputs.push(JSON.stringify(await runCommand([...command, '--json'])));
  const start = findCluster(site.dataDir)!.cursorKey!.slice(0, 16);
  t.deepEqual(
    outputs.map((output) => output.includes(start)),
    [false, false, false, false, false, false],
  );
});
