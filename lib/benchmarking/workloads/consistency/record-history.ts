/**
 * Decides whether a record has lost an acknowledged write, in memory that does not depend on the
 * number of writes.
 *
 * The writes of a record are numbered in the order in which they start. A write is superseded once a
 * write that started after its acknowledgment has been acknowledged too. The record has lost a write
 * if it finally holds no value, or only superseded values. Concurrent writes may win in any order,
 * and a failed write may win at any time, because it can still be applied later. A delete is a write
 * whose value is the absence of the record.
 *
 * Invariant: the check never reports a write that was not lost.
 */

/**
 * The maximum number of ranges of failed writes per record. Beyond it, the two closest ranges are
 * merged. The writes between them then count as failed, which can only hide a loss.
 */
export const FAILED_RANGE_COUNT_MAX = 32;

type Range = [first: number, last: number];

interface AcknowledgedWrite {
  readonly write: number;
  /** The number of the latest write that had started when this write was acknowledged. */
  readonly lastStarted: number;
}

/** The writes of one record. */
export class RecordHistory {
  /** The lowest number that a write of this history can have. Lower numbers precede all of its writes. */
  readonly firstWrite: number;
  firstAcknowledgedMs = Number.POSITIVE_INFINITY;
  lastAcknowledgedMs = Number.POSITIVE_INFINITY;
  inFlightCount = 0;
  /** The time by which every delete was superseded. It is infinite while one may win, and `null` without any. */
  deletedUntilMs: number | null = null;
  /** The deletes that may still win. A failed one stays, under the number 0. */
  private deletes: Set<number> | null = null;
  private lastStarted = 0;
  /** The acknowledged writes that are not superseded. There is at most one for each client. */
  private current: AcknowledgedWrite[] = [];
  /** The numbers of the failed writes as ascending ranges, or `null` if no write has failed. */
  private failed: Range[] | null = null;

  constructor(firstWrite: number) {
    this.firstWrite = firstWrite;
  }

  /** The number of the latest failed write, or 0 if there is none. */
  get lastFailedWrite(): number {
    return this.failed?.at(-1)?.[1] ?? 0;
  }

  /** True if at least one write was acknowledged, so the record must have a value. */
  get isAcknowledged(): boolean {
    return this.current.length > 0;
  }

  /** The number of entries that the history keeps in memory. */
  get size(): number {
    return this.current.length + (this.failed?.length ?? 0);
  }

  /** Records that a value existed before the first write. That value has the number 0. */
  expectValue(): void {
    this.current = [{ write: 0, lastStarted: 0 }];
  }

  start(write: number, isDelete = false): void {
    this.lastStarted = write;
    this.inFlightCount += 1;
    if (!isDelete) return;
    this.deletes = (this.deletes ?? new Set<number>()).add(write);
    this.deletedUntilMs = Number.POSITIVE_INFINITY;
  }

  /** Records the acknowledgment of a write, and returns the writes that it supersedes. */
  acknowledge(write: number, nowMs: number): readonly AcknowledgedWrite[] {
    this.inFlightCount -= 1;
    this.firstAcknowledgedMs = Math.min(this.firstAcknowledgedMs, nowMs);
    this.lastAcknowledgedMs = nowMs;
    const all = this.current.concat({ write, lastStarted: this.lastStarted });
    const count = all.findIndex(({ lastStarted }) => lastStarted >= write);
    this.current = all.slice(count);
    const superseded = all.slice(0, count);
    for (const { write: old } of this.deletes === null ? [] : superseded) {
      if (old > 0 && this.deletes!.delete(old) && this.deletes!.size === 0)
        this.deletedUntilMs = nowMs;
    }
    return superseded;
  }

  fail(write: number): void {
    this.inFlightCount -= 1;
    if (this.deletes?.delete(write)) this.deletes.add(0);
    this.failed ??= [];
    const ranges = this.failed;
    const before = ranges.findLastIndex(([first]) => first <= write);
    if (before >= 0 && write <= ranges[before]![1]) return;
    ranges.splice(before + 1, 0, [write, write]);
    if (ranges.length <= FAILED_RANGE_COUNT_MAX) return;
    const gaps = ranges.slice(1).map(([first], index) => first - ranges[index]![1]);
    const closest = gaps.indexOf(Math.min(...gaps));
    ranges.splice(closest, 2, [ranges[closest]![0], ranges[closest + 1]![1]]);
  }

  /**
   * Returns true if the record has lost an acknowledged write. No write may be in flight.
   * @param found The numbers of the writes that the record holds, one for each sibling.
   */
  hasLostWrite(found: readonly number[]): boolean {
    return this.isAcknowledged && !found.some((write) => this.mayWin(write));
  }

  /** True if a completed write is not superseded. */
  mayWin(write: number): boolean {
    return (
      this.current.some((entry) => entry.write === write) ||
      this.failed?.some(([first, last]) => first <= write && write <= last) === true
    );
  }
}
