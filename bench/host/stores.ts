/**
 * The embedded stores that the fixed-rate benchmarks compare, all with the same keys and values.
 * The store `nothing` is a no-op baseline that responds immediately.
 */
import os from 'node:os';
import path from 'node:path';
import { bytes, type ClusterOptions, type Durability } from '../../lib/index.ts';
import { createDataset, type Dataset, keyAt, valueAt } from '../harness/dataset.ts';
import { numbers, performAll } from '../harness/phase.ts';
import { BucketClient } from '../macro/bucket-client.ts';
import { openCluster } from '../macro/open-cluster.ts';
import { openSqliteTable } from '../macro/sqlite-table.ts';
import { clientOf } from '../peers/client.ts';
import { openLmdb } from '../peers/lmdb-client.ts';
import { CLUSTER } from './cluster-options.ts';

type StoreDurability = Extract<Durability, 'full' | 'normal'>;

interface OpenedStore {
  /**
   * The store's operations by name. Each takes an operation number, which selects the key and
   * value.
   */
  readonly operations: Readonly<Record<string, (operation: number) => Promise<unknown>>>;
  close(): Promise<void>;
}

/** Opens a store in the trial's temporary directory and loads all keys. */
type Open = (dataset: Dataset, durability: StoreDurability) => Promise<OpenedStore>;

const stores = {
  nothing: async () => ({ operations: { request: async () => {} }, close: async () => {} }),

  cluster: (dataset, durability) => openClusterStore(CLUSTER.nodes, dataset, durability),

  /**
   * Both directories are on the same device, so this store measures the cluster's multi-disk
   * overhead and not the benefit of a second disk.
   */
  'two disks': (dataset, durability) => {
    const nodes = Array.from({ length: CLUSTER.nodes }, (_, index) => ({
      id: `n${index}`,
      folder: path.join(os.tmpdir(), `disk${index % 2}`),
    }));
    return openClusterStore(nodes, dataset, durability);
  },

  /** Each SQLite write is a separate transaction, which is fsynced if durability is `full`. */
  async SQLite(dataset, durability) {
    const { db, upsert, select } = openSqliteTable(durability === 'full' ? 'FULL' : 'NORMAL');
    const client = clientOf(dataset, dataset.keys, {
      put: (key, value) => upsert.run(key, value),
      get: (key) => select.get(key) as Buffer | undefined,
      putMany: async (entries) =>
        db.transaction(() => {
          for (const { key, value } of entries) upsert.run(key, value);
        })(),
    });
    await client.load();
    return {
      operations: { put: client.put, get: client.get },
      close: async () => {
        db.close();
      },
    };
  },

  async lmdb(dataset) {
    const { client, close } = await openLmdb(dataset);
    await client.load();
    return { operations: { put: client.put, get: client.get }, close };
  },
} satisfies Readonly<Record<string, Open>>;

async function openClusterStore(
  nodes: ClusterOptions['nodes'],
  dataset: Dataset,
  durability: StoreDurability,
): Promise<OpenedStore> {
  const { cluster } = await openCluster({ nodes, durability });
  const client = new BucketClient(cluster.bucket('bench'), dataset);
  const map = cluster.map('bench', { codec: bytes });
  await performAll(numbers(0, dataset.keys.length), (index) => client.load(index));
  return {
    operations: {
      put: (operation) => client.put(operation),
      get: (operation) => client.get(operation),
      change: (operation) =>
        map.update(keyAt(dataset, operation), () => valueAt(dataset, operation)),
    },
    close: () => cluster.close(),
  };
}

export type StoreName = keyof typeof stores;

export function openStore(
  name: StoreName,
  keys: number,
  durability: StoreDurability,
): Promise<OpenedStore> {
  const open: Open = stores[name];
  return open(createDataset(keys), durability);
}
