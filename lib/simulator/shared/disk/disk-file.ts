/**
 * The simulated database file of a store: its tables, its metadata, and a write-ahead log (WAL) of
 * the most recent commits. Each commit keeps the records that it replaced, so a fault can lose
 * commits by undoing them from the end of the log.
 *
 * @example
 * // The log has commits 7, 8 and 9, and only 7 was fsynced.
 * file.losePower(random); // leaves 7, or 7 and 8, or all three
 *
 * Invariants:
 * 1. The log has no gaps: if a commit is present, so are all earlier ones. Only
 *    {@link DiskFile.damageCommit} creates a gap, which the file reports when it is opened.
 * 2. A power loss never discards fsynced data. Metadata is always durable.
 * 3. The log holds at most {@link LOG_COUNT_MAX} commits.
 */
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import type { Prng } from '../../../core/base/prng.ts';
import { isEpochRow } from '../../../core/store/epoch-keys.ts';
import { bySpace, type SpaceName } from '../../../core/store/keyspace-id.ts';
import type { SessionMeta } from '../../../core/store/opening.ts';
import { CORRUPT, type StoredRecord } from '../../../core/store/partition-store.ts';
import { CorruptValue, RecordTable } from './record-table.ts';
import { hasSeparateValue } from './separate-values.ts';
import { SimulatedMarkFile } from './simulated-mark-file.ts';

/** A record that a commit wrote or removed. */
export interface CommittedPut {
  /** The part of the store that holds the record, such as its records or its hints. */
  readonly space: SpaceName;
  /** The ring partition of the key. */
  readonly partition: PartitionId;
  /** The record's internal key. */
  readonly key: RecordKey;
  /** The record that was written, or `null` if it was removed. */
  readonly record: Uint8Array | null;
  /** The previous record, which is kept so that the write can be undone. */
  readonly previous: StoredRecord;
  /** The intact previous record, if only its value was corrupt and the node had not noticed that. */
  readonly original?: Uint8Array;
}

type RecordTables = Readonly<Record<SpaceName, RecordTable>>;

interface Commit {
  readonly puts: readonly CommittedPut[];
  /**
   * True if the commit's log row fails its checksum. Its puts are lost, but later commits are not.
   */
  readonly isCorrupt: boolean;
  /** The number of the last fsynced commit at the time when this commit was written. */
  readonly syncedNumber: number;
}

/** The number of commits in the log that triggers a checkpoint, which makes all of them durable. */
const LOG_COUNT_MAX = 256;

/**
 * The number of commits that stay in the log after a checkpoint, so that faults can still corrupt
 * some.
 */
const LOG_COUNT_KEPT = 64;

/**
 * The simulated file of one store. Its tables can also contain puts that the node has not committed
 * yet.
 */
export class DiskFile {
  readonly nodeId: string;
  readonly tables: RecordTables;
  /** True if the file's header or metadata is unreadable. */
  isDamaged = false;
  /** True if the file was rebuilt with gaps, and has not been opened since. */
  isSalvaged = false;
  meta: SessionMeta;
  private log: Commit[] = [];
  /** The number of the last commit that a checkpoint has removed from the log. */
  private originNumber = 0;
  /** The number of the last commit that is guaranteed to survive a power loss. */
  durableNumber = 0;
  /**
   * Incremented when the log is truncated. This invalidates fsyncs in flight, because commit
   * numbers are reused.
   */
  private generation = 0;

  /** Creates a file whose initial contents are durable. */
  constructor(
    nodeId: string,
    meta: SessionMeta,
    tables: RecordTables = bySpace(() => new RecordTable()),
  ) {
    this.nodeId = nodeId;
    this.tables = tables;
    this.meta = meta;
  }

  get commitNumber(): number {
    return this.originNumber + this.log.length;
  }

  get damagedCount(): number {
    return this.log.filter(({ isCorrupt: isDamaged }) => isDamaged).length;
  }

  /**
   * Appends a commit to the log. Its puts must already be in the tables, and must not be modified
   * afterward.
   */
  commit(puts: readonly CommittedPut[]): void {
    this.log.push({ puts, isCorrupt: false, syncedNumber: this.durableNumber });
    if (this.log.length >= LOG_COUNT_MAX) this.checkpoint(LOG_COUNT_KEPT);
  }

  sync(): void {
    this.durableNumber = this.commitNumber;
  }

  /**
   * Starts an fsync of all commits so far.
   * @returns a function that completes the fsync. It does nothing if the log was truncated in
   * between.
   */
  beginSync(): () => void {
    const { commitNumber, generation } = this;
    return () => {
      if (generation === this.generation)
        this.durableNumber = Math.max(this.durableNumber, commitNumber);
    };
  }

  /** Makes all commits durable, and trims the log to the newest `keptCount`. */
  checkpoint(keptCount: number): void {
    this.sync();
    const droppedCount = Math.max(0, this.log.length - keptCount);
    this.log = this.log.slice(droppedCount);
    this.originNumber += droppedCount;
  }

