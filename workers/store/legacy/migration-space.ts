/** Estimates the disk space that the migration of several stores needs, without opening them. */
import fs from 'node:fs';
import path from 'node:path';
import { quote, RingletError } from '../../../lib/core/errors.ts';
import { migrationSuffixes, tableSuffixes } from '../../wal/file-names.ts';

/** The fraction by which a store is allowed to grow in the estimate. */
const GROWTH_FRACTION = 0.1;

/** The free space that the disk of a store must have. */
export interface SpaceNeed {
  readonly storePath: string;
  readonly neededBytes: number;
}

/**
 * Returns the need of a disk that has too little space, or `null` if all disks have enough.
 *
 * @param replacement Whether all old files are kept until the end, or each is replaced immediately.
 */
export function findSpaceShortage(
  storePaths: readonly string[],
  replacement: 'together' | 'singly',
): SpaceNeed | null {
  for (const paths of Map.groupBy(storePaths, (file) => statusOf(file)?.dev).values()) {
    const sizes = paths.map((file) => totalSizeOf(tableSuffixes.map((suffix) => file + suffix)));
    const totalBytes = sizes.reduce((sum, size) => sum + size);
    const copyBytes = replacement === 'together' ? totalBytes : Math.max(...sizes);
    const neededBytes = copyBytes + GROWTH_FRACTION * totalBytes;
    const keptBytes = paths.reduce((sum, file) => sum + keptBytesOf(file), 0);
    if (!hasFreeSpace(paths[0]!, neededBytes - keptBytes))
      return { storePath: paths[0]!, neededBytes };
  }
  return null;
}

/** Returns the size of the files of a store's migration, which the next attempt either uses or deletes. */
export function keptBytesOf(storePath: string): number {
  return totalSizeOf(migrationSuffixes.map((suffix) => storePath + suffix));
}

function totalSizeOf(files: readonly string[]): number {
  return files.reduce((sum, file) => sum + (statusOf(file)?.size ?? 0), 0);
}

function statusOf(file: string): fs.Stats | undefined {
  try {
    return fs.statSync(file, { throwIfNoEntry: false });
  } catch {
    // The node reports a failing disk when it starts.
    return undefined;
  }
}

export function hasFreeSpace(storePath: string, neededBytes: number): boolean {
  try {
    const { blocks, bavail, bsize } = fs.statfsSync(path.dirname(storePath));
    return blocks === 0 || bavail * bsize >= neededBytes;
  } catch {
    // Not every file system reports its size. A failed write then reveals a full disk.
    return true;
  }
}

export function noSpaceError(
  storePath: string,
  neededBytes: number,
  cause?: unknown,
): RingletError {
  return new RingletError(
    'RINGLET_DISK_FULL',
    `Cannot migrate ${quote(storePath)} to the current store format: the migration needs about ${Math.ceil(neededBytes / 2 ** 20)} MiB of free disk space`,
    {
      cause,
      definite: true,
      advice: "Free up space on that disk, then retry. The node's data is intact.",
    },
  );
}
