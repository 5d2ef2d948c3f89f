/**
 * A checkout that uses a transaction, so that concurrent customers can never buy more than is in
 * stock. See `docs/recipes.md` and `docs/maps.md`.
 *
 * Run it with `npx node examples/checkout.ts`.
 */
import { Cluster, type MapStore } from '../lib/index.ts'; // In your application, import from 'ringlet'.

/** The quantity of each product, by product name. */
type Cart = Readonly<Record<string, number>>;

/**
 * Atomically subtracts the products in the customer's cart from the stock and deletes the cart.
 * Throws and changes nothing if a product is out of stock.
 */
export async function checkOut(store: MapStore, customer: string): Promise<void> {
  const [stock, carts] = [store.map<number>('stock'), store.map<Cart>('carts')];
  await store.transaction(async (tx) => {
    const cart = (await tx.map(carts).get(customer)) ?? {};
    for (const [product, quantity] of Object.entries(cart)) {
      const left = await tx.map(stock).update(product, (count = 0) => count - quantity);
      if (left < 0) throw new Error(`Not enough ${product} in stock`);
    }
    await tx.map(carts).delete(customer);
  });
}

const cluster = await Cluster.open({ nodes: 3 });
const stock = cluster.map<number>('stock');
const carts = cluster.map<Cart>('carts');
await stock.setMany([
  ['tea', 5],
  ['ink', 100],
]);
const customers = Array.from({ length: 8 }, (_, index) => `customer ${index}`);
await carts.setMany(customers.map((customer) => [customer, { tea: 1, ink: 2 }]));
const results = await Promise.allSettled(customers.map((customer) => checkOut(cluster, customer)));
console.log(results.filter(({ status }) => status === 'fulfilled').length); // 5
console.log(await stock.getMany(['tea', 'ink'])); // [ 0, 90 ]
console.log(await carts.count()); // 3
await cluster.close();
