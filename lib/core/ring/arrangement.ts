/**
 * Assigns partitions to owners (nodes or racks) so that each owner gets its quota, its partitions
 * are spaced apart, and as few partitions as possible move.
 *
 * If there is a previous ring, surplus partitions go to owners below their quota, preferably where
 * they keep the spacing. Partitions that are still too close to another partition of their owner
 * are then swapped. That almost always suffices, except when an owner needs nearly every n-th
 * partition. In that case, a fresh layout that is known to be spaced is rotated and relabeled to
 * match the previous ring as closely as possible, and further swaps reduce the difference.
 *
 * The partitions to assign are called seats. They can be a subset of the ring: when the nodes of a
 * rack are arranged, only that rack's partitions are seats. The result is deterministic.
 */
import { Prng } from '../base/prng.ts';
import { countNear } from './spacing.ts';

/** The owner value of a partition that is not assigned. */
export const UNASSIGNED = 0xffff;

interface Seats {
  /** The number of partitions of the ring (Q in the paper). */
  readonly partitionCount: number;
  /** The partitions to assign (the seats), in ascending order. */
  readonly partitions: readonly number[];
  /**
   * The number of partitions that each owner gets. The quotas sum to the number of partitions to
   * assign.
   */
  readonly quotas: readonly number[];
  /** The desired minimum distance on the ring between two partitions of one owner. */
  readonly distance: number;
  /**
   * The minimum distance between two partitions of one owner, measured in positions of
   * `partitions`.
   */
  readonly seatDistance: number;
}

/**
 * The maximum number of passes over all partitions in search of swaps. More passes have little
 * effect.
 */
const ROUND_COUNT_MAX = 24;
/** The maximum number of partitions that are tried as the partner of one swap. */
const CANDIDATE_COUNT_MAX = 1024;
/**
 * A new partition layout is rotated around the ring to match the previous one. These constants
 * limit the number of rotations that are tried, and the total work for them.
 */
const ROTATION_COUNT_MAX = 32;
const ROTATION_STEP_COUNT_MAX = 2 ** 21;
/**
 * How many rotations of a new partition layout are improved further by swaps. The rotations that
 * best match the previous ring are chosen.
 */
const ROTATION_KEPT_COUNT = 4;

/**
 * Returns the owner of each partition, or {@link UNASSIGNED} for those that are not in
 * `seats.partitions`.
 *
 * @param before The previous owners, or `null` for a new ring.
 */
export function arrange(seats: Seats, before: Uint16Array | null): Uint16Array {
  const random = new Prng(seats.partitionCount);
  const layout = () => {
    const owners = layOut(seats);
    mixNeighbors(owners, seats, random);
    return owners;
  };
  if (before === null) return layout();
  const adjusted = handOver(seats, before, random);
  separate(adjusted, before, seats, random);
  const nearCount = countAllNear(adjusted, seats);
  if (nearCount === 0) return adjusted;
  const renewed = approach(layout(), before, seats, random);
  return countAllNear(renewed, seats) < nearCount ? renewed : adjusted;
}

// --------------------------------------------------------------------------- creating a new layout

/**
 * Creates a fresh, spaced layout. It splits the seats into as many rows as the largest quota, and
 * fills them column by column from top to bottom, starting with the largest quota:
 *
 * ```
 * quotas a 3, b 3, c 2, d 1, e 1      a b c e     ring: a b c e | a b c | a b d
 *                                     a b c
 *                                     a b d
 * ```
 *
 * Rows are at least `seatDistance` wide, so an owner that stays in one column is spaced. The
 * largest quotas fill entire columns. An owner with a smaller quota may end one column and continue
 * at the top of the next. It then stops at least two rows above the row where it began, which is
 * also far enough. The wider rows are at the top, so a partial column has no gaps.
 *
 * If the quotas are too large for the distance, each row contains all owners and the last row is
 * short. Only the owners in that row then violate the spacing, once each.
 */
