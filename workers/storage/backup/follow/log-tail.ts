/**
 * Tails the write-ahead log (WAL) of a store in another process. That process may append, switch
 * log files, close the store or crash at any time.
 *
 * Invariants:
 * 1. The rows that are read have consecutive commit numbers, and continue the history that was read
 *    before: either the last row is still at its offset, or the store has the same incarnation.
 * 2. The source is not modified.
 */
import fs from 'node:fs';
import { warnOnce } from '../../../../lib/core/base/warn-once.ts';
import { codeOf, messageOf, quote } from '../../../../lib/core/errors.ts';
import { ifExists } from '../../../system/lost-files.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { readPart } from '../../store/sqlite-wal.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import { logSuffixes } from '../../wal/file-names.ts';
import { type LogRow, lengthAt, ROW_HEAD_BYTES, rowAt, SALT } from '../../wal/log-file.ts';

/** The maximum size of one read, unless a single row is larger. */
const SLICE_BYTES = 1024 * 1024;

/**
 * The size of a read near the end of a log. It is small because a consistent cut is found only if
 * the read finishes before the store's next commit.
 */
const SLICE_BYTES_MIN = 16 * 1024;

/** The position up to which a store's WAL has been read. */
export interface TailPosition {
  readonly commitNumber: number;
  readonly incarnation: number;
  /**
   * The file offset of the WAL row of commit `commitNumber`, and that row's header in hexadecimal.
   * It is `null` if the row was never read.
   */
  readonly row: { readonly start: number; readonly head: string } | null;
}

/**
 * The state of a tail that has no more rows to read.
 *
 * - `current`: The tail is in the file that the store writes to, or has read all commits of a
 *   closed store.
 * - `moved`: The tail has switched to the next log file.
 * - `broken`: The next commits are gone, or the store now has a different history.
 */
type TailState = 'current' | 'moved' | 'broken';

/**
 * An open log file with at least one commit. A starting store discards a log that has only its
 * header row.
 */
interface OpenLog {
  readonly descriptor: number;
  readonly salt: number;
  /** The number of the last commit before the rows of this file. */
  readonly firstNumber: number;
}

export class LogTail {
  position: TailPosition;
  private readonly files: StoreFiles;
  private readonly seed: number;
  private readonly head = Buffer.alloc(ROW_HEAD_BYTES);
  /** True if a read has failed, so the apparent end of the log may not be the real end. */
  private hasFailed = false;
  private sliceBytes = SLICE_BYTES_MIN;
  /** The log file and offset of the next row, or `null` if no file is known to contain it. */
  private cursor: { readonly log: OpenLog; at: number } | null = null;

  /**
   * Opens a tail at a position. Call {@link close} afterward.
   *
   * @param seed The seed of the store's checksums.
   */
  constructor(files: StoreFiles, seed: number, position: TailPosition) {
    this.files = files;
    this.seed = seed;
    this.position = position;
    this.attempt(() => this.withLogs((logs) => this.findCursor(logs)));
  }

  private findCursor(logs: readonly OpenLog[]): void {
    const log = logs.find((one) => this.hasLastRow(one));
    const { row } = this.position;
    if (row === null) this.seek(logs);
    else if (log !== undefined) {
      this.cursor = { log, at: row.start + lengthAt(Buffer.from(row.head, 'hex'), 0) };
    }
  }

  /**
   * Finds the read position in the source's logs by commit number alone, because a copied store
   * file does not record a log offset.
   */
  private seek(logs: readonly OpenLog[]): void {
    const { commitNumber, incarnation } = this.position;
    const log = logs.findLast(({ firstNumber }) => firstNumber <= commitNumber);
    if (log === undefined) return;
    if (HighWaterMarkFile.peek(this.files.markPath)?.incarnation !== incarnation) return;
    const wanted = this.position;
    this.cursor = { log, at: ROW_HEAD_BYTES };
    this.position = { ...wanted, commitNumber: log.firstNumber };
    while (this.read(commitNumber) !== null);
    if (this.position.commitNumber === commitNumber) return;
    this.position = wanted;
    this.cursor = null;
  }

