/**
 * PN-counters (a CRDT) on a bucket. No increment is lost when siblings merge, and none is counted
 * twice when a write is retried.
 *
 * A counter's record holds a total for each writer, which is the sum of its increments and the sum
 * of its decrements. Each total has a name that only one writer uses. The counter's value is the
 * sum of all totals, and a merge keeps the greater total for each name. This is correct because:
 *
 * 1. A writer has only one write per counter in flight, and writes its total rather than a delta.
 *    So the greater of two totals includes the smaller, and writes are idempotent.
 * 2. A writer remembers its own total, so a stale read cannot reduce it.
 * 3. A total whose write failed with a definite error is not stored anywhere and never will be. The
 *    next write continues from the previous total.
 * 4. After an indefinite error, the writer continues under a new name. The in-doubt total then
 *    counts if and only if it was stored, regardless of later increments.
 */

import { nestedWriteCheck } from '../client/nested-writes.ts';
import type { CallBudget } from '../core/base/call-budget.ts';
import { checkInteger, readOptions } from '../core/base/check.ts';
import type { Codec } from '../core/base/codec.ts';
import { inspect } from '../core/base/console.ts';
import { json } from '../core/base/json.ts';
import { definePublicCalls } from '../core/base/public-calls.ts';
import { checkTimeout } from '../core/config/durations.ts';
import type { Given } from '../core/config/option-group.ts';
import type { Replication } from '../core/config/replication.ts';
import { isRingletError, RingletError, typeName } from '../core/errors.ts';
import { type Bucket, clockOfBucket, takeBudgetOf } from './bucket.ts';
import type { BucketOptions } from './options.ts';

/** The sums of one writer's increments and decrements. */
type Total = readonly [added: number, taken: number];

/** A counter's record, which maps each writer's name to its total. */
export type Count = Readonly<Record<string, Total>>;

/** The options of the {@link Counters} constructor. */
export interface CountersOptions {
  /**
   * The replication factor and quorums of the bucket that holds the counters.
   *
   * @default the cluster's `replication`
   */
  readonly replication?: Given<Replication> | undefined;
  /**
   * The timeout of `get()` in milliseconds. `add()` keeps retrying for up to twice as long.
   *
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * An object that can open buckets: a cluster, a client in another thread, or a simulated cluster or
 * one of its clients.
 */
export interface BucketSource {
  /**
   * Opens a bucket. It takes the same arguments and throws the same errors as `cluster.bucket()`.
   */
  bucket<T>(name: string, options?: BucketOptions<T>): Bucket<T>;
}

const ZERO: Total = Object.freeze([0, 0]);

/** The retry limit for a counter's write. It is never reached, because the deadline comes first. */
const RETRY_COUNT = 1000;

/**
 * The maximum number of counters for which an instance remembers its own total. After an eviction,
 * the counter's next increment starts a total under a new writer name, which adds about 40 bytes to
 * the counter's record.
 */
const WRITER_COUNT_MAX = 65_536;

const jsonCodec = json<Count>();

/** A JSON codec that rejects values that are not counters, whose sum would be 0 or NaN. */
const codec: Codec<Count> = Object.freeze({
  name: 'counter',
  encode: jsonCodec.encode,
  decode(bytes: Uint8Array): Count {
    const count = jsonCodec.decode(bytes);
    if (typeName(count) === 'Object' && Object.values(count).every(isTotal)) return count;
    throw new Error('The stored value is not a counter');
  },
});

function isTotal(total: unknown): total is Total {
  return Array.isArray(total) && total.length === 2 && total.every(Number.isSafeInteger);
}

/** Merges the siblings of a counter by keeping the greatest sums of each writer. */
export function mergeCounts(siblings: readonly Count[]): Count {
  const merged = new Map<string, Total>();
  for (const [writer, [added, taken]] of siblings.flatMap((count) => Object.entries(count))) {
    const [otherAdded, otherTaken] = merged.get(writer) ?? ZERO;
    merged.set(writer, [Math.max(added, otherAdded), Math.max(taken, otherTaken)]);
  }
  return Object.fromEntries([...merged].sort(([a], [b]) => (a < b ? -1 : 1)));
}

function sumOf(count: Count): number {
  return Object.values(count).reduce((sum, [added, taken]) => sum + added - taken, 0);
}

/**
 * A set of named counters that many writers can increment and decrement concurrently (a PN-counter
 * CRDT), stored in a dedicated bucket. No increment is lost or counted twice.
 *
 * Create one instance per thread and reuse it, because every instance that adds to a counter
 * permanently adds about 40 bytes to its record. Counters do not expire and must not be deleted:
 * see {@link add}.
 *
 * @example
 * const visits = new Counters(cluster, 'visits');
 * await visits.add('home');
 * console.log(await visits.get('home')); // 1
 */
export class Counters {
  private readonly bucket: Bucket<Count>;
  private readonly request: { readonly timeoutMs?: number };
  private readonly budget: CallBudget | undefined;
  /** The writer of each counter by key, with the least recently used first. */
  private readonly writers = new Map<string, CounterWriter>();

