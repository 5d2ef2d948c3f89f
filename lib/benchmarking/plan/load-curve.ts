/** The rate of an open loop as a function of time. It consists of constant stretches, steps and linear ramps. */

/** The rate changes linearly from one point to the next, and stays constant after the last. */
export type RatePoint = readonly [seconds: number, perSecond: number];

interface Segment {
  readonly startSeconds: number;
  /** The number of operations that are due before the segment. */
  readonly startCount: number;
  readonly startRate: number;
  /** The change of the rate in each second. */
  readonly slope: number;
}

export class LoadCurve {
  readonly peakPerSecond: number;
  private readonly segments: Segment[] = [];

  /** @param points The points in order, starting at time 0. Two points with the same time form a step. */
  constructor(points: readonly RatePoint[]) {
    let [startCount, peak] = [0, 0];
    for (const [index, [startSeconds, startRate]] of points.entries()) {
      const [endSeconds, endRate] = points[index + 1] ?? [startSeconds + 1, startRate];
      const seconds = endSeconds - startSeconds;
      if (seconds === 0) continue;
      this.segments.push({
        startSeconds,
        startCount,
        startRate,
        slope: (endRate - startRate) / seconds,
      });
      startCount += (seconds * (startRate + endRate)) / 2;
      peak = Math.max(peak, startRate, endRate);
    }
    this.peakPerSecond = peak;
  }

  rateAt(seconds: number): number {
    const { startSeconds, startRate, slope } = this.find('startSeconds', seconds);
    return startRate + slope * (seconds - startSeconds);
  }

  /** Returns the number of operations that are due until a time. It need not be an integer. */
  countUntil(seconds: number): number {
    const { startSeconds, startCount, startRate } = this.find('startSeconds', seconds);
    return startCount + ((seconds - startSeconds) * (startRate + this.rateAt(seconds))) / 2;
  }

  meanRateOf(startSeconds: number, endSeconds: number): number {
    const count = this.countUntil(endSeconds) - this.countUntil(startSeconds);
    return endSeconds > startSeconds ? count / (endSeconds - startSeconds) : 0;
  }

  /** Returns the time in milliseconds until which `count` operations are due. */
  msOf(count: number): number {
    const { startSeconds, startCount, startRate, slope } = this.find('startCount', count);
    const rest = count - startCount;
    const rate = Math.sqrt(Math.max(0, startRate ** 2 + 2 * slope * rest));
    return 1000 * startSeconds + (rest === 0 ? 0 : (2000 * rest) / (startRate + rate));
  }

  /** Returns the last segment that starts at or before a time or a count. */
  private find(measure: 'startSeconds' | 'startCount', value: number): Segment {
    const { segments } = this;
    let [low, high] = [0, segments.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (segments[middle]![measure] <= value) low = middle;
      else high = middle - 1;
    }
    return segments[low]!;
  }
}
