/**
 * An open store of a node on disk (Dynamo §6.1).
 *
 * A put costs one append to the journal and one entry in memory. The expensive part, sorting the
 * record into the file, is done later, in key order and in slices:
 *
 *   put → the record is in the current buffer, and in the row that is being put together there
 *   commit → the row is appended to the log file, and a sync begins if a request waits for it; if the
 *     old buffer is written out too slowly, slices of it go to a run here too
 *   sync ended → `WalSyncer` tells `WriteAheadLog`, which tells this store, which calls `onDurable`: the
 *     messages that have waited for the commit leave
 *   buffer full → it becomes the old buffer, a new one opens, and the other log file goes on
 *   maintain → slices of the old buffer go to a run, and runs are merged
 *
 * Invariants:
 * 1. Every committed record is in a run, in its ordered table or in a row of the journal above `writtenNumber`;
 *    so is its removal. A log file is begun anew only when the tables have its rows durably.
 * 2. What such rows hold is in the current or the old buffer, so reads look there first and then in
 *    the tables.
 * 3. No transaction outlives a call.
 * 4. There are at most two buffers: the old one is written out as fast as the current one fills.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import type { KeyOrder, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { RingletError } from '../../lib/core/errors.ts';
import type { KeyspaceId, SpaceName } from '../../lib/core/store/keyspace-id.ts';
import { KeyspaceStore } from '../../lib/core/store/keyspace-store.ts';
import {
  isRemoval,
  type Layer,
  layeredEntries,
  layeredNextPartition,
  REMOVAL,
} from '../../lib/core/store/layers.ts';
import type { OpenReport } from '../../lib/core/store/opening.ts';
import {
  CORRUPT,
  type PartitionStore,
  type StoredRecord,
  type StoreEntry,
  type StoreStats,
} from '../../lib/core/store/partition-store.ts';
import { performance } from '../system/host-time.ts';
import type { StoreFiles } from '../transport/thread-messages.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import { WriteBuffer } from '../wal/write-buffer.ts';
import { BackgroundWriter } from './background-writer.ts';
import type { NodeStore, NodeStoreOptions } from './node-store.ts';
import type { OrderedTables } from './ordered-tables.ts';
import { StoreBackup } from './store-backup.ts';
import type { StoreDatabase } from './store-database.ts';
import { diskFullError, isCorruption, storeError, tryWrite } from './store-errors.ts';
import { PAGE_SIZE } from './store-file.ts';
import type { StoreSession } from './store-session.ts';

/** Between two probes: each may wait for the disk, and reads wait with it. */
const PROBE_INTERVAL_MS = 200;

/** The parts of a store whose journal was read. */
interface StoreParts {
  readonly database: StoreDatabase;
  readonly session: StoreSession;
  readonly log: WriteAheadLog;
  readonly tables: OrderedTables;
  /** The records that are in the journal and not in the tables yet. */
  readonly buffer: WriteBuffer;
  /** Rows of the journal that are damaged or missing. */
  readonly damagedCount: number;
  readonly openReport: OpenReport;
  /** Called while the node reads what it needs to start, which may take long. */
  readonly reportProgress: () => void;
}

export class LogStructuredStore extends KeyspaceStore implements NodeStore {
  readonly openReport: OpenReport;
  private readonly options: NodeStoreOptions;
  /** A commit is durable when it is synced. Otherwise it is at once. */
  private readonly waitsForSyncs: boolean;
  private readonly database: StoreDatabase;
  private readonly session: StoreSession;
  private readonly log: WriteAheadLog;
  private readonly tables: OrderedTables;
  private state: 'open' | 'failed' | 'closed' = 'open';
  private isReadOnly = false;

  /** Holds the rows of the journal after the old buffer's, and what was put since the last commit. */
  private current: WriteBuffer;
  /** Has the old buffer, with the rows of the journal from `writtenNumber` to its own last one. */
  private readonly writer: BackgroundWriter;
  hasUncommitted = false;
  onDurable: PartitionStore['onDurable'] = null;
  defersFsync = false;
  /** Somebody waits for the next commit to be durable. */
  private isUrgent = false;

