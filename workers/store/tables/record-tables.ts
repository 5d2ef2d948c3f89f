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
import {
  isBefore,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { NO_BYTES } from '../../../lib/core/base/bytes.ts';
import type { KeyInterval } from '../../../lib/core/base/key-interval.ts';
import {
  bySpace,
  type KeyspaceId,
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
  type SpaceName,
  spaceNames,
  spaceOf,
} from '../../../lib/core/store/keyspace-id.ts';
import {
  firstReadCount,
  inPartition,
  PagedCursor,
  type PagedLayer,
  type ScanCursor,
} from '../../../lib/core/store/merged-scan.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type PartitionEntry,
  type PartitionKey,
  type RecordRemains,
  type StoredRecord,
  type StoreEntry,
  type StoreScan,
} from '../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../lib/core/store/removal-marker.ts';
import { RowOrderError } from '../store-errors.ts';
import { BatchQueries } from './batch-queries.ts';
import {
  createManifestTableSql,
  fingerprintsOf,
  type HashedKey,
  KeyManifest,
  type Segments,
} from './key-manifest.ts';
import {
  entryOf,
  hashOfKey,
  INLINE_BYTES_MAX,
  type KeyRow,
  type NewRow,
  recordOf,
  remainsOfRow,
  type TableEntry,
  type ValueReference,
} from './key-row.ts';
import { createKeyTableSql, KeyTable } from './key-table.ts';
import { createValueTableSql, ValueTable } from './value-table.ts';
import { rowCountOf, verifiedPage } from './verified-page.ts';

export const createRecordTablesSql: string = [
  ...spaceNames.map(createKeyTableSql),
  createValueTableSql,
  createManifestTableSql,
].join(';');

/** A record to write. It is `REMOVAL` to remove the key, or `CORRUPT` to keep it as corrupt. */
export interface TableChange extends StoreEntry {
  readonly keyspaceId: KeyspaceId;
  /** The remaining bytes of the column `sealed` of a `CORRUPT` record. */
  readonly remains?: Uint8Array;
}

/** A file with more corrupt values than this counts as corrupt as a whole. */
const CORRUPT_COUNT_MAX = 100_000;

/** Reading up to this many rows past the end of a scan is cheaper than searching for that end. */
const OVERRUN_COUNT_MAX = 8;

/** An outline with the ID of its record in the value table. */
export interface SeparateEntry extends PartitionEntry {
  readonly complete: ValueReference;
}

export function isSeparate(entry: PartitionEntry): entry is SeparateEntry {
  return entry.complete !== undefined && 'id' in entry.complete && entry.complete.id !== 0;
}

/** The record tables of an open store file. The methods pass on SQLite's errors. */
export class RecordTables {
  private readonly keys: Readonly<Record<SpaceName, KeyTable>>;
  private readonly batches: BatchQueries;
  private readonly values: ValueTable;
  private readonly manifest: KeyManifest;
  private readonly loaded = new Map<KeyspaceId, Segments>();
  /** The number of times that the manifest of a keyspace was read from the file. */
  loadCount = 0;
  /** The keys whose values were found to be corrupt, as returned by {@link nameOf}. */
  private readonly corruptKeys = new Set<string>();

  constructor(database: Database.Database) {
    this.keys = bySpace((space) => new KeyTable(database, space));
    this.batches = new BatchQueries(database);
    this.values = new ValueTable(database);
    this.manifest = new KeyManifest(database);
  }

  private segmentsOf(keyspaceId: KeyspaceId): Segments {
    let segments = this.loaded.get(keyspaceId);
    if (segments === undefined) {
      segments = this.manifest.load(keyspaceId);
      const partition = partitionOfKeyspace(keyspaceId);
      // If corruption hides all segments of a keyspace, only the key table can reveal that.
      if (segments.isEmpty && this.tableOf(keyspaceId).nextPartition(partition - 1) === partition) {
        throw new RowOrderError();
      }
      this.loaded.set(keyspaceId, segments);
      this.loadCount++;
    }
    return segments;
  }

  private tableOf(keyspaceId: KeyspaceId): KeyTable {
    return this.keys[spaceOf(keyspaceId)];
  }

