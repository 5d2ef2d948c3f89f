/**
 * Reads and summarizes the content of a node's store from a copy of its files
 * (`workers/storage/store/store-copy.ts`). The copy is needed because SQLite cannot read a database in WAL
 * mode without writing files next to it.
 *
 * Invariant: this file never exposes values, and exposes keys only as encoded by {@link nameOf}.
 */
import { setImmediate } from 'node:timers/promises';
import type Database from 'better-sqlite3';
import { type IndexState, indexStateOf } from '../../../lib/cluster/failed-indexes.ts';
import {
  INDEXED_PREFIX,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../../lib/core/base/address.ts';
import { MalformedError } from '../../../lib/core/base/bytes.ts';
import { describeNames } from '../../../lib/core/base/item-key.ts';
import { decodeVersionSet, expiryOf, siblingCount } from '../../../lib/core/clock/version-set.ts';
import { gapOfEntry, isAmnesiaEntry } from '../../../lib/core/store/gaps.ts';
import {
  bySpace,
  partitionOfKeyspace,
  type SpaceName,
  spaceOf,
} from '../../../lib/core/store/keyspace-id.ts';
import { CORRUPT, type StoreEntry } from '../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../lib/core/store/removal-marker.ts';
import { findItem } from '../../../lib/maps/contract/format/item.ts';
import { LegacyReader } from '../store/legacy/legacy-reader.ts';
import { checkPages } from '../store/store-file.ts';
import { formatOf, MANIFEST_FORMAT_VERSION } from '../store/store-format.ts';
import type { StoreMeta } from '../store/store-meta.ts';
import { readTables } from '../store/tables/read-tables.ts';
import { RecordTables, type TableChange } from '../store/tables/record-tables.ts';
import { findStaleGaps, replayedStore } from '../store/tree-check.ts';
import { runBlocking } from '../wal/disk-steps.ts';
import { LogIndex } from '../wal/log-index.ts';
import type { WalRow } from '../wal/logged-rows.ts';
import { replay, type WalContent } from '../wal/wal-replay.ts';

/** The number of rows to read between checks of the abort signal. */
const SLICE_COUNT = 4096;

/** The maximum number of corrupt rows that are listed by key. Further ones are only counted. */
const NAMED_COUNT_MAX = 20;

/** The location of a corrupt row. */
interface CorruptRow {
  readonly partition: number;
  /** The name of the bucket or map and the key, each percent-encoded and separated by a slash. */
  readonly key: string;
}

/**
 * A summary of one sorted table, combined with its changes in the write-ahead log (`journal` in the
 * report).
 */
interface SpaceContent {
  /**
   * The number of records that the node holds: the table's intact rows after the write-ahead log is
   * applied.
   */
  readonly count: number;
  /** The total size of the records and their keys, in bytes. */
  readonly bytes: number;
  readonly tableCount: number;
  /** The number of keys that the write-ahead log writes or removes. */
  readonly journalCount: number;
  readonly damagedCount: number;
  /** The first corrupt rows, up to {@link NAMED_COUNT_MAX}. */
  readonly damaged: readonly CorruptRow[];
}

/** A bucket that has records in the store. */
interface BucketContent {
  readonly bucket: string;
  /** The number of records that are neither deleted nor expired. */
  readonly count: number;
}

/** A map that has records in the store, with the number of its live records. */
interface MapContent {
  readonly map: string;
  readonly count: number;
}

export interface StoreContent {
  /** A summary of the rows in the write-ahead log that are not in the sorted tables yet. */
  readonly journal: Omit<WalContent, 'lastNumber'> & { readonly lastSeq: number };
  readonly spaces: Readonly<Record<SpaceName, SpaceContent>>;
  /** The number of partitions that have records in the store. */
  readonly partitionCount: number;
  /** The number of deleted keys whose tombstones are still stored. */
  readonly tombstoneCount: number;
  /** The number of records that are still stored although their last value has expired. */
  readonly expiredCount: number;
  /** The largest number of siblings in a record. */
  readonly siblingCountMax: number;
  /** The buckets that have live records, sorted by name. */
  readonly buckets: readonly BucketContent[];
  /** The maps that have live records, sorted by name. */
  readonly maps: readonly MapContent[];
  readonly indexStates: readonly IndexState[];
  /**
   * The number of transactions that were in flight. They are completed when the cluster is next
   * opened and a map is used.
   */
  readonly transactionCount: number;
  /** The number of keys and key ranges that the node has lost to corruption, and not repaired yet. */
  readonly gapCount: number;
  /** The number of keys and key ranges that differ from the Merkle trees saved at shutdown. */
  readonly staleCount: number;
  /** True if the node has lost commits earlier, and has not restored them from other nodes yet. */
  readonly isRebuilding: boolean;
}

/**
 * Reads an open store file completely, and returns a summary of its content.
 *
 * @param journalRows The rows of the write-ahead log that are not in the tables yet.
 * @throws if SQLite finds corrupt pages
 */
export async function readContent(
  database: Database.Database,
  { writtenNumber, incarnation, isClean }: StoreMeta,
  journalRows: Iterable<WalRow>,
  signal: AbortSignal,
): Promise<StoreContent> {
  checkPages(database);
  const logged = new LogIndex();
  const { lastNumber: lastSeq, ...journal } = runBlocking(
    replay(journalRows, writtenNumber, logged),
  );
  const versions = new VersionTally();
  const isCurrent = formatOf(database) >= MANIFEST_FORMAT_VERSION;
  const flushed = isCurrent
    ? readTables(new RecordTables(database))
    : new LegacyReader(database).records();
  const spaces = await readSpaces(flushed, logged, versions, signal);
  let staleCount = 0;
  // The tables of an unclosed store may have a part of later commits whose log is lost.
  if (isCurrent && isClean && journal.damagedCount === 0) {
    const state = { incarnation, commitNumber: lastSeq };
    const store = replayedStore(new RecordTables(database), logged, state);
    staleCount = (await runInSlices(findStaleGaps(store), signal)).length;
  }
  logged.release();
  const { partitions, tombstoneCount, expiredCount, siblingCountMax, transactionCount } = versions;
  return {
    journal: { ...journal, lastSeq },
    spaces,
    partitionCount: partitions.size,
    tombstoneCount,
    expiredCount,
    siblingCountMax,
    buckets: versions.namesOf('bucket').map(([bucket, count]) => ({ bucket, count })),
    maps: versions.namesOf('map').map(([map, count]) => ({ map, count })),
    indexStates: versions.indexStates,
    transactionCount,
    gapCount: versions.gapCount,
    staleCount,
    isRebuilding: versions.isRebuilding,
  };
}

async function readSpaces(
  flushed: Iterable<TableChange>,
  logged: LogIndex,
  versions: VersionTally,
  signal: AbortSignal,
): Promise<StoreContent['spaces']> {
  const tallies = bySpace((space) => new SpaceTally(space, versions));
  for (const { keyspaceId, key, record } of flushed) {
    const tally = tallies[spaceOf(keyspaceId)];
    if (++tally.tableCount % SLICE_COUNT === 0) await yieldToEventLoop(signal);
    // A table row is skipped if the write-ahead log has a newer record for its key. Such a row may
    // be partly overwritten, which is not corruption.
    if (logged.has(keyspaceId, key)) continue;
    if (record === CORRUPT) tally.addCorrupt(partitionOfKeyspace(keyspaceId), key);
    else tally.add(partitionOfKeyspace(keyspaceId), key, record);
  }
  for (const { keyspaceId, key } of logged.sorted.keys()) {
    const tally = tallies[spaceOf(keyspaceId)];
    if (++tally.journalCount % SLICE_COUNT === 0) await yieldToEventLoop(signal);
    const record = logged.get(keyspaceId, key)!;
    if (!isRemoval(record)) tally.add(partitionOfKeyspace(keyspaceId), key, record);
  }
  return bySpace((space) => tallies[space].content());
}

/** Runs a procedure that yields after each row, and checks the abort signal periodically. */
export async function runInSlices<Result>(
  steps: Generator<undefined, Result>,
  signal: AbortSignal,
): Promise<Result> {
  for (let count = 1; ; count++) {
    const step = steps.next();
    if (step.done) return step.value;
    if (count % SLICE_COUNT === 0) await yieldToEventLoop(signal);
  }
}

/** Lets the event loop run, so that an abort signal can be delivered, and throws if it was. */
async function yieldToEventLoop(signal: AbortSignal): Promise<void> {
  await setImmediate();
  signal.throwIfAborted();
}

class SpaceTally {
  tableCount = 0;
  journalCount = 0;
  private count = 0;
  private bytes = 0;
  private damagedCount = 0;
  private readonly damaged: CorruptRow[] = [];
  private readonly space: SpaceName;
  private readonly versions: VersionTally;

  constructor(space: SpaceName, versions: VersionTally) {
    this.space = space;
    this.versions = versions;
  }

  add(partition: number, key: RecordKey, record: Uint8Array): void {
    if (this.space === 'records' && !this.versions.add(partition, key, record)) {
      this.addCorrupt(partition, key);
      return;
    }
    this.observeMetadata(partition, { key, record });
    this.count++;
    this.bytes += key.length + record.length;
  }

  addCorrupt(partition: number, key: RecordKey): void {
    this.observeMetadata(partition, { key, record: CORRUPT });
    this.damagedCount++;
    if (this.damaged.length === NAMED_COUNT_MAX) return;
    this.damaged.push({ partition, key: nameOf(this.space, key) });
  }

  private observeMetadata(partition: number, entry: StoreEntry): void {
    if (this.space !== 'notes') return;
    if (gapOfEntry(partition as PartitionId, entry) !== null) this.versions.gapCount++;
    this.versions.isRebuilding ||= isAmnesiaEntry(entry);
  }

  content(): SpaceContent {
    const { count, bytes, tableCount, journalCount, damagedCount, damaged } = this;
    return { count, bytes, tableCount, journalCount, damagedCount, damaged };
  }
}

/** Counts versions, tombstones and buckets in the node's own records. */
class VersionTally {
  readonly partitions = new Set<number>();
  readonly indexStates: IndexState[] = [];
  tombstoneCount = 0;
  expiredCount = 0;
  siblingCountMax = 0;
  transactionCount = 0;
  gapCount = 0;
  isRebuilding = false;
  private readonly counts = { bucket: new Map<string, number>(), map: new Map<string, number>() };
  private readonly nowMs = Date.now();

  /** Counts a record. Returns `false` if it cannot be decoded. */
  add(partition: number, key: RecordKey, record: Uint8Array): boolean {
    try {
      const set = decodeVersionSet(record);
      if (key.startsWith(INDEXED_PREFIX)) this.indexStates.push(indexStateOf(key, record));
      const expiryMs = expiryOf(set);
      if (expiryMs > this.nowMs) this.count(key);
      else if (expiryMs === 0 || isDeletedItem(key, record)) this.tombstoneCount++;
      else this.expiredCount++;
      this.siblingCountMax = Math.max(this.siblingCountMax, siblingCount(set));
      this.partitions.add(partition);
      return true;
    } catch (error) {
      if (error instanceof MalformedError || error instanceof SyntaxError) return false;
      throw error;
    }
  }

  private count(recordKey: RecordKey): void {
    const { kind, name } = splitRecordKey(recordKey);
    if (kind === 'transaction') this.transactionCount++;
    if (kind !== 'bucket' && kind !== 'map') return;
    this.counts[kind].set(name, (this.counts[kind].get(name) ?? 0) + 1);
  }

  /**
   * Returns the sorted names of the buckets or maps that have live records, each with its record
   * count.
   */
  namesOf(kind: 'bucket' | 'map'): [name: string, count: number][] {
    return [...this.counts[kind]]
      .sort(([one], [other]) => (one < other ? -1 : 1))
      .map(([name, count]) => [Buffer.from(name, 'latin1').toString(), count]);
  }
}

/** True for a deleted item of a map, whose record looks like an expired one. */
function isDeletedItem(key: RecordKey, record: Uint8Array): boolean {
  return splitRecordKey(key).kind !== 'bucket' && findItem(record, true).value === null;
}

/**
 * Encodes a key so that it is safe to print: it cannot move the cursor, end a line, or be mistaken
 * for other text.
 */
function nameOf(space: SpaceName, key: RecordKey): string {
  return space === 'notes' ? percentEncode(key) : describeNames(key, percentEncode);
}

/**
 * Percent-encodes each byte of a binary string separately, so that keys that are not valid UTF-8
 * can be shown too.
 */
function percentEncode(text: string): string {
  return text.replace(
    /[^A-Za-z0-9._~-]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  );
}
