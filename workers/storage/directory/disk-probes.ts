/**
 * Finds out whether the disk of a directory responds, without blocking the application's thread.
 *
 * A disk that hangs just after its probe, or that serves `cluster.json` from the page cache, can still
 * block the start. If no directory responds, opening waits until one does.
 *
 * Invariant: a disk that hangs occupies at most one thread of Node.js's pool and one I/O thread for each
 * directory, no matter how often it is probed.
 */

import path from 'node:path';
import type { DirectoryProblem } from '../../../lib/core/runtime/host.ts';
import { clearTimeout, setTimeout } from '../../system/host-time.ts';
import { probeFile } from '../../system/thread-pool.ts';
import { CLUSTER_FILE } from './directory-names.ts';

export const HANGING: DirectoryProblem = {
  status: 'hanging',
  detail: 'the disk is not responding',
};

/**
 * A disk counts as hanging if it has not responded after this many intervals. Intervals are counted
 * because a single long timeout would also expire while the process is busy or suspended.
 */
const HANGING_COUNT = 5;
const HANGING_INTERVAL_MS = 1000;

/**
 * A name that no directory contains. To test whether a disk responds to writes without changing
 * anything, a probe tries to remove this name.
 */
const ABSENT_NAME = '.ringlet-absent';

/** The probes in flight, by the absolute paths of their directories. */
const writeProbes = new Map<string, Promise<void>>();
const readProbes = new Map<string, Promise<void>>();

/** The directories whose read probe has timed out and is still in flight. */
const unreadable = new Set<string>();

/**
 * Resolves when the disk of a directory accepts or rejects changes, and never rejects. Nothing is
 * changed: a frozen file system also blocks the removal of a directory that does not exist.
 */
export function untilResponsive(directory: string): Promise<void> {
  const remove = () => probeFile('rmdir', path.join(directory, ABSENT_NAME));
  return probe(writeProbes, directory, () => readProbes.get(directory)?.then(remove) ?? remove());
}

/** Resolves when a read of the directory's `cluster.json` has succeeded or failed. It never rejects. */
export function untilReadable(directory: string): Promise<void> {
  return probe(readProbes, directory, () =>
    probeFile('readFile', path.join(directory, CLUSTER_FILE)).finally(() =>
      unreadable.delete(directory),
    ),
  );
}

/**
 * Probes a directory with a read. If the probe times out, {@link hangsOnReads} is true until the
 * read returns.
 */
export async function probeReads(directory: string): Promise<void> {
  if (unreadable.has(directory)) return;
  const read = untilReadable(directory);
  if ((await isHanging(read)) && readProbes.get(directory) === read) unreadable.add(directory);
}

/** True if a synchronous call on this absolute path is known to block. */
export function hangsOnReads(directory: string): boolean {
  return unreadable.has(directory);
}

function probe(
  probes: Map<string, Promise<void>>,
  directory: string,
  call: () => Promise<unknown>,
): Promise<void> {
  const end = () => void probes.delete(directory);
  const wait = probes.get(directory) ?? call().then(end, end);
  probes.set(directory, wait);
  return wait;
}

/**
 * Resolves to `true` if a disk operation takes so long that the disk counts as hanging.
 *
 * @param work The pending operation. It must never reject.
 */
export function isHanging(work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const wait = (count: number) => {
      if (count === HANGING_COUNT) resolve(true);
      else timer = setTimeout(() => wait(count + 1), HANGING_INTERVAL_MS).unref();
    };
    let timer = setTimeout(() => wait(1), HANGING_INTERVAL_MS).unref();
    void work.then(() => {
      clearTimeout(timer);
      resolve(false);
    });
  });
}
