/**
 * Runs index queries that wait for a backfill, each in its own async context, and prints the outcomes
 * of those whose context is still referenced afterward. It needs `--expose-gc`.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout } from 'node:timers/promises';
import { Cluster, type IndexQuery, type RingletError } from '../../../lib/index.ts';

const storage = new AsyncLocalStorage<object>();
const cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
const contexts = new Map<string, WeakRef<object>>();

async function query(name: string, options: Omit<IndexQuery, 'index'>): Promise<void> {
  await cluster.map(name).setMany(Array.from({ length: 200 }, (_, n) => [`k${n}`, { n }]));
  const map = cluster.map(name, { indexes: { n: 'n' } });
  const context = {};
  const outcome = await storage
    .run(context, () => map.count({ index: 'n', ...options }))
    .catch((error: RingletError) => error.code);
  contexts.set(`${name}: ${outcome}`, new WeakRef(context));
}

await query('with a timeout', { timeoutMs: 600_000 });
await query('with a signal', { timeoutMs: 600_000, signal: new AbortController().signal });
await query('without options', {});

const retained = () => [...contexts].flatMap(([name, context]) => (context.deref() ? [name] : []));
// Background work that a query has woken keeps its context until the cluster is idle.
for (let round = 0; round < 100 && retained().length > 0; round++) {
  await setTimeout(100);
  globalThis.gc!();
}
console.log(JSON.stringify(retained()));
await cluster.close();