  /**
   * True if a row has been appended or is being written. This is cheap, because it reads only the
   * row's header.
   */
  private get hasMore(): boolean {
    const { cursor, head } = this;
    if (cursor === null || !readWhole(cursor.log.descriptor, head, cursor.at)) return false;
    return head.readUInt32LE(SALT) === cursor.log.salt;
  }

  /**
   * Returns the next complete rows, or `null` if there are none. The buffer is valid only until any
   * tail is used again.
   */
  read(lastNumber = Number.POSITIVE_INFINITY): Buffer | null {
    const found = this.attempt(() => this.peekRows(lastNumber));
    if (found === null) return null;
    const { bytes, last } = found;
    const cursor = this.cursor!;
    const head = bytes.toString('hex', last.start, last.start + ROW_HEAD_BYTES);
    const row = { start: cursor.at + last.start, head };
    this.position = { ...this.position, commitNumber: last.commitNumber, row };
    cursor.at += last.end;
    return bytes.subarray(0, last.end);
  }

  private peekRows(lastNumber: number): { bytes: Buffer; last: LogRow } | null {
    if (!this.hasMore) return null;
    const { log, at } = this.cursor!;
    // The file size bounds the read, so that a corrupt length field cannot cause a huge allocation.
    const leftBytes = Math.max(0, fs.fstatSync(log.descriptor).size - at);
    const size = Math.min(leftBytes, Math.max(this.sliceBytes, lengthAt(this.head, 0)));
    const slice = size > SLICE_BYTES ? Buffer.allocUnsafe(size) : sharedSlice();
    const bytes = slice.subarray(0, fs.readSync(log.descriptor, slice, 0, size, at));
    let last: LogRow | null = null;
    for (let number = this.position.commitNumber + 1; number <= lastNumber; number++) {
      const row = rowAt(bytes, last?.end ?? 0, this.seed);
      if (row?.salt !== log.salt || row.commitNumber !== number) break;
      last = row;
    }
    const isBehind = last !== null && last.end > size / 2;
    this.sliceBytes = isBehind ? Math.min(SLICE_BYTES, 8 * this.sliceBytes) : SLICE_BYTES_MIN;
    return last === null ? null : { bytes, last };
  }

  /**
   * Finds out why `read` returned no rows. The result `current` guarantees that the tail had read
   * all commits of the store at the time of that read.
   */
  check(): TailState {
    const state = this.attempt(() => this.findState());
    return state === null || this.hasFailed ? 'broken' : state;
  }

  private findState(): TailState {
    // The high-water mark is read before the logs, because the logs are never behind it.
    const mark = HighWaterMarkFile.peek(this.files.markPath);
    if (mark === null || !fs.existsSync(this.files.storePath)) return 'broken';
    return this.withLogs((logs) => {
      const { commitNumber, incarnation } = this.position;
      const isInPlace = logs.some((log) => this.hasLastRow(log));
      if (isInPlace) this.position = { ...this.position, incarnation: mark.incarnation };
      if (this.peekRows(commitNumber + 1) !== null) return 'current';
      if (!isInPlace && mark.incarnation !== incarnation) return 'broken';
      const next = logs.find(({ firstNumber }) => firstNumber === commitNumber);
      if (next !== undefined && next.salt !== this.cursor?.log.salt) {
        this.close();
        this.cursor = { log: next, at: ROW_HEAD_BYTES };
        return 'moved';
      }
      if (logs.some(({ firstNumber }) => firstNumber > commitNumber)) return 'broken';
      // The high-water mark of an open store may lag behind its log, but that of a closed store is
      // exact.
      const isOpen = isInPlace || next !== undefined;
      const isWhole = isOpen
        ? mark.commitNumber <= commitNumber
        : mark.commitNumber === commitNumber;
      return isWhole ? 'current' : 'broken';
    });
  }

