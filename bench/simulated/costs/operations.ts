/** The operations whose costs the gate checks. Their items have about 100 bytes. */
import assert from 'node:assert/strict';
import type { Bucket, Cluster } from '../../../lib/index.ts';

export interface Operation {
  /** False if the cluster is opened with `readCache: false`. */
  readonly hasCache: boolean;
  /** The number of calls in one sample. */
  readonly callCount: number;
  /** The number of keys that one call covers. The costs are divided by it. */
  readonly unitCount: number;
  /** Returns the function that makes the call with a given number. */
  prepare(cluster: Cluster): (index: number) => Promise<unknown>;
}

interface Item {
  readonly id: number;
  readonly group: number;
  readonly text: string;
}

const STORED_COUNT = 200;
const BATCH_COUNT = 100;
const CONCURRENT_COUNT = 20;

const TEXT = 'x'.repeat(70);
const VALUE = new Uint8Array(100);
const keyOf = (index: number): string => `key-${1_000_000 + index}`;
const itemOf = (index: number): Item => ({ id: index, group: index % 50, text: TEXT });
const entriesOf = (first: number, length: number): [string, Item][] =>
  Array.from({ length }, (_, offset) => [keyOf(first + offset), itemOf(first + offset)]);

const storedKeys = entriesOf(0, STORED_COUNT).map(([key]) => key);
const storedKeyOf = (index: number): string => storedKeys[index % STORED_COUNT]!;

/** Writes the items that the gets and the transactions read. */
export async function loadItems(cluster: Cluster): Promise<void> {
  await cluster.map<Item>('stored').setMany(entriesOf(0, STORED_COUNT));
  await Promise.all(storedKeys.map((key) => bucketOf(cluster).put(key, VALUE)));
}

function bucketOf(cluster: Cluster): Bucket<Uint8Array> {
  return cluster.bucket('stored', { lastWriterWins: true });
}

type Reader = (cluster: Cluster) => { get(key: string): Promise<unknown> };

const mapOf: Reader = (cluster) => cluster.map<Item>('stored');

function gets(open: Reader, hasCache: boolean, callCount: number, unitCount: number): Operation {
  const prepare: Operation['prepare'] = (cluster) => {
    const store = open(cluster);
    return async (index) => {
      for (let unit = 0; unit < unitCount; unit++)
        assert(await store.get(storedKeyOf(index * unitCount + unit)));
    };
  };
  return { hasCache, callCount, unitCount, prepare };
}

const write = { hasCache: true, callCount: 200, unitCount: 1 } as const;

/** They run in this order in one process, so that each one also warms up the code of the next. */
export const operations: Readonly<Record<string, Operation>> = {
  set: {
    ...write,
    callCount: 400,
    prepare(cluster) {
      const map = cluster.map<Item>('stored');
      return (index) => map.set(storedKeyOf(index), itemOf(index));
    },
  },
  'cached get': gets(mapOf, true, 20, BATCH_COUNT),
  'indexed insert': {
    ...write,
    prepare(cluster) {
      const map = cluster.map<Item>('indexed', { indexes: { byGroup: 'group' } });
      return (index) => map.set(keyOf(index), itemOf(index));
    },
  },
  // It reads and writes two items.
  transaction: {
    ...write,
    prepare(cluster) {
      const map = cluster.map<Item>('stored');
      return (index) =>
        cluster.transaction(async (tx) => {
          const view = tx.map(map);
          const [first, second] = [storedKeyOf(2 * index), storedKeyOf(2 * index + 1)];
          const [one, other] = [await view.get(first), await view.get(second)];
          await view.set(first, other!);
          await view.set(second, one!);
        });
    },
  },
  'setMany item': {
    ...write,
    callCount: 10,
    unitCount: BATCH_COUNT,
    prepare(cluster) {
      const map = cluster.map<Item>('batches');
      return (index) => map.setMany(entriesOf(index * BATCH_COUNT, BATCH_COUNT));
    },
  },
  'bucket put': {
    ...write,
    callCount: 400,
    prepare(cluster) {
      const bucket = bucketOf(cluster);
      return (index) => bucket.put(storedKeyOf(index), VALUE);
    },
  },
  'cached bucket get': gets(bucketOf, true, 20, BATCH_COUNT),
  // The puts share their fsyncs, and each get finds its key in the cache although it was just written.
  'concurrent bucket put and get': {
    ...write,
    callCount: 20,
    unitCount: CONCURRENT_COUNT,
    prepare(cluster) {
      const bucket = bucketOf(cluster);
      const putAndGet = (key: string) => bucket.put(key, VALUE).then(() => bucket.get(key));
      return (index) => {
        const first = (index * CONCURRENT_COUNT) % STORED_COUNT;
        return Promise.all(storedKeys.slice(first, first + CONCURRENT_COUNT).map(putAndGet));
      };
    },
  },
  'uncached get': gets(mapOf, false, 400, 1),
  'uncached bucket get': gets(bucketOf, false, 400, 1),
};
