/**
 * The limits on sizes, memory use and queue lengths, with their defaults and valid ranges.
 */

/**
 * Limits on the sizes of keys and values, on memory use and on queue lengths. Each is an integer of
 * at least 1, unless its description gives another range.
 */
export interface Limits {
  /**
   * The memory budget in bytes, which all nodes share for write buffers, caches, queued requests and
   * worker threads. It excludes Node.js itself, the application's objects, and the data of a cluster
   * with `durability: 'memory'`. A budget that is too small for the nodes or for `valueBytesMax` is
   * rejected with an error that names the minimum. The budget also bounds the [queued calls](errors.md#backpressure)
   * of each client.
   *
   * @default 1342177280 (1280 MiB), or 60% of the container's memory limit if that is less,
   * but at least what the nodes and the other limits need
   */
  readonly memoryBytesMax: number;
  /**
   * The maximum size of a key in bytes, up to 65536. String keys are measured as UTF-8.
   *
   * @default 1024
   */
  readonly keyBytesMax: number;
  /** The maximum size of an encoded value in bytes, up to 1 GiB. @default 8388608 (8 MiB) */
  readonly valueBytesMax: number;
  /**
   * The number of siblings (concurrent values) of a bucket's key at which a write that would add
   * another fails with RINGLET_TOO_MANY_SIBLINGS. Each coordinator checks only its own replica, so
   * writes through different coordinators can leave several times as many siblings.
   *
   * @default 100
   */
  readonly siblingCountMax: number;
  /** The maximum size in bytes of the `context` that is passed to a bucket write. @default 16384 */
  readonly contextBytesMax: number;
  /**
   * The maximum number of pending requests of one client, both in flight and queued. Further
   * requests fail with RINGLET_OVERLOADED.
   *
   * @default 524288
   */
  readonly clientCountMax: number;
  /**
   * The number of map writes that one client runs at once. It also runs half as many reads, and half as many
   * callbacks of transactions and snapshots. All three numbers are four times this limit while zones have latency
   * or links have faults. So are those of writes and callbacks while an fsync takes between 15 ms and 1/32 of
   * `requestTimeoutMs`. Further calls [wait](errors.md#backpressure). `clientSentCountMax` limits the writes too.
   *
   * A call does not count while it waits for your callback, a hot key, a backfill or a partition
   * without a quorum, unless such calls exceed 32 times the limit, or fewer with a small memory
   * budget. Until the client notices an outage, which takes up to 500 ms for each frozen node, the
   * calls of that partition do count. Otherwise, a call waits for its client's calls on other items
   * only in these cases:
   *
   * - An index query, or the commit of a transaction that has read a range, waits for the start of
   *   its map's queued writes.
   * - A listing by key does so if more than 4,096 items have queued writes, and waits for any
   *   queued `setMany` of a stream.
   * - The first step of `updateMany` and `clear` waits for earlier writes.
   * - A long `setMany`, a bulk call on a range, and writes that total 1/64 of the memory budget
   *   wait for the start of queued snapshots.
   * - A write waits for an earlier snapshot during recovery, or while an expiring item is being
   *   changed.
   * - A write waits for an earlier `getMany` of its item, which may follow a write of an
   *   unavailable item.
   *
   * A default timeout excludes these waits, a transaction's wait at a hot key, and the time in
   * which the thread was blocked. Calls that are queued for an unavailable partition fail after one
   * to two default timeouts, and callback transactions after up to about six. While the host does
   * not respond, a request fails within four default timeouts, and an administrative call such as
   * `backup()` within twice `controlTimeoutMs`.
   *
   * A new call fails with RINGLET_OVERLOADED once the client's unfinished calls fill
   * `memoryBytesMax`, or half of a budget below 1280 MiB. Besides its keys and values, a call on
   * one item counts as 3 to 6 KiB, a listing as 7 to 10 KiB, and a wait for a job's result as 17
   * KiB.
   *
   * @default 256
   */
  readonly clientRunningCountMax: number;
  /**
   * The maximum number of requests that one client has in flight. Further requests wait in the
   * client's queue (backpressure). The client sends fewer while nodes are overloaded.
   *
   * @default 1024
   */
  readonly clientSentCountMax: number;
  /**
   * The maximum number of requests in one client's queue. Further requests fail with
   * RINGLET_OVERLOADED. With 0, a request fails immediately if the nodes have no capacity for it.
   *
   * @default 262144, or less with a smaller memory budget
   */
  readonly clientHeldCountMax: number;
  /**
   * The maximum total size in bytes of the values in one client's queued requests. A larger write
   * is accepted only if no other value is queued.
   *
   * @default 268435456 (256 MiB), or less with a smaller memory budget
   */
  readonly clientHeldBytesMax: number;
  /**
   * The maximum size in bytes of a node's write buffer, including overwritten records. Each of a
   * node's two log files grows to the size of the buffer. The buffer stays smaller if the node holds
   * little data, has a small share of the memory budget, or is loading new keys in ascending order.
   * A smaller value makes writes more expensive.
   *
   * @default 58720256 (56 MiB), or more with a larger memory budget
   */
  readonly bufferBytesMax: number;
  /**
   * The maximum JavaScript heap size of each worker thread in bytes, at least 32 MiB. A thread that
   * exceeds it is restarted. The Node.js flag `--max-old-space-size` overrides this limit.
   *
   * @default 4294967296 (4 GiB), or less with a smaller memory budget
   */
  readonly threadHeapBytesMax: number;
  /**
   * The maximum size in bytes of the unread changes that are buffered for one `map.watch()`
   * iterator. An iterator that falls further behind fails with RINGLET_WATCH_BEHIND.
   *
   * @default 67108864 (64 MiB), or less with a smaller memory budget
   */
  readonly watchBytesMax: number;
  /**
   * The maximum number of keys that one session tracks. A request for another key fails with
   * RINGLET_SESSION_FULL.
   *
   * @default 1024
   */
  readonly sessionKeyCountMax: number;
  /**
   * The total size in bytes of the read cache, which holds recently read records in shared memory,
   * across all nodes, up to 64 GiB. Clients read cached records without sending a message. The row
   * cache of maps takes the part that the read cache does not use, up to a total of 2 GiB. With 0,
   * gets, listings and counts use neither cache, and every map write goes through a coordinator.
   *
   * @default 134217728 (128 MiB), scaled with the memory budget
   */
  readonly sharedBytesMax: number;
}

