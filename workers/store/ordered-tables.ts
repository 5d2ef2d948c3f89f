/**
 * The on-disk layers of a store: one SQLite table each for records, hints and metadata (the ordered
 * tables), and the sorted runs on top of them.
 *
 * Rows are sorted by partition and key, and each has a checksum that also covers its position. A
 * large record has an empty row here and its content in an overflow table ({@link LargeRecords}).
 * Larger stores keep most records in runs, which reads check first ({@link RunTables}).
 *
 * Invariants:
 * 1. A corrupt row is returned as {@link CORRUPT}.
 * 2. Rows that are out of order are never returned. Reading them throws.
 */
import type Database from 'better-sqlite3';
import type { KeyOrder, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import {
  bySpace,
  type KeyspaceId,
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
  type SpaceName,
  spaceNames,
  spaceOf,
} from '../../lib/core/store/keyspace-id.ts';
import { isRemoval, type Layer, mergedPage, REMOVAL } from '../../lib/core/store/layers.ts';
import {
  CORRUPT,
  type StoredRecord,
  type StoreEntry,
} from '../../lib/core/store/partition-store.ts';
import type { LogRecord } from '../wal/log-file.ts';
import { correctByte } from './corrupt-byte.ts';
import { LargeRecords } from './large-records.ts';
import type { SealedRow } from './packed-rows.ts';
import { checkTablePages, RowOrder, tableNames } from './row-order.ts';
import { RunCursor } from './run.ts';
import { RunTables } from './run-tables.ts';
import {
  isLarge,
  isRemovalSealed,
  SEAL_BYTES,
  sealPointer,
  sealRecord,
  unsealRecord,
} from './sealed-record.ts';
import { RowOrderError } from './store-errors.ts';
import { TablePages } from './table-pages.ts';

/**
 * Returns the statement that creates an ordered table, exactly as it appears in the file's schema.
 * The column `sealed` holds the result of {@link sealRecord}.
 */
export function createTableSql(space: SpaceName): string {
  return (
    `CREATE TABLE ${tableNames[space]} (partition INTEGER NOT NULL, key BLOB NOT NULL, ` +
    'sealed BLOB NOT NULL, PRIMARY KEY (partition, key)) STRICT, WITHOUT ROWID'
  );
}

type PartitionRow = [partition: number, key: Buffer, sealed: Buffer];

/** A row of an ordered table or run, which may be corrupt. */
interface TableRow {
  readonly partition: number;
  readonly key: Buffer;
  /** The record, or `null` if the row is corrupt. */
  readonly record: Uint8Array | null;
}

/**
 * The maximum number of remembered large records that still have to move to the overflow table.
 * Others are found again when they are read.
 */
const MISPLACED_COUNT_MAX = 1024;

/** The maximum number of bytes that one transaction moves to the overflow table. */
const MOVE_BYTES_MAX = 1024 * 1024;

/** The ordered tables and runs of an open store file. The methods pass on SQLite's errors. */
export class OrderedTables implements Layer {
  readonly large: LargeRecords;
  readonly runs: RunTables;
  readonly order: RowOrder;
  /** The ordered tables as a layer below the runs. Its records still include their checksums. */
  private readonly rest: Layer = {
    entries: (...page) => this.sealedEntries(...page),
    nextPartition: (space, after) => {
      this.verify(space);
      const found = this.statements[space].nextPartition.get(after ?? -1);
      return (found ?? null) as PartitionId | null;
    },
  };
  /** True if reads have found large records that have not been moved to the overflow table yet. */
  hasMisplaced = false;
  /**
   * The large records that reads have found in the ordered tables, where store format 1 kept them.
   */
  private readonly misplaced = new Map<string, { keyspaceId: KeyspaceId; key: RecordKey }>();
  private readonly statements: Readonly<Record<SpaceName, TableStatements>>;
  /** The ordered tables that have no rows, which reads skip. In large stores, they stay empty. */
  private readonly emptyTables = new Set<SpaceName>();
  private readonly verified = new Set<SpaceName>();
  private readonly database: Database.Database;

  /**
   * The caller must close {@link runs} afterwards. If the database is read-only, {@link write}
   * throws.
   */
  constructor(database: Database.Database) {
    this.database = database;
    this.large = new LargeRecords(database);
    this.order = new RowOrder(database);
    this.statements = bySpace((space) => prepareStatements(database, space));
    this.runs = new RunTables(database);
  }

  /**
   * Prepares the tables for writing, and records which of them are empty. Call this after the file
   * has been migrated.
   */
  begin(): void {
    this.large.begin();
    for (const space of spaceNames) {
      if (this.statements[space].selectAll.get() !== undefined) continue;
      this.verify(space);
      this.emptyTables.add(space);
    }
  }

  get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {
    const keyBytes = Buffer.from(key, 'latin1');
    if (this.runs.runs.length > 0) {
      const recent = this.runs.get(keyspaceId, keyBytes, key);
      if (recent !== null) {
        const record = this.find(keyspaceId, keyBytes, recent);
        return record === null ? CORRUPT : isRemoval(record) ? null : record;
      }
    }
    const space = spaceOf(keyspaceId);
    if (this.emptyTables.has(space)) return null;
    const sealed = this.statements[space].select.get(partitionOfKeyspace(keyspaceId), keyBytes);
    if (sealed !== undefined) return this.unseal(keyspaceId, key, sealed as Buffer);
    this.verify(space);
    return null;
  }

  /**
   * Verifies once per session that no row of a table is hidden by a corrupt page or key. Only then
   * can a search prove that a key is absent, or a scan that it is complete.
   *
   * @throws {RowOrderError} if a row may be hidden
   */
  private verify(space: SpaceName): void {
    if (this.verified.has(space)) return;
    checkTablePages(this.database, tableNames[space]);
    for (const row of this.statements[space].selectAll.iterate()) {
      if (hasCorruptKey(space, row as PartitionRow)) throw new RowOrderError();
    }
    this.verified.add(space);
  }

  /** Returns true if the key has a row, even a corrupt one. */
  has(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    const keyBytes = Buffer.from(key, 'latin1');
    const recent = this.runs.get(keyspaceId, keyBytes, key);
    if (recent !== null) return !isRemovalSealed(keyspaceId, keyBytes, recent);
    this.verify(spaceOf(keyspaceId));
    const { find } = this.statements[spaceOf(keyspaceId)];
    return find.get(partitionOfKeyspace(keyspaceId), keyBytes) !== undefined;
  }

  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
    through?: RecordKey | null,
  ): StoreEntry[] {
    const { runs } = this.runs;
    const layers = this.emptyTables.has(spaceOf(keyspaceId)) ? runs : [...runs, this.rest];
    const entries = mergedPage(layers, keyspaceId, after, countMax, order ?? 'ascending', through);
    return entries.map(({ key, record }) => ({
      key,
      record: this.unseal(keyspaceId, key, record as Uint8Array),
    }));
  }

  private sealedEntries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
    through: RecordKey | null = null,
  ): StoreEntry[] {
    const space = spaceOf(keyspaceId);
    const partition = partitionOfKeyspace(keyspaceId);
    this.verify(space);
    return this.statements[space].pages.read(partition, { after, through }, countMax, order);
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    const found = [this.rest, ...this.runs.runs]
      .map((layer) => layer.nextPartition(space, after))
      .filter((partition) => partition !== null);
    return found.length === 0 ? null : (Math.min(...found) as PartitionId);
  }

  /**
   * Writes or removes a record in the ordered tables. If a run has the same key, reads see the
   * run's version.
   */
  write(change: LogRecord): void {
    const { keyspaceId, key, record } = change;
    const keyBytes = Buffer.from(key, 'latin1');
    // A write may rebuild a corrupt page, which would erase the evidence that rows are missing.
    this.verify(spaceOf(keyspaceId));
    const isLong = isLarge(key, record);
    if (isLong || !this.large.isEmpty) this.large.change(change);
    if (isRemoval(record)) this.remove(keyspaceId, keyBytes);
    else {
      const sealed = isLong
        ? sealPointer(keyspaceId, keyBytes)
        : sealRecord(keyspaceId, keyBytes, record);
      this.emptyTables.delete(spaceOf(keyspaceId));
      this.statements[spaceOf(keyspaceId)].upsert.run(
        partitionOfKeyspace(keyspaceId),
        keyBytes,
        sealed,
      );
    }
  }

  /** Deletes the ordered table's row for a key that a run has marked as removed. */
  forget({ keyspaceId, key }: SealedRow): void {
    this.remove(keyspaceId, Buffer.from(key, 'latin1'));
  }

  private remove(keyspaceId: KeyspaceId, keyBytes: Buffer): void {
    this.order.onRemove(spaceOf(keyspaceId), partitionOfKeyspace(keyspaceId), keyBytes);
    this.statements[spaceOf(keyspaceId)].remove.run(partitionOfKeyspace(keyspaceId), keyBytes);
  }

  /**
   * Moves up to `countMax` large records from the ordered tables to the overflow table. Call this
   * in a transaction.
   */
  moveMisplaced(countMax: number): void {
    let [count, bytes] = [0, 0];
    for (const [name, { keyspaceId, key }] of this.misplaced) {
      if (count++ >= countMax || bytes >= MOVE_BYTES_MAX) return;
      const record = this.get(keyspaceId, key);
      // A corrupt record stays where it is, so that reads and the scrub detect the corruption.
      if (record instanceof Uint8Array) {
        this.write({ keyspaceId, key, record });
        bytes += record.length;
      }
      this.misplaced.delete(name);
    }
    this.hasMisplaced = false;
  }

  /** Yields the newest row of every key, first from the ordered table and then from the runs. */
  *rows(space: SpaceName): Generator<TableRow> {
    for (const row of this.statements[space].selectAll.iterate()) {
      const [partition, key, sealed] = row as PartitionRow;
      // A row with an impossible partition number is corrupt.
      if (!isPossible(partition)) {
        yield { partition, key, record: null };
        continue;
      }
      const keyspaceId = keyspaceIdOf(space, partition);
      if (this.runs.get(keyspaceId, key, key.toString('latin1') as RecordKey) !== null) continue;
      yield { partition, key, record: this.find(keyspaceId, key, sealed) };
    }
    for (const run of this.runs.runs) {
      const cursor = new RunCursor(run, keyspaceIdOf(space, 0 as PartitionId), NO_KEY);
      for (; cursor.row !== null && spaceOf(cursor.row.keyspaceId) === space; cursor.next()) {
        const { keyspaceId, key, sealed } = cursor.row;
        const keyBytes = Buffer.from(key, 'latin1');
        if (this.runs.isReplaced(run, keyspaceId, keyBytes, key)) continue;
        const record = this.find(keyspaceId, keyBytes, sealed);
        if (record !== null && isRemoval(record)) continue;
        yield { partition: partitionOfKeyspace(keyspaceId), key: keyBytes, record };
      }
    }
  }

  private unseal(
    keyspaceId: KeyspaceId,
    key: RecordKey,
    sealed: Uint8Array,
  ): Uint8Array | typeof CORRUPT {
    const record = this.find(keyspaceId, key, sealed);
    if (record === null) return CORRUPT;
    if (
      !isRemoval(record) &&
      sealed.length === record.length + SEAL_BYTES &&
      isLarge(key, record)
    ) {
      this.recordMisplaced(keyspaceId, key);
    }
    return record;
  }

  /**
   * Returns the record in a row, `null` if the row is corrupt, or `REMOVAL` if it is a run's
   * removal marker.
   */
  private find(
    keyspaceId: KeyspaceId,
    key: Buffer | RecordKey,
    sealed: Uint8Array,
  ): Uint8Array | null {
    const record = unsealRecord(keyspaceId, key, sealed);
    if (record === null) return isRemovalSealed(keyspaceId, key, sealed) ? REMOVAL : null;
    if (!isRemoval(record)) return record;
    const apart = this.large.get(
      keyspaceId,
      typeof key === 'string' ? Buffer.from(key, 'latin1') : key,
    );
    const found = apart === undefined ? null : unsealRecord(keyspaceId, key, apart);
    return found === null || isRemoval(found) ? null : found;
  }

  private recordMisplaced(keyspaceId: KeyspaceId, key: RecordKey): void {
    if (this.misplaced.size >= MISPLACED_COUNT_MAX) return;
    this.hasMisplaced = true;
    this.misplaced.set(`${keyspaceId} ${key}`, { keyspaceId, key });
  }
}

