/** Streams the commits that recovery has accepted from the write-ahead log (WAL) files. */
import fs from 'node:fs';
import { quote } from '../../../lib/core/errors.ts';
import { readSteps, runBlocking } from './disk-steps.ts';
import { type LogRecord, ROW_HEAD_BYTES, readRecords, rowAt } from './log-file.ts';
import type { LogSegment } from './log-scanner.ts';

/** The file from which an `ArrayBuffer` was read, and the file offset of its first byte. */
export interface RowSource {
  readonly path: string;
  readonly offset: number;
}

/** One commit, as read from the WAL. */
export interface WalRow {
  readonly commitNumber: number;
  readonly bytes: number;
  /** The commit's records, or `null` if the row is corrupt. The next row may overwrite their bytes. */
  readonly records: readonly LogRecord[] | null;
  /** The origin of the records' bytes. A row of the legacy WAL table has none. */
  readonly source?: RowSource;
}

/** A sequence of commits that can be read repeatedly, as long as its files are not reused. */
export class LoggedRows implements Iterable<WalRow> {
  /** The total size of the rows. */
  bytes = 0;
  private readonly seed: number;
  private readonly segments: (LogSegment & { readonly path: string })[] = [];

  /** @param seed The store's checksum seed. */
  constructor(seed: number) {
    this.seed = seed;
  }

  add(path: string, segment: LogSegment): void {
    this.segments.push({ ...segment, path });
    this.bytes += segment.last.end - segment.first.start;
  }

  [Symbol.iterator](): Iterator<WalRow> {
    return this.after(0);
  }

  /** Reads the commits that follow the given one. No file stays open between two rows. */
  *after(commitNumber: number): Generator<WalRow, void> {
    let memory = Buffer.alloc(0);
    let lastNumber = commitNumber;
    for (const { path, first, last } of this.segments) {
      if (last.commitNumber <= commitNumber) continue;
      const size = last.end - first.start;
      if (size > memory.length) memory = Buffer.allocUnsafeSlow(Math.max(size, 2 * memory.length));
      const source = { path, offset: first.start };
      const bytes = readAgain(source, memory.subarray(0, size));
      for (let start = 0; start < size; ) {
        const row = rowAt(bytes, start, this.seed);
        if (row === null) throw changedLogError(path);
        start = row.end;
        if (row.commitNumber <= lastNumber) continue;
        lastNumber = row.commitNumber;
        const records = readRecords(bytes.subarray(row.start + ROW_HEAD_BYTES, row.end));
        yield { commitNumber: lastNumber, bytes: row.end - row.start, records, source };
      }
    }
  }
}

/** Fills `target` with bytes that were scanned before, and are therefore usually in the page cache. */
export function readAgain({ path, offset }: RowSource, target: Buffer): Buffer {
  const descriptor = fs.openSync(path, 'r');
  try {
    const byteCount = runBlocking(readSteps(descriptor, target, offset));
    if (byteCount < target.length) throw changedLogError(path);
    return target;
  } finally {
    fs.closeSync(descriptor);
  }
}

/** This error stops the store. The next open scans the log again, and reports any lost commits. */
export function changedLogError(path: string): Error {
  return new Error(`the log ${quote(path)} has changed since it was verified`);
}
