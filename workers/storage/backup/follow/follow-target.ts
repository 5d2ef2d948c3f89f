/**
 * The target directory of a continuous backup. It holds two copies of the cluster (double
 * buffering). The link `latest` points to the current copy, which users restore from. The follower
 * advances the staging copy to a newer consistent cut, and then promotes it by switching the link.
 * The files of several nodes cannot be updated atomically, but a link can.
 *
 * Invariants:
 * 1. The current copy is complete and durable, and is never written to.
 * 2. A copy that a cluster has opened is never written to again, and the link points to it.
 * 3. A copy of another cluster is never written to, even if the link is missing.
 * 4. Directories are created only while the target is still present, never in place of an unmounted
 *    disk.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isRingletError, quote } from '../../../../lib/core/errors.ts';
import {
  createPrivateDirectory,
  openPrivateFile,
  syncDirectory,
} from '../../../system/sync-files.ts';
import { LABEL_FILE, LATEST } from '../../directory/backup-target.ts';
import { findOwner, type HeldDirectory } from '../../directory/directory-lock.ts';
import { CLUSTER_FILE, COPIES_DIRECTORY, checkName } from '../../directory/directory-names.ts';
import { holdDirectory } from '../../directory/held-directory.ts';
import { awaitOwnerExit } from '../../directory/owner-exit.ts';
import { realPathOf } from '../../directory/real-paths.ts';
import { listWithoutSystemEntries } from '../../directory/system-entries.ts';
import { readClusterId } from '../writer/backup-retention.ts';
import { BackupCopy } from './backup-copy.ts';
import { explainUnlessFatal, FatalBackupError } from './fatal-backup-error.ts';
import type { FollowedSource } from './followed-source.ts';
import { LatestLink } from './latest-link.ts';

const MOVE_AWAY = 'Move that directory elsewhere, then start the backup again.';
const ONE_PER_TARGET = 'Stop that process, or choose another target directory.';
const OWN_TARGET = 'Choose a new or empty directory as the target.';

export class FollowTarget {
  readonly path: string;
  /** The path of the link `latest`, through which users open or restore the backup. */
  readonly latestPath: string;
  /** The internal subdirectory with the two copies and the follower's other working files. */
  readonly copiesPath: string;
  readonly copies: readonly [BackupCopy, BackupCopy];
  /** The copy that `latest` points to, or `null` until the first copy is complete. */
  current: BackupCopy | null;
  readonly device: number;
  private readonly held: HeldDirectory;
  private readonly link: LatestLink;
  /**
   * The more recent of the backup's two copies, if the link `latest` was missing when the target
   * was opened.
   */
  private readonly unlinked: BackupCopy | null;
  private readonly labelInode: number;
  private isLockLost = false;

  /**
   * Locks a target directory, and creates it if it is missing.
   *
   * @param directory The real path from {@link resolveTarget}.
   * @throws {FatalBackupError} if the directory must not be used as the target
   * @throws {RingletError} RINGLET_DATADIR*, RINGLET_DISK_FULL
   */
  static async open(directory: string, source: FollowedSource): Promise<FollowTarget> {
    try {
      checkTarget(directory, source);
    } catch (error) {
      throw explainUnlessFatal(directory, error);
    }
    const held = await hold(directory);
    try {
      return new FollowTarget(held, source.cluster.clusterId);
    } catch (error) {
      held.close();
      throw explainUnlessFatal(directory, error);
    }
  }

  private constructor(held: HeldDirectory, clusterId: string) {
    this.held = held;
    this.path = held.path;
    this.latestPath = path.join(held.path, LATEST);
    this.copiesPath = path.join(held.path, COPIES_DIRECTORY);
    const label = path.join(held.path, LABEL_FILE);
    fs.closeSync(openPrivateFile(label));
    ({ ino: this.labelInode, dev: this.device } = fs.statSync(label));
    if (!fs.existsSync(this.copiesPath)) createPrivateDirectory(this.copiesPath);
    // A file system without links is rejected before anything is copied.
    this.link = new LatestLink(this.latestPath, this.copiesPath);
    this.link.checkSupport();
    this.link.recover();
    // The previous follower may have been killed before its last switch of the link was durable.
    syncDirectory(held.path);
    const [first, second] = ['a', 'b'].map(
      (name) => new BackupCopy(path.join(this.copiesPath, name)),
    );
    this.copies = [first!, second!];
    this.current = this.findCurrent();
    this.unlinked = this.current === null ? findMostRecent(this.copies) : null;
    const copiedIds = [
      this.current?.manifest?.clusterId ?? null,
      ...this.copies.map((copy) => readClusterId(path.join(copy.path, CLUSTER_FILE))),
    ];
    if (copiedIds.some((id) => id !== null && id !== clusterId)) {
      const problem = 'it is a backup of another cluster, and was left unchanged';
      throw new FatalBackupError(this.latestPath, problem, 'Choose another target directory.');
    }
    void held.lost.then(() => {
      this.isLockLost = true;
    });
  }

  private findCurrent(): BackupCopy | null {
    // The link may not exist yet, or the user may have deleted it or moved the copy that it pointed
    // to.
    if (!fs.existsSync(this.latestPath)) return null;
    const real = fs.realpathSync(this.latestPath);
    const current = this.copies.find((copy) => copy.path === real && copy.manifest !== null);
    if (current !== undefined) return current;
    const problem = 'it is not a backup that can be resumed';
    throw new FatalBackupError(real, problem, MOVE_AWAY);
  }

  /**
   * The copy of the backup that has the latest snapshot, and stays unchanged while the other copy
   * is updated. It is normally the one that the link `latest` points to.
   */
  get previous(): BackupCopy | null {
    return this.current ?? this.unlinked;
  }

  /**
   * The copy of the backup that the follower updates next, while users restore from the other one.
   */
  get staging(): BackupCopy {
    return this.copies[this.previous === this.copies[0] ? 1 : 0];
  }

  /**
   * Checks that the target still exists and is still locked by this process. @throws
   * {FatalBackupError}
   */
  checkPresence(): void {
    const file = path.join(this.path, LABEL_FILE);
    const label = fs.existsSync(file) ? fs.statSync(file, { throwIfNoEntry: false }) : undefined;
    if (label?.ino !== this.labelInode || label.dev !== this.device) {
      throw new FatalBackupError(
        this.path,
        'the target directory was deleted or its disk was unmounted',
        'Put the directory back or mount its disk, then start the backup again.',
      );
    }
    if (this.isLockLost) {
      throw new FatalBackupError(
        this.path,
        'another backup process has taken its lock',
        ONE_PER_TARGET,
      );
    }
  }

  /**
   * Checks the target and both copies.
   *
   * @throws {FatalBackupError} if the target is missing, or if another process has opened or
   * changed a copy
   */
  check(): void {
    this.checkPresence();
    const { current, staging } = this;
    const found = current?.verify() ?? 'intact';
    if (found === 'opened') throw openedError(current!);
    if (staging.verify() === 'opened') {
      // An application resolved the link `latest` just before it was switched, and has opened what
      // is now the staging copy. The link is switched back, so that the application finds its
      // writes again.
      this.switchLink(staging);
      throw openedError(staging);
    }
    if (current === null) return;
    if (found === 'corrupt') {
      throw new FatalBackupError(
        current.path,
        'some files of the backup are missing or truncated',
        MOVE_AWAY,
      );
    }
    const isLinked =
      fs.existsSync(this.latestPath) && fs.realpathSync(this.latestPath) === current.path;
    if (!isLinked) {
      throw new FatalBackupError(
        this.latestPath,
        'the link was moved or deleted',
        'Start the backup again to recreate it.',
      );
    }
  }

  /**
   * Makes the updated (staging) copy the one that users restore from, by switching the link
   * `latest` to it.
   *
   * @returns `false` if an application is in the middle of opening the current copy
   * @throws as {@link check}
   */
  promoteStaging(): boolean {
    const lock = this.current === null ? undefined : this.current.lock();
    if (lock === null) return false;
    try {
      this.check();
      this.switchLink(this.staging, false);
    } finally {
      // The lock is released before the fsync, because an application that opens the copy waits
      // only briefly for it.
      lock?.close();
    }
    syncDirectory(this.path);
    return true;
  }

  private switchLink(copy: BackupCopy, isSynced = true): void {
    this.link.pointTo(copy.path);
    this.current = copy;
    if (isSynced) syncDirectory(this.path);
  }

  close(): void {
    this.held.close();
  }
}

