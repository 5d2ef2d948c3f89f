/**
 * Notices that a part of SQLite's write-ahead log is missing that SQLite had copied into the file.
 *
 * SQLite leaves the log as it is when it has copied it, and begins it anew with the next transaction.
 * After a crash it reads the whole log again. If the log was cut off or damaged, the pages that are
 * left of it may be older than those in the file, and SQLite serves them without an error.
 *
 * So the file of the high-water mark says which log was copied, and whether that came to an end:
 *
 * - It did: the file has every page, and what is left of the log is removed at the next opening. So is
 *   an older log of the same session that somebody has put in its place.
 * - It did not: the file has some of the pages, and is damaged if others are gone.
 *
 * A log that is gone as a whole shows nothing, because SQLite deletes it when a connection is closed.
 * It is needed only if the process died in the instant in which SQLite wrote the pages. A number in the
 * tables that each transaction raises would not help: it is cut off with the pages that have it.
 */
import fs from 'node:fs';
import { ifExists } from '../system/lost-files.ts';

/** The log from one beginning to the next, by its header. */
interface SqliteWalId {
  /** Random. Logs that follow each other have the same one. */
  readonly chain: number;
  /** How often the log was begun anew. */
  readonly number: number;
}

/** A log that SQLite has copied into the file, or was copying. */
export interface WalCheckpoint extends SqliteWalId {
  /** How many of its pages. */
  readonly pageCount: number;
  readonly isDone: boolean;
}

/** The header of the log and that of each page end with a checksum of all that is before. */
const HEAD_BYTES = 32;
const PAGE_HEAD_BYTES = 24;
const CHECKSUM_BYTES = 8;

/** Reads a part of an open file. @returns `null` if the file is shorter */
type ReadPart = (offset: number, size: number) => Buffer | null;

/** Opens a file while `work` reads from it. @returns `null` if it is missing */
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

/** @returns `null` if the file is missing or shorter */
export function readPart(file: string, offset: number, size: number): Buffer | null {
  return readFrom(file, (read) => read(offset, size));
}

function logOf(storePath: string): string {
  return `${storePath}-wal`;
}

/** @returns `null` if there is no log */
export function readSqliteWalId(storePath: string): SqliteWalId | null {
  const head = readPart(logOf(storePath), 0, HEAD_BYTES);
  return head === null ? null : idIn(head);
}

function idIn(head: Buffer): SqliteWalId {
  const number = head.readUInt32BE(12);
  // SQLite raises this half of the log's salt together with the number.
  return { chain: (head.readUInt32BE(16) - number) >>> 0, number };
}

/**
 * Removes what is left of a log if the file has all of it. To be called before SQLite opens the file.
 *
 * @returns `true` if pages are gone that SQLite was copying
 */
export function removeTruncatedWal(storePath: string, checkpoint: WalCheckpoint | null): boolean {
  if (checkpoint === null) return false;
  const isTruncated = readFrom(logOf(storePath), (read) => isTruncatedWal(read, checkpoint));
  if (isTruncated !== true) return false;
  if (checkpoint.isDone) fs.rmSync(logOf(storePath));
  return !checkpoint.isDone;
}

function isTruncatedWal(read: ReadPart, checkpoint: WalCheckpoint): boolean {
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
  const size = PAGE_HEAD_BYTES + pageSize;
  for (let index = 0; index < pageCount; index++) {
    const page = read(HEAD_BYTES + index * size, size);
    if (page === null) return false;
    // The salt between these parts is that of the log.
    checksum.add(page.subarray(0, 8));
    checksum.add(page.subarray(PAGE_HEAD_BYTES));
    if (!checksum.isAt(page, PAGE_HEAD_BYTES - CHECKSUM_BYTES)) return false;
  }
  return true;
}

/** SQLite's checksum of a log up to some page. */
class LogChecksum {
  private first = 0;
  private second = 0;
  private readonly isLittleEndian: boolean;

  /** @param head The header of the log, which counts too. */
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

  /** True if the log has this checksum there. */
  isAt(bytes: Buffer, offset: number): boolean {
    return (
      bytes.readInt32BE(offset) === this.first && bytes.readInt32BE(offset + 4) === this.second
    );
  }
}
