/**
 * Tests consumed capacity against the examples in the DynamoDB developer guide, in the sections
 * "Read and write operations" and "Secondary indexes".
 */
import test from 'ava';
import {
  collectionBytes,
  rangeOf,
  withItemCollections,
} from '../../../lib/emulators/dynamo/item-collections.ts';
import {
  indexWriteUnits,
  readUnits,
  writeUnits,
} from '../../../lib/emulators/dynamo/operations/capacity.ts';
import type { Catalog } from '../../../lib/emulators/dynamo/tables/catalog.ts';
import type { SecondaryIndex } from '../../../lib/emulators/dynamo/tables/secondary-index.ts';
import type { Item } from '../../../lib/emulators/dynamo/values/attribute-value.ts';
import { itemSize } from '../../../lib/emulators/dynamo/values/item-size.ts';
import { PageSize } from '../../../lib/emulators/dynamo/values/page-size.ts';

const KB = 1024;

test('DynamoDB: a read consumes one unit per 4 KB, or half if it is eventually consistent', (t) => {
  const examples: [kilobytes: number, consistent: number, stale: number][] = [
    [0, 1, 0.5],
    [0.5, 1, 0.5],
    [3.5, 1, 0.5],
    [4, 1, 0.5],
    [4.1, 2, 1],
    [8, 2, 1],
    [10, 3, 1.5],
    [400, 100, 50],
  ];
  for (const [kilobytes, consistent, stale] of examples) {
    t.is(readUnits(kilobytes * KB, true), consistent, `${kilobytes} KB`);
    t.is(readUnits(kilobytes * KB, undefined), stale, `${kilobytes} KB`);
  }
  // A Query adds up its items before it rounds, a batch rounds each: 1.5 KB and 6.5 KB.
  t.is(readUnits(8 * KB, true), 2);
  t.is(readUnits(1.5 * KB, true) + readUnits(6.5 * KB, true), 3);
});

test('DynamoDB: a write consumes one unit per KB of the larger of the old and the new item', (t) => {
  t.is(writeUnits(0, 0), 1);
  t.is(writeUnits(0, 0.5 * KB), 1);
  t.is(writeUnits(0, 1.5 * KB), 2);
  t.is(writeUnits(2 * KB, 1 * KB), 2);
  t.is(writeUnits(20 * KB, 0), 20);
});

test('DynamoDB: the size of an item includes its attribute names and values', (t) => {
  t.is(itemSize({ id: { S: 'tea' } }), 5);
  t.is(itemSize({ id: { S: 'thé' } }), 6);
  t.is(itemSize({ on: { BOOL: true } }), 3);
  t.is(itemSize({ no: { NULL: true } }), 3);
  t.is(itemSize({ b: { B: 'AAEC' } }), 4);
  t.is(itemSize({ l: { L: [] } }), 4);
  t.is(itemSize({ l: { L: [{ S: 'a' }] } }), 6);
});

test('DynamoDB: a write consumes index capacity only for the index entries that it changes', (t) => {
  const byTeam: SecondaryIndex = {
    name: 'byTeam',
    id: 'x',
    kind: 'global',
    projection: 'KEYS_ONLY',
    included: [],
    isFilling: false,
    readUnits: 0,
    writeUnits: 0,
    keys: { partition: { name: 'team', type: 'S' }, sort: null },
  };
  const table = {
    keys: { partition: { name: 'id', type: 'S' }, sort: null },
    indexes: [byTeam],
  } as const;
  const item = (team?: string, note = '') => ({
    id: { S: 'ann' },
    note: { S: note },
    ...(team === undefined ? {} : { team: { S: team } }),
  });
  const unitsOf = (...change: [ReturnType<typeof item>?, ReturnType<typeof item>?]) =>
    indexWriteUnits(table, change[0], change[1]).map(({ units }) => units);
  t.deepEqual(unitsOf(undefined, item('red')), [1]);
  t.deepEqual(unitsOf(item('red'), item('blue')), [2]);
  t.deepEqual(unitsOf(item('red'), item('red', 'new')), []);
  t.deepEqual(unitsOf(item('red'), undefined), [1]);
  t.deepEqual(unitsOf(item(), item(undefined, 'new')), []);
});

const localKeys = {
  partition: { name: 'id', type: 'S' },
  sort: { name: 'at', type: 'S' },
} as const;
const byDay: SecondaryIndex = {
  name: 'byDay',
  id: 'x',
  kind: 'local',
  projection: 'ALL',
  included: [],
  isFilling: false,
  readUnits: 0,
  writeUnits: 0,
  keys: { ...localKeys, sort: { name: 'day', type: 'S' } },
};

test('DynamoDB: the size of an item collection includes its local index entries', async (t) => {
  const sizeOf = (item: Item, kind: SecondaryIndex['kind']) => {
    const items = async function* () {
      yield* [item, item];
    };
    return collectionBytes({ keys: localKeys, indexes: [{ ...byDay, kind }] }, items());
  };
  const item = { id: { S: 'a' }, at: { S: 'b' } };
  t.is(await sizeOf(item, 'local'), 2 * 6);
  t.is(await sizeOf({ ...item, day: { S: 'c' } }, 'local'), 2 * 2 * 10);
  t.is(await sizeOf({ ...item, day: { S: 'c' } }, 'global'), 2 * 10);
  t.deepEqual([0, 2 ** 30 - 1, 2 ** 30].map(rangeOf), [
    [0, 1],
    [0, 1],
    [1, 2],
  ]);
});

test('DynamoDB: BatchWriteItem returns no item collection metrics for unprocessed items', async (t) => {
  const parts = ['a', 'b'].map((id) => ({ DeleteRequest: { Key: { id: { S: id } } } }));
  const items = { async *query() {} };
  const table = { record: { keys: localKeys, indexes: [byDay] }, items };
  const answer = await withItemCollections(
    { find: async () => table } as unknown as Catalog,
    { RequestItems: { users: parts }, ReturnItemCollectionMetrics: 'SIZE' },
    { UnprocessedItems: { users: [parts[0]] } },
  );
  const sizes = [{ ItemCollectionKey: { id: { S: 'b' } }, SizeEstimateRangeGB: [0, 1] }];
  t.like(answer, { ItemCollectionMetrics: { users: sizes } });
});

test('DynamoDB: a page reaches its 1 MB limit at the same item as on AWS', (t) => {
  const countOf = (item: Item) => {
    const size = new PageSize('at');
    let count = 0;
    for (; !size.isFull; count++) size.add(item);
    return count;
  };
  const name = 'e'.repeat(255);
  const item = (at: string, length: number, more: Item = {}): Item => ({
    id: { S: 'AAAAAAAAAA' },
    at: { S: at },
    [name]: { S: 'e'.repeat(length) },
    ...more,
  });
  // AWS returns a 26th item if the page has room for 25 items and one more byte.
  t.is(countOf(item('01', 41_645)), 26);
  t.is(countOf(item('01', 41_646)), 25);
  t.is(countOf(item('000001', 41_582, { c: { S: 'abcde' } })), 26);
  t.is(countOf(item('000001', 41_583, { c: { S: 'abcde' } })), 25);
  const size = new PageSize('at');
  size.add(item('01', 10));
  t.is(size.itemBytes, itemSize(item('01', 10)));
});
