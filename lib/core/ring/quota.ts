/**
 * Quotas: how many partitions each node and each rack is to own (Dynamo §4.2, "accounting for
 * heterogeneity").
 *
 * Invariants:
 * 1. A node's quota is its exact share, rounded up or down, and all quotas together are the ring.
 * 2. Shares follow the weights, up to what spacing allows: no rack and no node can have more than a
 *    part of the ring that keeps its partitions apart. What is above that goes to the others by
 *    their weights.
 * 3. When shares are rounded up, owners come first that already have as many partitions. That saves
 *    moves.
 */
import { assert } from '../base/assert.ts';

/** One owner's claim to a part of a total. */
interface Claim {
  readonly weight: number;
  /**
   * The most that the owner may get. If all owners have reached their first maximum and something
   * is left, the next one holds. They never decrease.
   */
  readonly maxima: readonly number[];
  /**
   * The number of nodes behind this claim. What is left after all maxima is divided evenly among
   * all nodes.
   */
  readonly size: number;
}

/** Divides `total` by weight, within the maxima. @returns the exact share of each claim */
export function divide(total: number, claims: readonly Claim[]): number[] {
  const shares = new Array<number>(claims.length).fill(0);
  let left = total;
  for (const level of claims[0]!.maxima.keys()) {
    const room = claims.map(({ weight, maxima }, index) => ({
      weight,
      max: maxima[level]! - shares[index]!,
    }));
    for (const [index, share] of divideWithin(left, room).entries()) {
      shares[index]! += share;
      left -= share;
    }
    if (left < ROUNDING) return shares;
  }
  const size = claims.reduce((sum, claim) => sum + claim.size, 0);
  return shares.map((share, index) => share + (left * claims[index]!.size) / size);
}

/** Divides by weight as much as the maxima allow. */
function divideWithin(
  total: number,
  claims: readonly { readonly weight: number; readonly max: number }[],
): number[] {
  const shares = new Array<number>(claims.length).fill(0);
  // Claims are sorted by how soon they reach their maximum. The first one that stays below shows
  // what all later ones get for their weight.
  const ratios = claims.map(({ weight, max }) => max / weight);
  const order = [...claims.keys()].sort((a, b) => ratios[a]! - ratios[b]! || a - b);
  // Summed from the end, so that nothing is rounded away.
  const weightFrom = new Float64Array(order.length + 1);
  for (let rank = order.length - 1; rank >= 0; rank--) {
    weightFrom[rank] = weightFrom[rank + 1]! + claims[order[rank]!]!.weight;
  }
  let left = total;
  for (const [rank, index] of order.entries()) {
    const { weight, max } = claims[index]!;
    shares[index] = Math.min(max, (left * weight) / weightFrom[rank]!);
    left -= shares[index]!;
  }
  return shares;
}

/**
 * Rounds shares up or down so that they sum to `total`, which is less than one away from their sum,
 * or equal to it.
 *
 * @param before The present number of each owner.
 * @param weights Where that leaves a choice, heavier owners are rounded up, then the first ones.
 */
export function roundShares(
  shares: readonly number[],
  total: number,
  before: readonly number[],
  weights: readonly number[],
): number[] {
  const rounded = shares.map((share) => Math.floor(share + ROUNDING));
  const missingCount = total - rounded.reduce((sum, count) => sum + count, 0);
  assert(missingCount >= 0 && missingCount <= shares.length, 'shares sum to what is divided');
  const order = [...shares.keys()].sort((a, b) => {
    const [fractionA, fractionB] = [shares[a]! - rounded[a]!, shares[b]! - rounded[b]!];
    return (
      Number(fractionB > ROUNDING) - Number(fractionA > ROUNDING) ||
      Number(before[b]! > rounded[b]!) - Number(before[a]! > rounded[a]!) ||
      (Math.abs(fractionA - fractionB) > ROUNDING ? fractionB - fractionA : 0) ||
      weights[b]! - weights[a]! ||
      a - b
    );
  });
  for (const index of order.slice(0, missingCount)) rounded[index]!++;
  return rounded;
}

/** Tolerance for the rounding errors of sums. */
const ROUNDING = 1e-6;
