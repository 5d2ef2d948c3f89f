/**
 * Finds a cluster and all its folders, beginning with any of them. Each folder has the whole
 * `cluster.json`, and the latest one counts. Also checks that the cluster is the one that the options of
 * a program ask for.
 *
 * Invariants:
 * 1. Nothing is changed, and no folder is made.
 * 2. A folder is known by the id in its `cluster.json`, not by its path or its device.
 * 3. A copy of one folder is never put together with the originals of the others.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { NodeConfig } from '../../lib/core/config/node-options.ts';
import { isRingletError, problemOf, quote } from '../../lib/core/errors.ts';
import { diskOf } from '../../lib/core/ring/disks.ts';
import type { FolderTrouble } from '../../lib/core/runtime/host.ts';
import {
  type ClusterFile,
  type ClusterShape,
  type DirectoryInfo,
  findCluster,
  progressEntryOf,
} from './cluster-file.ts';
import { directoryError, noClusterError, troubleError } from './directory-error.ts';
import { CLUSTER_FILE, storePathIn } from './directory-names.ts';
import { HANGING, hangsOnReads, probeReads, untilReadable } from './disk-probes.ts';

/** A folder at the path where it was found, or where it was last. */
export interface FoundDirectory extends DirectoryInfo {
  readonly trouble: FolderTrouble | null;
}

export interface FoundCluster {
  readonly cluster: ClusterFile;
  /** Empty if the cluster has only {@link home}. */
  readonly folders: readonly FoundDirectory[];
  /** The first of the given folders that is the cluster's, or another one if none is. */
  readonly home: string;
  /** The ids of folders that have gone on alone while the latest one did too. */
  readonly diverged: readonly string[];
}

/** The content of a path. */
interface ExaminedDirectory {
  readonly path: string;
  /** `null` if `cluster.json` is missing, or cannot be read. */
  readonly file: ClusterFile | null;
  readonly error: unknown;
}

type ExaminedCluster = ExaminedDirectory & { readonly file: ClusterFile };

/**
 * Call this before {@link searchCluster}, which reads synchronously, so that it skips the directories
 * whose disks hang. If only such a directory could contain the cluster, this waits until one responds.
 */
export async function probeCluster(names: readonly string[]): Promise<void> {
  const given = names.map((name) => path.resolve(name));
  for (;;) {
    const visited = new Set<string>();
    let isFound = false;
    const visit = async (directory: string): Promise<void> => {
      if (visited.has(directory)) return;
      visited.add(directory);
      await probeReads(directory);
      const { file } = examineDirectory(directory);
      isFound ||= file !== null;
      await Promise.all((file?.folders ?? []).map((other) => visit(other.path)));
    };
    await Promise.all(given.map(visit));
    const hanging = given.filter(hangsOnReads);
    if (isFound || hanging.length === 0) return;
    await Promise.race(hanging.map(untilReadable));
  }
}

/**
 * @returns `null` if none of the folders has a cluster
 * @throws {RingletError} as `findCluster`; RINGLET_DATADIR_FOREIGN
 */
