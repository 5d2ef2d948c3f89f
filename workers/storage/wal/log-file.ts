/**
 * The format of a write-ahead log file: a header row without records, followed by one row for each
 * commit. Stale rows from an earlier use of the file may follow the last row, but they have a
 * different salt.
 *
 * A row holds all puts and removals of one turn. Its header has the little-endian fields below.
 * After it come the keyspace ID, key and record of each write. Numbers are varints, and byte
 * strings are prefixed with their length. A removal is an empty record.
 *
 * | offset | bytes | field                                                                  |
 * | ------ | ----- | ---------------------------------------------------------------------- |
 * | 0      | 4     | checksum of the rest of the row, with a seed that is unique per store  |
 * | 4      | 4     | size of the row in bytes, including the header                         |
 * | 8      | 4     | salt, a random number that changes each time the file is reused        |
 * | 12     | 4     | commit number minus the last fsynced commit number at the time         |
 * | 16     | 8     | commit number                                                          |
 *
 * Invariants:
 * 1. A row is read completely or not at all. Rows of another store or from an earlier use of the
 *    file are ignored.
 * 2. The file is preallocated beyond its rows. An fsync therefore writes only the rows and not the
 *    file size, which would cost several times as much.
 */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { ByteReader, MalformedError } from '../../../lib/core/base/bytes.ts';
