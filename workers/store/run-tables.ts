/**
 * The set of a store's sorted runs, their metadata in SQLite, and the policy that selects runs for
 * compaction.
 *
 * A full write buffer is not flushed into the ordered tables, because random keys touch every page
 * of them: with ten times as many keys, a put would write ten times as much. It becomes a run
 * instead, which takes only as many pages as the buffer. Compaction is size-tiered: consecutive
 * runs of similar size are merged, so a record is rewritten once each time the store grows
 * eightfold. All runs are merged when half of their rows are overwritten or removed.
 *
 * In a store that held twenty buffers of records, runs cut the bytes written for a 128-byte put
 * from 6.3 KB to at most 1.2 KB, and its CPU time by a third. An uncached read took twice as long.
 *
 * Invariants:
 * 1. A run is newer than those with lower numbers, and all runs are newer than the ordered tables.
 * 2. The blocks of a run, and the directory entry of the block file, are durable before a
 *    transaction refers to them.
 *
 * Rejected alternatives:
 * - Merging runs into the ordered tables rewrites all of their pages, so a put wrote twice as much,
 *   in bursts.
 * - Storing runs as table rows took 1.5 to 3 times as many bytes and four times as long, and
 *   emptying the table wrote as many bytes again. Blocks are instead packed in memory and
 *   overwritten.
 */
import type Database from 'better-sqlite3';
import type { RecordKey } from '../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { hashOf, type WriteBuffer } from '../wal/write-buffer.ts';
import { BlockFile } from './block-file.ts';
import { BlockList } from './block-list.ts';
import { LegacyBlocks } from './legacy-blocks.ts';
import { PageAllocator } from './page-allocator.ts';
import { checkTablePages } from './row-order.ts';
import { Run, type RunRow } from './run.ts';
import { CorruptBlockError } from './store-errors.ts';

/**
 * Creates the tables for runs. `RowPacker` encodes `rows` and `starts`, and `BloomFilter` encodes
 * `filter`.
 */
export const createRunTablesSql = [
  'CREATE TABLE IF NOT EXISTS block (id INTEGER PRIMARY KEY, rows BLOB NOT NULL) STRICT',
  'CREATE TABLE IF NOT EXISTS run (number INTEGER PRIMARY KEY, first_block INTEGER NOT NULL, ' +
    'count INTEGER NOT NULL, starts BLOB NOT NULL, filter BLOB NOT NULL) STRICT',
].join(';');

/** Creates the table that holds the encoded `BlockList` of each run. */
export const createListTableSql =
  'CREATE TABLE IF NOT EXISTS block_list (number INTEGER PRIMARY KEY, list BLOB NOT NULL) STRICT';

/**
 * The number of runs that one compaction merges. A higher number rewrites records less often, but
 * makes reads check more runs.
 */
const COMPACTION_FAN_IN = 8;

/**
 * Runs with fewer rows than this count as equally large for compaction. Most come from short
 * sessions.
 */
export const SMALL_RUN_COUNT = 1024;

/**
 * Write buffers are flushed into the ordered tables only while the tables stay within this many
 * pages. The tables then fit in SQLite's cache. That matters because a put of a new key searches
 * them, and took 50% longer when it had to read a page from disk.
 */
const SMALL_PAGES = 1024;

export class RunTables {
  /** The store's runs, newest first. */
  runs: readonly Run[] = [];
  readonly blocks: BlockFile;
  readonly allocator: PageAllocator;
  /**
   * The table in which store format 4 kept the blocks of runs, or `null` if the file was opened in
   * a format that predates runs.
   */
  readonly legacyBlocks: LegacyBlocks | null;
  private readonly database: Database.Database;
  /**
   * The statements for changing runs. They are prepared on first use, when the file is certain to
   * be migrated.
   */
  private prepared: ReturnType<typeof prepareStatements> | null = null;

  /**
   * Loads and checks the runs. The caller must call {@link close} afterwards.
   *
   * @throws {RowOrderError | CorruptBlockError} if a run is corrupt
   */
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
    checkTablePages(this.database, 'run');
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

  /**
   * Reads a run's newest block to detect a block file that is missing, truncated or from another
   * point in time.
   */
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

  /**
   * Returns a key's record, with its checksum, from the newest of these runs that has the key, or
   * `null` if none has it.
   */
  get(
    keyspaceId: KeyspaceId,
    keyBytes: Uint8Array,
    key: RecordKey,
    runs = this.runs,
  ): Uint8Array | null {
    if (runs.length === 0) return null;
    const hash = hashOf(keyspaceId, key);
    for (const run of runs) {
      const sealed = run.get(keyspaceId, keyBytes, hash);
      if (sealed !== null) return sealed;
    }
    return null;
  }

  /** Returns true if a newer run also has the key. */
  isReplaced(run: Run, keyspaceId: KeyspaceId, keyBytes: Uint8Array, key: RecordKey): boolean {
    const newer = this.runs.slice(0, this.runs.indexOf(run));
    return this.get(keyspaceId, keyBytes, key, newer) !== null;
  }

  /**
   * Returns true if the ordered tables would still be small after this buffer is flushed into them.
   */
  areTablesSmall({ bytes }: WriteBuffer): boolean {
    const pageCount = this.pragma('page_count') - this.pragma('freelist_count');
    return pageCount + bytes / this.pragma('page_size') <= SMALL_PAGES;
  }

  private pragma(name: string): number {
    return this.database.pragma(name, { simple: true }) as number;
  }

  /**
   * Replaces consecutive runs with a new run, or with none. Call this in a transaction, and
   * {@link adopt} after it.
   */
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

  /** Fsyncs the block file and then stores a run's block list. Call this in a transaction. */
  writeList(number: number, list: BlockList): void {
    this.blocks.sync();
    this.statements.writeList.run(number, list.seal(number));
  }

  /**
   * Makes the effect of {@link replace} visible to reads. Call this after its transaction has
   * committed.
   */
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

  /** Returns the next group of runs to compact, newest first, or `null` if there is none. */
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
   * Returns true if an estimated half of the rows are overwritten or removed, which triggers a full
   * compaction. Loading only new keys never triggers one. A simpler trigger, when the newer runs
   * have as many rows as the oldest, wrote a third more bytes per put.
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
      // A block is corrupt. The next read or compaction that needs the block reports the error.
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
    // An upsert writes only the changed pages of a long block list.
    writeList: database.prepare(
      'INSERT INTO block_list (number, list) VALUES (?, ?) ON CONFLICT DO UPDATE SET list = excluded.list',
    ),
    removeList: database.prepare('DELETE FROM block_list WHERE number = ?'),
  };
}
