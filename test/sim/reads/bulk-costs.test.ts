/** Tests that `clear` and `import` send no read request for each of their keys. */
import test from 'ava';
import { importLines } from '../../../lib/cluster/import.ts';
import { environmentOfMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';

const keys = keysUpTo(400);
/** The keys of a window share their requests. One request for each key would be ten times as many. */
const REQUEST_COUNT_MAX = keys.length / 10;

async function openMap(indexes: Record<string, string> = {}) {
  const fixture = await ReadFixture.open();
  const map = fixture.cluster.map<{ rank: number }>('m', { indexes });
  await fixture.replicate([map.setMany(keys.map((key, rank) => [key, { rank }] as const))]);
  return { fixture, map };
}

test('clear() reads nothing but the pages of its scan', async (t) => {
  const { fixture, map } = await openMap();
  const { result, requests, peerRequests, singleGetCount } = await fixture.measure(() =>
    map.clear(),
  );
  t.is(result, keys.length);
  t.true(requests.length <= 12, `${requests.length} requests`);
  t.deepEqual([peerRequests.length, singleGetCount], [0, 0]);
  t.is(await fixture.settle(map.count()), 0);
});

for (const [name, options] of [
  ['an indexed map', {}],
  ['an index query', { index: 'byRank', gte: 0 }],
] as const) {
  test(`a clear of ${name} reads its old values in batches`, async (t) => {
    const { fixture, map } = await openMap({ byRank: 'rank' });
    const { result, requests, singleGetCount } = await fixture.measure(() => map.clear(options));
    t.is(result, keys.length);
    t.true(requests.length <= REQUEST_COUNT_MAX, `${requests.length} requests`);
    t.is(singleGetCount, 0);
    t.is(await fixture.settle(map.count({ index: 'byRank' })), 0);
  });
}

test('import() reads the existing items in batches', async (t) => {
  const { fixture, map } = await openMap();
  const environment = environmentOfMap(map) as Parameters<typeof importLines>[0];
  // Every second line has the existing value, and each line is repeated for a new map.
  const lines = ['m', 'new'].flatMap((name) =>
    keys.map((key, at) => JSON.stringify({ map: name, key, json: { rank: at - (at % 2) } })),
  );
  const found = await fixture.measure(() => importLines(environment, lines, {}));
  t.deepEqual(found.result, { writtenCount: 600, unchangedCount: 200, badCount: 0 });
  t.true(found.requests.length <= 2 * REQUEST_COUNT_MAX, `${found.requests.length} requests`);
  t.is(found.singleGetCount, 0);
  for (const imported of [map, fixture.cluster.map('new')])
    t.deepEqual(await fixture.settle(imported.getMany(keys.slice(2, 4))), [
      { rank: 2 },
      { rank: 2 },
    ]);
});