  // --------------------------------------------------------------------------- Reading single keys

  get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {
    const keyHash = hashOfKey(keyspaceId, key);
    if (this.loaded.get(keyspaceId)?.mayHave(key, keyHash) === false) return null;
    const bytes = this.tableOf(keyspaceId).getWithValue(keyspaceId, key);
    if (bytes === null) return this.confirmAbsent(keyspaceId, key, keyHash);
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
    const segments = this.loaded.get(keyspaceId);
    if (segments?.isEmpty === true) return null;
    const keyHash = hashOfKey(keyspaceId, key);
    if (segments?.mayHave(key, keyHash) === false) return null;
    const bytes = this.tableOf(keyspaceId).get(keyspaceId, key);
    if (bytes === null) return this.confirmAbsent(keyspaceId, key, keyHash);
    return this.outlineIn(keyspaceId, {
      key,
      keyHash,
      bytes,
      start: 0,
      end: bytes.length,
      valueId: 0,
    });
  }

  remainsOf(keyspaceId: KeyspaceId, key: RecordKey): RecordRemains | null {
    const sealed = this.tableOf(keyspaceId).get(keyspaceId, key);
    return sealed && remainsOfRow(keyspaceId, key, sealed);
  }

  /** True if the part of the manifest that is in memory shows that a key is absent. */
  rulesOut(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    const segments = this.loaded.get(keyspaceId);
    if (segments === undefined) return false;
    return segments.isEmpty || !segments.mayHave(key, hashOfKey(keyspaceId, key));
  }

  /** Returns false if a key is certainly absent. It reads only the manifest. */
  mayHave(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    return this.segmentsOf(keyspaceId).mayHave(key, hashOfKey(keyspaceId, key));
  }

  /** Verifies that a key for which SQLite has found no row is not hidden by corruption. */
  private confirmAbsent(keyspaceId: KeyspaceId, key: RecordKey, keyHash: number): null {
    const segments = this.segmentsOf(keyspaceId);
    if (!segments.mayHave(key, keyHash)) return null;
    const rows = this.readSegment(keyspaceId, segments, segments.indexOf(key));
    if (rows.some((row) => row.key === key)) throw new RowOrderError();
    return null;
  }

  private readSegment(keyspaceId: KeyspaceId, segments: Segments, index: number): KeyRow[] {
    const listed = segments.fingerprints[index]!;
    if (listed === '') return [];
    const rows = this.tableOf(keyspaceId).readFrom(
      keyspaceId,
      segments.firstKeys[index]!,
      listed.length,
    );
    if (fingerprintsOf(rows) !== listed) throw new RowOrderError();
    return rows;
  }

  private outlineIn(keyspaceId: KeyspaceId, row: KeyRow): TableEntry {
    const isCorrupt =
      this.corruptKeys.size > 0 && this.corruptKeys.has(nameOf(keyspaceId, row.key));
    return isCorrupt ? { key: row.key, record: CORRUPT } : entryOf(row);
  }

  private forgetCorrupt(keyspaceId: KeyspaceId, key: RecordKey): void {
    if (this.corruptKeys.size > 0) this.corruptKeys.delete(nameOf(keyspaceId, key));
  }

  private rememberCorrupt(keyspaceId: KeyspaceId, key: RecordKey): void {
    if (this.corruptKeys.add(nameOf(keyspaceId, key)).size > CORRUPT_COUNT_MAX)
      throw new RowOrderError();
  }

  // -------------------------------------------------------------------------------------- Scanning

  /** Lists outlines. {@link withValues} completes them. */
  entries(keyspaceId: KeyspaceId, after: RecordKey | null, countMax: number): TableEntry[] {
    const rows = this.readPage(keyspaceId, { after, through: null }, countMax, 'ascending');
    return rows.map((row) => this.outlineIn(keyspaceId, row));
  }

  /** Opens a cursor on the outlines of one keyspace, and reads its first `countMax` rows. */
  openCursor(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
    through: RecordKey | null = null,
  ): ScanCursor {
    const rows = this.readPage(keyspaceId, { after, through }, countMax, order);
    return new PagedCursor(this.pagedLayer(order, through), keyspaceId, rows, countMax);
  }

