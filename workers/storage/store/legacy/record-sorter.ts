/**
 * An external merge sort that brings records from partition order into key order. Each partition is
 * already a sorted run, so nothing is sorted in memory. A merge holds one chunk and one key of each of
 * its runs, and one record in total.
 *
 * The runs are stored in a temporary table of the new store file. Each chunk is deleted once it is read,
 * so the sorted records reuse its pages, and the sort needs almost no disk space of its own.
 */
import type Database from 'better-sqlite3';
import { spaceOf } from '../../../../lib/core/store/keyspace-id.ts';
import { isStoredBefore } from '../../../../lib/core/store/sorted-index.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { ChunkTable, RunReader, RunWriter, type SpilledRun } from './spilled-runs.ts';

/** The number of runs that are merged at a time. More partitions need additional passes. */
const MERGE_COUNT_MAX = 128;

/** The amount of spilled data after which the sort can be paused. */
const STEP_BYTES = 256 * 1024;

export class RecordSorter {
  private readonly chunks: ChunkTable;
  private readonly writer: RunWriter;
  /** The runs that await a merge. New rows are appended to the last one. */
  private readonly runs: SpilledRun[] = [];
  private inputCount = 0;
  private outputCount = 0;
  private stepBytes = 0;

  constructor(database: Database.Database) {
    this.chunks = new ChunkTable(database);
    this.writer = new RunWriter(this.chunks);
  }

  /** The fraction of the records that have been returned. */
  get outputFraction(): number {
    return this.outputCount / Math.max(1, this.inputCount);
  }

  /**
   * Yields the rows of each table in their new order, and `undefined` wherever the caller may pause.
   *
   * @param rows Rows that are sorted by keyspace ID and key. A key that is out of order stays so.
   */
  *sort(rows: Iterable<TableChange | undefined>): Generator<TableChange | undefined, void> {
    const { runs } = this;
    yield* this.spillPartitions(rows);
    while (runs.length > MERGE_COUNT_MAX) {
      const merged = runs.splice(0, Math.min(MERGE_COUNT_MAX, runs.length - MERGE_COUNT_MAX + 1));
      runs.push(this.writer.beginRun());
      for (const row of this.merge(merged)) if (this.spill(row)) yield;
      this.writer.flush();
    }
    for (const row of this.merge(runs)) {
      this.outputCount++;
      yield row;
    }
    yield* this.chunks.drop();
  }

  /** Stores each partition's records as a run. Hints and metadata keep their order, and are yielded. */
  private *spillPartitions(
    rows: Iterable<TableChange | undefined>,
  ): Generator<TableChange | undefined, void> {
    let partition = -1;
    for (const row of rows) {
      if (row === undefined || spaceOf(row.keyspaceId) !== 'records') {
        yield row;
        continue;
      }
      if (row.keyspaceId !== partition) this.runs.push(this.writer.beginRun());
      partition = row.keyspaceId;
      this.inputCount++;
      if (this.spill(row)) yield;
    }
    this.writer.flush();
  }

  /** Adds a row to the last run, and returns true if a pause is due. */
  private spill(row: TableChange): boolean {
    this.stepBytes += this.writer.add(this.runs.at(-1)!, row);
    if (this.stepBytes < STEP_BYTES) return false;
    this.stepBytes = 0;
    return true;
  }

  private *merge(runs: readonly SpilledRun[]): Generator<TableChange, void> {
    // The readers are sorted by their current keys, with the lowest key last.
    const readers: RunReader[] = [];
    const enqueue = (reader: RunReader): void => {
      if (!reader.advance()) return;
      let low = 0;
      for (let high = readers.length; low < high; ) {
        const middle = (low + high) >>> 1;
        if (isStoredBefore(reader.keyspaceId, reader.key, readers[middle]!)) low = middle + 1;
        else high = middle;
      }
      readers.splice(low, 0, reader);
    };
    for (const run of runs) enqueue(new RunReader(this.chunks, run));
    for (let reader = readers.pop(); reader !== undefined; reader = readers.pop()) {
      yield reader.readRow();
      enqueue(reader);
    }
  }
}