  private commitCount = 0;
  private putCount = 0;
  private getCount = 0;
  private readonly damagedCount: number;
  /** Damaged records that were read. A record counts each time. */
  private corruptCount = 0;
  /** When the disk may be asked again whether it takes writes. */
  private probeMs = 0;
  /** The file cannot be relied on. */
  private isCorrupt = false;
  /** True before the node's first turn, while it reads what it needs of the store. */
  private isStarting = true;
  private readonly reportProgress: () => void;

  constructor(parts: StoreParts, options: NodeStoreOptions) {
    super();
    this.options = options;
    this.waitsForSyncs = options.durability === 'full';
    this.database = parts.database;
    this.openReport = parts.openReport;
    this.session = parts.session;
    this.log = parts.log;
    // Such a store changes its log with each commit, and would look for followers as often.
    if (options.writesDirectly !== true) this.log.markPath = options.markPath ?? null;
    this.tables = parts.tables;
    this.current = parts.buffer;
    this.damagedCount = parts.damagedCount;
    this.reportProgress = parts.reportProgress;
    this.writer = new BackgroundWriter(parts, options);
    this.log.listener = {
      onSynced: (commitNumber) => this.onSynced(commitNumber),
      onFailed: (error) => this.onSyncFailed(error),
    };
    this.startWriting();
    if (!this.isReadOnly) this.boundBuffers();
    // Damaged rows go with the journal that they are in: the next opening must not find them again.
    if (parts.damagedCount > 0 && !this.isReadOnly) this.flushAll();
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

  // ---------------------------------------------------------------------------------- writing

  /**
   * In `records` a place is the number of a partition, so callers pass a partition: see
   * `lib/core/store/keyspace-id.ts`.
   */
  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): boolean {
    assert(this.state === 'open', 'a failed or closed store takes no puts');
    assert(!isRemoval(record), 'no record is empty');
    if (this.isReadOnly) return false;
    // The buffer copies the record into the row of the next commit, and reads find it there at once.
    this.current.put(keyspaceId, key, record);
    this.putCount++;
    this.hasUncommitted = true;
    if (!this.defersFsync) this.isUrgent = true;
    return true;
  }

  remove(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    assert(this.state === 'open', 'a failed or closed store removes nothing');
    if (this.isReadOnly) return false;
    if (!this.has(keyspaceId, key)) return true;
    this.current.put(keyspaceId, key, REMOVAL);
    this.hasUncommitted = true;
    if (!this.defersFsync) this.isUrgent = true;
    return true;
  }

  commit(): void {
    if (!this.hasUncommitted) return;
    assert(this.state === 'open', 'a failed or closed store commits nothing');
    const { log, options } = this;
    try {
      // The row has all that the turn has put and removed. The log adds number and checksum to its
      // head, and writes it to the end of a file.
      log.append(this.current.endRow());
      this.hasUncommitted = false;
      this.commitCount++;
      if (!this.waitsForSyncs) {
        // The commit counts as durable. If it is missing when the store is opened again, the mark tells.
        this.session.writeMark(log.commitNumber);
        log.checkFilesPeriodically();
      } else if (this.isUrgent) {
        // The sync ends with `onSynced`. Messages that rest on the commit wait for it.
        log.requestFsync();
      }
      this.isUrgent = false;
    } catch (error) {
      throw this.failed('commit', error);
    }
    // The records stay in the buffer, where reads find them. It is bounded, and so is the old one.
    const { bufferCountMax, bufferBytesMax } = options.limits;
    const { count, walBytes } = this.current;
    const isFull = count >= bufferCountMax || walBytes >= bufferBytesMax;
    if (options.writesDirectly === true) this.writeDirectly();
    else if (isFull || this.writer.frozen !== null) this.boundBuffers();
  }

