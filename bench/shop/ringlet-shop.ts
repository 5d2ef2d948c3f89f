/** The shop on a cluster, with two maps and a job queue. */
import { importJobs, importPackage } from '../harness/package.ts';
import type { Checkout } from '../stages/sides.ts';
import {
  centsOf,
  INITIAL_STOCK,
  type OpenShop,
  type Order,
  PAGE_LENGTH,
  quantitiesOf,
  type Sequence,
  withMonth,
} from './shop.ts';

const indexes = {
  byCustomer: ['customer', 'at'],
  byCountry: ['country', 'at'],
  byDate: 'at',
} as const;
const newest = { reverse: true, limit: PAGE_LENGTH } as const;

export async function importRingletShop(checkout: Checkout, options: object): Promise<OpenShop> {
  const { Cluster } = await importPackage(checkout.isBuilt, checkout.directory);
  const { JobQueue } = await importJobs(checkout.isBuilt, checkout.directory);
  return async (dataDir) => {
    const cluster = await Cluster.open({ ...options, dataDir });
    const orders = cluster.map<Order>('orders', { indexes });
    const stock = cluster.map<number>('stock');
    const emails = new JobQueue<string>(cluster, 'emails');
    return {
      async load(source, skus) {
        await orders.setMany(entriesOf(source));
        await stock.setMany(skus.map((sku) => [sku, INITIAL_STOCK] as const));
      },
      get: (id) => orders.get(id),
      set: (order) => orders.set(order.id, order),
      delete: (id) => orders.delete(id),
      newestOf: (equals) => orders.page({ index: 'byCustomer', equals, ...newest }).then(valuesOf),
      newestBefore: (lt) => orders.page({ index: 'byDate', lt, ...newest }).then(valuesOf),
      async revenue(gte, lt) {
        let cents = 0;
        for await (const order of orders.values({ index: 'byDate', gte, lt })) {
          cents += centsOf(order);
        }
        return cents;
      },
      checkOut(order) {
        const wanted = [...quantitiesOf(order)];
        const email = emails.prepare();
        return cluster.transaction(
          [[orders, order.id], email.item, ...wanted.map(([sku]) => [stock, sku] as const)],
          ([, job, ...levels]) => [
            order,
            email.add(order.id, job),
            ...levels.map((level, index) => level! - wanted[index]![1]),
          ],
        );
      },
      count: () => orders.count(),
      countIn: (equals) => orders.count({ index: 'byCountry', equals }),
      addMonths: async () => (await orders.updateMany(withMonth)).updated,
      indexMonths: (equals) =>
        cluster
          .map<Order>('orders', { indexes: { byMonth: 'month' } })
          .count({ index: 'byMonth', equals }),
      backUp: (directory) => cluster.backup(directory),
      orders: () => orders.values(),
      stock: () => stock.entries(),
      countEmails: async () => (await emails.counts()).waiting,
      close: () => cluster.close(),
    };
  };
}

async function* entriesOf(orders: Sequence<Order>): AsyncGenerator<[string, Order]> {
  for await (const order of orders) yield [order.id, order];
}

function valuesOf(page: { readonly items: readonly { readonly value: Order }[] }): Order[] {
  return page.items.map(({ value }) => value);
}
