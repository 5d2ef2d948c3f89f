/**
 * The flushed records of a store. They are kept in a narrow key table for each of records, hints
 * and metadata (`key-table.ts`), and one table for all larger values (`value-table.ts`). The key
 * manifest (`key-manifest.ts`) verifies that SQLite's results are complete.
 *
 * Invariants:
 * 1. A corrupt record is returned as {@link CORRUPT}, under its own key.
 * 2. A stored key is never reported as absent or omitted from a scan. If corruption hides a row,
 *    the read throws {@link RowOrderError}.
 * 3. Once a read has found a corrupt value, its outline is reported as corrupt too, until the
 *    record is overwritten, a get finds it intact, or the store is closed.
 */
import type Database from 'better-sqlite3';
import { END_KEY, type PartitionId, type RecordKey } from '../../../../lib/core/base/address.ts';
import { assert } from '../../../../lib/core/base/assert.ts';
import { mapList } from '../../../../lib/core/base/map-list.ts';
import {
  bySpace,
  type KeyspaceId,
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
  type SpaceName,
  spaceNames,
  spaceOf,
} from '../../../../lib/core/store/keyspace-id.ts';
import {
  inPartition,
  type ScanCursor,
  type ScanRange,
} from '../../../../lib/core/store/merged-scan.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type PartitionEntry,
  type PartitionKey,
  type RecordRemains,
  type StoredRecord,
  type StoreEntry,
} from '../../../../lib/core/store/partition-store.ts';
import { RowOrderError } from '../store-errors.ts';
import { createManifestTableSql, indexOfKey, KeyManifest, type Segment } from './key-manifest.ts';
import {
  entryOf,
  hashOfKey,
  type KeyRow,
  recordOf,
  remainsOfRow,
  type TableEntry,
  type ValueReference,
} from './key-row.ts';
import { KeyRun } from './key-run.ts';
import { createKeyTableSql, KeyTable, type RowRange } from './key-table.ts';
import { filterOf } from './partition-filter.ts';
import { type TableChange, writeSorted } from './segment-writer.ts';
import { NO_KEY } from './statements.ts';
import { TableCursor } from './table-cursor.ts';
import { createValueTableSql, ValueTable } from './value-table.ts';
import { readPage } from './verified-page.ts';

export type { TableChange };

export function createRecordTablesSql(format: number): string {
  const keyTables = spaceNames.map((space) => createKeyTableSql(space, format));
  return [...keyTables, createValueTableSql, createManifestTableSql].join(';');
}

/** The keyspace ID of the run that has the records of all partitions. */
const RECORDS = 0 as KeyspaceId;

/** A file with more corrupt values than this counts as corrupt as a whole. */
const CORRUPT_COUNT_MAX = 100_000;

interface KeyspaceEntry extends TableEntry {
  readonly keyspaceId: KeyspaceId;
}

/** An outline with the ID of its record in the value table. */
export interface SeparateEntry extends PartitionEntry {
  readonly complete: ValueReference;
}

export function isSeparate(entry: PartitionEntry): entry is SeparateEntry {
  return entry.complete !== undefined && 'id' in entry.complete && entry.complete.id !== 0;
}

/** The record tables of an open file of format 6 or later. The methods pass on SQLite's errors. */
export class RecordTables {
  private readonly keys: Readonly<Record<SpaceName, KeyTable>>;
  private readonly values: ValueTable;
  private readonly manifest: KeyManifest;
  private readonly runs = new Map<KeyspaceId, KeyRun>();
  /** The keys whose values were found to be corrupt, as returned by {@link nameOf}. */
  private readonly corruptKeys = new Set<string>();

  constructor(database: Database.Database) {
    const format = database.pragma('user_version', { simple: true }) as number;
    this.keys = bySpace((space) => new KeyTable(database, space, format));
    this.values = new ValueTable(database);
    this.manifest = new KeyManifest(database);
  }

