/** A loop device with two partitions, each with its own file system. It needs Linux and root. */
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { temporaryFolder } from '../store/store-fixture.ts';
import { MountedDisk } from './mounted-disk.ts';

type PartitionSystem = 'ext4' | 'btrfs';

const SECTOR_BYTES = 512;

/** This is 128 MiB, which is enough for btrfs. The image is sparse. */
const PARTITION_SECTORS = 262_144;

export function canPartition(system: PartitionSystem): boolean {
  const isInstalled = (command: string) => spawnSync(command, ['-V']).error === undefined;
  return (
    ['addpart', `mkfs.${system}`].every(isInstalled) &&
    MountedDisk.isPossible('ext4') &&
    fs.readFileSync('/proc/filesystems', 'utf8').includes(system)
  );
}

/**
 * Mounts both partitions. Returns their mount points and, for btrfs, a subvolume of the first one.
 */
export function mountPartitions(t: ExecutionContext, system: PartitionSystem): string[] {
  const root = fs.realpathSync(temporaryFolder(t));
  const image = path.join(root, 'image');
  run('truncate', '-s', `${2 * PARTITION_SECTORS * SECTOR_BYTES}`, image);
  const device = run('losetup', '--find', '--show', '--partscan', image).trim();
  t.teardown(() => void run('losetup', '--detach', device));
  const points = [1, 2].map((number) => {
    const [partition, point] = [`${device}p${number}`, path.join(root, `partition ${number}`)];
    const start = (number - 1) * PARTITION_SECTORS;
    run('addpart', device, `${number}`, `${start}`, `${PARTITION_SECTORS}`);
    run(`mkfs.${system}`, '-q', partition);
    fs.mkdirSync(point);
    run('mount', partition, point);
    t.teardown(() => void run('umount', '--lazy', point));
    return point;
  });
  if (system !== 'btrfs') return points;
  const subvolume = path.join(points[0]!, 'subvolume');
  run('btrfs', 'subvolume', 'create', subvolume);
  return [...points, subvolume];
}

function run(command: string, ...parameters: string[]): string {
  return execFileSync(command, parameters, { stdio: 'pipe', encoding: 'utf8' });
}
