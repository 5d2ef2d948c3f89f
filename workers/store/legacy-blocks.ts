/**
 * Access to the blocks of runs that were written in store format 4. Those blocks are rows of a
 * SQLite table, numbered consecutively for each run, and stay there until the run is compacted.
 */
import type Database from 'better-sqlite3';

/** The maximum number of blocks that one transaction deletes. */
const REMOVED_COUNT = 256;

/** The range of consecutive block numbers that belongs to one run. */
interface BlockRange {
  readonly firstBlock: number;
  readonly blockCount: number;
}

export class LegacyBlocks {
  /** False if the table is known to have no blocks left over from replaced runs. */
  mayHaveUnused: boolean;
  private readonly select: Database.Statement<[id: number]>;
  private readonly remove: Database.Statement<[first: number, end: number, countMax: number]>;

  constructor(database: Database.Database) {
    this.select = database.prepare<[number]>('SELECT rows FROM block WHERE id = ?').pluck();
    this.remove = database.prepare(
      'DELETE FROM block WHERE id IN (SELECT id FROM block WHERE id >= ? AND id < ? LIMIT ?)',
    );
    this.mayHaveUnused = database.prepare('SELECT 1 FROM block LIMIT 1').get() !== undefined;
  }

  read(id: number): unknown {
    return this.select.get(id);
  }

  /** Deletes a batch of blocks that belong to none of these runs. Call this in a transaction. */
  removeUnused(runs: readonly BlockRange[]): void {
    const old = runs.filter(({ firstBlock }) => firstBlock > 0);
    const behindAll = { firstBlock: Number.MAX_SAFE_INTEGER, blockCount: 0 };
    let [first, left] = [0, REMOVED_COUNT];
    for (const run of [...old.sort((a, b) => a.firstBlock - b.firstBlock), behindAll]) {
      left -= this.remove.run(first, run.firstBlock, left).changes;
      if (left === 0) return;
      first = run.firstBlock + run.blockCount;
    }
    this.mayHaveUnused = false;
  }
}
