/** The store of a node on a thread: how it is opened, and what it offers beyond the contract of all stores. */
import type { Durability } from '../../lib/core/config/durability.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import type { RingletError } from '../../lib/core/errors.ts';
import type { MemoryImage } from '../../lib/core/store/memory-store.ts';
import type { OpenReport, RecordedState } from '../../lib/core/store/opening.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';
import type { BackupProgress, StoreFiles } from '../transport/thread-messages.ts';
import type { FsyncScheduler } from '../wal/fsync-scheduler.ts';

export interface NodeStoreOptions {
  /** The file. Files beside it have its name and a suffix. */
  readonly path: string;
  /** What a store in memory had when its node was killed. Without it such a store is empty. */
  readonly image?: MemoryImage;
  /** The file of its high-water mark. Kept apart, so that an older copy of the store does not bring its own. @default beside the file */
  readonly markPath?: string;
  /** The cluster's note of the store. With one, a store that is missing is lost and not new. @default none */
  readonly note?: RecordedState | null;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly durability: Durability;
  readonly limits: Pick<Limits, 'bufferCountMax' | 'bufferBytesMax'>;
  /** Other nodes have copies: a store that lost something may go on, they have it. Without them it is refused. @default true */
  readonly hasPeers?: boolean;
  /**
   * The store opens although a loss of power took commits, as its durability allows, also without
   * peers. @default false
   */
  readonly acceptsPowerLoss?: boolean;
  /** A random whole number below 2^37, for a store that begins a new life. */
  readonly createIncarnation: () => number;
  /** Names the boot of the machine: another one means that the power may have gone in between. */
  readonly bootId: string;
  /**
   * The last session ended with an error of a read, a write or a sync. The store begins a new incarnation, and it is for the scrub to
   * find what is damaged. The file does not remember this: it stays suspect until it was opened and takes writes. @default false
   */
  readonly isSuspect?: boolean;
  /**
   * Pages that each file may have, asked on open and before each probe of a full disk. Plays a full disk, and one with
   * space again, in tests. @default as many as the disk takes
   */
  readonly diskPagesMax?: () => number;
  /** Called at least twice a second while opening has long work left, so that a deadline can count from the last call. @default no calls */
  readonly onProgress?: () => void;
  /** Syncs the store's log, with those of other stores. @default its own, in the background */
  readonly fsyncScheduler?: FsyncScheduler;
  /**
   * Every commit writes its records to the tables, as a store without an object buffer has to: the paper's comparison, and a simpler
   * store that must hold the same. Not for a file that lost a part of its journal. @default false
   */
  readonly writesDirectly?: boolean;
  /** Every buffer becomes a run, as in a large store. Shows runs in tests that have few records. @default false */
  readonly writesRuns?: boolean;
}

/** A copy of a store under way. It names no type of SQLite, which programs with types may lack. */
export interface RunningBackup {
  readonly progress: BackupProgress;
  /** Why the copy has failed; `null` if it has not. */
  readonly error: RingletError | null;
  /** Resolves when the present step is done or has failed. */
  readonly work: Promise<void>;
  /** Adds all commits up to this one. Call this when the file is copied. */
  finish(commitNumber: number): void;
  /** Stops copying. The caller may delete the files when {@link work} has resolved. */
  end(): void;
}

export interface NodeStore extends PartitionStore {
  readonly openReport: OpenReport;
  /**
   * Begins to copy the store into new files, in slices of this many pages, while it goes on being
   * used. One at a time. `null`: it has no file.
   */
  backUp(target: StoreFiles, slicePages: number): RunningBackup | null;
}
