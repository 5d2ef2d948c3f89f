/**
 * Resolves and compares the paths of directories that may not exist yet, or whose disks may hang.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hangsOnReads } from './disk-probes.ts';

/** True if two paths refer to the same directory, which need not exist yet. */
export function isSameDirectory(one: string, other: string): boolean {
  return realPathOf(one) === realPathOf(other);
}

/** Returns the real path that a directory has, or would have if it were created. */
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
