/** The entries of indexes whose paths lead through arrays. */
import test from 'ava';
import { encoded, entriesOf } from '../../../lib/maps/contract/format/entry-keys.ts';
import { mayCrossArray } from '../../../lib/maps/contract/format/field-paths.ts';
import {
  checkIndexes,
  type IndexOptions,
} from '../../../lib/maps/contract/format/index-options.ts';

function entriesIn(definition: IndexOptions[string], value: unknown): string[] {
  const [index] = checkIndexes({ index: definition }, 'json');
  return entriesOf({ ...index!, id: 1, isWhole: true }, value, 1024).toSorted();
}

function entries(...rows: unknown[]): string[] {
  const encode = (value: unknown) => encoded(value, () => 'a value', 1024);
  return rows.map((row) => [row].flat().map(encode).join('')).sort();
}

const order = {
  id: 7,
  none: [],
  lines: [
    { sku: 'a', count: 1, tags: ['x', 'y'], parts: [{ id: 1 }, { id: 2 }] },
    { sku: 'b', count: 2, tags: [], parts: [[{ id: 3 }]], goneAt: 5 },
    { sku: 'a', count: null },
    { count: 4 },
    'text',
    null,
  ],
  payments: [{ kind: 'card' }, { kind: 'cash' }],
};

test('a path continues in each element, unless it selects a position or the length', (t) => {
  t.deepEqual(entriesIn('lines.sku', order), entries('a', 'b'));
  t.deepEqual(entriesIn('lines.count', order), entries(1, 2, null, 4));
  t.deepEqual(entriesIn('lines.tags', order), entries('x', 'y'));
  t.deepEqual(entriesIn('lines.parts.id', order), entries(1, 2, 3));
  t.deepEqual(entriesIn('lines.tags.1', order), entries('y'));
  t.deepEqual(entriesIn('lines.1.sku', order), entries('b'));
  t.deepEqual(entriesIn('lines.length', order), entries(6));
  for (const path of ['lines.9.sku', 'lines.size', 'none.sku'])
    t.deepEqual(entriesIn(path, order), []);
});

test('the fields of a compound index come from the same element of an array', (t) => {
  t.deepEqual(
    entriesIn(['lines.sku', 'id', 'lines.count'], order),
    entries(['a', 7, 1], ['b', 7, 2], ['a', 7, null]),
  );
  t.deepEqual(
    entriesIn(['lines.parts.id', 'lines.sku'], order),
    entries([1, 'a'], [2, 'a'], [3, 'b']),
  );
});

test('the fields of different arrays are combined in every way, even if both are one object', (t) => {
  t.deepEqual(
    entriesIn(['payments.kind', 'lines.sku'], order),
    entries(['card', 'a'], ['card', 'b'], ['cash', 'a'], ['cash', 'b']),
  );
  t.is(entriesIn(['a.kind', 'b.kind'], { a: order.payments, b: order.payments }).length, 4);
});

test('`where` selects elements, and an item needs one that matches', (t) => {
  const where = (fields: string, where: Record<string, string | number | null>) =>
    entriesIn({ fields, where }, order);
  t.deepEqual(where('lines.sku', { 'lines.goneAt': null }), entries('a'));
  t.deepEqual(where('id', { 'lines.sku': 'b', 'lines.count': 2 }), entries(7));
  t.deepEqual(where('id', { 'lines.sku': 'b', 'lines.count': 1 }), []);
  t.deepEqual(where('id', { 'none.goneAt': null }), entries(7));
  t.deepEqual(where('lines.parts', { 'payments.kind': 'gift' }), []);
});

test('a path that cannot select the elements, and an element without a sort order, are rejected', (t) => {
  const rejects = (path: string, value: unknown, message: RegExp) =>
    t.throws(() => entriesIn(path, value), { code: 'RINGLET_VALUE_TYPE', message });
  for (const path of ['lines.*.sku', 'lines.$.sku', 'lines[].sku', 'lines[0].sku', 'none[]'])
    rejects(path, order, /brackets or wildcards/);
  rejects('lines.parts', order, /no sort order/);
  rejects('sku', order.lines, /value itself is an array/);
  rejects('lines.sku', { lines: new Set(order.lines) }, /Set/);
  t.deepEqual(entriesIn('size', order.lines), []);
  t.deepEqual(entriesIn('tags[]', { 'tags[]': 'a' }), entries('a'));
});

test('the limit counts distinct entries, and applies before large arrays are combined', (t) => {
  const many = (count: number) => Array.from({ length: 6000 }, (_, at) => ({ id: at % count }));
  t.is(entriesIn(['a.id', 'b.id'], { a: many(50), b: many(100) }).length, 5000);
  for (const [a, b] of [
    [6000, 1],
    [5000, 5000],
  ] as const) {
    t.throws(() => entriesIn(['a.id', 'b.id'], { a: many(a), b: many(b) }), {
      message: /the limit is 5000/,
    });
  }
});

test('a path of one name, or with only positions after it, cannot cross an array', (t) => {
  t.false(['tags', 'tags.0', 'tags.length', 'grid.0.1'].some(mayCrossArray));
  t.true(['a.b', 'lines.0.sku', 'tags[]'].every(mayCrossArray));
});
