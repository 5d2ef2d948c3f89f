/**
 * A node's store on disk: SQLite tables behind a write-ahead log and a write buffer (Dynamo §6.1).
 *
 * A put costs one append to the write-ahead log (WAL) and one entry in the write buffer. The
 * expensive part, sorting the record into the tables, happens later, in key order and in small
 * slices:
 *
 * - `put` adds the record to the active buffer, as part of the WAL row of the next commit.
 * - `commit` appends that row to the WAL, and starts an fsync if a request is waiting for it.
 * - When the fsync completes, the store calls `onDurable`, which releases the messages that were
 *   waiting for the commit.
 * - A full buffer becomes the frozen buffer. A new buffer replaces it, and the WAL rotates.
 *   `buffer-policy.ts` decides when a buffer is full.
 * - `maintain` flushes slices of the frozen buffer to the tables (`background-writer.ts`).
 * - An idle store flushes early, and truncates its logs (`idle-cleanup.ts`).
 *
 * A store is `open`, `failed` after an error, or `closed`. While the disk is full, an open store is
 * read-only and periodically probes the disk. That probe and changes of the store's metadata, such as
 * a new incarnation, block the thread for their fsyncs.
 *
 * Invariants:
 * 1. Every committed record or removal is in the tables or in a WAL row after `writtenNumber`.
 *    A WAL file is reused only when its rows are durable in the tables.
 * 2. The records of those WAL rows are in the active or the frozen buffer, so reads check the
 *    buffers first. While a full disk holds up a batched replay, they are in its index instead.
 * 3. No SQLite transaction outlives a call.
 * 4. There are at most two buffers, because the frozen one is flushed as fast as the active one
 *    fills.
 */

import fs from 'node:fs';
import { dirname } from 'node:path';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import type { FsyncTimer } from '../../../lib/core/store/fsync-timer.ts';
import type { KeyspaceId, SpaceName } from '../../../lib/core/store/keyspace-id.ts';
import { listKeyspace, nextLivePartition } from '../../../lib/core/store/keyspace-listing.ts';
import { KeyspaceStore, type PageBounds } from '../../../lib/core/store/keyspace-store.ts';
import type { OpenReport } from '../../../lib/core/store/opening.ts';
import {
  type Backlog,
  CORRUPT,
  type OutlineEntry,
  type PartitionEntry,
  type PartitionKey,
  type PartitionStore,
  type RecordRemains,
  type StoredRecord,
  type StoreEntry,
  type StoreScan,
  type StoreStats,
} from '../../../lib/core/store/partition-store.ts';
import { isRemoval, REMOVAL } from '../../../lib/core/store/removal-marker.ts';
import { performance } from '../../system/host-time.ts';
import { type DiskSteps, runBlocking } from '../wal/disk-steps.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import { INDEX_BYTES_PER_KEY, WriteBuffer } from '../wal/write-buffer.ts';
import { BackgroundWriter } from './background-writer.ts';
import { BackupFlush } from './backup-flush.ts';
import type { BatchedReplay } from './batched-replay.ts';
import type { BufferPolicy } from './buffer-policy.ts';
import { removeUnerasedPages } from './free-pages.ts';
import { hasSpaceToFlush, IdleCleanup } from './idle-cleanup.ts';
import { LayeredReader } from './layered-reader.ts';
import { findCorruption } from './live-check.ts';
import type { NodeStore, NodeStoreOptions, StoreMemoryUse } from './node-store.ts';
import { StoreBackup } from './store-backup.ts';
import type { StoreDatabase } from './store-database.ts';
import {
  CorruptFileError,
  diskFullError,
  isCorruption,
  isReadError,
  storeError,
  tryWrite,
  tryWriteSteps,
} from './store-errors.ts';
import { PAGE_SIZE } from './store-file.ts';
import type { StoreFiles } from './store-files.ts';
import type { StoreSession } from './store-session.ts';
import type { RecordTables } from './tables/record-tables.ts';