const NO_KEY = Buffer.alloc(0);

function isPossible(partition: number): partition is PartitionId {
  return partition >= 0 && partition < PARTITION_COUNT_MAX;
}

/** Returns true if a row fails its checksum because of a corrupt byte in its partition or key. */
function hasCorruptKey(space: SpaceName, [partition, key, sealed]: PartitionRow): boolean {
  if (!isPossible(partition)) return true;
  const id = Uint32Array.of(keyspaceIdOf(space, partition));
  const isIntact = () => unsealRecord(id[0] as KeyspaceId, key, sealed) !== null;
  if (isIntact()) return false;
  return correctByte(new Uint8Array(id.buffer), isIntact) || correctByte(key, isIntact);
}

type TableStatements = ReturnType<typeof prepareStatements>;

function prepareStatements(database: Database.Database, space: SpaceName) {
  const table = tableNames[space];
  return {
    select: database.prepare(`SELECT sealed FROM ${table} WHERE partition = ? AND key = ?`).pluck(),
    find: database.prepare(`SELECT 1 FROM ${table} WHERE partition = ? AND key = ?`).pluck(),
    pages: new TablePages(database, table),
    selectAll: database.prepare(`SELECT partition, key, sealed FROM ${table}`).raw(),
    nextPartition: database
      .prepare(
        `SELECT partition FROM ${table} WHERE partition > ? AND partition < ${PARTITION_COUNT_MAX} ` +
          'ORDER BY partition LIMIT 1',
      )
      .pluck(),
    upsert: database.prepare(`REPLACE INTO ${table} (partition, key, sealed) VALUES (?, ?, ?)`),
    remove: database.prepare(`DELETE FROM ${table} WHERE partition = ? AND key = ?`),
  };
}