export function searchCluster(names: readonly string[]): FoundCluster | null {
  const given = [...new Set(names.map((name) => path.resolve(name)))].map(examineDirectory);
  const clusterId = chooseCluster(given);
  if (clusterId === null) return null;
  const isOwn = (examined: ExaminedDirectory): examined is ExaminedCluster =>
    examined.file?.clusterId === clusterId;
  const candidates = new Map(given.map((examined) => [examined.path, examined]));
  // If all folders are given they may be copies, whose originals are none of their business.
  const isGiven = ({ id }: DirectoryInfo) => given.some(({ file }) => file?.folderId === id);
  if (!latestOf(given.filter(isOwn)).file.folders.every(isGiven)) {
    // The loop also reaches the looks that it adds.
    for (const examined of candidates.values()) {
      for (const other of isOwn(examined) ? examined.file.folders : []) {
        if (!candidates.has(other.path)) candidates.set(other.path, examineDirectory(other.path));
      }
    }
  }
  const own = [...candidates.values()].filter(isOwn);
  const latest = latestOf(own);
  checkNotAbandoned(given.filter(isOwn), latest);
  const folders = latest.file.folders.map((directory): FoundDirectory => {
    const [found, ...others] = own.filter(({ file }) => file.folderId === directory.id);
    if (found === undefined) {
      return {
        ...directory,
        trouble: troubleOf(candidates.get(directory.path)!, latest.file, directory),
      };
    }
    const original = others.find((other) => !isSameDirectory(other.path, found.path));
    if (original === undefined) return { ...directory, path: found.path, trouble: null };
    const problem = `the directory is a copy of ${quote(original.path)}, which is one of several data directories of a cluster`;
    const advice = 'Open the original, or copy every data directory and pass all of the copies.';
    throw directoryError('RINGLET_DATADIR_FOREIGN', found.path, problem, advice);
  });
  const available = folders
    .filter(({ trouble }) => trouble === null)
    .map((directory) => directory.path);
  const home = [...candidates.keys()].find((name) => available.includes(name)) ?? latest.path;
  const apart = own.filter(
    (examined) => available.includes(examined.path) && hasDiverged(examined.file, latest.file),
  );
  const diverged = apart.map(({ file }) => file.folderId!);
  return { cluster: mergeSoleReplicaDisks(latest.file, apart), folders, home, diverged };
}

/** The one of several folders that has a node's files. */
export function directoryOfNode<Folder extends Pick<DirectoryInfo, 'nodes'>>(
  folders: readonly Folder[],
  nodeId: string,
): Folder | undefined {
  return folders.find(({ nodes }) => nodes.includes(nodeId));
}

/** The path of a node's folder, and why that cannot be read, if so. A disk that was given up has old files. */
export function locateNode(
  { folders, home }: Pick<FoundCluster, 'folders' | 'home'>,
  nodeId: string,
) {
  const { path = home, trouble = null } = directoryOfNode(folders, nodeId) ?? {};
  return { path, problem: trouble && `${quote(path)}: ${trouble.detail}` };
}

export function examineDirectory(directory: string): ExaminedDirectory {
  if (hangsOnReads(directory))
    return { path: directory, file: null, error: troubleError(directory, HANGING) };
  try {
    return { path: directory, file: findCluster(directory), error: null };
  } catch (error) {
    return { path: directory, file: null, error };
  }
}

/** Returns the id of the cluster that lists most of the given folders; `null` if none has a cluster. */
function chooseCluster(given: readonly ExaminedDirectory[]): string | null {
  const newer = given.find(({ error }) => isRingletError(error, 'RINGLET_FORMAT_NEWER'));
  const ranked = given
    .filter((examined): examined is ExaminedCluster => examined.file !== null)
    .map((examined) => {
      const known = [examined.path, ...examined.file.folders.map((directory) => directory.path)];
      return { ...examined, count: given.filter((other) => known.includes(other.path)).length };
    })
    .sort((one, other) => other.count - one.count);
  const [first] = ranked;
  const failed = newer ?? (first === undefined ? given.find(({ error }) => error !== null) : null);
  if (failed) throw failed.error;
  if (first === undefined) return null;
  const { clusterId } = first.file;
  const rival = ranked.find(
    ({ file, count }) => file.clusterId !== clusterId && count === first.count,
  );
  if (rival === undefined) return clusterId;
  const problem = `this directory and ${quote(first.path)} belong to different clusters`;
  const advice = 'Pass only the data directories of one cluster.';
  throw directoryError('RINGLET_DATADIR_FOREIGN', rival.path, problem, advice);
}

function latestOf(candidates: readonly ExaminedCluster[]): ExaminedCluster {
  return candidates.reduce((latest, examined) => {
    const [{ file }, { file: other }] = [examined, latest];
    return (file.generation - other.generation || file.revision - other.revision) > 0
      ? examined
      : latest;
  });
}