/**
 * The interval between test writes that check whether a full disk has space again. Such a write may
 * wait for the disk, and blocks reads meanwhile.
 */
const PROBE_INTERVAL_MS = 200;

/** The number of records that one step flushes while the store opens. */
const OPENING_SLICE_COUNT = 64;

/** The components of a store after its WAL has been replayed. */
interface StoreParts {
  readonly database: StoreDatabase;
  readonly session: StoreSession;
  readonly log: WriteAheadLog;
  readonly tables: RecordTables;
  readonly policy: BufferPolicy;
  /** The replayed records, which are in the WAL but have not been flushed yet. */
  readonly buffer: WriteBuffer;
  /** The replay of a log that is too large for the buffer, or `null`. */
  readonly replay: BatchedReplay | null;
  /** The number of WAL rows that are corrupt or missing. */
  readonly damagedCount: number;
  readonly openReport: OpenReport;
  readonly isRestored: boolean;
  /** Reports progress during startup and during the last flush, which can take a long time. */
  readonly reportProgress: () => void;
}

/** After each run of this many bytes, the store checks whether a put is part of a bulk load. */
const SAMPLE_BYTES = 16 * 1024;

export class SqliteStore extends KeyspaceStore implements NodeStore {
  readonly openReport: OpenReport;
  readonly isRestored: boolean;
  private readonly options: NodeStoreOptions;
  /**
   * True if a commit counts as durable only after its fsync. Otherwise it counts as durable
   * immediately.
   */
  readonly waitsForSyncs: boolean;
  readonly fsyncTimer: FsyncTimer | undefined;
  private readonly database: StoreDatabase;
  private readonly session: StoreSession;
  private readonly log: WriteAheadLog;
  private readonly tables: RecordTables;
  private readonly policy: BufferPolicy;
  private state: 'open' | 'failed' | 'closed' = 'open';
  private isReadOnly = false;
  /** An unfinished replay. Until it ends, the store is read-only and its buffers are empty. */
  private replay: BatchedReplay | null;

  /**
   * The active write buffer, with the commits after the frozen buffer's and all uncommitted puts.
   */
  private current: WriteBuffer;
  /**
   * The background writer. It owns and flushes the frozen write buffer, which holds the commits
   * after the last flushed one and before those in the active buffer.
   */
  private readonly writer: BackgroundWriter;
  private readonly idleCleanup: IdleCleanup | null;
  private backupFlush: BackupFlush | null = null;
  hasUncommitted = false;
  onDurable: PartitionStore['onDurable'] = null;
  isPatient = false;
  runDiscard: (steps: DiskSteps) => void = runBlocking;
  private onWork: (() => void) | null = null;
  /** True if a request is waiting for the next commit to become durable. */
  private isUrgent = false;

  private commitCount = 0;
  private putCount = 0;
  private unsampledBytes = 0;
  private sampledKey = '';
  private getCount = 0;
  private readonly damagedCount: number;
  /** The `loadCount` of the tables at the last check of {@link prepareLookup}. */
  private checkedLoadCount = 0;
  /** The number of times that a read has found a corrupt record. */
  private corruptCount = 0;
  /** The earliest time of the next test write that checks whether a full disk has space again. */
  private probeMs = 0;
  /** True if an error suggests that the store's files are corrupt or unreadable. */
  private needsVerification = false;
  /** True until the node's first turn, while the node reads its startup state from the store. */
  private isStarting = true;
  private readonly reportProgress: () => void;

