/**
 * Verifies, closes and publishes a copy of a cluster. The caller puts the stores of one consistent
 * state at {@link CopyWriter.filesOf}, calls {@link CopyWriter.verify}, and then either publishes or
 * discards the copy.
 *
 * Invariants:
 * 1. The marker of an unfinished copy is durable before any other file is created, and is deleted
 *    last. An interrupted copy therefore opens neither as a partial nor as a new cluster.
 * 2. One rename turns the marker into `cluster.json`, after all other files are durable.
 * 3. A published copy records each node in which the verification has found a loss.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { TreeChecksums } from '../../../../actors/replica/partition-trees.ts';
import {
  defaultLimits,
  type InternalLimits,
  type Limits,
} from '../../../../lib/core/config/limits.ts';
import { quote, RingletError } from '../../../../lib/core/errors.ts';
import { copyChangingFile } from '../../../system/copy-file.ts';
import { hostTime } from '../../../system/host-time.ts';
import { renameFile } from '../../../system/rename-file.ts';
import { createPrivateFile, publishFile, syncDirectory } from '../../../system/sync-files.ts';
import { asCopy, type ClusterFile, textOfCluster } from '../../directory/cluster-file.ts';
import { attempt } from '../../directory/directory-error.ts';
import {
  BACKUP_MARKER,
  CLUSTER_FILE,
  createMarksDirectory,
  MARKS_DIRECTORY,
  prepareDirectory,
  storeFiles,
  storeFilesIn,
  syncDirectoryEntries,
  UNFINISHED_FILE,
} from '../../directory/directory-names.ts';
import { writeBackupManifest } from '../../directory/manifest/backup-manifest.ts';
import { listWithoutSystemEntries } from '../../directory/system-entries.ts';
import { syncCopy } from '../../store/store-backup.ts';
import type { BackupProgress, CopyStatus, StoreFiles } from '../../store/store-files.ts';
import type { CopyVerdict } from '../stores/verifier-messages.ts';
import { recordUnrepairedNodes } from './backup-loss.ts';
import { hasUnrepairedLoss, POLL_MS, verifyCopies } from './backup-verifier.ts';
import { CopyProgress } from './copy-progress.ts';

/** The part of the memory budget that buffers a copied log. The copying has released more by then. */
const FLUSH_BUDGET_FRACTION = 1 / 32;

/** A copy without a running cluster has no configured budget, and must fit in a small container. */
const OFFLINE_LIMITS = { ...defaultLimits, memoryBytesMax: 256 * 1024 * 1024 };

export interface CopyWriterOptions {
  /** Called several times per second. It may throw to abort the copy. */
  readonly check?: (() => void) | undefined;
  readonly onProgress?: ((progress: BackupProgress) => void) | undefined;
  readonly limits?: Pick<
    Limits & InternalLimits,
    'bufferBytesMax' | 'memoryBytesMax' | 'spentCountMax'
  >;
}

export interface CopiedFile {
  readonly source: string;
  readonly target: string;
  /** The length to which the copy is truncated. */
  readonly bytes?: number;
}

export class CopyWriter {
  /** The real path of the copy's directory. */
  readonly path: string;
  /** The nodes in whose stores {@link verify} has found corruption or lost records. */
  readonly unrepairedIds = new Set<string>();
  private readonly cluster: ClusterFile;
  private readonly options: CopyWriterOptions;
  private readonly markerPath: string;
  /** The nodes that may have files in the copy. */
  private readonly nodeIds: Set<string>;
  private readonly progress = new CopyProgress();
  /** The Unix time at which all stores had been copied. */
  private copiedMs: number | null = null;

  /**
   * Creates the directory if it is missing, and marks it as an unfinished copy of `cluster`.
   *
   * @throws {RingletError} RINGLET_DATADIR*, also if the directory is not empty
   */
  constructor(name: string, cluster: ClusterFile, options: CopyWriterOptions = {}) {
    this.path = prepareDirectory(name);
    this.cluster = cluster;
    this.options = options;
    this.markerPath = path.join(this.path, UNFINISHED_FILE);
    this.nodeIds = new Set(cluster.members.map(({ id }) => id));
    if (listWithoutSystemEntries(this.path).length > 0) {
      throw new RingletError('RINGLET_DATADIR', `The backup target ${quote(name)} is not empty`, {
        advice:
          'Choose a directory that is empty or does not exist yet. To restore a backup, use `ringlet restore`.',
      });
    }
    attempt(name, () => {
      // The marker is created exclusively, so only one of several concurrent writers succeeds.
      createPrivateFile(this.markerPath);
      try {
        // Retention needs the cluster ID to delete the copy if this process is killed.
        fs.writeFileSync(this.markerPath, JSON.stringify({ clusterId: cluster.clusterId }));
        syncDirectory(this.path);
        createMarksDirectory(this.path);
      } catch (error) {
        this.discard();
        throw error;
      }
    });
  }

  filesOf(nodeId: string): StoreFiles {
    const files = storeFilesIn(this.path, nodeId);
    this.nodeIds.add(nodeId);
    return files;
  }

  hasStore(nodeId: string): boolean {
    return fs.existsSync(this.filesOf(nodeId).storePath);
  }

