/**
 * Manages the data directories of an open cluster, and replicates `cluster.json` to each of them.
 *
 * With a single directory, `cluster-file-writer.ts` writes it. With several, each directory is
 * written independently in the background, because the cluster must keep running when a disk is
 * missing or hangs (see `node-directory.ts`).
 *
 * Invariant: once a cluster has been opened, a directory is created only when a node joins in it,
 * or when the user wipes one of its nodes.
 */

import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { NodeConfig } from '../../../lib/core/config/node-options.ts';
import type { DirectoryProblem, FolderReport } from '../../../lib/core/runtime/host.ts';
import { newCursorKey } from '../../system/cursor-key.ts';
import { hostTime } from '../../system/host-time.ts';
import {
  CLUSTER_FORMAT_VERSION,
  type ClusterFile,
  checkUnused,
  type DirectoryInfo,
  findCluster,
  findSpare,
  isReadable,
  writeSpare,
} from './cluster-file.ts';
import { ClusterFileWriter } from './cluster-file-writer.ts';
import { MISSING, OF_OTHER_CLUSTER } from './cluster-search.ts';
import { mountPointOf, shareDevice } from './devices.ts';
import { directoryError, troubleError } from './directory-error.ts';
import {
  checkMounted,
  type DirectoryLayout,
  FIRST_DISK,
  isNumberedDisk,
  layoutWith,
  newDirectoryId,
  newDirectoryInfo,
} from './directory-layout.ts';
import type { HeldDirectory, LockOptions } from './directory-lock.ts';
import { CLUSTER_FILE, createMarksDirectory, prepareDirectory } from './directory-names.ts';
import { holdDirectory } from './held-directory.ts';
import { type DirectoryContext, NodeDirectory } from './node-directory.ts';
import { directoryOfNode, locateNode } from './node-location.ts';
import { readRestoreMarker, removeRestoreMarker } from './restore-marker.ts';

/** A cluster whose data directories have been found and locked. */
export interface HeldCluster {
  readonly cluster: ClusterFile;
  /** The directory through which the cluster was opened. */
  readonly home: HeldDirectory;
  /** For each entry of `cluster.folders`, the locked directory or the reason why it is unusable. */
  readonly folders: readonly (HeldDirectory | DirectoryProblem)[];
  readonly isNew: boolean;
  /**
   * The IDs of the directories that diverged in a split brain. Each one accepted writes on its own
   * while another directory did the same. @default none
   */
  readonly diverged?: readonly string[];
  /** True if the directory does not exist, so that nothing is saved. */
  readonly isMissing?: boolean;
  /** Receives each new `cluster.json` of a directory that exists only in virtual time. */
  readonly onChanged?: (cluster: ClusterFile) => void;
}

export class ClusterDirectories implements DirectoryContext {
  cluster: ClusterFile;
  lockOptions: LockOptions;
  /**
   * Resolves if another process takes over one of the directories while this process has it open.
   */
  readonly lost: Promise<void>;
  readonly onLost: () => void;
  /**
   * The callback, set by the host, that is notified when a directory becomes unusable or otherwise
   * changes its status.
   */
  listener: (report: FolderReport) => Promise<void> = async () => {};
  readonly diverged: Set<string>;
  private readonly home: HeldDirectory;
  /** The cluster's directories. The array is empty while {@link home} is the only one. */
  private directories: readonly NodeDirectory[];
  /** The writer for {@link home}, while that is the only directory. */
  private readonly writer: ClusterFileWriter;
  private readonly onChanged: HeldCluster['onChanged'];