  undo(puts: readonly CommittedPut[]): void {
    for (let index = puts.length - 1; index >= 0; index--) {
      const { space, partition, key, previous } = puts[index]!;
      this.tables[space].set(partition, key, previous);
    }
  }

  /**
   * Discards a random number of the commits that were not fsynced, newest first.
   * @returns the number of commits lost
   */
  losePower(random: Prng): number {
    return this.cut(this.durableNumber + random.int(this.commitNumber - this.durableNumber + 1));
  }

  /**
   * Discards a random commit in the log and all later ones, even if they were fsynced.
   * @returns the number of commits lost
   */
  cutLog(random: Prng): number {
    const last = this.log.findLastIndex(({ isCorrupt: isDamaged }) => !isDamaged);
    return last === -1 ? 0 : this.cut(this.originNumber + random.int(last + 1));
  }

  /**
   * Discards all commits after number `end`, and returns how many were lost. Corrupt commits at the
   * new tail are discarded too, because they are indistinguishable from the end of the log.
   */
  private cut(end: number): number {
    const { commitNumber } = this;
    this.truncate(end);
    while (this.log.at(-1)?.isCorrupt) this.log.pop();
    this.sync();
    return commitNumber - this.commitNumber;
  }

  private truncate(end: number): void {
    this.generation++;
    while (this.commitNumber > end) this.undo(this.log.pop()!.puts);
  }

  /**
   * Corrupts a random commit in the log. Its puts are lost, and so are the GC epochs of later commits.
   * @returns the number of commits lost
   */
  damageCommit(random: Prng): number {
    const intact = [...this.log.keys()].filter((index) => !this.log[index]!.isCorrupt);
    if (intact.length === 0) return 0;
    const corrupt = random.pick(intact);
    if (corrupt === intact.at(-1)) return this.cut(this.originNumber + corrupt);
    const later = this.log.slice(corrupt);
    this.truncate(this.originNumber + corrupt);
    for (const [index, commit] of later.entries()) {
      const isDamaged = commit.isCorrupt || index === 0;
      this.log.push({ ...commit, puts: isDamaged ? [] : this.redo(commit), isCorrupt: isDamaged });
    }
    this.sync();
    return 1;
  }

  /**
   * Simulates crash recovery by truncating the write-ahead log at the first corrupt commit. Commits
   * that are known to have been fsynced are exempt (see `knownDurableNumber`). Call this when the
   * file is opened.
   */
  endAtUnsynced(knownNumber: number): void {
    const intact = this.log.filter(({ isCorrupt: isDamaged }) => !isDamaged);
    const syncedNumber = Math.max(knownNumber, ...intact.map((commit) => commit.syncedNumber));
    const end = this.log.findIndex(
      ({ isCorrupt: isDamaged }, index) => isDamaged && this.originNumber + index >= syncedNumber,
    );
    if (end !== -1) this.cut(this.originNumber + end);
  }

  private redo({ puts }: Commit): CommittedPut[] {
    const replayed = puts.filter(({ space, key }) => !isEpochRow(space, key));
    return replayed.map((put) => ({
      ...put,
      previous: this.tables[put.space].set(put.partition, put.key, put.record),
    }));
  }

  /**
   * Corrupts a random record. If its value is stored apart from its key, its outline stays intact.
   * @returns the record's location, or `null` if the table is empty
   */
  rotRecord(
    random: Prng,
    space: SpaceName = 'records',
  ): { partition: PartitionId; key: RecordKey } | null {
    const table = this.tables[space];
    if (table.count === 0) return null;
    const found = table.locate(random.int(table.count));
    const record = table.get(found.partition, found.key);
    const isSeparate = record instanceof Uint8Array && hasSeparateValue(found.key, record);
    table.set(found.partition, found.key, isSeparate ? new CorruptValue(record) : CORRUPT);
    return found;
  }

  /**
   * Returns a durable snapshot of the file. This is cheap, because {@link RecordTable} is
   * copy-on-write.
   */
  fork(): DiskFile {
    const { records, hints, notes } = this.tables;
    const tables = { records: records.fork(), hints: hints.fork(), notes: notes.fork() };
    const copy = new DiskFile(this.nodeId, this.meta, tables);
    copy.isDamaged = this.isDamaged;
    copy.isSalvaged = this.isSalvaged;
    copy.log = [...this.log];
    copy.originNumber = this.originNumber;
    copy.sync();
    return copy;
  }
}

/**
 * The contents of a simulated disk: the store's file, and the high-water mark file that holds the
 * number of the store's last commit.
 */
export interface DiskFiles {
  file: DiskFile | null;
  mark: SimulatedMarkFile;
  /** True if the disk is full, so all writes fail. */
  isFull: boolean;
}

export function createFiles(): DiskFiles {
  return { file: null, mark: new SimulatedMarkFile(null), isFull: false };
}
