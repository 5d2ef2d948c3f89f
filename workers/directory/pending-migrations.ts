/** Examines the stores of a data directory that still have an older format, without opening them. */
import fs from 'node:fs';
import { isRingletError } from '../../lib/core/errors.ts';
import { findSpaceShortage } from '../store/legacy/migration-space.ts';
import { hasOlderFormat } from '../store/store-file.ts';
import { searchCluster } from './cluster-search.ts';
import { storeFilesIn } from './directory-names.ts';
import { locateNode } from './node-location.ts';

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
    .map((file) => fs.statSync(`${file}.new`, { throwIfNoEntry: false })?.mtimeMs ?? 0)
    .join();
}

function findOlderStores(directory: string): string[] {
  try {
    const found = searchCluster([directory]);
    if (found === null) return [];
    return found.cluster.members
      .map(({ id }) => storeFilesIn(locateNode(found, id).path, id).storePath)
      .filter(hasOlderFormat);
  } catch (error) {
    // Opening the directory reports why it is unusable.
    if (isRingletError(error)) return [];
    throw error;
  }
}
