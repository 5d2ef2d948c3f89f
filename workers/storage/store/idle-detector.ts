/**
 * Decides when a store is idle: after one period without writes, or after several consecutive periods
 * with few writes. Reads do not count. The detector needs no timer, because its node polls at least
 * once per second.
 *
 * A buffer of many small records waits longer, because its flush takes much CPU time and releases
 * little memory. Such records are often tombstones, which are cheaper to collect from the buffer.
 */

/** A period is quiet if it has at most this many commits and written bytes. */
const QUIET_COUNT_MAX = 1000;
const QUIET_BYTES_MAX = 1024 * 1024;

/** The number of consecutive quiet periods after which a store is idle despite its writes. */
const QUIET_PERIOD_COUNT = 4;

/** A flush is expensive if it has at least this many records, of at most this average size. */
const EXPENSIVE_COUNT_MIN = 256;
const EXPENSIVE_RECORD_BYTES_MAX = 512;

/** The minimum number of periods between two expensive flushes while writes continue. */
const EXPENSIVE_PERIOD_COUNT = 60;

/** The number and total size of the records in a write buffer. */
export interface BufferSize {
  readonly count: number;
  readonly bytes: number;
}

function isExpensive({ count, bytes }: BufferSize): boolean {
  return count >= EXPENSIVE_COUNT_MIN && bytes <= count * EXPENSIVE_RECORD_BYTES_MAX;
}

export interface IdleOptions {
  readonly periodMs: number;
  /** Reads a monotonic clock. */
  readonly now: () => number;
}

export class IdleDetector {
  /** The time at which the last commit is one period old. */
  silentAtMs = 0;
  /** The time at which enough quiet periods have passed. */
  private quietAtMs = 0;
  /** The earliest time of the next expensive flush, unless the writes stop. */
  private expensiveAtMs = 0;
  private periodEndMs = 0;
  private commitCount = 0;
  private byteCount = 0;
  private readonly options: IdleOptions;

  constructor(options: IdleOptions) {
    this.options = options;
    this.restart();
  }

  isIdle(buffer: BufferSize): boolean {
    const { now, periodMs } = this.options;
    if (!isExpensive(buffer)) return now() >= Math.min(this.silentAtMs, this.quietAtMs);
    const longSilentAtMs = this.silentAtMs + (QUIET_PERIOD_COUNT - 1) * periodMs;
    return now() >= Math.min(longSilentAtMs, Math.max(this.quietAtMs, this.expensiveAtMs));
  }

  /** Call this before an idle store flushes its buffer. */
  onFlush(buffer: BufferSize): void {
    const { now, periodMs } = this.options;
    if (isExpensive(buffer)) this.expensiveAtMs = now() + EXPENSIVE_PERIOD_COUNT * periodMs;
  }

  /** Starts to wait for the next idle time. */
  restart(): void {
    const { now, periodMs } = this.options;
    this.silentAtMs = now() + periodMs;
    this.quietAtMs = now() + QUIET_PERIOD_COUNT * periodMs;
  }

  /** Counts a commit, and returns `true` if the current period is still quiet. */
  onCommit(byteCount: number): boolean {
    const { now, periodMs } = this.options;
    const nowMs = now();
    if (nowMs >= this.periodEndMs) {
      this.periodEndMs = nowMs + periodMs;
      this.commitCount = this.byteCount = 0;
    }
    this.commitCount++;
    this.byteCount += byteCount;
    const isQuiet = this.commitCount <= QUIET_COUNT_MAX && this.byteCount <= QUIET_BYTES_MAX;
    if (!isQuiet) this.quietAtMs = nowMs + QUIET_PERIOD_COUNT * periodMs;
    this.silentAtMs = nowMs + periodMs;
    return isQuiet;
  }
}
