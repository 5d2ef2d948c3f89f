/**
 * Reads the commits that a store of another process appends to its journal. That process may write,
 * change files, close the store or die at any instant.
 *
 * Invariants:
 * 1. The rows that are read have successive numbers, and continue the history that was read before:
 *    either the last row is still in its place, or the store has the same incarnation.
 * 2. The source is not changed.
 */
import fs from 'node:fs';
import { HighWaterMarkFile } from '../store/high-water-mark.ts';
import { ifThere } from '../system/lost-files.ts';
import type { StoreFiles } from '../transport/thread-messages.ts';
import { logSuffixes } from '../wal/file-names.ts';
import { type LogRow, lengthAt, ROW_HEAD_BYTES, rowAt, SALT } from '../wal/log-file.ts';

/** Bytes that are read at a time, unless a row is longer. */
const SLICE_BYTES = 1024 * 1024;

/** The same at the end of a log, where a read must be over before the next commit. */
const SLICE_BYTES_MIN = 16 * 1024;

/** How far a store's journal was read. */
export interface TailPosition {
  readonly commitNumber: number;
  readonly incarnation: number;
  /** Where that commit's row begins, and its head in hexadecimal; `null` if it was never seen. */
  readonly row: { readonly start: number; readonly head: string } | null;
}

/**
 * - `current`: the tail is in the file that the store writes to, or has all of a closed store.
 * - `moved`: it has gone on to the next file.
 * - `broken`: the next commits are gone, or the store has another history now.
 */
type TailState = 'current' | 'moved' | 'broken';

/** A log file with at least one commit. A store that starts forgets one that has only its first row. */
interface OpenLog {
  readonly descriptor: number;
  readonly salt: number;
  /** The commit before its rows. */
  readonly firstNumber: number;
}

export class LogTail {
  position: TailPosition;
  private readonly files: StoreFiles;
  private readonly seed: number;
  private readonly head = Buffer.alloc(ROW_HEAD_BYTES);
  /** The disk has refused a read, so an end that was found may be none. */
  private hasFailed = false;
  private sliceBytes = SLICE_BYTES_MIN;
  /** The file that has the next row, and where that begins; `null` if no file is known to. */
  private cursor: { readonly log: OpenLog; at: number } | null = null;

  /** Call {@link close} afterwards. @param seed Of the store's checksums. */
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

  /** Finds a commit by its number alone, which is all that a store's file tells. */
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

  /** A quick look whether a row has been added, or is being written. */
  private get hasMore(): boolean {
    const { cursor, head } = this;
    if (cursor === null || !readWhole(cursor.log.descriptor, head, cursor.at)) return false;
    return head.readUInt32LE(SALT) === cursor.log.salt;
  }

  /** The next whole rows, valid until any tail is used again; `null` if there is none. */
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
    // A damaged length must not decide how much memory is taken.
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
   * Call this when there was nothing more to read. `current` means that the store had no later
   * commit anywhere at that time.
   */
  check(): TailState {
    const state = this.attempt(() => this.findState());
    return state === null || this.hasFailed ? 'broken' : state;
  }

  private findState(): TailState {
    // The mark is read first, because the logs are never behind it.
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
      // The mark of an open store may be behind. That of a closed one is exact.
      const isOpen = isInPlace || next !== undefined;
      const isWhole = isOpen
        ? mark.commitNumber <= commitNumber
        : mark.commitNumber === commitNumber;
      return isWhole ? 'current' : 'broken';
    });
  }

  /** Makes the rows that were read durable in the source, so that a loss of power leaves it no fewer than its copy. */
  sync(): void {
    try {
      if (this.cursor !== null) fs.fdatasyncSync(this.cursor.log.descriptor);
    } catch {
      // Some systems sync no file that is open for reading. The rows are sound all the same.
    }
  }

  /** @returns `null` after an error of the system */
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

  /** Opens the logs, the older one first, while `work` runs. The one that it gives to the cursor stays open. */
  private withLogs<Result>(work: (logs: readonly OpenLog[]) => Result): Result {
    const descriptors: number[] = [];
    try {
      for (const suffix of logSuffixes) {
        const descriptor = ifThere(() => fs.openSync(this.files.storePath + suffix, 'r'));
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

let slice: Buffer | null = null;

/** The memory for the rows of one read, of any tail. They are valid until the next one. */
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
