/**
 * The store of a simulated node. It gives the same guarantees as the real store in
 * `workers/storage/store/`, and both pass the contract tests in `test/contract/`.
 *
 * A put updates the file's tables immediately. A commit appends the puts to the file's write-ahead
 * log. An fsync, which takes virtual time, makes them durable.
 *
 * Invariant: the high-water mark lags as it does in the real store. With durability `full`, it is
 * written after each fsync, and otherwise with each commit. It is fsynced only when the store is
 * opened or closed.
 */

import type { KeyOrder, PartitionId, RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { copyBytes } from '../../../core/base/bytes.ts';
import { bufferCursors } from '../../../core/store/buffer-layer.ts';
import { FsyncTimer } from '../../../core/store/fsync-timer.ts';
import {
  type KeyspaceId,
  partitionOfKeyspace,
  type SpaceName,
  spaceNames,
  spaceOf,
} from '../../../core/store/keyspace-id.ts';
import { KeyspaceStore, type PageBounds } from '../../../core/store/keyspace-store.ts';
import { inPartition, isEmptyScan, mergeCursors } from '../../../core/store/merged-scan.ts';
import {
  minHighWaterMark,
  type OpenReport,
  type SessionMeta,
} from '../../../core/store/opening.ts';
import {
  type Backlog,
  CORRUPT,
  type OutlineEntry,
  type PartitionEntry,
  type PartitionStore,
  type RecordRemains,
  type StoredRecord,
  type StoreEntry,
  type StoreScan,
  type StoreStats,
} from '../../../core/store/partition-store.ts';
import { isRemoval } from '../../../core/store/removal-marker.ts';
import {
  diskFull,
  markInjected,
  type PlannedFailure,
  SimulatedCrash,
  storeFailed,
} from './disk-failures.ts';
import type { CommittedPut, DiskFile, DiskFiles } from './disk-file.ts';
import type { CorruptValue, RecordTable } from './record-table.ts';
import { keyRowOf, versionOf } from './separate-values.ts';

/**
 * Starts a simulated fsync. It calls `done` once, asynchronously, with `null` or the fsync error.
 */
export type StartSync = (done: (error: unknown) => void) => void;

export type SimulatedEntry = StoreEntry & { readonly partition: PartitionId };

/** The in-memory store of a simulated node, with extra methods for inspection. */
export interface SimulatedStore extends PartitionStore {
  /** The state in which the store was found when it was opened. */
  readonly openReport: OpenReport;
  /** Iterates over all records, including corrupt ones, ordered by partition and key. */
  all(): Iterable<SimulatedEntry>;
  /** Iterates over all hints, ordered by partition and key. */
  allHints(): Iterable<SimulatedEntry>;
  /** Called on each commit with the records that it wrote or removed, in order. */
  onCommitted: ((puts: readonly CommittedPut[]) => void) | null;
}

interface SimulatedStoreOptions {
  readonly files: DiskFiles;
  readonly file: DiskFile;
  readonly failures: PlannedFailure;
  readonly report: OpenReport;
  /** The metadata to write to the store's file when the store is opened. */
  readonly meta: SessionMeta;
  readonly startSync: StartSync | null;
}

export class SimulatedWalStore extends KeyspaceStore implements SimulatedStore {
  readonly openReport: OpenReport;
  onDurable: PartitionStore['onDurable'] = null;
  isPatient = false;
  /** True if the next commit needs an immediate fsync, because a response is waiting for it. */
  private isUrgent = false;
  onCommitted: SimulatedStore['onCommitted'] = null;
  private readonly files: DiskFiles;
  private readonly file: DiskFile;
  private readonly failures: PlannedFailure;
  private startSync: StartSync | null;
  private meta: SessionMeta;
  private state: 'open' | 'failed' | 'closed' = 'open';
  private isReadOnly = false;
  /**
   * True once {@link allowLoss} has recorded that writes may be acknowledged before their fsync.
   */
  private mayLose = false;
  private readonly leastMark: number;
  /** The puts and removals since the last commit. They are already applied to the file's tables. */
  private pending: CommittedPut[] = [];
  readonly fsyncTimer: FsyncTimer = new FsyncTimer();
  private isSyncing = false;
  private syncedNumber: number;
  /** The number of the commit whose fsync is set to fail. */
  private failingNumber = Number.POSITIVE_INFINITY;
  private commitCount = 0;
  private putCount = 0;
  private getCount = 0;
  private corruptCount: number;
  /** The corrupt values that a read has found since the store was opened. */
  private readonly foundValues = new Set<CorruptValue>();

  constructor(options: SimulatedStoreOptions) {
    super();
    this.openReport = options.report;
    this.files = options.files;
    this.file = options.file;
    this.failures = options.failures;
    this.startSync = options.startSync;
    this.meta = options.meta;
    this.corruptCount = options.file.damagedCount;
    this.leastMark = minHighWaterMark(
      options.report,
      options.files.mark.stored,
      options.file.commitNumber,
    );
    this.startWriting();
    this.syncedNumber = this.file.commitNumber;
  }

  /**
   * Marks the file as in use. On a full disk, the store stays read-only until a retry succeeds, and
   * serves only fsynced data.
   */
  private startWriting(): void {
    this.isReadOnly = this.isFull;
    if (this.isReadOnly) {
      if (this.meta.durability === 'full') this.file.sync();
      if (this.incarnation === this.file.meta.incarnation) this.writeMark();
      return;
    }
    this.writeMeta(this.meta);
    this.file.sync();
    // The checkpoint empties the write-ahead log, which removes its corrupt rows.
    if (this.file.damagedCount > 0) this.file.checkpoint(0);
    this.writeMark();
    this.files.mark.sync();
  }

  private writeMark(commitNumber = this.file.commitNumber): void {
    this.files.mark.write(Math.max(commitNumber, this.leastMark), this.incarnation);
  }

  private get isFull(): boolean {
    return this.files.isFull;
  }

  get isClosed(): boolean {
    return this.state === 'closed';
  }

  get hasUncommitted(): boolean {
    return this.pending.length > 0;
  }

  get incarnation(): number {
    return this.meta.incarnation;
  }

  get commitNumber(): number {
    return this.file.commitNumber;
  }

  get durableNumber(): number {
    return this.startSync === null ? this.file.commitNumber : this.syncedNumber;
  }

  // --------------------------------------------------------------------- Reading records and hints

  get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {
    this.assertOpen();
    this.getCount++;
    const record = this.tableOf(keyspaceId).get(partitionOfKeyspace(keyspaceId), key);
    if (record === CORRUPT) this.onCorrupt(keyspaceId, key);
    return record;
  }

  private onCorrupt(keyspaceId: KeyspaceId, key: RecordKey): void {
    this.corruptCount++;
    const value = this.tableOf(keyspaceId).corruptValueOf(partitionOfKeyspace(keyspaceId), key);
    if (value !== null) this.foundValues.add(value);
  }

  private tableOf(keyspaceId: KeyspaceId): RecordTable {
    return this.file.tables[spaceOf(keyspaceId)];
  }

  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
    through?: RecordKey | null,
  ): StoreEntry[] {
    this.assertOpen();
    const entries = this.tableOf(keyspaceId).entries(
      partitionOfKeyspace(keyspaceId),
      after,
      countMax,
      order,
      through,
    );
    for (const { key, record } of entries) if (record === CORRUPT) this.onCorrupt(keyspaceId, key);
    return entries;
  }

  protected override getOutline(partition: PartitionId, key: RecordKey): OutlineEntry | null {
    this.assertOpen();
    this.getCount++;
    const record = this.file.tables.records.get(partition, key);
    return record && this.outlineOf(partition, { key, record });
  }

  protected override listOutlines(partition: PartitionId, ...page: PageBounds): OutlineEntry[] {
    this.assertOpen();
    const entries = this.file.tables.records.entries(partition, ...page);
    return entries.map((entry) => this.outlineOf(partition, entry));
  }

  scanOutlines(scan: StoreScan): PartitionEntry[] {
    this.assertOpen();
    if (isEmptyScan(scan)) return [];
    const { records } = this.file.tables;
    const { sorted } = records;
    const readEntry = (entry: number, key: RecordKey): OutlineEntry => {
      const partition = partitionOfKeyspace(sorted.source.keyspaceAt(entry));
      return this.outlineOf(partition, { key, record: records.get(partition, key)! });
    };
    const cursors = bufferCursors([{ sorted, readEntry }], scan.partitions, scan, 'outline');
    return mergeCursors(cursors, scan, inPartition);
  }

  keyAhead(from: RecordKey, count: number): RecordKey | null {
    return this.file.tables.records.sorted.keyAhead(from, count);
  }

  /** Hides a corrupt value behind its intact outline, until a read of the value has found it. */
  private outlineOf(partition: PartitionId, { key, record }: StoreEntry): OutlineEntry {
    if (record !== CORRUPT) return keyRowOf(key, record);
    const value = this.file.tables.records.corruptValueOf(partition, key);
    if (value !== null && !this.foundValues.has(value)) return keyRowOf(key, value.original);
    this.corruptCount++;
    return { key, record };
  }

  remainsOf(partition: PartitionId, key: RecordKey): RecordRemains | null {
    const value = this.file.tables.records.corruptValueOf(partition, key);
    return value && { version: versionOf(key, value.original), matches: () => false };
  }

  nextPartitionIn(space: SpaceName, after: PartitionId | null): PartitionId | null {
    this.assertOpen();
    return this.file.tables[space].nextPartition(after);
  }

  all(): Iterable<SimulatedEntry> {
    this.assertOpen();
    return this.file.tables.records.all();
  }

  allHints(): Iterable<SimulatedEntry> {
    this.assertOpen();
    return this.file.tables.hints.all();
  }

  // -------------------------------------------------------------- Writing, committing and fsyncing

  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): boolean {
    this.assertOpen();
    assert(!isRemoval(record), 'no record is empty');
    if (this.isReadOnly) return false;
    this.putCount++;
    this.set(keyspaceId, key, copyBytes(record));
    return true;
  }

  remove(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    this.assertOpen();
    if (this.isReadOnly) return false;
    if (this.tableOf(keyspaceId).get(partitionOfKeyspace(keyspaceId), key) !== null)
      this.set(keyspaceId, key, null);
    return true;
  }

  private set(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array | null): void {
    const partition = partitionOfKeyspace(keyspaceId);
    const corrupt = this.tableOf(keyspaceId).corruptValueOf(partition, key);
    const previous = this.tableOf(keyspaceId).set(partition, key, record);
    this.isUrgent ||= !this.isPatient;
    const put: CommittedPut = { space: spaceOf(keyspaceId), partition, key, record, previous };
    const isUnnoticed = corrupt !== null && !this.foundValues.has(corrupt);
    this.pending.push(isUnnoticed ? { ...put, original: corrupt.original } : put);
  }

  commit(startsFsync = true): boolean {
    if (this.pending.length === 0) return false;
    this.assertOpen();
    const failure = this.failures.take();
    if (this.isFull) throw this.fail(diskFull());
    if (failure === 'io-error') throw this.fail(storeFailed('commit'));
    const puts = this.pending;
    this.pending = [];
    this.file.commit(puts);
    this.commitCount++;
    this.onCommitted?.(puts);
    if (failure === 'lost-send') throw this.fail(markInjected(new SimulatedCrash()));
    if (this.startSync !== null) {
      if (failure === 'sync-error') this.failingNumber = this.file.commitNumber;
      const { isUrgent } = this;
      this.isUrgent = false;
      if (isUrgent && startsFsync) this.requestSync();
      return isUrgent;
    }
    if (failure === 'sync-error') throw this.fail(storeFailed('sync'));
    if (this.meta.durability === 'full') this.file.sync();
    this.writeMark();
    return false;
  }

  /** Makes later commits wait for an asynchronous fsync, if they were durable immediately so far. */
  useAsyncFsync(startSync: StartSync | null): void {
    if (this.startSync !== null) return;
    this.syncedNumber = this.file.commitNumber;
    this.startSync = startSync;
  }

  requestSync(): void {
    const isDue = this.file.commitNumber > this.syncedNumber && !this.isSyncing;
    if (this.startSync !== null && isDue) this.sync(this.startSync);
  }

  /** Starts an fsync of all commits so far. Later commits wait for the next fsync. */
  private sync(start: StartSync): void {
    const { commitNumber } = this.file;
    const endSync = this.file.beginSync();
    this.isSyncing = true;
    this.fsyncTimer.start();
    start((problem) => {
      const error = problem === null && commitNumber >= this.failingNumber ? 'injected' : problem;
      // The disk completes the fsync even if the process has crashed since it started.
      if (error === null) endSync();
      if (this.state === 'open') this.onSyncEnded(commitNumber, error, start);
    });
  }

  private onSyncEnded(commitNumber: number, error: unknown, start: StartSync): void {
    this.isSyncing = false;
    this.fsyncTimer.end();
    if (error !== null) {
      this.onDurable?.(this.fail(storeFailed('sync', error)));
      return;
    }
    if (this.file.commitNumber > commitNumber) this.sync(start);
    this.syncedNumber = commitNumber;
    this.writeMark(commitNumber);
    this.onDurable?.(null);
  }

  allowLoss(): boolean {
    if (this.meta.durability !== 'full' || this.mayLose) return true;
    if (this.isReadOnly || this.isFull) return false;
    this.mayLose = true;
    this.writeMeta(this.meta);
    return true;
  }

  private writeMeta(meta: SessionMeta): void {
    this.file.meta = this.mayLose ? { ...meta, durability: 'early' } : meta;
  }

  renewIncarnation(incarnation: number): void {
    this.assertOpen();
    if (this.isReadOnly) throw diskFull();
    if (this.isFull) throw this.fail(diskFull());
    this.meta = { ...this.meta, incarnation };
    this.writeMeta(this.meta);
    this.writeMark();
    this.files.mark.sync();
  }

  get backlog(): Backlog {
    return this.isReadOnly === this.isFull ? 'none' : 'due';
  }

  /**
   * Stands in for the real store's background writes, whose only simulated effect is to detect
   * whether the disk is full.
   * @returns `false`, because no work ever remains
   */
  maintain(): boolean {
    this.assertOpen();
    if (this.isReadOnly) this.startWriting();
    else this.isReadOnly = this.isFull;
    return false;
  }

  // ---------------------------------------------------- Closing the store and reporting statistics

  close(flush = true): void {
    this.assertOpen();
    try {
      this.commit();
      if (!this.isReadOnly && !this.isFull) {
        this.writeMeta({ ...this.meta, isClean: true });
        if (flush) this.file.checkpoint(0);
        else this.file.sync();
        this.writeMark();
        this.files.mark.sync();
      }
    } finally {
      this.discard();
    }
  }

  discard(): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    this.file.undo(this.pending);
    this.pending = [];
  }

  stats(): StoreStats {
    const tables = spaceNames.map((space) => this.file.tables[space]);
    return {
      commitCount: this.commitCount,
      putCount: this.putCount,
      getCount: this.getCount,
      bufferedCount: tables.reduce((sum, { count }) => sum + count, 0),
      bufferedBytes: tables.reduce((sum, { bytes }) => sum + bytes, 0),
      journalBytes: 0,
      corruptCount: this.corruptCount,
      isReadOnly: this.isReadOnly,
    };
  }

  private assertOpen(): void {
    assert(this.state === 'open', 'a failed or closed store is not used');
  }

  private fail(error: Error): Error {
    this.state = 'failed';
    return error;
  }
}
