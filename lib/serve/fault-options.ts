/** The faults that one can ask of a served cluster. */

/** Each share is a number from 0 to 1, and 0 if it is left out. */
export interface FaultOptions {
  /** The share of reads that find an old value, if they do not ask for the last one. */
  readonly staleReads?: number | undefined;
  /** The share of requests that are refused as too many. */
  readonly throttled?: number | undefined;
  /**
   * Limits tables to their `ProvisionedThroughput` or `OnDemandThroughput`, and lets them save up that of this many
   * seconds; the service has 300. Without it there is no limit.
   */
  readonly burstSeconds?: number | undefined;
  /** The share of writes that take place and are answered with an error. */
  readonly lostAnswers?: number | undefined;
  /** The share of the items of a batch that are left for the program to send again. */
  readonly partialBatches?: number | undefined;
  /**
   * The share of pages that end after their first item, although there are more: those of a `Query` or `Scan` without
   * `Limit`.
   */
  readonly smallPages?: number | undefined;
  /**
   * The share of transactions that find another one in their way. So do single writes to tables that transactions
   * write.
   */
  readonly conflicts?: number | undefined;
  /**
   * A request that met a fault and is sent again goes through. So each program that tries again comes to an end,
   * however large the shares are. Stale reads are not concerned.
   *
   * @default false
   */
  readonly retriesSucceed?: boolean | undefined;
  /** Milliseconds that each message between nodes takes. @default 0 */
  readonly latencyMs?: number | undefined;
  /** Milliseconds until a global index has a change of its table. @default 0 */
  readonly indexLagMs?: number | undefined;
  /** Milliseconds until a new table can be used. @default 0 */
  readonly tableLagMs?: number | undefined;
  /** Milliseconds that items stay after they have expired. @default about 1000 */
  readonly expiryLagMs?: number | undefined;
  /** Nodes that are dead. With `durability: 'memory'` items may be lost if all nodes die. */
  readonly killed?: readonly string[] | undefined;
  /** Nodes whose links to the others are cut. Clients still reach them. */
  readonly cutOff?: readonly string[] | undefined;
}

/** Shares, which are drawn for each request. */
export const drawnFaults = [
  'staleReads',
  'throttled',
  'lostAnswers',
  'partialBatches',
  'smallPages',
  'conflicts',
] as const;
export type DrawnFault = (typeof drawnFaults)[number];

/** A fault that requests can meet. */
export type FaultName = Exclude<keyof FaultOptions, 'retriesSucceed'>;

export const faultNames = {
  staleReads: true,
  throttled: true,
  burstSeconds: true,
  lostAnswers: true,
  partialBatches: true,
  smallPages: true,
  conflicts: true,
  retriesSucceed: true,
  latencyMs: true,
  indexLagMs: true,
  tableLagMs: true,
  expiryLagMs: true,
  killed: true,
  cutOff: true,
} as const;

/** A fault that a request met. */
export interface MetFault {
  readonly fault: FaultName;
  /** Such as `GetItem` or `INCR`. */
  readonly operation: string;
  /** Such as `carts {"user":{"S":"ann"}}`. Long ones are cut off. */
  readonly about: string;
  readonly timeMs: number;
}

/** The faults that requests have met since faults were set. */
export interface FaultsMet {
  /** All requests, whether they met a fault or not. */
  readonly requestCount: number;
  /**
   * How many requests met each fault. A stale read counts if it found something else than the last value, and all
   * requests meet dead nodes, slow links and late expiry.
   */
  readonly counts: Readonly<Partial<Record<FaultName, number>>>;
  /** The last of them, the oldest first. What all requests meet is not among them. */
  readonly last: readonly MetFault[];
}
