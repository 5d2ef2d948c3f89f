/**
 * The number of operations that may run at once, which follows their latency as in TCP Vegas. The window doubles with
 * each round of fast operations, and halves with each round of slow ones. It exceeds its usual size only while that
 * adds no latency, which means that the operations wait for disks or links instead of the CPU.
 */
export interface WindowSizes {
  readonly min: number;
  /** The size with which a burst starts. */
  readonly initial: number;
  /** A larger window uses more CPU time for each operation, because more reads and writes overlap. */
  readonly usual: number;
  readonly max: number;
}

/** An operation is fast if it takes less than this fraction of its timeout, and slow above twice as much. */
const FAST_FRACTION = 1 / 20;

export class ConcurrencyWindow {
  size: number;
  /** A moving average of the latency. */
  latencyMs = 0;
  private baseMs = Number.POSITIVE_INFINITY;
  private readonly sizes: WindowSizes;
  private readonly timeoutMs: number;
  /** The size with which the next burst starts. */
  private initialSize: number;

  /** @param hasSlowStart True to start with the minimum size, and to approach the initial size as operations complete. */
  constructor(sizes: WindowSizes, timeoutMs: number, hasSlowStart = false) {
    this.sizes = sizes;
    this.timeoutMs = timeoutMs;
    this.initialSize = hasSlowStart ? sizes.min : sizes.initial;
    this.size = this.initialSize;
  }

  /** The next burst may consist of much slower operations. */
  reset(): void {
    this.advanceSlowStart();
    this.size = this.initialSize;
    this.baseMs = Number.POSITIVE_INFINITY;
    this.latencyMs = 0;
  }

  /** @param weight The operation's share of the window, or 0 to keep the size once the slow start is over. */
  onCompleted(latencyMs: number, weight: number): void {
    const { sizes, timeoutMs } = this;
    const isStarting = this.advanceSlowStart();
    this.latencyMs += (latencyMs - this.latencyMs) / (this.latencyMs === 0 ? 1 : 16);
    // An operation that fills over a quarter of the window has weight 0 here, but must not prolong the slow start.
    if (isStarting && weight === 0 && latencyMs < timeoutMs / 4 && this.size < sizes.initial)
      this.size++;
    if (weight === 0) return;
    this.baseMs = Math.min(this.baseMs, latencyMs);
    const isLoaded =
      latencyMs > 2 * this.baseMs &&
      (this.size > sizes.usual || latencyMs > 2 * FAST_FRACTION * timeoutMs);
    if (isLoaded || latencyMs > timeoutMs / 2)
      this.size = Math.max(sizes.min, this.size - weight / 2);
    else if (latencyMs < 1.5 * this.baseMs && latencyMs < timeoutMs / 4)
      this.size = Math.min(sizes.max, this.size + weight);
    else this.growIfFast(latencyMs, weight);
  }

  /** Counts an operation that has ended, and returns false if the slow start is over. */
  private advanceSlowStart(): boolean {
    if (this.initialSize === this.sizes.initial) return false;
    this.initialSize++;
    return true;
  }

  growIfFast(latencyMs: number, step: number): void {
    if (latencyMs < FAST_FRACTION * this.timeoutMs && this.size < this.sizes.usual)
      this.size = Math.min(this.sizes.usual, this.size + step);
  }
}
