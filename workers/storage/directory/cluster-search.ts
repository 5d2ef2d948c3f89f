/**
 * Finds a cluster and all its data directories, starting from any one of them. Each directory has a
 * complete `cluster.json`, and the one with the highest generation and revision wins.
 *
 * Invariants:
 * 1. The search changes nothing and creates no directory.
 * 2. A directory is identified by the ID in its `cluster.json`, not by its path or device.
 * 3. A copy of one directory is never combined with the originals of the others.
 */

import fs from 'node:fs';
import path from 'node:path';
import { isRingletError, problemOf, quote } from '../../../lib/core/errors.ts';
import type { DirectoryProblem } from '../../../lib/core/runtime/host.ts';
import { hostTime } from '../../system/host-time.ts';
import { ioThreads, THREAD_COUNT_MAX } from '../../system/io-threads.ts';
import { readRetryDelaysMs } from '../../system/read-retries.ts';
import { reportsReadError } from '../store/store-errors.ts';
import {
  type ClusterFile,
  type DirectoryInfo,
  findCluster,
  isReadable,
  progressEntryOf,
} from './cluster-file.ts';
import { directoryError, troubleError } from './directory-error.ts';
import { markPathIn, storePathIn } from './directory-names.ts';
import { HANGING, hangsOnReads, probeReads, untilReadable } from './disk-probes.ts';
import { isSameDirectory } from './real-paths.ts';

/**
 * A data directory at the path where it was found. If it is unavailable, the path is the last known
 * one.
 */
export interface FoundDirectory extends DirectoryInfo {
  readonly trouble: DirectoryProblem | null;
}

export interface FoundCluster {
  readonly cluster: ClusterFile;
  /** The cluster's directories. The array is empty if {@link home} is the only one. */
  readonly folders: readonly FoundDirectory[];
  /**
   * The directory through which the cluster is opened: the first given one that belongs to the
   * cluster, or else another of the cluster's directories.
   */
  readonly home: string;
  /**
   * The IDs of the directories that diverged in a split brain. Each one accepted writes on its own,
   * while the directory with the latest `cluster.json` did the same.
   */
  readonly diverged: readonly string[];
}

/** The result of reading `cluster.json` at a path. */
interface ExaminedDirectory {
  readonly path: string;
  /** The content of `cluster.json`, or `null` if the file is missing or unreadable. */
  readonly file: ClusterFile | null;
  readonly error: unknown;
}

type ExaminedCluster = ExaminedDirectory & { readonly file: ClusterFile };

/**
 * Finds the directories whose disks hang. Call this before {@link searchCluster}, which reads
 * synchronously, so that it skips them. If only a hanging directory could contain the cluster, this
 * waits until one responds.
 */
export async function probeCluster(names: readonly string[]): Promise<void> {
  const given = names.map((name) => path.resolve(name));
  for (;;) {
    const visited = new Set<string>();
    let isFound = false;
    const visit = async (directory: string): Promise<void> => {
      if (visited.has(directory)) return;
      visited.add(directory);
      // The probes of a disk that hangs must leave threads for those of the other disks.
      if (visited.size > 1) ioThreads.raiseLimit(THREAD_COUNT_MAX);
      await probeReads(directory);
      const { file } = await examineWithRetries(directory);
      isFound ||= file !== null;
      await Promise.all((file?.folders ?? []).map((other) => visit(other.path)));
    };
    await Promise.all(given.map(visit));
    const hanging = given.filter(hangsOnReads);
    if (isFound || hanging.length === 0) return;
    await Promise.race(hanging.map(untilReadable));
  }
}

/** The directories whose `cluster.json` stayed unreadable when they were last probed. */
const withBadBlock = new Set<string>();

async function examineWithRetries(directory: string): Promise<ExaminedDirectory> {
  for (const delayMs of withBadBlock.has(directory) ? [0] : readRetryDelaysMs) {
    const examined = examineDirectory(directory);
    if (!reportsReadError(examined.error)) {
      withBadBlock.delete(directory);
      return examined;
    }
    await hostTime.sleep(delayMs);
  }
  withBadBlock.add(directory);
  return examineDirectory(directory);
}

/**
 * Finds the cluster in the given directories, and follows its `cluster.json` to its other
 * directories.
 *
 * @returns `null` if none of the directories contains a cluster
 * @throws {RingletError} as `findCluster`; RINGLET_DATADIR_FOREIGN
 */