/** A user who names only a disk that was given up wants its files, and must not silently get those of the others. */
function checkNotAbandoned(given: readonly ExaminedCluster[], latest: ExaminedCluster): void {
  const isAbandoned = ({ path: name, file }: ExaminedCluster) =>
    file.folders.some(({ id, nodes }) => id === file.folderId && nodes.length > 0) &&
    latest.file.folders.every(({ id, path }) => id !== file.folderId && path !== name);
  if (!given.every(isAbandoned)) return;
  const problem = `this directory is out of date, because the cluster stopped using it and has newer data in ${quote(latest.path)}`;
  const advice =
    'Open that directory instead. To read the old data, open this one on a machine where the other is not mounted.';
  throw directoryError('RINGLET_DATADIR_FOREIGN', given[0]!.path, problem, advice);
}

/** True if the folder with this file has gone on alone, and `latest` does not know how far. */
export function hasDiverged(file: ClusterFile, latest: ClusterFile): boolean {
  const { disk, nodes = [] } = file.folders.find(({ id }) => id === file.folderId) ?? {};
  const commitOf = (cluster: ClusterFile, id: string) =>
    progressEntryOf(cluster, id)?.commitNumber ?? 0;
  const known = latest.cover.alone.map(({ sinceMs }) => sinceMs);
  const alone = file.cover.alone.find((one) => one.disk === disk && !known.includes(one.sinceMs));
  return alone !== undefined && nodes.some((id) => commitOf(file, id) >= commitOf(latest, id));
}

/** Each of two disks may have gone on without the other, and then only its own file says so. */
function mergeSoleReplicaDisks(
  latest: ClusterFile,
  diverged: readonly ExaminedCluster[],
): ClusterFile {
  const all = [...diverged.flatMap(({ file }) => file.cover.alone), ...latest.cover.alone];
  return { ...latest, cover: { alone: [...new Map(all.map((one) => [one.disk, one])).values()] } };
}

/** @returns why the folder is not at that path; `null` if it is there */
export function troubleOf(
  { path: name, file, error }: ExaminedDirectory,
  { clusterId, generation }: ClusterFile,
  { id, nodes }: DirectoryInfo,
): FolderTrouble | null {
  if (file !== null) {
    if (file.clusterId !== clusterId) return { status: 'foreign', detail: OF_OTHER_CLUSTER };
    if (file.generation > generation) return { status: 'foreign', detail: OF_NEWER_GENERATION };
    if (file.folderId === id) return null;
    const detail =
      'the directory has since been replaced or contains a backup (`ringlet recover` sets its files aside)';
    return { status: 'foreign', detail };
  }
  if (hangsOnReads(name)) return HANGING;
  if (error !== null && !isRingletError(error, 'RINGLET_STORE_CORRUPT')) {
    return { status: 'failing', detail: problemOf(error) };
  }
  // Only `cluster.json` is gone or damaged. The stores say themselves whose they are.
  if (nodes.some((node) => fs.existsSync(storePathIn(name, node)))) return null;
  return MISSING;
}

const OF_NEWER_GENERATION =
  'the directory belongs to a newer state of the cluster, which abandoned the directories that this process opened';

export const OF_OTHER_CLUSTER = 'the directory belongs to another cluster';

export const MISSING: FolderTrouble = {
  status: 'missing',
  detail: 'the directory is missing or empty (its disk may not be mounted)',
};

/** True for two names of one folder, also if that is yet to be made. */
export function isSameDirectory(one: string, other: string): boolean {
  return realPathOf(one) === realPathOf(other);
}

/** The real path that a folder has, or would have if it was made. */
export function realPathOf(name: string): string {
  const directory = path.resolve(name);
  if (hangsOnReads(directory)) return directory;
  try {
    return fs.realpathSync(directory);
  } catch {
    const parent = path.dirname(directory);
    return parent === directory
      ? directory
      : path.join(realPathOf(parent), path.basename(directory));
  }
}