function layOut({ partitionCount, partitions, quotas, seatDistance }: Seats): Uint16Array {
  const order = [...quotas.keys()]
    .filter((owner) => quotas[owner]! > 0)
    .sort((a, b) => quotas[b]! - quotas[a]! || a - b);
  const seatCount = partitions.length;
  const rowCount = quotas[order[0]!]!;
  const isSpaced = rowCount * seatDistance <= seatCount;
  const width = isSpaced ? Math.floor(seatCount / rowCount) : order.length;
  const widerCount = isSpaced ? seatCount % rowCount : 0;

  const owners = new Uint16Array(partitionCount).fill(UNASSIGNED);
  let rank = 0;
  let countLeft = rowCount;
  for (let column = 0; column < width + Math.min(widerCount, 1); column++) {
    const height = column < width ? rowCount : widerCount;
    for (let row = 0; row < height; row++) {
      const seat = row * width + Math.min(row, widerCount) + column;
      if (seat >= seatCount) continue;
      while (countLeft === 0) countLeft = quotas[order[++rank]!]!;
      owners[partitions[seat]!] = order[rank]!;
      countLeft--;
    }
  }
  return owners;
}

/** The number of shuffling passes over all partitions. More passes have little effect. */
const MIX_ROUND_COUNT = 4;

/**
 * Swaps the owners of random pairs of partitions, as long as the spacing is preserved.
 *
 * In a fresh layout, an owner always has the same neighbors, which would take over all of its load
 * if it failed. After shuffling, its partitions are followed by all other owners (Dynamo §4.2: "the
 * load handled by this node is evenly dispersed across the remaining available nodes").
 */
function mixNeighbors(owners: Uint16Array, seats: Seats, random: Prng): void {
  const { partitions, distance, seatDistance } = seats;
  const seatCount = partitions.length;
  for (let round = 0; round < MIX_ROUND_COUNT; round++) {
    for (let seat = 0; seat < seatCount; seat++) {
      const partition = partitions[seat]!;
      exchangeIfSpaced(owners, partition, partitions[random.int(seatCount)]!, distance);
      // A swap with a nearby partition is tried too. With few owners, a swap with a distant
      // partition would put two partitions of one owner too close together.
      const near = (seat + 1 + random.int(seatDistance)) % seatCount;
      exchangeIfSpaced(owners, partition, partitions[near]!, distance);
    }
  }
}

function exchangeIfSpaced(owners: Uint16Array, a: number, b: number, distance: number): void {
  exchange(owners, a, b);
  const isNear =
    countNear(owners, a, owners[a]!, distance) > 0 ||
    countNear(owners, b, owners[b]!, distance) > 0;
  if (isNear) exchange(owners, a, b);
}

function exchange(owners: Uint16Array, a: number, b: number): void {
  const owner = owners[a]!;
  owners[a] = owners[b]!;
  owners[b] = owner;
}

// -------------------------------------------------------------------- adjusting the previous ring

/**
 * Reassigns surplus partitions to owners below their quota. The first pass makes only assignments
 * that preserve the spacing, and the second pass chooses the owner with the fewest nearby
 * partitions.
 */
function handOver(seats: Seats, before: Uint16Array, random: Prng): Uint16Array {
  const { partitionCount, partitions, quotas, distance } = seats;
  const owners = new Uint16Array(partitionCount).fill(UNASSIGNED);
  const lacking = [...quotas];
  for (const partition of partitions) {
    owners[partition] = before[partition]!;
    if (lacking[before[partition]!] !== undefined) lacking[before[partition]!]!--;
  }
  const order = random.shuffle(partitions);
  for (const mustFit of [true, false]) {
    const takers = new Set([...quotas.keys()].filter((owner) => lacking[owner]! > 0));
    for (const partition of order) {
      const owner = owners[partition]!;
      if ((lacking[owner] ?? -1) >= 0) continue;
      let [best, bestCount] = [UNASSIGNED, mustFit ? 1 : Number.POSITIVE_INFINITY];
      for (const taker of takers) {
        const count = countNear(owners, partition, taker, distance);
        const isBetter =
          best !== UNASSIGNED && count === bestCount && lacking[taker]! > lacking[best]!;
        if (count < bestCount || isBetter) [best, bestCount] = [taker, count];
      }
      if (best === UNASSIGNED) continue;
      if (lacking[owner] !== undefined) lacking[owner]!++;
      owners[partition] = best;
      if (--lacking[best]! === 0) takers.delete(best);
    }
  }
  return owners;
}

