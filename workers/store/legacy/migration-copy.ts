/**
 * One attempt to copy the rows of an old store into its new file. It continues at the last checkpoint
 * without reading the earlier rows again, so repeated short attempts finish a store of any size.
 *
 * An attempt commits after 1, 2, 4 and 8 steps, and then at regular intervals. It thus keeps at least
 * half of its work, and a long attempt needs few fsyncs. User-defined tables are copied in one transaction.
 */
import type Database from 'better-sqlite3';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../lib/core/store/removal-marker.ts';
import { formatOf, MANIFEST_FORMAT_VERSION, storeTableNames } from '../store-format.ts';
import { RecordTables, type TableChange } from '../tables/record-tables.ts';
import { bytesOf } from '../tables/statements.ts';
import { copyUserTables } from '../user-tables.ts';
import { LegacyReader } from './legacy-reader.ts';
import { legacyTableNames } from './legacy-schema.ts';
import type { MigrationFile } from './migration-file.ts';
import type { RowCounts } from './migration-state.ts';
import { countRow, verifyMigration } from './migration-verifier.ts';
import { PartitionedReader } from './partitioned-reader.ts';
import { createReadPosition, type ReadPosition } from './read-position.ts';
import { RecordSorter, type SortState } from './record-sorter.ts';

/** The limits of one step. Other nodes on the same thread wait while it runs. */
const STEP_COUNT = 2048;
const STEP_BYTES = 1024 * 1024;

/** The limits of a transaction. Its journal must fit in the margin of `migration-space.ts`. */
const TRANSACTION_STEP_COUNT_MAX = 16;
const TRANSACTION_FRACTION_MAX = 1 / 16;

interface Checkpoint {
  readonly position: ReadPosition;
  readonly sort: SortState;
  readonly written: RowCounts;
  /** The number of logged changes that have been applied. */
  changeCount: number;
}

export class MigrationCopy {
  readonly reader: PartitionedReader | LegacyReader;
  /** True if an error came from the old file, and so does not mean that the new one is unusable. */
  hasSourceFailed = false;
  private readonly source: Database.Database;
  private readonly ownNames: readonly string[];

  constructor(source: Database.Database) {
    const format = formatOf(source);
    this.source = source;
    [this.reader, this.ownNames] =
      format >= MANIFEST_FORMAT_VERSION
        ? [new PartitionedReader(source), storeTableNames]
        : [new LegacyReader(source), ['meta', ...legacyTableNames(format)]];
  }

  /**
   * Writes the remaining rows, and yields the completed fraction after each step.
   *
   * @param changes The logged changes that follow the rows of the old file.
   */
  *run(
    file: MigrationFile,
    changes: readonly TableChange[],
    { isResumed, pageCountMax }: { isResumed: boolean; pageCountMax: number | undefined },
  ): Generator<number, void> {
    const target = file.open(pageCountMax);
    const saved = file.readCheckpoint() as Checkpoint | null;
    if (saved !== null || !isResumed) {
      const written = yield* this.copyRows(file, target, changes, saved);
      file.stateFile.save({ written });
      for (const _ of file.commitLast(copyUserTables(this.source, target, this.ownNames))) yield 1;
    }
    if (isResumed) for (const _ of verifyMigration(target, file.stateFile)) yield 1;
    file.finish();
  }

  private *copyRows(
    file: MigrationFile,
    target: Database.Database,
    changes: readonly TableChange[],
    saved: Checkpoint | null,
  ): Generator<number, RowCounts> {
    this.reader.position = saved?.position ?? createReadPosition();
    const { position, totalBytes } = this.reader;
    file.begin();
    const tables = new RecordTables(target);
    const sorter = new RecordSorter(target, saved?.sort);
    const written = saved?.written ?? { intactCount: 0, corruptCount: 0 };
    const checkpoint = saved ?? { position, sort: sorter.state, written, changeCount: 0 };
    const intervalMax = Math.min(
      TRANSACTION_STEP_COUNT_MAX,
      (TRANSACTION_FRACTION_MAX * totalBytes) / STEP_BYTES,
    );
    let [stepCount, committedCount] = [0, 0];
    for (const rows of [
      sorter.sort(this.readRows()),
      pendingChanges(changes, tables, checkpoint),
    ]) {
      for (const batch of batchesOf(rows)) {
        tables.write(batch);
        // Sorted changes do not return to earlier segments of the manifest.
        tables.dropCache();
        for (const { record } of batch)
          if (record === CORRUPT || !isRemoval(record)) countRow(written, record);
        if (++stepCount - committedCount >= Math.min(committedCount, Math.floor(intervalMax))) {
          file.commit(checkpoint);
          committedCount = stepCount;
        }
        // Reading and writing each count as half of the work.
        yield (Math.min(1, position.readBytes / totalBytes) + sorter.outputFraction) / 2;
      }
    }
    if (stepCount > committedCount) file.commit(checkpoint);
    return written;
  }

  private *readRows(): Generator<TableChange, void> {
    try {
      yield* this.reader.records();
    } catch (error) {
      this.hasSourceFailed = true;
      throw error;
    }
  }
}

/** Yields the changes that have not been applied, and subtracts the rows that they replace. */
function* pendingChanges(
  changes: readonly TableChange[],
  tables: RecordTables,
  checkpoint: Checkpoint,
): Generator<TableChange, void> {
  while (checkpoint.changeCount < changes.length) {
    const change = changes[checkpoint.changeCount++]!;
    const replaced = tables.get(change.keyspaceId, change.key);
    if (replaced !== null) countRow(checkpoint.written, replaced, -1);
    yield change;
  }
}

/** Groups rows into steps, without reading ahead. An `undefined` row ends a step early. */
function* batchesOf(rows: Iterable<TableChange | undefined>): Generator<TableChange[], void> {
  const batch: TableChange[] = [];
  let bytes = 0;
  for (const row of rows) {
    if (row !== undefined) {
      bytes += row.key.length + bytesOf(row.record).length;
      if (batch.push(row) < STEP_COUNT && bytes < STEP_BYTES) continue;
    }
    yield batch.splice(0);
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
