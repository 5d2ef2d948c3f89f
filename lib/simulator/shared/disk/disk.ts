/**
 * The simulated disk of a node, with fault injection. The store that runs on it is in
 * `lib/simulator/shared/disk/simulated-store.ts`. It shares the real store's logic for detecting data loss on
 * open (`lib/core/store/opening.ts`).
 *
 * There are two kinds of faults. Some affect an open store, such as a failed commit, a full disk or
 * a corrupt record. Others modify the files directly and require the store to be closed, such as a
 * power loss, a truncated write-ahead log or a restored backup.
 *
 * @example
 * disk.failCommit(3, 'io-error'); // the fourth commit from now throws
 * disk.losePower(random); // commits that were not fsynced may be lost
 *
 * Invariants:
 * 1. A process crash preserves all commits. A power loss preserves a prefix that includes all
 *    fsynced commits. Only corruption loses more.
 * 2. The store must detect every fault that changes stored data, either in its report on the next
 *    open or by returning a record as {@link CORRUPT}.
 */

import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import type { Prng } from '../../../core/base/prng.ts';
import type { Durability } from '../../../core/config/durability.ts';
import { RingletError } from '../../../core/errors.ts';
import type { SpaceName } from '../../../core/store/keyspace-id.ts';
import {
  checkLossIsRecoverable,
  classifyFoundStore,
  classifyMissingStore,
  type HighWaterMark,
  knownDurableNumber,
  mayLackLastCommits,
  mustRenewIncarnation,
  type OpenReport,
  type RecordedState,
} from '../../../core/store/opening.ts';
import { CORRUPT } from '../../../core/store/partition-store.ts';
import { type CommitFailure, PlannedFailure } from './disk-failures.ts';
import { createFiles, DiskFile, type DiskFiles } from './disk-file.ts';
import { salvageFile, type UnreadableRange } from './salvage.ts';
import { SimulatedMarkFile } from './simulated-mark-file.ts';
import { type SimulatedStore, SimulatedWalStore, type StartSync } from './simulated-store.ts';

interface DiskOptions {
  readonly nodeId: string;
  /**
   * The durability level. With `memory`, nothing is written to the disk, so the store is empty on
   * every open and disk faults do not affect it.
   */
  readonly durability: Durability;
}

export interface OpenDiskOptions {
  /**
   * Returns a random integer below 2^37 as a store's new incarnation number. A store that may have
   * lost writes needs one, so that it does not reuse their version IDs.
   */
  readonly createIncarnation: () => number;
  /** True if other nodes hold replicas. Without peers, a store that has lost data fails to open. */
  readonly hasPeers: boolean;
  /**
   * True if the store must also fail to open after a loss that its files do not show, but not after one
   * that its durability permits. A real host does that while it is unsure of the peers. @default false
   */
  readonly isUnsure?: boolean;
  /** Identifies the current boot of the machine. It changes after each power loss. */
  readonly bootId: string;
  /** True if the store last stopped because a read, write or fsync failed. @default false */
  readonly isSuspect?: boolean;
  /**
   * Starts an asynchronous fsync, or is `null` if commits are durable immediately. It is used only
   * with durability `full`.
   */
  readonly startSync: StartSync | null;
}

/** Stands for the entry in `cluster.json` of a store that has been opened before. */
const HAS_STARTED: RecordedState = { commitNumber: 0, incarnations: [] };

/** An immutable snapshot of the files on a simulated disk. */
export interface DiskImage {
  readonly file: DiskFile | null;
  readonly mark: HighWaterMark | null;
}

/**
 * The simulated disk of one node, with methods to inject disk faults. It survives crashes, and one
 * store at a time can be open on it.
 */
export class SimulatedDisk {
  private readonly options: DiskOptions;
  private readonly files = createFiles();
  private readonly failures = new PlannedFailure();
  private store: SimulatedWalStore | null = null;

  constructor(options: DiskOptions) {
    this.options = options;
  }

  /** The number of commits on the disk, including corrupt ones. */
  get commitCount(): number {
    return this.files.file?.commitNumber ?? 0;
  }