  /** The number of times that a part of the manifest was read from the file. */
  get loadCount(): number {
    return this.manifest.loadCount;
  }

  private runIdOf(keyspaceId: KeyspaceId): KeyspaceId {
    return keyspaceId < PARTITION_COUNT_MAX && this.keys.records.isSortedByKey
      ? RECORDS
      : keyspaceId;
  }

  private runOf(member: KeyspaceId): KeyRun {
    const keyspaceId = this.runIdOf(member);
    let run = this.runs.get(keyspaceId);
    if (run === undefined) {
      const table = this.tableOf(keyspaceId);
      const partition = table.isSortedByKey ? null : partitionOfKeyspace(keyspaceId);
      run = new KeyRun(table, this.manifest, { keyspaceId, partition });
      this.runs.set(keyspaceId, run);
    }
    return run;
  }

  private tableOf(keyspaceId: KeyspaceId): KeyTable {
    return this.keys[spaceOf(keyspaceId)];
  }

  // --------------------------------------------------------------------------- Reading single keys

  get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {
    const keyHash = hashOfKey(keyspaceId, key);
    if (this.rulesOut(keyspaceId, key, keyHash)) return null;
    const bytes = this.tableOf(keyspaceId).getWithValue(keyspaceId, key);
    if (bytes === null) return this.confirmAbsent(keyspaceId, key);
    let record = recordOf(key, keyHash, bytes);
    // The lookup returns only the first part of a split record, which therefore looks corrupt.
    if (record === CORRUPT) record = this.getSplit(keyspaceId, key);
    if (record === CORRUPT) this.rememberCorrupt(keyspaceId, key);
    else this.forgetCorrupt(keyspaceId, key);
    return record;
  }

  private getSplit(keyspaceId: KeyspaceId, key: RecordKey): StoreEntry['record'] {
    const row = this.tableOf(keyspaceId).getRow(keyspaceId, key);
    const reference = row === null ? undefined : entryOf(row).complete;
    return reference === undefined || reference.id === 0
      ? CORRUPT
      : this.values.read([reference])[0]!;
  }

  getOutline(keyspaceId: KeyspaceId, key: RecordKey): OutlineEntry | null {
    if (this.rulesOut(keyspaceId, key)) return null;
    const keyHash = hashOfKey(keyspaceId, key);
    const bytes = this.tableOf(keyspaceId).get(keyspaceId, key);
    if (bytes === null) return this.confirmAbsent(keyspaceId, key);
    return this.outlineIn(keyspaceId, {
      key,
      keyHash,
      bytes,
      start: 0,
      end: bytes.length,
      valueId: 0,
    });
  }

  /** Returns the unverified column `sealed` of a key's row. */
  sealedOf(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    return this.tableOf(keyspaceId).get(keyspaceId, key);
  }

  remainsOf(keyspaceId: KeyspaceId, key: RecordKey): RecordRemains | null {
    const sealed = this.sealedOf(keyspaceId, key);
    return sealed && remainsOfRow(keyspaceId, key, sealed);
  }

  /** True if the part of the manifest that is in memory shows that a key is absent. */
  rulesOut(keyspaceId: KeyspaceId, key: RecordKey, keyHash?: number): boolean {
    const segment = this.runOf(keyspaceId).loaded.at(key);
    return segment !== undefined && !mayList(segment, keyspaceId, key, keyHash);
  }

  /** Returns false if a key is certainly absent. It reads only the manifest. */
  mayHave(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    return mayList(this.runOf(keyspaceId).at(key), keyspaceId, key);
  }

  /** Verifies that a key for which SQLite has found no row is not hidden by corruption. */
  private confirmAbsent(keyspaceId: KeyspaceId, key: RecordKey): null {
    if (!this.mayHave(keyspaceId, key)) return null;
    const run = this.runOf(keyspaceId);
    const partition = partitionOfKeyspace(keyspaceId);
    const rows = run.readSegment(run.at(key));
    if (rows.some((row) => row.key === key && row.partition === partition))
      throw new RowOrderError();
    return null;
  }

