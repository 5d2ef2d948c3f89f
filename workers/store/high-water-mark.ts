/**
 * The high-water mark of a store: the number of its last commit, in a small file of its own. It
 * shows that commits are missing. SQLite alone does not notice that: if a write-ahead log was
 * deleted, cut off or damaged, or if an older copy of the file was restored, SQLite opens the file
 * in an earlier state without an error.
 *
 * Invariant: the mark of a sound store is never ahead of what the store has committed, so such a
 * store is never suspected. After a power loss the mark may be behind, because it is not synced with
 * every commit.
 *
 * The file has two slots, which are written alternately. Each has a checksum and lies in a sector of
 * its own. If a write is torn, the other slot is still valid. A third sector says how far SQLite has
 * copied its write-ahead log: see `sqlite-wal.ts`. The first releases do not read that.
 */
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import type { HighWaterMark } from '../../lib/core/store/opening.ts';
import { openPrivateFile, syncDirectory } from '../system/sync-files.ts';
import type { WalCheckpoint } from './sqlite-wal.ts';

const SLOT_SIZE = 32;
/** Disks write sectors of up to 4 KiB as a whole, or tear them as a whole. */
const SLOT_DISTANCE = 4096;
/** Where the first releases have the second slot: in the sector of the first one, with most disks. */
const OLD_SLOT_DISTANCE = 512;
/** Marks that were written by the first releases have 0 here. */
const CORRUPT_FILE_OFFSET = 24;
const CONTENT_SIZE = 28;
/** Has the form of a slot. */
const WAL_CHECKPOINT_OFFSET = 2 * SLOT_DISTANCE;

/** An open mark. Writing it takes one `pwrite` and no sync: `bench/micro/store.bench.ts`. */
export class HighWaterMarkFile {
  private readonly file: number;
  /** The first slot, and zeros up to the end of the second one's old position. */
  private readonly firstSector = Buffer.alloc(OLD_SLOT_DISTANCE + SLOT_SIZE);
  /** The slot that is read or written. */
  private readonly slot = this.firstSector.subarray(0, SLOT_SIZE);
  /** The fields of the mark, without their checksum. */
  private readonly content = this.slot.subarray(0, CONTENT_SIZE);
  private writeCount = 0;
  /** True if the second slot of the file is where the first releases put it. */
  private hasOldSlot = false;
  /** The folder whose entry of a new file is yet to be synced; `null` if there is none. */
  private unsyncedDirectory: string | null;
  /** The mark when the file was opened; `null` if the file was missing or damaged. */
  readonly stored: HighWaterMark | null = null;
  /** The mark before {@link stored}, if the other slot still has it. */
  private readonly before: HighWaterMark | null = null;
  private written: HighWaterMark | null;
  /**
   * The state of a store file that was found damaged, as `fileStateOf` gives it; 0 if there was
   * none.
   */
  readonly corruptFileState: number = 0;
  /** `null` if nothing is known of it. */
  readonly walCheckpoint: WalCheckpoint | null;

  /** Reads a mark without keeping its file open. */
  static read(name: string): HighWaterMarkFile {
    const mark = new HighWaterMarkFile(name);
    mark.close();
    return mark;
  }

  /** Reads the mark of a store that is another process's. @returns `null` if it is missing or unreadable */
  static peek(name: string): HighWaterMark | null {
    let file: number | null = null;
    try {
      file = fs.openSync(name, 'r');
      return new HighWaterMarkFile(name, file).stored;
    } catch {
      return null;
    } finally {
      if (file !== null) fs.closeSync(file);
    }
  }

  /** Opens the file, or creates it. */
  constructor(name: string, file = openPrivateFile(name)) {
    this.file = file;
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
    this.corruptFileState = newest?.corruptFileState ?? 0;
    this.walCheckpoint = this.readWalCheckpoint();
  }

  /**
   * True if the store had announced a new incarnation, but its file still has the given one, to
   * which the mark before belongs.
   */
  isRenewalPending(incarnation: number): boolean {
    return this.stored?.incarnation !== incarnation && this.before?.incarnation === incarnation;
  }

  /** The mark with which a store file of this incarnation has to be compared. */
  markOf(incarnation: number): HighWaterMark | null {
    return this.isRenewalPending(incarnation) ? this.before : this.stored;
  }

