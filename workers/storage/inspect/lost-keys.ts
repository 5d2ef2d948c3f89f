/**
 * Finds the keys whose latest write may have no intact replica. Gaps are judged by the rule that
 * the nodes apply to reads (`lib/core/store/gaps.ts`).
 */
import { setImmediate } from 'node:timers/promises';
import {
  keyAfter,
  MAP_START,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../../lib/core/clock/version-set.ts';
import {
  coversKey,
  entirePartitionGap,
  filledMarkOf,
  type Gap,
  gapEntry,
  intersectGaps,
  isSingleKey,
  isVersionCovered,
  lostGaps,
  readGaps,
  type StoredGap,
  UNREPLICATED_KEY,
} from '../../../lib/core/store/gaps.ts';
import { keyFingerprint } from '../../../lib/core/store/key-hash.ts';
import { CORRUPT, type PartitionStore } from '../../../lib/core/store/partition-store.ts';
import {
  type KeyRange,
  knownKeys,
  outlinesOf,
  replicaNodesOf,
  type StoreSet,
  survivorOf,
} from '../../../lib/recovery/store-set.ts';
import { type ClusterFile, ringOf } from '../directory/cluster-file.ts';
import { findStaleGaps } from '../store/tree-check.ts';
import { runInSlices } from './inspect-store.ts';

/** The records that one store cannot read. */
export interface StoreDamage extends RecordScan {
  readonly id: string;
  readonly store: PartitionStore;
  readonly gaps: readonly StoredGap[];
}

export interface LostRange extends KeyRange {
  /** The number of affected keys, or `null` if any key of the range may be affected. */
  readonly count: number | null;
  /** True if the range is one key, of which a replica survives that may be outdated. */
  readonly hasSurvivor: boolean;
}

/** Returns true if a key that has a surviving replica does not count as lost. */
type IsExempt = (key: RecordKey, survivor: Uint8Array) => boolean;

export async function findDamage(stores: StoreSet, signal: AbortSignal): Promise<StoreDamage[]> {
  const damage: StoreDamage[] = [];
  for (const [id, store] of stores) {
    const scan = await scanRecords(store, signal);
    const gaps = [...readGaps(store.notes), ...(await predictGaps(store, signal))];
    damage.push({ id, store, gaps, ...scan });
  }
  return damage;
}

/** Returns the gaps that a store's node will record for its stale records. */
async function predictGaps(store: PartitionStore, signal: AbortSignal): Promise<StoredGap[]> {
  const { notes, incarnation, commitNumber } = store;
  const listOutlines = () => outlinesOf(store);
  const steps = findStaleGaps({ notes, incarnation, commitNumber, listOutlines });
  const gaps = await runInSlices(steps, signal);
  return gaps.map((gap) => ({ ...gap, id: gapEntry(gap, incarnation + commitNumber).key }));
}

interface RecordScan {
  /** The records that fail their checksum, each as a gap of one key. */
  readonly corrupt: readonly Gap[];
  /** The replication factors of the other records. */
  readonly factors: ReadonlySet<number>;
}

/** The number of records that are verified between two checks of the abort signal. */
const SLICE_COUNT = 4096;

/** Verifies every record of a store. */
async function scanRecords(store: PartitionStore, signal: AbortSignal): Promise<RecordScan> {
  const corrupt: Gap[] = [];
  const factors = new Set<number>();
  let count = 0;
  for (const { partition, key, record, complete } of outlinesOf(store)) {
    if (count++ % SLICE_COUNT === 0) {
      await setImmediate();
      signal.throwIfAborted();
    }
    if (record !== CORRUPT) factors.add(replicationFactorOf(record));
    if ((complete === undefined ? record : store.get(partition, key)) !== CORRUPT) continue;
    const version = store.remainsOf?.(partition, key)?.version ?? null;
    corrupt.push({ ...entirePartitionGap(partition), from: key, to: keyAfter(key), version });
  }
  return { corrupt, factors };
}

/** @param lostNodes The nodes whose entire store is missing, unreadable or outdated. */
export function findLostRanges(
  cluster: ClusterFile,
  damage: readonly StoreDamage[],
  lostNodes: readonly string[],
): LostRange[] {
  const ring = ringOf(cluster);
  const stores: StoreSet = new Map(damage.map(({ id, store }) => [id, store]));
  const all = damage.flatMap(({ gaps, corrupt }) => [...gaps, ...corrupt]);
  const byPartition = [...Map.groupBy(all, ({ partition }) => partition)];
  const n = cluster.replicationFactor;
  const factors = new Set([n, ...damage.flatMap((one) => [...one.factors])]);
  const lostWith = (partition: PartitionId, factor: number): LostRange[] => {
    const owners = replicaNodesOf(ring, partition, factor);
    const present = damage.filter(({ id }) => owners.includes(id));
    const current = present.filter(({ id }) => !lostNodes.includes(id));
    const replicas = current.length > 0 ? current : present;
    // A lost node counts toward every write quorum.
    const quorum = Math.max(1, (owners.length >>> 1) + 1 - (owners.length - replicas.length));
    const open = replicas.map((replica) => unprovenGaps(replica, partition, stores));
    // Only buckets can have their own replication factor.
    const keys = {
      ...entirePartitionGap(partition),
      to: factor === n ? null : (MAP_START as RecordKey),
    };
    const isExempt: IsExempt = (key, survivor) =>
      replicationFactorOf(survivor) !== factor ||
      replicas.some((one) => hasFilled(one, partition, key));
    return lostGaps(open, quorum)
      .flatMap((gap) => intersectGaps(gap, keys) ?? [])
      .flatMap((gap) => rangesOf(gap, stores, isExempt));
  };
  return byPartition.flatMap(([partition, gaps]) => {
    const isUnreplicated = damage.some(
      ({ store }) => store.notes.get(partition, UNREPLICATED_KEY) !== null,
    );
    const ranges = [
      ...[...(isUnreplicated ? new Set(factors).add(1) : factors)].flatMap((factor) =>
        lostWith(partition, factor),
      ),
      // A key without any survivor is lost, however few nodes had it.
      ...gaps.filter(isSingleKey).flatMap((gap) => rangesOf(gap, stores, () => true)),
    ];
    return [...new Map(ranges.map((range) => [JSON.stringify(range), range])).values()];
  });
}

/** Returns a store's gaps and corrupt records, except those whose version provably survives. */
function unprovenGaps(
  { store, gaps, corrupt }: StoreDamage,
  partition: PartitionId,
  stores: StoreSet,
): Gap[] {
  return [...gaps, ...corrupt].filter((gap) => {
    if (gap.partition !== partition) return false;
    const survivor = isSingleKey(gap) ? survivorOf(stores, partition, gap.from) : null;
    if (survivor === null) return true;
    const remains = 'id' in gap ? null : store.remainsOf?.(partition, gap.from);
    return !isVersionCovered(gap, survivor) && remains?.matches(survivor) !== true;
  });
}

/** True if a key of a store's gaps has since been overwritten or repaired. */
function hasFilled({ store, gaps }: StoreDamage, partition: PartitionId, key: RecordKey): boolean {
  const covering = gaps.filter((gap) => gap.partition === partition && coversKey(gap, key));
  return (
    covering.length > 0 &&
    covering.every((gap) => store.notes.get(partition, filledMarkOf(gap, key)) !== null)
  );
}

/** Splits a gap into the keys that the other stores reveal, and a range for the remaining ones. */
function rangesOf(gap: Gap, stores: StoreSet, isExempt: IsExempt): LostRange[] {
  const { partition, from, to, fingerprints } = gap;
  const ofKey = (key: RecordKey): LostRange[] => {
    const survivor = survivorOf(stores, partition, key);
    const hasSurvivor = survivor !== null;
    if (hasSurvivor && isExempt(key, survivor)) return [];
    return [{ partition, from: key, to: keyAfter(key), count: 1, hasSurvivor }];
  };
  if (isSingleKey(gap)) return ofKey(from);
  if (fingerprints === null) return [{ partition, from, to, count: null, hasSurvivor: false }];
  const keys = [...knownKeys(stores, gap)];
  const { length: count } = keys.reduce(
    (unmatched, key) => unmatched.replace(keyFingerprint(partition, key), ''),
    fingerprints,
  );
  const rest = count === 0 ? [] : [{ partition, from, to, count, hasSurvivor: false }];
  return [...keys.flatMap(ofKey), ...rest];
}