  constructor(parts: StoreParts, options: NodeStoreOptions) {
    super();
    this.options = options;
    this.fsyncTimer = options.disk?.timer;
    this.waitsForSyncs = options.durability === 'full';
    this.database = parts.database;
    this.openReport = parts.openReport;
    this.isRestored = parts.isRestored;
    this.session = parts.session;
    this.log = parts.log;
    // A store that bypasses the write buffer (`writesDirectly`) ignores replication slots. It
    // rotates its WAL on every commit, and would have to read the slots each time.
    if (options.writesDirectly !== true) this.log.markPath = options.markPath ?? null;
    this.tables = parts.tables;
    this.policy = parts.policy;
    this.current = parts.buffer;
    this.replay = parts.replay;
    this.damagedCount = parts.damagedCount;
    this.reportProgress = parts.reportProgress;
    this.writer = new BackgroundWriter(parts, options);
    this.idleCleanup = this.createIdleCleanup();
    this.log.listener = {
      onSynced: (commitNumber) => this.onSynced(commitNumber),
      onFailed: (error) => this.onSyncFailed(error),
    };
  }

  get incarnation(): number {
    return this.session.meta.incarnation;
  }

  get commitNumber(): number {
    return this.log.commitNumber;
  }

  get durableNumber(): number {
    return this.waitsForSyncs ? this.log.syncedNumber : this.log.commitNumber;
  }

  // ---------------------------------------------------------------- Writing and committing records