/**
 * Separates partitions of one owner that are too close together, by swapping each with the partner
 * that causes the fewest partitions to move.
 */
function separate(owners: Uint16Array, before: Uint16Array, seats: Seats, random: Prng): void {
  const { partitions, distance } = seats;
  const order = random.shuffle(partitions);
  for (let round = 0; round < ROUND_COUNT_MAX; round++) {
    let hasChanged = false;
    for (const partition of order) {
      const nearCount = countNear(owners, partition, owners[partition]!, distance);
      if (nearCount === 0) continue;
      const other = bestExchange(owners, before, partition, nearCount, seats, random);
      if (other === null) continue;
      exchange(owners, partition, other);
      hasChanged = true;
    }
    if (!hasChanged) return;
  }
}

/**
 * Returns the best partition to swap with `partition`, or `null` if every swap makes the spacing
 * worse.
 *
 * @param nearCount The number of partitions of the same owner that are too close to `partition`.
 */
function bestExchange(
  owners: Uint16Array,
  before: Uint16Array,
  partition: number,
  nearCount: number,
  { partitions, distance }: Seats,
  random: Prng,
): number | null {
  const start = random.int(partitions.length);
  let [best, bestCost] = [null as number | null, Number.POSITIVE_INFINITY];
  for (let step = 0; step < Math.min(partitions.length, CANDIDATE_COUNT_MAX); step++) {
    const other = partitions[wrap(start + step, partitions.length)]!;
    if (owners[other] === owners[partition]) continue;
    const count = nearCount + countNear(owners, other, owners[other]!, distance);
    const saved = savedMoves(owners, before, partition, other);
    // Skip this candidate if it cannot beat the best one even by removing all of its spacing
    // violations.
    if (-count * NEAR_COST - saved >= bestCost) continue;
    exchange(owners, partition, other);
    const countAfter =
      countNear(owners, partition, owners[partition]!, distance) +
      countNear(owners, other, owners[other]!, distance);
    exchange(owners, partition, other);
    const cost = (countAfter - count) * NEAR_COST - saved;
    if (countAfter <= count && cost < bestCost) [best, bestCost] = [other, cost];
  }
  return best;
}

/**
 * The cost of two partitions of one owner being too close together, measured in partition moves.
 */
const NEAR_COST = 4;

/** Returns the number of partition moves that are saved if two partitions swap their owners. */
function savedMoves(owners: Uint16Array, before: Uint16Array, a: number, b: number): number {
  const isA = owners[b] === before[a] ? 1 : 0;
  const isB = owners[a] === before[b] ? 1 : 0;
  return isA + isB - (owners[a] === before[a] ? 1 : 0) - (owners[b] === before[b] ? 1 : 0);
}

function countAllNear(owners: Uint16Array, { partitions, distance }: Seats): number {
  return partitions.reduce(
    (sum, partition) => sum + countNear(owners, partition, owners[partition]!, distance),
    0,
  );
}

// --------------------------------------------------- matching a fresh layout to the previous ring

/** A layout that is rotated by `seatCount` positions and whose owners are relabeled. */
interface Rotation {
  readonly seatCount: number;
  /** The new label of each owner in the layout. */
  readonly names: readonly number[];
  /** The number of partitions that keep their previous owner. */
  readonly keptCount: number;
}

/**
 * Transforms a fresh layout to match the previous ring as closely as possible, without worsening
 * its spacing.
 */
