/**
 * The throughput of tables and of their global indexes while the fault `burstSeconds` is set: what is
 * provisioned, or the maximums of `OnDemandThroughput`. Each has a bucket of tokens for reads and one for writes.
 * Each second its units flow in.
 *
 * A request goes through while there is as much as the smallest request costs. That much it takes at once, so
 * requests side by side do not slip through together, and the rest when it is known. So a bucket may owe
 * tokens, as with the service, and then refuses until it has filled again.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import type { FaultOptions } from '../fault-options.ts';
import { type CapacityMode, returnsCapacity } from './operations/capacity.ts';
import { arnOf, isArn, tableNameOf } from './tables/arns.ts';
import type { SecondaryIndex } from './tables/secondary-index.ts';
import type { Table } from './tables/table.ts';
import type { TableRecord } from './tables/table-record.ts';

export type RequestKind = 'Read' | 'Write';

/** The table or index that had no capacity left, in the words of the service. */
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
  /** When it was last filled. */
  timeMs: number;
}

/** The buckets of each table, under keys made of their kind and index. */
type Buckets = WeakMap<Table, Map<string, TokenBucket>>;

/** Whenever faults are set all buckets are full. */
const bucketsOf = new WeakMap<FaultOptions, Buckets>();

/** Fills all buckets, as those of a new server are full. */
export function refill(options: FaultOptions): void {
  bucketsOf.delete(options);
}

const leastUnits: Readonly<Record<RequestKind, number>> = { Read: 0.5, Write: 1 };

/** The tokens that a request takes from the buckets. */
export class CapacityCharge {
  private readonly kind: RequestKind;
  private readonly burstSeconds: number;
  private readonly buckets: Buckets;
  private readonly now: () => number;
  private readonly tables = new Map<string, Table>();
  /** The buckets that gave tokens before it was known how many the request needs. */
  private readonly reserved: TokenBucket[] = [];

  /** `null` if nothing is limited. */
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
   * Takes what the smallest request costs.
   *
   * @param indexName The index that is read.
   * @returns what has too little left; `null` if the request may go through
   */
  reserve(table: Table, indexName?: string | null): ThrottlingReason | null {
    const { record } = table;
    const global = globalIndexesOf(record);
    const source = global.find(({ name }) => name === indexName) ?? null;
    // Nobody knows yet which indexes a write will change.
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

  /** Takes what the request has really cost. */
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

  /** `null` if there is no limit: maximums may be left out, and an index may have been added without units. */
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

/** Lets a request say what it consumes, in each index. */
export function withCapacityReport<T extends CapacityRequest>(request: T): T {
  return { ...request, ReturnConsumedCapacity: 'INDEXES' };
}

/**
 * Leaves in an answer as much of its capacity as the program has asked for.
 *
 * @param names The tables as the request has called them. One that it has named by its ARN has that in the answer too.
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