  /**
   * Records durably which incarnation a store file is about to take. If the power fails before the
   * file has it, the mark before this one still applies to the file. The next {@link write} ends
   * this state.
   *
   * @param present The incarnation that the file has.
   */
  announce(incarnation: number, present: number): void {
    if (incarnation === present || this.written === null) return;
    if (this.written.incarnation === incarnation) return;
    // Overwrites the slot of an earlier announcement that was never completed, not the slot with
    // the file's own mark.
    if (this.isRenewalPending(present) && this.written === this.stored) this.writeCount++;
    this.write({ commitNumber: this.written.commitNumber, incarnation });
    this.sync();
  }

  private readSecondSlot() {
    const slot = this.readSlot(SLOT_DISTANCE);
    if (slot !== null) return slot;
    const oldSlot = this.readSlot(OLD_SLOT_DISTANCE);
    this.hasOldSlot = oldSlot !== null;
    return oldSlot;
  }

  /**
   * Gives the second slot a sector of its own. Its old position is cleared with the next write of the
   * first slot: a mark that stayed there could count again, long after.
   */
  private moveOldSlot(): void {
    fs.readSync(this.file, this.slot, 0, SLOT_SIZE, OLD_SLOT_DISTANCE);
    fs.writeSync(this.file, this.slot, 0, SLOT_SIZE, SLOT_DISTANCE);
    fs.fsyncSync(this.file);
    this.hasOldSlot = false;
  }

  /** @returns `false` if there is none, or a damaged one */
  private loadSlot(offset: number): boolean {
    if (fs.readSync(this.file, this.slot, 0, SLOT_SIZE, offset) < SLOT_SIZE) return false;
    return this.slot.readUInt32LE(CONTENT_SIZE) === crc32(this.content);
  }

  private readSlot(offset: number) {
    if (!this.loadSlot(offset)) return null;
    return {
      writeCount: this.slot.readDoubleLE(0),
      mark: { commitNumber: this.slot.readDoubleLE(8), incarnation: this.slot.readDoubleLE(16) },
      corruptFileState: this.slot.readUInt32LE(CORRUPT_FILE_OFFSET),
    };
  }

  private readWalCheckpoint(): WalCheckpoint | null {
    if (!this.loadSlot(WAL_CHECKPOINT_OFFSET)) return null;
    return {
      chain: this.slot.readUInt32LE(0),
      number: this.slot.readUInt32LE(4),
      pageCount: this.slot.readUInt32LE(8),
      isDone: this.slot.readUInt32LE(12) === 1,
    };
  }

  /** Survives the end of the process at once. A loss of power may leave an earlier one, or none. */
  writeWalCheckpoint({ chain, number, pageCount, isDone }: WalCheckpoint): void {
    this.slot.fill(0);
    this.slot.writeUInt32LE(chain, 0);
    this.slot.writeUInt32LE(number, 4);
    this.slot.writeUInt32LE(pageCount, 8);
    this.slot.writeUInt32LE(Number(isDone), 12);
    this.slot.writeUInt32LE(crc32(this.content), CONTENT_SIZE);
    fs.writeSync(this.file, this.slot, 0, SLOT_SIZE, WAL_CHECKPOINT_OFFSET);
  }

  /**
   * Writes the mark. It survives the end of the process at once, and a power failure only after
   * {@link sync}.
   *
   * @param corruptFileState The state of the store file if it is damaged. The next process sets that
   * file aside, but not another one that somebody has put there since.
   */
  write(mark: HighWaterMark, corruptFileState = 0): void {
    if (this.hasOldSlot) this.moveOldSlot();
    this.writeCount++;
    this.written = mark;
    this.slot.writeDoubleLE(this.writeCount, 0);
    this.slot.writeDoubleLE(mark.commitNumber, 8);
    this.slot.writeDoubleLE(mark.incarnation, 16);
    this.slot.writeUInt32LE(corruptFileState, CORRUPT_FILE_OFFSET);
    this.slot.writeUInt32LE(crc32(this.content), CONTENT_SIZE);
    const isFirst = this.writeCount % 2 === 0;
    const bytes = isFirst ? this.firstSector : this.slot;
    fs.writeSync(this.file, bytes, 0, bytes.length, isFirst ? 0 : SLOT_DISTANCE);
  }

  sync(): void {
    fs.fsyncSync(this.file);
    if (this.unsyncedDirectory !== null) syncDirectory(this.unsyncedDirectory);
    this.unsyncedDirectory = null;
  }

  close(): void {
    fs.closeSync(this.file);
  }
}
