/** Checks the encoding of gaps, and compares their arithmetic with a count for each key. */
import { fc, testProp } from '@fast-check/ava';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import {
  coversKey,
  decodeGap,
  encodeGap,
  entirePartitionGap,
  type Gap,
  lostGaps,
} from '../../../lib/core/store/gaps.ts';
import { keyFingerprint } from '../../../lib/core/store/key-hash.ts';
import '../../helpers/runner/same-cases.ts';

const partition = 3 as PartitionId;
const keys = ['a', 'a\0', 'b', 'c', 'c\0', 'd'] as RecordKey[];
const half = fc.nat(2 ** 32 - 1);
const gap: fc.Arbitrary<Gap> = fc
  .tuple(
    fc.constantFrom(...keys),
    fc.option(fc.constantFrom(...keys)),
    fc.option(fc.subarray(keys)),
    fc.option(fc.uint8Array()),
    half,
    half,
  )
  .map(([from, to, missing, outline, high, low]) => ({
    partition,
    from,
    to,
    fingerprints: missing?.map((key) => keyFingerprint(partition, key)).join('') ?? null,
    version: outline && { outline, digest: { high, low } },
  }));

testProp(
  'a gap survives its encoding, and a truncated one covers its partition',
  [gap, fc.nat()],
  (t, given, cut) => {
    const bytes = encodeGap(given);
    t.deepEqual(decodeGap(partition, bytes), given);
    t.deepEqual(
      decodeGap(partition, bytes.subarray(0, cut % bytes.length)),
      entirePartitionGap(partition),
    );
  },
);

testProp('any bytes decode to a gap', [fc.uint8Array()], (t, bytes) => {
  t.is(decodeGap(partition, bytes).partition, partition);
});

testProp(
  'a key is lost exactly if a majority has it in a gap',
  [fc.array(fc.array(gap, { maxLength: 4 }), { minLength: 1, maxLength: 5 })],
  (t, replicas) => {
    const lost = lostGaps(replicas);
    for (const key of keys) {
      const covers = (gaps: readonly Gap[]) => gaps.some((one) => coversKey(one, key));
      t.is(covers(lost), 2 * replicas.filter(covers).length > replicas.length);
    }
  },
);