/** Limits that only tests and the simulator change. */
export interface InternalLimits {
  /**
   * The maximum number of messages in each of a node's queues of incoming messages. The queue for
   * internal control messages is exempt. Keep it well above the replication factor, or requests
   * that need a response from every replica can never succeed.
   *
   * @default 10000
   */
  readonly mailboxCountMax: number;
  /**
   * The maximum total size in bytes of the values and records in each of a node's mailbox queues,
   * except the control queue.
   *
   * @default 33554432 (32 MiB), or less with a smaller memory budget
   */
  readonly mailboxBytesMax: number;
  /**
   * The maximum number of control messages, such as health probes and gossip, that can be queued at
   * a node. Each member adds room for four more, because all of them reply to a restarting node.
   *
   * @default 1000
   */
  readonly controlCountMax: number;
  /**
   * The maximum number of messages that the nodes of one thread process in one batch (a turn),
   * although each node may always process 32. A higher value increases both throughput and latency.
   *
   * @default 512
   */
  readonly turnCountMax: number;
  /**
   * The maximum number of requests that one node coordinates concurrently. The node rejects further
   * requests as overloaded.
   *
   * @default 10000
   */
  readonly coordinatorCountMax: number;
  /**
   * The flow control window between threads: the number of bytes that one thread can send to
   * another before it must wait for an acknowledgment.
   *
   * @default 8388608 (8 MiB), or less with a smaller memory budget
   */
  readonly linkCreditBytes: number;
  /**
   * The maximum number of bytes that a thread queues while flow control stops it from sending to
   * another thread. Further messages are rejected.
   *
   * @default 33554432 (32 MiB), or less with a smaller memory budget
   */
  readonly linkBacklogBytes: number;
  /**
   * The maximum number of messages per thread that injected network faults can hold or delay.
   * Beyond this limit, the newest messages are dropped.
   *
   * @default 100000
   */
  readonly networkHeldCountMax: number;
  /**
   * The maximum number of records in a node's in-memory write buffer, which is flushed to disk in
   * key order. A larger buffer makes writes cheaper.
   *
   * @default 262144, or more with a larger memory budget
   */
  readonly bufferCountMax: number;
  /**
   * The number of records in one step of an idle node's background writes. The scrub reads four times
   * as many. While requests arrive, the steps are sized by time instead.
   *
   * @default 64
   */
  readonly maintainCountMax: number;
  /**
   * The maximum number of hints (writes kept for an unreachable node) that one node stores. A node
   * at this limit does not act as a fallback for additional keys.
   *
   * @default 1000000
   */
  readonly hintCountMax: number;
  /**
   * The maximum total size in bytes of the hints that a node stores for each partition.
   *
   * @default 67108864 (64 MiB)
   */
  readonly hintBytesMax: number;
  /**
   * The maximum number of writes that a node has in flight while it forwards them to nodes that
   * missed them (hinted handoff).
   *
   * @default 64
   */
  readonly handoffCountMax: number;
  /**
   * The maximum number of keys in one message when two replicas compare their data in the
   * background (anti-entropy).
   *
   * @default 256
   */
  readonly syncCountMax: number;
  /**
   * The maximum number of deleted keys that a node removes permanently in one round of tombstone
   * garbage collection.
   *
   * @default 256
   */
  readonly collectCountMax: number;
  /**
   * The number of obsolete entries that a record's version vector (the metadata that tracks which
   * writes it has seen) can accumulate before they are removed. Each entry adds up to 16 bytes to
   * the record and to its contexts.
   *
   * @default 32
   */
  readonly spentCountMax: number;
}

