/** The table of orders on a Ringlet map and on plain SQLite. */
import type { Database } from 'better-sqlite3';
import { runInWindow } from '../../lib/core/base/sliding-window.ts';
import type { Cluster } from '../../lib/index.ts';
import { type Order, type OrderEntry, type OrderTable, PAGE_LENGTH } from './orders.ts';

export function ringletTable(cluster: Cluster): OrderTable {
  const map = cluster.map<Order>('orders', {
    indexes: { byCustomer: 'customer', byStatus: ['status', 'created'], byCreated: 'created' },
  });
  const newestFirst = { reverse: true, limit: PAGE_LENGTH };
  return {
    write: (entries) => map.setMany(entries),
    delete: (keys) => Promise.all(keys.map((key) => map.delete(key))),
    async updateAll(change) {
      if (typeof map.updateMany === 'function') await map.updateMany(change);
      // Older checkouts have no bulk update.
      else
        await runInWindow(map.keys(), { countMax: 64 }, (key) =>
          map.update(key, (order) => change(order!)),
        );
    },
    get: (key) => map.get(key),
    getMany: (keys) => map.getMany(keys),
    pageFrom: (gte) => collect(map.values({ gte, limit: PAGE_LENGTH })),
    ofCustomer: (equals) => collect(map.values({ index: 'byCustomer', equals })),
    newestWithStatus: (equals, lte) =>
      collect(map.values({ index: 'byStatus', equals, lte, ...newestFirst })),
    newest: (lte) => collect(map.values({ index: 'byCreated', lte, ...newestFirst })),
    countWithStatus: (equals) => map.count({ index: 'byStatus', equals }),
    count: () => map.count(),
    async sumAll() {
      let total = 0;
      for await (const { created } of map.values()) total += created;
      return total;
    },
  };
}

async function collect(orders: AsyncIterable<Order>): Promise<Order[]> {
  const list: Order[] = [];
  for await (const order of orders) list.push(order);
  return list;
}

export function sqliteTable(database: Database): OrderTable {
  database.pragma('journal_mode = WAL');
  database.exec(`
    CREATE TABLE IF NOT EXISTS orders
      (key TEXT PRIMARY KEY, customer TEXT, status TEXT, created INTEGER, json TEXT);
    CREATE INDEX IF NOT EXISTS by_customer ON orders (customer, key);
    CREATE INDEX IF NOT EXISTS by_status ON orders (status, created, key);
    CREATE INDEX IF NOT EXISTS by_created ON orders (created, key)`);
  const column = (sql: string) => database.prepare<unknown[], string>(sql).pluck();
  const parse = (json: string): Order => JSON.parse(json);
  const where = (condition: string) => {
    const statement = column(`SELECT json FROM orders WHERE ${condition}`);
    return (...values: unknown[]) => statement.all(...values).map(parse);
  };
  const upsert = database.prepare('REPLACE INTO orders VALUES (?, ?, ?, ?, ?)');
  const remove = database.prepare('DELETE FROM orders WHERE key = ?');
  const all = column('SELECT json FROM orders ORDER BY key');
  const count = column('SELECT count(*) FROM orders');
  const countWithStatus = column('SELECT count(*) FROM orders WHERE status = ?');
  const withKey = where('key = ?');
  const newestFirst = `created <= ? ORDER BY created DESC LIMIT ${PAGE_LENGTH}`;
  return {
    write: database.transaction((entries: readonly OrderEntry[]) => {
      for (const [key, order] of entries)
        upsert.run(key, order.customer, order.status, order.created, JSON.stringify(order));
    }),
    delete: (keys) => keys.map((key) => remove.run(key)),
    updateAll(change) {
      database.function('changed', (json: string) => JSON.stringify(change(parse(json))));
      database.exec('UPDATE orders SET json = changed(json)');
    },
    get: (key) => withKey(key)[0],
    getMany: (keys) => keys.map((key) => withKey(key)[0]),
    pageFrom: where(`key >= ? ORDER BY key LIMIT ${PAGE_LENGTH}`),
    ofCustomer: where('customer = ? ORDER BY key'),
    newestWithStatus: where(`status = ? AND ${newestFirst}`),
    newest: where(newestFirst),
    countWithStatus: (status) => countWithStatus.get(status),
    count: () => count.get(),
    sumAll() {
      let total = 0;
      for (const json of all.iterate()) total += parse(json).created;
      return total;
    },
  };
}
