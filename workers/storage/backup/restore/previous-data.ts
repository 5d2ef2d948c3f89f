/**
 * Sets the data that a restore replaces aside, in a subdirectory `before-restore-TIME` of each of its
 * directories. The files are renamed, which needs no space and also works in a mount point.
 *
 * Invariants:
 * 1. No store moves while any of the directories has a `cluster.json`, and no file is overwritten.
 * 2. A subdirectory's name ends with `.partial` until it is complete. The next restore completes it.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hostTime } from '../../../system/host-time.ts';
import { renameFile } from '../../../system/rename-file.ts';
import { createPrivateDirectory, syncDirectory } from '../../../system/sync-files.ts';
import type { ClusterFile } from '../../directory/cluster-file.ts';
import { examineDirectory } from '../../directory/cluster-search.ts';
import { CLUSTER_FILE } from '../../directory/directory-names.ts';
import { searchQuietly } from '../../directory/hold-cluster.ts';
import { isSameDirectory, realPathOf } from '../../directory/real-paths.ts';
import { readRestoreMarker, writeRestoreMarker } from '../../directory/restore-marker.ts';
import { timedName } from '../writer/backup-retention.ts';
import { listClusterFiles, moveEntries } from './cluster-files.ts';

export const PREVIOUS_PREFIX = 'before-restore-';
const PARTIAL = '.partial';

export class PreviousData {
  /** The cluster that is being replaced, if its metadata is readable. */
  readonly cluster: ClusterFile | null;
  /** The real paths of its available directories on other disks. */
  readonly otherPaths: readonly string[];
  private readonly home: string;

  /** @param isResumed True if an interrupted restore has left the directory without a cluster. */
  constructor(home: string, isResumed: boolean) {
    this.home = home;
    const found = searchQuietly([home]);
    const last = isResumed ? listPrevious(home).at(-1) : undefined;
    this.cluster = found?.cluster ?? examineDirectory(path.join(home, last ?? '')).file;
    const available = (found?.folders ?? []).filter(({ trouble }) => trouble === null);
    // A copy of one directory, or an abandoned one, still lists directories that are not its own.
    const isMember = available.some((one) => isSameDirectory(one.path, home));
    const marked = (this.cluster?.folders ?? []).filter(
      (one) => readRestoreMarker(one.path) === home,
    );
    const paths = [...(isMember ? available : []), ...marked].map((one) => realPathOf(one.path));
    this.otherPaths = [...new Set(paths)].filter((one) => one !== home);
  }

  /** The complete subdirectory that was set aside last, or `null`. */
  get lastPath(): string | null {
    const name = listPrevious(this.home).findLast((one) => !one.endsWith(PARTIAL));
    return name === undefined ? null : path.join(this.home, name);
  }

  /**
   * Moves the files. The caller holds the locks of all directories.
   *
   * @param replacement The directory of the new cluster, for whose files there must be room.
   * @returns the subdirectory of the restore's target, or `null` if there was no data
   */
  setAside(replacement: string): string | null {
    const { home } = this;
    // The target comes last, because the next restore finds the other directories through it.
    const directories = [...this.otherPaths, home];
    const partial = listPrevious(home).findLast((one) => one.endsWith(PARTIAL));
    const related = [replacement, path.join(home, partial ?? '')];
    const moves = directories.map((from) => ({ from, names: listClusterFiles(from, related) }));
    for (const one of directories) writeRestoreMarker(one, one === home ? '' : home);
    if (partial === undefined && moves.every(({ names }) => names.length === 0)) return null;
    const isFree = (name: string) =>
      moves.every(({ from, names }) => names.every((one) => !exists(from, name, one)));
    const name =
      partial !== undefined && isFree(partial)
        ? partial.slice(0, -PARTIAL.length)
        : unusedName(directories);
    const pending = moves
      .filter(({ from }) => !exists(from, name))
      .map((move) => ({ ...move, to: path.join(move.from, name + PARTIAL) }));
    for (const { to } of pending.toReversed()) if (!exists(to)) createPrivateDirectory(to);
    for (const { from, to, names } of pending) {
      if (names.includes(CLUSTER_FILE)) moveEntries([CLUSTER_FILE], from, to);
    }
    for (const { from, to, names } of pending) {
      const rest = names.filter((one) => one !== CLUSTER_FILE);
      moveEntries(rest, from, to);
      renameFile(to, path.join(from, name));
      syncDirectory(from);
    }
    return path.join(home, name);
  }
}

function exists(...parts: string[]): boolean {
  return fs.existsSync(path.join(...parts));
}

/** Lists the subdirectories with earlier data, oldest first. */
function listPrevious(home: string): string[] {
  const names = fs.readdirSync(home).filter((name) => name.startsWith(PREVIOUS_PREFIX));
  return names.sort((one, other) =>
    one.replace(PARTIAL, '') < other.replace(PARTIAL, '') ? -1 : 1,
  );
}

function unusedName(directories: readonly string[]): string {
  const first = PREVIOUS_PREFIX + timedName(hostTime.wallMs);
  for (let count = 1; ; count++) {
    const name = count === 1 ? first : `${first}-${count}`;
    if (directories.every((one) => !exists(one, name) && !exists(one, name + PARTIAL))) return name;
  }
}
