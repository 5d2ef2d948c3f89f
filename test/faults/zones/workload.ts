/**
 * Writes to a map and a bucket, and kills or restarts zones on command. Each write adds its unique
 * ID to an item's array or a key's siblings, so that a later write cannot hide its loss.
 */
import { Cluster, type ClusterOptions, isRingletError, string } from '../../../lib/index.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import type { StoreName } from './suite.ts';

const CLIENTS_PER_STORE = 4;
const KEY_COUNT_MIN = 1000;

const { random, settings } = workloadContext<ClusterOptions>();
const cluster = await Cluster.open(settings);
const map = cluster.map<string[]>('items');
const bucket = cluster.bucket('values', { codec: string });
const keys: Record<StoreName, Set<string>> = { map: new Set(), bucket: new Set() };
let writeCount = 0;
let isWriting = false;
let clients: Promise<void>[] = [];

async function runClient(store: StoreName): Promise<void> {
  while (isWriting) {
    // The key space grows with the writes, so that no key reaches the limit on siblings.
    const key = `key${random.int(KEY_COUNT_MIN + (writeCount >> 2))}`;
    const id = `${key}:${writeCount++}`;
    keys[store].add(key);
    try {
      if (store === 'map') await map.update(key, (ids = []) => [...ids, id]);
      else await bucket.put(key, id);
      record(`acknowledged ${store} ${id}`);
    } catch (error) {
      if (!isRingletError(error)) throw error;
      record(`failed ${store} ${error.code}`);
    }
  }
}

serveCommands({
  start() {
    isWriting = true;
    clients = Array.from({ length: 2 * CLIENTS_PER_STORE }, (_, index) =>
      runClient(index % 2 === 0 ? 'map' : 'bucket'),
    );
  },
  async stop() {
    isWriting = false;
    await Promise.all(clients);
  },
  /** Returns the number of nodes that are down. */
  async kill(zone) {
    await cluster.node(zone).kill();
    return cluster.nodeIds.filter((id) => !cluster.node(id).isUp).length;
  },
  restart: (zone) => cluster.node(zone).restart(),
  repair: async () => (await cluster.repair()).isComplete,
  /** Returns the IDs of all writes that the store holds. */
  async read(store) {
    const ids: string[] = [];
    const unread = [...keys[store as StoreName]];
    while (unread.length > 0) {
      const batch = unread.splice(-1000);
      if (store === 'map') ids.push(...(await map.getMany(batch)).flatMap((item) => item ?? []));
      else ids.push(...(await bucket.getMany(batch)).flatMap(({ siblings }) => siblings));
    }
    return ids;
  },
  close: () => cluster.close(),
});
