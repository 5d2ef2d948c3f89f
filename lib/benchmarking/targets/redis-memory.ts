/**
 * Keeps a benchmark below the `maxmemory` of a Redis server. At that limit, Redis evicts the keys of
 * other applications or rejects their writes.
 *
 * Invariant: a record is inserted only if a recent `INFO` has shown room for it.
 */
import { messageOf } from '../../core/errors.ts';
import { formatCount } from '../../terminal/output.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { StoreError } from '../workloads/store-error.ts';
import type { RedisConnection } from './redis-connection.ts';
import { askIfAllowed, infoField, readConfig } from './redis-settings.ts';

/** An allowance for a record's key and its entries in Redis's hash tables and the scan index. */
const RECORD_OVERHEAD_BYTES = 320;
/** An allowance for the number and the length prefixes of a field. */
const FIELD_OVERHEAD_BYTES = 8;
/** The size classes of jemalloc are up to 25% apart. */
const ALLOCATION_FACTOR = 1.25;
/** The fraction of `maxmemory` that is left free for other clients. */
const HEADROOM_FRACTION = 0.1;
/** The fraction of the free memory that may be filled before the server is asked again. */
const CREDIT_FRACTION = 0.25;
/** A server with more databases than this is not searched for keys, and is assumed to have some. */
const DATABASE_COUNT_MAX = 1024;

export type RedisLoad = Pick<BenchPlan, 'workload' | 'clients'>;

export class RedisMemory {
  private readonly connection: RedisConnection;
  private readonly recordBytes: number;
  /** The memory for requests and replies in flight, which also counts toward the limit. */
  private readonly bufferBytes: number;
  /** The number of records that may be inserted without asking the server. */
  private credit = 0;
  private refill: Promise<void> | null = null;

  /**
   * Checks that the workload's initial records fit. Returns `null` if there is no limit to watch.
   * @param database The database that the connection has selected.
   * @throws {StoreError}
   */
  static async check(
    connection: RedisConnection,
    database: number,
    load: RedisLoad,
  ): Promise<RedisMemory | null> {
    const info = await askIfAllowed(connection, 'INFO', 'memory');
    if (info === null) await checkWithoutInfo(connection, database);
    if (Number(infoField(info, 'maxmemory')) === 0) return null;
    const memory = new RedisMemory(connection, load);
    const room = await memory.readRoom();
    if (room >= load.workload.recordCount) return memory;
    throw new StoreError(
      'MAXMEMORY',
      `its maxmemory leaves room for about ${formatCount(room)} of the ${formatCount(load.workload.recordCount)} records, and a full server evicts other keys or rejects writes. Lower --records or --clients, or raise maxmemory`,
    );
  }

  private constructor(connection: RedisConnection, { workload, clients }: RedisLoad) {
    const { fieldCount, fieldLengthMax, fieldNamePrefix, keyDigitsMin, proportions } = workload;
    const fieldBytes = Buffer.byteLength(fieldNamePrefix) + fieldLengthMax + FIELD_OVERHEAD_BYTES;
    const keyBytes = Buffer.byteLength(workload.keyPrefix) + keyDigitsMin;
    this.connection = connection;
    this.recordBytes =
      ALLOCATION_FACTOR * (fieldCount * fieldBytes + 2 * keyBytes) + RECORD_OVERHEAD_BYTES;
    const replyCount = proportions.SCAN > 0 ? workload.scanLengthMax : 1;
    this.bufferBytes = clients * (1 + replyCount) * this.recordBytes;
  }

  /**
   * Reserves the memory for one new record.
   * @throws {StoreError} if the server is too close to its limit
   */
  async reserve(): Promise<void> {
    while (this.credit === 0) {
      this.refill ??= this.refillCredit();
      await this.refill;
    }
    this.credit--;
  }

  private async refillCredit(): Promise<void> {
    this.credit = Math.ceil(CREDIT_FRACTION * (await this.readRoom()));
    if (this.credit === 0) {
      throw new StoreError(
        'MAXMEMORY',
        'the inserted records have brought it close to its maxmemory. Use a shorter run, or raise maxmemory',
      );
    }
    this.refill = null;
  }

  /** Returns the number of records that still fit. */
  private async readRoom(): Promise<number> {
    const info = await this.connection.send('INFO', 'memory');
    const limit = Number(infoField(info, 'maxmemory')) || Number.POSITIVE_INFINITY;
    const free = (1 - HEADROOM_FRACTION) * limit - Number(infoField(info, 'used_memory'));
    return Math.max(0, Math.floor((free - this.bufferBytes) / this.recordBytes));
  }
}

/** Accepts a server that hides its memory usage only if it does not evict, or has nothing to evict. */
async function checkWithoutInfo(connection: RedisConnection, database: number): Promise<void> {
  const limit = await readConfig(connection, 'maxmemory');
  if (limit === '0' || (await readConfig(connection, 'maxmemory-policy')) === 'noeviction') return;
  if (limit === null && (await isServerEmpty(connection, database))) return;
  throw new StoreError(
    'MAXMEMORY',
    'it rejects INFO, so the benchmark cannot check that its records fit without evicting other keys. Allow INFO for this user',
  );
}

/**
 * Returns true if no database has a key, because Redis evicts from all of them. Only in that case
 * is `selected` the connection's database again.
 */
async function isServerEmpty(connection: RedisConnection, selected: number): Promise<boolean> {
  for (let database = 0; database <= DATABASE_COUNT_MAX; database++) {
    try {
      await connection.send('SELECT', String(database));
    } catch (error) {
      if (connection.closed.aborted) throw error;
      if (!/out of range/.test(messageOf(error))) return false;
      await connection.send('SELECT', String(selected));
      return true;
    }
    if ((await askIfAllowed(connection, 'DBSIZE')) !== 0) return false;
  }
  return false;
}
