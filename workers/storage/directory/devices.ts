/**
 * Finds the mount point of a path and the disks that store it.
 *
 * Every system reports a device number, but partitions, LVM volumes and btrfs subvolumes of one disk
 * each have their own. Linux also reports the disks below them, in `/proc/self/mountinfo` and `/sys`.
 * Volumes that span several disks count as one if they have any disk in common, even if they are mirrored.
 *
 * Invariant: nothing here fails. Information that the system does not provide is left out.
 */
import fs from 'node:fs';
import path from 'node:path';

/** A line of `/proc/self/mountinfo`. */
interface Mount {
  /** The device number as `major:minor`. All subvolumes of a btrfs file system have the same one. */
  readonly device: string;
  readonly point: string;
  readonly type: string;
  readonly source: string;
}

/**
 * Returns identifiers of the devices that store a path, or that would store it if it were created.
 * They are valid only until a device is detached, so they must not be saved.
 *
 * @param root The directory that contains `proc` and `sys`.
 */
export function devicesOf(name: string, root = '/'): string[] {
  const existing = nearestExisting(name);
  const own = `device ${deviceNumberOf(existing)}`;
  const mount = findMount(existing, root);
  if (mount === null) return [own];
  const pool = mount.type === 'zfs' ? [`pool ${mount.source.split('/')[0]}`] : [];
  const disks = blockDevicesOf(mount, path.join(root, 'sys')).flatMap(disksBelow);
  return [own, `mount ${mount.device}`, ...pool, ...disks.map((disk) => `disk ${disk}`)];
}

/** True if two results of {@link devicesOf} have a device in common. */
export function shareDevice(one: readonly string[], other: readonly string[]): boolean {
  return one.some((device) => other.includes(device));
}

/** Returns the number of the device that a path is on, or would be on if it were created. */
export function deviceNumberOf(name: string): number | null {
  return orElse(null, () => fs.statSync(nearestExisting(name)).dev);
}

/**
 * Returns the mount point of the file system that a path is on, or would be on if it were created.
 */
export function mountPointOf(name: string): string {
  const existing = nearestExisting(name);
  return findMount(existing, '/')?.point ?? topOfDevice(existing);
}

/**
 * True if the disk that used to hold a path is not mounted. The path then falls on the parent file
 * system, which contains the disk's former mount point.
 */
export function isUnmounted(name: string, formerMountPoint: string): boolean {
  const present = mountPointOf(name);
  return present !== formerMountPoint && contains(present, formerMountPoint);
}

function topOfDevice(directory: string): string {
  const parent = path.dirname(directory);
  const isTop = parent === directory || deviceNumberOf(parent) !== deviceNumberOf(directory);
  return isTop ? directory : topOfDevice(parent);
}

/** Returns the real path of `name`, or of its closest ancestor that exists. */
function nearestExisting(name: string): string {
  const absolute = path.resolve(name);
  const parent = path.dirname(absolute);
  const real = orElse(null, () => fs.realpathSync(absolute));
  return real ?? (parent === absolute ? absolute : nearestExisting(parent));
}

function contains(outer: string, inner: string): boolean {
  return path.join(inner, path.sep).startsWith(path.join(outer, path.sep));
}

/**
 * Returns the innermost mount that contains a real path. If several share a mount point, the last
 * one is visible.
 */
function findMount(realPath: string, root: string): Mount | null {
  const mounts = readText(path.join(root, 'proc/self/mountinfo')).split('\n').flatMap(parseMount);
  const outer = mounts.filter(({ point }) => contains(point, realPath));
  return outer.sort((one, other) => one.point.length - other.point.length).at(-1) ?? null;
}

function parseMount(line: string): Mount[] {
  // The kernel escapes spaces and a few other characters in octal.
  const decode = (field: string) =>
    field.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
  const fields = line.split(' ').map(decode);
  const [, , device, , point] = fields;
  // The line has a variable number of optional fields, which a hyphen terminates.
  const [type = '', source = ''] = fields.slice(fields.indexOf('-', 6) + 1);
  return device === undefined || point === undefined ? [] : [{ device, point, type, source }];
}

/** Returns the sysfs directories of the block devices of a file system. */
function blockDevicesOf({ device, type, source }: Mount, sys: string): string[] {
  if (type !== 'btrfs') return [path.join(sys, 'dev/block', device)];
  // btrfs has a virtual device number, and its source is only one of its devices.
  const name = path.basename(orElse(source, () => fs.realpathSync(source)));
  // The device-mapper name is compared too, because a container has no `/dev/mapper` links to
  // resolve.
  const isSource = (member: string) =>
    path.basename(member) === name || readText(path.join(member, 'dm/name')).trim() === name;
  const systems = entriesOf(path.join(sys, 'fs/btrfs'));
  const members = systems.map((system) => entriesOf(path.join(system, 'devices')));
  return members.find((devices) => devices.some(isSource)) ?? [];
}

/**
 * Returns the names of the physical disks below a partition, a device-mapper volume or a RAID
 * array.
 */
function disksBelow(blockDevice: string): string[] {
  const directory = orElse(null, () => fs.realpathSync(blockDevice));
  if (directory === null) return [];
  if (fs.existsSync(path.join(directory, 'partition'))) return disksBelow(path.dirname(directory));
  const lower = entriesOf(path.join(directory, 'slaves'));
  return lower.length === 0 ? [path.basename(directory)] : lower.flatMap(disksBelow);
}

function entriesOf(directory: string): string[] {
  return orElse([], () => fs.readdirSync(directory)).map((name) => path.join(directory, name));
}

function readText(file: string): string {
  return orElse('', () => fs.readFileSync(file, 'utf8'));
}

function orElse<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
