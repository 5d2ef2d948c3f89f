/**
 * Summarizes the latencies of an experiment as the mean and p99.9, which the paper reports, and as
 * a full distribution.
 */

import { round } from '../../../terminal/output.ts';
import type { Axis, Point } from '../../charts/line-chart.ts';

export interface Latency {
  readonly meanMs: number;
  readonly p999Ms: number;
}

/**
 * The x axis of a {@link distribution}. A value of N means "1 in N requests", so p99.9 is at 1000.
 */
export const percentileAxis: Axis = {
  label: 'Percentile, as 1 in N requests (100 = p99, 1000 = p99.9)',
  scale: 'logarithmic',
};

/** Returns the mean and p99.9 of the latencies, or zeros if there are none. */
export function summarize(latenciesMs: readonly number[]): Latency {
  const { length: count } = latenciesMs;
  if (count === 0) return { meanMs: 0, p999Ms: 0 };
  const sum = latenciesMs.reduce((total, latencyMs) => total + latencyMs, 0);
  return { meanMs: round(sum / count, 2), p999Ms: round(slowest(inOrder(latenciesMs), 1000), 2) };
}

/** Returns the factors by which one latency exceeds another. */
export function ratiosOf(one: Latency, other: Latency): { mean: number; p999: number } {
  return { mean: round(one.meanMs / other.meanMs, 2), p999: round(one.p999Ms / other.p999Ms, 2) };
}

/** Formats the mean and the p99.9 latency as table cells. */
export function cellsOf({ meanMs, p999Ms }: Latency): string[] {
  return [meanMs.toFixed(2), p999Ms.toFixed(1)];
}

/**
 * Returns the latencies that 1 in 2, 1 in 5, 1 in 10 requests (and so on) exceed. It omits
 * percentiles with fewer than ten samples above them.
 */
export function distribution(latenciesMs: readonly number[]): Point[] {
  const sorted = inOrder(latenciesMs);
  const rarities = [2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000];
  return rarities
    .filter((rarity) => rarity * 10 <= sorted.length)
    .map((rarity) => [rarity, slowest(sorted, rarity)]);
}

export function median(values: readonly number[]): number {
  return slowest(inOrder(values), 2);
}

function inOrder(latenciesMs: readonly number[]): Float64Array {
  return Float64Array.from(latenciesMs).sort();
}

/** Returns the latency that one in `rarity` requests exceeds. */
function slowest(sorted: Float64Array, rarity: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * (1 - 1 / rarity)))]!;
}
