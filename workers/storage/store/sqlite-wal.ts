/**
 * Detects that SQLite's own WAL (the `-wal` file) was truncated or corrupted after a checkpoint.
 * This is not the store's write-ahead log, which is in `workers/storage/wal/`.
 *
 * After a checkpoint, SQLite leaves its WAL in place and restarts it with the next transaction.
 * Crash recovery reads the whole WAL again. If its end is missing, the remaining pages may be older
 * than those in the database file, and SQLite serves them without an error.
 *
 * The high-water mark file therefore records which WAL was checkpointed, and whether the checkpoint
 * completed:
 *
 * - If it completed, the database file has every page, and the next open deletes a truncated WAL.
 *   It also deletes an older WAL of the same session that somebody has restored.
 * - If it did not complete, the database file has only some of the pages, and counts as corrupt if
 *   the WAL is truncated.
 *
 * A WAL that is missing entirely cannot be detected, because SQLite deletes it on close. That
 * matters only if the process died while SQLite was checkpointing. A transaction counter in the
 * tables would not help, because it would be lost together with the pages that hold it.
 */
import fs from 'node:fs';
import { ifExists } from '../../system/lost-files.ts';

/** Identifies one generation of SQLite's WAL, from one restart to the next, by its header. */
interface SqliteWalId {
  /** A random number that consecutive generations of SQLite's WAL share. */
  readonly chain: number;
  /** The number of times that SQLite has restarted its WAL. */
  readonly number: number;
}

/** A checkpoint of SQLite's WAL that has completed or was in progress. */
export interface WalCheckpoint extends SqliteWalId {
  /** The number of WAL pages that the checkpoint covers. */
  readonly pageCount: number;
  readonly isDone: boolean;
  /** A flushed commit that the database file is known to have without its WAL. @default 0 */
  readonly fileNumber?: number;
}

/** The sizes of SQLite's WAL header and frame header. Each ends with a cumulative checksum. */
const HEAD_BYTES = 32;
export const WAL_FRAME_HEAD_BYTES = 24;
const CHECKSUM_BYTES = 8;

/** Returns the file offset of a frame of SQLite's WAL. */
export function frameOffset(index: number, pageSize: number): number {
  return HEAD_BYTES + index * (WAL_FRAME_HEAD_BYTES + pageSize);
}

/** Reads a byte range of an open file, or returns `null` if the file is too short. */
type ReadPart = (offset: number, size: number) => Buffer | null;

