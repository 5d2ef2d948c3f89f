/**
 * Type tests of `withIndexes()` against the published declarations. This file is only compiled, which
 * fails if a line with an expected error has none.
 */
import type { Cluster, ClusterMap, IndexQuery, ItemKey, ItemListOptions, MapStore } from 'ringlet';
import type { TableStore } from 'ringlet/dynamodb';
import type { SimulatedCluster } from 'ringlet/simulator';

type Json = null | number | string | Json[] | { [name: string]: Json };

interface Order {
  status: 'open' | 'paid';
  at?: Date;
  customer?: { id: string } | null;
  tags?: readonly string[];
  lines?: { sku: string }[];
  position?: [number, { floor: number }];
  payment?: { card: { brand: string } } | { iban: string } | 'cash';
  parent?: Order;
  prices?: Record<string, { net: number }>;
  years?: { 2011: number };
  link?: URL;
  seen?: Set<string>;
  extra?: unknown;
  json?: Json;
  'a.b'?: string;
}

export function checkPaths(store: MapStore): void {
  const map = store.map<Order>('orders');
  const indexes = {
    plain: ['status', 'at', 'tags', 'link'],
    nested: ['customer.id', 'prices.eur.net', 'years.2011'],
    positions: ['tags.0', 'lines.12.sku', 'position.1.floor'],
    unions: ['payment', 'payment.iban', 'payment.card.brand'],
    recursive: 'parent.parent.parent.parent.parent.parent.parent.parent.parent.parent.customer.id',
    unchecked: ['extra', 'extra.any.path', 'json.any.0.path'],
  } as const;
  map.withIndexes(indexes);
  store.map('unknown').withIndexes({ a: 'any.path' });
  store.map<{ a: 1 } | { b: 2 }>('union').withIndexes({ a: 'a', b: 'b' });
  // @ts-expect-error: The field is misspelled.
  map.withIndexes({ a: 'staus' });
  // @ts-expect-error: The second field is misspelled.
  map.withIndexes({ a: ['status', 'att'] });
  // @ts-expect-error: The nested field is misspelled.
  map.withIndexes({ a: 'customer.di' });
  // @ts-expect-error: The outer field is misspelled.
  map.withIndexes({ a: 'custmer.id' });
  // @ts-expect-error: An object has no sort order.
  map.withIndexes({ a: 'customer' });
  // @ts-expect-error: The elements have no sort order.
  map.withIndexes({ a: 'lines' });
  map.withIndexes({ a: 'lines.sku', b: { fields: 'status', where: { 'lines.sku': 'tea' } } });
  // @ts-expect-error: The field of the elements is misspelled.
  map.withIndexes({ a: 'lines.skew' });
  // @ts-expect-error: The element's field is misspelled.
  map.withIndexes({ a: 'lines.0.skew' });
  // @ts-expect-error: The tuple has two elements.
  map.withIndexes({ a: 'position.2' });
  // @ts-expect-error: No member of the union has this path.
  map.withIndexes({ a: 'payment.card.iban' });
  // @ts-expect-error: The field of the recursive type is misspelled.
  map.withIndexes({ a: 'parent.parent.parent.staus' });
  // @ts-expect-error: The field of the record's values is misspelled.
  map.withIndexes({ a: 'prices.eur.nett' });
  // @ts-expect-error: A string has no fields.
  map.withIndexes({ a: 'status.length' });
  // @ts-expect-error: A date has no fields.
  map.withIndexes({ a: 'at.getTime' });
  // @ts-expect-error: A Set has no fields.
  map.withIndexes({ a: 'seen.size' });
  // @ts-expect-error: A dot always separates two names.
  map.withIndexes({ a: 'a.b' });
  // @ts-expect-error: A path of type `string` cannot be checked.
  map.withIndexes({ a: String('status') });
  map.withIndexes({ a: { fields: 'status', unique: true }, b: { fields: ['at', 'customer.id'] } });
  // @ts-expect-error: The field of the unique index is misspelled.
  map.withIndexes({ a: { fields: 'staus', unique: true } });
  // @ts-expect-error: The second field of the unique index is misspelled.
  map.withIndexes({ a: { fields: ['status', 'att'], unique: true } });
  // @ts-expect-error: The option is misspelled.
  map.withIndexes({ a: { fields: 'status', uniqe: true } });
  // @ts-expect-error: A path is a string.
  map.withIndexes({ a: 5 });
}

export function checkNames(store: MapStore): void {
  const map = store.map<Order>('orders').withIndexes({ byStatus: 'status', byDate: 'at' });
  map satisfies ClusterMap<Order, ItemKey, 'byStatus' | 'byDate'>;
  map satisfies ClusterMap<Order>;
  map satisfies ClusterMap<unknown>;
  void map.page({ prefix: 'a', limit: 1 });
  void map.removeIndex('noLongerDeclared');
  void map.entries({ index: 'byStatus', limit: 1 });
  // @ts-expect-error: The name is misspelled.
  void map.entries({ index: 'byStatsu', limit: 1 });
  void map.keys({ index: 'byStatus', limit: 1 });
  // @ts-expect-error: The name is misspelled.
  void map.keys({ index: 'byStatsu', limit: 1 });
  void map.values({ index: 'byStatus', limit: 1 });
  // @ts-expect-error: The name is misspelled.
  void map.values({ index: 'byStatsu', limit: 1 });
  void map.items({ index: 'byStatus', limit: 1 });
  // @ts-expect-error: The name is misspelled.
  void map.items({ index: 'byStatsu', limit: 1 });
  void map.page({ index: 'byStatus', limit: 1 });
  // @ts-expect-error: The name is misspelled.
  void map.page({ index: 'byStatsu', limit: 1 });
  void map.count({ index: 'byStatus', limit: 1 });
  // @ts-expect-error: The name is misspelled.
  void map.count({ index: 'byStatsu', limit: 1 });
  const query = { index: 'byStatsu', limit: 1 } as const;
  // @ts-expect-error: A misspelled query must not pass as a scan with an extra property.
  void map.page(query);
  // @ts-expect-error: Neither call has declared this name.
  void map.withIndexes({ byTag: 'tags' }).count({ index: 'byTags' });
}

export function checkUntypedMaps<Scan extends ItemListOptions>(
  store: MapStore,
  scan: Scan,
  query: IndexQuery,
): void {
  const map = store.map<Order>('orders', { indexes: { a: 'any.path' } });
  void [map.count({ index: 'any' }), map.page(query), map.values(scan), map.keys(scan)];
}

export async function checkStores(store: Cluster | SimulatedCluster | TableStore): Promise<void> {
  const map = store.map<Order>('orders', { keyType: 'string' }).withIndexes({ byDate: 'at' });
  // @ts-expect-error: The name is misspelled.
  await map.count({ index: 'byDat' });
  // @ts-expect-error: The keys keep their type.
  await map.get(Uint8Array.of(1));
  const [order] = await store.transaction([[map, 'a']], ([old]) => [old]);
  order satisfies Order | undefined;
  // @ts-expect-error: The values keep their type.
  void order?.staus;
}
