/**
 * The storage interface of a node, and its guarantees. The tests in `test/contract/` check
 * every implementation against them.
 *
 * Guarantees:
 * 1. `get` returns the result of the last `put` or `remove` of the key in this process, whether or
 *    not it is committed.
 * 2. When `commit` returns, all earlier changes survive a process crash. Once `durableNumber` has
 *    reached that commit, they also survive the failures that the cluster's `durability` level
 *    covers. No message that depends on them may leave the node before then.
 * 3. After a crash, the store contains a prefix of its commits that includes all durable ones. Each
 *    commit is atomic.
 * 4. A corrupt record is reported as {@link CORRUPT} and never returned. Corruption never makes
 *    a stored key look absent: if the key itself is unreadable, the read throws.
 * 5. After a method has thrown, only {@link PartitionStore.discard} may be called, and the turn has
 *    no effect.
 *
 * A store belongs to one node and is used on one thread. All methods are synchronous (Dynamo §5).
 */

import type { KeyOrder, PartitionId, RecordKey } from '../base/address.ts';
import type { Digest } from './digest.ts';
import type { FsyncTimer } from './fsync-timer.ts';

/** The marker that a store returns for a record that exists but is corrupt. */
export const CORRUPT: unique symbol = Symbol('corrupt');

/**
 * A record as read from a store: its encoded versions, which must not be mutated, `null` if it does
 * not exist, or `CORRUPT`.
 */
export type StoredRecord = Uint8Array | null | typeof CORRUPT;

export interface StoreEntry {
  readonly key: RecordKey;
  readonly record: Exclude<StoredRecord, null>;
}

/** The digest and size of a record. */
export interface RecordSummary extends Digest {
  readonly size: number;
}

/** An entry whose `record` may be only the outline of the stored record (see `outline.ts`). */
export interface OutlineEntry extends StoreEntry {
  /** Describes the complete record if `record` is an outline, and is absent otherwise. */
  readonly complete?: RecordSummary | undefined;
}

/**
 * Reads a store's records without their values. An intact outline does not prove that the value is
 * intact. Once a read has found the value to be corrupt, the outline is reported as corrupt too,
 * until the store is closed.
 */
export interface OutlineSource {
  get(partition: PartitionId, key: RecordKey): OutlineEntry | null;
  /** Lists outlines with the same paging as {@link RecordSpace.entries}. */
  entries(...page: Parameters<RecordSpace['entries']>): OutlineEntry[];
}

/** The location of a record in the table of replicas. */
export interface PartitionKey {
  readonly partition: PartitionId;
  readonly key: RecordKey;
}

/** The outline of a record, with its partition. */
export interface PartitionEntry extends OutlineEntry, PartitionKey {}

/** One page of a key range that spans several partitions. */
export interface StoreScan {
  /** The partitions to read, without duplicates. */
  readonly partitions: readonly PartitionId[];
  /** The inclusive lower bound, in either order. */
  readonly from: RecordKey;
  /** The exclusive upper bound, in either order. */
  readonly to: RecordKey;
  readonly order: KeyOrder;
  readonly countMax: number;
}

/**
 * Reads the replicas of many partitions at once. Outlines are read first, so that the caller knows
 * the size of each record before it decides which values to read.
 */
export interface BatchReader {
  /**
   * Lists the outlines of several partitions, ordered by key and then by partition. The result has
   * fewer than `countMax` entries only if the range has no more.
   */
  scanOutlines(scan: StoreScan): PartitionEntry[];

  /**
   * Returns a key, not less than `from`, up to which a scan passes roughly `count` rows of all
   * partitions, or `null` if fewer follow. It reads no rows. A store needs this method only if its
   * scans take time to skip the rows of other partitions.
   */
  keyAhead?(from: RecordKey, count: number): RecordKey | null;

  /** Returns the outline of each key, or `null` for a key that does not exist. */
  getOutlines(keys: readonly PartitionKey[]): (PartitionEntry | null)[];

  /**
   * Returns the complete record of each entry. The entries must come from the other two methods,
   * and the store must not have been changed or maintained since.
   */
  readRecords(entries: readonly PartitionEntry[]): StoreEntry['record'][];
}

/** The surviving information about a corrupt record. */
export interface RecordRemains {
  /** The record's version, if only its value is corrupt. */
  readonly version: { readonly digest: Digest; readonly outline: Uint8Array } | null;
  /** True if the intact part of the row proves that it held exactly this record. */
  matches(record: Uint8Array): boolean;
}

/** Statistics of a node's store. Counters start at 0 when the store is opened. */
export interface StoreStats {
  /** The number of commits since the store was opened. */
  readonly commitCount: number;
  /** The number of records written since the store was opened, including hints and metadata. */
  readonly putCount: number;
  /** The number of single-record reads since the store was opened. */
  readonly getCount: number;
  /**
   * The number of recently written records that are still buffered in memory and have not been
   * flushed to the store's main table.
   */
  readonly bufferedCount: number;
  /** The current size of the write buffer in bytes. */
  readonly bufferedBytes: number;
  /** The current size of the store's journal (its write-ahead log) in bytes. */
  readonly journalBytes: number;
  /** The number of times that the store read a corrupt row. */
  readonly corruptCount: number;
  /** Whether the store rejects writes because its disk is full. It recovers when space is freed. */
  readonly isReadOnly: boolean;
}

