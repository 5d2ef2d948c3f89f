/**
 * Hash functions for bytes and binary strings: MurmurHash3 (x86, 32 bits), and a 64-bit key hash
 * that computes two such 32-bit lanes in one pass. They use only integer arithmetic, so all
 * JavaScript engines give the same results.
 *
 * None of them is cryptographic. With a secret seed, the key hash is unpredictable enough for
 * assigning keys to partitions.
 *
 * Every request hashes its key, so speed matters (see `bench/micro/hash.bench.ts`).
 */

const C1 = 0xcc9e2d51 | 0;
const C2 = 0x1b873593 | 0;

function mixBlock(block: number): number {
  const k = Math.imul(block, C1);
  return Math.imul((k << 15) | (k >>> 17), C2);
}

function mixHash(hash: number, block: number): number {
  const h = hash ^ mixBlock(block);
  return (Math.imul((h << 13) | (h >>> 19), 5) + 0xe6546b64) | 0;
}

function finish(hash: number, length: number): number {
  let h = hash ^ length;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
}

function blockAt(text: string, index: number): number {
  return (
    text.charCodeAt(index) |
    (text.charCodeAt(index + 1) << 8) |
    (text.charCodeAt(index + 2) << 16) |
    (text.charCodeAt(index + 3) << 24)
  );
}

/**
 * Packs the last one to three characters into a block. Using {@link blockAt} would read past the
 * end of the string, which makes hashing twice as slow.
 */
function tailAt(text: string, index: number): number {
  let tail = 0;
  for (let shift = 0; index < text.length; index++, shift += 8)
    tail |= text.charCodeAt(index) << shift;
  return tail;
}

/** Returns the MurmurHash3 of a binary string, as an unsigned 32-bit integer. */
export function hashString(text: string, seed: number): number {
  let hash = seed | 0;
  const end = text.length & ~3;
  for (let index = 0; index < end; index += 4) hash = mixHash(hash, blockAt(text, index));
  if (end < text.length) hash ^= mixBlock(tailAt(text, end));
  return finish(hash, text.length);
}

/** Returns the MurmurHash3 of the bytes from `start` to `end`, as an unsigned 32-bit integer. */
export function hashBytes(bytes: Uint8Array, seed: number, start = 0, end = bytes.length): number {
  let hash = seed | 0;
  const length = end - start;
  const blocksEnd = start + (length & ~3);
  for (let index = start; index < blocksEnd; index += 4) {
    hash = mixHash(
      hash,
      bytes[index]! |
        (bytes[index + 1]! << 8) |
        (bytes[index + 2]! << 16) |
        (bytes[index + 3]! << 24),
    );
  }
  let tail = 0;
  for (let index = blocksEnd, shift = 0; index < end; index++, shift += 8) {
    tail |= bytes[index]! << shift;
  }
  if (blocksEnd < end) hash ^= mixBlock(tail);
  return finish(hash, length);
}

/** The 32-bit halves of a 64-bit hash. Only `high` determines a key's partition. */
export interface KeyHash {
  readonly high: number;
  readonly low: number;
}

export type HashSeed = KeyHash;

export function createHashSeed(seed: number): HashSeed {
  const text = String(seed);
  return { high: hashString(text, 0x52696e67), low: hashString(text, 0x6c657421) };
}

/**
 * The two 32-bit hash states (lanes) that {@link absorbKey} outputs. A typed array avoids
 * allocations, because its numbers are never boxed.
 */
const lanes = new Int32Array(2);

/**
 * Hashes `text` into two 32-bit states in one pass, stores them in {@link lanes}, and finalizes
 * only the low one. This is a hot path (see `bench/micro/hash.bench.ts`).
 */
