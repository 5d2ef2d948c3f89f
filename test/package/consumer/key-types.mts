/**
 * Type tests of numbers and tuples as keys, folded and partial indexes, and filters. This file is only
 * compiled, which fails if a line with an expected error has none.
 */
import type { Cluster, ClusterMap, GroupedKey, ItemKey, ItemListOptions, MapKey } from 'ringlet';

interface User {
  handle: string;
  role: 'admin' | 'guest';
  tags: string[];
  deletedAt?: Date;
}

export async function checkKeys(cluster: Cluster): Promise<unknown[]> {
  const ids = cluster.map<User>('ids', { keyType: 'number' });
  const lines = cluster.map<User>('lines', { keyType: ['string', 'number', 'number'] });
  const long = cluster.map<User, readonly [number, string, number, string]>('long', {
    keyType: ['number', 'string', 'number', 'string'],
  });
  const id: number | undefined = (await ids.first({ gt: 5 }))?.key;
  const line: readonly [string, number, number] = (await lines.page({ group: 'ann', prefix: [7] }))
    .items[0]!.key;
  for await (const [[, order]] of lines.entries({ group: 'ann', gt: line })) order.toFixed();
  for await (const key of long.keys({ group: 1, prefix: ['a', 2] })) key[3].trim();
  for await (const { key } of lines.watch({ key: line })) key[1].toFixed();
  await lines.clear({ prefix: ['ann', 7], lte: 'b' });
  await ids.updateMany((user, { key }) => (key > 1 ? user : undefined), { lt: 5 });
  await cluster.transaction(
    [
      [ids, 1],
      [lines, line],
    ],
    ([user]) => [user, user],
  );
  await cluster.transaction((tx) => tx.map(lines).count({ group: 'ann', gte: 7 }));
  const wide: ClusterMap<User, MapKey> = lines;
  // @ts-expect-error The key is a number.
  await ids.get('1');
  // @ts-expect-error The bound is a number.
  await ids.count({ gt: '1' });
  // @ts-expect-error A number has no group.
  await ids.count({ group: 'a' });
  // @ts-expect-error A part is missing.
  await lines.get(['ann', 7]);
  // @ts-expect-error The second part is a number.
  await lines.page({ group: 'ann', prefix: ['7'] });
  // @ts-expect-error Without a group, the parts start with the first one.
  await lines.page({ prefix: [7] });
  // @ts-expect-error The group is a number.
  await long.count({ group: 'a' });
  // @ts-expect-error The bound is a number.
  ids.watch({ gt: 'a' });
  // @ts-expect-error The key is a number.
  ids.watch({ key: '1' });
  // @ts-expect-error A number needs `keyType`.
  await cluster.map('plain').count({ gt: 1 });
  // @ts-expect-error A number needs `keyType`.
  await cluster.transaction([[cluster.map('plain'), 1]]);
  return [id, wide];
}

export async function checkGenericCode<T, K extends ItemKey>(
  map: ClusterMap<T, K>,
  options: ItemListOptions,
): Promise<Extract<K, GroupedKey>[]> {
  await map.page({ ...options, prefix: 'a' });
  await map.clear({ group: 'a' });
  await map.count({ group: 'a' });
  map.watch({ prefix: 'a' });
  const keys: Extract<K, GroupedKey>[] = [];
  for await (const key of map.keys({ group: 'a' })) keys.push(key);
  return keys;
}

export async function checkIndexes(cluster: Cluster): Promise<void> {
  const map = cluster.map<User>('users', { keyType: 'number' });
  const users = map.withIndexes(
    {
      byHandle: {
        fields: { path: 'handle', fold: 'case' },
        unique: true,
        where: { deletedAt: null },
      },
      byRole: ['role', { path: 'handle', fold: 'case' }],
    },
    { checkConditions: true },
  );
  await users.page({
    index: 'byRole',
    equals: ['admin', 'Ann'],
    filter: (user, { key }) => user.tags.length > key,
  });
  await cluster.snapshot((view) =>
    view.map(users).count({ filter: ({ role }) => role === 'admin' }),
  );
  const pairs = cluster.map<User>('pairs', { keyType: ['string', 'string'] });
  const checked = pairs.withIndexes({ byRole: 'role' }, { checkConditions: true });
  await checked.page({ group: 'ann', gt: ['a'] });
  // @ts-expect-error The second part is a string.
  await checked.page({ group: 'ann', gt: 1 });
  // @ts-expect-error The handle is a string.
  await users.count({ index: 'byHandle', equals: 1 });
  // @ts-expect-error The value has no such field.
  await users.first({ filter: (user) => user.name });
  // @ts-expect-error Only reads accept a filter.
  await users.clear({ filter: () => true });
  // @ts-expect-error The path is misspelled.
  map.withIndexes({ a: { fields: { path: 'handel', fold: 'case' } } });
  // @ts-expect-error The path is misspelled.
  map.withIndexes({ a: { fields: 'handle', where: { deleted: null } } });
  // @ts-expect-error The field never has this value.
  map.withIndexes({ a: { fields: 'handle', where: { role: 'owner' } } });
  // @ts-expect-error An array equals no value.
  map.withIndexes({ a: { fields: 'handle', where: { tags: 'a' } } });
}
