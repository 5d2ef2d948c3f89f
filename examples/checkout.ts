/**
 * A shop: many people check out their carts at the same time, and nothing is sold twice.
 *
 * Run it with `npx node examples/checkout.ts`.
 */
import { Cluster, type ItemOf, type MapStore } from '../lib/index.ts'; // In a program of your own: from 'ringlet'.

/** How many there are of each product. */
type Cart = Readonly<Record<string, number>>;

/** Takes the products of a cart out of the stock, and empties the cart: all of it or nothing. */
export async function checkOut(store: MapStore, customer: string): Promise<void> {
  const [stock, carts] = [store.map<number>('stock'), store.map<Cart>('carts')];
  // A transaction names its items first, so the cart is read before, and looked at again.
  const { value: cart = {}, version } = await carts.entry(customer);
  const products = Object.keys(cart);
  const items: ItemOf[] = [[carts, customer], ...products.map((name): ItemOf => [stock, name])];
  await store.transaction(
    items,
    ([_, ...counts], entries) => {
      if (entries[0]!.version !== version) throw new Error('the cart was changed meanwhile');
      const left = counts.map((count = 0, index) => count - cart[products[index]!]!);
      const missing = products.find((_, index) => left[index]! < 0);
      if (missing !== undefined) throw new Error(`there is not enough ${missing}`);
      return [undefined, ...left];
    },
    { withEntries: true },
  );
}

await using cluster = await Cluster.open({ nodes: 3 });
const stock = cluster.map<number>('stock');
const carts = cluster.map<Cart>('carts');
await stock.setMany([
  ['tea', 5],
  ['ink', 100],
]);
const customers = Array.from({ length: 8 }, (_, index) => `customer ${index}`);
await carts.setMany(customers.map((customer) => [customer, { tea: 1, ink: 2 }]));
const ends = await Promise.allSettled(customers.map((customer) => checkOut(cluster, customer)));
console.log(ends.filter(({ status }) => status === 'fulfilled').length); // 5
console.log(await stock.getMany(['tea', 'ink'])); // [ 0, 90 ]
console.log(await carts.count()); // 3
