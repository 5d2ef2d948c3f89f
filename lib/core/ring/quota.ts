/**
 * Computes quotas, which are the numbers of partitions that each node and each rack should own
 * (Dynamo §4.2, "accounting for heterogeneity").
 *
 * Invariants:
 * 1. A node's quota is its exact share, rounded up or down, and the quotas sum to the number of
 *    partitions.
 * 2. Shares are proportional to weights, but capped so that the partitions of each rack and node
 *    can be spaced apart. The excess is distributed to the others by weight.
 * 3. Rounding up prefers owners that already have the larger number of partitions, which avoids
 *    moves.
 */
import { assert } from '../base/assert.ts';

/** The weight and the limits of one node or rack when partitions are divided among them. */
interface Claim {
  readonly weight: number;
  /**
   * The successive caps on the number of partitions of this node or rack, in non-decreasing order.
   * The next cap applies only if partitions remain after everyone has reached the previous one.
   */
  readonly maxima: readonly number[];
  /**
   * The number of nodes that this entry represents, such as those of a rack. Partitions that remain
   * after all caps are divided evenly among all nodes.
   */
  readonly size: number;
}

/**
 * Divides `total` partitions among nodes or racks by weight, subject to their caps, and returns the
 * unrounded share of each.
 */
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

/** Divides `total` by weight without exceeding any entry's `max`, so part of it may remain. */
function divideWithin(
  total: number,
  claims: readonly { readonly weight: number; readonly max: number }[],
): number[] {
  const shares = new Array<number>(claims.length).fill(0);
  // The entries are processed in the order in which they reach their cap. The first one that stays
  // below its cap determines the share per unit of weight for all later ones.
  const ratios = claims.map(({ weight, max }) => max / weight);
  const order = [...claims.keys()].sort((a, b) => ratios[a]! - ratios[b]! || a - b);
  // The remaining weights are precomputed as suffix sums, because subtracting from the total would
  // lose precision.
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
 * Rounds shares up or down so that they sum to `total`, which must differ from their exact sum by
 * less than 1.
 *
 * @param before The current number of partitions of each owner.
 * @param weights The tie-breaker: heavier owners are rounded up first, and then earlier ones.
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

/** The tolerance for floating-point errors in sums. */
const ROUNDING = 1e-6;
