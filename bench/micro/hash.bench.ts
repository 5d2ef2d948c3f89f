/**
 * A microbenchmark of key hashing. It compares the high half of the hash, the full hash, and the
 * CRC-32 and MD5 functions of Node.js.
 */
import crypto from 'node:crypto';
import { crc32 } from 'node:zlib';
import { createHashSeed, hashKey, hashKeyHigh, hashString } from '../../lib/core/base/hash.ts';
import { measure } from './harness.ts';

const COUNT = 1000;
const keys = Array.from({ length: COUNT }, (_, index) => `\u0005carts cart:${536_365 + index}`);
const seed = createHashSeed(1);

function sumOf(hash: (key: string) => number): number {
  let sum = 0;
  for (const key of keys) sum += hash(key);
  return sum;
}

await measure(
  'Hashing an 18-byte record key',
  {
    'hashString, 32 bits': () => sumOf((key) => hashString(key, 1)),
    'hashKeyHigh, the half that selects the partition': () =>
      sumOf((key) => hashKeyHigh(key, seed)),
    'hashKey, both halves': () => sumOf((key) => hashKey(key, seed).low),
    'Node.js crc32 (unsuitable for keys)': () => sumOf((key) => crc32(key)),
    'Node.js MD5 (as in the Dynamo paper)': () =>
      sumOf((key) => crypto.hash('md5', key, 'buffer')[0]!),
  },
  COUNT,
);
