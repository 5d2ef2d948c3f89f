/**
 * The runs of a store. A full buffer is not written into the ordered tables, because random
 * keys touch every page of them: with ten times as many keys a put would write ten times as much.
 * It becomes a run, which takes as many pages as the buffer has. Successive runs of about the same
 * size are merged into one, so a record is written once more each time that a store has eight times
 * as many. All are merged when half of their rows are replaced or removed.
 *
 * In a store with twenty buffers of records, a put of 128 bytes wrote 1.2 KB at most instead of 6.3, and
 * took a third less processor time. A read of a record that is in no memory took twice as long.
 *
 * Invariants:
 * 1. A run is newer than those with lower numbers, and all runs are newer than the ordered tables.
 * 2. The blocks of a run, and the name of their file, are durable before a transaction names them.
 *
 * What was tried instead:
 * - Merging runs into the ordered tables. Each merge writes all their pages, so a put wrote twice as
 *   much, in bursts.
 * - Runs as rows of a table. They took 1.5 to 3 times as many bytes and four times as long, and to
 *   empty the table took as many bytes again. Blocks are packed in memory and overwritten.
 */
import type Database from 'better-sqlite3';
import type { RecordKey } from '../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import type { CORRUPT } from '../../lib/core/store/partition-store.ts';
import { hashOf, type WriteBuffer } from '../wal/write-buffer.ts';
import { BlockFile } from './block-file.ts';
import { BlockList } from './block-list.ts';
import { LegacyBlocks } from './legacy-blocks.ts';
import { PageAllocator } from './page-allocator.ts';
import { Run, type RunRow } from './run.ts';
import { CorruptBlockError } from './store-errors.ts';

/** `rows`, `starts` and `filter` are what `RowPacker` and `BloomFilter` give. */
export const createRunTablesSql = [
  'CREATE TABLE IF NOT EXISTS block (id INTEGER PRIMARY KEY, rows BLOB NOT NULL) STRICT',
  'CREATE TABLE IF NOT EXISTS run (number INTEGER PRIMARY KEY, first_block INTEGER NOT NULL, ' +
    'count INTEGER NOT NULL, starts BLOB NOT NULL, filter BLOB NOT NULL) STRICT',
].join(';');

/** `list` is what `BlockList` gives for the run with this number. */
export const createListTableSql =
  'CREATE TABLE IF NOT EXISTS block_list (number INTEGER PRIMARY KEY, list BLOB NOT NULL) STRICT';

/**
 * Runs that are merged at once. With more of them a record is written less often, and reads look
 * into more runs.
 */
const COMPACTION_FAN_IN = 8;

/** Runs with fewer rows count as equal: most are those of short sessions. */
export const SMALL_RUN_COUNT = 1024;

/**
 * Ordered tables with fewer pages stay in SQLite's cache beside other pages. A put of a new key looks into
 * them too, and took half as long again where it read a page from the disk.
 */
const SMALL_PAGES = 1024;

export class RunTables {
  /** The newest first. */
  runs: readonly Run[] = [];
  readonly blocks: BlockFile;
  readonly allocator: PageAllocator;
  /** `null` if the file had a format without runs when it was opened. */
  readonly legacyBlocks: LegacyBlocks | null;
  private readonly database: Database.Database;
  /** `null` before the first change. Only then the file is sure to have the present format. */
  private prepared: ReturnType<typeof prepareStatements> | null = null;

