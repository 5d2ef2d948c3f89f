/**
 * A read-through cache for a slow service. Concurrent requests for a missing key share one fetch.
 * The cache is stored on disk, so it survives a restart. See `docs/recipes.md`.
 *
 * Run it with `npx node examples/cache.ts`.
 * It creates the directory `./cache`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, type ClusterMap } from '../lib/index.ts'; // In your application, import from 'ringlet'.

/**
 * Returns a function that reads a key from `map` and calls `fetchValue` on a cache miss. If the
 * cache is unavailable or cannot store the value, the error is logged and the value is still
 * returned.
 *
 * @param fetchValue Fetches the value for a key. If it throws, every waiting caller gets the error
 * and nothing is cached. `undefined` is not cached either, so return `null` to cache "not found".
 */
export function cached<T>(
  map: ClusterMap<T>,
  fetchValue: (key: string) => Promise<T>,
): (key: string) => Promise<T> {
  const inFlight = new Map<string, Promise<T>>();
  const report = (error: unknown) => void console.error('Cache request failed:', error);
  const readThrough = async (key: string): Promise<T> => {
    const hit = await map.get(key).catch(report);
    if (hit !== undefined) return hit;
    const value = await fetchValue(key);
    if (value !== undefined) await map.set(key, value).catch(report);
    return value;
  };
  return (key) => {
    const request = inFlight.get(key) ?? readThrough(key).finally(() => inFlight.delete(key));
    inFlight.set(key, request);
    return request;
  };
}

const cluster = await Cluster.open({
  dataDir: './cache',
  nodes: 3,
  durability: 'normal',
});
let count = 0;
const weather = cached(cluster.map<string>('weather', { ttlMs: 600_000 }), async (city) => {
  count++;
  await sleep(50); // Simulates a request to a slow service.
  return `rain in ${city}`;
});
await Promise.all([weather('Paris'), weather('Paris'), weather('Oslo')]);
console.log(await weather('Paris'), count); // rain in Paris 2
await cluster.close();
