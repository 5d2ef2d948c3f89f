/**
 * Resolves and compares the paths of directories that may not exist yet, or whose disks may hang.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hangsOnReads } from './disk-probes.ts';

/** True if two paths refer to the same directory, which need not exist yet. */
export function isSameDirectory(one: string, other: string): boolean {
  const [first, second] = [realPathOf(one), realPathOf(other)];
  if (first === second) return true;
  // macOS and Windows usually ignore case in names, and macOS also ignores their Unicode form.
  const fold = (name: string): string => name.normalize().toLowerCase();
  return fold(first) === fold(second) && hasSameInode(first, second);
}

function hasSameInode(one: string, other: string): boolean {
  if (hangsOnReads(one) || hangsOnReads(other)) return false;
  try {
    const [first, second] = [one, other].map((name) => fs.statSync(name, { bigint: true }));
    return first!.dev === second!.dev && first!.ino === second!.ino;
  } catch {
    return false;
  }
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
