/**
 * The blocks of runs that were written in format 4. They are rows of a table, with successive numbers
 * for each run, and stay there until the run is merged.
 */
import type Database from 'better-sqlite3';

/** Blocks that one transaction removes. */
const REMOVED_COUNT = 256;

/** The successive blocks of a run. */
interface BlockRange {
  readonly firstBlock: number;
  readonly blockCount: number;
}

export class LegacyBlocks {
  /** False if the table has no blocks of runs that are gone. */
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

  /** Removes some blocks that none of these runs has. Call this in a transaction. */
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
