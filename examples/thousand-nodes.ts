/**
 * A cluster of 1,000 nodes in ten zones loses a zone under load, and then recovers. The replicas of
 * each item are in three different zones, so writes continue and none is lost. See `docs/zones.md`.
 *
 * Run it with `npx node examples/thousand-nodes.ts`. It needs about 1 GiB of memory.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster } from '../lib/index.ts'; // In your application, import from 'ringlet'.

await using cluster = await Cluster.open({
  nodes: 1000,
  zones: 10,
  durability: 'memory', // A killed node loses all of its data.
  readCache: false, // Every read goes to the nodes.
  requestTimeoutMs: 60_000, // A busy machine delays requests instead of failing them.
});
const orders = cluster.map<string>('orders');
const countRunning = (): number => cluster.nodeIds.filter((id) => cluster.node(id).isUp).length;
console.log('Nodes up:', countRunning()); // Nodes up: 1000

// Eight clients keep writing while the zone fails and restarts.
const acknowledged: string[] = [];
let isWriting = true;
const clients = Array.from({ length: 8 }, async (_, client) => {
  for (let count = 0; isWriting; count++) {
    const key = `order:${client}:${count}`;
    await orders.set(key, 'paid');
    acknowledged.push(key);
    await sleep(10);
  }
});
await sleep(1000);

await cluster.node('zone-3').kill();
console.log('Nodes up:', countRunning()); // Nodes up: 900
const countBefore = acknowledged.length;
await sleep(1000);
console.log('Writes during the outage:', acknowledged.length - countBefore);

await cluster.node('zone-3').restart();
console.log('Nodes up:', countRunning()); // Nodes up: 1000
isWriting = false;
await Promise.all(clients);

// The zone gets its data back in the background, but this call waits for it.
const { isComplete } = await cluster.repair();
console.log('All replicas restored:', isComplete); // All replicas restored: true
const values = await orders.getMany(acknowledged);
console.log('Lost writes:', values.filter((value) => value !== 'paid').length); // Lost writes: 0
