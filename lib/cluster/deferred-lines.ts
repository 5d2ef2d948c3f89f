/**
 * Holds the lines of an import that a unique index has rejected, because a later line may free their
 * values. That happens when values have moved between items since an earlier import.
 *
 * At the end, each line is written after the lines of the items that still have its values. Lines that
 * wait for each other, as in a swap, are written in one transaction.
 */
import type { RecordKey } from '../core/base/address.ts';
import type { MapKey } from '../core/base/key.ts';
import type { Limits } from '../core/config/limits.ts';
import { isRingletError, type RingletError } from '../core/errors.ts';
import { ITEM_COUNT_MAX } from '../maps/contract/format/transaction-limits.ts';
import { isRejectedValue } from './import-indexes.ts';
import type { ImportedWrite } from './import-line.ts';

export interface DeferredLine {
  readonly write: ImportedWrite;
  readonly line: number;
}

interface LineWriter {
  /** Writes the lines atomically. */
  write(lines: readonly DeferredLine[]): Promise<void>;
  /** Reports a line that cannot be written. It may throw to stop the import. */
  reject(line: DeferredLine, error: RingletError): void;
  locate(map: string, key: MapKey): RecordKey;
}

/** The deferred lines can use this fraction of the memory budget. */
const BUDGET_FRACTION = 1 / 16;

/** An estimate of the memory that a line needs apart from its key and value. */
const LINE_OVERHEAD_BYTES = 700;

export class DeferredLines {
  private readonly lines = new Map<RecordKey, DeferredLine>();
  private freeBytes: number;

  constructor({ memoryBytesMax }: Pick<Limits, 'memoryBytesMax'>) {
    this.freeBytes = BUDGET_FRACTION * memoryBytesMax;
  }

  /** The lowest number of a deferred line, or `Infinity` if there is none. */
  get firstLine(): number {
    let first = Number.POSITIVE_INFINITY;
    for (const { line } of this.lines.values()) first = Math.min(first, line);
    return first;
  }

  /** Returns false if there is no room for the line. */
  add(deferred: DeferredLine): boolean {
    if (sizeOf(deferred) > this.freeBytes) return false;
    this.freeBytes -= sizeOf(deferred);
    this.lines.set(keyOf(deferred), deferred);
    return true;
  }

  /** Returns true if the key had a deferred line. */
  remove(key: RecordKey): boolean {
    const deferred = this.lines.get(key);
    if (deferred !== undefined) this.freeBytes += sizeOf(deferred);
    return this.lines.delete(key);
  }

  /** Writes or rejects all lines. Call it once no other line is in flight. */
  async writeAll(writer: LineWriter): Promise<void> {
    for (const deferred of [...this.lines.values()].sort((a, b) => a.line - b.line)) {
      if (this.lines.has(keyOf(deferred))) await this.writeWithBlockers(deferred, writer);
    }
  }

  /** Each group on the stack waits for the one above it, so a reference to a lower group is a cycle. */
  private async writeWithBlockers(first: DeferredLine, writer: LineWriter): Promise<void> {
    const stack = [[first]];
    const stacked = new Set([first]);
    while (stack.length > 0) {
      const group = stack.at(-1)!;
      const error = await this.tryWrite(group, writer);
      const blocker = error === null ? undefined : this.blockerOf(group[0]!, error, writer);
      if (blocker !== undefined && !stacked.has(blocker)) {
        stack.push([blocker]);
        stacked.add(blocker);
        continue;
      }
      if (blocker !== undefined && !group.includes(blocker)) {
        const start = stack.findLastIndex((lower) => lower.includes(blocker));
        const cycle = stack.slice(start).flat();
        if (cycle.length <= ITEM_COUNT_MAX) {
          stack.splice(start, stack.length, cycle);
          continue;
        }
      }
      stack.pop();
      if (error === null) continue;
      // The error of a group does not say which of its lines has caused it.
      for (const one of group.toSorted((a, b) => a.line - b.line)) {
        const own = group.length === 1 ? error : await this.tryWrite([one], writer);
        if (own === null) continue;
        this.remove(keyOf(one));
        writer.reject(one, own);
      }
    }
  }

  /** Returns the error if the values are rejected, and throws any other error. */
  private async tryWrite(
    group: readonly DeferredLine[],
    writer: LineWriter,
  ): Promise<RingletError | null> {
    try {
      await writer.write(group);
    } catch (error) {
      if (isRejectedValue(error) && error.definite) return error;
      throw error;
    }
    for (const one of group) this.remove(keyOf(one));
    return null;
  }

  /** Returns the deferred line of the item that has the conflicting value, if there is one. */
  private blockerOf(
    { write }: DeferredLine,
    error: RingletError,
    writer: LineWriter,
  ): DeferredLine | undefined {
    if (!isRingletError(error, 'RINGLET_UNIQUE_VIOLATION')) return undefined;
    return this.lines.get(writer.locate(write.name, error.conflictingKey!));
  }
}

function keyOf({ write }: DeferredLine): RecordKey {
  return write.location.recordKey;
}

function sizeOf(deferred: DeferredLine): number {
  return LINE_OVERHEAD_BYTES + 2 * keyOf(deferred).length + deferred.write.values[0]!.bytes.length;
}
