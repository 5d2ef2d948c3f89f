/**
 * The high-water mark of a store, which is the number of its last commit in a small separate file.
 * The mark reveals missing commits. SQLite cannot detect those: if a WAL was deleted, truncated or
 * corrupted, or if an older copy of the file was restored, it opens the earlier state without an
 * error.
 *
 * The file has two slots, which are written alternately. Each has a checksum and its own sector, so
 * one slot survives a torn write. A third sector records the last checkpoint of SQLite's WAL
 * (`sqlite-wal.ts`). The first releases ignore that sector.
 *
 * Invariant: the mark of an intact store is never ahead of what the store has committed, so there
 * are no false alarms. After a power loss the mark may be behind, because it is not fsynced with
 * every commit.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import type { HighWaterMark } from '../../../lib/core/store/opening.ts';
import { openPrivateFile } from '../../system/sync-files.ts';
import { type DiskSteps, runBlocking, syncDirectorySteps, syncSteps } from '../wal/disk-steps.ts';
import { FileSyncer } from '../wal/file-syncer.ts';
import type { WalCheckpoint } from './sqlite-wal.ts';

const SLOT_SIZE = 32;
/**
 * The distance between the two slots to which the mark is written alternately. A torn write can
 * corrupt a whole sector of up to 4 KiB, and must not reach both.
 */
const SLOT_DISTANCE = 4096;
/**
 * The offset of the second slot in the first releases. On most disks, that is in the first slot's
 * sector.
 */
const OLD_SLOT_DISTANCE = 512;
/**
 * The offset in a slot of a field that is nonzero if the store file must be verified. Releases up to
 * 0.5.0 wrote a fingerprint of the file there.
 */
const VERIFY_OFFSET = 24;
const CONTENT_SIZE = 28;
/**
 * The file offset of the record of SQLite's last WAL checkpoint. That record has the same size and
 * checksum as a slot of the high-water mark.
 */
const WAL_CHECKPOINT_OFFSET = 2 * SLOT_DISTANCE;

function inodeOf(file: string): number | undefined {
  return fs.statSync(file, { throwIfNoEntry: false })?.ino;
}

/**
 * An open high-water mark file. A write costs one `pwrite` and no fsync
 * (`bench/micro/store.bench.ts`).
 */
export class HighWaterMarkFile {
  private file: number;
  private readonly name: string;
  /** The inode of the mark's directory when the mark was opened. */
  private readonly directoryInode: number | undefined;
  /** The bytes of the first slot, followed by zeros that erase the second slot's old position. */
  private readonly firstSector = Buffer.alloc(OLD_SLOT_DISTANCE + SLOT_SIZE);
  /** The buffer for the slot that is being read or written. */
  private readonly slot = this.firstSector.subarray(0, SLOT_SIZE);
  /** The part of the slot buffer that the checksum covers. */
  private readonly content = this.slot.subarray(0, CONTENT_SIZE);
  /** The number of marks that have ever been written to the file. Every session increases it. */
  writeCount = 0;
  /** True if the file's second slot is still at the offset that the first releases used. */
  private hasOldSlot = false;
  /** The directory that still needs an fsync because the mark file is new, or `null`. */
  private unsyncedDirectory: string | null;
  /** The mark at the time the file was opened, or `null` if the file was missing or corrupt. */
  readonly stored: HighWaterMark | null = null;
  /**
   * The high-water mark that was written before {@link stored}, if the file's other slot still has
   * it.
   */
  private readonly before: HighWaterMark | null = null;
  private written: HighWaterMark | null;
  /** The mark of this session's last write, or `null` if there is none or it has failed. */
  private saved: HighWaterMark | null = null;
  /** True if the last session ended with an error that suggests a corrupt store file. */
  readonly needsVerification: boolean;
  /** The last recorded checkpoint of SQLite's WAL, or `null` if none is known. */
  walCheckpoint: WalCheckpoint | null;

  /** Reads a mark without keeping its file open. */
  static read(name: string): HighWaterMarkFile {
    const mark = new HighWaterMarkFile(name);
    mark.close();
    return mark;
  }

