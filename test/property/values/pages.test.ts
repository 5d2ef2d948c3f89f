/** Pagination returns what the unpaginated listing returns, for any index, bounds and direction. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { type CursorScope, decodeCursor, encodeCursor } from '../../../lib/core/base/cursor.ts';
import { json } from '../../../lib/index.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { CursorKey } from '../../../workers/system/cursor-key.ts';
import { allPages, checkPages, pageCase } from '../../helpers/cluster/page-cases.ts';
import { readText } from '../../helpers/project/project-files.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import '../../helpers/runner/same-cases.ts';

const open = (seed: number) => SimulatedCluster.open({ seed, nodes: 3, partitions: 8 });
const invalidCursor = { code: 'RINGLET_CURSOR_INVALID' };

testProp(
  'pagination of a map, group or index returns each unmodified item exactly once [slow]',
  [pageCase, fc.nat()],
  async (t, given, seed) => {
    const cluster = open(seed);
    await cluster.settle(checkPages(t, [cluster], 'm', given));
  },
  { numRuns: 40 },
);

const bucketKey = fc
  .array(fc.constantFrom(0, 0x61, 0xff), { minLength: 1, maxLength: 3 })
  .map((codes) => Uint8Array.from(codes));

testProp(
  'pagination of a bucket returns each key exactly once [slow]',
  [
    fc.array(bucketKey, { minLength: 10, maxLength: 30 }),
    fc.record({ gt: bucketKey, lte: bucketKey, reverse: fc.boolean() }, { requiredKeys: [] }),
    fc.integer({ min: 1, max: 4 }),
  ],
  async (t, keys, options, limit) => {
    const cluster = open(1);
    const bucket = cluster.bucket('b', { codec: json<number>() });
    for (const [at, key] of keys.entries()) await cluster.settle(bucket.set(key, at));
    const whole = await cluster.settle(listOf(bucket.entries(options)));
    const pages = await cluster.settle(
      allPages(
        (cursor) => bucket.page({ ...options, limit, cursor }),
        ({ items }) => bucket.delete(items.at(-1)!.key),
      ),
    );
    t.deepEqual(
      pages.flat().map(({ key, entry }) => [key, entry.value]),
      whole.map(([key, { value }]) => [key, value]),
    );
  },
  { numRuns: 25 },
);

test('index pagination does not skip a key that is the immediate successor of the cursor', async (t) => {
  const cluster = open(1);
  const map = cluster.map<{ n: number }>('m', { indexes: { n: 'n' } });
  const entries = [0, 1, 2, 3, 4, 5].flatMap((n) =>
    ['k', 'k\0'].map((key) => [[`g${n}`, key], { n }] as const),
  );
  await cluster.settle(map.setMany(entries));
  const pages = await cluster.settle(
    allPages((cursor) => map.page({ index: 'n', limit: 1, cursor })),
  );
  t.deepEqual(
    pages.flat().map(({ key }) => key),
    entries.map(([key]) => key),
  );
});

test('a bucket rejects the cursor of a map of the same name, and of another bucket', async (t) => {
  const cluster = open(1);
  const [map, bucket] = [cluster.map('x'), cluster.bucket('x', { codec: json() })];
  for (const key of ['a', 'b'])
    await cluster.settle(Promise.all([map.set(key, 1), bucket.set(key, 1)]));
  const ofMap = await cluster.settle(map.page({ limit: 1 }));
  const ofBucket = await cluster.settle(bucket.page({ limit: 1 }));
  await t.throwsAsync(bucket.page({ cursor: ofMap.cursor }), invalidCursor);
  await t.throwsAsync(cluster.bucket('y').page({ cursor: ofBucket.cursor }), invalidCursor);
  await t.throwsAsync(bucket.page({ cursor: ofBucket.cursor, reverse: true }), invalidCursor);
});

test('a forged cursor cannot widen the range of a listing', async (t) => {
  const cluster = open(1);
  const map = cluster.map('m');
  await cluster.settle(map.setMany(['a', 'b', 'c', 'd', 'e'].map((key) => [key, 1])));
  for (const [order, position] of [
    ['ascending', 'a'],
    ['descending', 'e'],
  ] as const) {
    const cursor = encodeCursor({ ...plainScope, selection: 'group ', order }, position);
    const options = { gte: 'c', lte: 'c', reverse: order === 'descending', cursor };
    const { items } = await cluster.settle(map.page(options));
    t.deepEqual(
      items.map(({ key }) => key),
      ['c'],
    );
  }
});

const plainScope: CursorScope = {
  kind: 'map',
  name: 'm',
  selection: '',
  order: 'ascending',
  positionBytesMax: 40,
  cipher: undefined,
};
const encryptedScope = { ...plainScope, cipher: new CursorKey('5a'.repeat(64)) };

test('a stored cursor of each format holds its position', (t) => {
  for (const [order, cursor] of JSON.parse(readText('test/data/cursor-formats.json')))
    t.is(decodeCursor({ ...encryptedScope, order }, cursor), 'tea\x80\0');
});

testProp(
  'a cursor is URL-safe and holds its position, and any truncation or edit is rejected',
  [
    fc.uint8Array({ minLength: 1, maxLength: 40 }),
    fc.nat(),
    fc.string({ maxLength: 2 }),
    fc.boolean(),
  ],
  (t, bytes, place, replacement, isEncrypted) => {
    const scope = isEncrypted ? encryptedScope : plainScope;
    const position = String.fromCharCode(...bytes);
    const cursor = encodeCursor(scope, position);
    t.is(encodeURIComponent(cursor), cursor);
    t.is(decodeCursor(scope, cursor), position);
    const at = place % cursor.length;
    t.throws(() => decodeCursor(scope, cursor.slice(0, at)), invalidCursor);
    const edited = cursor.slice(0, at) + replacement + cursor.slice(at + 1);
    if (edited !== cursor) t.throws(() => decodeCursor(scope, edited), invalidCursor);
  },
  { numRuns: 300 },
);
