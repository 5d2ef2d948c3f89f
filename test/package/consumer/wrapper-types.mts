/**
 * Type tests of an application's own stores and wrappers, which have `transaction()` only in the form
 * that lists its items. This file is only compiled.
 */
import type { Cluster, ClusterMap, ItemChanges, ItemOf, MapStore } from 'ringlet';
import { JobQueue, type JobSource } from 'ringlet/jobs';
import type { SimulatedCluster } from 'ringlet/simulator';

type Untyped = (items: readonly ItemOf[], change?: unknown, options?: unknown) => Promise<never>;

export function checkStores(cluster: Cluster, untyped: Untyped): MapStore[] {
  const rest = { map: cluster.map.bind(cluster), maps: () => cluster.maps(), close() {} };
  const transactions: MapStore['transaction'][] = [
    untyped,
    cluster.transaction.bind(cluster),
    (items, change) => untyped(items.slice(), change),
    (items, change, options) => untyped(items.slice(), change, options),
    (...args) => untyped(args[0], args[1], args[2]),
  ];
  return transactions.map((transaction) => ({ ...rest, transaction }));
}

export function checkJobSource({ map }: MapStore, untyped: Untyped): JobQueue<string> {
  const source: JobSource = { map, transaction: (items, change) => untyped(items, change) };
  return new JobQueue<string>(source, 'jobs');
}

export function checkMethods(store: MapStore, untyped: Untyped, simulated: SimulatedCluster): void {
  store satisfies Pick<Cluster, 'map' | 'transaction'>;
  simulated.transaction = store.transaction;
  simulated.transaction = untyped;
}

export function checkWatchWrapper(changes: ItemChanges<number>): ItemChanges<number> {
  const wrapper: Omit<ItemChanges<number>, 'ready'> = changes;
  return wrapper;
}

export async function checkCallback(cluster: Cluster, queue: JobQueue<string>): Promise<void> {
  const isAdded = await cluster.transaction((tx) => queue.add('a', { transaction: tx }));
  isAdded satisfies boolean;
  // @ts-expect-error The result has the type that the callback returns.
  isAdded satisfies string;
  // @ts-expect-error The option is unknown.
  await cluster.transaction(async () => 1, { timeoutMs: 1, withEntries: true });
  // @ts-expect-error A snapshot is not a transaction.
  await cluster.snapshot((view) => queue.add('a', { transaction: view }));
}

export function checkBulkWrappers(
  map: ClusterMap<number>,
): Pick<typeof map, 'clear' | 'updateMany'> {
  return {
    clear: (options) => map.clear(options?.group === undefined ? {} : options),
    updateMany: (change, options) =>
      map.updateMany(change, options?.group === undefined ? {} : options),
  };
}

export async function checkUntypedItems(cluster: Cluster): Promise<unknown[]> {
  const items = JSON.parse('[]');
  const [first] = await cluster.transaction(items);
  const [second] = await cluster.transaction(items, (values) => values);
  return [first, second];
}