/**
 * One of a store's three logical tables, which maps a partition and a key to a record. Changes are
 * persisted by the store's next commit.
 */
export interface RecordSpace {
  get(partition: PartitionId, key: RecordKey): StoredRecord;

  /**
   * Stores a copy of `record`, which must not be empty.
   *
   * @returns `false` if nothing was stored because the disk is full
   */
  put(partition: PartitionId, key: RecordKey, record: Uint8Array): boolean;

  /**
   * Removes a record if it exists, even if it is corrupt.
   *
   * @returns `false` if nothing was removed because the disk is full
   */
  remove(partition: PartitionId, key: RecordKey): boolean;

  /**
   * Lists the records of one partition in key order.
   *
   * @param after The key after which to start, or `null` to start at the beginning.
   * @param order With `'descending'`, the largest key comes first and `after` is an upper bound.
   * @default 'ascending'
   * @param through The last key that the result may include, or `null` for no such bound.
   * @default null
   */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
    through?: RecordKey | null,
  ): StoreEntry[];

  /**
   * Returns the first non-empty partition after `after`, or `null` if there is none. Pass `null` to
   * get the first of all.
   */
  nextPartition(after: PartitionId | null): PartitionId | null;
}

/** The urgency of the background work that a store can do now, without waiting for its disk. */
export type Backlog = 'none' | 'optional' | 'due' | 'overdue';

/**
 * A node's store. Its own methods access the table of replicas, and it has two more tables for
 * hints and metadata. All three are committed atomically.
 */
export interface PartitionStore extends RecordSpace, BatchReader {
  /**
   * The table of hints, which are writes that the node keeps for unreachable replica nodes (Dynamo
   * §4.6).
   */
  readonly hints: RecordSpace;

  /** The table of the node's own metadata, which has only a few small records. */
  readonly notes: RecordSpace;

  /** The table of replicas without its values, which is much cheaper to read. */
  readonly outlines: OutlineSource;

  /** Examines a record that a read has just reported as corrupt. */
  remainsOf?(partition: PartitionId, key: RecordKey): RecordRemains | null;

  /**
   * The incarnation ID in the dots of this node's writes, below 2^37. A store that may have lost
   * commits gets a new one, so that no dot is reused.
   */
  readonly incarnation: number;

  /**
   * Atomically commits all changes since the last commit. It does nothing if there are none.
   *
   * @param startsFsync False if the caller will call {@link requestSync} after further commits.
   * @returns `true` if a request waits for the commit's fsync
   */
  commit(startsFsync?: boolean): boolean;

  readonly hasUncommitted: boolean;

  readonly commitNumber: number;

  /**
   * The number of the last durable commit. It is less than {@link commitNumber} while an fsync is
   * pending.
   */
  readonly durableNumber: number;

  /**
   * The callback for the completion of a background fsync, which the runtime sets. It gets `null`
   * if {@link durableNumber} has advanced, or the error if the fsync failed, after which the store
   * must be discarded. It is never called from within another method of the store.
   */
  onDurable: ((error: unknown) => void) | null;

  /**
   * Does a bounded amount of background work: it flushes about `recordCountMax` buffered records to
   * sorted storage, truncates the write-ahead log and runs checkpoints.
   *
   * @param sliceMs If given, the store sizes the work to take about this long instead.
   * @returns `true` if more work remains
   */
  maintain(recordCountMax: number, sliceMs?: number): boolean;

  readonly backlog?: Backlog;

  /**
   * Lets background work continue without blocking on fsyncs. From now on, the runtime must call
   * {@link maintain} after each call of `onWork`, and must respect {@link isStalled}.
   */
  workInBackground?(onWork: () => void): void;

  /** Makes later reads come from the store's files, so that they find corruption of cached pages. */
  dropCaches?(): void;

  /** True while the node must not write, because background work has fallen behind (backpressure). */
  readonly isStalled?: boolean;

  /** The size that the next commit has so far, if the store writes its commits to a log. */
  readonly uncommittedBytes?: number;

  /**
   * Records that the node may acknowledge commits before they are durable from now on. After a
   * power loss, the store is then treated as possibly missing its last commits.
   *
   * @returns `false` if this could not be recorded because the disk is full
   */
  allowLoss(): boolean;

  /**
   * True while the node makes changes that no request is waiting for. A commit that has only such
   * changes is not fsynced until {@link requestSync} is called.
   */
  isPatient: boolean;

  /** Requests an fsync of all commits so far, unless one was already requested. */
  requestSync(): void;

  /** The timer of those fsyncs. A store without a disk has none. */
  readonly fsyncTimer?: FsyncTimer | undefined;
  /** False if commits count as durable before their fsync. @default true */
  readonly waitsForSyncs?: boolean;

  /**
   * Starts a new incarnation, which is durable when this method returns. The node calls it when it
   * detects that it has lost a write.
   */
  renewIncarnation(incarnation: number): void;

  stats(): StoreStats;

  /**
   * Commits, makes all commits durable at any durability level, and closes the file.
   *
   * @param flush If `false`, buffered records stay in the log instead of being flushed. @default true
   */
  close(flush?: boolean): void;

  /** Closes the file without committing, after a failure or to simulate a crash. */
  discard(): void;
}

/** The numbers of a store's last commit and of its last durable commit. */
export type Commits = Pick<PartitionStore, 'commitNumber' | 'durableNumber'>;