function absorbKey(text: string, seed: HashSeed): void {
  let high = seed.high | 0;
  let low = seed.low | 0;
  const end = text.length & ~3;
  for (let index = 0; index < end; index += 4) {
    const mixed = mixBlock(blockAt(text, index));
    high ^= mixed;
    high = (Math.imul((high << 13) | (high >>> 19), 5) + 0xe6546b64) | 0;
    low ^= Math.imul(mixed, 0x9e3779b1);
    low = (Math.imul((low << 11) | (low >>> 21), 9) + 0x38495ab5) | 0;
  }
  if (end < text.length) {
    const mixed = mixBlock(tailAt(text, end));
    high ^= mixed;
    low ^= Math.imul(mixed, 0x9e3779b1);
  }
  lanes[0] = high;
  lanes[1] = finish(low, text.length);
}

/**
 * Returns the high half of {@link hashKey} without allocating an object.
 *
 * The result combines both 32-bit hash states. For a single MurmurHash3 state, there are known sets
 * of keys that collide under every seed, and all keys of such a set would land in one partition.
 */
export function hashKeyHigh(text: string, seed: HashSeed): number {
  absorbKey(text, seed);
  return finish(lanes[0]! + lanes[1]!, text.length);
}

export function hashKey(text: string, seed: HashSeed): KeyHash {
  const high = hashKeyHigh(text, seed);
  return { high, low: lanes[1]! >>> 0 };
}

/** The seed of record digests. It is fixed, because nodes store and compare digests. */
const ENTRY_SEED: HashSeed = { high: 0x52656331, low: 0x6f726432 };

/**
 * Computes the 64-bit hash of a key and its record in one pass, and writes the high half and then
 * the low half to `target`.
 */
export function hashEntry(target: Uint32Array, text: string, bytes: Uint8Array): void {
  hashEntryKey(text);
  hashEntryRecord(target, bytes);
}

/**
 * Runs the first step of {@link hashEntry}, so that several records of one key need only one pass
 * over the key.
 *
 * @returns a 32-bit hash of the key alone
 */
export function hashEntryKey(text: string): number {
  absorbKey(text, ENTRY_SEED);
  return finish(lanes[0]! + lanes[1]!, text.length);
}

/**
 * A record is copied here in pieces before it is hashed. Reading whole words through one permanent view
 * takes half as long as creating a view of the record, or as reading its bytes.
 */
const CHUNK_BYTES = 8192;
const chunk = new Uint8Array(CHUNK_BYTES);
const chunkWords = new DataView(chunk.buffer);

/**
 * Completes {@link hashEntry} for the key of the last call to {@link hashEntryKey}. No other key
 * may have been hashed since. This is a hot path (see `bench/micro/hash-tree.bench.ts`).
 */
export function hashEntryRecord(target: Uint32Array, bytes: Uint8Array): void {
  let high = lanes[0]!;
  let low = lanes[1]!;
  const end = bytes.length & ~3;
  for (let start = 0; start < end; start += CHUNK_BYTES) {
    chunk.set(bytes.length <= CHUNK_BYTES ? bytes : bytes.subarray(start, start + CHUNK_BYTES));
    const chunkEnd = Math.min(CHUNK_BYTES, end - start);
    for (let index = 0; index < chunkEnd; index += 4) {
      const mixed = mixBlock(chunkWords.getInt32(index, true));
      high ^= mixed;
      high = (Math.imul((high << 13) | (high >>> 19), 5) + 0xe6546b64) | 0;
      low ^= Math.imul(mixed, 0x9e3779b1);
      low = (Math.imul((low << 11) | (low >>> 21), 9) + 0x38495ab5) | 0;
    }
  }
  if (end < bytes.length) {
    let tail = 0;
    for (let index = end, shift = 0; index < bytes.length; index++, shift += 8) {
      tail |= bytes[index]! << shift;
    }
    const mixed = mixBlock(tail);
    high ^= mixed;
    low ^= Math.imul(mixed, 0x9e3779b1);
  }
  low = finish(low, bytes.length);
  target[0] = finish(high + low, bytes.length);
  target[1] = low;
}