/** Keeps a file open while `work` reads from it. Returns `null` if the file is missing. */
function readFrom<Result>(file: string, work: (read: ReadPart) => Result): Result | null {
  const descriptor = ifExists(() => fs.openSync(file, 'r'));
  if (descriptor === null) return null;
  try {
    return work((offset, size) => {
      const bytes = Buffer.alloc(size);
      return fs.readSync(descriptor, bytes, 0, size, offset) < size ? null : bytes;
    });
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Reads a byte range of a file, or returns `null` if the file is missing or too short. */
export function readPart(file: string, offset: number, size: number): Buffer | null {
  return readFrom(file, (read) => read(offset, size));
}

function logOf(storePath: string): string {
  return `${storePath}-wal`;
}

/** Returns the ID of the current generation of SQLite's WAL, or `null` if there is no WAL. */
export function readSqliteWalId(storePath: string): SqliteWalId | null {
  const head = readPart(logOf(storePath), 0, HEAD_BYTES);
  return head === null ? null : idIn(head);
}

/** The offset in a database's first page of the counter that each change of the schema increments. */
const SCHEMA_COOKIE = 40;

/** Returns true if a WAL has the first page, with another schema version than the closed file has. */
export function hasOtherSchema(storePath: string, walPath: string): boolean {
  const cookie = readFrom(walPath, (read) => {
    const size = WAL_FRAME_HEAD_BYTES + (read(8, 4)?.readUInt32BE() ?? 0);
    for (let at = HEAD_BYTES; ; at += size) {
      const start = read(at, WAL_FRAME_HEAD_BYTES + SCHEMA_COOKIE + 4);
      if (start === null) return null;
      if (start.readUInt32BE() === 1) return start.subarray(-4);
    }
  });
  return cookie !== null && readPart(storePath, SCHEMA_COOKIE, 4)?.equals(cookie) === false;
}

/** The range in a database's first page of its page count and its free list. */
const [SIZES_OFFSET, SIZES_BYTES] = [28, 12];

/**
 * Returns true if a WAL has only the first page, with which an idle store restarts it, but is from
 * another session and describes a file of another size. SQLite would truncate the file to that size.
 */
export function isOfOtherFile(storePath: string, checkpoint: WalCheckpoint): boolean {
  const sizes = readFrom(logOf(storePath), (read) => {
    const head = read(0, HEAD_BYTES);
    if (head === null || idIn(head).chain === checkpoint.chain) return null;
    const nextSalt = read(frameOffset(1, head.readUInt32BE(8)) + 8, 8);
    if (read(HEAD_BYTES, 4)?.readUInt32BE() !== 1 || nextSalt?.equals(head.subarray(16, 24)))
      return null;
    return read(HEAD_BYTES + WAL_FRAME_HEAD_BYTES + SIZES_OFFSET, SIZES_BYTES);
  });
  return sizes !== null && readPart(storePath, SIZES_OFFSET, SIZES_BYTES)?.equals(sizes) === false;
}

function idIn(head: Buffer): SqliteWalId {
  const number = head.readUInt32BE(12);
  // SQLite increments both the restart counter and the first half of the salt whenever it restarts
  // its WAL. Their difference is therefore constant, and identifies the sequence of WAL
  // generations.
  return { chain: (head.readUInt32BE(16) - number) >>> 0, number };
}

/**
 * Deletes SQLite's WAL if it is truncated and the database file already has all of its pages. Call
 * this before SQLite opens the file.
 *
 * @returns `true` if the WAL lacks pages of an incomplete checkpoint
 */
export function removeTruncatedWal(storePath: string, checkpoint: WalCheckpoint | null): boolean {
  if (checkpoint === null) return false;
  if (!isWalTruncated(logOf(storePath), checkpoint)) return false;
  if (checkpoint.isDone) fs.rmSync(logOf(storePath));
  return !checkpoint.isDone;
}

/** Returns true if a WAL exists, but lacks pages that the checkpoint has covered. */
export function isWalTruncated(walPath: string, checkpoint: WalCheckpoint): boolean {
  return readFrom(walPath, (read) => lacksPages(read, checkpoint)) === true;
}

function lacksPages(read: ReadPart, checkpoint: WalCheckpoint): boolean {
  const head = read(0, HEAD_BYTES);
  if (head === null) return false;
  const checksum = new LogChecksum(head);
  if (!checksum.isAt(head, HEAD_BYTES - CHECKSUM_BYTES)) return true;
  const { chain, number } = idIn(head);
  if (chain !== checkpoint.chain || number > checkpoint.number) return false;
  return (
    number < checkpoint.number ||
    !hasPages(read, checkpoint.pageCount, head.readUInt32BE(8), checksum)
  );
}

function hasPages(read: ReadPart, pageCount: number, pageSize: number, checksum: LogChecksum) {
  const size = WAL_FRAME_HEAD_BYTES + pageSize;
  for (let index = 0; index < pageCount; index++) {
    const page = read(frameOffset(index, pageSize), size);
    if (page === null) return false;
    // SQLite's checksum covers the first 8 bytes of the frame header and then the page. It skips
    // the frame's salt, which repeats that of the WAL header.
    checksum.add(page.subarray(0, 8));
    checksum.add(page.subarray(WAL_FRAME_HEAD_BYTES));
    if (!checksum.isAt(page, WAL_FRAME_HEAD_BYTES - CHECKSUM_BYTES)) return false;
  }
  return true;
}

interface WalFrame {
  readonly pageNumber: number;
  /** The page's content, which is valid until the next frame is read. */
  readonly page: Buffer;
  /** The offset of that content in the WAL. */
  readonly offset: number;
  /** The size of the database in pages if the frame ends a transaction, and otherwise 0. */
  readonly pageCount: number;
  /** False if this frame or anything before it fails its checksum. */
  readonly isValid: boolean;
}

/** Yields the frames of a WAL's current generation, including those after a corrupt one. */
export function* readWalFrames(descriptor: number, pageSize: number): Generator<WalFrame> {
  const head = Buffer.alloc(HEAD_BYTES);
  if (fs.readSync(descriptor, head, 0, HEAD_BYTES, 0) < HEAD_BYTES) return;
  const checksum = new LogChecksum(head);
  let isValid = checksum.isAt(head, HEAD_BYTES - CHECKSUM_BYTES);
  const frame = Buffer.alloc(WAL_FRAME_HEAD_BYTES + pageSize);
  const page = frame.subarray(WAL_FRAME_HEAD_BYTES);
  for (let at = HEAD_BYTES; ; at += frame.length) {
    if (fs.readSync(descriptor, frame, 0, frame.length, at) < frame.length) return;
    const pageNumber = frame.readUInt32BE();
    const hasSalt = pageNumber > 0 && frame.subarray(8, 16).equals(head.subarray(16, 24));
    checksum.add(frame.subarray(0, 8));
    checksum.add(page);
    isValid &&= hasSalt && checksum.isAt(frame, WAL_FRAME_HEAD_BYTES - CHECKSUM_BYTES);
    const pageCount = frame.readUInt32BE(4);
    if (hasSalt) yield { pageNumber, page, offset: at + WAL_FRAME_HEAD_BYTES, pageCount, isValid };
  }
}

/** Computes the cumulative checksum of SQLite's WAL, page by page. */
class LogChecksum {
  private first = 0;
  private second = 0;
  private readonly isLittleEndian: boolean;

  /** @param head The WAL header, which the checksum also covers. */
  constructor(head: Buffer) {
    this.isLittleEndian = head.readUInt32BE(0) % 2 === 0;
    this.add(head.subarray(0, HEAD_BYTES - CHECKSUM_BYTES));
  }

  add(bytes: Buffer): void {
    const { isLittleEndian } = this;
    const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let { first, second } = this;
    for (let offset = 0; offset < bytes.length; offset += 8) {
      first = (first + words.getUint32(offset, isLittleEndian) + second) | 0;
      second = (second + words.getUint32(offset + 4, isLittleEndian) + first) | 0;
    }
    this.first = first;
    this.second = second;
  }

  /** Returns true if the checksum stored at `offset` equals the one computed so far. */
  isAt(bytes: Buffer, offset: number): boolean {
    return (
      bytes.readInt32BE(offset) === this.first && bytes.readInt32BE(offset + 4) === this.second
    );
  }
}
