/** The files of a store, and the progress of the work that copies or rewrites them. */

/** The paths of a node's SQLite file and high-water mark. */
export interface StoreFiles {
  readonly storePath: string;
  readonly markPath: string;
}

/** The progress of `cluster.backup`. */
export interface BackupProgress {
  /**
   * The share of `totalBytes` that corresponds to the work done so far, which includes the
   * verification. It never decreases, and equals `totalBytes` only when the copy is complete.
   */
  readonly copiedBytes: number;
  /** The total size of all stores, in bytes. It increases if the stores grow during the backup. */
  readonly totalBytes: number;
}

/** The progress of copying stores, before they are verified. */
export interface CopyStatus {
  readonly copiedBytes: number;
  readonly totalBytes: number;
  /** The finished and the remaining part of the flush that precedes the copy of a running store. */
  readonly flushedBytes?: number;
  readonly unflushedBytes?: number;
}

/** The progress of one store's migration or salvage. */
export interface StoreProgress {
  readonly migratedBytes: number;
  readonly totalBytes: number;
  readonly isSalvage?: boolean;
  /** The copy of the old file, in the last report of a migration that has found user-defined tables. */
  readonly keptPath?: string | undefined;
}
