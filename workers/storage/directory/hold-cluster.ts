/**
 * Finds and locks the data directories of an existing cluster, or creates those of a new cluster.
 *
 * Invariants:
 * 1. Nothing is created or written before all directories have been examined.
 * 2. A missing directory of a previously opened cluster is not recreated, because its disk may be
 *    unmounted.
 */

import path from 'node:path';
import { isRingletError } from '../../../lib/core/errors.ts';
import type { DirectoryProblem } from '../../../lib/core/runtime/host.ts';
import { checkNotBackupTarget } from './backup-target.ts';
import type { HeldCluster } from './cluster-directories.ts';
import { type ClusterShape, checkUnused, newCluster, writeCluster } from './cluster-file.ts';
import {
  type FoundCluster,
  type FoundDirectory,
  probeCluster,
  searchCluster,
} from './cluster-search.ts';
import { isUnmounted, mountPointOf } from './devices.ts';
import { directoryError, troubleError } from './directory-error.ts';
import { withNodes } from './directory-layout.ts';
import type { HeldDirectory, LockOptions } from './directory-lock.ts';
import { checkName } from './directory-names.ts';
import { HANGING, hangsOnReads, isHanging, untilResponsive } from './disk-probes.ts';
import { holdDirectory, openTemporaryDirectory } from './held-directory.ts';
import { admitBackup } from './manifest/torn-copy.ts';
import { findMatchingCluster, givenDirectories, type ShapeOptions } from './matching-cluster.ts';
import { troubleBy } from './node-directory.ts';
import { directoryOfNode } from './node-location.ts';
import type { Owner } from './owner.ts';
import { awaitOwnerExit } from './owner-exit.ts';

/**
 * Maps each directory path to its previous owner, a process that has exited, or to `null`. The
 * value `hanging` means that the disk does not respond, so the directory must not be locked.
 */
type ExitedOwners = ReadonlyMap<string, Owner | null | 'hanging'>;

export interface HoldOptions extends LockOptions {
  /**
   * The previous owner of each directory that is known to have exited, from
   * {@link awaitOwnerExits}. It takes precedence over `exitedOwner`.
   */
  readonly exitedOwners?: ExitedOwners;
}

/**
 * Waits until the previous owner of each of a cluster's directories can be assumed to have exited,
 * and detects the directories whose disks hang.
 */
export async function awaitOwnerExits(name: string, options: ShapeOptions): Promise<ExitedOwners> {
  const given = givenDirectories(name, options).map((directory) => path.resolve(directory));
  await probeCluster(given);
  const found = searchQuietly(given)?.folders.map((directory) => directory.path) ?? [];
  const waits = [...new Set([...given, ...found])].map(async (directory) => {
    const hangs =
      hangsOnReads(directory) ||
      (found.includes(directory) && (await isHanging(untilResponsive(directory))));
    return [directory, hangs ? 'hanging' : await awaitOwnerExit(directory)] as const;
  });
  return new Map(await Promise.all(waits));
}

/**
 * Like `searchCluster`, but returns `null` after an error. The later search under the lock reports
 * that error.
 */
export function searchQuietly(names: readonly string[]): FoundCluster | null {
  try {
    return searchCluster(names);
  } catch {
    return null;
  }
}

/**
 * Locks all available directories of a cluster, and creates the cluster if there is none.
 *
 * @param name The path of a data directory, or `null` for a new temporary directory.
 * @throws {RingletError} as `openDataDirectory`, after releasing all locks
 */
export function holdCluster(
  name: string | null,
  options: ShapeOptions,
  holdOptions: HoldOptions,
): HeldCluster {
  const locks = new Locks(holdOptions);
  try {
    const given = name === null ? [] : givenDirectories(name, options);
    for (const directory of given) checkName(directory);
    const hasNodeDirectories = options.shape.nodes.some(
      ({ folder: directory }) => directory !== undefined,
    );
    const isSeveral = hasNodeDirectories || (searchQuietly(given)?.folders.length ?? 0) > 0;
    // A cluster that must already exist is searched for before its directory is locked, because
    // locking would recreate a missing directory.
    const isExpected = options.create === false || (options.clusterId ?? null) !== null;
    const seen =
      name !== null && (isSeveral || isExpected) ? findMatchingCluster(name, options) : null;
    for (const directory of seen === null ? given : []) {
      if (!hangsOnReads(path.resolve(directory))) checkNotBackupTarget(directory);
    }
    if (name !== null && seen === null && hasNodeDirectories) {
      options.checkNewCluster?.();
      return createSeveral(name, options, locks);
    }
    if (seen !== null && seen.folders.length > 0) return holdSeveral(seen, name!, options, locks);
    const home = name === null ? locks.takeTemporary() : locks.take(seen?.home ?? name);
    const found = findMatchingCluster(home.path, options);
    if (found !== null && found.folders.length > 0) throw changedError(home.path);
    if (found !== null) {
      admitBackup(home.path, found.cluster);
      return { cluster: found.cluster, home, folders: [], isNew: false };
    }
    checkUnused(home.path);
    options.checkNewCluster?.();
    const cluster = newCluster(options.shape);
    writeCluster(home.path, cluster);
    return { cluster, home, folders: [], isNew: true };
  } catch (error) {
    locks.close();
    throw error;
  }
}

