/** Checks the memory that a cluster has added to its process during a soak test. */

/** Memory has leveled off if it grows by at most this fraction between the last two quarters. */
const GROWTH_FRACTION_MAX = 0.05;

/**
 * Compares the last two quarters of a run. Their medians ignore the peaks of flushes and garbage.
 * @param samplesMiB At least four samples, taken at regular intervals.
 */
export function checkGrowth(samplesMiB: readonly number[]): string[] {
  const count = samplesMiB.length >> 2;
  const before = median(samplesMiB.slice(-2 * count, -count));
  const after = median(samplesMiB.slice(-count));
  if (after <= before * (1 + GROWTH_FRACTION_MAX)) return [];
  return [
    `memory still grows: ${before.toFixed()} MiB in the third quarter, ${after.toFixed()} MiB in the last`,
  ];
}

export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1]!;
}