export function searchCluster(names: readonly string[]): FoundCluster | null {
  const given = [...new Set(names.map((name) => path.resolve(name)))].map(examineDirectory);
  const clusterId = chooseCluster(given);
  if (clusterId === null) return null;
  const isOwn = (examined: ExaminedDirectory): examined is ExaminedCluster =>
    examined.file?.clusterId === clusterId;
  const candidates = new Map(given.map((examined) => [examined.path, examined]));
  // The paths in `cluster.json` are followed only if the caller did not give all of the cluster's
  // directories. The given ones may be copies, whose files still list the paths of the originals.
  const isGiven = ({ id }: DirectoryInfo) => given.some(({ file }) => file?.folderId === id);
  if (!latestOf(given.filter(isOwn)).file.folders.every(isGiven)) {
    // This loop also visits the entries that it adds to the map.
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
  // After a split brain, the directory that was upgraded need not have the latest revision.
  const files = [
    latest.file,
    ...own.flatMap(({ path, file }) => (available.includes(path) ? file : [])),
  ];
  const { format, cursorKey } = files.reduce((newest, file) =>
    file.format > newest.format ? file : newest,
  );
  const cluster = {
    ...mergeSoleReplicaDisks(latest.file, apart),
    format,
    ...(cursorKey && { cursorKey }),
  };
  return { cluster, folders, home, diverged };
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

/**
 * Returns the ID of the cluster that lists most of the given directories, or `null` if none
 * contains a cluster.
 */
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

/**
 * Throws if the cluster has stopped using all of the given directories. The user wants the files in
 * them, and must not silently get the data of the cluster's current directories.
 */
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

/**
 * Detects a split brain between two versions of `cluster.json`. True if `file` shows that its
 * directory accepted writes as the only available disk, and `latest` has no record of that.
 */
export function hasDiverged(file: ClusterFile, latest: ClusterFile): boolean {
  const { disk, nodes = [] } = file.folders.find(({ id }) => id === file.folderId) ?? {};
  const commitOf = (cluster: ClusterFile, id: string) =>
    progressEntryOf(cluster, id)?.commitNumber ?? 0;
  const known = latest.cover.alone.map(({ sinceMs }) => sinceMs);
  const alone = file.cover.alone.find((one) => one.disk === disk && !known.includes(one.sinceMs));
  return alone !== undefined && nodes.some((id) => commitOf(file, id) >= commitOf(latest, id));
}

/**
 * Merges the `cover.alone` lists of the diverged directories into `latest`. That list names the
 * disks that may hold the sole replica of a write. If two disks each ran without the other, each
 * disk recorded that only in its own `cluster.json`.
 */
function mergeSoleReplicaDisks(
  latest: ClusterFile,
  diverged: readonly ExaminedCluster[],
): ClusterFile {
  const all = [...diverged.flatMap(({ file }) => file.cover.alone), ...latest.cover.alone];
  return { ...latest, cover: { alone: [...new Map(all.map((one) => [one.disk, one])).values()] } };
}

/**
 * Returns why the examined path does not hold the expected directory of the cluster, or `null` if
 * it does.
 */
export function troubleOf(
  { path: name, file, error }: ExaminedDirectory,
  { clusterId, generation }: ClusterFile,
  { id, nodes }: DirectoryInfo,
): DirectoryProblem | null {
  if (file !== null) {
    if (file.clusterId !== clusterId) return { status: 'foreign', detail: OF_OTHER_CLUSTER };
    if (file.generation > generation) return { status: 'foreign', detail: OF_NEWER_GENERATION };
    if (file.folderId === id) return null;
    const detail =
      'the directory has since been replaced or contains a backup (`ringlet recover` sets its files aside)';
    return { status: 'foreign', detail };
  }
  if (hangsOnReads(name)) return HANGING;
  // A `cluster.json` that stays unreadable on a working disk is replaced like a corrupt one.
  const hasBadBlock =
    reportsReadError(error) &&
    withBadBlock.has(name) &&
    nodes.some((node) => isReadable(markPathIn(name, node)));
  if (error !== null && !hasBadBlock && !isRingletError(error, 'RINGLET_STORE_CORRUPT')) {
    return { status: 'failing', detail: problemOf(error) };
  }
  // A directory that still has its stores is usable, because only its `cluster.json` is missing or
  // corrupt. Each store records which cluster and node it belongs to.
  if (nodes.some((node) => fs.existsSync(storePathIn(name, node)))) return null;
  return MISSING;
}

const OF_NEWER_GENERATION =
  'the directory belongs to a newer state of the cluster, which abandoned the directories that this process opened';

export const OF_OTHER_CLUSTER = 'the directory belongs to another cluster';

export const MISSING: DirectoryProblem = {
  status: 'missing',
  detail: 'the directory is missing or empty (its disk may not be mounted)',
};