  /** Copies the files of all stores, and reports the progress. It passes on system errors. */
  async copyFiles(files: readonly CopiedFile[]): Promise<void> {
    const totalBytes = files.reduce((sum, { source }) => sum + sizeOf(source), 0);
    let doneBytes = 0;
    let reportMs = 0;
    const report = (fileBytes: number) => {
      if (hostTime.nowMs < reportMs) return;
      reportMs = hostTime.nowMs + POLL_MS;
      this.reportCopied({ copiedBytes: doneBytes + fileBytes, totalBytes });
    };
    for (const { source, target, bytes } of files) {
      report(0);
      await copyChangingFile(source, target, report);
      doneBytes += sizeOf(target);
      // A clone has the permissions of its source, which may be read-only.
      if ((fs.statSync(target).mode & 0o200) === 0) fs.chmodSync(target, 0o600);
      if (bytes !== undefined) await fs.promises.truncate(target, bytes);
    }
    this.reportCopied({ copiedBytes: totalBytes, totalBytes });
  }

  /** Reports the progress of a caller that copies the stores itself. */
  reportCopied(status: CopyStatus): void {
    this.progress.onCopied(status);
    this.report();
  }

  private report(): void {
    this.options.onProgress?.(this.progress.current);
    this.options.check?.();
  }

  /**
   * Verifies stores, and closes the intact ones so that they open without crash recovery. Each store
   * must come from a backup or have passed through `finalizeCopy`.
   *
   * @param treeChecksums The checksums of the Merkle trees of running nodes, by node ID.
   * @returns the verdict for each of these nodes that has a store in the copy
   * @throws {RingletError} RINGLET_DATADIR, RINGLET_DISK_FULL
   */
  async verify(
    nodeIds: readonly string[],
    treeChecksums?: ReadonlyMap<string, TreeChecksums | undefined>,
  ): Promise<Map<string, CopyVerdict>> {
    this.copiedMs ??= hostTime.wallMs;
    const { spentCountMax, bufferBytesMax, memoryBytesMax } = this.options.limits ?? OFFLINE_LIMITS;
    const closing = {
      partitionCount: this.cluster.partitions,
      spentCountMax,
      bufferBytesMax: Math.min(bufferBytesMax, FLUSH_BUDGET_FRACTION * memoryBytesMax),
    };
    const ids = nodeIds.filter((id) => this.hasStore(id));
    const { bytes } = this;
    const found = await verifyCopies(
      ids.map((id) => ({
        ...this.filesOf(id),
        owner: { clusterId: this.cluster.clusterId, nodeId: id },
        closing,
        treeChecksums: treeChecksums?.get(id),
      })),
      (fraction) => {
        this.progress.onVerified(fraction, bytes);
        this.report();
      },
    );
    const verdicts = new Map(ids.map((id, index) => [id, found[index]!]));
    for (const [id, verdict] of verdicts) {
      if (verdict.problem !== null || hasUnrepairedLoss(verdict)) this.unrepairedIds.add(id);
    }
    return verdicts;
  }

  /**
   * Makes all files durable, and completes the copy.
   *
   * @param cluster The metadata of the source at the time of the copied state.
   * @param lostIds Further nodes with a loss, which the verification cannot detect.
   * @returns the total size of the nodes' files, in bytes
   * @throws {RingletError} RINGLET_DATADIR, RINGLET_DISK_FULL
   */
  async publish(cluster = this.cluster, lostIds: readonly string[] = []): Promise<number> {
    for (const id of this.nodeIds) await syncCopy(this.filesOf(id));
    this.options.check?.();
    attempt(this.path, () => {
      recordUnrepairedNodes(this.path, [...this.unrepairedIds.union(new Set(lostIds))]);
      writeBackupManifest(this.path, asCopy(cluster), this.copiedMs ?? hostTime.wallMs);
      syncDirectoryEntries(this.path);
      // The metadata is longer than the marker's content, so it overwrites all of it.
      fs.writeFileSync(this.markerPath, textOfCluster(asCopy(cluster)), { flag: 'r+' });
      publishFile(this.markerPath, path.join(this.path, CLUSTER_FILE));
    });
    this.progress.finish();
    this.options.onProgress?.(this.progress.current);
    return this.bytes;
  }

  /**
   * Deletes the copy's files, but not its directory. It never throws, because the cleanup often fails for
   * the same reason as the copy, and must not hide that reason.
   */
  discard(): void {
    try {
      const clusterPath = path.join(this.path, CLUSTER_FILE);
      if (fs.existsSync(clusterPath)) {
        renameFile(clusterPath, this.markerPath);
        syncDirectory(this.path);
      }
      for (const file of this.nodeFiles) fs.rmSync(file, { force: true });
      fs.rmSync(path.join(this.path, MARKS_DIRECTORY), { recursive: true, force: true });
      fs.rmSync(path.join(this.path, BACKUP_MARKER), { force: true });
      fs.rmSync(this.markerPath, { force: true });
    } catch {
      // The remaining files are still marked as an unfinished copy.
    }
  }

  private get nodeFiles(): string[] {
    return [...this.nodeIds].flatMap(storeFiles).map((file) => path.join(this.path, file));
  }

  private get bytes(): number {
    return this.nodeFiles.reduce((sum, file) => sum + sizeOf(file), 0);
  }
}

function sizeOf(file: string): number {
  return fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;
}

/** The result of `cluster.backup`. */
export interface BackupResult {
  /** The absolute path of the backup directory, with symbolic links resolved. */
  readonly path: string;
  /** The total size of the nodes' files in the backup, in bytes. */
  readonly bytes: number;
  /** The names of the old backups that were deleted. It is present only if `keep` was set. */
  readonly removed?: readonly string[];
  /**
   * The names of the backups that are never deleted, because they have been opened as a cluster or
   * contain other files. It is present only if `keep` was set.
   */
  readonly modified?: readonly string[];
}
