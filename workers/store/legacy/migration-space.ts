/** Estimates the disk space that the migration of several stores needs, without opening them. */
import fs from 'node:fs';
import { tableSuffixes } from '../../wal/file-names.ts';
import { hasFreeSpace } from './migration.ts';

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
    if (!hasFreeSpace(paths[0]!, neededBytes)) return { storePath: paths[0]!, neededBytes };
  }
  return null;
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
