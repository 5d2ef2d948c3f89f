/** The public types of `Cluster.restore` and `Cluster.listBackups`. */
import type { BackupProgress } from '../../store/store-files.ts';

/** Options for `Cluster.restore`. */
export interface RestoreOptions {
  /**
   * Restores the last backup that was taken at or before this time, which must not be in the future.
   * A backup of an earlier release, or one that took over an hour, is dated by its start, so it can have
   * later writes.
   * @default the newest intact backup is restored
   */
  readonly at?: Date | undefined;
  /** Aborts the restore. Any existing data stays in place. */
  readonly signal?: AbortSignal | undefined;
  /** Called several times per second. The progress starts again if a corrupt backup is skipped. */
  readonly onProgress?: ((progress: BackupProgress) => void) | undefined;
}

/** A backup, as its metadata describes it. */
export interface BackupInfo {
  /** The absolute path of the backup. */
  readonly path: string;
  /**
   * `timestamped` is a scheduled backup or a restore point, and `continuous` is the latest state of a
   * continuous backup. `saved` is a `before-restore` or `before-salvage` copy, which is restored only
   * if you pass its own path.
   */
  readonly kind: 'single' | 'timestamped' | 'continuous' | 'saved';
  /** When the backup was taken, or when a continuous backup last changed. */
  readonly time: Date;
  /** True if the backup does not record its time, so that `time` is based on a file's modification time. */
  readonly isTimeEstimated?: boolean;
  /** The ID of the backup's cluster, or `null` if it is unreadable. */
  readonly clusterId: string | null;
  /** True if a cluster has opened the backup, so that it may have changes from after `time`. */
  readonly isModified: boolean;
  /** The nodes whose files were unavailable when the backup was taken. */
  readonly missingNodes: readonly string[];
  /** The nodes that had lost records which were not repaired. */
  readonly unrepairedNodes: readonly string[];
  /** Why the backup cannot be restored, or `null` if no problem is known. */
  readonly problem: string | null;
}

/** The result of `Cluster.restore`. */
export interface RestoreResult {
  /** The absolute path of the data directory, with symbolic links resolved. */
  readonly path: string;
  /** The total size of the nodes' files, in bytes. */
  readonly bytes: number;
  /** The backup that was restored. */
  readonly backup: BackupInfo;
  /** The subdirectory that now holds the previous data, or `null` if there was none. */
  readonly previousPath: string | null;
  /** The backups that were passed over, each with the reason in `problem`. */
  readonly skipped: readonly BackupInfo[];
  /** The problems to check before you start the application, such as skipped backups or lost records. */
  readonly warnings: readonly string[];
}