  static {
    definePublicCalls(
      Counters.prototype,
      {
        clockOf: ({ bucket }) => clockOfBucket(bucket),
        budgetOf: (counters) => counters.budget,
        refuseWrite: nestedWriteCheck('counters'),
      },
      { get: { bytes: 3400 }, add: { bytes: 8400, isWrite: true } },
    );
  }

  /**
   * Opens the counters in the bucket called `name`.
   *
   * @param source The cluster, or a client from `connect()`.
   * @param name The name of a bucket that holds only counters.
   * @throws {RingletError} The same errors as `cluster.bucket()`, and RINGLET_OPTION_DEADLINE.
   */
  constructor(source: BucketSource, name: string, options: CountersOptions = {}) {
    const names = { replication: true, timeoutMs: true } as const;
    const { replication = {}, timeoutMs } = readOptions('counter option', options, names);
    this.request =
      timeoutMs === undefined ? {} : { timeoutMs: checkTimeout('timeoutMs', timeoutMs) };
    this.bucket = source.bucket(name, { codec, replication, resolve: mergeCounts });
    this.budget = takeBudgetOf(this.bucket);
  }

  /**
   * Returns the value of a counter, or 0 if nothing has been added to it.
   *
   * @throws {RingletError} The same errors as `bucket.get()`, including RINGLET_VALUE_UNREADABLE if
   * the key does not hold a counter.
   * @example console.log(await visits.get('home'));
   */
  async get(key: string): Promise<number> {
    const { value = {} } = await this.bucket.get(key, this.request);
    return sumOf(value);
  }

  /**
   * Adds an amount to a counter, or subtracts it if it is negative.
   *
   * Transient failures are retried automatically, including indefinite ones, without counting
   * twice. Calls that arrive while the counter is being written are combined into its next write.
   *
   * To reset a counter, subtract its current value. Do not delete its key, because writers remember
   * their totals and would restore them.
   *
   * @param amount An integer. The default is 1.
   * @throws {RingletError} The same errors as `bucket.update()`. After a definite error, the amount
   * was not counted and never will be. After an indefinite error, it may have been counted, so
   * calling `add()` again may count it twice. A larger `timeoutMs` allows more retries.
   * @example await visits.add('home', 2);
   */
  async add(key: string, amount = 1): Promise<void> {
    checkInteger('amount', amount, -Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
    return this.writerOf(key).add(amount);
  }

  /** Returns the summary that `console.log()` prints for the counters. */
  [inspect](): string {
    return `Counters(${this.bucket.name})`;
  }

  private writerOf(key: string): CounterWriter {
    const writer = this.writers.get(key) ?? this.createWriter(key);
    this.writers.delete(key);
    this.writers.set(key, writer);
    if (this.writers.size > WRITER_COUNT_MAX) {
      const [oldest] = this.writers.keys();
      this.writers.delete(oldest!);
    }
    return writer;
  }

  private createWriter(key: string): CounterWriter {
    const { bucket, request } = this;
    const options = { ...request, retries: RETRY_COUNT, idempotent: true };
    return new CounterWriter({
      createName: () => bucket.createId(),
      store: async (name, total) => {
        const change = (count: Count = {}) => checkCount({ ...count, [name]: total });
        await bucket.update(key, change, options);
      },
    });
  }
}

function checkCount(count: Count): Count {
  const amounts = [sumOf(count), ...Object.values(count).flat()];
  if (amounts.every(Number.isSafeInteger)) return count;
  const problem =
    'add(): the counter would exceed the range of safe integers (Number.MAX_SAFE_INTEGER)';
  throw new RingletError('RINGLET_OPTION_INVALID', problem, {
    advice: 'Use a smaller `amount`, or continue under a new key.',
  });
}

interface CounterWriterOptions {
  readonly createName: () => string;
  readonly store: (name: string, total: Total) => Promise<void>;
}

/** Holds this instance's total for one counter, and stores it with one write at a time. */
class CounterWriter {
  private readonly options: CounterWriterOptions;
  private name: string;
  /** The sums of increments and decrements that are stored under this writer's current name. */
  private total: Total = ZERO;
  /** The increments and decrements that the next write will include. */
  private waiting: Total = ZERO;
  /** The write that has not started yet, or `null` if none is scheduled. */
  private next: Promise<void> | null = null;
  /** Resolves when the latest scheduled write has finished, even if it failed. */
  private last: Promise<void> = Promise.resolve();

  constructor(options: CounterWriterOptions) {
    this.options = options;
    this.name = options.createName();
  }

  add(amount: number): Promise<void> {
    this.waiting = addTotals(this.waiting, amount > 0 ? [amount, 0] : [0, -amount]);
    if (this.next === null) {
      this.next = this.storeAfter(this.last);
      this.last = this.next.catch(() => {});
    }
    return this.next;
  }

  private async storeAfter(last: Promise<void>): Promise<void> {
    await last;
    const total = addTotals(this.total, this.waiting);
    this.waiting = ZERO;
    this.next = null;
    try {
      await this.options.store(this.name, total);
      this.total = total;
    } catch (error) {
      if (!isRingletError(error) || !error.definite) {
        this.name = this.options.createName();
        this.total = ZERO;
      }
      throw error;
    }
  }
}

function addTotals([added, taken]: Total, [moreAdded, moreTaken]: Total): Total {
  return [added + moreAdded, taken + moreTaken];
}
