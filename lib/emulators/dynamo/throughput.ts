/**
 * Throttling with token buckets, which is active while the fault `burstSeconds` is set. Each table
 * and global index has one bucket for reads and one for writes. A bucket refills at the provisioned
 * throughput, or at the maximum in `OnDemandThroughput`.
 *
 * A request is admitted if the bucket holds the minimum cost of a request. That amount is reserved
 * immediately, so concurrent requests cannot all pass, and the rest is deducted once the cost is
 * known. As in DynamoDB, a bucket can therefore go negative, and then rejects requests until it has
 * refilled.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import type { FaultOptions } from '../fault-options.ts';
import { type CapacityMode, returnsCapacity } from './operations/capacity.ts';
import type { SecondaryIndex } from './tables/secondary-index.ts';
import type { Table } from './tables/table.ts';
import type { TableRecord } from './tables/table-record.ts';
import { arnOf, isArn, tableNameOf } from './values/arns.ts';

export type RequestKind = 'Read' | 'Write';

/** The table or index that had no capacity left, in DynamoDB's format. */
export interface ThrottlingReason {
  readonly reason: string;
  readonly resource: string;
}

/** The capacity that a request consumed, as `ReturnConsumedCapacity: 'INDEXES'` returns it. */
export interface ConsumedCapacity {
  readonly TableName: string;
  readonly CapacityUnits: number;
  readonly GlobalSecondaryIndexes?: Readonly<Record<string, { readonly CapacityUnits: number }>>;
}

interface TokenBucket {
  tokens: number;
  /** The time of the last refill. */
  timeMs: number;
}

/** The token buckets of each table, keyed by request kind and index ID. */
type Buckets = WeakMap<Table, Map<string, TokenBucket>>;

/**
 * The token buckets for each fault configuration, so setting new faults starts with full buckets.
 */
const bucketsOf = new WeakMap<FaultOptions, Buckets>();

/** Resets all token buckets to full, as on a new server. */
export function refill(options: FaultOptions): void {
  bucketsOf.delete(options);
}

const leastUnits: Readonly<Record<RequestKind, number>> = { Read: 0.5, Write: 1 };

/**
 * The capacity that one request takes from the token buckets: a minimum that is reserved up front,
 * and the actual cost once that is known.
 */
export class CapacityCharge {
  private readonly kind: RequestKind;
  private readonly burstSeconds: number;
  private readonly buckets: Buckets;
  private readonly now: () => number;
  private readonly tables = new Map<string, Table>();
  /** The buckets from which the minimum cost was reserved before the actual cost was known. */
  private readonly reserved: TokenBucket[] = [];

  /** Starts the charge for a request. Returns `null` if throughput is not limited. */
  static begin(
    kind: RequestKind,
    options: FaultOptions,
    now = () => hostTime.wallMs,
  ): CapacityCharge | null {
    const burstSeconds = options.burstSeconds ?? null;
    if (burstSeconds === null) return null;
    const buckets = bucketsOf.get(options) ?? new WeakMap();
    bucketsOf.set(options, buckets);
    return new CapacityCharge(kind, burstSeconds, buckets, now);
  }

  private constructor(
    kind: RequestKind,
    burstSeconds: number,
    buckets: Buckets,
    now: () => number,
  ) {
    this.kind = kind;
    this.burstSeconds = burstSeconds;
    this.buckets = buckets;
    this.now = now;
  }

  /**
   * Reserves the minimum cost of a request.
   * @param indexName The index that the request reads.
   * @returns the reason if the request is throttled, or `null` if it is admitted
   */
  reserve(table: Table, indexName?: string | null): ThrottlingReason | null {
    const { record } = table;
    const global = globalIndexesOf(record);
    const source = global.find(({ name }) => name === indexName) ?? null;
    // It is not yet known which indexes a write will change, so all of them must have capacity.
    const needed = this.kind === 'Write' ? [null, ...global] : [source];
    const least = leastUnits[this.kind];
    for (const index of needed) {
      const bucket = this.bucketOf(table, index);
      if (bucket !== null && bucket.tokens < least) return this.reasonFor(record, index);
    }
    this.tables.set(record.name, table);
    const bucket = this.bucketOf(table, source);
    if (bucket === null) return null;
    bucket.tokens -= least;
    this.reserved.push(bucket);
    return null;
  }

