/**
 * The interface of a node's store, and what it guarantees. `test/contract/store-contract.ts` tests
 * every implementation against it.
 *
 * Guarantees:
 * 1. `get` returns the result of the last `put` or `remove` of the key in this process, committed
 *    or not.
 * 2. When `commit` returns, all changes before it survive a crash of the process. Once
 *    `durableNumber` has reached that commit, they also survive what the cluster's `durability`
 *    names. No message that depends on them may leave the node earlier.
 * 3. After a crash the store has all commits up to one of them, each complete, and among them all
 *    durable ones.
 * 4. A damaged record is reported as {@link CORRUPT}, never returned.
 * 5. After a method threw, only {@link PartitionStore.discard} may be called. The turn has no
 *    effect.
 *
 * A store belongs to one node and is used on one thread. All methods are synchronous (Dynamo §5).
 */
import type { KeyOrder, PartitionId, RecordKey } from '../base/address.ts';

/** Stands for a record that exists but is damaged. */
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
 * One of a store's three tables: records by partition and key. Changes become part of the store
 * with its next commit.
 */
export interface RecordSpace {
  get(partition: PartitionId, key: RecordKey): StoredRecord;

  /**
   * Stores a copy of a record of at least one byte.
   *
   * @returns `false` if the disk is full and nothing was stored
   */
  put(partition: PartitionId, key: RecordKey, record: Uint8Array): boolean;

  /**
   * Removes a record, if there is one, even a damaged one.
   *
   * @returns `false` if the disk is full and nothing was removed
   */
  remove(partition: PartitionId, key: RecordKey): boolean;

  /**
   * Lists records of one partition in the order of their keys.
   *
   * @param after Starts behind this key; `null` starts at the beginning.
   * @param order With `'descending'`, the last key comes first, and `after` is followed by smaller
   * keys. @default 'ascending'
   */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
  ): StoreEntry[];

  /**
   * The first partition after `after` that has a record. `after` is `null` for the first of all.
   *
   * @returns `null` if there is none
   */
  nextPartition(after: PartitionId | null): PartitionId | null;
}

/**
 * A node's store. Its own records are those that the node keeps as a replica. All three tables are
 * committed together.
 */
export interface PartitionStore extends RecordSpace {
  /** Writes that the node keeps for owners that cannot be reached (Dynamo §4.6). */
  readonly hints: RecordSpace;

  /** Records of the node about itself. They are few and small. */
  readonly notes: RecordSpace;

  /**
   * Part of the names of the node's writes. A store that may have lost commits gets a new one, so
   * that no name is used twice. Below 2^37.
   */
  readonly incarnation: number;

  /**
   * Commits all changes since the last commit in one transaction. Does nothing if there are none.
   */
  commit(): void;

  readonly hasUncommitted: boolean;

  readonly commitNumber: number;

  /**
   * The number of the last durable commit. Less than {@link commitNumber} while a sync is under
   * way.
   */
  readonly durableNumber: number;

  /**
   * Called when a background sync has raised {@link durableNumber}, or with its error if it failed:
   * then the store must be discarded. The store's owner sets it. It is never called from within
   * another method.
   */
  onDurable: ((error: unknown) => void) | null;

  /**
   * Does a part of the background work: moves about `recordCountMax` buffered records to the
   * ordered table, trims the journal, makes checkpoints.
   *
   * @returns `true` if there is more to do
   */
  maintain(recordCountMax: number): boolean;

  /**
   * Reads the next rows of the store's file, to find damage to the file itself. Throws if there is
   * any.
   *
   * @returns `false` after the last row; the next call begins again with the first
   */
  checkRows(rowCountMax: number): boolean;

  /**
   * From now on the node may tell others of commits before they are durable. The store remembers
   * that: after a loss of power it counts as one that may lack its last commits.
   *
   * @returns `false` if the disk is full and it cannot
   */
  allowLoss(): boolean;

  /**
   * True while changes are made that no request waits for. A commit of nothing else is synced only when
   * {@link requestFsync} is called.
   */
  defersFsync: boolean;

  /** Asks for a sync of what is committed, unless that was asked for already. */
  requestFsync(): void;

  /**
   * Starts a new incarnation, which is durable when this returns. The node calls it when it finds
   * that it has lost a write.
   */
  renewIncarnation(incarnation: number): void;

  stats(): StoreStats;

  /** Commits, moves all buffered records to the ordered table and releases the file. */
  close(): void;

  /** Releases the file without a commit: after a failure, or to simulate a crash. */
  discard(): void;
}
