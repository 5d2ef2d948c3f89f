/**
 * The latency histogram from which admission control computes the p99 of client requests.
 * Histograms can be subtracted, which lets a sliding window drop its oldest time slot.
 */

/** The histogram divides each power of two of microseconds into 2^COUNTER_BITS counters. */
const COUNTER_BITS = 3;
const COUNTERS_PER_OCTAVE = 2 ** COUNTER_BITS;
/** Latencies above this limit of about 67 seconds are clamped to it. */
export const MICROSECONDS_MAX = 2 ** 26 - 1;
const COUNTER_COUNT = counterOf(MICROSECONDS_MAX) + 1;

/** A log-linear histogram of latencies that uses constant space and is accurate to 12.5%. */
export class LatencyHistogram {
  private readonly counters = new Uint32Array(COUNTER_COUNT);
  count = 0;

  /**
   * Counts one latency sample.
   * @param counter The index that {@link counterOf} returns for the latency.
   */
  add(counter: number): void {
    this.counters[counter]!++;
    this.count++;
  }

  subtract(other: LatencyHistogram): void {
    if (other.count === 0) return;
    for (const [counter, count] of other.counters.entries()) this.counters[counter]! -= count;
    this.count -= other.count;
  }

  clear(): void {
    if (this.count === 0) return;
    this.counters.fill(0);
    this.count = 0;
  }

  /**
   * Returns the p99 latency in milliseconds. With fewer than 100 samples, this is the maximum, and
   * with none it is 0.
   */
  percentile99(): number {
    if (this.count === 0) return 0;
    let above = Math.floor(this.count / 100);
    let counter = COUNTER_COUNT - 1;
    while (this.counters[counter]! <= above) above -= this.counters[counter--]!;
    return upperMicroseconds(counter) / 1000;
  }
}

/**
 * Returns the index of the counter for a latency. Each small value has its own counter, and larger
 * values with the same leading bits share one.
 */
export function counterOf(microseconds: number): number {
  const shift = Math.max(0, 31 - Math.clz32(microseconds) - COUNTER_BITS);
  return shift * COUNTERS_PER_OCTAVE + (microseconds >>> shift);
}

/** Returns the upper bound of the latencies that a counter covers. */
function upperMicroseconds(counter: number): number {
  const shift = Math.max(0, Math.floor(counter / COUNTERS_PER_OCTAVE) - 1);
  return (counter - shift * COUNTERS_PER_OCTAVE + 1) * 2 ** shift;
}