  /** Refunds the reservations, and deducts the capacity that the request actually consumed. */
  settle(consumed: ConsumedCapacity | readonly ConsumedCapacity[] | undefined): void {
    if (consumed === undefined) return;
    for (const bucket of this.reserved) bucket.tokens += leastUnits[this.kind];
    for (const { TableName, CapacityUnits, GlobalSecondaryIndexes: parts = {} } of [
      consumed,
    ].flat()) {
      const table = this.tables.get(tableNameOf(TableName));
      if (table === undefined) continue;
      let own = CapacityUnits;
      for (const index of globalIndexesOf(table.record)) {
        const units = parts[index.name]?.CapacityUnits ?? 0;
        own -= units;
        this.deduct(table, index, units);
      }
      this.deduct(table, null, own);
    }
  }

  private deduct(table: Table, index: SecondaryIndex | null, units: number): void {
    const bucket = this.bucketOf(table, index);
    if (bucket !== null) bucket.tokens -= units;
  }

  /**
   * Refills and returns a token bucket. Returns `null` if the table or index has no throughput
   * limit.
   */
  private bucketOf(table: Table, index: SecondaryIndex | null): TokenBucket | null {
    const units = this.unitsOf(table.record, index);
    if (units <= 0) return null;
    const size = units * Math.max(1, this.burstSeconds);
    const timeMs = this.now();
    const buckets = this.buckets.get(table) ?? new Map<string, TokenBucket>();
    this.buckets.set(table, buckets);
    const name = `${this.kind} ${index?.id ?? ''}`;
    const bucket = buckets.get(name) ?? { tokens: size, timeMs };
    buckets.set(name, bucket);
    const seconds = Math.max(0, timeMs - bucket.timeMs) / 1000;
    bucket.tokens = Math.min(size, bucket.tokens + seconds * units);
    bucket.timeMs = timeMs;
    return bucket;
  }

  private unitsOf(record: TableRecord, index: SecondaryIndex | null): number {
    const { readUnits, writeUnits, onDemand } = index ?? record;
    if (record.billingMode !== 'PROVISIONED') return onDemand?.[`Max${this.kind}RequestUnits`] ?? 0;
    return this.kind === 'Read' ? readUnits : writeUnits;
  }

  private reasonFor(record: TableRecord, index: SecondaryIndex | null): ThrottlingReason {
    const { name, billingMode } = record;
    const what = index === null ? 'Table' : 'Index';
    const limit = billingMode === 'PROVISIONED' ? 'Provisioned' : 'MaxOnDemand';
    return {
      reason: `${what}${this.kind}${limit}ThroughputExceeded`,
      resource: index === null ? arnOf(name) : `${arnOf(name)}/index/${index.name}`,
    };
  }
}

function globalIndexesOf({ indexes }: TableRecord): readonly SecondaryIndex[] {
  return indexes.filter(({ kind }) => kind === 'global');
}

export interface CapacityRequest {
  readonly ReturnConsumedCapacity?: CapacityMode;
}

/**
 * Returns a copy of a request that asks for its consumed capacity, including that of each index.
 */
export function withCapacityReport<T extends CapacityRequest>(request: T): T {
  return { ...request, ReturnConsumedCapacity: 'INDEXES' };
}

/**
 * Reduces a response's `ConsumedCapacity` to the detail that the client requested.
 * @param names The table names or ARNs in the request. A table that was addressed by ARN is
 * reported by ARN.
 */
export function withRequestedCapacity(
  response: object,
  { ReturnConsumedCapacity: mode }: CapacityRequest,
  names: readonly string[],
): object {
  const { ConsumedCapacity: consumed, ...rest } = response as {
    readonly ConsumedCapacity?: ConsumedCapacity | readonly ConsumedCapacity[];
  };
  if (consumed === undefined) return response;
  if (!returnsCapacity(mode)) return rest;
  const arns = new Map(names.filter(isArn).map((arn) => [tableNameOf(arn), arn]));
  const all = [consumed].flat().map(({ TableName, CapacityUnits, ...parts }) => ({
    TableName: arns.get(TableName) ?? TableName,
    CapacityUnits,
    ...(mode === 'INDEXES' && parts),
  }));
  return { ...response, ConsumedCapacity: Array.isArray(consumed) ? all : all[0] };
}
