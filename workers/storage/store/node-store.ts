/**
 * The options of a node's store, and what that store offers in addition to the common storage
 * interface.
 */
import type { Durability } from '../../../lib/core/config/durability.ts';
import type { InternalLimits, Limits } from '../../../lib/core/config/limits.ts';
import type { MemoryPlan } from '../../../lib/core/config/memory-plan.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import type { MemoryImage } from '../../../lib/core/store/memory-store.ts';
import type { OpenReport, RecordedState } from '../../../lib/core/store/opening.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import type { Disk } from '../wal/disk.ts';
import type { DiskSteps } from '../wal/disk-steps.ts';
import type { FsyncScheduler } from '../wal/fsync-scheduler.ts';
import type { IdleOptions } from './idle-detector.ts';
import type { BackupProgress, StoreFiles, StoreProgress } from './store-files.ts';

export interface NodeStoreOptions {
  /** The path of the SQLite file. The store's other files add a suffix to it. */
  readonly path: string;
  /**
   * The contents that an in-memory store had when its node was killed, with which it starts again.
   * By default, such a store starts empty.
   */
  readonly image?: MemoryImage;
  /**
   * The path of the high-water mark. It is kept separately, so that restoring an old copy of the
   * store does not restore an old mark.
   *
   * @default next to the SQLite file
   */
  readonly markPath?: string;
  /**
   * The start and commits that `cluster.json` records for this store. If there is such a record, a
   * missing store counts as lost instead of new.
   *
   * @default none
   */
  readonly note?: RecordedState | null;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly durability: Durability;
  readonly limits: Pick<Limits & InternalLimits, 'bufferCountMax' | 'bufferBytesMax'>;
  /** The cluster-wide shares of the memory budget. @default the shares of the default budget */
  readonly memory?: MemoryPlan;
  /** Returns the current number of nodes that share that memory. @default 5 */
  readonly nodeCount?: () => number;
  /**
   * True if other nodes hold replicas, so that a store that has lost data may open. Without peers,
   * opening it fails.
   *
   * @default true
   */
  readonly hasPeers?: boolean;
  /**
   * True if every rollback is accepted after a power loss with a durability below `full`, even one that
   * the power loss does not explain. On several disks, `cluster.json` records commits that are not fsynced.
   *
   * @default false
   */
  readonly acceptsPowerLoss?: boolean;
  /**
   * Returns true for a report that the caller will record in its first commit. Until that commit, every
   * open with this option returns the report again.
   *
   * @default reports are not saved
   */
  readonly retainsReport?: (report: OpenReport) => boolean;
  /**
   * The period and clock by which the store detects that it is idle, and then releases memory and disk
   * space.
   *
   * @default the store never counts as idle
   */
  readonly idle?: IdleOptions;
  /** Returns a random integer below 2^37 as the ID of a new incarnation. */
  readonly createIncarnation: () => number;
  /**
   * Identifies the current boot of the machine. A different ID than last time means that the power
   * may have failed.
   */
  readonly bootId: string;
  /**
   * True if the last session ended with a read, write or fsync error. The store then starts a new
   * incarnation, and relies on the scrub to find corruption. The file does not record this flag, so
   * the caller must pass it until the store has opened and accepts writes.
   *
   * @default false
   */
  readonly isSuspect?: boolean;
  /**
   * Whether the entire file is verified when it is opened.
   *
   * @default true if its last session has suspected corruption
   */
  readonly verifies?: boolean;
  /**
   * The size of the largest file that SQLite verifies in one step. Tests lower it.
   *
   * @default 1 GiB
   */
  readonly fullCheckBytesMax?: number;
  /**
   * The number of the cluster's partitions, which limits the gaps that salvage records.
   *
   * @default the largest possible number
   */
  readonly partitionCount?: number;
  /**
   * Called repeatedly while the file is being migrated or salvaged.
   *
   * @default no calls
   */
  readonly onRebuildProgress?: (progress: StoreProgress) => void;
  /**
   * Returns the page limit of each file, with which tests simulate a disk that fills up and is
   * freed again. It is called on open and before each probe of a full disk.
   *
   * @default no limit
   */
  readonly diskPagesMax?: () => number;
  /**
   * Called at least twice per second during a slow open or close, so that the caller can extend its
   * timeout.
   *
   * @default no calls
   */
  readonly onProgress?: () => void;
  /**
   * The scheduler that fsyncs this store's WAL together with those of the thread's other stores.
   *
   * @default a scheduler of its own, which fsyncs in the background
   */
  readonly fsyncScheduler?: FsyncScheduler;
  /**
   * The disk that runs this store's background fsyncs.
   *
   * @default a disk without an injected delay
   */
  readonly disk?: Disk;
  /**
   * True if every commit flushes its records to the tables, like a store without a write buffer.
   * This reproduces the paper's comparison, and gives tests a simpler store that must hold the same
   * data. Do not use it for a file that has lost part of its WAL.
   *
   * @default false
   */
  readonly writesDirectly?: boolean;
}

/**
 * A backup of one store that is in progress. It refers to no SQLite types, which applications may
 * not have installed.
 */
export interface RunningBackup {
  readonly progress: BackupProgress;
  /** The error with which the backup has failed, or `null`. */
  readonly error: RingletError | null;
  /** Resolves when the backup's current phase has completed or failed. */
  readonly work: Promise<void>;
  /**
   * Adds all commits up to this number to the backup. Call this after the store's file has been
   * copied.
   */
  finish(commitNumber: number): void;
  /** Stops copying. The caller may delete the files when {@link work} has resolved. */
  end(): void;
}

/** The flush that precedes the backup of a store (`backup-flush.ts`). */
export interface RunningFlush {
  readonly flushedBytes: number;
  readonly unflushedBytes: number;
  /** Resolves when the backup should start to copy the store. */
  readonly work: Promise<void>;
  /** Stops waiting. The store finishes the flush at its usual pace. */
  end(): void;
}

/** An estimate of the memory that a store takes from the pools of the memory plan. */
export type StoreMemoryUse = Pick<MemoryPlan, 'writeBufferBytes' | 'pageCacheBytes'>;

export interface NodeStore extends PartitionStore {
  readonly memoryUse: StoreMemoryUse;
  readonly openReport: OpenReport;
  /** True if the store's files come from a backup, and were not opened before. */
  readonly isRestored?: boolean;
  /** The number of buffered records that are not in the tables yet, if the store has tables. */
  readonly unflushedCount?: number;
  /** The approximate size of the store's tables and buffered records, if it has tables. */
  readonly dataBytes?: number;
  /** Starts to flush the write buffers for a backup. It returns `null` if that might fill the disk. */
  flushForBackup?(): RunningFlush | null;
  /** Describes any corruption in the parts of the store's files that hold no records. */
  findCorruption?(): DiskSteps<string | null>;
  /** Returns the procedure of `discard`, which stops the store and closes its files. */
  discardSteps(): DiskSteps;
  /** The driver with which `discard` runs that procedure. By default, it blocks the thread. */
  runDiscard?: (steps: DiskSteps) => void;
  /**
   * Starts an online backup into new files, copying `slicePages` pages at a time. Only one backup
   * may run at a time. Returns `null` for an in-memory store.
   *
   * @param after A promise that delays the copying until it resolves.
   */
  backUp(target: StoreFiles, slicePages: number, after?: Promise<void>): RunningBackup | null;
  /** The path of the high-water mark, if the store belongs to a data directory. */
  readonly markPath?: string | undefined;
}
