/** Summarizes the latencies of an experiment: mean and 99.9th percentile, as in the paper, and the whole distribution. */
import type { Axis, Point } from '../../charts/line-chart.ts';

export interface Latency {
  readonly meanMs: number;
  readonly p999Ms: number;
}

/** The x axis of a {@link distribution}: the 99.9th percentile is at 1000. */
export const rarityAxis: Axis = {
  label: 'Percentile, as 1 in N requests (100 = p99, 1000 = p99.9)',
  scale: 'logarithmic',
};

/** Returns zeros if there are no latencies. */
export function summarize(latenciesMs: readonly number[]): Latency {
  const { length: count } = latenciesMs;
  if (count === 0) return { meanMs: 0, p999Ms: 0 };
  const sum = latenciesMs.reduce((total, latencyMs) => total + latencyMs, 0);
  return { meanMs: round(sum / count), p999Ms: round(slowest(inOrder(latenciesMs), 1000)) };
}

/** As tables have it. */
export function cellsOf({ meanMs, p999Ms }: Latency): string[] {
  return [meanMs.toFixed(2), p999Ms.toFixed(1)];
}

/** The latency that one request in 2, 5, 10 … exceeds. It ends where fewer than ten requests would be left. */
export function distribution(latenciesMs: readonly number[]): Point[] {
  const sorted = inOrder(latenciesMs);
  const rarities = [2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000];
  return rarities
    .filter((rarity) => rarity * 10 <= sorted.length)
    .map((rarity) => [rarity, slowest(sorted, rarity)]);
}

function inOrder(latenciesMs: readonly number[]): Float64Array {
  return Float64Array.from(latenciesMs).sort();
}

/** The latency that one request in `rarity` exceeds. */
function slowest(sorted: Float64Array, rarity: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * (1 - 1 / rarity)))]!;
}

/** Rounds to `digits` digits after the point. */
export function round(value: number, digits = 2): number {
  return Math.round(value * 10 ** digits) / 10 ** digits;
}
