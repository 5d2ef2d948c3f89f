/** Examines the stores of a data directory that still have an older format, without opening them. */
import fs from 'node:fs';
import { isRingletError } from '../../../lib/core/errors.ts';
import { hasOlderFormat } from '../store/store-file.ts';
import { beforeMigrationSuffix, unfinishedSuffix } from '../wal/file-names.ts';
import { CLUSTER_FORMAT_VERSION } from './cluster-file.ts';
import { searchCluster } from './cluster-search.ts';
import { storeFilesIn } from './directory-names.ts';
import { locateNode } from './node-location.ts';

/** Returns true if all disks of a cluster are present, and any of its stores needs a migration. */
export function isUnmigrated(directory: string): boolean {
  const stores = findStores(directory);
  return (
    stores.every(({ isUsable }) => isUsable) && stores.some(({ file }) => hasOlderFormat(file))
  );
}

/** Returns true if all disks of a cluster are present, and opening it would raise one of its formats. */
export function isOfEarlierRelease(directory: string): boolean {
  if (isUnmigrated(directory)) return true;
  const stores = findStores(directory);
  if (stores.length === 0 || stores.some(({ isUsable }) => !isUsable)) return false;
  return (
    (searchCluster([directory])?.cluster.format ?? CLUSTER_FORMAT_VERSION) < CLUSTER_FORMAT_VERSION
  );
}

/**
 * Returns a string that changes as another process migrates the stores. It is empty if no store
 * needs a migration.
 */
export function migrationStateOf(directory: string): string {
  return findStores(directory)
    .filter(({ file }) => hasOlderFormat(file))
    .flatMap(({ file }) => [file + unfinishedSuffix, file + beforeMigrationSuffix])
    .map((file) => fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0)
    .join();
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
