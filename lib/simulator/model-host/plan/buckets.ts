/**
 * The buckets and keys of a run. The first bucket uses the plan's quorums. Each other bucket gets
 * random quorums, so that keys with different guarantees share partitions.
 *
 * Requests can also override their bucket's quorums, except N, as applications can with
 * `RequestOptions`. Each bucket has a second set of quorums for these requests.
 *
 * Invariant: a bucket depends only on the seed, its index, and the plan's quorums, zones, `strict`,
 * `resize`, `lastWriterWins` and `ownQuorumShare`.
 */
import {
  type ActorAddress,
  bucketPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../../core/base/address.ts';
import type { KeyHash } from '../../../core/base/hash.ts';
import { Prng } from '../../../core/base/prng.ts';
import { quorumSize } from '../../../core/base/quorum-size.ts';
import type { Replication } from '../../../core/config/replication.ts';
import type { PreferenceLists } from '../../../core/ring/preference-lists.ts';
import { drawPrimaries, drawSynced } from './draw-plan.ts';
import type { Plan } from './plan.ts';
import { localize, plannedZoneOf } from './zones.ts';

interface PlannedBucket {
  readonly prefix: string;
  /** The zone from which all requests come, if the bucket uses local quorums. */
  readonly location: string | undefined;
  readonly replication: Replication;
  /** True if R and W are left at their default, which is a majority of a zone's replicas. */
  readonly usesMajorities: boolean;
  /** The quorums of requests that override those of the bucket. */
  readonly ownReplication: Replication;
  /** The minimum number of replicas of any acknowledged write, which is the smallest W in use. */
  readonly replicaCountMin: number;
  /**
   * The minimum number of fsynced replicas of any acknowledged write, which is the smallest DW in
   * use.
   */
  readonly syncedCountMin: number;
  /** True if replicas that are not fsynced yet can count toward a write quorum (DW < W). */
  readonly countsUnsynced: boolean;
  /** True if all requests use strict quorums, in which fallback nodes do not count. */
  readonly isStrict: boolean;
  readonly lastWriterWins: boolean;
}

export interface PlannedKey {
  readonly key: RecordKey;
  readonly bucket: PlannedBucket;
}

/**
 * The probability that an additional bucket uses last-writer-wins when the first bucket does not.
 */
const LAST_WRITER_RATE = 0.2;
/**
 * For requests that pass their own quorum options, the probability that each option gets a random
 * value instead of the bucket's.
 */
const OVERRIDE_RATE = 0.5;
const STRICT_RATE = 1 / 3;

/** Returns the keys of a plan, distributed evenly over its buckets. */
export function planKeys(plan: Plan): readonly PlannedKey[] {
  const buckets = Array.from({ length: plan.buckets }, (_, index) => createBucket(plan, index));
  return Array.from({ length: plan.keys }, (_, index) => {
    const bucket = buckets[index % buckets.length]!;
    return { key: recordKey(bucket.prefix, `k${index}`), bucket };
  });
}

function createBucket(plan: Plan, index: number): PlannedBucket {
  const random = new Prng(plan.seed).split(`bucket ${index}`);
  const { n, r, w, pr, pw, dw = w, strict } = plan;
  const drawn =
    index === 0
      ? { n, r, w, pr, pw, dw, strict }
      : drawReplication(1 + random.split('n').int(n), random.split('replication'));
  const replication = localize(plan, drawn);
  const ownReplication = localize(plan, drawOwn(drawn, random.split('own replication')));
  const used = plan.ownQuorumShare > 0 ? [replication, ownReplication] : [replication];
  const usesMajorities = plan.resize === true && replication.local === true;
  return {
    usesMajorities,
    prefix: bucketPrefix(`b${index}`),
    location: replication.local ? plannedZoneOf(plan, index)! : undefined,
    replication,
    ownReplication,
    // A zone can shrink to a single replica.
    replicaCountMin: Math.min(...used.map(({ w }) => quorumSize(w, 1))),
    syncedCountMin: Math.min(...used.map(({ w, dw = w }) => quorumSize(dw, 1))),
    countsUnsynced: used.some(({ w, dw = w }) => dw < w),
    isStrict: used.every((each) => each.strict),
    lastWriterWins:
      plan.lastWriterWins || (index > 0 && random.split('last').chance(LAST_WRITER_RATE)),
  };
}

function drawReplication(n: number, random: Prng): Replication {
  const r = 1 + random.int(n);
  const w = 1 + random.int(n);
  const pr = drawPrimaries(r, random);
  const pw = drawPrimaries(w, random);
  const strict = random.chance(STRICT_RATE);
  return { n, r, w, pr, pw, dw: drawSynced(w, random), strict };
}

function drawOwn(own: Replication, random: Prng): Replication {
  const other = drawReplication(own.n, random);
  const r = random.chance(OVERRIDE_RATE) ? other.r : own.r;
  const w = random.chance(OVERRIDE_RATE) ? other.w : own.w;
  const { strict } = random.chance(OVERRIDE_RATE) ? other : own;
  const dw = Math.min(w, other.dw ?? w);
  return { n: own.n, r, w, pr: Math.min(r, other.pr), pw: Math.min(w, other.pw), dw, strict };
}

/**
 * Returns true if a read quorum of `r` overlaps the write quorum of every acknowledged write to the
 * bucket.
 * @param voterCount The number of replica nodes that count toward its quorums.
 */
export function isQuorumRead(
  { replication, replicaCountMin, isStrict }: PlannedBucket,
  r: number,
  voterCount = replication.n,
): boolean {
  return isStrict && r + replicaCountMin > voterCount;
}

/** A key with its hash and ring partition. */
export interface LocatedKey extends PlannedKey {
  readonly hash: KeyHash;
  readonly partition: PartitionId;
}

/** Returns the replica nodes of a key that count toward its bucket's quorums. */
export function votersOf(
  lists: PreferenceLists,
  { partition, bucket: { replication, location } }: LocatedKey,
): readonly ActorAddress[] {
  return location === undefined
    ? lists.of(partition, replication.n)
    : lists.inRack(partition, replication.n, location);
}

/** Returns the number of nodes that it takes to both read and write a key. */
export function neededCountOf(lists: PreferenceLists, located: LocatedKey): number {
  const { r, w } = located.bucket.replication;
  const { length } = votersOf(lists, located);
  return Math.max(quorumSize(r, length), quorumSize(w, length));
}
