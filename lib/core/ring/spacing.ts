/**
 * Measures the spacing of partitions on the ring (Dynamo §4.3). A ring is spaced if any `distance`
 * consecutive partitions, including the wraparound, have distinct owners. An owner is a node or a
 * rack.
 */
import { assert } from '../base/assert.ts';

/**
 * Counts the partitions of `owner` that are fewer than `distance` steps from `partition`, in either
 * direction.
 */
export function countNear(
  owners: Uint16Array,
  partition: number,
  owner: number,
  distance: number,
): number {
  const { length } = owners;
  let count = 0;
  for (let step = 1; step < distance; step++) {
    const next = partition + step;
    const previous = partition - step;
    if (owners[next < length ? next : next - length] === owner) count++;
    if (owners[previous < 0 ? previous + length : previous] === owner) count++;
  }
  return count;
}

/**
 * Counts the crowded partitions of a ring. A partition is crowded if its owner's next partition is
 * fewer than `distance` steps ahead. The result is 0 for a well-spaced ring.
 */
export function countCrowded(owners: Uint16Array, distance: number): number {
  assert(distance >= 1 && distance <= owners.length, 'distance');
  let crowded = 0;
  for (let partition = 0; partition < owners.length; partition++) {
    if (followsWithin(owners, partition, distance)) crowded++;
  }
  return crowded;
}

function followsWithin(owners: Uint16Array, partition: number, distance: number): boolean {
  const owner = owners[partition]!;
  for (let step = 1; step < distance; step++) {
    const next = partition + step;
    if (owners[next < owners.length ? next : next - owners.length] === owner) return true;
  }
  return false;
}
