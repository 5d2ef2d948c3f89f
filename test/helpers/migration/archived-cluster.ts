/**
 * Archived data directories with three nodes in store formats 5 and 6, as a killed process left them.
 * Their items are spread over the tables, the write-ahead log and, in format 5, two sorted runs.
 */
import type { Cluster } from '../../../lib/index.ts';
import { unpackArchive } from '../store/store-archive.ts';

const ITEM_COUNT = 1500;

/** Returns the items of the map `teas`. Each value starts with the session that last wrote it. */
export function archivedItems(): Record<string, string> {
  const indexes = Array.from({ length: ITEM_COUNT }, (_, index) => index);
  const sessionOf = (index: number) => (index % 50 === 0 ? 3 : index % 3);
  const sizeOf = (index: number) => [20, 1500, 1700, 6000][index % 4]!;
  return Object.fromEntries(
    indexes
      .filter((index) => index % 11 !== 5)
      .map((index) => [`${index}`, `${sessionOf(index)} ${index}`.padEnd(sizeOf(index))]),
  );
}

export function unpackCluster(directory: string, format: 5 | 6 = 5): string {
  unpackArchive(`directory-store-format-${format}`, directory);
  return directory;
}

/** Compares all items and all replicas with the archive, and describes the differences. */
export async function findProblems(cluster: Cluster): Promise<string[]> {
  // The replicas are compared first, because a read would repair them.
  const verified = await cluster.verify();
  const { divergedCount, missingCount, damagedCount, downCount } = verified;
  const problems =
    divergedCount + missingCount + damagedCount + downCount === 0
      ? []
      : [`the replicas differ: ${JSON.stringify(verified)}`];
  for (const event of cluster.events.recent) {
    if (event.type === 'store' && event.status !== 'recovered')
      problems.push(JSON.stringify(event));
  }
  const missing = new Map(Object.entries(archivedItems()));
  for await (const [key, value] of cluster.map('teas').entries()) {
    if (missing.get(String(key)) !== value) problems.push(`item ${key} is wrong`);
    missing.delete(String(key));
  }
  return [...problems, ...[...missing.keys()].map((key) => `item ${key} is missing`)];
}