import { codeOf, messageOf, RingletError } from '../../../lib/core/errors.ts';
import { KEYSPACE_COUNT, type KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { inheritOwner } from '../../system/file-owner.ts';
import { hostTime, performance } from '../../system/host-time.ts';
import { openPrivateFile } from '../../system/sync-files.ts';
import { pathAdvice, resourceAdviceFor, systemCodeOf } from '../../system/system-errors.ts';
import { type DiskSteps, truncateSteps } from './disk-steps.ts';
import { FileSyncer } from './file-syncer.ts';

export const LENGTH = 4;
export const SALT = 8;
const UNSYNCED = 12;
export const COMMIT_NUMBER = 16;

/** The size of a WAL row's header, which precedes its first record. */
export const ROW_HEAD_BYTES = 24;

const UINT32_MAX = 2 ** 32 - 1;

/**
 * The maximum overhead of a record in a row: three 32-bit varints for the keyspace ID and the two
 * lengths.
 */
export const RECORD_HEAD_BYTES_MAX = 15;

/** The number of bytes that a backup copies at a time, unless a single row is longer. */
const COPY_SLICE_BYTES = 512 * 1024;

/** Under heavy writes, the chunks double up to this size, until they exceed the writes by this factor. */
const COPY_SLICE_BYTES_MAX = 4 * 1024 * 1024;
const COPY_PACE_FACTOR = 4;

/** The number of bytes that recovery searches or rewrites in one step. */
export const STEP_BYTES = 64 * 1024;

/**
 * The minimum and maximum size of one preallocation. Within these bounds, each preallocation
 * doubles the WAL file. Files start small because an idle cluster writes little.
 */
const GROWTH_BYTES_MIN = 64 * 1024;
const GROWTH_BYTES_MAX = 1024 * 1024;

/**
 * A small buffer of zeros for preallocating a WAL file. Larger writes would slow down later
 * appends. Linux caches the data of one write as a unit, and visits all blocks of the unit whenever
 * a row is written into it.
 */
const zeros = new Uint8Array(16 * 1024);

/**
 * A row's commit number, and the number of the last commit that had been fsynced when the row was
 * written.
 */
interface RowNumbers {
  readonly commitNumber: number;
  readonly syncedNumber: number;
}

/** The scratch space for a row's header, which saves creating a `DataView` for every commit. */
const headBytes = new Uint8Array(ROW_HEAD_BYTES);
const headView = new DataView(headBytes.buffer);

/**
 * Writes the header and checksum of a row whose records are complete.
 *
 * @param seed The store's checksum seed.
 */
export function sealRow(
  row: Uint8Array,
  seed: number,
  salt: number,
  { commitNumber, syncedNumber }: RowNumbers,
): void {
  headView.setUint32(LENGTH, row.length, true);
  headView.setUint32(SALT, salt, true);
  headView.setUint32(UNSYNCED, Math.min(UINT32_MAX, commitNumber - syncedNumber), true);
  headView.setFloat64(COMMIT_NUMBER, commitNumber, true);
  row.set(headBytes);
  headView.setUint32(0, crc32(row.subarray(LENGTH), seed), true);
  row.set(headBytes);
}

/** Returns the length of the row at `start`, without verifying its checksum. */
export function lengthAt(file: Uint8Array, start: number): number {
  return new DataView(file.buffer, file.byteOffset + start).getUint32(LENGTH, true);
}

/** Returns the commit number of the row at `start`, without verifying its checksum. */
export function commitNumberAt(file: Uint8Array, start: number): number {
  return new DataView(file.buffer, file.byteOffset + start).getFloat64(COMMIT_NUMBER, true);
}

/** The header fields and file offsets of an intact WAL row. */
export interface LogRow extends RowNumbers {
  readonly salt: number;
  readonly start: number;
  readonly end: number;
}

/**
 * Returns the row at the file offset `start`, or `null` if it is incomplete or fails its checksum.
 *
 * @param offset The file offset of `bytes`.
 */
export function rowAt(bytes: Uint8Array, start: number, seed: number, offset = 0): LogRow | null {
  const at = start - offset;
  if (at + ROW_HEAD_BYTES > bytes.length) return null;
  const head = new DataView(bytes.buffer, bytes.byteOffset + at, ROW_HEAD_BYTES);
  const end = at + head.getUint32(LENGTH, true);
  if (end < at + ROW_HEAD_BYTES || end > bytes.length) return null;
  if (head.getUint32(0, true) !== crc32(bytes.subarray(at + LENGTH, end), seed)) return null;
  return headAt(head, start);
}

/** Decodes the header of the row at the file offset `start`, without verifying its checksum. */
export function headAt(head: DataView, start: number): LogRow {
  const end = start + head.getUint32(LENGTH, true);
  const commitNumber = head.getFloat64(COMMIT_NUMBER, true);
  const syncedNumber = commitNumber - head.getUint32(UNSYNCED, true);
  return { commitNumber, syncedNumber, salt: head.getUint32(SALT, true), start, end };
}

export interface LogRecord {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
  /** The encoded record, or `REMOVAL` if the key was removed. */
  readonly record: Uint8Array;
}

/**
 * Decodes the records of a WAL row as views of `bytes`, or returns `null` if the row is malformed.
 */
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
  /**
   * The number of the commit that precedes the file's first one. It is valid only while the file is
   * in use.
   */
  firstNumber = 0;
  /** The commit number of the file's last row, or 0 if there is none. */
  lastNumber = 0;
  /** The offset of the next row, or 0 if the file has no header row yet. */
  end = 0;
  /** The end of the rows of earlier sessions, between which there may be corrupt bytes. */
  recoveredEnd = 0;
  /** The size limit with which tests simulate a full disk. */
  bytesMax = Number.POSITIVE_INFINITY;
  /** True if recovery has found rows but no header row, which {@link open} then restores. */
  lacksHeader = false;
  private readonly seed: number;
  private salt = 0;
  private size = 0;
  private openDescriptor: number | null = null;
  private openSyncer: FileSyncer | null = null;

  /**
   * Does not open the file. {@link open} opens it.
   *
   * @param seed The store's checksum seed.
   */
  constructor(path: string, seed: number) {
    this.path = path;
    this.seed = seed;
  }

  /** The descriptor of the open file, for fsync. */
  get descriptor(): number {
    return this.openDescriptor!;
  }

  /** The syncer opens a second descriptor, so a file has none until it needs one. */
  get syncer(): FileSyncer {
    this.openSyncer ??= new FileSyncer(this.descriptor, this.path);
    return this.openSyncer;
  }

  syncBlocking(): void {
    if (this.openSyncer === null) fs.fdatasyncSync(this.descriptor);
    else this.openSyncer.syncBlocking();
  }

  /** True if the open file has been deleted or replaced. */
  get isUnlinked(): boolean {
    return fs.fstatSync(this.descriptor).nlink === 0;
  }

  /** Sets the write position to the end of a row that recovery has accepted. */
  continueAfter(row: LogRow): void {
    if (this.end === 0) this.firstNumber = row.commitNumber - 1;
    this.end = this.recoveredEnd = row.end;
    this.salt = row.salt;
    this.lastNumber = row.commitNumber;
  }

  /**
   * Opens or creates the file, and truncates everything after the last accepted row.
   *
   * @returns `true` if the file was not empty before
   */
  *open(): DiskSteps<boolean> {
    if (this.openDescriptor === null) {
      this.openDescriptor = openPrivateFile(this.path);
      this.size = fs.fstatSync(this.openDescriptor).size;
    }
    const hadContent = this.size > 0;
    // The syncer must exist before the writes of recovery, to receive their errors.
    if (hadContent) void this.syncer;
    if (this.size > this.end) yield* truncateSteps(this.openDescriptor, this.end);
    this.size = this.end;
    if (this.lacksHeader && this.end > 0) {
      const header = new Uint8Array(ROW_HEAD_BYTES);
      sealRow(header, this.seed, this.salt, { commitNumber: this.firstNumber, syncedNumber: 0 });
      this.write(header, 0);
    }
    this.lacksHeader = false;
    return hadContent;
  }

  /**
   * Starts the file over with a new salt, which invalidates all of its rows.
   *
   * @param numbers The numbers of the last commit and of the last fsynced commit. The last commit
   * is in the other WAL file or has been flushed.
   */
  reset(numbers: RowNumbers): void {
    this.salt = drawSalt();
    this.firstNumber = numbers.commitNumber;
    this.end = this.recoveredEnd = 0;
    this.append(new Uint8Array(ROW_HEAD_BYTES), numbers);
  }

  /** Fills in the header of a row and appends the row to the file. */
  append(row: Uint8Array, numbers: RowNumbers): void {
    // A descriptor may miss the errors of writes that precede it, so the syncer must exist before a commit.
    if (this.end > 0) void this.syncer;
    sealRow(row, this.seed, this.salt, numbers);
    if (this.end + row.length > this.size) this.reserve(row.length);
    this.write(row, this.end);
    this.end += row.length;
    this.lastNumber = numbers.commitNumber;
  }

  /** Preallocates disk space for at least `byteCount` more bytes. */
  reserve(byteCount: number): void {
    while (this.end + byteCount > this.size) {
      const usual = Math.min(GROWTH_BYTES_MAX, Math.max(GROWTH_BYTES_MIN, this.size));
      const least = Math.min(usual, this.end + byteCount - this.size);
      try {
        this.grow(usual);
      } catch {
        // The usual preallocation has failed, but a nearly full disk may still have room for the
        // minimum that is needed now.
        this.grow(least);
      }
    }
  }

  /** Releases the preallocated space after the rows, except for `byteCount` bytes. */
  trim(byteCount: number): void {
    if (this.size <= this.end + byteCount) return;
    fs.ftruncateSync(this.descriptor, this.end + byteCount);
    this.size = this.end + byteCount;
  }

  /** Discards all rows, and truncates the file to zero bytes. */
  clear(): void {
    this.end = this.recoveredEnd = this.lastNumber = 0;
    this.trim(0);
  }

  private grow(byteCount: number): void {
    const end = this.size + byteCount;
    for (let start = this.size; start < end; start += zeros.length) {
      this.write(zeros.subarray(0, end - start), start);
    }
    this.size = end;
  }

  /** Writes all rows again, in case the kernel discarded them after a failed write to the disk. */
  *rewrite(): DiskSteps {
    for (let start = 0; start < this.end; start += STEP_BYTES) {
      const bytes = Buffer.alloc(Math.min(STEP_BYTES, this.end - start));
      fs.readSync(this.descriptor, bytes, 0, bytes.length, start);
      this.write(bytes, start);
      yield;
    }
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
      // Any other error counts as a full disk, since in every case the commit is not in the file.
      const problem = `Cannot write to ${JSON.stringify(this.path)}: ${messageOf(error)}`;
      throw new RingletError('RINGLET_DISK_FULL', problem, {
        cause: error,
        advice:
          resourceAdviceFor(error) ??
          pathAdvice[systemCodeOf(error)] ??
          'Check that the disk has free space and no errors, then retry.',
      });
    }
  }

  closeSyncer(): void {
    this.openSyncer?.close();
    this.openSyncer = null;
  }

  close(): void {
    this.closeSyncer();
    if (this.openDescriptor !== null) fs.closeSync(this.openDescriptor);
    this.openDescriptor = null;
  }
}

