/**
 * The data directory into which a backup is restored. It may be a mount point, so it is never renamed.
 *
 * 1. The caller writes a verified copy to a staging directory inside the target.
 * 2. The existing data is set aside, starting with `cluster.json`.
 * 3. The staged files are moved into place, ending with `cluster.json`.
 *
 * Invariant: the target always has the complete old cluster, the complete new one, or a marker
 * (`restore-marker.ts`). A failed restore leaves the marker, and can be repeated with any backup.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isRingletError, problemOf, RingletError } from '../../../../lib/core/errors.ts';
import { createPrivateDirectory, createPrivateFile } from '../../../system/sync-files.ts';
import { checkNotBackupTarget, LABEL_FILE } from '../../directory/backup-target.ts';
import type { ClusterFile } from '../../directory/cluster-file.ts';
import { probeCluster } from '../../directory/cluster-search.ts';
import { attempt, directoryError, explainError } from '../../directory/directory-error.ts';
import type { Lock } from '../../directory/directory-lock.ts';
import {
  CLUSTER_FILE,
  COPIES_DIRECTORY,
  LOCK_FILE,
  prepareDirectory,
} from '../../directory/directory-names.ts';
import { holdDirectory } from '../../directory/held-directory.ts';
import { readJsonObject } from '../../directory/manifest/backup-manifest.ts';
import { awaitOwnerExit } from '../../directory/owner-exit.ts';
import {
  readRestoreMarker,
  removeRestoreMarker,
  writeRestoreMarker,
} from '../../directory/restore-marker.ts';
import { listClusterFiles, moveEntries } from './cluster-files.ts';
import { PreviousData } from './previous-data.ts';

const WORK_DIRECTORY = '.ringlet-restore';

export class RestoreTarget implements Disposable {
  /** The real path of the data directory. */
  readonly path: string;
  private readonly workPath: string;
  private readonly stagingPath: string;
  /** The file that identifies the staged entries, also after they have been moved. */
  private readonly stampsPath: string;
  private readonly hadLockFile: boolean;
  private readonly isResumed: boolean;
  private readonly locks: Lock[] = [];
  private previous: PreviousData | null = null;

  /**
   * Locks a data directory and the other directories of its cluster. A missing one is created.
   *
   * @throws {RingletError} RINGLET_DATADIR*, RINGLET_DISK_FULL
   */
  static async open(name: string): Promise<RestoreTarget> {
    const directory = prepareDirectory(name);
    const target = attempt(name, () => new RestoreTarget(directory));
    try {
      await target.lock(directory);
      target.markIfEmpty();
      await probeCluster([directory]);
      target.previous = new PreviousData(directory, target.isResumed);
      for (const other of target.previous.otherPaths) await target.lock(other);
      return target;
    } catch (error) {
      for (const lock of target.locks) lock.close();
      if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw explainError(name, error);
      const advice = 'Stop the application or wait for the other command, then try again.';
      throw new RingletError(error.code, problemOf(error), { cause: error, advice });
    }
  }

  private constructor(directory: string) {
    this.path = directory;
    this.workPath = path.join(directory, WORK_DIRECTORY);
    this.stagingPath = path.join(this.workPath, 'staging');
    this.stampsPath = path.join(this.workPath, 'stamps.json');
    this.hadLockFile = this.has(LOCK_FILE);
    this.isResumed = readRestoreMarker(directory) !== null;
    if (this.has(LABEL_FILE) || path.basename(path.dirname(directory)) === COPIES_DIRECTORY) {
      const advice = 'Pass the backup first, and the data directory second.';
      throw directoryError('RINGLET_DATADIR', directory, 'it is a continuous backup', advice);
    }
    if (!this.isResumed) checkNotBackupTarget(directory);
    // The marker must be the first file in a new directory, which no cluster can have open.
    if (!this.hadLockFile && !this.has(CLUSTER_FILE)) this.markIfEmpty();
  }

  /** This reads the stores, which would cancel SQLite's POSIX locks if this process had them open. */
  private markIfEmpty(): void {
    // Damaged data needs no marker, which would keep `ringlet recover` from repairing it.
    const isEmpty = listClusterFiles(this.path, []).length === 0;
    if (isEmpty && readRestoreMarker(this.path) !== '') writeRestoreMarker(this.path);
  }

  private has(name: string): boolean {
    return fs.existsSync(path.join(this.path, name));
  }

  private async lock(directory: string): Promise<void> {
    this.locks.push(holdDirectory(directory, { exitedOwner: await awaitOwnerExit(directory) }));
  }

  /** The cluster that the restore replaces, if its metadata is readable. */
  get previousCluster(): ClusterFile | null {
    return this.previous!.cluster;
  }

  /** Deletes what an earlier attempt has left, and returns the empty staging directory. */
  stage(): string {
    return attempt(this.path, () => {
      this.removeWork();
      createPrivateDirectory(this.workPath);
      createPrivateDirectory(this.stagingPath);
      return this.stagingPath;
    });
  }

  private removeWork(): void {
    if (!this.has(CLUSTER_FILE) && fs.existsSync(path.join(this.stagingPath, CLUSTER_FILE))) {
      // Partly installed files are deleted. Any that the user has put back have other stamps.
      const stamps = readJsonObject(this.stampsPath);
      for (const name of fs.readdirSync(this.path)) {
        const file = path.join(this.path, name);
        if (name in stamps && stamps[name] === stampOf(file)) fs.rmSync(file, { recursive: true });
      }
    }
    fs.rmSync(this.workPath, { recursive: true, force: true });
  }

  /**
   * Replaces the data with the published copy in the staging directory.
   *
   * @returns the directory that holds the previous data, or `null` if there was none
   * @throws {RingletError} RINGLET_DATADIR, RINGLET_DISK_FULL
   */
  install(): string | null {
    const { stagingPath, previous } = this;
    return attempt(this.path, () => {
      const names = fs.readdirSync(stagingPath).filter((name) => name !== CLUSTER_FILE);
      const stamps = names.map((name) => [name, stampOf(path.join(stagingPath, name))]);
      createPrivateFile(this.stampsPath, JSON.stringify(Object.fromEntries(stamps)));
      const previousPath = previous!.setAside(stagingPath);
      moveEntries(names, stagingPath, this.path);
      moveEntries([CLUSTER_FILE], stagingPath, this.path);
      return previousPath ?? (this.isResumed ? previous!.lastPath : null);
    });
  }

  /** Deletes the temporary files, and releases the locks. */
  [Symbol.dispose](): void {
    // Retention would take a new lock file as evidence that a copied backup has been opened.
    const removeLockFile = () => this.hadLockFile || fs.rmSync(path.join(this.path, LOCK_FILE));
    const isWindows = process.platform === 'win32';
    ignoreFailure(() => {
      this.removeWork();
      if (this.has(CLUSTER_FILE)) removeRestoreMarker(this.path);
      if (!isWindows) removeLockFile();
    });
    for (const lock of this.locks) lock.close();
    // Windows cannot delete an open file.
    if (isWindows) ignoreFailure(removeLockFile);
  }
}

function ignoreFailure(cleanUp: () => void): void {
  try {
    cleanUp();
  } catch {
    // The remaining files are harmless, and this error must not hide the outcome of the restore.
  }
}

function stampOf(file: string): string {
  const { ino, mtimeNs } = fs.lstatSync(file, { bigint: true });
  return `${ino} ${mtimeNs}`;
}
