/**
 * Tests sequences of joins, leaves, and weight and rack changes. The placement rules must hold
 * after each change, with close to the minimum number of moved partitions.
 */
import test from 'ava';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { crowdedCountMin } from '../../../lib/core/ring/placement.ts';
import { PreferenceLists } from '../../../lib/core/ring/preference-lists.ts';
import { createRing, type Ring, type RingMember, reviseRing } from '../../../lib/core/ring/ring.ts';
import { countCrowded } from '../../../lib/core/ring/spacing.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';

const HISTORY_COUNT = 2_000;
const CHANGE_COUNT = 3;

interface Scope {
  readonly partitionCounts: readonly number[];
  readonly nodeCountMax: number;
  readonly weights: readonly number[];
  readonly racks: readonly (string | null)[];
}

function change(members: readonly RingMember[], scope: Scope, random: Prng): RingMember[] {
  const changed = [...members];
  const place = random.int(changed.length);
  const { nodeCountMax, weights, racks } = scope;
  const drawn = { weight: random.pick(weights), rack: random.pick(racks) };
  const isSmall = changed.length === 1;
  if ((random.chance(0.5) || isSmall) && changed.length < nodeCountMax) {
    const address = (Math.max(...changed.map((member) => member.address)) + 1) as never;
    changed.push({ address, id: `n${address}`, ...drawn });
  } else if (random.chance(0.6) && !isSmall) changed.splice(place, 1);
  else changed[place] = { ...changed[place]!, ...drawn };
  return changed;
}

/** @returns what is wrong with a ring, or `null` */
function problemOf(ring: Ring): string | null {
  const { members, owners, partitionCount, replicationFactor } = ring;
  const counts = members.map(({ address }) => owners.filter((owner) => owner === address).length);
  if (counts.reduce((sum, count) => sum + count) !== partitionCount) return 'owned by a stranger';
  const distance = Math.min(replicationFactor, members.length, partitionCount);
  const crowdedCount = countCrowded(owners, distance);
  if (crowdedCount > crowdedCountMin(members.length, partitionCount, distance)) {
    return `${crowdedCount} partitions are crowded`;
  }
  const racks = new Map(members.map(({ address, rack }) => [address, rack ?? address]));
  const rackCount = new Set(racks.values()).size;
  const ownerCount = counts.filter((count) => count > 0).length;
  const lists = new PreferenceLists(ring);
  for (let partition = 0; partition < partitionCount; partition++) {
    const nodes = lists.of(partition as PartitionId, replicationFactor);
    if (new Set(nodes).size !== Math.min(replicationFactor, ownerCount)) return 'too few nodes';
    const spreadMin = ownerCount < members.length ? 1 : Math.min(replicationFactor, rackCount);
    const spread = new Set(nodes.map((node) => racks.get(node))).size;
    if (spread < spreadMin) return `partition ${partition} is in ${spread} racks`;
  }
  return null;
}

/** Members with equal weights and no racks own equally many partitions, give or take one. */
function unevenness({ members, owners }: Ring): number {
  const counts = members.map(({ address }) => owners.filter((owner) => owner === address).length);
  return Math.max(...counts) - Math.min(...counts);
}

/** Returns the number of moved partitions, and the minimum for the same partition counts. */
function movesOf(before: Ring, after: Ring): { moves: number; least: number } {
  let moves = 0;
  const surplus = new Map<number, number>();
  for (const [partition, owner] of after.owners.entries()) {
    const old = before.owners[partition]!;
    if (owner === old) continue;
    moves++;
    surplus.set(owner, (surplus.get(owner) ?? 0) + 1);
    surplus.set(old, (surplus.get(old) ?? 0) - 1);
  }
  const least = [...surplus.values()].reduce((sum, count) => sum + Math.max(0, count), 0);
  return { moves, least };
}

function play(seed: number, scope: Scope) {
  const random = new Prng(seed);
  let ring = createRing({
    members: equalMembers(1 + random.int(scope.nodeCountMax)),
    partitionCount: random.pick(scope.partitionCounts),
    replicationFactor: 1 + random.int(4),
    hashSeed: createHashSeed(seed),
  });
  const sum = { moves: 0, least: 0, unevennessMax: 0 };
  for (let step = 0; step < CHANGE_COUNT; step++) {
    const next = reviseRing(ring, change(ring.members, scope, random));
    const problem = problemOf(next);
    if (problem !== null) throw new Error(`seed ${seed}, change ${step + 1}: ${problem}`);
    const { moves, least } = movesOf(ring, next);
    sum.moves += moves;
    sum.least += least;
    sum.unevennessMax = Math.max(sum.unevennessMax, unevenness(next));
    ring = next;
  }
  return sum;
}

test('rebalancing: the placement rules hold after random joins, leaves, and weight and rack changes', (t) => {
  const scope: Scope = {
    partitionCounts: [8, 16, 32, 64],
    nodeCountMax: 9,
    weights: [1, 1, 1, 2, 0.5, 30],
    racks: [null, null, 'x', 'y', 'z'],
  };
  for (let seed = 1; seed <= HISTORY_COUNT; seed++) play(seed, scope);
  t.pass();
});

test('rebalancing: equal nodes differ by at most one partition, and moves stay within 25% of the minimum', (t) => {
  const scope: Scope = {
    partitionCounts: [64, 256],
    nodeCountMax: 12,
    weights: [1],
    racks: [null],
  };
  const sum = { moves: 0, least: 0 };
  for (let seed = 1; seed <= 500; seed++) {
    const { moves, least, unevennessMax } = play(seed, scope);
    t.true(unevennessMax <= 1, `seed ${seed}`);
    sum.moves += moves;
    sum.least += least;
  }
  t.log(`${sum.moves} moves, at least ${sum.least}`);
  t.true(sum.moves < 1.25 * sum.least);
});
