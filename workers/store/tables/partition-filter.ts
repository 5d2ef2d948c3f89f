/** The partitions that a scan of the record table wants, in a form that SQLite can test too. */
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';

/** All partitions (`null`), a single one, or those whose byte in a mask is 1. */
export type PartitionFilter = null | number | Uint8Array;

/** The mask of a longer array is cached, because each step of a background pass needs it. */
const UNCACHED_COUNT_MAX = 256;

const masks = new WeakMap<readonly KeyspaceId[], Uint8Array>();

/** @param partitions An array that is never modified. */
export function filterOf(partitions: readonly KeyspaceId[]): PartitionFilter {
  if (partitions.length === 1) return partitions[0]!;
  if (partitions.length <= UNCACHED_COUNT_MAX) return maskOf(partitions);
  if (!masks.has(partitions)) masks.set(partitions, maskOf(partitions));
  return masks.get(partitions)!;
}

function maskOf(partitions: readonly KeyspaceId[]): Uint8Array {
  let last = 0;
  for (const partition of partitions) last = Math.max(last, partition);
  const mask = Buffer.allocUnsafe(last + 1);
  for (let at = 0; at <= last; at++) mask[at] = 0;
  for (const partition of partitions) mask[partition] = 1;
  return mask;
}

export function isWanted(filter: PartitionFilter, partition: number): boolean {
  if (typeof filter === 'number') return partition === filter;
  return filter === null || (partition < filter.length && filter[partition] === 1);
}

/** Returns the SQL equivalent of {@link isWanted}, whose parameter is the filter. */
export function filterSql(filter: NonNullable<PartitionFilter>): string {
  return typeof filter === 'number' ? '+partition = ?' : "substr(?, partition + 1, 1) = x'01'";
}
