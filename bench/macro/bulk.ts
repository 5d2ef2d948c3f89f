/** Measures the CPU time per item of a bulk insert, with either `map.setMany` or an LMDB batch. */
import os from 'node:os';
import path from 'node:path';
import { bytes } from '../../lib/index.ts';
import type { Measurement } from '../harness/measurement.ts';
import { startMeter } from '../harness/meter.ts';
import { runAsTrial } from '../harness/trial.ts';
import { importClient } from '../peers/client.ts';
import { openCluster } from './open-cluster.ts';

interface BulkTrialOptions {
  readonly store: 'cluster' | 'lmdb';
  readonly items: number;
}

interface LmdbModule {
  open(options: object): {
    put(key: Buffer, value: Buffer): Promise<boolean>;
    batch(work: () => void): Promise<unknown>;
    close(): Promise<void>;
  };
}

/**
 * The number of bulk inserts, each with new keys. Taking their median discounts the first one,
 * which includes JIT compilation.
 */
const ROUND_COUNT = 5;

await runAsTrial(async ({ store, items }: BulkTrialOptions) => {
  const value = Buffer.alloc(100, 'x');
  const measurements: Measurement[] = [];
  const { write, close } = await (store === 'lmdb' ? openLmdb() : openMap());
  for (let round = 0; round < ROUND_COUNT; round++) {
    const keys = Array.from({ length: items }, (_, index) => Buffer.from(`${round} ${index}`));
    const meter = startMeter();
    await write(keys, value);
    const { cpuSeconds } = meter();
    const cpuMicros = Math.round((cpuSeconds * 1e7) / items) / 10;
    measurements.push({
      name: 'many new items',
      settings: { store, items },
      figures: { cpuMicros },
    });
  }
  await close();
  return measurements;
});

async function openMap() {
  const { cluster } = await openCluster({ nodes: 5, threads: 1, durability: 'normal' });
  const map = cluster.map('bulk', { codec: bytes });
  return {
    write: (keys: readonly Buffer[], value: Buffer) =>
      map.setMany(keys.map((key) => [key, value] as const)),
    close: () => cluster.close(),
  };
}

async function openLmdb() {
  const { open } = await importClient<LmdbModule>('lmdb');
  const db = open({
    path: path.join(os.tmpdir(), 'bulk'),
    encoding: 'binary',
    keyEncoding: 'binary',
  });
  return {
    write: async (keys: readonly Buffer[], value: Buffer) => {
      await db.batch(() => {
        for (const key of keys) void db.put(key, value);
      });
    },
    close: () => db.close(),
  };
}