  /** For internal use. True if the store file exists, even if it is corrupt. */
  get hasStore(): boolean {
    return this.files.file !== null;
  }

  /** The number of commits that would survive a power loss. */
  get durableCount(): number {
    return this.files.file?.durableNumber ?? 0;
  }

  /**
   * Opens the store on this disk, and creates it if there is none.
   *
   * @throws {RingletError} RINGLET_DATADIR_FOREIGN, RINGLET_STORE_ROLLED_BACK,
   * RINGLET_STORE_CORRUPT; RINGLET_DISK_FULL if the store has to be created on a full disk
   */
  open(options: OpenDiskOptions): SimulatedStore {
    assert(this.store === null || this.store.isClosed, 'one store at a time');
    const { durability } = this.options;
    const files = durability === 'memory' ? createFiles() : this.files;
    const { file, report, incarnation } = this.openOrCreate(files, options);
    this.store = new SimulatedWalStore({
      files,
      file,
      failures: this.failures,
      report,
      meta: { incarnation, durability, isClean: false, bootId: options.bootId },
      startSync: durability === 'full' ? options.startSync : null,
    });
    return this.store;
  }

  private openOrCreate(
    files: DiskFiles,
    options: OpenDiskOptions,
  ): { file: DiskFile; report: OpenReport; incarnation: number } {
    const mark = files.mark.stored;
    const name = `of node ${this.options.nodeId}`;
    const { isUnsure = false } = options;
    const note = isUnsure && this.store !== null ? HAS_STARTED : null;
    if (files.file === null || files.file.isDamaged) {
      const report: OpenReport =
        files.file === null
          ? classifyMissingStore(mark, false, note)
          : { status: 'quarantined', detail: `the store ${name} was damaged` };
      checkLossIsRecoverable(report, mark ?? note, options.hasPeers, name);
      files.file = null;
      const file = this.create(files, options);
      return { file, report, incarnation: file.meta.incarnation };
    }
    const { file } = files;
    const { meta, nodeId } = file;
    if (nodeId !== this.options.nodeId) {
      const problem = `Node "${this.options.nodeId}" cannot start, because its simulated disk holds the data of node "${nodeId}"`;
      const advice = `Restore a disk image that was taken from node "${this.options.nodeId}", or wipe its disk.`;
      throw new RingletError('RINGLET_DATADIR_FOREIGN', problem, { advice });
    }
    const { bootId, isSuspect = false } = options;
    file.endAtUnsynced(knownDurableNumber(meta, mark, bootId));
    const { commitNumber, damagedCount } = file;
    let report = classifyFoundStore({
      highWaterMark: mark,
      meta,
      lastNumber: commitNumber,
      damagedCount,
      bootId,
      isSuspect,
    });
    const isAccepted = options.hasPeers || (isUnsure && mayLackLastCommits(meta, bootId));
    checkLossIsRecoverable(report, mark ?? note, isAccepted, name);
    if (file.isSalvaged && report.status !== 'rolled-back')
      report = { status: 'salvaged', detail: `${name} was corrupt` };
    file.isSalvaged &&= files.isFull;
    const isRetired = mustRenewIncarnation(report, meta, bootId);
    return {
      file,
      report,
      incarnation: isRetired ? options.createIncarnation() : meta.incarnation,
    };
  }

  private create(files: DiskFiles, { createIncarnation, bootId }: OpenDiskOptions): DiskFile {
    if (files.isFull)
      throw new RingletError(
        'RINGLET_DISK_FULL',
        'Cannot create the store because the simulated disk is full',
      );
    const { nodeId, durability } = this.options;
    const meta = { incarnation: createIncarnation(), durability, isClean: true, bootId };
    files.file = new DiskFile(nodeId, meta);
    return files.file;
  }

  // -------------------------------------------------------- Injecting faults while a store is open

  /**
   * Whether the disk is full. Commits throw on a full disk. If the store finds the disk full while
   * it opens or does background work, it becomes read-only until there is space again.
   */
  get isFull(): boolean {
    return this.files.isFull;
  }

