/**
 * Reads the content of a node's store from a copy of its files (`workers/store/store-copy.ts`). A copy
 * is needed because SQLite cannot read a file with a write-ahead log without writing beside it.
 *
 * Invariant: values never leave this file, and keys only in the form that {@link nameOf} gives them.
 */
import { setImmediate } from 'node:timers/promises';
import type Database from 'better-sqlite3';
import { findItem } from '../../lib/api/map/item.ts';
import { type PartitionId, type RecordKey, splitRecordKey } from '../../lib/core/base/address.ts';
import { MalformedError } from '../../lib/core/base/bytes.ts';
import { describeNames } from '../../lib/core/base/key.ts';
import { decodeVersionSet, expiryOf, siblingCount } from '../../lib/core/clock/version-set.ts';
import { isRemoval } from '../../lib/core/store/layers.ts';
import { ObjectBuffer } from '../../lib/core/store/object-buffer.ts';
import { partitionOfPlace, placeOf, type SpaceName, spaceOf } from '../../lib/core/store/place.ts';
import { OrderedTables } from '../store/ordered-tables.ts';
import { checkPages } from '../store/store-file.ts';
import type { JournalRow } from '../wal/commit-log.ts';
import { type JournalContent, replay } from '../wal/read-journal.ts';

/** Rows that are read before the signal is checked again. */
const SLICE_COUNT = 4096;

/** Damaged rows that are listed by name. Further ones are only counted. */
const NAMED_COUNT_MAX = 20;

/** A damaged row. */
interface CorruptRow {
  readonly partition: number;
  /** The names of the bucket or map and of the key, percent-encoded, with a slash between them. */
  readonly key: string;
}

/** The content of an ordered table together with the journal's rows for it. */
interface SpaceContent {
  /** Records that the node holds: the sound rows of the table, after the changes in the journal. */
  readonly count: number;
  /** The size of these records and their keys. */
  readonly bytes: number;
  readonly tableCount: number;
  /** Keys that the journal writes or removes. */
  readonly journalCount: number;
  readonly damagedCount: number;
  /** The first of these rows. */
  readonly damaged: readonly CorruptRow[];
}

/** A bucket that has records in the store. */
interface BucketContent {
  readonly bucket: string;
  /** Records that are neither deleted nor expired. */
  readonly count: number;
}

/** The same for a map. */
interface MapContent {
  readonly map: string;
  readonly count: number;
}

export interface StoreContent {
  /** The rows of the journal that are not in the ordered tables yet. */
  readonly journal: Omit<JournalContent, 'lastNumber'> & { readonly lastSeq: number };
  readonly spaces: Readonly<Record<SpaceName, SpaceContent>>;
  /** Partitions that have records in the store. */
  readonly partitionCount: number;
  /** Deleted keys that are still stored. */
  readonly tombstoneCount: number;
  /** Records whose last value has expired, and that are still stored. */
  readonly expiredCount: number;
  /** The largest number of siblings in a record. */
  readonly siblingCountMax: number;
  /** Sorted by name. */
  readonly buckets: readonly BucketContent[];
  /** Sorted by name. */
  readonly maps: readonly MapContent[];
  /** Transactions that were under way. They end when the cluster is opened and a map is used. */
  readonly transactionCount: number;
}

/**
 * Reads the whole of an open store file.
 *
 * @param journal What is not in the tables yet.
 * @throws {DamagedFileError} if SQLite finds damaged pages
 */
export async function readContent(
  database: Database.Database,
  writtenNumber: number,
  journalRows: Iterable<JournalRow>,
  signal: AbortSignal,
): Promise<StoreContent> {
  checkPages(database);
  const buffer = new ObjectBuffer();
  const { lastNumber: lastSeq, ...journal } = replay(journalRows, writtenNumber, buffer);
  const tables = new OrderedTables(database);
  const versions = new VersionTally();
  const read = (space: SpaceName) => readSpace(space, tables, buffer, versions, signal);
  let spaces: StoreContent['spaces'];
  try {
    spaces = {
      records: await read('records'),
      hints: await read('hints'),
      notes: await read('notes'),
    };
  } finally {
    tables.runs.close();
  }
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
    transactionCount,
  };
}