/**
 * The source sees the internal limits as part of `Limits`. The package's types omit this declaration.
 *
 * @internal
 */
export interface Limits extends InternalLimits {}

export const defaultLimits: Limits = Object.freeze({
  memoryBytesMax: 1280 * 1024 * 1024,
  keyBytesMax: 1024,
  valueBytesMax: 8 * 1024 * 1024,
  siblingCountMax: 100,
  contextBytesMax: 16 * 1024,
  mailboxCountMax: 10_000,
  mailboxBytesMax: 32 * 1024 * 1024,
  controlCountMax: 1000,
  turnCountMax: 512,
  coordinatorCountMax: 10_000,
  clientCountMax: 524_288,
  clientRunningCountMax: 256,
  clientSentCountMax: 1024,
  clientHeldCountMax: 262_144,
  clientHeldBytesMax: 256 * 1024 * 1024,
  linkCreditBytes: 8 * 1024 * 1024,
  linkBacklogBytes: 32 * 1024 * 1024,
  networkHeldCountMax: 100_000,
  bufferCountMax: 262_144,
  bufferBytesMax: 56 * 1024 * 1024,
  threadHeapBytesMax: 4 * 1024 * 1024 * 1024,
  maintainCountMax: 64,
  hintCountMax: 1_000_000,
  hintBytesMax: 64 * 1024 * 1024,
  handoffCountMax: 64,
  syncCountMax: 256,
  collectCountMax: 256,
  spentCountMax: 32,
  watchBytesMax: 64 * 1024 * 1024,
  sessionKeyCountMax: 1024,
  sharedBytesMax: 128 * 1024 * 1024,
});

/** True if the memory budget is below the default, so that bursts need stricter backpressure. */
export function hasSmallBudget({ memoryBytesMax }: Partial<Limits>): boolean {
  return memoryBytesMax !== undefined && memoryBytesMax < defaultLimits.memoryBytesMax;
}

/** The largest valid size of the read cache. */
export const SHARED_BYTES_MAX: number = 2 ** 36;

/** The valid ranges of limits. A limit that is not listed here may be any integer of at least 1. */
export const limitRanges: {
  readonly [Name in keyof Limits]?: readonly [min: number, max: number];
} = {
  keyBytesMax: [1, 65_536],
  valueBytesMax: [1, 2 ** 30],
  // With a much smaller heap, a worker thread cannot start and would crash the entire process.
  threadHeapBytesMax: [32 * 1024 * 1024, Number.MAX_SAFE_INTEGER],
  sharedBytesMax: [0, SHARED_BYTES_MAX],
  clientHeldCountMax: [0, Number.MAX_SAFE_INTEGER],
};

/** A write cannot add a sibling that makes the record of its key larger than this. */
export const SIBLING_BYTES_MAX: number = 512 * 2 ** 20;

/** The maximum total size of the values that a transaction writes, which form one intent record. */
export const TRANSACTION_BYTES_MAX: number = 2 ** 30;

/**
 * The maximum size of the records that a node commits together, and thus of one merged record. A row
 * of the write-ahead log holds up to 2 GiB, and the remainder is reserved for keys and metadata.
 */
export const COMMIT_BYTES_MAX: number = 1.75 * 2 ** 30;

/**
 * The initial size of a client's send window, as a fraction of the maximum. A larger window returns to
 * this size whenever no request is in flight. A smaller window keeps its size.
 */
export const FIRST_WINDOW_SHARE: number = 1 / 4;

/** Returns how many concurrent requests an idle cluster accepts from one client, whatever their keys. */
export function acceptedCountOf(limits: Limits): number {
  const firstCount = Math.floor(FIRST_WINDOW_SHARE * limits.clientSentCountMax);
  const sentCount = Math.min(firstCount, limits.coordinatorCountMax);
  return Math.min(limits.clientCountMax, Math.max(1, sentCount, limits.clientHeldCountMax));
}
