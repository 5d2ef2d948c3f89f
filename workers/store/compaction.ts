/**
 * Merges successive runs into one that replaces them.
 *
 * Invariant: two merges never have a run in common.
 */
import { KEYSPACE_COUNT } from '../../lib/core/store/keyspace-id.ts';
import type { OrderedTables } from './ordered-tables.ts';
import type { SealedRow } from './packed-rows.ts';
import { type Run, RunCursor } from './run.ts';
import { SMALL_RUN_COUNT } from './run-tables.ts';
import { RUN_SLICE_COUNT, RunWriter } from './run-writer.ts';
import { isRemovalSealed, SEAL_BYTES } from './sealed-record.ts';

/** Merges of so few rows need not wait for writes: see {@link Compaction.addBudget}. */
const UNTHROTTLED_COUNT_MAX = 8 * SMALL_RUN_COUNT;

/**
 * A merge reads this many rows for each that is written elsewhere. So no write waits for more than
 * a few others, and the merge ends before there are as many new rows to merge. With one row it
 * would not end before that where all rows are merged again and again.
 */
const ROWS_PER_WRITE = 2;

export class Compaction {
  /** The newest first. */
  readonly runs: readonly Run[];
  /**
   * Earlier sessions have written enough to pay for it, and ended before it was done. Each begins
   * anew, so without this the runs of short sessions would never be merged.
   */
  readonly isOverdue: boolean;
  /** It saves half of the rows, so a store at rest does it although no writes pay for it. */
  readonly reclaimsSpace: boolean;
  private readonly tables: OrderedTables;
  private readonly writer: RunWriter;
  private readonly cursors: readonly RunCursor[];
  /** No run is older. Then the ordered tables can do without what was removed, and so can the run. */
  private readonly isOldest: boolean;
  /** Rows that were read and are not written yet, because they do not fill a block. */
  private waiting: readonly SealedRow[] = [];
  /** Rows that are yet to be read, those that newer ones replace included. */
  remainingCount: number;
  /** Rows that may be read now. */
  private budget: number;

  /** @param isOnOpen The session begins. */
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

  /** Lets it go on, because this many rows were written elsewhere. */
  addBudget(rowCount: number): void {
    this.budget += rowCount * ROWS_PER_WRITE;
  }

  get isDue(): boolean {
    return this.budget >= Math.min(this.remainingCount, RUN_SLICE_COUNT);
  }

  /**
   * Does a part of the work.
   *
   * @param write Runs a transaction. Returns `false` if the disk refuses it; then the merge has to
   * be given up.
   * @returns `true` if the run is there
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

  /** The newest row of each of the next keys. */
  private read(countMax: number): SealedRow[] {
    const rows: SealedRow[] = [];
    while (rows.length < countMax) {
      let first: SealedRow | null = null;
      for (const { row } of this.cursors) {
        if (row !== null && (first === null || isBefore(row, first))) first = row;
      }
      if (first === null) break;
      // A row with an impossible place is damaged, and no read finds it.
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