async function readSpace(
  space: SpaceName,
  tables: OrderedTables,
  buffer: ObjectBuffer,
  versions: VersionTally,
  signal: AbortSignal,
): Promise<SpaceContent> {
  const tally = new SpaceTally(space, versions);
  for (const row of tables.rows(space)) {
    if (++tally.tableCount % SLICE_COUNT === 0) await yieldToEventLoop(signal);
    const key = row.key.toString('latin1') as RecordKey;
    const { partition, record } = row;
    // A record that the journal replaces may be half gone here, and that is no damage.
    if (buffer.get(placeOf(space, partition as PartitionId), key) !== null) continue;
    if (record === null) tally.addCorrupt(partition, key);
    else tally.add(partition, key, record);
  }
  for (const place of buffer.places().filter((candidate) => spaceOf(candidate) === space)) {
    for (const key of buffer.sortedKeys(place)) {
      if (++tally.journalCount % SLICE_COUNT === 0) await yieldToEventLoop(signal);
      const record = buffer.get(place, key)!;
      if (!isRemoval(record)) tally.add(partitionOfPlace(place), key, record);
    }
  }
  return tally.content();
}

/** Lets the event loop run, so that a signal to stop can arrive. */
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
    this.count++;
    this.bytes += key.length + record.length;
  }

  addCorrupt(partition: number, key: RecordKey): void {
    this.damagedCount++;
    if (this.damaged.length === NAMED_COUNT_MAX) return;
    this.damaged.push({ partition, key: nameOf(this.space, key) });
  }

  content(): SpaceContent {
    const { count, bytes, tableCount, journalCount, damagedCount, damaged } = this;
    return { count, bytes, tableCount, journalCount, damagedCount, damaged };
  }
}

/** Counts versions, tombstones and buckets in the node's own records. */
class VersionTally {
  readonly partitions = new Set<number>();
  tombstoneCount = 0;
  expiredCount = 0;
  siblingCountMax = 0;
  transactionCount = 0;
  private readonly counts = { bucket: new Map<string, number>(), map: new Map<string, number>() };
  private readonly nowMs = Date.now();

  /** @returns `false` if the record cannot be decoded */
  add(partition: number, key: RecordKey, record: Uint8Array): boolean {
    try {
      const set = decodeVersionSet(record);
      const expiryMs = expiryOf(set);
      if (expiryMs > this.nowMs) this.count(key);
      else if (expiryMs === 0 || isDeletedItem(key, record)) this.tombstoneCount++;
      else this.expiredCount++;
      this.siblingCountMax = Math.max(this.siblingCountMax, siblingCount(set));
      this.partitions.add(partition);
      return true;
    } catch (error) {
      if (error instanceof MalformedError) return false;
      throw error;
    }
  }

  private count(recordKey: RecordKey): void {
    const { kind, name } = splitRecordKey(recordKey);
    if (kind === 'transaction') this.transactionCount++;
    if (kind !== 'bucket' && kind !== 'map') return;
    this.counts[kind].set(name, (this.counts[kind].get(name) ?? 0) + 1);
  }

  /** The names that have records, sorted, and how many records each of them has. */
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
 * A key in a form that is safe to print: it cannot move the cursor, end a line, or be mistaken for
 * other text.
 */
function nameOf(space: SpaceName, key: RecordKey): string {
  return space === 'notes' ? percentEncode(key) : describeNames(key, percentEncode);
}

/**
 * Encodes each byte of a binary string by itself, so that keys which are not valid UTF-8 can be
 * shown too.
 */
function percentEncode(text: string): string {
  return text.replace(
    /[^A-Za-z0-9._~-]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  );
}