  constructor(
    { cluster, home, folders, diverged, isMissing, onChanged }: HeldCluster,
    { sharing = 'no' }: LockOptions,
  ) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.lost = promise;
    this.onLost = resolve;
    this.cluster = cluster;
    this.writer = new ClusterFileWriter(isMissing ? null : home.path, cluster.revision);
    this.onChanged = onChanged;
    this.lockOptions = { sharing };
    this.home = home;
    this.diverged = new Set(diverged);
    this.directories = folders.map(
      (found, at) => new NodeDirectory(cluster.folders[at]!.id, this, found),
    );
    void home.lost.then(() => {
      this.writer.cancel();
      resolve();
    });
  }

  get areSeveral(): boolean {
    return this.directories.length > 0;
  }

  /** The real paths of the directories that are currently usable. */
  get paths(): string[] {
    if (!this.areSeveral) return [this.home.path];
    return this.directories.filter(({ isUsable }) => isUsable).map(({ path }) => path);
  }

  get reports(): FolderReport[] {
    if (this.areSeveral) return this.directories.map(reportOf);
    const nodes = this.cluster.members.map(({ id }) => id);
    return [{ path: this.home.path, disk: FIRST_DISK, nodes, status: 'ok', detail: '' }];
  }

  /**
   * Finds directories that count as separate disks although they share a device. Maps the path of
   * each one to the first other directory on that device. A directory is ignored if it has no
   * nodes, or if the user has named its disk.
   */
  get onSameDevice(): Map<string, string> {
    const used = this.directories.filter(({ nodes }) => nodes.length > 0);
    const numbered = used.filter(({ entry }) => isNumberedDisk(entry.disk));
    const pairs = numbered.flatMap(({ entry, devices }, index): [string, string][] => {
      const first = numbered
        .slice(0, index)
        .find((other) => other.entry.disk !== entry.disk && shareDevice(other.devices, devices));
      return first === undefined ? [] : [[entry.path, first.entry.path]];
    });
    return new Map(pairs);
  }

  pathOf(nodeId: string): string {
    return locateNode({ folders: this.directories, home: this.home.path }, nodeId).path;
  }

  /** True if the node's directory is present and writable. A full disk counts as usable. */
  isUsable(nodeId: string): boolean {
    return directoryOfNode(this.directories, nodeId)?.isUsable ?? true;
  }

  /** True if the node's files can be read, even if its directory is read-only. */
  isReadable(nodeId: string): boolean {
    return (
      this.isUsable(nodeId) ||
      directoryOfNode(this.directories, nodeId)!.trouble?.status === 'read-only'
    );
  }

  /** True if the node's directory has no problem at all, not even a full disk. */
  isHealthy(nodeId: string): boolean {
    return (directoryOfNode(this.directories, nodeId)?.trouble ?? null) === null;
  }

  /**
   * True if the node's directory has diverged: it and another disk each accepted writes while the
   * other was unavailable. The call clears the flag, so that each divergence is reported once.
   */
  takeDiverged(nodeId: string): boolean {
    return this.diverged.delete(directoryOfNode(this.directories, nodeId)?.id ?? '');
  }

  /** Returns the error for a node that cannot start because its directory is unusable. */
  errorOf(nodeId: string): Error {
    const { entry, trouble } = directoryOfNode(this.directories, nodeId)!;
    return troubleError(entry.path, trouble ?? MISSING);
  }

  async onTrouble(directory: NodeDirectory): Promise<void> {
    if (directory.nodes.length > 0) await this.listener(reportOf(directory));
    else this.changeIfPossible({});
  }

  // -------------------------------------------------------- Saving cluster.json in all directories

  /**
   * Changes `cluster.json`. With several directories, the change is durable only after
   * {@link saved} resolves.
   *
   * @throws {RingletError} RINGLET_DATADIR, RINGLET_DISK_FULL; the next change retries the write
   */
  change(change: Partial<ClusterFile>): void {
    this.apply(change);
    if (!this.areSeveral) this.writer.write(this.cluster);
  }

  /** Works like {@link change}, but does not block the thread for any fsync. */
  async changeInBackground(change: Partial<ClusterFile>): Promise<void> {
    this.apply(change);
    if (!this.areSeveral) await this.writer.writeInBackground(this.cluster);
  }

  private apply(change: Partial<ClusterFile>): void {
    const revision = this.cluster.revision + 1;
    this.cluster = { ...this.cluster, ...change, revision, savedMs: Math.floor(hostTime.wallMs) };
    this.onChanged?.(this.cluster);
    if (this.areSeveral) {
      this.dropAbandoned();
      void this.saved();
    }
  }

  /**
   * Upgrades and refreshes `cluster.json` and its spare copy. Call this only after the nodes have
   * started, so that a cluster that fails to open keeps its original file.
   */
  renewFile(): void {
    const { format, revision, cursorKey = newCursorKey() } = this.cluster;
    const file = path.join(this.home.path, CLUSTER_FILE);
    const isCurrent = format === CLUSTER_FORMAT_VERSION && cursorKey === this.cluster.cursorKey;
    if (this.areSeveral || !isCurrent || !isReadable(file)) {
      this.changeIfPossible({ format: CLUSTER_FORMAT_VERSION, cursorKey });
    } else if (findSpare(this.home.path)?.revision !== revision) {
      writeSpare(this.home.path, this.cluster);
    }
  }

  /**
   * True unless `cluster.json` still records the stores as this process left them. Several directories
   * need no such check, because each one is examined before it is written.
   */
  get mayBeReplaced(): boolean {
    if (this.areSeveral) return false;
    try {
      return !isDeepStrictEqual(findCluster(this.home.path)?.started, this.cluster.started);
    } catch {
      return true;
    }
  }

  changeIfPossible(change: Partial<ClusterFile>): void {
    try {
      this.change(change);
    } catch {
      // The write fails if the disk is full. The next change of the file retries it.
    }
  }

  /**
   * Checks all directories and updates their `cluster.json`. Resolves when each directory has
   * either saved all changes so far or reported a problem.
   *
   * @param without The name of a disk to skip.
   */
  async saved(without: string | null = null): Promise<void> {
    const awaited = this.directories.filter(({ entry }) => entry.disk !== without);
    await Promise.all([this.writer.settled, ...awaited.map((directory) => directory.update())]);
  }

  /** True if the node's directory has saved this revision of `cluster.json`, or a later one. */
  hasRevision(nodeId: string, revision: number): boolean {
    return (
      (directoryOfNode(this.directories, nodeId)?.savedRevision ?? this.writer.savedRevision) >=
      revision
    );
  }

  /**
   * Removes the directories that have no nodes and are unavailable. An available directory stays
   * even without nodes, because applications may open the cluster through it.
   */
  private dropAbandoned(): void {
    const gone = this.directories.filter(
      ({ nodes, trouble }) => nodes.length === 0 && trouble !== null,
    );
    for (const directory of gone) directory.close();
    this.directories = this.directories.filter((directory) => !gone.includes(directory));
    const folders = this.directories.map(({ entry }) => entry);
    this.cluster = { ...this.cluster, folders };
  }

  // --------------------------------------------------------------------- Adding and removing nodes

  get layout(): DirectoryLayout {
    return {
      home: this.home.path,
      nodeIds: this.cluster.members.map(({ id }) => id),
      several: this.areSeveral
        ? this.directories.map(({ entry, trouble }) => ({ ...entry, trouble }))
        : null,
    };
  }

  /**
   * Assigns a node to a directory, and creates the directory if it is new.
   *
   * @param prepare Called with the directory's real path before `cluster.json` lists the node
   * there.
   * @throws {RingletError} RINGLET_DATADIR*, RINGLET_STORE_*, RINGLET_DISK_FULL
   */
  async addNode(node: NodeConfig, prepare?: (directory: string) => Promise<void>): Promise<void> {
    const layout = layoutWith(this.layout, [node]);
    if (layout === null) return;
    const { trouble, ...entry } = directoryOfNode(layout, node.id)!;
    if (trouble !== null) throw troubleError(entry.path, trouble);
    const directory =
      this.directories.find(({ id }) => id === entry.id) ?? this.addDirectory(entry);
    await this.saved();
    if (directory.trouble === null) await prepare?.(directory.path);
    if (directory.trouble !== null) throw troubleError(entry.path, directory.trouble);
    this.removeNode(node.id);
    const join = (one: DirectoryInfo) => ({ ...one, nodes: [...one.nodes, node.id] });
    this.change({
      folders: this.cluster.folders.map((one) => (one.id === entry.id ? join(one) : one)),
    });
    await this.saved();
  }

  /** Creates and locks a new directory, and adds it to `cluster.json` without any nodes. */
  private addDirectory(entry: DirectoryInfo): NodeDirectory {
    const held = this.holdEmpty(entry.path);
    if (!this.areSeveral) {
      const members = this.cluster.members.map(({ id }) => id);
      const { trouble: _, ...first } = newDirectoryInfo(this.home.path, FIRST_DISK, members);
      try {
        // The cluster's original directory must save its own ID in `cluster.json` before the new
        // directory's file refers to that ID.
        this.change({ folders: [first], folderId: first.id });
      } catch (error) {
        this.cluster = { ...this.cluster, folders: [], folderId: null };
        held.close();
        throw error;
      }
      this.directories = [new NodeDirectory(first.id, this, this.home)];
    }
    const directory = new NodeDirectory(entry.id, this, held);
    this.directories = [...this.directories, directory];
    this.change({ folders: [...this.cluster.folders, { ...entry, nodes: [] }] });
    return directory;
  }

  removeNode(nodeId: string): void {
    const folders = this.cluster.folders.map((directory) => ({
      ...directory,
      nodes: directory.nodes.filter((id) => id !== nodeId),
    }));
    this.cluster = { ...this.cluster, folders };
  }

  /**
   * Recreates a node's directory if it is missing. The old directory is not used if it reappears.
   *
   * @param mayChangeDisk True if the user has confirmed the path, so its former disk need not be
   * mounted.
   * @throws {RingletError} RINGLET_DATADIR* if its disk is not mounted, or if it has another
   * problem
   */
  async recreateDirectoryOf(nodeId: string, mayChangeDisk = false): Promise<void> {
    await directoryOfNode(this.directories, nodeId)?.update();
    const old = directoryOfNode(this.directories, nodeId);
    if (old === undefined || old.isUsable) return;
    if (old.trouble?.status !== 'missing') throw this.errorOf(nodeId);
    if (!mayChangeDisk) checkMounted(old.entry);
    const at = this.directories.indexOf(old);
    const entry = { ...old.entry, id: newDirectoryId(), mountPoint: mountPointOf(old.entry.path) };
    old.close();
    try {
      this.directories = this.directories.with(
        at,
        new NodeDirectory(entry.id, this, this.holdEmpty(entry.path)),
      );
    } catch (error) {
      this.directories = this.directories.with(at, new NodeDirectory(old.id, this, old.trouble));
      throw error;
    }
    const { folders, generation } = this.cluster;
    this.change({ folders: folders.with(at, entry), generation: generation + 1 });
    await this.saved();
    await this.onTrouble(this.directories[at]!);
  }

  private holdEmpty(name: string): HeldDirectory {
    const directory = prepareDirectory(name, this.paths[0]);
    const other = findCluster(directory);
    if (other !== null) {
      const isOwn = other.clusterId === this.cluster.clusterId;
      const problem = isOwn
        ? 'the directory contains an older state of this cluster'
        : OF_OTHER_CLUSTER;
      const advice = isOwn
        ? 'Empty the directory, or choose another one.'
        : 'Choose an empty directory.';
      throw directoryError('RINGLET_DATADIR_FOREIGN', name, problem, advice);
    }
    if (this.paths.includes(readRestoreMarker(directory) ?? '')) removeRestoreMarker(directory);
    checkUnused(directory);
    createMarksDirectory(directory);
    return holdDirectory(directory, this.lockOptions);
  }

  /** Records in the lock files that other processes cannot share the directories. */
  stopSharing(): void {
    this.lockOptions = { sharing: 'impossible' };
    if (!this.areSeveral) this.home.stopSharing();
    for (const directory of this.directories) directory.stopSharing();
  }

  close(): void {
    this.writer.close();
    if (!this.areSeveral) this.home.close();
    for (const directory of this.directories) directory.close();
  }
}

function reportOf({ entry, trouble }: NodeDirectory): FolderReport {
  const { path, disk, nodes } = entry;
  return { path, disk, nodes, ...(trouble ?? { status: 'ok', detail: '' }) };
}
