/**
 * Inspects the stores of a world to find which keys they hold and whether their replicas are
 * identical.
 */
import { decodeHint } from '../../../../actors/replica/hint-table.ts';
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import { equalBytes } from '../../../core/base/bytes.ts';
import { replicationFactorOf } from '../../../core/clock/version-set.ts';
import { CORRUPT, type StoredRecord } from '../../../core/store/partition-store.ts';
import type { World } from './world.ts';

export interface StoredKey {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /** The key's replication factor. A corrupt record has no readable factor and counts as 1. */
  readonly n: number;
}

/** Returns all keys that running nodes store as records. Hints are ignored. */
export function storedKeys(world: World): StoredKey[] {
  const keys = new Map<RecordKey, StoredKey>();
  for (const node of world.nodes) {
    if (!world.isUp(node)) continue;
    for (const { partition, key, record } of world.store(node).all()) {
      const n = record === CORRUPT ? 1 : replicationFactorOf(record);
      if (n > (keys.get(key)?.n ?? 0)) keys.set(key, { partition, key, n });
    }
  }
  return [...keys.values()];
}

/**
 * Returns the number of hints whose holder and at least one target are up. Corrupt hints count too,
 * because nodes must detect them.
 */
export function deliverableHintCount(world: World): number {
  let count = 0;
  for (const node of world.nodes) {
    if (!world.isUp(node)) continue;
    for (const { record } of world.store(node).allHints()) {
      const isDeliverable =
        record === CORRUPT || decodeHint(record).targets.some((target) => world.isUp(target));
      if (isDeliverable) count++;
    }
  }
  return count;
}

/** Returns true if all nodes are up, and every stored replica of some key in the partition is corrupt. */
export function hasLostKey(world: World, partition: PartitionId): boolean {
  if (!world.nodes.every((node) => world.isUp(node))) return false;
  return storedKeys(world).some(
    (stored) =>
      stored.partition === partition &&
      !world.recordsOf(partition, stored.key).some(({ record }) => record instanceof Uint8Array),
  );
}

export function isEqualEverywhere(world: World, { partition, key, n }: StoredKey): boolean {
  const replicas = world.preferenceLists.of(partition, n);
  const stored = world.recordsOf(partition, key).filter(({ node }) => replicas.includes(node));
  return areReplicasEqual(stored.map(({ record }) => record));
}

/**
 * Returns true if all replicas have identical bytes, or if none is readable. Corrupt replicas are
 * ignored only if no node has an intact one.
 */
export function areReplicasEqual(records: readonly StoredRecord[]): boolean {
  const present = records.filter((record) => record instanceof Uint8Array);
  const [first, ...others] = present;
  if (first === undefined) return true;
  return present.length === records.length && others.every((record) => equalBytes(first, record));
}
