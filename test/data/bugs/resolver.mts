/** Adds products to carts, whose resolver keeps only the largest sibling. With FIXED, it merges them. */
import { json } from 'ringlet';
import { defineWorkload } from 'ringlet/bench';

const resolve = (siblings: readonly number[][]): number[] =>
  process.env.FIXED
    ? [...new Set(siblings.flat())]
    : siblings.reduce((largest, cart) => (cart.length > largest.length ? cart : largest));

export default defineWorkload({
  setup: ({ cluster }) => ({
    carts: cluster.bucket('carts', { codec: json<number[]>(), resolve }),
    added: [] as [cart: string, product: number][],
    count: 0,
  }),
  operations: {
    add: {
      async run({ state, random, records }) {
        const [cart, product] = [`cart-${random.int(records)}`, state.count++];
        const { value = [], context } = await state.carts.get(cart);
        await state.carts.put(cart, [...value, product], { context });
        state.added.push([cart, product]);
      },
    },
  },
  async verify({ state }) {
    for (const [cart, product] of state.added) {
      const { value = [] } = await state.carts.get(cart);
      if (!value.includes(product)) throw new Error(`${cart} has lost product ${product}`);
    }
  },
});