  /**
   * Adds a record to the next commit, or returns `false` if the disk is full. In the `records`
   * table, the keyspace ID is the partition number, so callers can pass a partition.
   */
  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): boolean {
    assert(this.state === 'open', 'a failed or closed store takes no puts');
    assert(!isRemoval(record), 'no record is empty');
    if (this.isReadOnly) return false;
    this.unsampledBytes += key.length + record.length + INDEX_BYTES_PER_KEY;
    if (this.unsampledBytes >= SAMPLE_BYTES) this.samplePut(keyspaceId, key);
    // The buffer copies the record into the WAL row of the next commit, where reads see it
    // immediately.
    this.current.put(keyspaceId, key, record);
    this.putCount++;
    this.hasUncommitted = true;
    if (!this.isPatient) this.isUrgent = true;
    return true;
  }

  /** Records whether a put appends a key. It reads no file, because the node has just looked up that key. */
  private samplePut(keyspaceId: KeyspaceId, key: RecordKey): void {
    const size = this.current.sizeOf(keyspaceId, key) ?? this.frozen?.sizeOf(keyspaceId, key);
    const isNew = typeof size !== 'number' && this.tables.rulesOut(keyspaceId, key);
    const change = isNew && key > this.sampledKey ? this.unsampledBytes : -this.unsampledBytes;
    this.current.appendedBytes = Math.max(0, this.current.appendedBytes + change);
    this.sampledKey = key;
    this.unsampledBytes = 0;
  }

  remove(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    assert(this.state === 'open', 'a failed or closed store removes nothing');
    if (this.isReadOnly) return false;
    if (!this.mayHave(keyspaceId, key)) return true;
    this.current.put(keyspaceId, key, REMOVAL);
    this.hasUncommitted = true;
    if (!this.isPatient) this.isUrgent = true;
    return true;
  }

  commit(startsFsync = true): boolean {
    if (!this.hasUncommitted) return false;
    assert(this.state === 'open', 'a failed or closed store commits nothing');
    const { log, options } = this;
    const isUrgent = this.isUrgent && this.waitsForSyncs;
    try {
      // The row holds all puts and removals of the turn (group commit). The WAL adds the commit
      // number and checksum to the row's header, and appends it to the current file.
      this.idleCleanup?.onCommit(this.current.rowBytes);
      log.append(this.current.endRow());
      this.hasUncommitted = false;
      this.commitCount++;
      if (!this.waitsForSyncs) {
        // The commit counts as durable without an fsync. If it is lost, the high-water mark reveals
        // that on the next open.
        this.session.writeMark(log.commitNumber);
        log.checkFilesPeriodically();
      } else if (isUrgent && startsFsync) {
        // Messages that depend on the commit are held until the fsync completes and calls
        // `onSynced`.
        log.requestFsync();
      }
      this.isUrgent = false;
    } catch (error) {
      throw this.failed('commit', error);
    }
    // The committed records stay in the write buffer for reads, so the size of both buffers must be
    // bounded here.
    if (options.writesDirectly === true) this.writeDirectly();
    else this.boundBuffers();
    return isUrgent;
  }

  private onSynced(commitNumber: number): void {
    if (this.writer.frozen?.writtenCount === 0 || this.isCleanupDue) this.onWork?.();
    if (!this.waitsForSyncs) return;
    // The high-water mark is written only after the fsync. If it were ahead of the WAL after a
    // power loss, an intact store would appear to have lost commits.
    try {
      this.session.writeMark(commitNumber);
    } catch (error) {
      // This callback runs outside a turn, so an uncaught error would crash the thread with all its
      // nodes.
      this.onSyncFailed(error);
      return;
    }
    this.onDurable?.(null);
  }

  private onSyncFailed(error: unknown): void {
    this.state = 'failed';
    this.onDurable?.(storeError(error, 'sync', this.options.path));
  }

  requestSync(): void {
    if (this.waitsForSyncs) this.log.requestFsync();
  }

  allowLoss(): boolean {
    if (this.session.meta.durability !== 'full') return true;
    if (this.isReadOnly) return false;
    return this.attempt('write to', () =>
      tryWrite(() => this.changeMeta(this.session.allowLoss()), this.options.path),
    );
  }

  /** The metadata row must not stay in SQLite's WAL. See `Checkpointer.restartSteps`. */
  private changeMeta(steps: DiskSteps): void {
    runBlocking(steps);
    this.writer.requestCheckpoint();
  }

  renewIncarnation(incarnation: number): void {
    if (this.isReadOnly) {
      throw diskFullError(this.options.path);
    }
    this.attempt('record a new incarnation in', () =>
      this.changeMeta(this.session.renewIncarnation(incarnation, this.durableNumber)),
    );
  }

  // ------------------------------------------------------------------------------- Reading records

  get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {
    this.getCount++;
    assert(this.state === 'open', 'a failed or closed store is not read');
    const buffered = this.current.get(keyspaceId, key) ?? this.frozen?.get(keyspaceId, key);
    if (buffered) return isRemoval(buffered) ? null : buffered;
    try {
      if (!this.prepareLookup(keyspaceId, key)) return null;
      const logged = this.replay?.index?.get(keyspaceId, key);
      if (logged) return isRemoval(logged) ? null : logged;
      const found = this.tables.get(keyspaceId, key);
      if (found === CORRUPT) this.corruptCount++;
      return found;
    } catch (error) {
      throw this.failed('read', error);
    }
  }

  protected override getOutline(keyspaceId: KeyspaceId, key: RecordKey): OutlineEntry | null {
    this.getCount++;
    const buffered =
      this.current.getOutline(keyspaceId, key) ?? this.frozen?.getOutline(keyspaceId, key);
    if (buffered) return isRemoval(buffered.record as Uint8Array) ? null : buffered;
    const logged =
      this.replay && this.attempt('read', () => this.replay?.index?.get(keyspaceId, key));
    if (logged) return isRemoval(logged) ? null : { key, record: logged };
    assert(this.state === 'open', 'a failed or closed store is not read');
    try {
      if (!this.prepareLookup(keyspaceId, key)) return null;
      const found = this.tables.getOutline(keyspaceId, key);
      if (found?.record === CORRUPT) this.corruptCount++;
      return found;
    } catch (error) {
      throw this.failed('read', error);
    }
  }

  /**
   * Checks periodically that the file has not been overwritten. It returns false instead if a manifest
   * from before the last check rules out the key, so that writes of new keys need no file access.
   */
  private prepareLookup(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    const { tables, database } = this;
    if (!database.overwrites.isDue) return true;
    const isChecked = !this.replay && tables.loadCount === this.checkedLoadCount;
    if (isChecked && tables.rulesOut(keyspaceId, key)) return false;
    database.overwrites.checkPeriodically();
    this.checkedLoadCount = tables.loadCount;
    return true;
  }

  remainsOf(keyspaceId: KeyspaceId, key: RecordKey): RecordRemains | null {
    return this.attempt('read', () => this.tables.remainsOf(keyspaceId, key));
  }

  private get frozen(): WriteBuffer | undefined {
    return this.writer.frozen?.buffer;
  }

  private mayHave(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    const size = this.current.sizeOf(keyspaceId, key) ?? this.frozen?.sizeOf(keyspaceId, key);
    if (typeof size === 'number') return size > 0;
    return this.attempt('read', () => this.tables.mayHave(keyspaceId, key));
  }

  entries(keyspaceId: KeyspaceId, ...page: PageBounds): StoreEntry[] {
    return this.list(() => this.layers().entries(keyspaceId, page));
  }

  protected override listOutlines(keyspaceId: KeyspaceId, ...page: PageBounds): OutlineEntry[] {
    return this.list(() => listKeyspace(this.layers(), keyspaceId, page, 'outline'));
  }

  override scanOutlines(scan: StoreScan): PartitionEntry[] {
    return this.list(() => this.layers().scanOutlines(scan));
  }

  keyAhead(from: RecordKey, count: number): RecordKey | null {
    return this.attempt('read', () => this.layers().keyAhead(from, count));
  }

  override getOutlines(keys: readonly PartitionKey[]): (PartitionEntry | null)[] {
    this.getCount += keys.length;
    return this.list(() => this.layers().getOutlines(keys));
  }

  override readRecords(entries: readonly PartitionEntry[]): StoreEntry['record'][] {
    const records = this.attempt('read', () => this.layers().readRecords(entries));
    records.forEach((record, index) => {
      if (record === CORRUPT && entries[index]!.record !== CORRUPT) this.corruptCount++;
    });
    return records;
  }

  private layers(): LayeredReader {
    const { current, frozen, tables, replay } = this;
    return new LayeredReader(frozen ? [current, frozen] : [replay?.index ?? current], tables);
  }

  private list<Entry extends StoreEntry | null>(read: () => Entry[]): Entry[] {
    if (this.isStarting) this.reportProgress();
    const found = this.attempt('read', read);
    for (const entry of found) if (entry?.record === CORRUPT) this.corruptCount++;
    return found;
  }

  nextPartitionIn(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return this.attempt('read', () => nextLivePartition(this.layers(), space, after));
  }

  dropCaches(): void {
    this.attempt('read', () => this.database.connection.pragma('shrink_memory'));
    this.tables.dropCache();
  }

  *findCorruption(): DiskSteps<string | null> {
    const { database, tables, log, session } = this;
    // A store cannot be salvaged on a full disk.
    if (this.isReadOnly) return null;
    // SQLite reads its header from the WAL, so only a checkpoint reaches the one in the file.
    this.writer.requestCheckpoint();
    this.onWork?.();
    return yield* findCorruption({ database, tables, log, session });
  }

  // ---------------------------------------------------------------------------- Background flushes

  workInBackground(onWork: () => void): void {
    this.isStarting = false;
    this.onWork = onWork;
    if (this.options.writesDirectly !== true) this.database.checkpointer.onReady = onWork;
  }

  get backlog(): Backlog {
    if (this.isReadOnly) return performance.now() >= this.probeMs ? 'due' : 'none';
    if (this.isCleanupDue) return 'optional';
    const { backlog } = this.writer;
    if (backlog === 'optional' && this.backupFlush?.isWaiting && !this.isStalled) return 'due';
    return backlog !== 'none' && this.isStalled ? 'overdue' : backlog;
  }

  get uncommittedBytes(): number {
    return this.current.rowBytes;
  }

  get isStalled(): boolean {
    if (this.isReadOnly) return false;
    if (this.writer.isFarBehind || this.usedFraction >= 1) return true;
    return this.frozen !== undefined && this.policy.exceedsShare(this.current, this.frozen);
  }

  /** The fraction of the active buffer that is filled. */
  private get usedFraction(): number {
    return this.policy.usedFraction(this.current);
  }

  maintain(recordCountMax: number, sliceMs?: number): boolean {
    this.isStarting = false;
    if (this.isReadOnly && performance.now() >= this.probeMs) {
      this.attempt('write to', () => runBlocking(this.startWriting()));
    }
    if (this.isReadOnly) return this.replay?.isAdvancing ?? false;
    if (this.isCleanupDue) this.attempt('maintain', () => this.idleCleanup!.step());
    if (!this.writer.hasWork) return this.isCleanupDue;
    const hasMore = this.runWriter(() => this.writer.work(recordCountMax, sliceMs));
    if (this.isReadOnly) return false;
    if (!this.hasUncommitted) this.switchFullBuffer();
    return (hasMore || this.isStalled || this.isCleanupDue) && !this.writer.isWaiting;
  }

  private get isCleanupDue(): boolean {
    return !this.hasUncommitted && this.idleCleanup?.isDue === true;
  }

  private createIdleCleanup(): IdleCleanup | null {
    const { log, database, writer, options } = this;
    if (options.idle === undefined || options.writesDirectly === true) return null;
    const activeBuffer = () => this.current;
    const startFlush = () => {
      if (log.commitNumber > this.session.meta.writtenNumber) return this.switchBuffer(true);
      // An empty buffer can still have the memory of an earlier one.
      if (this.current.count === 0 && this.current.residentBytes > 0) {
        this.current.release();
        this.current = new WriteBuffer();
      }
      this.policy.freeSpare();
      tryWrite(() => log.rotateRetainedFile(writer.checkpointedNumber));
    };
    return new IdleCleanup({ log, database, writer, activeBuffer, startFlush }, options.idle);
  }

  /** Runs work of the background writer, and makes the store read-only if the disk is full. */
  private runWriter<T>(work: () => T): T {
    return this.attempt('maintain', () => {
      this.writer.hitDiskFull = false;
      const result = work();
      this.isReadOnly = this.writer.hitDiskFull;
      return result;
    });
  }

  /** Keeps memory bounded after a commit. */
  private boundBuffers(): void {
    this.attempt('maintain', this.updatePolicy);
    const { writer, usedFraction } = this;
    writer.pace(usedFraction);
    // Without a runtime that holds back further writes, the commit itself must catch up.
    if (this.onWork === null && this.isStalled) {
      this.runWriter(() => {
        writer.flushUpTo(writer.dueCount);
        if (usedFraction >= 1 && writer.frozen === null) writer.checkpointFlushed();
      });
    }
    this.switchFullBuffer();
  }

  private readonly updatePolicy = (): void => this.policy.update(this.current);

  /** Freezes the active buffer if it is full or a backup waits for it, and the previous one is flushed. */
  private switchFullBuffer(): void {
    const isEarly = this.usedFraction < 1;
    if (isEarly && !this.backupFlush?.needsFreeze) return;
    // A WAL file can be reused only after a checkpoint has made its flushed records durable.
    if (this.writer.frozen !== null || !this.writer.isCheckpointed) return;
    this.switchBuffer(isEarly);
  }

  private switchBuffer(isEarly = false): void {
    this.freezeBuffer(isEarly);
    // The frozen buffer can be flushed only after its WAL rows have been fsynced.
    this.log.requestFsync();
    this.rotateLog();
    if (!this.writer.isWaiting) this.onWork?.();
  }

  /** @param isEarly True if the buffer is not full, so that its successor is unlikely to fill up. */
  private freezeBuffer(isEarly = false): void {
    this.writer.startFlush(this.current, this.log.commitNumber);
    if (isEarly) this.policy.freeSpare();
    this.current = isEarly ? new WriteBuffer() : this.policy.createBuffer(this.current);
  }

  private rotateLog(): void {
    // If the disk has no space for the other WAL file, the current one stays in use.
    this.attempt('write to', () => tryWrite(() => this.log.rotate(this.writer.checkpointedNumber)));
  }

  private writeDirectly(): void {
    // The fsync is requested before the rotation, because later fsyncs cover only the other WAL
    // file.
    this.requestSync();
    this.flushAll();
    this.rotateLog();
  }

  private flushAll(): void {
    const { POSITIVE_INFINITY: all } = Number;
    this.runWriter(() => this.writer.flushUpTo(all, this.reportProgress));
    if (this.isReadOnly || this.log.commitNumber === this.session.meta.writtenNumber) return;
    this.freezeBuffer(true);
    this.runWriter(() => this.writer.flushUpTo(all, this.reportProgress));
  }

  get markPath(): string | undefined {
    return this.options.markPath;
  }

  get dataBytes(): number {
    const fileBytes = fs.statSync(this.options.path, { throwIfNoEntry: false })?.size ?? 0;
    return fileBytes + this.stats().bufferedBytes;
  }

  flushForBackup(): BackupFlush | null {
    if (this.onWork === null || !hasSpaceToFlush(this.options.path, this.current)) return null;
    this.backupFlush = new BackupFlush({
      writer: this.writer,
      activeBuffer: () => this.current,
      isWritable: () => this.state === 'open' && !this.isReadOnly,
      wake: this.onWork,
    });
    return this.backupFlush;
  }

  backUp(target: StoreFiles, slicePages: number, after?: Promise<void>): StoreBackup {
    assert(this.options.writesDirectly !== true, 'every commit goes through the write-ahead log');
    const source = {
      database: this.database.connection,
      overwrites: this.database.overwrites,
      log: this.log,
      session: this.session,
    };
    return new StoreBackup(source, target, slicePages, after);
  }

  // ----------------------------------------------------------------- Opening and closing the store

  /** Completes the opening of the store, which must happen before any other call. */
  *begin(): DiskSteps {
    yield* this.startWriting();
    if (this.isReadOnly) return;
    const { database, writer, options } = this;
    yield* tryWriteSteps(removeUnerasedPages(database, writer.walPagesMax), options.path);
    this.boundBuffers();
    if (this.damagedCount > 0) yield* this.flushRecovered();
  }

  /** Flushes the replayed records, so that the next open does not report the corrupt rows again. */
  private *flushRecovered(): DiskSteps {
    const { writer, options } = this;
    const { checkpointer } = this.database;
    if (writer.frozen === null) this.freezeBuffer();
    while (writer.frozen !== null && !this.isReadOnly) {
      if (checkpointer.countNewPages() >= writer.walPagesMax) {
        yield* tryWriteSteps(checkpointer.runSteps(), options.path);
      }
      this.runWriter(() => writer.flushUpTo(OPENING_SLICE_COUNT));
      yield;
    }
  }

  /**
   * Makes the store writable. On a full disk this fails, and the store is read-only until a retry
   * succeeds.
   */
  private *startWriting(): DiskSteps {
    const pageCount = this.options.diskPagesMax?.();
    if (pageCount !== undefined) {
      this.database.pageCountMax = pageCount;
      this.log.bytesMax = pageCount * PAGE_SIZE;
    }
    const { replay, session, options } = this;
    this.isReadOnly = !(yield* replay?.startWriting() ??
      tryWriteSteps(session.startWriting(), options.path));
    if (this.isReadOnly) {
      if (!replay?.isAdvancing) this.probeMs = performance.now() + PROBE_INTERVAL_MS;
      // The store is read-only, but the commits that it has recovered are durable, so the
      // high-water mark may advance to the last one.
      this.session.writeMark(this.log.commitNumber);
    } else {
      this.replay = null;
      this.writer.begin();
      tryWrite(() => this.log.rotateRetainedFile(this.writer.checkpointedNumber));
    }
  }

  close(flush = true): void {
    assert(this.state === 'open', 'a failed store is discarded, not closed');
    try {
      this.commit();
      // An application may delete its data directory before it closes the cluster. Nothing needs to
      // be written then.
      if (!fs.existsSync(dirname(this.options.path))) return;
      if (flush && !this.isReadOnly) this.flushAll();
      // A store that is only ever open briefly has no other time to return free space.
      if (flush && !this.isReadOnly) this.runWriter(() => this.writer.shrinkOnClose());
      if (!this.isReadOnly) this.endWriting();
    } finally {
      runBlocking(this.discardSteps());
    }
  }

  /**
   * Records a clean shutdown, checkpoints, and deletes the WAL unless it has unflushed commits. This
   * is the counterpart of {@link startWriting}.
   */
  private endWriting(): void {
    this.attempt('close', () => {
      const keepsLog = this.log.commitNumber > this.session.meta.writtenNumber;
      // The next open trusts a clean shutdown to have lost nothing, even after a power loss.
      if (keepsLog) this.log.sync();
      this.log.checkFiles();
      tryWrite(() => {
        runBlocking(this.session.end(this.log.commitNumber));
        // The store runs its own checkpoint first, because that one is recorded in the high-water
        // mark file. The pragma then only truncates SQLite's WAL.
        this.database.checkpointer.run();
        this.database.connection.pragma('wal_checkpoint(TRUNCATE)');
        // After the checkpoint, commits with a deferred fsync are durable too.
        this.log.syncedNumber = this.log.commitNumber;
        if (!keepsLog) this.log.remove();
      }, this.options.path);
    });
  }

  discard(): void {
    this.runDiscard(this.discardSteps());
  }

  *discardSteps(): DiskSteps {
    if (this.state === 'closed') return;
    this.state = 'closed';
    this.current.release();
    this.frozen?.release();
    this.policy.freeSpare();
    this.replay?.index?.release();
    const logClosed = new Promise<void>((resolve) => this.log.close(resolve));
    // The mark is restored while SQLite's lock still keeps other sessions out.
    yield* this.session.restoreMark();
    yield* this.database.close();
    // A blocked thread cannot wait for an fsync in flight, so the log files then close after it.
    yield { runBlocking: () => {}, runInBackground: () => logClosed };
    if (this.needsVerification) this.session.requestVerification(this.durableNumber);
    this.session.close();
  }

  get unflushedCount(): number {
    const { frozen } = this.writer;
    return this.current.count + (frozen === null ? 0 : frozen.buffer.count - frozen.writtenCount);
  }

  get memoryUse(): StoreMemoryUse {
    if (this.state === 'closed') return { writeBufferBytes: 0, pageCacheBytes: 0 };
    const { current, frozen, policy } = this;
    return {
      writeBufferBytes: current.residentBytes + (frozen?.residentBytes ?? 0) + policy.spareBytes,
      pageCacheBytes: policy.pageCacheBytes,
    };
  }

  stats(): StoreStats {
    const { frozen } = this.writer;
    return {
      commitCount: this.commitCount,
      putCount: this.putCount,
      getCount: this.getCount,
      bufferedCount: this.current.count + (frozen?.buffer.count ?? 0),
      bufferedBytes: this.current.bytes + (frozen?.buffer.bytes ?? 0),
      journalBytes: this.current.walBytes + (frozen?.buffer.walBytes ?? 0),
      corruptCount: this.damagedCount + this.corruptCount,
      isReadOnly: this.isReadOnly,
    };
  }

  private attempt<T>(action: string, work: () => T): T {
    assert(this.state === 'open', 'a failed or closed store is not used');
    try {
      if (action === 'read') this.database.overwrites.checkPeriodically();
      return work();
    } catch (error) {
      throw this.failed(action, error);
    }
  }

  /**
   * Marks the store as failed and returns the error to throw. After an error, the state in memory
   * may differ from that on disk, and a failed fsync must never be retried.
   */
  private failed(action: string, error: unknown): RingletError {
    this.state = 'failed';
    this.needsVerification ||=
      isCorruption(error) || isReadError(error) || error instanceof CorruptFileError;
    return storeError(error, action, this.options.path);
  }
}
