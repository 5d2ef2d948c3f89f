/** Tests that the REPL and the web UI keep and find the dates and Buffers that they show as strings. */
import test from 'ava';
import { bytes } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { withoutTypeTags, withTypesOf } from '../../../lib/core/base/json-editing.ts';
import { parseMarked, stringifyMarked } from '../../../lib/core/base/json-marks.ts';
import { bucketEntries } from '../../../lib/local-cluster/repl/bucket-entries.ts';
import { mapEntries } from '../../../lib/local-cluster/repl/map-entries.ts';
import { convertValue } from '../../../lib/local-cluster/web-ui/items/convert-value.ts';
import { openMapStore } from '../../../lib/local-cluster/web-ui/items/map-store.ts';
import { PAGE_COUNT } from '../../../lib/local-cluster/web-ui/items/store.ts';
import { bytesOfValue } from '../../../lib/local-cluster/web-ui/items/value-text.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const ISO = '2026-01-31T12:00:00.000Z';
const at = new Date(ISO);
const later = new Date('2027-01-31T12:00:00.000Z');
const value = { at, text: ISO, id: Buffer.of(1, 2, 3) };

function open() {
  const cluster = SimulatedCluster.open({ nodes: 1, partitions: 8 });
  const map = cluster.map('m', { indexes: { at: 'at', both: ['id', 'at'] } });
  return { cluster, map, raw: cluster.map('m', { codec: bytes }) };
}

test('an edit keeps the types of changed, moved, added and renamed members', (t) => {
  const edits: [before: unknown, after: unknown][] = [
    [at, later],
    [
      [at, ISO],
      [at, ISO],
    ],
    [
      ['note', at],
      [at, 'note'],
    ],
    [
      [{ at, text: ISO }],
      [
        { at, text: ISO },
        { text: ISO, at: later },
      ],
    ],
    [{ at }, { 'new "name"': at, text: later.toISOString() }],
    [
      { at, end: at },
      { at: 'never', end: null },
    ],
  ];
  for (const [before, after] of edits)
    t.deepEqual(parseMarked(withTypesOf([stringifyMarked(before)], JSON.stringify(after))), after);
  const typed = '{ "at": "2026-01-31", "big": 12345678901234567890 }';
  t.is(
    withoutTypeTags(withTypesOf([stringifyMarked({ at })], typed)),
    typed.replace('-31', '-31T00:00:00.000Z'),
  );
});

test('REPL: set and put keep types in maps and buckets', async (t) => {
  const { cluster, map, raw } = open();
  const bucket = cluster.bucket('b', { codec: json() });
  await cluster.settle(Promise.all([map.set('k', value), bucket.set('k', value)]));
  for (const entries of [
    mapEntries(raw),
    bucketEntries(cluster as never, 'b', { location: null, quorums: {} }),
  ]) {
    const shown = (await cluster.settle(entries.get('k'))).siblings[0]!;
    const { context } = await cluster.settle(entries.set('k', shown));
    await cluster.settle(entries.put('k', shown.replace('2026', '2027'), { context }));
    await t.throwsAsync(cluster.settle(entries.set('k', shown.replace('01-31', '02-31'))), {
      message: /replaces a Date/,
    });
  }
  t.deepEqual(await cluster.settle(map.get('k')), { ...value, at: later });
  t.deepEqual((await cluster.settle(bucket.get('k'))).siblings, [{ ...value, at: later }]);
});

test('REPL: find accepts dates and Buffers as get prints them', async (t) => {
  const { cluster, map, raw } = open();
  const find = (index: string, text: string) =>
    cluster.settle(listOf(mapEntries(raw).find!(index, text, 10)));
  await cluster.settle(map.set('date', value));
  t.deepEqual(await find('at', ISO), ['date']);
  t.deepEqual(await find('both', `["data:;base64,AQID","${ISO}"]`), ['date']);
  await cluster.settle(map.set('string', { at: ISO }));
  t.deepEqual(await find('at', `"${ISO}"`), ['date', 'string']);
});

test('web UI: types survive a change of format and an edit', async (t) => {
  const { cluster, map, raw } = open();
  const store = openMapStore(() => raw);
  await cluster.settle(map.set('k', value));
  const { values, version } = (await cluster.settle(store.read('k')))!;
  const text = convertValue(values[0]!, 'json')!;
  t.deepEqual(json().decode(bytesOfValue({ format: 'json', text })), value);
  const save = (date: string) =>
    cluster.settle(
      store.save('k', {
        version,
        ttlMs: undefined,
        value: { format: 'json', text: text.replace(/2026[^"]+/, date) },
      }),
    );
  await t.throwsAsync(save('2027-01-31 13:00'), { message: /replaces a Date/ });
  await save('2027-01-31T13:00:00+01:00');
  t.deepEqual(await cluster.settle(map.get('k')), { ...value, at: later });
});

test('web UI: the pages of an index value list both dates and strings', async (t) => {
  const { cluster, map, raw } = open();
  const keys = Array.from({ length: 2 * PAGE_COUNT + 2 }, (_, index) => `k${1000 + index}`);
  await cluster.settle(
    map.setMany(keys.map((key, index) => [key, { at: index <= PAGE_COUNT ? at : ISO }] as const)),
  );
  const list = (after: unknown) =>
    cluster.settle(openMapStore(() => raw).list([], after as never, { name: 'at', value: ISO }));
  const pages = [await list(null)];
  while (pages.at(-1)!.next !== null && pages.length < 5)
    pages.push(await list(pages.at(-1)!.next));
  t.deepEqual(
    pages.flatMap(({ items }) => items.map(({ key }) => key)),
    keys,
  );
});
