/**
 * The distance between partitions of one owner on the ring (Dynamo §4.3): any `distance`
 * successive partitions, wrap-around included, are to belong to distinct owners. An owner is a node
 * or a rack.
 */
import { assert } from '../base/assert.ts';

/**
 * Partitions fewer than `distance` steps away, in either direction, that belong to `owner` as well.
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
 * Partitions that are followed by another one of their owner in fewer than `distance` steps. 0: the
 * ring is spaced.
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