function approach(
  layout: Uint16Array,
  before: Uint16Array,
  seats: Seats,
  random: Prng,
): Uint16Array {
  const { partitions, quotas } = seats;
  const stepCount = partitions.length + quotas.length ** 2;
  const rotationCount = Math.floor(ROTATION_STEP_COUNT_MAX / stepCount);
  const rotations = Array.from(
    { length: Math.max(1, Math.min(partitions.length, ROTATION_COUNT_MAX, rotationCount)) },
    (_, seatCount) => rotate(layout, before, seats, seatCount),
  ).sort((a, b) => b.keptCount - a.keptCount);
  let [best, bestCount] = [layout, -1];
  for (const { seatCount, names } of rotations.slice(0, ROTATION_KEPT_COUNT)) {
    const owners = layout.slice();
    for (const [seat, partition] of partitions.entries()) {
      const rotated = partitions[(seat + seatCount) % partitions.length]!;
      owners[partition] = names[layout[rotated]!]!;
    }
    restore(owners, before, seats, random);
    const count = partitions.filter((partition) => owners[partition] === before[partition]).length;
    if (count > bestCount) [best, bestCount] = [owners, count];
  }
  return best;
}

/**
 * Rotates a layout and relabels its owners. Owners with equal quotas are interchangeable, so each
 * takes the label under which it keeps the most partitions.
 */
function rotate(
  layout: Uint16Array,
  before: Uint16Array,
  { partitions, quotas }: Seats,
  seatCount: number,
): Rotation {
  const sameCounts = quotas.map(() => new Uint32Array(quotas.length));
  for (const [seat, partition] of partitions.entries()) {
    const owner = before[partition]!;
    const rotated = partitions[(seat + seatCount) % partitions.length]!;
    if (owner < quotas.length) sameCounts[layout[rotated]!]![owner]!++;
  }
  const isTaken = new Uint8Array(quotas.length);
  let keptCount = 0;
  const names = quotas.map((quota, owner) => {
    let best = -1;
    for (const [name, count] of sameCounts[owner]!.entries()) {
      if (isTaken[name] === 1 || quotas[name] !== quota) continue;
      if (best < 0 || count > sameCounts[owner]![best]!) best = name;
    }
    isTaken[best] = 1;
    keptCount += sameCounts[owner]![best]!;
    return best;
  });
  return { seatCount, names, keptCount };
}

/**
 * Swaps partitions to return them to their previous owners, as long as the spacing does not get
 * worse.
 */
function restore(owners: Uint16Array, before: Uint16Array, seats: Seats, random: Prng): void {
  const { partitions, distance } = seats;
  for (let round = 0; round < ROUND_COUNT_MAX; round++) {
    let savedCount = 0;
    for (const partition of random.shuffle(partitions)) {
      const owner = owners[partition]!;
      if (owner === before[partition]) continue;
      const ownCount = countNear(owners, partition, owner, distance);
      const start = random.int(partitions.length);
      for (let step = 0; step < Math.min(partitions.length, CANDIDATE_COUNT_MAX); step++) {
        const other = partitions[wrap(start + step, partitions.length)]!;
        const otherOwner = owners[other]!;
        if (otherOwner === owner) continue;
        const saved = savedMoves(owners, before, partition, other);
        // Some swaps that save no moves are also made, because they enable other swaps.
        if (saved < 0 || (saved === 0 && step % 8 !== 0)) continue;
        const count = ownCount + countNear(owners, other, otherOwner, distance);
        exchange(owners, partition, other);
        if (nearOfBoth(owners, partition, other, distance) <= count) {
          savedCount += saved;
          break;
        }
        exchange(owners, partition, other);
      }
    }
    if (savedCount === 0 && round >= 4) return;
  }
}

/**
 * Returns the index `seat` modulo `count`, for an index below twice the count. A real division
 * would dominate the run time of the calling loops.
 */
function wrap(seat: number, count: number): number {
  return seat < count ? seat : seat - count;
}

function nearOfBoth(owners: Uint16Array, a: number, b: number, distance: number): number {
  return countNear(owners, a, owners[a]!, distance) + countNear(owners, b, owners[b]!, distance);
}