  /**
   * Reads the mark of a store that another process has open. Returns `null` if the mark is missing
   * or unreadable.
   */
  static peek(name: string): HighWaterMark | null {
    try {
      const mark = new HighWaterMarkFile(name, fs.openSync(name, 'r'));
      mark.close();
      return mark.stored;
    } catch {
      return null;
    }
  }
  /** Exists from before a write of the mark until its fsync, so that it receives the write's error. */
  private syncer: FileSyncer | null = null;

  /** Opens or creates the mark file, and reads both slots. */
  constructor(name: string, file = openPrivateFile(name)) {
    this.file = file;
    this.name = name;
    try {
      this.directoryInode = inodeOf(path.dirname(name));
      this.unsyncedDirectory = fs.fstatSync(this.file).size === 0 ? path.dirname(name) : null;
      const slots = [this.readSlot(0), this.readSecondSlot()];
      const [before, last] = slots
        .filter((slot) => slot !== null)
        .sort((one, other) => one.writeCount - other.writeCount)
        .slice(-2);
      const newest = last ?? before;
      this.before = last === undefined ? null : before!.mark;
      this.stored = this.written = newest?.mark ?? null;
      this.writeCount = newest?.writeCount ?? 0;
      this.needsVerification = newest?.needsVerification ?? false;
      this.walCheckpoint = this.readWalCheckpoint();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /**
   * Returns true if a change of incarnation was interrupted before it reached the store file. The
   * store file's `incarnation` then matches the older of the two marks, and not the newer one.
   */
  isRenewalPending(incarnation: number): boolean {
    return this.stored?.incarnation !== incarnation && this.before?.incarnation === incarnation;
  }

  /** Returns the mark against which a store file with this incarnation must be checked. */
  markOf(incarnation: number): HighWaterMark | null {
    return this.isRenewalPending(incarnation) ? this.before : this.stored;
  }

  /**
   * Durably records the incarnation that the store file is about to take. If the power fails before
   * the store file is updated, the previous mark still applies to it. The next {@link write} ends
   * this intermediate state.
   *
   * @param present The store file's current incarnation.
   * @param commitNumber The mark of the new incarnation. By default, the number does not change.
   */
  *announce(incarnation: number, present: number, commitNumber?: number): DiskSteps {
    if (incarnation === present || this.written === null) return;
    if (this.written.incarnation === incarnation) return;
    // An earlier change of incarnation may have been interrupted. In that case its mark is the one
    // to overwrite, because only the other slot still matches the store file.
    if (this.isRenewalPending(present) && this.written === this.stored) this.writeCount++;
    this.write({ commitNumber: commitNumber ?? this.written.commitNumber, incarnation });
    yield* this.syncSteps();
  }

  private readSecondSlot() {
    const slot = this.readSlot(SLOT_DISTANCE);
    if (slot !== null) return slot;
    const oldSlot = this.readSlot(OLD_SLOT_DISTANCE);
    this.hasOldSlot = oldSlot !== null;
    return oldSlot;
  }

  /**
   * Moves the second slot from its offset in the first releases to its own sector. The next write
   * of the first slot erases the old copy. Otherwise that stale mark could become valid again much
   * later.
   */
  private moveOldSlot(): void {
    fs.readSync(this.file, this.slot, 0, SLOT_SIZE, OLD_SLOT_DISTANCE);
    fs.writeSync(this.file, this.slot, 0, SLOT_SIZE, SLOT_DISTANCE);
    fs.fsyncSync(this.file);
    this.hasOldSlot = false;
  }

  /** Reads a slot into the slot buffer. Returns `false` if the slot is missing or corrupt. */
  private loadSlot(offset: number): boolean {
    if (fs.readSync(this.file, this.slot, 0, SLOT_SIZE, offset) < SLOT_SIZE) return false;
    return this.slot.readUInt32LE(CONTENT_SIZE) === crc32(this.content);
  }

  private readSlot(offset: number) {
    if (!this.loadSlot(offset)) return null;
    return {
      writeCount: this.slot.readDoubleLE(0),
      mark: { commitNumber: this.slot.readDoubleLE(8), incarnation: this.slot.readDoubleLE(16) },
      needsVerification: this.slot.readUInt32LE(VERIFY_OFFSET) !== 0,
    };
  }

  private readWalCheckpoint(): WalCheckpoint | null {
    if (!this.loadSlot(WAL_CHECKPOINT_OFFSET)) return null;
    return {
      chain: this.slot.readUInt32LE(0),
      number: this.slot.readUInt32LE(4),
      pageCount: this.slot.readUInt32LE(8),
      isDone: this.slot.readUInt32LE(12) === 1,
      fileNumber: this.slot.readDoubleLE(16),
    };
  }

  /**
   * Records a checkpoint of SQLite's WAL. The record survives a process crash, but a power loss may
   * leave an earlier record or none.
   */
  writeWalCheckpoint(checkpoint: WalCheckpoint): void {
    const { chain, number, pageCount, isDone, fileNumber = 0 } = checkpoint;
    this.slot.fill(0);
    this.slot.writeUInt32LE(chain, 0);
    this.slot.writeUInt32LE(number, 4);
    this.slot.writeUInt32LE(pageCount, 8);
    this.slot.writeUInt32LE(Number(isDone), 12);
    this.slot.writeDoubleLE(fileNumber, 16);
    this.slot.writeUInt32LE(crc32(this.content), CONTENT_SIZE);
    fs.writeSync(this.file, this.slot, 0, SLOT_SIZE, WAL_CHECKPOINT_OFFSET);
    this.walCheckpoint = checkpoint;
  }

  /** Forgets a `fileNumber` that belongs to an earlier store file with more commits than this one. */
  adoptFile(writtenNumber: number): void {
    const last = this.walCheckpoint;
    if (last !== null && (last.fileNumber ?? 0) > writtenNumber)
      this.writeWalCheckpoint({ ...last, fileNumber: 0 });
  }

  /**
   * Writes the mark. It survives a process crash immediately, and a power loss only after
   * {@link sync}.
   *
   * @param needsVerification True if the next open must verify the store file.
   */
  write(mark: HighWaterMark, needsVerification = false): void {
    if (this.hasOldSlot) this.moveOldSlot();
    this.writeCount++;
    this.written = mark;
    this.saved = null;
    this.slot.writeDoubleLE(this.writeCount, 0);
    this.slot.writeDoubleLE(mark.commitNumber, 8);
    this.slot.writeDoubleLE(mark.incarnation, 16);
    this.slot.writeUInt32LE(Number(needsVerification), VERIFY_OFFSET);
    this.slot.writeUInt32LE(crc32(this.content), CONTENT_SIZE);
    const isFirst = this.writeCount % 2 === 0;
    const bytes = isFirst ? this.firstSector : this.slot;
    this.openSyncer();
    fs.writeSync(this.file, bytes, 0, bytes.length, isFirst ? 0 : SLOT_DISTANCE);
    this.saved = mark;
  }

  /**
   * Writes the mark again if another program has overwritten, replaced or deleted it. An older mark
   * would hide the loss if the store's other files were restored with it. This does nothing if the
   * directory has been replaced too, because it may now belong to another cluster.
   */
  *restore(): DiskSteps {
    const { name, saved, walCheckpoint } = this;
    if (saved === null || inodeOf(path.dirname(name)) !== this.directoryInode) return;
    const found = new HighWaterMarkFile(name);
    const isIntact = isDeepStrictEqual(found.stored, saved);
    // Later writes must reach the file that now has the mark's name.
    this.close();
    this.file = found.file;
    this.writeCount = Math.max(this.writeCount, found.writeCount);
    if (isIntact) return;
    this.unsyncedDirectory = path.dirname(name);
    // Both slots are written, because the other one may be from another store.
    for (const _ of [0, 1]) this.write(saved);
    if (walCheckpoint !== null) this.writeWalCheckpoint(walCheckpoint);
    yield* this.syncSteps();
  }

  sync(): void {
    runBlocking(this.syncSteps());
  }

  *syncSteps(): DiskSteps {
    try {
      yield* syncSteps(this.openSyncer());
    } finally {
      this.closeSyncer();
    }
    if (this.unsyncedDirectory !== null) yield* syncDirectorySteps(this.unsyncedDirectory);
    this.unsyncedDirectory = null;
  }

  private openSyncer(): FileSyncer {
    this.syncer ??= new FileSyncer(this.file, this.name, 'fsync');
    return this.syncer;
  }

  private closeSyncer(): void {
    this.syncer?.close();
    this.syncer = null;
  }

  close(): void {
    this.closeSyncer();
    fs.closeSync(this.file);
  }
}