  private onSynced(commitNumber: number): void {
    if (!this.waitsForSyncs) return;
    // Not before: were the mark ahead of the log after a power loss, it would accuse a sound store.
    try {
      this.session.writeMark(commitNumber);
    } catch (error) {
      // No turn is under way that would catch this, so it would end the thread with all its nodes.
      this.onSyncFailed(error);
      return;
    }
    this.onDurable?.(null);
  }

  private onSyncFailed(error: unknown): void {
    this.state = 'failed';
    this.onDurable?.(storeError(error, 'sync', this.options.path));
  }

  requestFsync(): void {
    if (this.waitsForSyncs) this.log.requestFsync();
  }

  allowLoss(): boolean {
    if (this.session.meta.durability !== 'full') return true;
    if (this.isReadOnly) return false;
    return this.attempt('write to', () =>
      tryWrite(() => this.session.allowLoss(), this.options.path),
    );
  }

  renewIncarnation(incarnation: number): void {
    if (this.isReadOnly) {
      throw diskFullError(this.options.path);
    }
    this.attempt('record a new incarnation in', () =>
      this.session.renewIncarnation(incarnation, this.durableNumber),
    );
  }

  // ---------------------------------------------------------------------------------- reading

  get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {
    this.getCount++;
    const buffered = this.getBuffered(keyspaceId, key);
    if (buffered !== null) return isRemoval(buffered) ? null : buffered;
    assert(this.state === 'open', 'a failed or closed store is not read');
    try {
      const found = this.tables.get(keyspaceId, key);
      if (found === CORRUPT) this.corruptCount++;
      return found;
    } catch (error) {
      throw this.failed('read', error);
    }
  }

  private getBuffered(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    return (
      this.current.get(keyspaceId, key) ?? this.writer.frozen?.buffer.get(keyspaceId, key) ?? null
    );
  }

