/**
 * A log file: a first row without records, then a row for each commit. Other rows may lie behind the
 * last one, from an earlier use of the file. They have another salt.
 *
 * Invariant: the file has bytes on the disk for more than its rows. So a sync has only the rows to
 * write and not the size of the file too, which would cost several times as much.
 */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import { codeOf, messageOf, RingletError } from '../../lib/errors.ts';
import { hostTime, performance } from '../system/host-time.ts';
import { openPrivateFile } from '../system/sync-files.ts';
import { type LogRow, ROW_HEAD_BYTES, type RowNumbers, rowAt, SALT, sealRow } from './log-row.ts';

/** A file grows by as much as it has, within these bounds: most logs of an idle cluster are small. */
const GROWTH_BYTES_MIN = 64 * 1024;
const GROWTH_BYTES_MAX = 1024 * 1024;

/**
 * A log grows by writes of this size. Linux keeps what one write has added in one piece, and looks at each
 * block of the piece whenever a row is written into it.
 */
const zeros = new Uint8Array(16 * 1024);

export class LogFile {
  readonly path: string;
  /** The commit before its rows. Only a file that was begun has one. */
  firstNumber = 0;
  /** The number of its last row; 0 if there is none. */
  lastNumber = 0;
  /** Where the next row goes; 0 if the file is yet to be begun. */
  end = 0;
  /** More would count as a full disk. */
  bytesMax = Number.POSITIVE_INFINITY;
  private readonly seed: number;
  private salt = 0;
  private size = 0;
  private openDescriptor: number | null = null;

  /** Opens no file yet: {@link open} does. @param seed The seed of the store's checksums. */
  constructor(path: string, seed: number) {
    this.path = path;
    this.seed = seed;
  }

  /** For syncs. */
  get descriptor(): number {
    return this.openDescriptor!;
  }

  /** True if the open file has no name any more: it was deleted or replaced. */
  get isGone(): boolean {
    return fs.fstatSync(this.descriptor).nlink === 0;
  }

  /** All sound rows, the first one included. */
  read(): { readonly bytes: Buffer; readonly rows: readonly LogRow[] } {
    const bytes = readIfThere(this.path);
    const first = rowAt(bytes, 0, this.seed);
    const rows: LogRow[] = [];
    for (let row = first; row !== null; row = this.rowAfter(bytes, row)) rows.push(row);
    return { bytes, rows };
  }

  /** Looks for the salt where there is no sound row: others may lie behind a damaged one. */
  private rowAfter(bytes: Buffer, before: LogRow): LogRow | null {
    const next = rowAt(bytes, before.end, this.seed);
    if (next !== null && isNext(next, before)) return next;
    const salt = bytes.subarray(before.start + SALT, before.start + SALT + 4);
    let at = bytes.indexOf(salt, before.end + SALT + 1);
    for (; at !== -1; at = bytes.indexOf(salt, at + 1)) {
      const row = rowAt(bytes, at - SALT, this.seed);
      if (row !== null && isNext(row, before)) return row;
    }
    return null;
  }

  /** Goes on behind a row that {@link read} gave. */
  continueAfter(row: LogRow): void {
    if (this.end === 0) this.firstNumber = row.commitNumber - 1;
    this.end = row.end;
    this.salt = row.salt;
    this.lastNumber = row.commitNumber;
  }

  /**
   * Opens the file, or creates it, and cuts off what is behind the last row.
   *
   * @returns `true` if there was something to cut off, or something is left
   */
  open(): boolean {
    if (this.openDescriptor === null) {
      this.openDescriptor = openPrivateFile(this.path);
      this.size = fs.fstatSync(this.openDescriptor).size;
    }
    const hadContent = this.size > 0;
    if (this.size > this.end) fs.ftruncateSync(this.openDescriptor, this.end);
    this.size = this.end;
    return hadContent;
  }

  /** Forgets all rows. @param numbers Of the last commit, which is in another file or in the tables. */
  begin(numbers: RowNumbers): void {
    this.salt = drawSalt();
    this.firstNumber = numbers.commitNumber;
    this.end = 0;
    this.append(new Uint8Array(ROW_HEAD_BYTES), numbers);
  }

  /** Writes a row that is complete but for its head. */
  append(row: Uint8Array, numbers: RowNumbers): void {
    sealRow(row, this.seed, this.salt, numbers);
    if (this.end + row.length > this.size) this.reserve(row.length);
    this.write(row, this.end);
    this.end += row.length;
    this.lastNumber = numbers.commitNumber;
  }

  /** Makes sure that the disk has room for this many more bytes. */
  reserve(byteCount: number): void {
    while (this.end + byteCount > this.size) {
      const usual = Math.min(GROWTH_BYTES_MAX, Math.max(GROWTH_BYTES_MIN, this.size));
      const least = Math.min(usual, this.end + byteCount - this.size);
      try {
        this.grow(usual);
      } catch {
        // A nearly full disk may still have what this row needs.
        this.grow(least);
      }
    }
  }

  private grow(byteCount: number): void {
    const end = this.size + byteCount;
    for (let start = this.size; start < end; start += zeros.length) {
      this.write(zeros.subarray(0, end - start), start);
    }
    this.size = end;
  }

  /** Writes all rows anew, in case the system has dropped what it could not write to the disk. */
  rewrite(): void {
    const bytes = Buffer.alloc(this.end);
    fs.readSync(this.descriptor, bytes, 0, bytes.length, 0);
    this.write(bytes, 0);
  }

  private write(bytes: Uint8Array, position: number): void {
    try {
      if (position + bytes.length > this.bytesMax) throw new Error('no space');
      for (let done = 0; done < bytes.length; ) {
        done += fs.writeSync(
          this.openDescriptor!,
          bytes,
          done,
          bytes.length - done,
          position + done,
        );
      }
    } catch (error) {
      // Whatever the reason, the commit is not in the file.
      const problem = `cannot write to ${JSON.stringify(this.path)}: ${messageOf(error)}`;
      throw new RingletError('RINGLET_DISK_FULL', problem, { cause: error });
    }
  }

  close(): void {
    if (this.openDescriptor !== null) fs.closeSync(this.openDescriptor);
    this.openDescriptor = null;
  }
}

/**
 * A number that earlier uses of a file hardly had. The time makes it another one even where random
 * numbers repeat. `node:crypto` would take a megabyte in each thread.
 */
export function drawSalt(): number {
  return crc32(`${hostTime.wallMs} ${performance.now()} ${Math.random()}`) || 1;
}

/** True for a row of the same use of the file. */
function isNext(row: LogRow, before: LogRow): boolean {
  return row.salt === before.salt && row.commitNumber > before.commitNumber;
}

function readIfThere(path: string): Buffer {
  try {
    return fs.readFileSync(path);
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return Buffer.alloc(0);
    throw error;
  }
}
