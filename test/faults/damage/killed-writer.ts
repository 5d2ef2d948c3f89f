/**
 * A process that commits one transaction, and is killed as soon as that is acknowledged, when only its intent is stored.
 * Its arguments are the data directory and the versions to write, by item ID.
 */
import { itemsOf, itemValue, keyOf, openCluster } from './items.ts';

const [dataDir, json] = process.argv.slice(2) as [string, string];
const writes: [id: number, version: number][] = JSON.parse(json);
const cluster = await openCluster({ dataDir, requestTimeoutMs: 60_000 });
await cluster.transaction(async (transaction) => {
  const items = transaction.map(itemsOf(cluster));
  for (const [id, version] of writes) {
    const value = itemValue(id, version);
    await (value === undefined ? items.delete(keyOf(id)) : items.set(keyOf(id), value));
  }
});
process.kill(process.pid, 'SIGKILL');
