/** Mounts a small tmpfs, for tests of a full disk. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

/**
 * Mounts a disk and returns its path, or `null` if this process may not mount one. The caller
 * removes the disk.
 */
export function mountSmallDisk(size: string): string | null {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return null;
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-test-'));
  const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', folder]);
  if (status === 0) return folder;
  fs.rmdirSync(folder);
  return null;
}

export function removeSmallDisk(folder: string): void {
  spawnSync('umount', ['-l', folder]);
  fs.rmdirSync(folder);
}

/** Writes to a file until the disk is completely full. */
export function fillDisk(folder: string): void {
  const file = fs.openSync(path.join(folder, 'fill'), 'a');
  for (const size of [65_536, 4096, 1]) {
    const bytes = Buffer.alloc(size);
    try {
      while (fs.writeSync(file, bytes) === size);
    } catch {
      // A smaller write may still fit.
    }
  }
  fs.closeSync(file);
}
