/**
 * Decides which rows the row cache admits and evicts.
 *
 * Writes alone can fill only the cache's own share of the memory budget. Reads extend the cache by as
 * much as they add, into whatever the shared-memory read cache leaves of its share. Eviction follows the
 * CLOCK algorithm: a row in the oldest block survives if it has been read since eviction last passed it.
 *
 * Invariant: the cache exceeds its limit by at most two blocks, or until its next change or idle timeout
 * if the read cache has grown.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import { TABLE_BYTES_MAX } from './row-table.ts';
import { COMPLETE, type Rows, USED } from './rows.ts';

export interface CacheSize {
  /** The cache's own share of the memory budget. */
  readonly bytesMax: number;
  /** The share of the read cache, whose unused part the row cache may take. @default 0 */
  readonly sharedBytesMax?: number;
  /** The idle time after which an overflowing cache drops what only writes have added. @default never */
  readonly idleMs?: number;
}

interface RowBudgetOptions extends CacheSize {
  readonly time: StepTiming;
  readonly client: { readonly readCacheUsedBytes?: number };
  readonly probe?: Pick<Probe, 'sometimes'> | undefined;
}

/** One admission recycles at most this many blocks beyond its own size, so it never takes long. */
const RECYCLED_COUNT_MAX = 2;
/** A full cache admits one miss in this many, which favors popular keys and makes other misses cheap. */
const ADMISSION_PERIOD = 8;
/** No row or page may take more than this fraction of the cache. */
const ADDED_FRACTION_MAX = 1 / 8;
/** The log is compacted when it exceeds twice the size of the live rows by this many blocks. */
const GARBAGE_BLOCK_COUNT = 16;

export function totalBytesOf({ bytesMax, sharedBytesMax = 0 }: CacheSize): number {
  return Math.min(TABLE_BYTES_MAX, bytesMax + sharedBytesMax);
}

export class RowBudget {
  private readonly rows: Rows;
  private readonly options: RowBudgetOptions;
  /** The limit, as of the last time that the read cache's size was checked. */
  private totalBytes: number;
  /** The size by which reads have extended the cache. */
  private readBytes = 0;
  /** The size of the log at the last check for garbage and for the read cache's size. */
  private checkedBytes = 0;
  private missCount = 0;
  private hasOverflowed = false;
  private isTimerRunning = false;
  /** True if the cache has been used since the idle timer started. */
  wasUsed = false;

  constructor(rows: Rows, options: RowBudgetOptions) {
    this.rows = rows;
    this.options = options;
    this.totalBytes = totalBytesOf(options);
  }

  /** True if a read can add rows only by evicting others. */
  get isFull(): boolean {
    const { usedBytes, blockBytes } = this.rows.table;
    return usedBytes + 3 * blockBytes > this.totalBytes;
  }

  /** Decides whether a read that has missed may add its rows. */
  admitsMiss(): boolean {
    // The golden ratio spreads the admissions evenly, without following a period of the workload.
    return (
      !this.isFull || Math.imul(++this.missCount, 0x9e3779b9) >>> 0 < 2 ** 32 / ADMISSION_PERIOD
    );
  }

  /** Makes room for the rows of a read. Returns false if they must not be added. */
  reserveForRead(bytes: number): boolean {
    this.readBytes = Math.min(this.totalBytes, this.readBytes + bytes);
    return this.reserve(bytes);
  }

  /** Takes back the room of a row that was read only in order to replace it. */
  onReplaced(bytes: number): void {
    this.readBytes = Math.max(0, this.readBytes - bytes);
  }

  /** Makes room for rows, and invalidates all positions. Returns false if they must not be added. */
  reserve(bytes: number): boolean {
    const { table } = this.rows;
    this.wasUsed = true;
    if (bytes > ADDED_FRACTION_MAX * this.totalBytes) return false;
    if (Math.abs(table.usedBytes - this.checkedBytes) >= table.blockBytes) this.check();
    const bytesMax = Math.min(this.totalBytes, this.options.bytesMax + this.readBytes);
    const countMax = RECYCLED_COUNT_MAX + (4 * bytes) / table.blockBytes;
    for (let count = 0; table.usedBytes + bytes > bytesMax; count++) {
      this.hasOverflowed = true;
      if (count >= countMax || !table.recycleOldest(this.evictUnused)) return false;
    }
    return true;
  }

  private check(): void {
    const { table, liveBytes } = this.rows;
    this.updateLimit();
    for (let count = 0; count < 2; count++) {
      if (table.usedBytes <= 2 * liveBytes + GARBAGE_BLOCK_COUNT * table.blockBytes) break;
      table.recycleOldest(this.evictGarbage);
    }
    this.checkedBytes = table.usedBytes;
    if (this.needsTimer && !this.isTimerRunning) this.startTimer();
  }

  private updateLimit(): void {
    const { bytesMax, sharedBytesMax = 0, client } = this.options;
    const leftBytes = Math.max(0, sharedBytesMax - (client.readCacheUsedBytes ?? 0));
    this.totalBytes = totalBytesOf({ bytesMax, sharedBytesMax: leftBytes });
  }

  private readonly evictUnused = (position: number, key: RecordKey): void => {
    const { table } = this.rows;
    const flags = table.flagsOf(position);
    this.options.probe?.sometimes('row cache: a row is evicted', (flags & USED) === 0);
    if ((flags & USED) === 0) this.rows.evict(position, key);
    else table.setFlags(position, flags & ~USED);
  };

  private readonly evictGarbage = (position: number, key: RecordKey): void => {
    const { rows } = this;
    const isInRange =
      (rows.table.flagsOf(position) & COMPLETE) !== 0 || rows.isCompleteBefore(position);
    if (rows.isGarbage(position) && !isInRange) rows.evict(position, key);
  };

  // ----------------------------------------------------------------------------- The idle timeout

  private get needsTimer(): boolean {
    return this.hasOverflowed || this.rows.table.usedBytes > this.options.bytesMax;
  }

  private startTimer(): void {
    const { time, idleMs } = this.options;
    if (idleMs === undefined) return;
    this.isTimerRunning = true;
    this.wasUsed = false;
    void time.sleep(idleMs, true).then(() => this.onTimeout());
  }

  private onTimeout(): void {
    const { table } = this.rows;
    this.isTimerRunning = false;
    this.updateLimit();
    let bytesMax = this.totalBytes;
    if (this.hasOverflowed && !this.wasUsed) {
      this.hasOverflowed = false;
      bytesMax = Math.min(bytesMax, this.readBytes);
    }
    if (bytesMax < table.blockBytes) this.rows.clear();
    while (table.usedBytes > bytesMax + 2 * table.blockBytes) table.recycleOldest(this.evictUnused);
    if (this.needsTimer) this.startTimer();
  }

  /** Starts over after the cache has been cleared. */
  reset(): void {
    this.readBytes = 0;
    this.hasOverflowed = false;
  }
}
