/**
 * Type tests of `checkConditions` against the published declarations. This file is only compiled, which
 * fails if a line with an expected error has none.
 */
import type { Cluster, ClusterMap, IndexQuery, ItemKey, MapStore } from 'ringlet';

interface Order {
  status: 'open' | 'paid';
  total: number;
  isGift: boolean;
  at?: Date;
  coupon: string | null;
  customer?: { id: string } | null;
  tags?: readonly string[];
  reference: string | number;
  hash: Buffer;
  link: URL;
  extra?: unknown;
}

export function openOrders(store: MapStore) {
  return store.map<Order>('orders', { keyType: 'string' }).withIndexes(
    {
      byStatus: ['status', 'total', 'at'],
      byTotal: 'total',
      byGift: 'isGift',
      byDate: { fields: 'at' },
      byCoupon: { fields: 'coupon', unique: true },
      byCustomer: { fields: ['customer.id', 'coupon'], unique: true },
      byTag: 'tags',
      byReference: 'reference',
      byHash: 'hash',
      byLink: 'link',
      byExtra: ['extra', 'extra.any.path'],
    },
    { checkConditions: true },
  );
}

type Orders = ReturnType<typeof openOrders>;

export function checkValidConditions(map: Orders, names: string[], from: Date | undefined): void {
  void map.count();
  void map.count({ prefix: 'a', group: 'b' });
  void map.count({ index: 'byTotal' });
  void map.count({ index: 'byTotal', equals: [5], timeoutMs: 5 });
  void map.count({ index: 'byTotal', gt: null, lt: 5 });
  void map.count({ index: 'byStatus', gte: 'p' });
  void map.count({ index: 'byStatus', prefix: 'op' });
  void map.count({ index: 'byStatus', gt: ['open', 5] });
  void map.count({ index: 'byStatus', equals: 'open', gte: 5, lt: [6, new Date()] });
  void map.count({ index: 'byStatus', equals: ['open', 5], gte: from });
  void map.count({ index: 'byStatus', equals: ['open', 5, new Date()] });
  void map.count({ index: 'byStatus', anyOf: ['open', ['paid']], lte: 5 });
  void map.count({ index: 'byStatus', anyOf: [['open', 5]], gt: new Date() });
  void map.count({ index: 'byGift', equals: false });
  void map.count({ index: 'byCoupon', equals: null });
  void map.count({ index: 'byCustomer', anyOf: names, prefix: 'a' });
  void map.count({ index: 'byTag', equals: 'gift' });
  void map.count({ index: 'byReference', anyOf: [5, '5'] });
  void map.count({ index: 'byHash', prefix: Uint8Array.of(1) });
  void map.count({ index: 'byLink', equals: 'https://example.com/' });
  void map.count({ index: 'byExtra', equals: 5, gt: 'a' });
  void map.count({ index: 'byReference', gt: 5, lt: 'a', mixedTypes: true });
  void map.count({ index: 'byCustomer', anyOf: names.map((name) => [name, null]) });
  void map.keys({ index: 'byCustomer', anyOf: names.map((name) => [name, 'a']) });
  void map.entries({ index: 'byStatus', anyOf: names.map((name) => ['open', name.length]) });
  void map.count({ index: 'byTotal', equals: 5, mixedTypes: names.length > 0 });
  void map.count({ index: from ? 'byDate' : 'byTotal', limit: 5 });
}

