/** Reads the memory usage of this process and the disk usage of a directory. */
import fs from 'node:fs';
import path from 'node:path';

export const MIB: number = 2 ** 20;

/** Returns the highest resident set size (RSS) that this process has had, in MiB. */
export function peakMiB(): number {
  if (process.platform !== 'linux') return process.resourceUsage().maxRSS / 1024;
  // On Linux, `maxRSS` starts at the size that the parent process had when it forked.
  return Number(/VmHWM:\s+(\d+)/.exec(fs.readFileSync('/proc/self/status', 'utf8'))![1]) / 1024;
}

export function rssMiB(): number {
  return process.memoryUsage.rss() / MIB;
}

/** Returns the size of a directory's files in MiB. Hard links count once. */
export function diskMiB(directory: string): number {
  const sizes = new Map<number, number>();
  for (const name of fs.readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const file = fs.statSync(path.join(directory, name), { throwIfNoEntry: false });
    if (file?.isFile()) sizes.set(file.ino, file.size);
  }
  return [...sizes.values()].reduce((sum, size) => sum + size, 0) / MIB;
}
