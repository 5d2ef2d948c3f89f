/**
 * One of several data directories of an open cluster. This class holds the directory's lock,
 * updates its `cluster.json` and tracks its health. The disk may disappear and return at any time:
 * an update releases the lock of an unusable directory, and retakes it when the directory is back.
 *
 * Invariants:
 * 1. Nothing is written to the path unless the directory is still there. An unmounted disk leaves
 *    an empty mount point behind.
 * 2. The lock is released only after the directory's nodes have stopped.
 * 3. The application's thread writes to the directory only right after its disk has responded to a
 *    probe.
 * 4. Probing a hanging disk occupies at most one thread of the Node.js pool for each directory,
 *    however often it is checked. The application's thread never blocks on a probe.
 */

import fs from 'node:fs';
import path from 'node:path';
import { codeOf, problemOf } from '../../../lib/core/errors.ts';
import type { DirectoryProblem } from '../../../lib/core/runtime/host.ts';
import { publishInBackground } from '../../system/background-publish.ts';
import { type FileIdentity, probeFile } from '../../system/thread-pool.ts';
import { isOutOfSpace } from '../store/store-errors.ts';
import { type ClusterFile, type DirectoryInfo, textOfCluster } from './cluster-file.ts';
import { examineDirectory, hasDiverged, MISSING, troubleOf } from './cluster-search.ts';
import { devicesOf } from './devices.ts';
import type { HeldDirectory, LockOptions } from './directory-lock.ts';
import {
  CLUSTER_FILE,
  checkNodeLinks,
  createMarksDirectory,
  MARKS_DIRECTORY,
} from './directory-names.ts';
import { HANGING, isHanging, untilReadable, untilResponsive } from './disk-probes.ts';
import { holdDirectory } from './held-directory.ts';
import { awaitOwnerExit } from './owner-exit.ts';

/**
 * A disk with less free space counts as full, because a node's write-ahead log grows in steps of
 * this size.
 */
const FREE_BYTES_MIN = 1024 * 1024;

/** The state and callbacks that a directory needs from its cluster. */
export interface DirectoryContext {
  readonly cluster: ClusterFile;
  readonly lockOptions: LockOptions;
  /**
   * The IDs of the directories that diverged in a split brain: they accepted writes that the
   * cluster has no record of. This is detected when a directory is locked.
   */
  readonly diverged: Set<string>;
  /**
   * Called when a directory's status has changed. Resolves when the nodes that can no longer run
   * there have stopped.
   */
  onTrouble(directory: NodeDirectory): Promise<void>;
  /** Called if another process has taken over a directory's lock. */
  onLost(): void;
}

export class NodeDirectory {
  readonly id: string;
  trouble: DirectoryProblem | null;
  /** The revision of `cluster.json` that is durable in this directory, or -1 if it is unknown. */
  savedRevision = -1;
  /** The devices that stored the directory when it was last locked. */
  devices: readonly string[] = [];
  private readonly owner: DirectoryContext;
  private held: HeldDirectory | null = null;
  /** The directory's device and inode when it was last locked. */
  private identity: FileIdentity | null = null;
  /** The inode of the `cluster.json` that this process wrote last. */
  private fileId: number | null = null;
  private updating: Promise<void> | null = null;
  private isClosed = false;

  constructor(id: string, owner: DirectoryContext, found: HeldDirectory | DirectoryProblem) {
    this.id = id;
    this.owner = owner;
    this.trouble = 'status' in found ? found : null;
    if (!('status' in found)) this.take(found);
  }

  get entry(): DirectoryInfo {
    return this.owner.cluster.folders.find(({ id }) => id === this.id)!;
  }

  get nodes(): readonly string[] {
    return this.entry.nodes;
  }

  /** The directory's real path while it is locked, and otherwise its recorded path. */
  get path(): string {
    return this.held?.path ?? this.entry.path;
  }

  /** True if nodes may run in this directory. On a full disk they still serve reads. */
  get isUsable(): boolean {
    return this.held !== null && (this.trouble === null || this.trouble.status === 'full');
  }

  private take(held: HeldDirectory): void {
    this.held = held;
    this.identity = fs.statSync(held.path);
    this.devices = devicesOf(held.path);
    this.savedRevision = -1;
    this.fileId = null;
    void held.lost.then(() => this.owner.onLost());
  }

  /**
   * Checks the directory's health and brings its `cluster.json` up to date. It never rejects, and
   * stops waiting once the disk counts as hanging.
   */
  update(): Promise<void> {
    this.updating ??= this.untilHanging(this.work());
    return this.updating;
  }

  private async untilHanging(work: Promise<void>): Promise<void> {
    // A disk that is already known to hang, for example from opening the cluster, is reported
    // without waiting for another timeout.
    if (this.trouble === HANGING || (await isHanging(work))) void this.setTrouble(HANGING);
  }

  private async work(): Promise<void> {
    const isBehind = () => !this.isClosed && this.savedRevision < this.owner.cluster.revision;
    do await this.setTrouble(await this.findTrouble().catch(troubleBy));
    while (this.trouble === null && isBehind());
    if (!this.isUsable || this.isClosed) this.release();
    this.updating = null;
  }

