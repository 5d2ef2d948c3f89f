/**
 * Type tests of helpers that are generic in the key type of a map. This file is only compiled, which fails if
 * a line with an expected error has none.
 */
import type {
  Cluster,
  ClusterMap,
  ItemKey,
  KeyPart,
  ListedItem,
  MapKey,
  SnapshotMap,
  TransactionMap,
  TupleKey,
} from 'ringlet';
import type { SimulatedCluster } from 'ringlet/simulator';

export async function checkReads<T, K extends MapKey>(
  map: SnapshotMap<T, K>,
  key: K,
  last: K | undefined,
  filter: (value: T, item: ListedItem<T, K>) => boolean,
): Promise<K[]> {
  const keys: K[] = [];
  (await map.get(key)) satisfies T | undefined;
  await Promise.all([map.getMany([key]), map.has(key), map.entry(key)]);
  for await (const [one] of map.entries({ limit: 1, gt: last })) keys.push(one);
  for await (const one of map.keys({ reverse: true, lte: key })) keys.push(one);
  for await (const one of map.keys({ index: 'a', equals: 1 })) keys.push(one);
  for await (const one of map.items({ offset: 1, filter })) keys.push(one.key);
  for await (const value of map.values({ gte: key, lt: last })) value satisfies T;
  keys.push((await map.first({ reverse: true }))!.key);
  keys.push((await map.page({ limit: 20, cursor: null, gt: last })).items[0]!.key);
  await Promise.all([map.count({}), map.count({ filter: (_, item) => item.key === key })]);
  // @ts-expect-error The option is unknown.
  await map.page({ limits: 20 });
  // @ts-expect-error No key is a boolean.
  await map.page({ gt: true });
  // @ts-expect-error The key may have another type.
  await map.get('a');
  return keys;
}

export async function checkWrites<T, K extends MapKey>(
  map: TransactionMap<T, K>,
  key: K,
  value: T,
): Promise<void> {
  await Promise.all([map.set(key, value), map.add(key, value), map.setMany([[key, value]])]);
  await Promise.all([map.update(key, (old = value) => old), map.delete(key)]);
  await map.updateMany((old, item) => (item.key === key ? old : undefined), { cursor: null });
  await map.updateMany((old) => old, { gt: key, onProgress: console.log });
  await Promise.all([map.clear({ lt: key }), map.clear({ timeoutMs: 1 })]);
}

export async function checkStore<T, K extends MapKey>(
  cluster: Cluster,
  simulated: SimulatedCluster,
  map: ClusterMap<T, K>,
  key: K,
  value: T,
): Promise<ClusterMap<T, MapKey>> {
  await checkWrites(map, key, value);
  await cluster.transaction((tx) => checkWrites(tx.map(map), key, value));
  await cluster.transaction((tx) => tx.map(map).page({ limit: 1 }));
  await cluster.snapshot((view) => checkReads(view.map(map), key, key, () => true));
  (await cluster.transaction([[map, key]]))[0] satisfies T | undefined;
  await cluster.transaction([[map, key]], ([old]) => [old ?? value]);
  await cluster.transaction([key].map((one) => [map, one] as const));
  for await (const change of map.watch({ key })) change.key satisfies K;
  map.watch({ gt: key, initial: true });
  map.watch({ latestOnly: true });
  cluster.preferenceList(map, key);
  simulated.preferenceList(map, key, 2);
  return map;
}

export async function checkConstraints<
  Id extends number,
  Single extends string | number,
  Line extends readonly [string, number],
  Tuple extends TupleKey,
  Plain extends ItemKey,
  Group extends KeyPart,
>(
  ids: ClusterMap<string, Id>,
  singles: ClusterMap<string, Single>,
  lines: ClusterMap<string, Line>,
  tuples: ClusterMap<string, Tuple>,
  plain: ClusterMap<string, Plain>,
  numbered: ClusterMap<string, readonly [Group, number]>,
  named: ClusterMap<string, readonly [Group, string]>,
  [single, tuple, plainKey, group]: [Single, Tuple, Plain, Group],
): Promise<void> {
  await ids.page({ gt: 5, limit: 1 });
  await singles.first({ reverse: true, lt: single });
  for await (const [, id] of lines.keys({ group: 'ann', gte: 7 })) id.toFixed();
  lines.watch({ group: 'ann', gt: 7, initial: true });
  await tuples.count({ group: tuple[0] });
  await plain.page({ prefix: 'a', gt: plainKey });
  await numbered.page({ group, gt: 7 });
  await named.page({ group, gt: 'a' });
  // @ts-expect-error The bound is a number.
  await ids.page({ gt: 'a' });
  // @ts-expect-error The second part is a number.
  await lines.count({ group: 'ann', gt: 'a' });
  // @ts-expect-error A number needs `keyType`.
  await plain.count({ gt: 7 });
}

export function checkPreferenceLists(cluster: Cluster, simulated: SimulatedCluster): void {
  const ids = cluster.map('ids', { keyType: 'number' });
  cluster.preferenceList(ids, 7);
  cluster.preferenceList({ name: 'bucket' }, 'a');
  simulated.preferenceList(simulated.map('plain'), ['ann', 'x']);
  simulated.preferenceList(simulated.map('lines', { keyType: ['string', 'number'] }), ['ann', 7]);
  // @ts-expect-error The key is a number.
  cluster.preferenceList(ids, ['ann', 7]);
  // @ts-expect-error A number needs `keyType`.
  cluster.preferenceList(cluster.map('plain'), 7);
  // @ts-expect-error A bucket has no numbers as keys.
  simulated.preferenceList(simulated.bucket('bucket'), 7);
}
