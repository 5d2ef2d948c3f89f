/** Scans that merge several partitions of a store into one page. */
import { isBefore, type PartitionId } from '../base/address.ts';
import type { OutlineEntry, OutlineSource, PartitionEntry, StoreScan } from './partition-store.ts';

export function inPartition(
  partition: PartitionId,
  { key, record, complete }: OutlineEntry,
): PartitionEntry {
  return { partition, key, record, complete };
}

/** Implements `BatchReader.scanOutlines` for a source that reads one partition at a time. */
export function scanEachPartition(source: OutlineSource, scan: StoreScan): PartitionEntry[] {
  const { partitions, from, to, order, countMax } = scan;
  if (from >= to) return [];
  const found = partitions.flatMap((partition) => {
    const entries =
      order === 'ascending'
        ? [source.get(partition, from), ...source.entries(partition, from, countMax, order, to)]
        : source.entries(partition, to, countMax, order, from);
    return entries.flatMap((entry) =>
      entry === null || entry.key === to ? [] : inPartition(partition, entry),
    );
  });
  return found.sort((a, b) => (isBefore(a.key, b.key, order) ? -1 : 1)).slice(0, countMax);
}
