/**
 * A shopping cart that survives a network partition. Two browser tabs update the cart concurrently
 * while the cluster is split in two. The conflicting writes become siblings, and merging them loses
 * no item. See `docs/buckets.md`.
 *
 * Run it with `npx node examples/cart.ts`.
 */
import { Cluster, json } from '../lib/index.ts'; // In your application, import from 'ringlet'.

type Cart = readonly string[];

/** Resolves a conflict by taking the union of the items in all siblings. */
const mergeCarts = (siblings: readonly Cart[]): Cart => [...new Set(siblings.flat())].sort();

const cluster = await Cluster.open({ nodes: 5 });
const carts = cluster.bucket('carts', { codec: json<Cart>(), resolve: mergeCarts });
await carts.set('ada', ['book']);

// Both tabs read the same version of the cart.
const first = await carts.get('ada');
const second = await carts.get('ada');

await cluster.network.partition([
  ['a', 'b'],
  ['c', 'd', 'e'],
]);
await carts.put('ada', [...first.value!, 'pen'], { context: first.context });
await carts.put('ada', [...second.value!, 'ink'], { context: second.context });
await cluster.network.heal();

// The writes were concurrent, so the key has two siblings. Read from all three replicas, because
// a single replica may not have received both writes yet.
const allReplicas = { r: 3, strict: true };
const { siblings, value } = await carts.get('ada', allReplicas);
console.log(siblings.length); // 2
console.log(value); // [ 'book', 'ink', 'pen' ]

// update() writes the merged value back, which replaces both siblings.
await carts.update('ada', (cart = []) => [...cart, 'lamp'], allReplicas);
console.log((await carts.get('ada', allReplicas)).siblings); // [ [ 'book', 'ink', 'pen', 'lamp' ] ]
await cluster.close();