  /** Call {@link close} afterwards. @throws {RowOrderError | CorruptBlockError} if a run is damaged */
  constructor(database: Database.Database) {
    this.database = database;
    this.blocks = new BlockFile(database.name);
    this.legacyBlocks = this.hasTable('run') ? new LegacyBlocks(database) : null;
    try {
      if (this.legacyBlocks !== null) this.runs = this.readRuns();
      const used = this.runs.flatMap(({ list }) => (list === null ? [] : [list.pages]));
      this.allocator = new PageAllocator(this.blocks, used);
      for (const run of this.runs) this.checkBlocks(run);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  private hasTable(name: string): boolean {
    const find = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?";
    return this.database.prepare(find).get(name) !== undefined;
  }

  private readRuns(): Run[] {
    const all = (sql: string) => this.database.prepare(sql).raw().all();
    const rows = all(SELECT_RUNS) as RunRow[];
    const listed = this.hasTable('block_list') ? all('SELECT number, list FROM block_list') : [];
    const lists = new Map(listed as [number: number, list: unknown][]);
    if (lists.size !== rows.filter(([, firstBlock]) => firstBlock === 0).length) {
      throw new CorruptBlockError('has block lists that do not match the sorted runs in the store');
    }
    return rows.map((row) => {
      const [number, firstBlock] = row;
      return new Run(
        row,
        firstBlock === 0 ? BlockList.read(lists.get(number), number) : null,
        this,
      );
    });
  }

  /** Notices a file of blocks that is missing, cut off or of another time, by reading one block. */
  private checkBlocks(run: Run): void {
    if (run.list === null) return;
    if (run.list.lastPage >= this.allocator.end) {
      throw new CorruptBlockError('is missing or truncated');
    }
    run.readBlock(run.list.newestBlock);
  }

  private get statements(): ReturnType<typeof prepareStatements> {
    this.prepared ??= prepareStatements(this.database);
    return this.prepared;
  }

  /** The sealed record in the newest of these runs that has the key; `null` if none has it. */
  get(
    keyspaceId: KeyspaceId,
    keyBytes: Uint8Array,
    key: RecordKey,
    runs = this.runs,
  ): Uint8Array | typeof CORRUPT | null {
    if (runs.length === 0) return null;
    const hash = hashOf(keyspaceId, key);
    for (const run of runs) {
      const sealed = run.get(keyspaceId, keyBytes, hash);
      if (sealed !== null) return sealed;
    }
    return null;
  }

  /** True if a newer run has the key too. */
  isReplaced(run: Run, keyspaceId: KeyspaceId, keyBytes: Uint8Array, key: RecordKey): boolean {
    const newer = this.runs.slice(0, this.runs.indexOf(run));
    return this.get(keyspaceId, keyBytes, key, newer) !== null;
  }

  /** True if the ordered tables stay small when they take a buffer. */
  areTablesSmall({ bytes }: WriteBuffer): boolean {
    const pageCount = this.pragma('page_count') - this.pragma('freelist_count');
    return pageCount + bytes / this.pragma('page_size') <= SMALL_PAGES;
  }

  private pragma(name: string): number {
    return this.database.pragma(name, { simple: true }) as number;
  }

  /** Replaces successive runs by another one, or by none. Call this in a transaction, and then {@link adopt}. */
  replace(old: readonly Run[], run: { row: RunRow; list: BlockList } | null): void {
    const { remove, removeList, insert } = this.statements;
    for (const { number } of old) {
      remove.run(number);
      removeList.run(number);
    }
    if (run === null) return;
    insert.run(...run.row);
    this.writeList(run.row[0], run.list);
  }

  /** Says where the blocks of a run are, once they are durable. Call this in a transaction. */
  writeList(number: number, list: BlockList): void {
    this.blocks.sync();
    this.statements.writeList.run(number, list.seal(number));
  }

  /** Lets reads see what {@link replace} has done. Call this when its transaction has committed. */
  adopt(old: readonly Run[], run: Run | null): void {
    const runs = this.runs.filter((other) => !old.includes(other));
    this.runs = run === null ? runs : [...runs, run].sort((a, b) => b.number - a.number);
    for (const { list } of old) {
      if (list === null) this.legacyBlocks!.mayHaveUnused = true;
      else this.allocator.retire(list.pages);
    }
  }

  close(): void {
    this.blocks.close();
  }

  /** Runs that should become one, the newest first; `null` if there are none. */
  findCompactable(isBusy: (run: Run) => boolean): readonly Run[] | null {
    const old = this.runs.slice(this.runs.findLastIndex(isBusy) + 1);
    if (this.areHalfObsolete(old)) return old;
    for (let start = 0; start + COMPACTION_FAN_IN <= this.runs.length; start++) {
      const group = this.runs.slice(start, start + COMPACTION_FAN_IN);
      const sum = group.reduce((total, { count }) => total + count, 0);
      const largest = Math.max(...group.map(({ count }) => count));
      const isEven = largest <= Math.max(SMALL_RUN_COUNT, sum - largest);
      if (isEven && !group.some(isBusy)) return group;
    }
    return null;
  }

  /**
   * True if half of all rows may be replaced or removed. All runs are merged then, so that such rows do
   * not pile up. Where keys are new, as in a first load, this merges nothing: doing so whenever the newer
   * runs had as many rows as the oldest took a third more bytes for a put.
   */
  areHalfObsolete(runs: readonly Run[]): boolean {
    const rowCount = runs.reduce((sum, { count }) => sum + count, 0);
    const obsoleteCount = runs
      .slice(0, -1)
      .reduce((sum, run) => sum + this.obsoleteCountOf(run), 0);
    return runs.length > 1 && 2 * obsoleteCount >= rowCount;
  }

  private obsoleteCountOf(run: Run): number {
    try {
      run.obsoleteCount ??= run.estimateObsolete(this.runs.slice(this.runs.indexOf(run) + 1));
    } catch {
      // A block is damaged. The next read or merge that needs it reports that.
      run.obsoleteCount = run.count;
    }
    return run.obsoleteCount;
  }
}

const SELECT_RUNS =
  'SELECT number, first_block, count, starts, filter FROM run ORDER BY number DESC';

function prepareStatements(database: Database.Database) {
  return {
    insert: database.prepare(
      'INSERT INTO run (number, first_block, count, starts, filter) VALUES (?, ?, ?, ?, ?)',
    ),
    remove: database.prepare('DELETE FROM run WHERE number = ?'),
    // An update writes only those pages of a long list that change.
    writeList: database.prepare(
      'INSERT INTO block_list (number, list) VALUES (?, ?) ON CONFLICT DO UPDATE SET list = excluded.list',
    ),
    removeList: database.prepare('DELETE FROM block_list WHERE number = ?'),
  };
}
