/**
 * The buckets of a run and the keys in them. The first bucket has the quorums of the plan. Each
 * further one draws its own, so that keys with different promises meet in the same partitions.
 * Requests may also override the quorums of their bucket, except N, as applications can with
 * `RequestOptions`; so each bucket has a second set of quorums for them.
 *
 * Invariant: a bucket depends only on the seed, its index, and the plan's quorums, `strict`,
 * `lastWriterWins` and `ownQuorumShare`.
 */
import {
  bucketPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../core/base/address.ts';
import type { KeyHash } from '../../core/base/hash.ts';
import { Prng } from '../../core/base/prng.ts';
import type { Replication } from '../../core/config/replication.ts';
import { drawPrimaries, drawSynced } from './draw-plan.ts';
import type { Plan } from './plan.ts';

interface PlannedBucket {
  readonly prefix: string;
  readonly replication: Replication;
  /** The quorums of requests that override those of the bucket. */
  readonly ownReplication: Replication;
  /** Every acknowledged write is at this many nodes or more. */
  readonly replicaCountMin: number;
  /** Every acknowledged write was synced by this many nodes or more. */
  readonly syncedCountMin: number;
  /** Some writes are acknowledged with copies that are not synced. */
  readonly countsUnsynced: boolean;
  /** In no request may fallbacks stand in for primaries. */
  readonly isStrict: boolean;
  readonly lastWriterWins: boolean;
}

export interface PlannedKey {
  readonly key: RecordKey;
  readonly bucket: PlannedBucket;
}

/** Share of further buckets in which the last writer wins although it does not in the first. */
const LAST_WRITER_RATE = 0.2;
/** Chance of each quorum of an overriding request to differ from the bucket's. */
const OVERRIDE_RATE = 0.5;
const STRICT_RATE = 1 / 3;

/** The keys of a plan, spread evenly over its buckets. */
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
  const replication =
    index === 0
      ? { n, r, w, pr, pw, dw, strict }
      : drawReplication(1 + random.split('n').int(n), random.split('replication'));
  const ownReplication = drawOwn(replication, random.split('own replication'));
  const used = plan.ownQuorumShare > 0 ? [replication, ownReplication] : [replication];
  return {
    prefix: bucketPrefix(`b${index}`),
    replication,
    ownReplication,
    replicaCountMin: Math.min(...used.map((each) => each.w)),
    syncedCountMin: Math.min(...used.map((each) => each.dw ?? each.w)),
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
 * True if a read that waits for R replies meets a copy of every write that was acknowledged before.
 */
export function isQuorumRead(
  { replication, replicaCountMin, isStrict }: PlannedBucket,
  r: number,
): boolean {
  return isStrict && r + replicaCountMin > replication.n;
}

/** A key and its place on the ring. */
export interface LocatedKey extends PlannedKey {
  readonly hash: KeyHash;
  readonly partition: PartitionId;
}
