/**
 * A cluster of 1,000 nodes in ten zones loses a zone under load, and then recovers. The replicas of
 * each item are in three different zones, so writes continue and none is lost. See `docs/local-clusters.md`.
 *
 * Run it with `npx node examples/thousand-nodes.ts`. It needs about 1 GiB of memory.
 */
import { Cluster } from '../lib/index.ts'; // In your application, import from 'ringlet'.

const cluster = await Cluster.open({
  nodes: 1000,
  zones: 10,
  durability: 'memory', // A killed node loses all of its data.
  readCache: false, // Every read goes to the nodes.
  requestTimeoutMs: 60_000, // A busy machine delays requests instead of failing them.
});
const orders = cluster.map<string>('orders');
const countRunning = (): number => cluster.nodeIds.filter((id) => cluster.node(id).isUp).length;
const acknowledged: string[] = [];

/** Writes 1,000 orders from 20 concurrent clients. A failed write would end the program. */
async function writeOrders(phase: string): Promise<void> {
  const clients = Array.from({ length: 20 }, async (_, client) => {
    for (let count = 0; count < 50; count++) {
      const key = `${phase}:${client}:${count}`;
      await orders.set(key, 'paid');
      acknowledged.push(key);
    }
  });
  await Promise.all(clients);
}

await writeOrders('healthy');
console.log(`${countRunning()} nodes, ${acknowledged.length} writes`); // 1000 nodes, 1000 writes

await Promise.all([writeOrders('outage'), cluster.node('zone-3').kill()]);
console.log(`${countRunning()} nodes, ${acknowledged.length} writes`); // 900 nodes, 2000 writes

await Promise.all([writeOrders('restart'), cluster.node('zone-3').restart()]);
console.log(`${countRunning()} nodes, ${acknowledged.length} writes`); // 1000 nodes, 3000 writes

// The zone gets its data back in the background, but this call waits for it.
const { isComplete } = await cluster.repair();
console.log('All replicas restored:', isComplete); // All replicas restored: true
const values = await orders.getMany(acknowledged);
console.log('Lost writes:', values.filter((value) => value !== 'paid').length); // Lost writes: 0
await cluster.close();