/**
 * Returns a nonzero salt that is very unlikely to match an earlier one of the same file. The time
 * keeps it unique even if `Math.random` repeats. Loading `node:crypto` would cost a megabyte per
 * thread.
 */
export function drawSalt(): number {
  return crc32(`${hostTime.wallMs} ${performance.now()} ${Math.random()}`) || 1;
}

/**
 * Copies the rows of a WAL file up to `lastNumber`, while its store keeps appending to it.
 *
 * @param check Called between the chunks that are copied. It may throw to abort the copy.
 */
export async function copyRows(
  source: Pick<LogFile, 'path' | 'end' | 'recoveredEnd'>,
  target: string,
  lastNumber: number,
  check: () => void,
  loggedBytes: () => number,
): Promise<void> {
  const { path, end, recoveredEnd } = source;
  if (end === 0) return;
  const from = await fs.promises.open(path, 'r');
  const to = await fs.promises.open(target, 'wx', 0o600);
  inheritOwner(to.fd, target);
  try {
    let slice = Buffer.allocUnsafe(COPY_SLICE_BYTES);
    let seenBytes = loggedBytes();
    for (let at = 0; at < end; ) {
      check();
      // The log cannot rotate during the copy, so the chunks grow until they outpace the writes.
      const isOutpaced = COPY_PACE_FACTOR * (loggedBytes() - seenBytes) > slice.length;
      if (isOutpaced && slice.length < Math.min(COPY_SLICE_BYTES_MAX, end - at))
        slice = Buffer.allocUnsafe(2 * slice.length);
      seenBytes = loggedBytes();
      const { bytesRead } = await from.read(slice, 0, Math.min(slice.length, end - at), at);
      const size =
        at < recoveredEnd
          ? Math.min(bytesRead, recoveredEnd - at)
          : wholeRows(slice.subarray(0, bytesRead), lastNumber);
      // `appendFile` would split a large chunk, and each part would wait for a turn of the thread.
      for (let done = 0; done < size; )
        done += (await to.write(slice, done, size - done)).bytesWritten;
      at += size;
      if (size > 0) continue;
      if (commitNumberAt(slice, 0) > lastNumber) return;
      const length = lengthAt(slice, 0);
      // The copy ends at a corrupt header. Verification shows whether the backup needed the rest.
      if (length <= slice.length || length > end - at) return;
      slice = Buffer.allocUnsafe(length);
    }
  } finally {
    await Promise.all([from.close(), to.close()]);
  }
}

/**
 * Returns the total size of the complete rows in a chunk of a WAL file, up to commit `lastNumber`.
 */
function wholeRows(slice: Buffer, lastNumber: number): number {
  let end = 0;
  while (end + ROW_HEAD_BYTES <= slice.length && commitNumberAt(slice, end) <= lastNumber) {
    const next = end + lengthAt(slice, end);
    if (next < end + ROW_HEAD_BYTES || next > slice.length) break;
    end = next;
  }
  return end;
}