  private has(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    const buffered = this.getBuffered(keyspaceId, key);
    if (buffered !== null) return !isRemoval(buffered);
    return this.attempt('read', () => this.tables.has(keyspaceId, key));
  }

  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
  ): StoreEntry[] {
    if (this.isStarting) this.reportProgress();
    const found = this.attempt('read', () =>
      layeredEntries(this.layers(), keyspaceId, after, countMax, order),
    );
    // A record that a buffer replaces may be half gone in the tables, and that is no damage.
    for (const { record } of found) if (record === CORRUPT) this.corruptCount++;
    return found;
  }

  nextPartitionIn(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return this.attempt('read', () => layeredNextPartition(this.layers(), space, after));
  }

  private layers(): Layer[] {
    const { current, tables } = this;
    const { frozen } = this.writer;
    return frozen === null ? [current, tables] : [current, frozen.buffer, tables];
  }

  override checkRows(rowCountMax: number): boolean {
    return this.attempt('check', () => this.tables.order.checkNext(rowCountMax));
  }

  // -------------------------------------------------------------------------- background work

  maintain(recordCountMax: number): boolean {
    this.isStarting = false;
    if (this.isReadOnly && performance.now() >= this.probeMs) {
      this.attempt('write to', () => this.startWriting());
    }
    if (this.isReadOnly) return false;
    if (!this.writer.hasWork && !this.tables.hasMisplaced) return false;
    const hasMore = this.runWriter(() =>
      this.writer.work(recordCountMax, this.getCount + this.commitCount),
    );
    return hasMore && !this.isReadOnly;
  }

  /** Writes to the tables. If the disk refuses that, the store is read-only. */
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
    const { bufferCountMax, bufferBytesMax } = this.options.limits;
    const { count, walBytes } = this.current;
    const used = Math.max(count / bufferCountMax, walBytes / bufferBytesMax);
    this.runWriter(() => this.writer.keepUp(used));
    if (used < 1 || this.writer.frozen !== null) return;
    // Only logs whose records are durable in the tables can be used again.
    this.runWriter(() => this.writer.checkpointFlushed());
    this.freezeBuffer();
    // The old buffer may go to the tables once its rows are synced.
    this.log.requestFsync();
    this.rotateLog();
  }

  private freezeBuffer(): void {
    this.writer.startFlush(this.current, this.log.commitNumber);
    this.current = new WriteBuffer();
  }

  private rotateLog(): void {
    // Where there is no space for another file, the present one goes on.
    this.attempt('write to', () => tryWrite(() => this.log.rotate(this.writer.checkpointedNumber)));
  }

  private writeDirectly(): void {
    // Later syncs are of the other file alone.
    this.requestFsync();
    this.flushAll();
    this.rotateLog();
  }

  private flushAll(): void {
    const { POSITIVE_INFINITY: all } = Number;
    this.runWriter(() => this.writer.flushUpTo(all));
    if (this.isReadOnly || this.log.commitNumber === this.session.meta.writtenNumber) return;
    this.freezeBuffer();
    this.runWriter(() => this.writer.flushUpTo(all));
  }

  backUp(target: StoreFiles, slicePages: number): StoreBackup {
    assert(this.options.writesDirectly !== true, 'what is committed goes through the journal');
    const source = { database: this.database.connection, log: this.log, runs: this.tables.runs };
    return new StoreBackup(source, target, slicePages);
  }

  // ---------------------------------------------------------------------- opening and closing

  /** Takes the file into use. On a full disk that fails, and the store is read-only until it succeeds. */
  private startWriting(): void {
    const pageCount = this.options.diskPagesMax?.();
    if (pageCount !== undefined) {
      this.database.pageCountMax = pageCount;
      this.tables.runs.blocks.pageCountMax = pageCount;
      this.log.bytesMax = pageCount * PAGE_SIZE;
    }
    this.isReadOnly = !tryWrite(() => {
      this.current = this.session.startWriting(this.current);
    }, this.options.path);
    if (this.isReadOnly) {
      this.probeMs = performance.now() + PROBE_INTERVAL_MS;
      // Records that are served are durable either way.
      this.session.writeMark(this.log.commitNumber);
    } else {
      this.writer.begin();
      tryWrite(() => this.log.rotateRetainedFile(this.writer.checkpointedNumber));
    }
  }

  close(): void {
    assert(this.state === 'open', 'a failed store is discarded, not closed');
    try {
      this.commit();
      // A program may delete its folder before it closes the cluster. Nothing is left to be written then.
      if (!fs.existsSync(dirname(this.options.path))) return;
      if (!this.isReadOnly) this.flushAll();
      // Sessions may be so short that they do no other work.
      if (!this.isReadOnly) this.runWriter(() => this.writer.compactOnClose());
      if (!this.isReadOnly) this.endWriting();
    } finally {
      this.discard();
    }
  }

  /** The other end of {@link startWriting}. */
  private endWriting(): void {
    this.attempt('close', () => {
      this.log.checkFiles();
      tryWrite(() => this.database.dropFreePages(), this.options.path);
      tryWrite(() => {
        this.session.end(this.log.commitNumber);
        // This copies the log and notes that. Then there is nothing left but to cut it off.
        this.database.checkpoint(0);
        this.database.connection.pragma('wal_checkpoint(TRUNCATE)');
        this.log.remove();
      }, this.options.path);
    });
  }

  discard(): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    this.log.close();
    this.database.connection.close();
    this.tables.runs.close();
    if (this.isCorrupt) this.session.markFileCorrupt(this.durableNumber);
    this.session.close();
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
      return work();
    } catch (error) {
      throw this.failed(action, error);
    }
  }

  /**
   * After an error the store's state in memory and on disk may differ, and a failed sync must not be
   * tried again.
   */
  private failed(action: string, error: unknown): RingletError {
    this.state = 'failed';
    this.isCorrupt ||= isCorruption(error);
    return storeError(error, action, this.options.path);
  }
}