  private async findTrouble(): Promise<DirectoryProblem | null> {
    await untilResponsive(this.path);
    const trouble = await (this.held === null ? this.attach() : this.checkPresence());
    if (trouble !== null) return trouble;
    const { cluster } = this.owner;
    if (this.savedRevision < cluster.revision) {
      const text = textOfCluster({ ...cluster, folderId: this.id });
      const mayContinue = ({ dev }: FileIdentity) => !this.isClosed && dev === this.identity!.dev;
      const name = path.join(this.path, CLUSTER_FILE);
      // The temporary file goes into the `marks` subdirectory, so that the write fails if the disk
      // is unmounted. The data directory itself may be a mount point, which would remain writable.
      const unfinished = path.join(this.path, MARKS_DIRECTORY, `${CLUSTER_FILE}.new`);
      const written = await publishInBackground({ name, unfinished }, text, mayContinue);
      if (written === null) return MISSING;
      this.fileId = written.ino;
      this.savedRevision = cluster.revision;
    }
    return (await isFull(this.path)) ? FULL : null;
  }

  private async checkPresence(): Promise<DirectoryProblem | null> {
    if (!isSameFile(await probeFile('stat', this.path), this.identity)) return MISSING;
    const file = await probeFile('stat', path.join(this.path, CLUSTER_FILE)).catch((error) => {
      if (codeOf(error) !== 'ENOENT') throw error;
      return null;
    });
    // A new inode for `cluster.json` means that someone else has replaced the directory's files.
    // The directory then counts as missing, so that its nodes reopen their files.
    return this.fileId === null || file?.ino === this.fileId ? null : MISSING;
  }

  /** Locks the directory if it is available again, and otherwise returns its problem. */
  private async attach(): Promise<DirectoryProblem | null> {
    const { entry, owner } = this;
    const identity = await probeFile('stat', entry.path);
    await untilReadable(entry.path);
    const examined = examineDirectory(entry.path);
    const trouble = troubleOf(examined, owner.cluster, entry);
    if (trouble !== null) return trouble;
    // Without a `cluster.json`, the stores could belong to any cluster. They are accepted only if
    // this process has locked the same directory before.
    if (examined.file === null && !isSameFile(identity, this.identity)) return MISSING;
    await probeFile('access', entry.path, fs.constants.W_OK);
    const exitedOwner = await awaitOwnerExit(entry.path, true);
    // The disk may have been unmounted during the wait, and locking would recreate the missing
    // directory.
    if (this.isClosed || !isSameFile(fs.statSync(entry.path), identity)) return MISSING;
    this.take(holdDirectory(entry.path, { ...owner.lockOptions, exitedOwner }));
    if (examined.file !== null && hasDiverged(examined.file, owner.cluster))
      owner.diverged.add(this.id);
    checkNodeLinks(this.path, entry.nodes);
    createMarksDirectory(this.path);
    return null;
  }

  private async setTrouble(trouble: DirectoryProblem | null): Promise<void> {
    if (this.isClosed || trouble?.status === this.trouble?.status) return;
    this.trouble = trouble;
    await this.owner.onTrouble(this);
  }

  stopSharing(): void {
    this.held?.stopSharing();
  }

  private release(): void {
    const { held } = this;
    this.held = null;
    try {
      held?.close();
    } catch {
      // The disk has failed, so its lock no longer matters.
    }
  }

  close(): void {
    this.isClosed = true;
    // Releasing the lock is a write, which would block on a hanging disk. The pending update
    // releases it later.
    if (this.trouble !== HANGING) this.release();
  }
}

const FULL: DirectoryProblem = { status: 'full', detail: 'the disk is full' };

/**
 * True if the disk is full. If the file system does not report its size, this is false, and the
 * nodes detect a full disk when they write.
 */
async function isFull(directory: string): Promise<boolean> {
  try {
    const { bavail, bsize, blocks } = await probeFile('statfs', directory);
    return blocks > 0 && bavail * bsize < FREE_BYTES_MIN;
  } catch (error) {
    if (['EIO', 'ENOENT'].includes(codeOf(error) ?? '')) throw error;
    return false;
  }
}

/** Classifies a file system error as a status of the directory. */
export function troubleBy(error: unknown): DirectoryProblem {
  const reason = error instanceof Error && error.cause !== undefined ? error.cause : error;
  if (isOutOfSpace(reason)) return FULL;
  const code = codeOf(reason) ?? '';
  if (['ENOENT', 'ENOTDIR'].includes(code)) return MISSING;
  const isReadOnly = ['EROFS', 'EACCES', 'EPERM', 'SQLITE_READONLY'].includes(code);
  if (isReadOnly) return { status: 'read-only', detail: `the directory is not writable (${code})` };
  return { status: 'failing', detail: problemOf(error) };
}

function isSameFile(one: FileIdentity, other: FileIdentity | null): boolean {
  return one.ino === other?.ino && one.dev === other.dev;
}