  set isFull(isFull: boolean) {
    this.files.isFull = isFull;
  }

  /**
   * Makes one commit fail after `count` more have succeeded, in whichever store is open at that
   * time. A later call replaces an earlier one.
   *
   * - `io-error`: the commit throws, and none of it is stored.
   * - `lost-send`: the commit is stored and then throws `SimulatedCrash`, so no message from that
   *   turn is sent.
   * - `sync-error`: the commit is stored, but the fsync that would make it durable fails. If no
   *   fsync follows, the commit throws.
   */
  failCommit(count: number, how: CommitFailure): void {
    if (this.options.durability === 'memory' && how !== 'lost-send') return;
    this.failures.plan(count, how);
  }

  /**
   * Corrupts a random record. Reads return {@link CORRUPT} until the record is written again.
   *
   * @returns the record's location, or `null` if there are no records
   */
  rotRecord(
    random: Prng,
    space: SpaceName = 'records',
  ): { partition: PartitionId; key: RecordKey } | null {
    this.assertBetweenTurns();
    return this.files.file?.rotRecord(random, space) ?? null;
  }

  /** Makes all commits so far durable, as the operating system's writeback eventually does. */
  sync(): void {
    this.files.file?.sync();
  }

  // ------------------------------------------------------- Injecting faults while no store is open

  /**
   * Discards some or all commits that were not fsynced, newest first. The high-water mark (the
   * separately stored number of the last commit) may also revert to an older value.
   *
   * @returns the number of commits lost
   */
  losePower(random: Prng): number {
    this.assertClosed();
    this.files.mark.losePower(random);
    return this.files.file?.losePower(random) ?? 0;
  }

  /**
   * Corrupts the journal. A store that was closed cleanly has no journal to corrupt.
   *
   * @param how `cut` loses a random commit and all later ones, like a truncated log. `hole` loses
   * only one random commit, like a corrupt row. The default is random, and usually `cut`.
   * @returns the number of commits lost
   */
  rotJournal(random: Prng, how: 'cut' | 'hole' = random.chance(0.2) ? 'hole' : 'cut'): number {
    this.assertClosed();
    const { file } = this.files;
    if (file === null) return 0;
    return how === 'hole' ? file.damageCommit(random) : file.cutLog(random);
  }

  /** Corrupts the store file's header or metadata, so that the next open quarantines the file. */
  rotMeta(): void {
    this.assertClosed();
    if (this.files.file !== null) this.files.file.isDamaged = true;
  }

  /** Destroys ranges of records, so that the next open finds a salvaged store with gaps. */
  salvage(ranges: readonly UnreadableRange[]): void {
    this.assertClosed();
    if (this.files.file !== null) salvageFile(this.files.file, ranges);
  }

  /**
   * Deletes the store file and the high-water mark file that records its last commit, or only one
   * of the two.
   */
  wipe(what: 'directory' | 'file' | 'mark' = 'directory'): void {
    this.assertClosed();
    if (what !== 'mark') this.files.file = null;
    if (what !== 'file') this.files.mark = new SimulatedMarkFile(null);
  }

  /** Takes a snapshot of the disk. This is cheap, because only later changes use more memory. */
  takeImage(): DiskImage {
    this.assertBetweenTurns();
    return { file: this.files.file?.fork() ?? null, mark: this.files.mark.stored };
  }

  /**
   * Restores the disk from a snapshot of this disk or of another node's. With `'file'`, only the
   * store file is restored, and the high-water mark (the separately stored number of the last
   * commit) keeps its current value.
   */
  putBack(image: DiskImage, what: 'directory' | 'file' = 'directory'): void {
    this.assertClosed();
    this.files.file = image.file?.fork() ?? null;
    if (what === 'directory') this.files.mark = new SimulatedMarkFile(image.mark);
  }

  private assertClosed(): void {
    assert(this.store === null || this.store.isClosed, 'the store is closed');
  }

  private assertBetweenTurns(): void {
    assert(this.store === null || !this.store.hasUncommitted, 'nothing waits for a commit');
  }
}
