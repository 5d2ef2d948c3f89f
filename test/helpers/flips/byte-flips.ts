/**
 * Corruption tests that flip single bytes at random offsets, and truncate or delete files. Most
 * runs corrupt a single store, and some corrupt a running cluster.
 */
import fs from 'node:fs';
import path from 'node:path';
import { ClusterFlips } from './cluster-flips.ts';
import type { DamageKind } from './damage.ts';
import { type FlipCounts, noFlips, StoreFlips } from './store-flips.ts';

interface FlipOptions {
  readonly seed: number;
  /** The number of byte flips in single stores. `clusterCount` is the number in a cluster. */
  readonly storeCount: number;
  readonly clusterCount: number;
  /**
   * The number of truncated or deleted files in single stores. `clusterLossCount` is the number in
   * a cluster.
   */
  readonly storeLossCount: number;
  readonly clusterLossCount: number;
}

/** The outcome counts for byte flips, and for truncated or deleted files. */
interface FlipReport {
  readonly flips: FlipCounts;
  readonly losses: FlipCounts;
}

/**
 * Runs all corruption tests.
 * @param folder An empty directory.
 */
export async function runFlips(folder: string, options: FlipOptions): Promise<FlipReport> {
  const { seed, storeCount, clusterCount, storeLossCount, clusterLossCount } = options;
  const [flips, losses] = [noFlips(), noFlips()];
  const storeFolder = path.join(folder, 'stores');
  fs.mkdirSync(storeFolder);
  const stores = new StoreFlips(storeFolder, seed);
  for (let number = 0; number < storeCount; number++) stores.run('flip', flips);
  for (let number = 0; number < storeLossCount; number++) stores.run(lossAt(number), losses);

  const cluster = new ClusterFlips(path.join(folder, 'cluster'), seed);
  await cluster.run(
    kinds(clusterCount, () => 'flip'),
    flips,
  );
  await cluster.run(kinds(clusterLossCount, lossAt), losses);
  return { flips, losses };
}

function lossAt(number: number): DamageKind {
  return number % 2 === 0 ? 'remove' : 'cut';
}

function kinds(count: number, kindAt: (number: number) => DamageKind): DamageKind[] {
  return Array.from({ length: count }, (_, number) => kindAt(number));
}
