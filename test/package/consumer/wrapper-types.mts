/**
 * Type tests of an application's own stores, stubs and wrappers. This file is only compiled.
 */
import type {
  Cluster,
  ClusterMap,
  ItemChanges,
  ItemKey,
  ItemOf,
  Key,
  MapPageOptions,
  MapStore,
  RemoteClient,
  WatchOptions,
} from 'ringlet';
import { JobQueue, type JobSource } from 'ringlet/jobs';
import type { SimulatedCluster } from 'ringlet/simulator';

type Untyped = (items: readonly ItemOf[], change?: unknown, options?: unknown) => Promise<never>;

export function checkStores(cluster: Cluster, untyped: Untyped): MapStore[] {
  const rest = {
    map: cluster.map.bind(cluster),
    snapshot: cluster.snapshot.bind(cluster),
    maps: () => cluster.maps(),
    close() {},
  };
  const transactions: MapStore['transaction'][] = [untyped, cluster.transaction.bind(cluster)];
  return transactions.map((transaction) => ({ ...rest, transaction }));
}

export function checkJobSource({ map }: MapStore, transaction: Untyped): JobQueue<string> {
  const source: JobSource = { map, transaction };
  return new JobQueue<string>(source, 'jobs');
}

export function checkStoreCallbacks(store: MapStore): Promise<number>[] {
  return [store.snapshot(async () => 1), store.transaction(async () => 1)];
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

export function checkPairWrappers(
  map: ClusterMap<number, readonly [string, string]>,
): Pick<typeof map, 'page' | 'count' | 'watch'> {
  const page = (options: Parameters<typeof map.page>[0]) => {
    options satisfies MapPageOptions | undefined;
    options?.prefix satisfies Key | undefined;
    return map.page({ ...options, limit: 20 });
  };
  page({ prefix: ['ann'] });
  page({ group: 'ann', lte: ['x'] });
  // @ts-expect-error The bound is not a number.
  page({ gt: 1 });
  // @ts-expect-error The parts are strings.
  page({ prefix: [1] });
  // @ts-expect-error A key has two parts.
  page({ prefix: ['a', 'b', 'c'] });
  return {
    page,
    count: (options) => map.count(options satisfies MapPageOptions | undefined),
    watch: (options) => map.watch(options?.key ? (options satisfies WatchOptions) : {}),
  };
}

export function checkGenericWrappers<K extends ItemKey>(
  map: ClusterMap<number, K>,
  // biome-ignore lint/suspicious/noExplicitAny: applications use `any` for a map with any keys.
  untyped: ClusterMap<number, any>,
): unknown[] {
  return [
    (options: Parameters<typeof map.page>[0]): MapPageOptions | undefined => options,
    (options: Parameters<typeof untyped.page>[0]): MapPageOptions | undefined => options,
    (options: Parameters<typeof map.page>[0]) => map.page({ ...options, limit: 20 }),
  ];
}

export function checkStubs(cluster: Cluster, client: RemoteClient): unknown[] {
  client.close({ drain: true }) satisfies Promise<void>;
  return [
    { close() {} } satisfies Pick<RemoteClient, 'close'>,
    { preferenceList: (bucket, key) => cluster.preferenceList(bucket, key) } satisfies Pick<
      Cluster,
      'preferenceList'
    >,
    (key: Parameters<Cluster['preferenceList']>[1]): Key => key,
  ];
}
