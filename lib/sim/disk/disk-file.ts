/**
 * The files of a simulated store: its tables and meta data, and a log of the last commits with what
 * each has replaced. A fault that loses commits undoes them from the end of the log.
 *
 * @example
 * // The log has commits 7 8 9, and 7 was synced.
 * file.losePower(random); // leaves 7, or 7 8, or 7 8 9
 *
 * Invariants:
 * 1. The log has no gaps: if a commit is there, so are all before it. Only
 *    {@link DiskFile.corruptCommit} makes one, and the file tells so when it is opened.
 * 2. Losing power takes nothing that was synced. Meta data is always synced.
 * 3. The log is no longer than {@link LOG_COUNT_MAX}.
 */

import type { PartitionId, RecordKey } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import { CORRUPT, type StoredRecord } from '../../core/store/contract.ts';
import type { SessionMeta } from '../../core/store/opening.ts';
import { bySpace, type SpaceName } from '../../core/store/place.ts';
import { RecordTable } from './record-table.ts';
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
}

type RecordTables = Readonly<Record<SpaceName, RecordTable>>;

interface Commit {
  readonly puts: readonly CommittedPut[];
  /**
   * The row of the commit fails its checksum: its puts are lost, those of later commits are not.
   */
  readonly isCorrupt: boolean;
  /** The last commit that was synced when this one was written. */
  readonly syncedNumber: number;
}

/** A log of this length is checkpointed, which makes all of it durable. */
const LOG_COUNT_MAX = 256;

/** Commits that stay in the log after a checkpoint, so that faults still find some to damage. */
const LOG_COUNT_KEPT = 64;

/** A store's file. Its tables may already have the puts of a turn that is not committed yet. */
export class DiskFile {
  readonly nodeId: string;
  readonly tables: RecordTables;
  /** The header or the meta data cannot be read. */
  isCorrupt = false;
  meta: SessionMeta;
  private log: Commit[] = [];
  /** The last commit that is no longer in the log. */
  private originNumber = 0;
  /** The last commit that survives a loss of power. */
  durableNumber = 0;
  /** Changes when the log is cut, because numbers then stand for other commits. */
  private generation = 0;

  /** A new file, durable. */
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
    return this.log.filter(({ isCorrupt }) => isCorrupt).length;
  }

  /** Logs a commit whose puts are in the tables. They must not change afterwards. */
  commit(puts: readonly CommittedPut[]): void {
    this.log.push({ puts, isCorrupt: false, syncedNumber: this.durableNumber });
    if (this.log.length >= LOG_COUNT_MAX) this.checkpoint(LOG_COUNT_KEPT);
  }

  sync(): void {
    this.durableNumber = this.commitNumber;
  }

  /**
   * Begins a sync of what is written by now.
   *
   * @returns a function that ends it, and does nothing if the log was cut meanwhile
   */
  beginSync(): () => void {
    const { commitNumber, generation } = this;
    return () => {
      if (generation === this.generation)
        this.durableNumber = Math.max(this.durableNumber, commitNumber);
    };
  }

  /** Syncs the file and shortens the log. */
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
   * Loses a random number of the commits that were not synced, the newest ones.
   *
   * @returns commits lost
   */
  losePower(random: Prng): number {
    return this.cut(this.durableNumber + random.int(this.commitNumber - this.durableNumber + 1));
  }

  /**
   * Loses all from a random commit of the log on, synced or not.
   *
   * @returns commits lost
   */
  truncateLogAtRandom(random: Prng): number {
    const last = this.log.findLastIndex(({ isCorrupt }) => !isCorrupt);
    return last === -1 ? 0 : this.cut(this.originNumber + random.int(last + 1));
  }

  /** Cuts off all behind a commit. A damaged one cannot be told from the end if none follows. */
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
   * Damages a random commit in the log: its puts are lost, later ones stay.
   *
   * @returns commits lost
   */
  corruptCommit(random: Prng): number {
    const intact = [...this.log.keys()].filter((index) => !this.log[index]!.isCorrupt);
    if (intact.length === 0) return 0;
    const corrupt = random.pick(intact);
    if (corrupt === intact.at(-1)) return this.cut(this.originNumber + corrupt);
    const later = this.log.slice(corrupt);
    this.truncate(this.originNumber + corrupt);
    for (const [index, commit] of later.entries()) {
      const isCorrupt = commit.isCorrupt || index === 0;
      this.log.push({ ...commit, puts: isCorrupt ? [] : this.redo(commit), isCorrupt });
    }
    this.sync();
    return 1;
  }

  /**
   * Call this when the file is opened. A damaged commit counts as the end unless it is known to
   * have been synced: see `knownSyncedNumber`.
   */
  endAtUnsynced(knownNumber: number): void {
    const intact = this.log.filter(({ isCorrupt }) => !isCorrupt);
    const syncedNumber = Math.max(knownNumber, ...intact.map((commit) => commit.syncedNumber));
    const end = this.log.findIndex(
      ({ isCorrupt }, index) => isCorrupt && this.originNumber + index >= syncedNumber,
    );
    if (end !== -1) this.cut(this.originNumber + end);
  }

  private redo({ puts }: Commit): CommittedPut[] {
    return puts.map((put) => ({
      ...put,
      previous: this.tables[put.space].set(put.partition, put.key, put.record),
    }));
  }

  /** Damages a random record. @returns where it is, `null` if there is none */
  rotRecord(
    random: Prng,
    space: SpaceName = 'records',
  ): { partition: PartitionId; key: RecordKey } | null {
    const table = this.tables[space];
    if (table.count === 0) return null;
    const found = table.locate(random.int(table.count));
    table.set(found.partition, found.key, CORRUPT);
    return found;
  }

  /** A synced copy. It costs little: see {@link RecordTable}. */
  fork(): DiskFile {
    const { records, hints, notes } = this.tables;
    const tables = { records: records.fork(), hints: hints.fork(), notes: notes.fork() };
    const copy = new DiskFile(this.nodeId, this.meta, tables);
    copy.isCorrupt = this.isCorrupt;
    copy.log = [...this.log];
    copy.originNumber = this.originNumber;
    copy.sync();
    return copy;
  }
}

/** The files themselves. */
export interface DiskFiles {
  file: DiskFile | null;
  mark: SimulatedMarkFile;
  /** Nothing can be written. */
  isFull: boolean;
}

export function createFiles(): DiskFiles {
  return { file: null, mark: new SimulatedMarkFile(null), isFull: false };
}
