/** Tests the stored form of numbers and tuples as keys. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { bytesOfBinaryString } from '../../../lib/core/base/bytes.ts';
import { partsOfKey, publicItemKey, storedItemKey } from '../../../lib/core/base/item-key.ts';
import { formatItemKey, parseItemKey } from '../../../lib/core/base/json-form.ts';
import { findJsonLoss } from '../../../lib/core/base/json-loss.ts';
import type { KeyPart, MapKey } from '../../../lib/core/base/key.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import '../../helpers/runner/same-cases.ts';

const BYTES_MAX = 1024;
const MARKER = '\xff\xf5\xc0\xfb\xc1';

const number = fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => value + 0);
const text = fc.string({
  unit: fc.constantFrom('\0', '\x01', 'a', 'é', '\u{1f375}'),
  maxLength: 4,
});
const bytes = fc
  .array(fc.constantFrom(0, 1, 65, 255), { maxLength: 4 })
  .map((all) => Uint8Array.from(all));
const tuple = fc.tuple(number, text, bytes, number);

function compare(one: KeyPart, other: KeyPart): number {
  if (typeof one === 'number') return one === other ? 0 : one < (other as number) ? -1 : 1;
  return Buffer.compare(Buffer.from(one), Buffer.from(other as string));
}

testProp(
  'stored tuples sort by each part in turn',
  [tuple, tuple, fc.nat(3)],
  (t, one, drawn, sharedCount) => {
    const other = [...one.slice(0, sharedCount), ...drawn.slice(sharedCount)] as typeof one;
    const expected =
      one.map((part, at) => compare(part, other[at]!)).find((order) => order !== 0) ?? 0;
    const [a, b] = [one, other].map((key) => storedItemKey(key, BYTES_MAX));
    t.is(a === b ? 0 : a! < b! ? -1 : 1, expected);
  },
);

testProp('a key keeps its types in a store and in JSON', [fc.oneof(number, tuple)], (t, key) => {
  t.deepEqual(publicItemKey(storedItemKey(key, BYTES_MAX)), key);
  t.is(findJsonLoss(formatItemKey(key)), null);
  t.deepEqual(parseItemKey(JSON.parse(formatItemKey(key))), key);
});

const fragments = fc.string({
  unit: fc.constantFrom(
    MARKER,
    '\0\x01',
    '\0\xff',
    '\0',
    '\x04',
    '\x07',
    '\x08',
    'a',
    '\xff',
    '\xc0'.repeat(8),
    '\xff'.repeat(8),
    `\x7f${'\xff'.repeat(7)}`,
  ),
  maxLength: 5,
});

testProp(
  'any bytes are listed as a key that is stored as the same bytes',
  [fragments, fragments],
  (t, first, rest) => {
    const [group, own] = [MARKER + first, `${MARKER}${rest}\0\x01`].map(bytesOfBinaryString);
    for (const key of [group, ['g', own], [group, own]] as MapKey[]) {
      const stored = storedItemKey(key, BYTES_MAX);
      t.is(storedItemKey(publicItemKey(stored), BYTES_MAX), stored);
      t.true(
        partsOfKey(publicItemKey(stored)).every(
          (part) => typeof part !== 'number' || Number.isFinite(part),
        ),
      );
    }
  },
  { numRuns: 3000 },
);

test('the stored form does not change', (t) => {
  const zeros = '\0\xff'.repeat(6);
  t.is(storedItemKey(['a\0', 'b\0'], BYTES_MAX), 'a\0\xff\0\x01b\0');
  t.is(storedItemKey(7, BYTES_MAX), `${MARKER}\x04\xc0\x1c${zeros}`);
  t.is(
    storedItemKey(['ann', 7, 'x'], BYTES_MAX),
    `ann\0\x01${MARKER}\x04\xc0\x1c${zeros}\0\x01\x07x\0\x01`,
  );
});

test('bytes that encode a number or a tuple are rejected, and similar ones are not', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const seven = bytesOfBinaryString(`${MARKER}\x04\xc0\x1c\0\0\0\0\0\0`);
  const parts = bytesOfBinaryString(`${MARKER}\x07a\0\x01\x07b\0\x01`);
  const reserved = { code: 'RINGLET_KEY_ENCODING' };
  const map = cluster.map('m');
  for (const key of [seven, ['g', parts] as const]) await t.throwsAsync(map.set(key, 1), reserved);
  await t.throwsAsync(
    cluster.map('m', { keyType: ['bytes', 'number'] }).set([seven, 1], 1),
    reserved,
  );
  await cluster.settle(map.set([seven, parts.subarray(0, -1)], 1));
  t.deepEqual((await cluster.settle(map.first()))?.key, [seven, parts.subarray(0, -1)]);
});
