/**
 * Compaction, which merges consecutive sorted runs into one run that replaces them. Once a store
 * has outgrown its ordered tables, every flush of a write buffer adds a run. Without compaction,
 * reads would check more and more runs, and overwritten or removed records would never free their
 * space.
 *
 * The policy is size-tiered (`run-tables.ts`): eight consecutive runs are compacted if they are
 * small or none is larger than the other seven together, and all runs are compacted once half of
 * their rows are obsolete. `compaction-scheduler.ts` tracks the compactions in progress, and
 * `background-writer.ts` runs their steps.
 *
 * A compaction is a k-way merge that keeps only the newest row of each key. Removal markers are
 * kept too, unless the oldest run is among the inputs. In that case they are dropped, and their
 * keys are deleted from the ordered tables below the runs. The merge runs incrementally on the
 * node's thread, one slice per step. It is paced by the writes: each flushed row adds to a budget
 * of rows that the compaction may read, which keeps write stalls short. Small compactions, those
 * left from an earlier session, and those that reclaim space in an idle store do not wait for
 * writes.
 *
 * Invariants:
 * 1. The output replaces the inputs atomically, in the transaction of the last step. Until then,
 *    reads use the inputs, so a compaction that is aborted or interrupted by a crash loses nothing
 *    and starts over.
 * 2. Two compactions never share a run.
 */
import { KEYSPACE_COUNT } from '../../lib/core/store/keyspace-id.ts';
import type { OrderedTables } from './ordered-tables.ts';
import type { SealedRow } from './packed-rows.ts';
import { type Run, RunCursor } from './run.ts';
import { SMALL_RUN_COUNT } from './run-tables.ts';
import { RUN_SLICE_COUNT, RunWriter } from './run-writer.ts';
import { isRemovalSealed, SEAL_BYTES } from './sealed-record.ts';

/**
 * A compaction of at most this many rows is not throttled. Larger ones advance only in proportion
 * to the rows that are flushed.
 */
const UNTHROTTLED_COUNT_MAX = 8 * SMALL_RUN_COUNT;

/**
 * The number of rows that a compaction may read for each flushed row. A small number keeps write
 * stalls short. The number must exceed 1, so that compaction is faster than the arrival of new
 * rows.
 */
const ROWS_PER_WRITE = 2;

export class Compaction {
  /** The input runs, newest first. */
  readonly runs: readonly Run[];
  /**
   * True if this compaction should have finished in an earlier session, judging by the rows flushed
   * since. It then runs without waiting for more flushes. Each session restarts a compaction from
   * the beginning, so short sessions would otherwise never complete one.
   */
  readonly isOverdue: boolean;
  /**
   * True if the compaction would drop half of the rows, so an idle store runs it without waiting
   * for flushes to pace it.
   */
  readonly reclaimsSpace: boolean;
  private readonly tables: OrderedTables;
  private readonly writer: RunWriter;
  private readonly cursors: readonly RunCursor[];
  /**
   * True if the inputs include the oldest run. Removal markers are then applied to the ordered
   * tables and dropped.
   */
  private readonly isOldest: boolean;
  /** The rows that have been read but not written yet, because they do not fill a block. */
  private waiting: readonly SealedRow[] = [];
  /** The number of input rows that remain to be read, including obsolete ones. */
  remainingCount: number;
  /** The number of input rows that the compaction may read now. */
  private budget: number;

  /** @param isOnOpen True if the store has just been opened. */
  constructor(tables: OrderedTables, runs: readonly Run[], isOnOpen: boolean) {
    this.tables = tables;
    this.runs = runs;
    this.isOldest = tables.runs.runs.at(-1) === runs.at(-1);
    this.reclaimsSpace = tables.runs.areHalfObsolete(runs);
    this.remainingCount = runs.reduce((sum, { count }) => sum + count, 0);
    this.budget = this.remainingCount <= UNTHROTTLED_COUNT_MAX ? this.remainingCount : 0;
    const last = this.isOldest ? runs.at(-1)! : runs[0]!;
    const newer = tables.runs.runs.filter(({ number }) => number > last.number);
    const newerCount = newer.reduce((sum, { count }) => sum + count, 0);
    this.isOverdue = isOnOpen && newerCount * ROWS_PER_WRITE >= this.remainingCount;
    this.writer = new RunWriter(tables.runs, runs[0]!.number, this.remainingCount, runs);
    this.cursors = runs.map((run) => RunCursor.atStart(run));
  }

  /**
   * Allows the compaction to read more input rows, in proportion to the number of rows that were
   * just flushed.
   */
  addBudget(rowCount: number): void {
    this.budget += rowCount * ROWS_PER_WRITE;
  }

  get isDue(): boolean {
    return this.budget >= Math.min(this.remainingCount, RUN_SLICE_COUNT);
  }

  /**
   * Merges the next batch of rows and writes it to the output run.
   *
   * @param write Runs a transaction, and returns `false` if the disk is full. The compaction must
   * then be aborted.
   * @returns `true` if the output run is complete and has replaced the inputs
   */
  step(write: (work: () => void) => boolean): boolean {
    const { tables, writer } = this;
    const rows = [...this.waiting, ...this.read(RUN_SLICE_COUNT)];
    const isLast = this.cursors.every(({ row }) => row === null);
    const kept = this.isOldest ? rows.filter((row) => !isRemoved(row)) : rows;
    const packed = writer.pack(kept, ({ sealed }) => sealed, isLast);
    const isDone = write(() => {
      if (kept.length < rows.length) for (const row of rows) if (isRemoved(row)) tables.forget(row);
      writer.write(packed, isLast);
    });
    if (!isDone) return false;
    writer.advance(packed, isLast);
    this.waiting = kept.slice(packed.rowCount);
    return isLast;
  }

  /** Reads the next keys from the input runs, and returns the newest row of each. */
  private read(countMax: number): SealedRow[] {
    const rows: SealedRow[] = [];
    while (rows.length < countMax) {
      let first: SealedRow | null = null;
      for (const { row } of this.cursors) {
        if (row !== null && (first === null || isBefore(row, first))) first = row;
      }
      if (first === null) break;
      // A row with an impossible keyspace ID is corrupt and unreachable for reads, so it is
      // dropped.
      if (first.keyspaceId < KEYSPACE_COUNT) rows.push(first);
      for (const cursor of this.cursors) {
        if (cursor.row?.key !== first.key || cursor.row.keyspaceId !== first.keyspaceId) continue;
        cursor.next();
        this.remainingCount--;
        this.budget--;
      }
    }
    return rows;
  }

  abort(): void {
    this.writer.abort();
  }
}

function isBefore(one: SealedRow, other: SealedRow): boolean {
  return (
    one.keyspaceId < other.keyspaceId ||
    (one.keyspaceId === other.keyspaceId && one.key < other.key)
  );
}

function isRemoved({ keyspaceId, key, sealed }: SealedRow): boolean {
  return (
    sealed.length === SEAL_BYTES && isRemovalSealed(keyspaceId, Buffer.from(key, 'latin1'), sealed)
  );
}