  private pagedLayer(order: KeyOrder, through: RecordKey | null): PagedLayer<KeyRow> {
    return {
      readAfter: (keyspaceId, after, countMax) =>
        this.readPage(keyspaceId, { after, through }, countMax, order),
      decode: (keyspaceId, row) => this.outlineIn(keyspaceId, row),
    };
  }

  private readPage(
    keyspaceId: KeyspaceId,
    interval: KeyInterval,
    countMax: number,
    order: KeyOrder,
  ): KeyRow[] {
    const { after, through } = interval;
    const segments = this.segmentsOf(keyspaceId);
    if (segments.isEmpty || countMax === 0) return [];
    if (after !== null && through !== null && !isBefore(after, through, order)) return [];
    const rowCountMax = rowCountOf(interval, countMax);
    // Each bound costs SQLite a search, which is wasted on a bound that the page cannot reach.
    const isFar =
      after !== null && through !== null && segments.hasKeysBetween(after, through, rowCountMax);
    const rows = this.tableOf(keyspaceId).readWithNeighbors(
      keyspaceId,
      { after, through: isFar ? null : through },
      rowCountMax,
      order,
    );
    return verifiedPage(segments, rows, interval, countMax, order);
  }

  /** Replaces the outlines among these entries with their complete records. */
  withValues(keyspaceId: KeyspaceId, entries: TableEntry[]): StoreEntry[] {
    const references = entries.map(({ complete }) => complete).filter((one) => one !== undefined);
    if (references.length === 0) return entries;
    const records = this.values.read(references);
    let index = 0;
    return entries.map((entry) => {
      if (entry.complete === undefined) return entry;
      const record = records[index++]!;
      if (record === CORRUPT) this.rememberCorrupt(keyspaceId, entry.key);
      return { key: entry.key, record };
    });
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    const first = keyspaceIdOf(space, 0 as PartitionId);
    const next = this.manifest.nextKeyspace(first + (after ?? -1));
    const listed = next === null || next >= first + PARTITION_COUNT_MAX ? null : next - first;
    const found = this.keys[space].nextPartition(after ?? -1);
    if (found !== listed) throw new RowOrderError();
    return found;
  }

  // ----------------------------------------------------------------------- Reading many partitions

  /** Opens a cursor on each partition of a scan. One statement reads the first rows of all. */
  openCursors(scan: StoreScan): ScanCursor[] {
    const { from, to, order } = scan;
    const partitions = scan.partitions.filter((partition) => !this.segmentsOf(partition).isEmpty);
    if (partitions.length === 0) return [];
    const [start, end] = order === 'ascending' ? [from, to] : [to, from];
    const count = firstReadCount(scan.countMax, partitions.length);
    const needsEnd =
      count > OVERRUN_COUNT_MAX &&
      partitions.some((partition) => !this.segmentsOf(partition).hasKeysBetween(from, to, count));
    const interval = { after: start, through: needsEnd ? end : null };
    const layer = this.pagedLayer(order, end);
    const rowCount = rowCountOf(interval, count);
    // The statement for one partition encodes its rows more cheaply.
    const found =
      partitions.length === 1
        ? [this.keys.records.readWithNeighbors(partitions[0]!, interval, rowCount, order)]
        : this.batches.readWithNeighbors(partitions, interval, rowCount, order);
    return partitions.map((partition, index) => {
      const rows = found[index]!;
      const page = verifiedPage(this.segmentsOf(partition), rows, interval, count, order);
      // The interval excludes its start, so the row of `from` is the neighbor before it.
      if (order === 'ascending' && rows[0]!.key === from) page.unshift(rows[0]!);
      return new PagedCursor(layer, partition, page, count);
    });
  }

  getOutlines(keys: readonly PartitionKey[]): (PartitionEntry | null)[] {
    // The manifest rules out most absent keys, such as those that a bulk load is about to write.
    const candidates = keys.filter(
      ({ partition, key }) =>
        this.loaded.get(partition)?.mayHave(key, hashOfKey(partition, key)) !== false,
    );
    const rows = this.batches.getRows(candidates);
    let next = 0;
    return keys.map((wanted) => {
      if (wanted !== candidates[next]) return null;
      const { partition, key } = wanted;
      const row = rows[next++]!;
      if (row === null) return this.confirmAbsent(partition, key, hashOfKey(partition, key));
      return inPartition(partition, this.outlineIn(partition, row));
    });
  }

