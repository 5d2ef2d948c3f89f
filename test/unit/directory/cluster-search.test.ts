/** Tests which `cluster.json` wins when the data directories of a cluster disagree. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { acceptLosses } from '../../../workers/storage/directory/accept-losses.ts';
import {
  type ClusterFile,
  findCluster,
  writeCluster,
} from '../../../workers/storage/directory/cluster-file.ts';
import { hasDiverged, searchCluster } from '../../../workers/storage/directory/cluster-search.ts';
import { openDataDirectory } from '../../../workers/storage/directory/data-directory.ts';
import { unmount } from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Creates three directories with one node each. No node is started. */
async function createCluster(t: ExecutionContext) {
  const root = fs.realpathSync(temporaryFolder(t));
  const [a, b, c] = [...'abc'].map((id) => path.join(root, id)) as [string, string, string];
  const nodes = [...'abc'].map((id) => ({ id, weight: 1, rack: id, folder: path.join(root, id) }));
  const shape = { seed: 1, partitions: 8, replicationFactor: 3, nodes };
  const open = () => openDataDirectory(a, { shape, asked: [] });
  const directory = open();
  directory.directories.change({});
  await directory.directories.saved();
  directory.close();
  return { a, b, c, open };
}

function edit(directory: string, change: Partial<ClusterFile>): void {
  writeCluster(directory, { ...findCluster(directory)!, ...change });
}

test('if data directories disagree, the cluster.json with the highest generation and revision wins', async (t) => {
  const { a, b, c } = await createCluster(t);
  edit(a, { generation: 0, revision: 90 });
  edit(b, { generation: 1, revision: 5 });
  edit(c, { generation: 1, revision: 6 });
  for (const names of [[a], [b], [c], [a, b, c], [c, b, a]]) {
    t.like(searchCluster(names)!.cluster, { generation: 1, revision: 6 });
  }
});

test('a replaced directory stays out of the cluster, even with a higher revision', async (t) => {
  const { a, b, c, open } = await createCluster(t);
  const mountOld = unmount(c);
  const directory = open();
  await directory.directories.recreateDirectoryOf('c');
  directory.close();
  mountOld();
  edit(c, { revision: 90 });
  const statuses = searchCluster([c, b, a])!.folders.map(({ trouble }) => trouble?.status);
  t.deepEqual(statuses, [undefined, undefined, 'foreign']);
});

test('recovery increments the generation in cluster.json, even if it replaces no directory', async (t) => {
  const { a, b } = await createCluster(t);
  await acceptLosses(a, { cluster: findCluster(a)!, lost: ['a'], foreign: [], moves: new Map() });
  t.is(findCluster(b)!.generation, 1);
});

test('a recovery is rejected if the cluster has changed since it was surveyed', async (t) => {
  const { a, b } = await createCluster(t);
  const acceptance = { cluster: findCluster(a)!, lost: ['a'], foreign: [], moves: new Map() };
  edit(b, { revision: 90 });
  await t.throwsAsync(acceptLosses(a, acceptance), { code: 'RINGLET_DATADIR_LOCKED' });
});

test('one directory in a newer format is enough to reject the cluster', async (t) => {
  const { a, b, c } = await createCluster(t);
  fs.writeFileSync(path.join(c, 'cluster.json'), '{"format":99}');
  t.throws(() => searchCluster([a, b, c]), { code: 'RINGLET_FORMAT_NEWER' });
});

test('split brain: a disk has diverged if it ran alone and the newest cluster.json has no record of that', async (t) => {
  const { a } = await createCluster(t);
  const state = (commitNumber: number, ...times: number[]): ClusterFile => ({
    ...findCluster(a)!,
    started: [{ id: 'a', commitNumber, incarnations: [1] }],
    cover: { alone: times.map((sinceMs) => ({ disk: 'disk:a', sinceMs })) },
  });
  t.true(
    hasDiverged(state(7, 1000), state(7)),
    'the recorded commit number can lag behind the writes',
  );
  t.false(hasDiverged(state(7, 1000), state(8)), 'the disk has since rejoined the other disks');
  t.false(hasDiverged(state(7, 1000), state(7, 1000)));
  t.false(hasDiverged(state(7), state(7)));
});

test('a directory that is replaced by a copy while it is open counts as missing', async (t) => {
  const { b, open } = await createCluster(t);
  const { directories: folders, close } = open();
  t.teardown(close);
  await folders.saved();
  const file = path.join(b, 'cluster.json');
  fs.copyFileSync(file, `${file}.copy`);
  fs.renameSync(`${file}.copy`, file);
  await folders.saved();
  t.like(folders.reports[1], { status: 'missing' });
});

test('stores without a cluster.json are not adopted by an open cluster', async (t) => {
  const { b, open } = await createCluster(t);
  unmount(b);
  const { directories: folders, close } = open();
  t.teardown(close);
  fs.mkdirSync(b);
  fs.writeFileSync(path.join(b, 'b.db'), '');
  await folders.saved();
  t.like(folders.reports[1], { status: 'missing' });
  t.deepEqual(fs.readdirSync(b), ['b.db']);
});
