/**
 * Where the items of a table are in its map.
 *
 * A partition key is a group of the map, so its items are together and in order. Three bytes of its
 * hash come before it. They give a Scan an order that has nothing to do with the keys, as the service's
 * has none, and let its segments be ranges of equal size.
 *
 * | item | key in the map |
 * | --- | --- |
 * | with a sort key | `[hash + partition key, sort key]` |
 * | without | `hash + partition key` |
 */
import { crc32 } from 'node:zlib';
import type { ItemKey, ListOptions } from '../../../index.ts';
import type { PrimaryKey } from './key-schema.ts';

/** One of several parts of equal size. */
export interface Segment {
  readonly index: number;
  readonly count: number;
}

/** Bounds of the sort keys that a Query returns. */
export type SortRange = Pick<ListOptions, 'gt' | 'gte' | 'lt' | 'lte' | 'prefix'>;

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

/** The range of a segment: all that {@link withHash} returns for its partition keys. */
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
