/** Finds the partition of a key that an application names together with its bucket or map. */
import { BucketFormat } from '../buckets/format.ts';
import type { PartitionId } from '../core/base/address.ts';
import type { Key, MapKey } from '../core/base/key.ts';
import { ClusterMap, handleOf } from '../maps/api/public/cluster-map.ts';
import { ViewMap } from '../maps/api/transactions/view-map.ts';

/** A bucket, or a map with the key type `K`. Any other object stands for the bucket with its name. */
export interface BucketOrMap<K = never> {
  /** The name of the bucket or map. */
  readonly name: string;
  /** The method from which TypeScript infers the key type. */
  has?(key: K): unknown;
}

// The indexed access accepts a key whose type is a type parameter, and the conditional type leaves only `Key`
// in `Parameters<Cluster['preferenceList']>`.
/** The keys of a {@link BucketOrMap}. */
export type KeyOfBucketOrMap<K> = Key | (K extends MapKey ? { key: K } : never)['key'];

/** True for a map, including one in a snapshot or a transaction. */
export function isMap(source: object): source is ClusterMap<unknown, MapKey> {
  return source instanceof ClusterMap || source instanceof ViewMap;
}

/** @throws {RingletError} if the key is invalid. */
export function partitionOfKey(
  source: { readonly name: string },
  key: MapKey,
  environment: ConstructorParameters<typeof BucketFormat>[1],
): PartitionId {
  if (isMap(source)) return handleOf(source, key).location.partition;
  return new BucketFormat(source.name, environment).locate(key as Key).partition;
}
