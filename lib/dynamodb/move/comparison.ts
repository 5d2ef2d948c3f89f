/**
 * Verifies that a table has the same items on two servers, without holding it in memory. Each
 * side's items are hashed by key into buckets, and each bucket gets a count and a checksum. Only
 * the items in buckets that differ are then compared individually.
 *
 * Invariant: the checksums and the scan positions that they cover are updated atomically, so an
 * interrupted comparison can resume.
 */
import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { canonicalText, type Item } from './items.ts';
import type { BucketChecksums } from './progress-file.ts';
import { newSegments, type TableAccess } from './table-access.ts';

const BUCKET_COUNT = 1024;
/** The size of an item's digest. With 48 bits, sums are exact in a JavaScript number. */
const DIGEST_BYTES = 6;
const DIGEST_LIMIT = 2 ** (8 * DIGEST_BYTES);
/**
 * The maximum number of item digests in memory. If the differing buckets hold more items, only the
 * first buckets are examined.
 */
const EXAMINED_COUNT_MAX = 1_000_000;

export interface Difference {
  readonly key: Item;
  readonly problem: 'missing there' | 'only there' | 'different';
}

/** A pair of values, for the source and the target of a migration. */
export interface Sides<T> {
  readonly from: T;
  readonly to: T;
}

export function newChecksums(segmentCount: number): Sides<BucketChecksums> {
  const side = () => ({
    segments: newSegments(segmentCount),
    counts: new Array<number>(BUCKET_COUNT).fill(0),
    digests: new Array<number>(BUCKET_COUNT).fill(0),
  });
  return { from: side(), to: side() };
}

/**
 * Scans the remaining items of both sides into the bucket checksums.
 *
 * @param save Called after each page, to persist the progress.
 */
export async function computeChecksums(
  tables: Sides<TableAccess>,
  sums: Sides<BucketChecksums>,
  save: () => void,
): Promise<void> {
  const addSide = (table: TableAccess, { segments, counts, digests }: BucketChecksums) =>
    table.read(segments, (items, advance) => {
      for (const item of items) {
        const bucket = bucketOf(canonicalText(table.keyOf(item)));
        counts[bucket]!++;
        digests[bucket] = (digests[bucket]! + digestOf(item)) % DIGEST_LIMIT;
      }
      advance();
      save();
    });
  await Promise.all([addSide(tables.from, sums.from), addSide(tables.to, sums.to)]);
}

/**
 * Rescans the buckets whose checksums differ, and returns the keys of the items that differed when
 * they were read. `isComplete` is false if some differing buckets were not examined.
 */
export async function findSuspects(
  tables: Sides<TableAccess>,
  { from, to }: Sides<BucketChecksums>,
): Promise<{ readonly keys: readonly Item[]; readonly isComplete: boolean }> {
  const examined = new Set<number>();
  let itemCount = 0;
  let isComplete = true;
  for (let bucket = 0; bucket < BUCKET_COUNT; bucket++) {
    const counts = [from.counts[bucket]!, to.counts[bucket]!] as const;
    if (counts[0] === counts[1] && from.digests[bucket] === to.digests[bucket]) continue;
    itemCount += Math.max(...counts);
    if (examined.size > 0 && itemCount > EXAMINED_COUNT_MAX) isComplete = false;
    else examined.add(bucket);
  }
  if (examined.size === 0) return { keys: [], isComplete };
  const digests = new Map<string, number>();
  const suspects = new Map<string, Item>();
  const readSide = (table: TableAccess, look: (text: string, item: Item) => void) =>
    table.read(newSegments(from.segments.length), (items, advance) => {
      for (const item of items) {
        const text = canonicalText(table.keyOf(item));
        if (examined.has(bucketOf(text))) look(text, item);
      }
      advance();
    });
  await readSide(tables.from, (text, item) => digests.set(text, digestOf(item)));
  await readSide(tables.to, (text, item) => {
    if (digests.get(text) !== digestOf(item)) suspects.set(text, tables.to.keyOf(item));
    digests.delete(text);
  });
  const missing = [...digests.keys()].map(keyOfText);
  return { keys: [...suspects.values(), ...missing], isComplete };
}

/** Reads the given keys on both sides, and returns the differences. */
export async function compareItems(
  tables: Sides<TableAccess>,
  keys: readonly Item[],
): Promise<Difference[]> {
  const [here, there] = await Promise.all([tables.from.get(keys), tables.to.get(keys)]);
  return keys.flatMap((key): Difference[] => {
    const text = canonicalText(key);
    const [own, other] = [here.get(text), there.get(text)];
    if (own === undefined && other === undefined) return [];
    if (other === undefined) return [{ key, problem: 'missing there' }];
    if (own === undefined) return [{ key, problem: 'only there' }];
    return canonicalText(own) === canonicalText(other) ? [] : [{ key, problem: 'different' }];
  });
}

function bucketOf(keyText: string): number {
  return crc32(keyText) % BUCKET_COUNT;
}

function digestOf(item: Item): number {
  return hash('sha256', canonicalText(item), 'buffer').readUIntBE(0, DIGEST_BYTES);
}

/**
 * Parses the canonical text of a key. This is lossless, because keys contain only strings, numbers
 * and binary values.
 */
function keyOfText(text: string): Item {
  const attributes = JSON.parse(text) as [name: string, [type: string, content: string]][];
  return Object.fromEntries(
    attributes.map(([name, [type, content]]) => [name, { [type]: content }]),
  );
}
