/**
 * Tests data directories on separately mounted file systems. These tests are skipped without root.
 */

import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { DirectoryListener } from '../../../workers/shared/directory-listener.ts';
import { untilResponsive } from '../../../workers/storage/directory/disk-probes.ts';
import { isServed } from '../../../workers/storage/directory/socket-path.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { type FileSystem, MountedDisk } from '../../helpers/disks/mounted-disk.ts';
import { canPartition, mountPartitions } from '../../helpers/disks/partitioned-disk.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import {
  eventsOf,
  isNews,
  setInTheEnd,
  setItems,
  valuesOf,
  writeRound,
} from '../../helpers/store/several-folders.ts';
import { storeOptions, temporaryFolder } from '../../helpers/store/store-fixture.ts';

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

mountTest('directories on one device count as one disk and one rack', async (t) => {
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

for (const system of ['ext4', 'btrfs'] as const) {
  const partitionTest = needing(`mkfs.${system} with a loop device`, canPartition(system), test);

  partitionTest(`${system} partitions and subvolumes of one disk count as one disk`, async (t) => {
    const places = mountPartitions(t, system);
    const nodes = places.map((place, index) => ({ id: `n${index}`, folder: `${place}/shop` }));
    {
      await using cluster = await Cluster.open({ nodes, partitions: 8 });
      t.true((await cluster.disks()).isOnOneDisk);
      t.is(cluster.events.recent.filter(isNews('folder', 'shared')).length, places.length - 1);
    }
    const others = nodes.map(({ id, folder }) => ({ id, folder: `${folder}2` }));
    const last = { id: 'last', folder: mount(t).path };
    await using cluster = await Cluster.open({ nodes: [...others, last], partitions: 8 });
    t.false((await cluster.disks()).isOnOneDisk);
    const racks = cluster.ring().members.map(({ rack }) => rack);
    t.deepEqual(racks, [...places.map(() => 'disk:1'), 'disk:2']);
  });
}

mountTest('`wipe` rejects an unmounted disk, and accepts an empty replacement', async (t) => {
  const { disk, options } = mountTwo(t);
  await writeRound(options, 1);
  disk.unmount();
  await using cluster = await Cluster.open(options);
  await t.throwsAsync(cluster.node('a').wipe(), {
    code: 'RINGLET_DATADIR',
    message: /its disk was mounted at ".*disk", but nothing is mounted there now/,
  });
  t.deepEqual(disk.strays, []);
  disk.empty();
  disk.mountAgain();
  for (const id of 'ac') await cluster.node(id).wipe();
  for (const id of 'ac') await cluster.node(id).restart();
  t.deepEqual(await askUntil(() => valuesOf(cluster).catch(() => null)), [1]);
});

mountTest('`recover` rejects an unmounted disk, unless --folder confirms the path', async (t) => {
  const disk = mount(t);
  const first = temporaryFolder(t);
  const second = path.join(disk.path, 'shop');
  const nodes = [...'abc'].map((id) => ({ id, folder: id === 'b' ? second : first }));
  await writeRound({ nodes, partitions: 8 }, 1);
  // Format 3 has no mount points, so the next start must add them.
  for (const folder of [first, second]) {
    const file = path.join(folder, 'cluster.json');
    const text = fs.readFileSync(file, 'utf8').replace(/"mountPoint": .*|,\s+"checksum": \d+/g, '');
    fs.writeFileSync(file, text.replace(/"format": \d+/, '"format": 3'));
  }
  await writeRound({ nodes }, 2);
  disk.unmount();
  const rejected = await runCommand(['recover', first, '--yes']);
  t.not(rejected.status, 0);
  t.regex(rejected.stderr, /nothing is mounted there now\. Mount that disk/);
  t.deepEqual(disk.strays, []);
  const confirmed = await runCommand(['recover', first, '--yes', '--folder', `b=${second}`]);
  t.is(confirmed.status, 0);
  t.regex(confirmed.stderr, /Warning: .*shop": the directory is on the same disk as/);
});

mountTest(
  'a full disk is reported, and the other disk accepts the writes that do not fit',
  async (t) => {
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
  },
);

mountTest(
  'a cluster opens with a read-only disk, whose nodes start once it is writable',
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

ext4Test('a frozen file system counts as hanging, although it can be read', async (t) => {
  const disk = mount(t, 'ext4');
  disk.freeze();
  let hasAnswered = false;
  const answer = untilResponsive(disk.path).then(() => {
    hasAnswered = true;
  });
  // More callers than the pool has threads must leave some for the reads.
  for (let count = 0; count < 8; count++) void untilResponsive(disk.path);
  for (let count = 0; count < 20; count++)
    await within(fs.promises.readdir(disk.path), () => 'a read');
  t.false(hasAnswered);
  disk.thaw();
  await answer;
});

ext4Test('a store on a file system that returns EIO does not report a full disk', (t) => {
  const disk = mount(t, 'ext4');
  const store = openNodeStore(storeOptions(path.join(disk.path, 'a.db')));
  t.teardown(() => store.discard());
  disk.fail();
  const error = t.throws(() => store.allowLoss(), { code: 'RINGLET_STORE_FAILED' });
  t.regex(error.message, /EIO/);
});

ext4Test(
  'a process joins a shared cluster although a failed disk has a stale socket',
  async (t) => {
    const disks = [mount(t, 'ext4'), mount(t), mount(t)];
    const nodes = disks.map((disk, index) => ({ id: `n${index}`, folder: disk.path }));
    const options = { nodes, partitions: 8, shared: true };
    await writeRound(options, 1);
    await SharedProcess.start(t, options);
    await using client = await Cluster.open(options);
    disks[0]!.abort();
    await setInTheEnd(client, 2);
    await askUntil(async () => !(await isServed(disks[0]!.path)));
    await using newcomer = await Cluster.open({ ...options, host: false });
    t.deepEqual(await valuesOf(newcomer), [2]);
  },
);

mountTest('the host does not recreate its socket in an empty mount point', async (t) => {
  const disk = mount(t);
  const listener = new DirectoryListener(disk.path, (socket) => socket.destroy());
  t.teardown(() => listener.close());
  await listener.listen();
  disk.unmount();
  await listener.listen();
  t.deepEqual(disk.strays, []);
});