/** Returns true if `latest` exists in the target of this copy, but links to the other one. */
export function isStagingCopy(directory: string): boolean {
  const latest = path.join(directory, '..', '..', LATEST);
  if (!fs.existsSync(latest)) return false;
  const current = fs.realpathSync(latest);
  return current !== directory && path.dirname(current) === path.dirname(directory);
}

/** Returns the intact copy with the most commits, or `null` if neither has ever been complete. */
function findMostRecent(copies: readonly BackupCopy[]): BackupCopy | null {
  const commitCountOf = ({ nodes }: BackupCopy) =>
    nodes.reduce((sum, { position }) => sum + position.commitNumber, 0);
  const complete = copies.filter((copy) => copy.manifest?.members && copy.verify() === 'intact');
  return complete.sort((one, other) => commitCountOf(other) - commitCountOf(one))[0] ?? null;
}

/**
 * Validates the path of a target, which need not exist yet, and returns its real path.
 *
 * @throws {RingletError} RINGLET_DATADIR_NAME
 */
export function resolveTarget(name: string): string {
  checkName(name);
  return realPathOf(name);
}

function checkTarget(directory: string, source: FollowedSource): void {
  const refuse = (problem: string, advice: string) =>
    new FatalBackupError(directory, problem, advice);
  for (const other of source.directories) {
    if (isWithin(directory, other)) {
      throw refuse(
        `it is inside the data directory ${quote(other)}, and would be lost with it`,
        'Choose a target outside the data directory.',
      );
    }
    if (isWithin(other, directory)) {
      throw refuse(`it contains the data directory ${quote(other)}`, OWN_TARGET);
    }
  }
  const status = fs.statSync(directory, { throwIfNoEntry: false });
  const names = status === undefined ? [] : listWithoutSystemEntries(directory);
  if (names.includes(LABEL_FILE)) return;
  if (names.some((name) => name === CLUSTER_FILE || name.endsWith('.db'))) {
    throw refuse('it is a data directory', OWN_TARGET);
  }
  const taken = names.find((name) => name === LATEST || name === COPIES_DIRECTORY);
  if (taken !== undefined) {
    throw refuse(
      `it contains ${quote(taken)}, which was not created by a continuous backup`,
      OWN_TARGET,
    );
  }
  const slot = source.findSlot();
  if (slot === null || slot.device === status?.dev) return;
  throw refuse(
    'the backup that was here before is missing',
    `Mount its disk, or delete ${quote(slot.path)} to start a new backup here.`,
  );
}

function isWithin(inner: string, outer: string): boolean {
  return path.join(inner, path.sep).startsWith(path.join(outer, path.sep));
}

async function hold(directory: string): Promise<HeldDirectory> {
  try {
    return holdDirectory(directory, { exitedOwner: await awaitOwnerExit(directory) });
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
    const pid = findOwner(directory)?.pid ?? null;
    const advice = pid === null ? ONE_PER_TARGET : `${ONE_PER_TARGET} Its process ID is ${pid}.`;
    throw new FatalBackupError(directory, 'another backup process is writing to it', advice);
  }
}

function openedError(copy: BackupCopy): FatalBackupError {
  const problem = 'this backup has been opened as a cluster, so it is no longer updated';
  return new FatalBackupError(copy.path, problem, MOVE_AWAY);
}