  readValues(entries: readonly SeparateEntry[]): StoreEntry['record'][] {
    const records = this.values.read(entries.map(({ complete }) => complete));
    entries.forEach(({ partition, key }, index) => {
      if (records[index] === CORRUPT) this.rememberCorrupt(partition, key);
    });
    return records;
  }

  // --------------------------------------------------------------------------------------- Writing

  /**
   * Applies changes that are sorted by keyspace ID and key. Call this in a transaction, and call
   * {@link onRollback} if that transaction fails.
   */
  write(changes: readonly TableChange[]): void {
    for (let next = 0; next < changes.length; ) next = this.writeSegment(changes, next);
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
    this.loaded.clear();
  }

  /**
   * Applies the changes that belong to the same segment as the one at `start`.
   *
   * @returns the index of the next change
   */
  private writeSegment(changes: readonly TableChange[], start: number): number {
    const { keyspaceId } = changes[start]!;
    const segments = this.segmentsOf(keyspaceId);
    const index = segments.indexOf(changes[start]!.key);
    const endKey = segments.firstKeys[index + 1];
    const rows = this.readSegment(keyspaceId, segments, index);
    const keys: HashedKey[] = [];
    const added: NewRow[] = [];
    let haveKeysChanged = false;
    let [next, nextRow] = [start, 0];
    for (; changes[next]?.keyspaceId === keyspaceId; next++) {
      const change = changes[next]!;
      const { key, record } = change;
      if (endKey !== undefined && key >= endKey) break;
      while (nextRow < rows.length && rows[nextRow]!.key < key) keys.push(rows[nextRow++]!);
      const old = rows[nextRow]?.key === key ? rows[nextRow++]! : null;
      const isKept = record === CORRUPT || !isRemoval(record);
      if (isKept && old === null && record !== CORRUPT) {
        const row = { key, keyHash: hashOfKey(keyspaceId, key), record, valueId: 0 };
        added.push(row);
        keys.push(row);
      } else if (isKept) keys.push(this.putRow(change, old));
      else if (old !== null) this.removeRow(keyspaceId, old);
      haveKeysChanged ||= isKept !== (old !== null);
      this.forgetCorrupt(keyspaceId, key);
    }
    this.values.insert(added.filter(({ record }) => record.length > INLINE_BYTES_MAX));
    this.tableOf(keyspaceId).insert(keyspaceId, added);
    if (haveKeysChanged)
      this.manifest.replace(keyspaceId, segments, index, keys.concat(rows.slice(nextRow)));
    return next;
  }

  private putRow(
    { keyspaceId, key, record, remains = NO_BYTES }: TableChange,
    old: KeyRow | null,
  ): HashedKey {
    const keyHash = old?.keyHash ?? hashOfKey(keyspaceId, key);
    const hasOldValue = old !== null && old.valueId !== 0;
    const hasValue = record !== CORRUPT && record.length > INLINE_BYTES_MAX;
    if (hasOldValue && !hasValue) this.values.remove(old);
    if (record === CORRUPT) {
      this.tableOf(keyspaceId).putSealed(keyspaceId, key, 0, remains);
      return { key, keyHash };
    }
    const row = { key, keyHash, record, valueId: 0 };
    if (hasValue && hasOldValue) {
      this.values.update(old, record);
      row.valueId = old.valueId;
    } else if (hasValue) this.values.insert([row]);
    this.tableOf(keyspaceId).put(keyspaceId, row);
    return row;
  }

  private removeRow(keyspaceId: KeyspaceId, row: KeyRow): void {
    if (row.valueId !== 0) this.values.remove(row);
    this.tableOf(keyspaceId).remove(keyspaceId, row.key);
  }
}

function nameOf(keyspaceId: KeyspaceId, key: RecordKey): string {
  return `${keyspaceId} ${key}`;
}
