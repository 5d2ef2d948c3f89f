/** The workload of a small shop, with the changes that the environment selects. It needs 200 records or more. */
import { randomUUID } from 'node:crypto';
import {
  defineWorkload,
  type Workload,
  type WorkloadRandom,
} from '../../../lib/benchmarking/define-workload.ts';
import type { ClusterMap } from '../../../lib/index.ts';
import { CHANGES_VARIABLE, type CountChangeName } from './count-changes.ts';

type Product = { name: string; seller: number };

interface Shop {
  readonly products: ClusterMap<Product>;
  readonly orders: ClusterMap<{ customer: number; status: string }>;
  readonly notes: ClusterMap<unknown>;
}

const PRODUCTS_PER_SELLER = 10;

const selected = (process.env[CHANGES_VARIABLE] ?? '').split(',');
const has = (change: CountChangeName): boolean => selected.includes(change);
const keyOf = (id: number): string => `product-${String(id).padStart(6, '0')}`;
const keysFrom = (first: number): string[] =>
  Array.from({ length: PRODUCTS_PER_SELLER }, (_, index) => keyOf(first + index));
const sellerOf = (random: WorkloadRandom): number => random.int(20);

async function getEach({ products }: Shop, keys: readonly string[]): Promise<void> {
  for (const key of keys) await products.get(key);
}

const workload: Workload<Shop> = defineWorkload<Shop>({
  async setup({ cluster, records }) {
    const products = cluster.map<Product>('products', { indexes: { bySeller: 'seller' } });
    const orders: Shop['orders'] = cluster.map('orders', {
      indexes: { byCustomer: 'customer', ...(has('extra-index') && { byStatus: 'status' }) },
    });
    const entries = Array.from({ length: records }, (_, id): [string, Product] => [
      keyOf(id),
      { name: `Product ${id}`, seller: Math.floor(id / PRODUCTS_PER_SELLER) },
    ]);
    await products.setMany(entries);
    if (has('setup')) await products.count();
    return { products, orders, notes: cluster.map('notes') };
  },
  operations: {
    cart: {
      run({ state, random }) {
        const keys = keysFrom(random.int(100));
        return has('single-gets') ? getEach(state, keys) : state.products.getMany(keys);
      },
    },
    history: {
      run: ({ state, random }) =>
        state.products.values(has('scan') ? {} : { index: 'bySeller', equals: sellerOf(random) }),
    },
    order: {
      run: ({ state, random }) =>
        state.orders.set(randomUUID(), { customer: random.int(100), status: 'open' }),
    },
    review: {
      run({ state, random }) {
        const text = 'x'.repeat(has('larger-values') ? 250 : 200);
        return state.notes.set(`review-${random.int(100)}`, {
          text,
          at: Date.now(),
          id: Math.random(),
        });
      },
    },
    list: {
      async run({ state }) {
        if (has('page-twice')) await state.products.page({ limit: 10 });
        await state.products.page({ limit: 10 });
      },
    },
    newest: {
      run: ({ state }) =>
        state.products.page({ reverse: true, limit: has('larger-limit') ? 11 : 10 }),
    },
    browse: {
      async run({ state }) {
        const { cursor } = await state.products.page({ limit: 10 });
        await state.products.page({ limit: 10, ...(has('offset') ? { offset: 10 } : { cursor }) });
      },
    },
    visit: {
      async run({ state, random }) {
        await state.notes.set(`visit-${random.int(100)}`, 1);
        if (has('extra-write') && random.chance(0.3)) await state.notes.set('last-visit', 1);
      },
    },
    audit: {
      weight: 1e-6,
      run: ({ state }) => state.products.keys({ limit: has('rare-operation') ? 20 : 5 }),
    },
    compare: {
      run: ({ state }) =>
        has('scan-for-gets') ? state.products.values() : getEach(state, keysFrom(0)),
    },
    pay: {
      async run({ state, random }) {
        await state.products.get(keyOf(0));
        if (has('errors') && random.chance(0.3)) await state.products.page({ cursor: 'invalid' });
      },
    },
    product: {
      run: ({ state, random }) =>
        state.products.get(has('not-found') && random.chance(0.5) ? 'absent' : keyOf(1)),
    },
    like: {
      async run({ state }) {
        await state.products.get(keyOf(2));
        if (!has('no-write')) await state.notes.set('likes', 1);
      },
    },
    banner: { run: ({ state }) => has('no-call') || state.products.get(keyOf(3)) },
    wishlist: {
      run({ state, random }) {
        const keys = keysFrom(random.int(100));
        return has('get-many') ? state.products.getMany(keys) : getEach(state, keys);
      },
    },
    invoice: {
      run({ state, random }) {
        const seller = sellerOf(random);
        return has('index-query')
          ? state.products.values({ index: 'bySeller', equals: seller })
          : getEach(state, keysFrom(seller * PRODUCTS_PER_SELLER));
      },
    },
    search: {
      async run({ state: { products }, random }) {
        const query = { index: 'bySeller', equals: sellerOf(random) } as const;
        if (!has('keys-for-scan')) return products.values();
        return products.getMany(await Array.fromAsync(products.keys(query)));
      },
    },
    login: {
      run: ({ state }) =>
        has('blind-write') ? state.notes.set('login', 1) : state.notes.update('login', () => 1),
    },
  },
});

export default workload;
