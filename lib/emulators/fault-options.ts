/** The faults that can be injected into a served cluster. */

/** The faults to inject into a server. Each rate is a fraction from 0 to 1, and defaults to 0. */
export interface FaultOptions {
  /**
   * The fraction of eventually consistent reads that return a stale value. Strongly consistent
   * reads are not affected. A stale Redis read needs `redisReads: 'any'` and at least three
   * replicas. With more than three nodes, fewer Redis reads are stale than this fraction.
   */
  readonly staleReads?: number | undefined;
  /**
   * The fraction of requests that fail with `ProvisionedThroughputExceededException`, or with
   * `ThrottlingException` on an on-demand table. The SDK retries them for several seconds unless its `maxAttempts` is 1.
   */
  readonly throttled?: number | undefined;
  /**
   * Enforces each table's `ProvisionedThroughput` or `OnDemandThroughput`, with this many seconds
   * of burst capacity, from 0 to 300. DynamoDB itself allows 300. A value of 0 allows one second.
   * By default, throughput is not limited.
   */
  readonly burstSeconds?: number | undefined;
  /**
   * The fraction of writes that are applied but return an error, as if the response had been lost.
   * The Redis server closes the connection instead, also after a `PUBLISH`. ioredis then resends a
   * single command, but reports a `MULTI` as failed.
   */
  readonly lostAnswers?: number | undefined;
  /**
   * The fraction of the items in a batch request that are returned as unprocessed, for the
   * application to retry.
   */
  readonly partialBatches?: number | undefined;
  /**
   * The fraction of `Query` and `Scan` pages that end after their first item although more items
   * follow. It applies only to requests without a `Limit`.
   */
  readonly smallPages?: number | undefined;
  /**
   * The fraction of transactions that fail with a transaction conflict. It also applies to
   * single-item writes to tables that transactions write to.
   */
  readonly conflicts?: number | undefined;
  /**
   * The fraction of write transactions that are only partly visible for 50 ms before they complete.
   * During that time, reads other than `TransactGetItems` see the new versions of some items and
   * the old versions of the others, even with `ConsistentRead`. Writes and `TransactGetItems`
   * requests for those items fail with a conflict.
   */
  readonly partialTransactions?: number | undefined;
  /**
   * Lets a request succeed when it is retried after an injected fault. An application that retries
   * then always finishes, however high the fault rates are. This does not apply to stale reads.
   *
   * @default false
   */
  readonly retriesSucceed?: boolean | undefined;
  /** The latency of every message between nodes, in milliseconds. @default 0 */
  readonly latencyMs?: number | undefined;
  /** The delay until a write appears in global secondary indexes, in milliseconds. @default 0 */
  readonly indexLagMs?: number | undefined;
  /** The delay until a new table becomes usable, in milliseconds. @default 0 */
  readonly tableLagMs?: number | undefined;
  /** The delay until expired items are deleted, in milliseconds. @default about 1000 */
  readonly expiryLagMs?: number | undefined;
  /**
   * The nodes or zones to kill. With `durability: 'memory'`, items may be lost if all nodes are
   * killed.
   */
  readonly killed?: readonly string[] | undefined;
  /**
   * The ids of the nodes to isolate from all other nodes by a network partition. Clients can still
   * reach them. The name of a zone stands for each of its nodes.
   */
  readonly cutOff?: readonly string[] | undefined;
}

/** The faults that have a rate, and are drawn at random for each request. */
export const drawnFaults = [
  'staleReads',
  'throttled',
  'lostAnswers',
  'partialBatches',
  'smallPages',
  'conflicts',
  'partialTransactions',
] as const;
export type DrawnFault = (typeof drawnFaults)[number];

/** The name of a fault that can be injected. */
export type FaultName = Exclude<keyof FaultOptions, 'retriesSucceed'>;

export const faultNames = {
  staleReads: true,
  throttled: true,
  burstSeconds: true,
  lostAnswers: true,
  partialBatches: true,
  smallPages: true,
  conflicts: true,
  partialTransactions: true,
  retriesSucceed: true,
  latencyMs: true,
  indexLagMs: true,
  tableLagMs: true,
  expiryLagMs: true,
  killed: true,
  cutOff: true,
} as const;

/** One fault that was injected into a request. */
export interface MetFault {
  /** The name of the fault. */
  readonly fault: FaultName;
  /** The request's operation or command, such as `GetItem` or `INCR`. */
  readonly operation: string;
  /**
   * The target of the request, such as `carts {"user":{"S":"ann"}}`. It is truncated after 300
   * characters.
   */
  readonly about: string;
  /** The time at which the fault was injected, as Unix time in milliseconds. */
  readonly timeMs: number;
}

/** A report of the faults that were injected since faults were last set. */
export interface FaultsMet {
  /** The total number of requests, with or without an injected fault. */
  readonly requestCount: number;
  /**
   * The number of requests that each fault affected. A stale read counts only if it returned
   * something other than the latest value. `killed`, `cutOff`, `latencyMs` and `expiryLagMs` count
   * every request.
   */
  readonly counts: Readonly<Partial<Record<FaultName, number>>>;
  /**
   * The most recent injected faults, oldest first, up to 1000. Faults that affect every request are
   * not listed.
   */
  readonly last: readonly MetFault[];
}
