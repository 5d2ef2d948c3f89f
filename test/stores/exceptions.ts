/**
 * Lists every way in which a kind of store differs from a cluster, and why. The tests in `suite/`
 * know nothing else about their store, so any other difference is a bug.
 */

/**
 * An optional feature. A test that needs one that its store lacks must fail with
 * RINGLET_UNSUPPORTED.
 */
export type Ability = 'transactions' | 'watches';

export interface Traits {
  readonly lacks: readonly Ability[];
  readonly valueBytesMax: number;
  readonly transactionItemCountMax: number;
  /** The maximum number of entries that an item has in one index. */
  readonly entryCountMax: number;
  /** The maximum total size of the values that one transaction writes. */
  readonly transactionBytesMax: number;
  /**
   * The maximum size of a key together with its group or its indexed values. A zero byte counts
   * twice, except in a key within a group.
   */
  readonly wholeKeyBytesMax: number;
  /** True if, without faults, an update callback is called exactly once, with the current item. */
  readonly decidesOnce: boolean;
  /** True if reads outside of transactions never see only some of a transaction's writes. */
  readonly commitsAtOnce: boolean;
  /**
   * True if a watch receives all changes from its call on. Otherwise it is sure to receive those of
   * other stores only after it is `ready`, or after one of its items has been read.
   */
  readonly watchesAtOnce: boolean;
  /** True if `coordinator` must name a node. Otherwise the option has no effect. */
  readonly hasNodes: boolean;
  /** True if a map with indexes accepts values that the writer's codec cannot decode. */
  readonly takesUnreadableValues: boolean;
}

const cluster: Traits = {
  lacks: [],
  // The limit is an option that defaults to 8 MB. The suite's clusters set it to this value.
  valueBytesMax: 1024 * 1024,
  transactionItemCountMax: 5000,
  entryCountMax: 5000,
  transactionBytesMax: Number.POSITIVE_INFINITY,
  wholeKeyBytesMax: Number.POSITIVE_INFINITY,
  decidesOnce: true,
  commitsAtOnce: true,
  watchesAtOnce: true,
  hasNodes: true,
  takesUnreadableValues: true,
};

const client: Traits = {
  ...cluster,
  // A watch is opened by a message to the cluster's thread, which another thread's write can
  // overtake.
  watchesAtOnce: false,
};

const guest: Traits = {
  ...cluster,
  // A watch is opened by a message to the host process, which another process's write can overtake.
  watchesAtOnce: false,
};

/**
 * A table has three more differences that need no exception, because no test may rely on the
 * opposite:
 *
 * - Versions are random, whereas those of a cluster increase.
 * - `copy` selects an eventually consistent read, so `oldest` is no older than `any`.
 * - Watches poll, so a change arrives some time after its write has returned.
 *
 * One further difference shows only when a process is killed: a dead job worker is detected only
 * when its lease expires, because no connection closes with it.
 */
const table: Traits = {
  ...cluster,
  // DynamoDB limits an item to 400 KB, including its keys and all other attributes.
  valueBytesMax: 398 * 1024,
  // These are DynamoDB's limits on a transaction.
  transactionItemCountMax: 100,
  entryCountMax: 100,
  transactionBytesMax: 4 * 1024 * 1024,
  // The complete key must fit into DynamoDB's sort key.
  wholeKeyBytesMax: 1024,
  // A table has no sequencer. A change starts from its store's last write, and is retried if its
  // condition fails.
  decidesOnce: false,
  // DynamoDB commits each item on its own partition, and isolates only other transactions from that.
  commitsAtOnce: false,
  // The store must first catch up with the table's stream.
  watchesAtOnce: false,
  hasNodes: false,
  // A cluster backfills the indexes again. In a table, other processes would keep treating them as
  // complete.
  takesUnreadableValues: false,
};

const dynalite: Traits = {
  ...table,
  // Dynalite has neither TransactWriteItems nor streams. A read-only or single-item transaction
  // needs neither.
  lacks: ['transactions', 'watches'],
};

export const traitsOf = { cluster, client, guest, table, dynalite };
