/**
 * Measures the resident set size (RSS) of a process with Node.js alone, then with an empty cluster,
 * and then with items. RSS includes uncollected garbage and SQLite's page cache.
 *
 * This trial parses its options and prints its results without the harness, because loading the
 * harness would add 15 MB.
 */
import { setTimeout } from 'node:timers/promises';
import type { Measurement, Settings } from '../harness/measurement.ts';
import { importPackage } from '../macro/package.ts';
import { CLUSTER } from './cluster-options.ts';

const VALUE_BYTES = 100;
const MEGABYTE = 1e6;
/** The number of items that are written concurrently. */
const BATCH = 256;

interface MemoryOptions {
  /** The item counts at which memory is measured, in ascending order. */
  readonly itemCounts: readonly number[];
  /** The time to wait before each memory reading. */
  readonly settleSeconds: number;
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
}

const { itemCounts, settleSeconds, isBuilt } = JSON.parse(process.argv[2]!) as MemoryOptions;
const measurements: Measurement[] = [];

async function measure(name: string, settings: Settings): Promise<void> {
  await setTimeout(settleSeconds * 1000);
  const processMegabytes = Math.round(process.memoryUsage.rss() / MEGABYTE);
  measurements.push({ name, settings, figures: { processMegabytes } });
}

await measure('Node.js alone', {});
const { Cluster, bytes } = await importPackage(isBuilt);
const cluster = await Cluster.open(CLUSTER);
const map = cluster.map('bench', { codec: bytes });
const value = new Uint8Array(VALUE_BYTES).fill(1);
let count = 0;
for (const items of [0, ...itemCounts]) {
  while (count < items) {
    const keys = Array.from({ length: Math.min(BATCH, items - count) }, () => `key ${count++}`);
    await Promise.all(keys.map((key) => map.set(key, value)));
  }
  await measure('process with a cluster', { items });
}
await cluster.close();
console.log(JSON.stringify(measurements));
