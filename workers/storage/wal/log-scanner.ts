/**
 * Finds the intact rows of a write-ahead log file. It reads the file through a small window, and
 * groups the rows into segments, so that its memory use does not depend on the size of the log.
 */
import fs from 'node:fs';
import os from 'node:os';
import { crc32 } from 'node:zlib';
import { ifExists } from '../../system/lost-files.ts';
import { type DiskSteps, readSteps } from './disk-steps.ts';
import {
  COMMIT_NUMBER,
  headAt,
  LENGTH,
  type LogRow,
  ROW_HEAD_BYTES,
  rowAt,
  SALT,
  STEP_BYTES,
} from './log-file.ts';

/** The size of one read, and the maximum size of a segment with several rows. */
export const WINDOW_BYTES = 512 * 1024;

/** Adjacent intact rows with consecutive commit numbers. A header row is a segment of its own. */
export interface LogSegment {
  readonly first: LogRow;
  last: LogRow;
}

export interface LogContent {
  readonly fileBytes: number;
  readonly segments: readonly LogSegment[];
  /** The last commit that any of the rows shows to have been fsynced. */
  readonly syncedNumber: number;
}

/**
 * Verifies the rows of a file. A missing file counts as empty.
 *
 * @param seed The store's checksum seed.
 * @param splitNumber A commit after which a new segment must start.
 */
export function* scanLog(path: string, seed: number, splitNumber = 0): DiskSteps<LogContent> {
  const descriptor = ifExists(() => fs.openSync(path, 'r'));
  if (descriptor === null) return { fileBytes: 0, segments: [], syncedNumber: 0 };
  try {
    return yield* new LogScanner(descriptor, seed).scan(splitNumber);
  } finally {
    fs.closeSync(descriptor);
  }
}

class LogScanner {
  private readonly descriptor: number;
  private readonly seed: number;
  private readonly size: number;
  private readonly memory: Buffer;
  /** The bytes that were read last, and their offset in the file. */
  private window: Buffer = Buffer.alloc(0);
  private offset = 0;

  constructor(descriptor: number, seed: number) {
    this.descriptor = descriptor;
    this.seed = seed;
    this.size = fs.fstatSync(descriptor).size;
    // Searching a file with a corrupt size could delay the opening of the cluster for hours.
    if (this.size > os.totalmem())
      throw new RangeError(`a log of ${this.size} bytes is larger than the machine's memory`);
    this.memory = Buffer.allocUnsafeSlow(Math.min(this.size, WINDOW_BYTES));
  }

  *scan(splitNumber: number): DiskSteps<LogContent> {
    const segments: LogSegment[] = [];
    let syncedNumber = 0;
    for (let row = (yield* this.readRow(0)) ?? (yield* this.searchFirst()); row !== null; ) {
      const segment = segments.at(-1);
      if (segment !== undefined && continues(row, segment, splitNumber)) segment.last = row;
      else segments.push({ first: row, last: row });
      syncedNumber = Math.max(syncedNumber, row.syncedNumber);
      const next: LogRow | null = this.rowInWindow(row.end) ?? (yield* this.readRow(row.end));
      if (Math.floor(row.start / STEP_BYTES) < Math.floor(row.end / STEP_BYTES)) yield;
      row = next !== null && isNext(next, row) ? next : yield* this.searchAfter(row);
    }
    return { fileBytes: this.size, segments, syncedNumber };
  }

  /** Returns a view that is valid until the next call. It is shorter at the end of the file. */
  private *read(start: number, byteCount: number): DiskSteps<Buffer> {
    const end = Math.min(start + byteCount, this.size);
    if (start < this.offset || end > this.offset + this.window.length) {
      const target = this.memory.subarray(0, this.size - start);
      this.window = target.subarray(0, yield* readSteps(this.descriptor, target, start));
      this.offset = start;
    }
    return this.window.subarray(start - this.offset, end - this.offset);
  }

  private rowInWindow(start: number): LogRow | null {
    return start < this.offset ? null : rowAt(this.window, start, this.seed, this.offset);
  }

  /** Verifies a row in chunks, so that a corrupt length cannot cause a large allocation. */
  private *readRow(start: number): DiskSteps<LogRow | null> {
    const head = yield* this.read(start, ROW_HEAD_BYTES);
    if (head.length < ROW_HEAD_BYTES) return null;
    const row = headAt(new DataView(head.buffer, head.byteOffset), start);
    if (row.end < start + ROW_HEAD_BYTES || row.end > this.size) return null;
    const expected = head.readUInt32LE(0);
    let checksum = this.seed;
    for (let at = start + LENGTH; at < row.end; at += STEP_BYTES)
      checksum = crc32(yield* this.read(at, Math.min(STEP_BYTES, row.end - at)), checksum);
    return checksum === expected ? row : null;
  }

  /** Searches for the first intact row of a file whose header row, and thus salt, is lost. */
  private searchFirst(): DiskSteps<LogRow | null> {
    return this.search(ROW_HEAD_BYTES, plausibleStarts, () => true);
  }

  /** Searches for the salt of the next intact row, which may follow a corrupt one. */
  private searchAfter(before: LogRow): DiskSteps<LogRow | null> {
    return this.search(
      before.end + 1,
      (chunk) => startsWithSalt(chunk, before.salt),
      (row) => isNext(row, before),
    );
  }

  private *search(
    from: number,
    candidatesIn: (chunk: Buffer) => number[],
    isWanted: (row: LogRow) => boolean,
  ): DiskSteps<LogRow | null> {
    for (let start = from; start < this.size; start += STEP_BYTES) {
      // The chunks overlap, because a row's header may cross their boundary.
      for (const at of candidatesIn(yield* this.read(start, STEP_BYTES + ROW_HEAD_BYTES))) {
        const row = yield* this.readRow(start + at);
        if (row !== null && isWanted(row)) return row;
      }
      yield;
    }
    return null;
  }
}

/** Returns the offsets at which a row would have a valid commit number. */
function plausibleStarts(chunk: Buffer): number[] {
  const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length);
  const starts: number[] = [];
  for (let start = 0; start + ROW_HEAD_BYTES <= chunk.length; start++) {
    const commitNumber = view.getFloat64(start + COMMIT_NUMBER, true);
    if (commitNumber >= 1 && Number.isSafeInteger(commitNumber)) starts.push(start);
  }
  return starts;
}

/** Returns the offsets at which a row would have the given salt. */
function startsWithSalt(chunk: Buffer, salt: number): number[] {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(salt);
  const starts: number[] = [];
  for (let at = chunk.indexOf(bytes, SALT); at !== -1; at = chunk.indexOf(bytes, at + 1))
    starts.push(at - SALT);
  return starts;
}

/** Returns true if `row` is later than `before` and was written since the same reset of the file. */
function isNext(row: LogRow, before: LogRow): boolean {
  return row.salt === before.salt && row.commitNumber > before.commitNumber;
}

function continues(row: LogRow, { first, last }: LogSegment, splitNumber: number): boolean {
  const isAdjacent = row.start === last.end && row.commitNumber === last.commitNumber + 1;
  const isComplete = first.start === 0 || last.commitNumber === splitNumber;
  return isAdjacent && !isComplete && row.end - first.start <= WINDOW_BYTES;
}
