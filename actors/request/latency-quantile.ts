/**
 * A streaming estimator for one latency quantile. The coordinators use the p95 of recent response
 * times to decide when to hedge a read or hand off a write.
 */
import { assert } from '../../lib/core/base/assert.ts';

/**
 * The step size as a fraction of the estimate. Larger steps make the estimate noisy, and smaller
 * ones need many hundreds of samples to follow a change.
 */
const STEP_FRACTION = 0.02;
const MS_MIN = 0.05;

/**
 * Estimates one quantile of recent latencies in constant space. Each sample moves the estimate one
 * step up or down, and the step sizes are chosen to balance at the quantile.
 */
export class LatencyQuantile {
  private readonly quantile: number;
  /** The estimated quantile, in milliseconds. */
  value: number;

  /**
   * @param quantile The quantile to estimate, strictly between 0 and 1.
   * @param startMs The estimate before the first sample.
   */
  constructor(quantile: number, startMs: number) {
    assert(quantile > 0 && quantile < 1 && startMs > 0, 'quantile and start');
    this.quantile = quantile;
    this.value = startMs;
  }

  add(sampleMs: number): void {
    const step = Math.max(MS_MIN, this.value) * STEP_FRACTION;
    if (sampleMs > this.value) this.value += step * this.quantile;
    else this.value = Math.max(MS_MIN, this.value - step * (1 - this.quantile));
  }
}