function holdSeveral(
  seen: FoundCluster,
  name: string,
  options: ShapeOptions,
  locks: Locks,
): HeldCluster {
  // A missing directory may still have to be created. That happens if a process died in the middle
  // of creating the cluster.
  const isNotCreated = ({ path, mountPoint, trouble }: FoundDirectory) =>
    seen.cluster.revision === 0 &&
    trouble?.status === 'missing' &&
    (mountPoint === null || !isUnmounted(path, mountPoint));
  const folders = seen.folders.map((directory) =>
    directory.trouble === null || isNotCreated(directory)
      ? locks.tryToTake(directory.path)
      : directory.trouble,
  );
  const { cluster } = findMatchingCluster(name, options) ?? {};
  if (cluster?.revision !== seen.cluster.revision) throw changedError(name);
  const held = folders.filter((directory) => 'path' in directory);
  const first = folders[seen.folders.findIndex((directory) => directory.path === seen.home)];
  const home = held.find((directory) => directory === first) ?? held[0];
  if (home === undefined) throw troubleError(seen.folders[0]!.path, folders[0] as DirectoryProblem);
  const entries = seen.folders.map(({ trouble: _, ...entry }, index) =>
    'path' in folders[index]! ? { ...entry, mountPoint: mountPointOf(entry.path) } : entry,
  );
  return {
    cluster: { ...cluster, folders: entries },
    home,
    folders,
    isNew: false,
    diverged: seen.diverged,
  };
}

function createSeveral(name: string, options: ShapeOptions, locks: Locks): HeldCluster {
  const placed = options.shape.nodes.map((node) => ({ ...node, folder: node.folder ?? name }));
  // A placeholder node gives `dataDir` a `cluster.json` even if it has no nodes, so that the
  // cluster can be opened through it.
  const layout = withNodes([], [...placed, { id: '', weight: 0, rack: null, folder: name }]);
  const entries = layout.map(({ trouble: _, nodes, ...entry }) => ({
    ...entry,
    nodes: nodes.filter((id) => id !== ''),
  }));
  for (const directory of entries) checkUnused(directory.path);
  const folders = entries.map((directory) => locks.take(directory.path));
  if (searchCluster(entries.map((directory) => directory.path)) !== null) throw changedError(name);
  const nodes = placed.map(({ id, weight }) => ({
    id,
    weight,
    rack: directoryOfNode(entries, id)!.disk,
  }));
  const shape: ClusterShape = { ...options.shape, nodes };
  const cluster = { ...newCluster(shape), folders: entries };
  for (const { id, path } of entries) writeCluster(path, { ...cluster, folderId: id });
  const home = folders[layout.indexOf(directoryOfNode(layout, '')!)]!;
  return { cluster, home, folders, isNew: true };
}

function changedError(name: string): Error {
  return directoryError(
    'RINGLET_DATADIR_LOCKED',
    name,
    'another process changed the cluster while it was being opened',
    'Retry, or set `lockTimeoutMs` to retry automatically.',
  );
}

/**
 * Tracks the directory locks that were taken so far, so that all can be released after an error.
 */
class Locks {
  private readonly options: HoldOptions;
  private readonly held: HeldDirectory[] = [];

  constructor(options: HoldOptions) {
    this.options = options;
  }

  take(name: string): HeldDirectory {
    const { exitedOwners, ...options } = this.options;
    const exitedOwner = exitedOwners?.get(path.resolve(name)) ?? options.exitedOwner ?? null;
    if (exitedOwner === 'hanging') throw troubleError(name, HANGING);
    this.held.push(holdDirectory(name, { ...options, exitedOwner }));
    return this.held.at(-1)!;
  }

  takeTemporary(): HeldDirectory {
    this.held.push(openTemporaryDirectory());
    return this.held.at(-1)!;
  }

  /**
   * Locks a directory, or returns the problem with its disk.
   *
   * @throws {RingletError} RINGLET_DATADIR_LOCKED, RINGLET_DATADIR_LINK
   */
  tryToTake(name: string): HeldDirectory | DirectoryProblem {
    if (this.options.exitedOwners?.get(name) === 'hanging') return HANGING;
    try {
      return this.take(name);
    } catch (error) {
      const isOfDisk =
        isRingletError(error, 'RINGLET_DATADIR') || isRingletError(error, 'RINGLET_DISK_FULL');
      if (!isOfDisk) throw error;
      return troubleBy(error);
    }
  }

  close(): void {
    for (const held of this.held) held.close();
  }
}
