/**
 * The get workloads: point reads of uniformly random keys from the shared data set, which has
 * 16-byte keys and 100-byte values. Nothing is written after the data is loaded.
 */
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { inParallel } from '../../../lib/core/base/parallel.ts';
import { createDataset, type Dataset, indexAt, keyAt, valueAt } from './dataset.ts';
import type { Workload } from './workload.ts';

const LOAD_IN_FLIGHT = 256;

const sqlite: Workload['sqlite'] = ({ db, upsert, select }, { size }) => {
  const dataset = createDataset(size);
  db.transaction(() => {
    for (const [index, key] of dataset.keys.entries()) upsert.run(key, valueAt(dataset, index));
  })();
  db.pragma('wal_checkpoint(TRUNCATE)');
  return {
    perform(operation) {
      check(dataset, operation, select.get(keyAt(dataset, operation)) as Uint8Array | undefined);
    },
  };
};

export const bucketGet: Workload = {
  sqlite,
  async ringlet({ cluster }, { size }) {
    const bucket = cluster.bucket<Uint8Array>('bench');
    const dataset = await load(size, (key, value) => bucket.put(key, value));
    return {
      async perform(operation) {
        check(dataset, operation, (await bucket.get(keyAt(dataset, operation))).value);
      },
    };
  },
};

export const mapGet: Workload = {
  sqlite,
  async ringlet({ cluster, library }, { size }) {
    const map = cluster.map('bench', { codec: library.bytes });
    const dataset = await load(size, (key, value) => map.set(key, value));
    return {
      async perform(operation) {
        check(dataset, operation, await map.get(keyAt(dataset, operation)));
      },
    };
  },
};

async function load(
  keyCount: number,
  write: (key: Uint8Array, value: Uint8Array) => Promise<unknown>,
): Promise<Dataset> {
  const dataset = createDataset(keyCount);
  await inParallel(dataset.keys, LOAD_IN_FLIGHT, async (key, index) => {
    await write(key, valueAt(dataset, index));
  });
  return dataset;
}

function check(dataset: Dataset, operation: number, value: Uint8Array | undefined): void {
  if (value === undefined || !equalBytes(value, valueAt(dataset, indexAt(dataset, operation)))) {
    throw new Error('A get did not return the value that the benchmark had loaded.');
  }
}