  /**
   * Fsyncs the source's logs, so that a power loss cannot leave the source with fewer commits than
   * its backup. A failure causes only a warning, because the rows are valid, and a failing disk must
   * not stop the backup.
   */
  sync(): void {
    for (const file of logSuffixes.map((suffix) => this.files.storePath + suffix)) {
      try {
        syncLog(file);
      } catch (error) {
        // A deleted log has been flushed, and a read-only file system has nothing to fsync.
        if (['ENOENT', 'EROFS', 'EINVAL'].includes(codeOf(error) ?? '')) continue;
        warnOnce(
          'RINGLET_SOURCE_UNSYNCED',
          `The backup cannot fsync ${quote(file)} (${messageOf(error)}). The backup is valid, but a power loss may leave its source with fewer writes. Check the disk, and give the backup write access to the file.`,
        );
      }
    }
  }

  /** Runs `work`. After a system error, it marks the tail as failed and returns `null`. */
  private attempt<Result>(work: () => Result): Result | null {
    try {
      return work();
    } catch (error) {
      if (!(error instanceof Error && 'syscall' in error)) throw error;
      this.hasFailed = true;
      return null;
    }
  }

  private hasLastRow({ descriptor, salt }: OpenLog): boolean {
    const { row } = this.position;
    if (row === null || !readWhole(descriptor, this.head, row.start)) return false;
    return this.head.readUInt32LE(SALT) === salt && this.head.toString('hex') === row.head;
  }

  /**
   * Opens the store's log files and passes them to `work`, oldest first. Afterward, only the
   * cursor's file stays open.
   */
  private withLogs<Result>(work: (logs: readonly OpenLog[]) => Result): Result {
    const descriptors: number[] = [];
    try {
      for (const suffix of logSuffixes) {
        const descriptor = ifExists(() => fs.openSync(this.files.storePath + suffix, 'r'));
        if (descriptor !== null) descriptors.push(descriptor);
      }
      const logs = descriptors.flatMap((descriptor) => readLog(descriptor, this.seed) ?? []);
      return work(logs.sort((one, other) => one.firstNumber - other.firstNumber));
    } finally {
      for (const one of descriptors) if (one !== this.cursor?.log.descriptor) fs.closeSync(one);
    }
  }

  close(): void {
    if (this.cursor !== null) fs.closeSync(this.cursor.log.descriptor);
    this.cursor = null;
  }
}

/** Returns the number of the commit that precedes each of a store's log files, even an empty one. */
export function readLogStarts({ storePath }: StoreFiles, seed: number): number[] {
  return logSuffixes.flatMap((suffix) => {
    const header = readPart(storePath + suffix, 0, ROW_HEAD_BYTES);
    return (header && rowAt(header, 0, seed))?.commitNumber ?? [];
  });
}

function syncLog(file: string): void {
  let descriptor: number;
  try {
    // Windows can fsync only a file that is open for writing. Other systems need only read access.
    descriptor = fs.openSync(file, 'r+');
  } catch {
    descriptor = fs.openSync(file, 'r');
  }
  try {
    fs.fdatasyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

let slice: Buffer | null = null;

/** Returns the read buffer that all tails share. Its content is valid until the next read. */
function sharedSlice(): Buffer {
  slice ??= Buffer.allocUnsafe(SLICE_BYTES);
  return slice;
}

function readLog(descriptor: number, seed: number): OpenLog | null {
  const heads = Buffer.alloc(2 * ROW_HEAD_BYTES);
  const first = readWhole(descriptor, heads, 0) ? rowAt(heads, 0, seed) : null;
  if (first === null || heads.readUInt32LE(ROW_HEAD_BYTES + SALT) !== first.salt) return null;
  return { descriptor, salt: first.salt, firstNumber: first.commitNumber };
}

function readWhole(descriptor: number, bytes: Buffer, position: number): boolean {
  return fs.readSync(descriptor, bytes, 0, bytes.length, position) === bytes.length;
}
