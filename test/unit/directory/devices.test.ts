/** The disks below a path, according to a directory that is laid out like `/proc` and `/sys` on Linux. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  devicesOf,
  isUnmounted,
  mountPointOf,
} from '../../../workers/storage/directory/devices.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const linuxTest = needing('Linux', process.platform === 'linux', test);

/** Two disks with partitions, LVM on an encrypted partition, a RAID array, and btrfs on two devices. */
function createSystem(t: ExecutionContext) {
  const root = fs.realpathSync(temporaryFolder(t));
  const device = (name: string) => path.join(root, 'sys/devices', name);
  const link = (directory: string, name: string, target: string) => {
    fs.mkdirSync(directory, { recursive: true });
    fs.symlinkSync(device(target), path.join(directory, name));
  };
  const add = (name: string, number: string, ...lower: string[]) => {
    fs.mkdirSync(device(name), { recursive: true });
    link(path.join(root, 'sys/dev/block'), number, name);
    if (name.includes('/')) fs.writeFileSync(path.join(device(name), 'partition'), '1\n');
    for (const one of lower) link(path.join(device(name), 'slaves'), path.basename(one), one);
  };
  add('sda/sda1', '8:1');
  add('sda/sda2', '8:2');
  add('sdb/sdb1', '8:17');
  add('sdc', '8:32');
  add('dm-0', '253:0', 'sda/sda2');
  add('dm-1', '253:1', 'dm-0');
  add('md0', '9:0', 'sdb/sdb1', 'sdc');
  fs.mkdirSync(device('dm-1/dm'));
  fs.writeFileSync(device('dm-1/dm/name'), 'group-volume\n');
  for (const name of ['dm-1', 'sdc']) link(path.join(root, 'sys/fs/btrfs/id/devices'), name, name);
  fs.mkdirSync(path.join(root, 'proc/self'), { recursive: true });

  /** The disks and pools of a new directory in a file system that is mounted over another one. */
  return (number: string, type = 'ext4', source = '/dev/any') => {
    const point = path.join(root, 'my data');
    fs.mkdirSync(point, { recursive: true });
    const escaped = point.replaceAll(' ', '\\040');
    const lines = [
      `30 20 8:32 / ${escaped} rw - ext4 /dev/sdc rw`,
      `31 30 ${number} / ${escaped} rw shared:5 master:1 - ${type} ${source} rw`,
      `32 20 8:17 / ${escaped}/shop2 rw - ext4 /dev/sdb1 rw`,
      '20 1 8:17 / / rw - ext4 /dev/sdb1 rw',
    ];
    fs.writeFileSync(path.join(root, 'proc/self/mountinfo'), `${lines.join('\n')}\n`);
    return devicesOf(path.join(point, 'shop'), root).filter((id) => /^(disk|pool) /.test(id));
  };
}

linuxTest(
  'disk partitions, LVM volumes, RAID arrays and subvolumes are resolved to their physical disks',
  (t) => {
    const disksOf = createSystem(t);
    t.deepEqual(disksOf('8:1'), ['disk sda']);
    t.deepEqual(disksOf('253:1'), ['disk sda']);
    t.deepEqual(disksOf('9:0'), ['disk sdb', 'disk sdc']);
    t.deepEqual(disksOf('0:44', 'btrfs', '/dev/mapper/group-volume'), ['disk sda', 'disk sdc']);
    t.deepEqual(disksOf('0:44', 'btrfs', '/dev/sdc'), ['disk sda', 'disk sdc']);
    t.deepEqual(disksOf('0:45', 'zfs', 'tank/shop'), ['pool tank']);
    t.deepEqual(disksOf('0:46', 'tmpfs', 'none'), []);
  },
);

test('without `/proc` and `/sys`, the device number identifies the disk', (t) => {
  const root = temporaryFolder(t);
  t.deepEqual(devicesOf(path.join(root, 'new'), root), [`device ${fs.statSync(root).dev}`]);
});

test('a disk is unmounted if its mount point has become an ordinary directory', (t) => {
  const former = fs.realpathSync(temporaryFolder(t));
  const directory = path.join(former, 'shop');
  t.true(isUnmounted(directory, former));
  t.false(isUnmounted(directory, mountPointOf(directory)));
});
