/**
 * The layout of a table's items in its map: how primary keys become map keys.
 *
 * The partition key becomes the group, which is the first part of a two-part map key, so its items
 * are stored together in sort key order. The group is prefixed with three bytes of the key's hash.
 * As in DynamoDB, a Scan therefore returns partition keys in an arbitrary order, and its segments
 * are hash ranges of equal size.
 *
 * | Item | Map key |
 * | --- | --- |
 * | With a sort key | `[hash + partition key, sort key]` |
 * | Without a sort key | `hash + partition key` |
 */
import { crc32 } from 'node:zlib';
import type { ItemKey, ListOptions } from '../../../index.ts';
import type { PrimaryKey } from '../values/key-schema.ts';

/** One segment of a parallel scan, which is an equal fraction of the hash space. */
export interface Segment {
  readonly index: number;
  readonly count: number;
}

/** The bounds of the sort keys that a Query returns. */
export type SortRange = Pick<ListOptions, 'gt' | 'gte' | 'lt' | 'lte' | 'prefix'>;

/**
 * The options of a map that stores items. A binary key can have the bytes that encode a number or a tuple, which
 * a map rejects unless it accepts keys of any type.
 */
export const ANY_BYTES = { keyType: 'any' } as const;

const HASH_COUNT = 2 ** 24;

export function itemKeyOf({ partition, sort }: PrimaryKey): ItemKey {
  const group = withHash(partition);
  return sort === null ? group : [group, sort];
}

export function withHash(partition: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(HASH_BYTES + partition.length);
  bytes.set(hashBytes(hashOf(partition)));
  bytes.set(partition, HASH_BYTES);
  return bytes;
}

export function segmentOf(partition: Uint8Array, segmentCount: number): number {
  return Math.floor((hashOf(partition) * segmentCount) / HASH_COUNT);
}

/**
 * Returns the range of map keys that one segment of a parallel scan covers. Map keys start with the
 * hash of the partition key (see {@link withHash}), so the bounds are hash values.
 */
export function segmentRange({ index, count }: Segment): { gte: Uint8Array; lt?: Uint8Array } {
  const gte = hashBytes(Math.ceil((index * HASH_COUNT) / count));
  const end = Math.ceil(((index + 1) * HASH_COUNT) / count);
  return end === HASH_COUNT ? { gte } : { gte, lt: hashBytes(end) };
}

const HASH_BYTES = 3;

function hashOf(partition: Uint8Array): number {
  return crc32(partition) >>> 8;
}

function hashBytes(hash: number): Uint8Array {
  return Uint8Array.of(hash >>> 16, (hash >>> 8) & 255, hash & 255);
}
