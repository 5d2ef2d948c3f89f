/**
 * Finds the keys whose latest write may have no intact replica. Gaps are judged by the rule that
 * the nodes apply to reads (`lib/core/store/gaps.ts`).
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import { preferenceList } from '../../lib/core/ring/preference-lists.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import {
  coversKey,
  filledMarkOf,
  type Gap,
  isVersionCovered,
  lostGaps,
  readGaps,
  type StoredGap,
} from '../../lib/core/store/gaps.ts';
import { keyFingerprint } from '../../lib/core/store/key-hash.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';
import { type ClusterFile, ringOf } from '../directory/cluster-file.ts';
import {
  findCorruptRecords,
  isSingleKey,
  type KeyRange,
  knownKeys,
  type StoreSet,
  survivorOf,
} from './store-set.ts';

/** The records that one store cannot read. */
export interface StoreDamage {
  readonly id: string;
  readonly store: PartitionStore;
  readonly gaps: readonly StoredGap[];
  /** The records that fail their checksum, each as a gap of one key. */
  readonly corrupt: readonly Gap[];
}

export interface LostRange extends KeyRange {
  /** The number of affected keys, or `null` if any key of the range may be affected. */
  readonly count: number | null;
  /** True if the range is one key, of which a replica survives that may be outdated. */
  readonly hasSurvivor: boolean;
}

export async function findDamage(stores: StoreSet, signal: AbortSignal): Promise<StoreDamage[]> {
  const damage: StoreDamage[] = [];
  for (const [id, store] of stores) {
    const corrupt = await findCorruptRecords(store, signal);
    damage.push({ id, store, gaps: readGaps(store.notes), corrupt });
  }
  return damage;
}

export function replicaNodesOf(ring: Ring, partition: PartitionId, n: number): string[] {
  const addresses = preferenceList(ring, partition, n);
  return ring.members.filter(({ address }) => addresses.includes(address)).map(({ id }) => id);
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
  return byPartition.flatMap(([partition, gaps]) => {
    const owners = replicaNodesOf(ring, partition, cluster.replicationFactor);
    const present = damage.filter(({ id }) => owners.includes(id));
    const current = present.filter(({ id }) => !lostNodes.includes(id));
    const replicas = current.length > 0 ? current : present;
    // A lost node counts toward every write quorum.
    const quorum = Math.max(1, (owners.length >>> 1) + 1 - (owners.length - replicas.length));
    const isOpen = (gap: Gap) =>
      gap.partition === partition &&
      (gap.version === null || !isVersionCovered(gap, survivorOf(stores, partition, gap.from)));
    // The nodes replace a corrupt record of unknown version with any intact replica.
    const open = replicas.map(({ gaps, corrupt }) =>
      [...gaps, ...corrupt.filter(({ version }) => version !== null)].filter(isOpen),
    );
    const withoutSurvivor = gaps.filter(
      (gap) => isSingleKey(gap) && survivorOf(stores, partition, gap.from) === null,
    );
    const isFilled = (key: RecordKey) => replicas.some((one) => hasFilled(one, partition, key));
    const ranges = [...lostGaps(open, quorum), ...withoutSurvivor].flatMap((gap) =>
      rangesOf(gap, stores, isFilled),
    );
    return [...new Map(ranges.map((range) => [JSON.stringify(range), range])).values()];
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
function rangesOf(gap: Gap, stores: StoreSet, isFilled: (key: RecordKey) => boolean): LostRange[] {
  const { partition, from, to, fingerprints } = gap;
  const ofKey = (key: RecordKey): LostRange[] => {
    const hasSurvivor = survivorOf(stores, partition, key) !== null;
    if (hasSurvivor && isFilled(key)) return [];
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