export function checkInvalidConditions(map: Orders, from: Date | undefined): void {
  // @ts-expect-error: The name is misspelled.
  void map.count({ index: 'byTotl' });
  // @ts-expect-error: The field is a number.
  void map.count({ index: 'byTotal', equals: '5' });
  // @ts-expect-error: The field is never null.
  void map.count({ index: 'byTotal', equals: null });
  // @ts-expect-error: One alternative is a string.
  void map.count({ index: 'byTotal', anyOf: [5, '6'] });
  // @ts-expect-error: A number has no prefix.
  void map.count({ index: 'byTotal', prefix: '5' });
  // @ts-expect-error: The index has one field.
  void map.count({ index: 'byTotal', equals: [5, 6] });
  // @ts-expect-error: No field is left for the bound.
  void map.count({ index: 'byTotal', equals: 5, gt: 4 });
  // @ts-expect-error: The field is a date.
  void map.count({ index: 'byDate', lt: '2026-01-31' });
  // @ts-expect-error: The field is a date.
  void map.count({ index: 'byDate', gte: Date.now() });
  // @ts-expect-error: A missing field is not in the index.
  void map.count({ index: 'byDate', anyOf: [from] });
  // @ts-expect-error: The status is misspelled.
  void map.count({ index: 'byStatus', equals: 'opne' });
  // @ts-expect-error: The values are in the wrong order.
  void map.count({ index: 'byStatus', equals: [5, 'open'] });
  // @ts-expect-error: Alternatives need `anyOf`.
  void map.count({ index: 'byStatus', equals: ['open', 'paid'] });
  // @ts-expect-error: Without `equals`, the bound applies to the status.
  void map.count({ index: 'byStatus', gt: 5 });
  // @ts-expect-error: The bound applies to the total.
  void map.count({ index: 'byStatus', anyOf: ['open'], lte: new Date() });
  // @ts-expect-error: The alternatives cover different numbers of fields.
  void map.count({ index: 'byStatus', anyOf: ['open', ['paid', 5]] });
  // @ts-expect-error: The elements are strings.
  void map.count({ index: 'byTag', equals: 5 });
  // @ts-expect-error: The field has bytes.
  void map.count({ index: 'byHash', prefix: 'a' });
  // @ts-expect-error: `mixedTypes` does not exempt a query.
  void map.count({ index: 'byTotal', equals: '5', mixedTypes: true });
  // @ts-expect-error: The values are in the wrong order.
  void map.keys({ index: 'byStatus', anyOf: [5].map((total) => [total, 'open']) });
  // @ts-expect-error: The option is misspelled.
  void map.count({ index: 'byTotal', equal: 5 });
}

export function checkMethods(map: Orders): void {
  const valid = { index: 'byTotal', gt: 5 } as const;
  const invalid = { index: 'byTotal', gt: '5' } as const;
  void [map.entries(valid), map.keys(valid), map.values(valid), map.items(valid), map.first(valid)];
  void map.page({ ...valid, cursor: null, limit: 5, offset: 5, reverse: true });
  void [map.clear(valid), map.updateMany((order) => order, { ...valid, onProgress() {} })];
  // @ts-expect-error: The bound is a string.
  void map.entries(invalid);
  // @ts-expect-error: The bound is a string.
  void map.keys(invalid);
  // @ts-expect-error: The bound is a string.
  void map.values(invalid);
  // @ts-expect-error: The bound is a string.
  void map.items(invalid);
  // @ts-expect-error: The bound is a string.
  void map.first(invalid);
  // @ts-expect-error: The bound is a string.
  void map.page(invalid);
  // @ts-expect-error: The bound is a string.
  void map.clear(invalid);
  // @ts-expect-error: The bound is a string.
  void map.updateMany((order) => order, invalid);
}

export async function checkViews(cluster: Cluster, map: Orders): Promise<void> {
  await cluster.snapshot(async (view) => {
    await view.map(map).count({ index: 'byTotal', equals: 5 });
    // @ts-expect-error: The field is a number.
    await view.map(map).count({ index: 'byTotal', equals: '5' });
  });
  await cluster.transaction(async (tx) => {
    await tx.map(map).clear({ index: 'byTotal', equals: 5 });
    // @ts-expect-error: The field is a number.
    await tx.map(map).clear({ index: 'byTotal', equals: '5' });
  });
  const [order] = await cluster.transaction([[map, 'a']], ([old]) => [old]);
  order satisfies Order | undefined;
}

export function checkCompatibility(store: MapStore, map: Orders, query: IndexQuery): void {
  map satisfies ClusterMap<Order, string, 'byTotal'>;
  map satisfies ClusterMap<unknown>;
  const untyped: ClusterMap<Order> = map;
  void untyped.count(query);
  const unchecked = store.map<Order>('orders').withIndexes({ byTotal: 'total' });
  unchecked satisfies ClusterMap<Order, ItemKey, 'byTotal'>;
  void unchecked.count({ index: 'byTotal', equals: '5' });
  const mixed = unchecked
    .withIndexes({ byTag: 'tags' }, { checkConditions: true })
    .withIndexes({ byDate: 'at' });
  void [mixed.count({ index: 'byTotal', gt: '5' }), mixed.count({ index: 'byDate', gt: '5' })];
  // @ts-expect-error: A later call keeps the check.
  void mixed.count({ index: 'byTag', equals: 5 });
  const unknown = store.map('any').withIndexes({ a: 'a.b' }, { checkConditions: true });
  void unknown.count({ index: 'a', equals: new Date() });
}
