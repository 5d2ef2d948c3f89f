/**
 * Arranges owners on the ring so that each has its quota, its partitions are spaced, and as few
 * partitions as possible change hands.
 *
 * If there was a ring before, surplus partitions go to owners that lack some, wherever they fit.
 * Partitions that are still too near to another one of their owner are then exchanged. That is
 * nearly always enough. It is not if an owner must have nearly every n-th partition. Then a new
 * layout that is known to be spaced is rotated and its owners renamed until it is most like the old
 * ring, and exchanges bring it nearer still.
 *
 * Some seats may not be given out: where the nodes of a rack are arranged, only the rack's
 * partitions are. The result is a function of the arguments.
 */
import { Prng } from '../base/prng.ts';
import { countNear } from './spacing.ts';

/** The owner of a partition that is not given out. */
export const UNASSIGNED = 0xffff;

interface Seats {
  /** The number of partitions of the ring (Q in the paper). */
  readonly partitionCount: number;
  /** The partitions to give out, in order. */
  readonly partitions: readonly number[];
  /**
   * The number of partitions that each owner gets. Their sum is the number of partitions to give
   * out.
   */
  readonly quotas: readonly number[];
  /** Partitions of one owner are to be at least this far apart. */
  readonly distance: number;
  /** The same distance, counted in seats. */
  readonly seatDistance: number;
}

/** Rounds through all partitions in search of exchanges. More have little effect. */
const ROUND_COUNT_MAX = 24;
/** Partitions that are tried as the other side of an exchange. */
const CANDIDATE_COUNT_MAX = 1024;
/** Rotations of a new layout that are tried, and the steps that all of them may take. */
const ROTATION_COUNT_MAX = 32;
const ROTATION_STEP_COUNT_MAX = 2 ** 21;
/** The rotations most like the old ring, which are then improved by exchanges. */
const ROTATION_KEPT_COUNT = 4;

/**
 * @param before The owners until now; `null` for a new ring. @returns the owner of each partition,
 * {@link UNASSIGNED} of others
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

// ------------------------------------------------------------------------------------- a new layout

/**
 * Cuts the seats into rows, one above the other, as many as the largest quota, and fills them column by column from top to
 * bottom, the largest quota first:
 *
 * ```
 * quotas a 3, b 3, c 2, d 1, e 1      a b c e     ring: a b c e | a b c | a b d
 *                                     a b c
 *                                     a b d
 * ```
 *
 * Rows are at least `seatDistance` wide, so an owner that stays in its column keeps its distance. The largest quotas fill whole
 * columns. An owner with less may end one column and go on at the top of the next, and stops at least two rows above where it
 * began, again far enough. Wider rows are at the top, so a column that is not in all rows has no gaps.
 *
 * If that needs larger quotas than the distance allows, rows hold all owners and the last one is short: only its owners come too
 * soon, once each.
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

/** Rounds in which each partition may be exchanged with another one. More have little effect. */
const MIX_ROUND_COUNT = 4;

/**
 * Exchanges the owners of random pairs of partitions, unless that brings one too near to another
 * partition of its owner.
 *
 * After the layout an owner always has the same neighbours, which would have to take over all its
 * work when it fails. Afterwards its partitions are followed by all the others (Dynamo §4.2: "the
 * load handled by this node is evenly dispersed across the remaining available nodes").
 */
function mixNeighbors(owners: Uint16Array, seats: Seats, random: Prng): void {
  const { partitions, distance, seatDistance } = seats;
  const seatCount = partitions.length;
  for (let round = 0; round < MIX_ROUND_COUNT; round++) {
    for (let seat = 0; seat < seatCount; seat++) {
      const partition = partitions[seat]!;
      exchangeIfSpaced(owners, partition, partitions[random.int(seatCount)]!, distance);
      // With few owners, only partitions that are near each other can be exchanged.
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

// ------------------------------------------------------------------------------------- from the old ring

/**
 * Gives surplus partitions to owners that lack some: first where they fit, then where they are near
 * to the fewest partitions of that owner.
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
 * Exchanges partitions that are too near to another one of their owner, each with the partition
 * that costs fewest moves.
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
 * The best partition to exchange with one that is too near to `nearCount` others of its owner;
 * `null` if every exchange makes it worse.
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
    // This exchange could not be better even if nothing were too near afterwards.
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

/** Keeping two partitions of an owner apart is worth this many moves. */
const NEAR_COST = 4;

/** The number of moves that are saved if two partitions exchange their owners. */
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

// ------------------------------------------------------------------------------------- towards the old ring

/** A layout that was rotated by some seats, and whose owners were renamed. */
interface Rotation {
  readonly seatCount: number;
  /** The new name of each owner of the layout. */
  readonly names: readonly number[];
  /** Partitions that keep their owners. */
  readonly keptCount: number;
}

/** Makes a layout as like the old ring as possible, and no less spaced. */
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
 * Renames the owners of a rotated layout. Owners with equal quotas are interchangeable, so each
 * takes the name under which it keeps most partitions.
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
 * Exchanges partitions where that brings one back to its old owner and none nearer to another one
 * of its owner.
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
        // Some exchanges that save nothing are made too, because they make others possible.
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
 * `seat` modulo `count`, for less than twice the count: a division would take most of the time of
 * the loops that need it.
 */
function wrap(seat: number, count: number): number {
  return seat < count ? seat : seat - count;
}

function nearOfBoth(owners: Uint16Array, a: number, b: number, distance: number): number {
  return countNear(owners, a, owners[a]!, distance) + countNear(owners, b, owners[b]!, distance);
}