  private readonly outlineIn = (keyspaceId: KeyspaceId, row: KeyRow): TableEntry => {
    const isCorrupt =
      this.corruptKeys.size > 0 && this.corruptKeys.has(nameOf(keyspaceId, row.key));
    return isCorrupt ? { key: row.key, record: CORRUPT } : entryOf(row);
  };

  private forgetCorrupt(keyspaceId: KeyspaceId, key: RecordKey): void {
    if (this.corruptKeys.size > 0) this.corruptKeys.delete(nameOf(keyspaceId, key));
  }

  private rememberCorrupt(keyspaceId: KeyspaceId, key: RecordKey): void {
    if (this.corruptKeys.add(nameOf(keyspaceId, key)).size > CORRUPT_COUNT_MAX)
      throw new RowOrderError();
  }

  // -------------------------------------------------------------------------------------- Scanning

  /**
   * Opens a cursor on outlines, and reads its first `countMax` rows.
   *
   * @param keyspaceIds One keyspace, or several partitions of a record table that is sorted by key.
   */
  openCursor(
    keyspaceIds: readonly KeyspaceId[],
    { from, to, order, countMax }: ScanRange,
  ): ScanCursor {
    const run = this.runOf(keyspaceIds[0]!);
    assert(run.partition === null || keyspaceIds.length === 1, 'a cursor reads one run');
    const filter = run.partition === null ? filterOf(keyspaceIds) : null;
    const range = {
      from,
      to: to === null || to.charCodeAt(0) > 0xff ? END_KEY : to,
      order,
      filter,
    };
    return new TableCursor(run, range, countMax, this.outlineIn);
  }

  /** Yields all outlines of a table in pages of about `count`. The table may change between pages. */
  *pages(space: SpaceName, count: number): Generator<KeyspaceEntry[], void> {
    const table = this.keys[space];
    let partition = table.isSortedByKey ? (0 as PartitionId) : this.nextPartition(space, null);
    while (partition !== null) {
      let range: RowRange | null = { from: NO_KEY, to: END_KEY, order: 'ascending', filter: null };
      while (range !== null) {
        const { rows, rest } = readPage(this.runOf(table.keyspaceOf(partition)), range, count);
        yield rows.map((row) => {
          const keyspaceId = table.keyspaceOf(row.partition);
          return inKeyspace(keyspaceId, this.outlineIn(keyspaceId, row));
        });
        range = rest;
      }
      partition = table.isSortedByKey ? null : this.nextPartition(space, partition);
    }
  }

  /** Implements `BatchReader.keyAhead` for the flushed records. */
  keyAhead(from: RecordKey, count: number): RecordKey | null {
    return from < END_KEY ? this.runOf(RECORDS).keyAhead(from, count) : null;
  }

  /** Replaces the outlines among these entries with their complete records. */
  withValues<Entry extends TableEntry>(
    entries: Entry[],
    keyspaceOf: (entry: Entry) => KeyspaceId,
  ): StoreEntry[] {
    const references = entries.map(({ complete }) => complete).filter((one) => one !== undefined);
    if (references.length === 0) return entries;
    const records = this.values.read(references);
    let index = 0;
    return entries.map((entry) => {
      if (entry.complete === undefined) return entry;
      const record = records[index++]!;
      if (record === CORRUPT) this.rememberCorrupt(keyspaceOf(entry), entry.key);
      return { key: entry.key, record };
    });
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    if (this.keys[space].isSortedByKey) return this.runOf(RECORDS).nextPartition(after ?? -1);
    const first = keyspaceIdOf(space, 0 as PartitionId);
    const next = this.manifest.nextKeyspace(first + (after ?? -1));
    const listed = next === null || next >= first + PARTITION_COUNT_MAX ? null : next - first;
    const found = this.keys[space].nextPartition(after ?? -1);
    if (found !== listed) throw new RowOrderError();
    return found;
  }

