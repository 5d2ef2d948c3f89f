/**
 * The interface through which a benchmark runs its operations, and its implementations for Ringlet's
 * buckets and maps.
 *
 * A record is stored as one value. An update overwrites the whole record without reading it, as in
 * YCSB's bindings for key-value stores.
 */
import { bytes, type Cluster, type ClusterMap, type Replication } from '../../index.ts';
import { usesAllZones } from '../options/locations.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { zoneClients } from './zone-clients.ts';

/**
 * A store that a workload runs on. A failed operation rejects with a RingletError or a
 * StoreError. Any other error is a bug and ends the run.
 */
export interface BenchStore {
  read(key: string): Promise<Uint8Array | undefined>;
  /** Reads all values of a record. Only a store that can keep siblings has this method. */
  readSiblings?(key: string): Promise<readonly Uint8Array[]>;
  insert(key: string, value: Uint8Array): Promise<unknown>;
  update(key: string, value: Uint8Array): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  /** Resolves to false if the record did not exist. */
  readModifyWrite(key: string, value: Uint8Array): Promise<boolean>;
  /** Resolves to the number of records that were read. */
  scan(startKey: string, limit: number): Promise<number>;
  /** Returns the store through which the next operation runs, if the clients are in several zones. */
  nextClient?(): BenchStore | undefined;
}

/** The part of the bucket API that a benchmark uses. */
interface RecordBucket {
  get(key: string): Promise<{ readonly siblings: readonly Uint8Array[]; readonly context: string }>;
  put(key: string, value: Uint8Array, options?: { readonly context: string }): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  entries(range: { readonly gte: string; readonly limit: number }): AsyncIterable<unknown>;
}

/**
 * Returns a store that runs on a bucket.
 * @param isVersioned True if the bucket keeps siblings. An update then reads the record first to get
 * its context.
 */
export function bucketStore(bucket: RecordBucket, isVersioned = false): BenchStore {
  const put = (key: string, value: Uint8Array) => bucket.put(key, value);
  const readModifyWrite = async (key: string, value: Uint8Array) => {
    const { context, siblings } = await bucket.get(key);
    await bucket.put(key, value, { context });
    return siblings.length > 0;
  };
  return {
    // Reading `value` would throw if the record has siblings, because the bucket has no resolver.
    read: async (key) => (await bucket.get(key)).siblings[0],
    readSiblings: async (key) => (await bucket.get(key)).siblings,
    insert: put,
    update: isVersioned ? readModifyWrite : put,
    delete: (key) => bucket.delete(key),
    readModifyWrite,
    scan: (gte, limit) => countOf(bucket.entries({ gte, limit })),
  };
}

/** Returns a store that runs on a map. Its read-modify-write is atomic. */
export function mapStore(map: ClusterMap<Uint8Array>): BenchStore {
  const set = (key: string, value: Uint8Array) => map.set(key, value);
  return {
    read: (key) => map.get(key),
    insert: set,
    update: set,
    delete: (key) => map.delete(key),
    async readModifyWrite(key, value) {
      let isFound = false;
      await map.update(key, (current) => {
        isFound = current !== undefined;
        return value;
      });
      return isFound;
    },
    scan: (gte, limit) => countOf(map.entries({ gte, limit })),
  };
}

/**
 * Opens the bucket or map that the plan selects.
 * @param replication The N, R and W of a bucket. A map always uses the cluster's N and majority
 * quorums.
 */
export function storeOf(
  cluster: Cluster,
  plan: Pick<BenchPlan, 'api' | 'isVersioned' | 'location'>,
  name: string,
  replication?: Partial<Replication>,
): BenchStore {
  const openAt = (location: string | null): BenchStore => {
    if (plan.api === 'map') return mapStore(cluster.map(name, { codec: bytes, location }));
    // A resolved setting omits `local` if it is false, and the bucket would then inherit the cluster's.
    const quorums = replication && { replication: { local: false, ...replication } };
    const options = { lastWriterWins: !plan.isVersioned, location, ...quorums };
    return bucketStore(cluster.bucket<Uint8Array>(name, options), plan.isVersioned);
  };
  const store = openAt(cluster.config.location);
  if (!usesAllZones(plan, cluster.config)) return store;
  return { ...store, nextClient: zoneClients(cluster, openAt) };
}

/** Returns the operations of a server that has only plain reads and writes. Its read-modify-write is not atomic. */
export function plainOperations(read: BenchStore['read'], put: BenchStore['update']) {
  const readModifyWrite = async (key: string, value: Uint8Array) => {
    const isFound = (await read(key)) !== undefined;
    await put(key, value);
    return isFound;
  };
  return { read, insert: put, update: put, readModifyWrite };
}

async function countOf(entries: AsyncIterable<unknown>): Promise<number> {
  let count = 0;
  for await (const _ of entries) count++;
  return count;
}
