/**
 * Assigns new nodes to data directories, and new directories to disks.
 *
 * A directory's device determines its disk only when the directory is created. After that it keeps
 * the disk's name, because device numbers can change between boots.
 */
import path from 'node:path';
import type { NodeConfig } from '../../../lib/core/config/node-options.ts';
import { quote } from '../../../lib/core/errors.ts';
import { DISK_PREFIX } from '../../../lib/core/ring/disks.ts';
import { randomBytes } from '../../system/random.ts';
import type { DirectoryInfo } from './cluster-file.ts';
import type { FoundDirectory } from './cluster-search.ts';
import { deviceNumberOf, devicesOf, isUnmounted, mountPointOf, shareDevice } from './devices.ts';
import { directoryError, unmountedError } from './directory-error.ts';
import { checkName } from './directory-names.ts';
import { hangsOnReads } from './disk-probes.ts';
import { isSameDirectory, realPathOf } from './real-paths.ts';

/** The name of the disk of a cluster's first directory. */
export const FIRST_DISK = `${DISK_PREFIX}1`;

export function newDirectoryInfo(
  name: string,
  disk: string,
  nodes: readonly string[] = [],
): FoundDirectory {
  checkName(name);
  const mountPoint = mountPointOf(name);
  return { id: newDirectoryId(), path: path.resolve(name), mountPoint, disk, nodes, trouble: null };
}

/**
 * Checks that a directory's disk is mounted. Call this before a missing directory is recreated.
 *
 * @throws {RingletError} RINGLET_DATADIR if the disk is not mounted
 */
export function checkMounted({ path: name, mountPoint }: DirectoryInfo): void {
  if (mountPoint !== null && isUnmounted(name, mountPoint)) throw unmountedError(name, mountPoint);
}

export function newDirectoryId(): string {
  return randomBytes(8).toString('hex');
}

/** The directories and nodes of an open cluster. It is plain data, so client processes can plan with it. */
export interface DirectoryLayout {
  /** The directory through which the cluster was opened. */
  readonly home: string;
  readonly nodeIds: readonly string[];
  /** All directories, or `null` if the cluster has only one. */
  readonly several: readonly FoundDirectory[] | null;
}

/**
 * Returns the directories that a cluster would have after adding these nodes, or `null` if it
 * would still have only one.
 *
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME
 */
export function layoutWith(
  { home, nodeIds, several }: DirectoryLayout,
  nodes: readonly NodeConfig[],
): FoundDirectory[] | null {
  const known = (several ?? [newDirectoryInfo(home, FIRST_DISK, nodeIds)]).map((directory) => ({
    ...directory,
    nodes: directory.nodes.filter((id) => nodes.every((node) => node.id !== id)),
  }));
  const layout = withNodes(known, nodes);
  return several !== null || layout.length > 1 ? layout : null;
}

/** Implements `RingHost.disksWith`. */
export function disksWith(
  current: DirectoryLayout,
  joining: readonly NodeConfig[],
): ReadonlyMap<string, string> | null {
  const layout = layoutWith(current, joining);
  return layout && new Map(layout.flatMap(({ nodes, disk }) => nodes.map((id) => [id, disk])));
}

/**
 * Returns the directories of a cluster with these nodes added. A node without the `folder` option
 * joins the directory with the fewest nodes, preferably on the disk that its rack names.
 *
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME
 */
export function withNodes(
  known: readonly FoundDirectory[],
  nodes: readonly NodeConfig[],
): FoundDirectory[] {
  const present = known
    .filter(({ trouble }) => trouble === null)
    .map((directory) => directory.path);
  const names = [...present, ...nodes.flatMap(({ folder: directory }) => directory ?? [])];
  // Directories are normally grouped into disks by their devices. If all are on one device, the
  // cluster is assumed to be an experiment, and each directory counts as its own disk.
  const devices = names.flatMap((name) => (hangsOnReads(name) ? [] : [devicesOf(name)]));
  const hasDevices = devices.some((one) => devices.some((other) => !shareDevice(one, other)));
  let directories = [...known];
  for (const node of nodes) {
    const chosen = chooseDirectory(directories, node, hasDevices);
    const disk = diskNamedBy(node);
    if (node.folder !== undefined && disk !== null && disk !== chosen.disk) {
      const problem = `nodes that share this directory must be in the same rack, but one is in rack ${chosen.disk} and node ${node.id} is in rack ${disk}`;
      const advice = 'Give all nodes in one directory the same `rack`, or omit it.';
      throw directoryError('RINGLET_DATADIR', chosen.path, problem, advice);
    }
    const joined = { ...chosen, nodes: [...chosen.nodes, node.id] };
    directories = directories.includes(chosen)
      ? directories.with(directories.indexOf(chosen), joined)
      : [...directories, joined];
  }
  return directories;
}

function chooseDirectory(
  directories: readonly FoundDirectory[],
  node: NodeConfig,
  hasDevices: boolean,
): FoundDirectory {
  const { folder: name } = node;
  const disk = diskNamedBy(node);
  const present = directories.filter(({ trouble }) => trouble === null);
  if (name === undefined) {
    const used = present.filter(({ nodes }) => nodes.length > 0);
    const byCount = used.toSorted((one, other) => one.nodes.length - other.nodes.length);
    return byCount.find((directory) => directory.disk === disk) ?? byCount[0] ?? directories[0]!;
  }
  const same = directories.find((directory) => isSameDirectory(directory.path, name));
  if (same !== undefined) return same;
  const outer = directories.find(
    (directory) => isWithin(name, directory.path) || isWithin(directory.path, name),
  );
  if (outer !== undefined && deviceNumberOf(outer.path) === deviceNumberOf(name)) {
    const problem = `this directory and ${quote(outer.path)} are nested on the same disk, so they would be lost together`;
    const advice = 'Choose data directories that do not contain each other.';
    throw directoryError('RINGLET_DATADIR', name, problem, advice);
  }
  const devices = devicesOf(name);
  const near = present.find(
    (directory) => hasDevices && shareDevice(devicesOf(directory.path), devices),
  );
  return newDirectoryInfo(name, disk ?? near?.disk ?? freeDisk(directories));
}

/**
 * Returns the disk name that a node's `rack` option specifies, or `null` if the node has no rack.
 */
function diskNamedBy({ rack }: NodeConfig): string | null {
  return rack === null || rack.startsWith(DISK_PREFIX) ? rack : DISK_PREFIX + rack;
}

/**
 * True if a disk's name was generated. A disk that the user has named counts as a separate disk,
 * even if the system reports that it shares a device with another.
 */
export function isNumberedDisk(disk: string): boolean {
  return /^\d+$/.test(disk.slice(DISK_PREFIX.length));
}

function freeDisk(directories: readonly DirectoryInfo[]): string {
  for (let number = 1; ; number++) {
    const name = DISK_PREFIX + number;
    if (directories.every(({ disk }) => disk !== name)) return name;
  }
}

function isWithin(inner: string, outer: string): boolean {
  return realPathOf(inner).startsWith(realPathOf(outer) + path.sep);
}
