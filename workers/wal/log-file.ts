/**
 * A log file: a first row without records, then a row for each commit. Other rows may lie behind
 * the last one, from an earlier use of the file. They have another salt.
 *
 * A row has all that one turn put and removed. Its head has the fields below, numbers in
 * little-endian order. Then follow place, key and record of each record, each number in seven-bit
 * groups and each string with its length before it. A record that was removed is empty here.
 *
 * | offset | bytes | field                                                                        |
 * | ------ | ----- | ---------------------------------------------------------------------------- |
 * | 0      | 4     | checksum of what follows, which begins with a number of the store's own      |
 * | 4      | 4     | bytes of the row, head included                                              |
 * | 8      | 4     | salt: a random number for all rows that were written since the file was begun |
 * | 12     | 4     | rows before this one that were not synced yet when it was written            |
 * | 16     | 8     | number of the commit                                                         |
 *
 * Invariants:
 * 1. A row is read whole or not at all. Rows of another store, and those that a file had before it
 *    was begun anew, do not count.
 * 2. The file has bytes on the disk for more than its rows. So a sync has only the rows to write
 *    and not the size of the file too, which would cost several times as much.
 */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, MalformedError } from '../../lib/core/base/bytes.ts';
import { codeOf, messageOf, RingletError } from '../../lib/core/errors.ts';
import { KEYSPACE_COUNT, type KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { inheritOwner } from '../system/file-owner.ts';
import { hostTime, performance } from '../system/host-time.ts';
import { ifExists } from '../system/lost-files.ts';
import { openPrivateFile } from '../system/sync-files.ts';

const LENGTH = 4;
export const SALT = 8;
const UNSYNCED = 12;
const COMMIT_NUMBER = 16;

/** Bytes before the first record of a row. */
export const ROW_HEAD_BYTES = 24;

const UINT32_MAX = 2 ** 32 - 1;

/** A record's place and its two lengths: three numbers in seven-bit groups, each below 2^32. */
export const RECORD_HEAD_BYTES_MAX = 15;

/** Bytes that are copied at a time, unless a row is longer. */
const COPY_SLICE_BYTES = 512 * 1024;

/** A file grows by as much as it has, within these bounds: most logs of an idle cluster are small. */
const GROWTH_BYTES_MIN = 64 * 1024;
const GROWTH_BYTES_MAX = 1024 * 1024;

/**
 * A log grows by writes of this size. Linux keeps what one write has added in one piece, and looks at each
 * block of the piece whenever a row is written into it.
 */
const zeros = new Uint8Array(16 * 1024);

/** A row's number, and the last one that was synced when it was written. */
interface RowNumbers {
  readonly commitNumber: number;
  readonly syncedNumber: number;
}

/** Writes the head of a row that is otherwise complete. @param seed The seed of the store's checksums. */
export function sealRow(
  row: Uint8Array,
  seed: number,
  salt: number,
  { commitNumber, syncedNumber }: RowNumbers,
): void {
  const head = new DataView(row.buffer, row.byteOffset, ROW_HEAD_BYTES);
  head.setUint32(LENGTH, row.length, true);
  head.setUint32(SALT, salt, true);
  head.setUint32(UNSYNCED, Math.min(UINT32_MAX, commitNumber - syncedNumber), true);
  head.setFloat64(COMMIT_NUMBER, commitNumber, true);
  head.setUint32(0, crc32(row.subarray(LENGTH), seed), true);
}

/** How long the row is that begins at `start`, if it is sound. */
export function lengthAt(file: Uint8Array, start: number): number {
  return new DataView(file.buffer, file.byteOffset + start).getUint32(LENGTH, true);
}

/** The number of the row that begins at `start`, if it is sound. */
export function commitNumberAt(file: Uint8Array, start: number): number {
  return new DataView(file.buffer, file.byteOffset + start).getFloat64(COMMIT_NUMBER, true);
}

/** A sound row, and where in its file it is. */
export interface LogRow extends RowNumbers {
  readonly salt: number;
  readonly start: number;
  readonly end: number;
}

/** The row that begins at `start`; `null` if there is none that can be vouched for. */
export function rowAt(file: Uint8Array, start: number, seed: number): LogRow | null {
  if (start + ROW_HEAD_BYTES > file.length) return null;
  const head = new DataView(file.buffer, file.byteOffset + start, ROW_HEAD_BYTES);
  const length = head.getUint32(LENGTH, true);
  const end = start + length;
  if (length < ROW_HEAD_BYTES || end > file.length) return null;
  if (head.getUint32(0, true) !== crc32(file.subarray(start + LENGTH, end), seed)) return null;
  const commitNumber = head.getFloat64(COMMIT_NUMBER, true);
  const syncedNumber = commitNumber - head.getUint32(UNSYNCED, true);
  return { commitNumber, syncedNumber, salt: head.getUint32(SALT, true), start, end };
}

export interface LogRecord {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
  /** A `REMOVAL` if it was removed. */
  readonly record: Uint8Array;
}

/** The records in `bytes`, as views of it; `null` if it is malformed. */
export function readRecords(bytes: Uint8Array): LogRecord[] | null {
  try {
    const reader = new ByteReader(bytes);
    const records: LogRecord[] = [];
    while (!reader.isAtEnd) {
      const keyspaceId = reader.varint() as KeyspaceId;
      if (keyspaceId >= KEYSPACE_COUNT) return null;
      const key = reader.binaryString() as RecordKey;
      records.push({ keyspaceId, key, record: reader.blob() });
    }
    return records;
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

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
  get isUnlinked(): boolean {
    return fs.fstatSync(this.descriptor).nlink === 0;
  }

  /** All sound rows, the first one included. */
  read(): { readonly bytes: Buffer; readonly rows: readonly LogRow[] } {
    const bytes = ifExists(() => fs.readFileSync(this.path)) ?? Buffer.alloc(0);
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
  reset(numbers: RowNumbers): void {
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
      if (position + bytes.length > this.bytesMax) throw new Error('no space left');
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
      // An I/O error does not go away when space is freed, so it stops the store.
      if (codeOf(error) === 'EIO') throw error;
      // Whatever the reason, the commit is not in the file.
      const problem = `Cannot write to ${JSON.stringify(this.path)}: ${messageOf(error)}`;
      throw new RingletError('RINGLET_DISK_FULL', problem, {
        cause: error,
        advice: 'Check that the disk has free space and no errors, then retry.',
      });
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

/**
 * Copies a log file while its store goes on writing to it.
 *
 * @param check Called between two slices. May throw.
 */
export async function copyRows(
  source: Pick<LogFile, 'path' | 'end'>,
  target: string,
  lastNumber: number,
  check: () => void,
): Promise<void> {
  const { path, end } = source;
  if (end === 0) return;
  const from = await fs.promises.open(path, 'r');
  const to = await fs.promises.open(target, 'wx', 0o600);
  inheritOwner(to.fd, target);
  try {
    let slice = Buffer.allocUnsafe(COPY_SLICE_BYTES);
    for (let at = 0; at < end; ) {
      check();
      const { bytesRead } = await from.read(slice, 0, Math.min(slice.length, end - at), at);
      const size = wholeRows(slice.subarray(0, bytesRead), lastNumber);
      await to.appendFile(slice.subarray(0, size));
      at += size;
      if (size > 0) continue;
      if (commitNumberAt(slice, 0) > lastNumber) return;
      slice = Buffer.allocUnsafe(lengthAt(slice, 0));
    }
  } finally {
    await Promise.all([from.close(), to.close()]);
  }
}

/** Bytes of the rows up to `lastNumber` that are whole in a slice. */
function wholeRows(slice: Buffer, lastNumber: number): number {
  let end = 0;
  while (end + ROW_HEAD_BYTES <= slice.length && commitNumberAt(slice, end) <= lastNumber) {
    const next = end + lengthAt(slice, end);
    if (next > slice.length) break;
    end = next;
  }
  return end;
}
