/** The partitions that a scan of the record table wants, in a form that SQLite can test too. */
import type { KeyspaceId } from '../../../../lib/core/store/keyspace-id.ts';

/** Up to 32 consecutive partitions as bits, which SQLite tests without a function call. */
interface BitFilter {
  readonly mask: null;
  readonly first: number;
  readonly bits: number;
}

/** Any partitions, as a byte for each that is 1 if it is wanted. */
interface MaskFilter {
  readonly mask: Uint8Array;
}

/** The filter `null` accepts all partitions. */
export type PartitionFilter = BitFilter | MaskFilter | null;

const BIT_COUNT = 32;

/** The filter of a longer array is cached, because each step of a background pass needs it. */
const UNCACHED_COUNT_MAX = 256;

const filters = new WeakMap<readonly KeyspaceId[], PartitionFilter>();

/** @param partitions An array that is never modified. */
export function filterOf(partitions: readonly KeyspaceId[]): PartitionFilter {
  if (partitions.length <= UNCACHED_COUNT_MAX) return createFilter(partitions);
  if (!filters.has(partitions)) filters.set(partitions, createFilter(partitions));
  return filters.get(partitions)!;
}

function createFilter(partitions: readonly KeyspaceId[]): PartitionFilter {
  let first: number = partitions[0]!;
  let last = first;
  for (let index = 1; index < partitions.length; index++) {
    first = Math.min(first, partitions[index]!);
    last = Math.max(last, partitions[index]!);
  }
  if (last - first < BIT_COUNT) {
    let bits = 0;
    for (let index = 0; index < partitions.length; index++)
      bits |= 1 << (partitions[index]! - first);
    return { mask: null, first, bits };
  }
  const mask = Buffer.allocUnsafe(last + 1).fill(0);
  for (const partition of partitions) mask[partition] = 1;
  return { mask };
}

export function isWanted(filter: PartitionFilter, partition: number): boolean {
  if (filter === null) return true;
  if (filter.mask !== null) return filter.mask[partition] === 1;
  const bit = partition - filter.first;
  return bit >= 0 && bit < BIT_COUNT && ((filter.bits >> bit) & 1) === 1;
}

/** Returns the SQL equivalent of {@link isWanted}. {@link bindFilter} adds its parameters. */
export function filterSql({ mask }: BitFilter | MaskFilter): string {
  // A negative distance shifts to the left, which clears the lowest bit.
  return mask === null
    ? '(CAST(? AS INTEGER) >> (partition - CAST(? AS INTEGER))) & 1'
    : "substr(?, partition + 1, 1) = x'01'";
}

export function bindFilter(filter: BitFilter | MaskFilter, parameters: unknown[]): void {
  if (filter.mask === null) parameters.push(filter.bits >>> 0, filter.first);
  else parameters.push(filter.mask);
}
