/**
 * Measures how many more files the process can open. Linux reports its limit. Other systems have
 * limits that a process cannot query, so the null device is opened repeatedly there instead.
 */
import fs from 'node:fs';
import { devNull } from 'node:os';

/** The minimum number of descriptors that optional work leaves to the application and the nodes. */
const RESERVED_COUNT = 64;
const RESERVED_FRACTION = 1 / 4;

/** Returns how many of `wantedCount` files the process can open now. */
export function countAvailableFiles(wantedCount: number, limit = readFileLimit()): number {
  if (limit === null) return probe(wantedCount).count;
  try {
    // The listing includes its own descriptor.
    const usedCount = fs.readdirSync('/proc/self/fd').length - 1;
    return Math.max(0, Math.min(wantedCount, limit - usedCount));
  } catch {
    return probe(wantedCount).count;
  }
}

/** Returns true if the process stays well below its limit with this many additional files. */
export function canSpareFiles(count: number, limit = readFileLimit()): boolean {
  const wantedCount = limit === null ? count + RESERVED_COUNT : count;
  const opened = probe(wantedCount);
  if (opened.count < wantedCount) return false;
  // A new file gets the lowest unused descriptor, which is cheaper to find than their total.
  return (
    limit === null || opened.highest < limit - Math.max(RESERVED_COUNT, RESERVED_FRACTION * limit)
  );
}

function readFileLimit(): number | null {
  if (process.platform !== 'linux') return null;
  try {
    const match = /^Max open files +(\d+)/m.exec(fs.readFileSync('/proc/self/limits', 'latin1'));
    return match === null ? null : Number(match[1]);
  } catch {
    return null;
  }
}

/** Opens up to `count` descriptors, and closes them again. */
function probe(count: number): { readonly count: number; readonly highest: number } {
  const descriptors: number[] = [];
  try {
    while (descriptors.length < count) descriptors.push(fs.openSync(devNull, 'r'));
  } catch (error) {
    // A sandbox may hide the null device, which says nothing about the limit.
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'EMFILE' && code !== 'ENFILE') return { count, highest: 0 };
  } finally {
    for (const descriptor of descriptors) fs.closeSync(descriptor);
  }
  return { count: descriptors.length, highest: descriptors.at(-1) ?? 0 };
}
