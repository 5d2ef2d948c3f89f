/** Examines the stores of a data directory that still have an older format, without opening them. */

import { isRingletError } from '../../lib/core/errors.ts';
import { findSpaceShortage } from '../store/legacy/migration-space.ts';
import { stampOf } from '../store/legacy/migration-state.ts';
import { formatInHeader, hasOlderFormat } from '../store/store-file.ts';
import { STORE_FORMAT_VERSION } from '../store/store-format.ts';
import { migrationSuffixes } from '../wal/file-names.ts';
import { CLUSTER_FORMAT_VERSION } from './cluster-file.ts';
import { searchCluster } from './cluster-search.ts';
import { storeFilesIn } from './directory-names.ts';
import { locateNode } from './node-location.ts';

/** Returns true if all disks of a cluster are present, and an earlier release wrote all of its stores. */
export function isUnmigrated(directory: string): boolean {
  const stores = findStores(directory);
  return (
    stores.some(({ file }) => hasOlderFormat(file)) &&
    stores.every(({ file, isUsable }) => isUsable && formatInHeader(file) < STORE_FORMAT_VERSION)
  );
}

/** Returns true if all disks of a cluster are present, and opening it would make its own release reject it. */
export function isOfEarlierRelease(directory: string): boolean {
  if (isUnmigrated(directory)) return true;
  const stores = findStores(directory);
  if (stores.length === 0 || stores.some(({ isUsable }) => !isUsable)) return false;
  return (
    (searchCluster([directory])?.cluster.format ?? CLUSTER_FORMAT_VERSION) < CLUSTER_FORMAT_VERSION
  );
}

/** Returns true if a store must be migrated, but its disk has no space for a second copy of it. */
export function lacksMigrationSpace(directory: string): boolean {
  return findSpaceShortage(findOlderStores(directory), 'singly') !== null;
}

/**
 * Returns a string that changes as another process migrates the stores. It is empty if no store
 * needs a migration.
 */
export function migrationStateOf(directory: string): string {
  return findOlderStores(directory)
    .flatMap((file) => migrationSuffixes.map((suffix) => stampOf(file + suffix)))
    .join();
}

function findOlderStores(directory: string): string[] {
  return findStores(directory)
    .map(({ file }) => file)
    .filter(hasOlderFormat);
}

function findStores(directory: string): { file: string; isUsable: boolean }[] {
  try {
    const found = searchCluster([directory]);
    if (found === null) return [];
    return found.cluster.members.map(({ id }) => {
      const { path, problem } = locateNode(found, id);
      return { file: storeFilesIn(path, id).storePath, isUsable: problem === null };
    });
  } catch (error) {
    // Opening the directory reports why it is unusable.
    if (isRingletError(error)) return [];
    throw error;
  }
}
