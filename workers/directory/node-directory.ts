/**
 * One of several folders of an open cluster: its lock, its `cluster.json`, and whether it can be used.
 * Its disk may go and come back at any time.
 *
 * Invariants:
 * 1. Nothing is written to a path at which the folder is not: a disk that was unmounted leaves one.
 * 2. The lock is given up only after the folder's nodes have stopped.
 * 3. The program's thread writes to the folder only after its disk has just answered.
 * 4. A folder occupies one thread of Node.js's pool at most to find out whether its disk hangs, however
 *    often it is asked about. The program's thread never waits for that.
 */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf, problemOf } from '../../lib/core/errors.ts';
import type { FolderTrouble } from '../../lib/core/runtime/host.ts';
import { isWriteRefused } from '../store/store-errors.ts';
import { publishInBackground } from '../system/sync-files.ts';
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

/** A disk with less room counts as full: a node's log grows by as much. */
const FREE_BYTES_MIN = 1024 * 1024;

/** The cluster that a folder belongs to. */
export interface DirectoryContext {
  readonly cluster: ClusterFile;
  readonly lockOptions: LockOptions;
  /** The ids of folders for which `hasDiverged` held when they were locked. */
  readonly diverged: Set<string>;
  /** Called when the trouble of a folder has changed. Resolves when nodes that cannot stay have stopped. */
  onTrouble(directory: NodeDirectory): Promise<void>;
  /** Called if another process has taken a folder. */
  onLost(): void;
}

export class NodeDirectory {
  readonly id: string;
  trouble: FolderTrouble | null;
  /** The revision of `cluster.json` that is durable here; -1 if that is not known. */
  savedRevision = -1;
  /** The devices that stored the directory when it was last locked. */
  devices: readonly string[] = [];
  private readonly owner: DirectoryContext;
  private held: HeldDirectory | null = null;
  /** The folder as it was when it was locked last. */
  private identity: fs.Stats | null = null;
  /** The inode of the `cluster.json` that was written last. */
  private fileId: number | null = null;
  private updating: Promise<void> | null = null;
  private isClosed = false;

  constructor(id: string, owner: DirectoryContext, found: HeldDirectory | FolderTrouble) {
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

  /** The real path while the folder is locked. */
  get path(): string {
    return this.held?.path ?? this.entry.path;
  }

  /** True if nodes may run in it. On a full disk they still serve reads. */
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
   * Looks whether the folder is there, and brings its `cluster.json` up to date. Never rejects, and does
   * not wait for a disk that hangs.
   */
  update(): Promise<void> {
    this.updating ??= this.untilHanging(this.work());
    return this.updating;
  }

  private async untilHanging(work: Promise<void>): Promise<void> {
    // A disk that hung when the cluster was opened is not waited for a second time.
    if (this.trouble === HANGING || (await isHanging(work))) void this.setTrouble(HANGING);
  }

  private async work(): Promise<void> {
    const isBehind = () => !this.isClosed && this.savedRevision < this.owner.cluster.revision;
    do await this.setTrouble(await this.findTrouble().catch(troubleBy));
    while (this.trouble === null && isBehind());
    if (!this.isUsable || this.isClosed) this.release();
    this.updating = null;
  }

  private async findTrouble(): Promise<FolderTrouble | null> {
    await untilResponsive(this.path);
    const trouble = await (this.held === null ? this.attach() : this.checkPresence());
    if (trouble !== null) return trouble;
    const { cluster } = this.owner;
    if (this.savedRevision < cluster.revision) {
      const text = textOfCluster({ ...cluster, folderId: this.id });
      const mayContinue = ({ dev }: fs.Stats) => !this.isClosed && dev === this.identity!.dev;
      const name = path.join(this.path, CLUSTER_FILE);
      // The folder may be a mount point, which stays if the disk goes now. That of the marks goes with the disk.
      const unfinished = path.join(this.path, MARKS_DIRECTORY, `${CLUSTER_FILE}.new`);
      const written = await publishInBackground({ name, unfinished }, text, mayContinue);
      if (written === null) return MISSING;
      this.fileId = written.ino;
      this.savedRevision = cluster.revision;
    }
    return (await isFull(this.path)) ? FULL : null;
  }

  private async checkPresence(): Promise<FolderTrouble | null> {
    if (!isSameFile(await fs.promises.stat(this.path), this.identity)) return MISSING;
    const file = await fs.promises.stat(path.join(this.path, CLUSTER_FILE)).catch((error) => {
      if (codeOf(error) !== 'ENOENT') throw error;
      return null;
    });
    // If somebody has put another state there, the nodes have to open their files anew.
    return this.fileId === null || file?.ino === this.fileId ? null : MISSING;
  }

  /** Locks the folder if it is back. */
  private async attach(): Promise<FolderTrouble | null> {
    const { entry, owner } = this;
    const identity = await fs.promises.stat(entry.path);
    await untilReadable(entry.path);
    const examined = examineDirectory(entry.path);
    const trouble = troubleOf(examined, owner.cluster, entry);
    if (trouble !== null) return trouble;
    // Stores without a `cluster.json` may be anybody's, unless this very folder has held ours.
    if (examined.file === null && !isSameFile(identity, this.identity)) return MISSING;
    await fs.promises.access(entry.path, fs.constants.W_OK);
    const exitedOwner = await awaitOwnerExit(entry.path, true);
    // The disk may have been unmounted meanwhile, and a folder that is locked is made if it is missing.
    if (this.isClosed || !isSameFile(fs.statSync(entry.path), identity)) return MISSING;
    this.take(holdDirectory(entry.path, { ...owner.lockOptions, exitedOwner }));
    if (examined.file !== null && hasDiverged(examined.file, owner.cluster))
      owner.diverged.add(this.id);
    checkNodeLinks(this.path, entry.nodes);
    createMarksDirectory(this.path);
    return null;
  }

  private async setTrouble(trouble: FolderTrouble | null): Promise<void> {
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
      // The disk is dead, and the lock with it.
    }
  }

  close(): void {
    this.isClosed = true;
    // To give up a lock is a write. The update that waits for the disk does it then.
    if (this.trouble !== HANGING) this.release();
  }
}

const FULL: FolderTrouble = { status: 'full', detail: 'the disk is full' };

/** False if the file system does not report its size. The nodes then notice a full disk when they write. */
async function isFull(directory: string): Promise<boolean> {
  try {
    const { bavail, bsize, blocks } = await fs.promises.statfs(directory);
    return blocks > 0 && bavail * bsize < FREE_BYTES_MIN;
  } catch (error) {
    if (['EIO', 'ENOENT'].includes(codeOf(error) ?? '')) throw error;
    return false;
  }
}

/** The meaning of an error of the file system for a folder. */
export function troubleBy(error: unknown): FolderTrouble {
  const reason = error instanceof Error && error.cause !== undefined ? error.cause : error;
  if (isWriteRefused(reason)) return FULL;
  const code = codeOf(reason) ?? '';
  if (['ENOENT', 'ENOTDIR'].includes(code)) return MISSING;
  const isReadOnly = ['EROFS', 'EACCES', 'EPERM', 'SQLITE_READONLY'].includes(code);
  if (isReadOnly) return { status: 'read-only', detail: `the directory is not writable (${code})` };
  return { status: 'failing', detail: problemOf(error) };
}

function isSameFile(one: fs.Stats, other: fs.Stats | null): boolean {
  return one.ino === other?.ino && one.dev === other.dev;
}