/** The shape that the user wants the opened cluster to have. */
export interface ShapeOptions {
  /** The shape for a new folder. */
  readonly shape: ClusterShape;
  /**
   * The settings that the user gave explicitly. An existing folder with other values for them is
   * refused. For the remaining settings its own values are taken.
   */
  readonly asked: readonly (keyof ClusterShape)[];
  /** Whether a new cluster is created where there is none. @default true */
  readonly create?: boolean;
  /** The cluster that has to be in the folder. */
  readonly clusterId?: string | null;
}

/** All folders that the user has named. @param name The `dataDir`. */
export function givenDirectories(name: string, { shape }: ShapeOptions): string[] {
  return [name, ...shape.nodes.flatMap(({ folder: directory }) => directory ?? [])];
}

/**
 * As {@link searchCluster}.
 *
 * @throws {RingletError} also RINGLET_DATADIR, RINGLET_DATADIR_FOREIGN, RINGLET_RING_SIZE
 */
export function findMatchingCluster(name: string, options: ShapeOptions): FoundCluster | null {
  const found = searchCluster(givenDirectories(name, options));
  const { clusterId = null } = options;
  if (clusterId !== null && found?.cluster.clusterId !== clusterId) {
    const problem =
      found === null
        ? 'the cluster that this process opened is no longer in the directory'
        : 'the directory now contains a different cluster than the one that this process opened';
    const advice = 'Put the original data directory back, or mount its disk.';
    throw directoryError('RINGLET_DATADIR', name, problem, advice);
  }
  if (found === null && options.create === false) throw noClusterError(name);
  if (found !== null) {
    checkShape(found, options);
    for (const node of options.shape.nodes) checkNodeDirectory(found, node);
  }
  return found;
}

/**
 * Refuses settings that differ from those of the folder. For `nodes` the present nodes are accepted
 * as well as the founding ones.
 */
function checkShape({ cluster, home }: FoundCluster, options: ShapeOptions): void {
  // With several folders the racks are their disks, and the order of the nodes is up to the user.
  const hasDisks = [...cluster.nodes, ...cluster.members].some((node) => diskOf(node) !== null);
  const describe = (setting: ClusterShape[keyof ClusterShape]) =>
    typeof setting === 'number' ? String(setting) : describeNodes(setting, hasDisks);
  for (const name of options.asked) {
    const [found, asked] = [describe(cluster[name]), describe(options.shape[name])];
    if (found === asked || (name === 'nodes' && describe(cluster.members) === asked)) continue;
    const code = name === 'partitions' ? 'RINGLET_RING_SIZE' : 'RINGLET_DATADIR_FOREIGN';
    const way =
      name === 'nodes'
        ? ' To add or remove nodes, use `cluster.plan()`, or `join` and `leave` in the REPL.'
        : '';
    const problem = `the cluster was created with \`${name}\` set to ${found}, but the options specify ${asked}`;
    const advice = `Omit \`${name}\` to use the stored setting.${way}`;
    throw directoryError(code, path.join(home, CLUSTER_FILE), problem, advice);
  }
}

function describeNodes(nodes: readonly NodeConfig[], hasDisks: boolean): string {
  const texts = nodes.map(({ id, weight, rack }) => {
    const details = [
      ...(weight === 1 ? [] : [`weight ${weight}`]),
      ...(rack === null || hasDisks ? [] : [`rack ${rack}`]),
    ];
    return details.length === 0 ? id : `${id} (${details.join(', ')})`;
  });
  return (hasDisks ? texts.sort() : texts).join(', ');
}

/** An option moves no files. Without this check the user would rely on a disk that has nothing. */
function checkNodeDirectory(found: FoundCluster, { id, folder: directory }: NodeConfig): void {
  if (directory === undefined || found.cluster.members.every((member) => member.id !== id)) return;
  const present = locateNode(found, id);
  if (present.problem !== null || isSameDirectory(present.path, directory)) return;
  const problem = `node ${id} keeps its files in ${quote(present.path)}, and changing \`folder\` does not move them`;
  const advice = 'Pass the current directory. To move the node, use `cluster.plan().replace()`.';
  throw directoryError('RINGLET_DATADIR_FOREIGN', directory, problem, advice);
}