  // ----------------------------------------------------------------------------- Reading many keys

  /** @param newer Returns a key's unflushed entry, `null` for a removal, and otherwise `undefined`. */
  getOutlines(
    keys: readonly PartitionKey[],
    newer?: (key: PartitionKey) => PartitionEntry | null | undefined,
  ): (PartitionEntry | null)[] {
    const unread: number[] = [];
    const entries = mapList(keys, (wanted, index) => {
      const entry = newer?.(wanted);
      // The manifest rules out most absent keys, such as those that a bulk load is about to write.
      if (entry === undefined && !this.rulesOut(wanted.partition, wanted.key)) unread.push(index);
      return entry ?? null;
    });
    this.keys.records.getRows(mapList(unread, (index) => keys[index]!)).forEach((row, at) => {
      const { partition, key } = keys[unread[at]!]!;
      if (row === null) this.confirmAbsent(partition, key);
      else entries[unread[at]!] = inPartition(partition, this.outlineIn(partition, row));
    });
    return entries;
  }

  readValues(entries: readonly SeparateEntry[]): StoreEntry['record'][] {
    const records = this.values.read(mapList(entries, ({ complete }) => complete));
    for (let at = records.indexOf(CORRUPT); at >= 0; at = records.indexOf(CORRUPT, at + 1))
      this.rememberCorrupt(entries[at]!.partition, entries[at]!.key);
    return records;
  }

  // --------------------------------------------------------------------------------------- Writing

  /**
   * Applies changes, which is fastest if they are in the order of the rows. Call this in a transaction,
   * and call {@link onRollback} if that transaction fails.
   */
  write(changes: readonly TableChange[]): void {
    this.values.batch(() => this.writeSegments(changes));
    for (const { keyspaceId, key } of changes) this.forgetCorrupt(keyspaceId, key);
  }

  private writeSegments(changes: readonly TableChange[]): void {
    for (let start = 0, end = 0; start < changes.length; start = end) {
      const run = this.runOf(changes[start]!.keyspaceId);
      for (end = start + 1; end < changes.length; end++) {
        const { keyspaceId, key } = changes[end]!;
        const last = changes[end - 1]!;
        const isSorted = key > last.key || (key === last.key && keyspaceId > last.keyspaceId);
        if (!isSorted || this.runIdOf(keyspaceId) !== run.keyspaceId) break;
      }
      writeSorted(run, changes.slice(start, end), this.values);
    }
  }

  /** Throws if corruption would prevent a stored key from being overwritten or removed. */
  checkWritable(keyspaceId: KeyspaceId, key: RecordKey): void {
    const row = this.tableOf(keyspaceId).getRow(keyspaceId, key);
    if (row === null || (row.valueId !== 0 && !this.values.has(row))) throw new RowOrderError();
  }

  /** Discards the loaded segments, which may have changes that the file does not have. */
  onRollback(): void {
    this.dropCache();
  }

  /** Makes later calls read the manifest from the file again. */
  dropCache(): void {
    this.runs.clear();
  }
}

/** Returns false if a key is certainly absent. At most about one in 500 absent keys gives true. */
function mayList(
  segment: Segment,
  keyspaceId: KeyspaceId,
  key: RecordKey,
  keyHash?: number,
): boolean {
  if (segment.fingerprints === '') return false;
  return (
    indexOfKey(segment, partitionOfKeyspace(keyspaceId), keyHash ?? hashOfKey(keyspaceId, key)) >= 0
  );
}

function inKeyspace(keyspaceId: KeyspaceId, { key, record, complete }: TableEntry): KeyspaceEntry {
  return { keyspaceId, key, record, complete };
}

function nameOf(keyspaceId: KeyspaceId, key: RecordKey): string {
  return `${keyspaceId} ${key}`;
}
