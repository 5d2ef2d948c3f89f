/** Folders on file systems of their own. Without root these tests are skipped. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { untilAnswering } from '../../../workers/folder/node-folder.ts';
import { type FileSystem, MountedDisk } from '../../helpers/disks/mounted-disk.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { needing } from '../../helpers/runner/wanting.ts';
import {
  eventsOf,
  isNews,
  setInTheEnd,
  setItems,
  valuesOf,
  writeRound,
} from '../../helpers/store/several-folders.ts';

const canMount = MountedDisk.isPossible('tmpfs');
const mountTest = needing('the right to mount', canMount, test);
const ext4Test = canMount
  ? needing('mkfs.ext4 with a loop device', MountedDisk.isPossible('ext4'), test)
  : mountTest;

function mount(t: ExecutionContext, system: FileSystem = 'tmpfs'): MountedDisk {
  const disk = MountedDisk.mount(system)!;
  t.teardown(() => disk.remove());
  return disk;
}

/** Nodes a and c are on the first disk, and b on the second. */
function mountTwo(t: ExecutionContext) {
  const [disk, other] = [mount(t), mount(t)];
  const nodes = [...'abc'].map((id) => ({ id, folder: (id === 'b' ? other : disk).path }));
  return { disk, options: { nodes, partitions: 8 } };
}

mountTest('folders on one device are one disk, and in one rack', async (t) => {
  const [one, two] = [mount(t), mount(t)];
  const nodes = [...'abc'].map((id) => ({
    id,
    folder: path.join((id === 'b' ? two : one).path, id),
  }));
  await using cluster = await Cluster.open({ nodes, partitions: 8 });
  const racks = cluster.ring().members.map(({ id, rack }) => `${id} ${rack}`);
  t.deepEqual(racks, ['a disk:1', 'b disk:2', 'c disk:1']);
  t.false(cluster.events.recent.some(isNews('folder', 'shared')));
});

mountTest('a full disk is named, and the other one takes what does not fit', async (t) => {
  const { disk, options } = mountTwo(t);
  await using cluster = await Cluster.open(options);
  const events = eventsOf(cluster);
  await setItems(cluster, 1);
  disk.fill();
  t.like(await events.next(isNews('folder', 'full')), { folder: disk.path });
  const large = 'x'.repeat(200_000);
  const setLarge = () => cluster.map('large').set('key', large);
  await askUntil(() =>
    setLarge().then(
      () => true,
      () => false,
    ),
  );
  await setInTheEnd(cluster, 2);
  t.like(await cluster.disks(), { isOnOneDisk: true, folders: [{ status: 'full' }] });
  disk.makeRoom();
  await askUntil(() => cluster.nodeIds.every((id) => cluster.node(id).isUp));
  t.deepEqual(await valuesOf(cluster), [2]);
});

mountTest(
  'a cluster opens beside a read-only disk, whose nodes start when it takes writes',
  async (t) => {
    const { disk, options } = mountTwo(t);
    await writeRound(options, 1);
    disk.setReadOnly(true);
    await using cluster = await Cluster.open(options);
    const events = eventsOf(cluster);
    t.like(await events.next(isNews('folder', 'read-only')), { folder: disk.path });
    await setItems(cluster, 2);
    disk.setReadOnly(false);
    await askUntil(() => cluster.nodeIds.every((id) => cluster.node(id).isUp));
    t.deepEqual(await valuesOf(cluster), [2]);
  },
);

ext4Test('a frozen file system counts as not answering, although it can be read', async (t) => {
  const disk = mount(t, 'ext4');
  disk.freeze();
  let hasAnswered = false;
  const answer = untilAnswering(disk.path).then(() => {
    hasAnswered = true;
  });
  // More callers than the pool has threads must leave some for the reads.
  for (let count = 0; count < 8; count++) void untilAnswering(disk.path);
  for (let count = 0; count < 20; count++)
    await within(fs.promises.readdir(disk.path), () => 'a read');
  t.false(hasAnswered);
  disk.thaw();
  await answer;
});
