/**
 * The shop on plain SQLite, with an fsync for each commit. Like the cluster, it decodes the orders in
 * JavaScript for the revenue and the migration, and sorts orders of the same date by ID.
 */
import fs from 'node:fs';
import path from 'node:path';
import type Sqlite from 'better-sqlite3';
import {
  centsOf,
  INITIAL_STOCK,
  type OpenShop,
  type Order,
  PAGE_LENGTH,
  parseOrder,
  quantitiesOf,
  type Shop,
  withMonth,
} from './shop.ts';

const SCHEMA = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, customer TEXT, country TEXT, at INT, json TEXT);
  CREATE INDEX IF NOT EXISTS by_customer ON orders (customer, at, id);
  CREATE INDEX IF NOT EXISTS by_country ON orders (country, at);
  CREATE INDEX IF NOT EXISTS by_date ON orders (at, id);
  CREATE TABLE IF NOT EXISTS stock (sku TEXT PRIMARY KEY, level INT);
  CREATE TABLE IF NOT EXISTS emails (id INTEGER PRIMARY KEY, order_id TEXT)`;
const NEWEST = `ORDER BY at DESC, id DESC LIMIT ${PAGE_LENGTH}`;

export async function importSqliteShop(sqliteUrl: string): Promise<OpenShop> {
  const Database: typeof Sqlite = (await import(sqliteUrl)).default;
  return async (directory) => createShop(new Database(prepareFile(directory)).exec(SCHEMA));
}

/** Creates the directory, and returns the path of its database. */
function prepareFile(directory: string): string {
  fs.mkdirSync(directory, { recursive: true });
  return path.join(directory, 'shop.db');
}

function createShop(database: Sqlite.Database): Shop {
  const column = <Value>(sql: string) => database.prepare<unknown[], Value>(sql).pluck();
  const select = (clauses: string) => column<string>(`SELECT json FROM orders ${clauses}`);
  const count = (source: string) => column<number>(`SELECT count(*) FROM ${source}`);
  const byId = select('WHERE id = ?');
  const byCustomer = select(`WHERE customer = ? ${NEWEST}`);
  const before = select(`WHERE at < ? ${NEWEST}`);
  const between = select('WHERE at >= ? AND at < ?');
  const inCountry = count('orders WHERE country = ?');
  const replace = database.prepare('REPLACE INTO orders VALUES (?, ?, ?, ?, ?)');
  const reduceStock = database.prepare('UPDATE stock SET level = level - ? WHERE sku = ?');
  const addEmail = database.prepare('INSERT INTO emails (order_id) VALUES (?)');

  const set = (order: Order) =>
    replace.run(order.id, order.customer ?? null, order.country, +order.at, JSON.stringify(order));
  const checkOut = database.transaction((order: Order) => {
    set(order);
    for (const [sku, quantity] of quantitiesOf(order)) reduceStock.run(quantity, sku);
    addEmail.run(order.id);
  });
  const addMonths = database.transaction(() => {
    const update = database.prepare('UPDATE orders SET json = ? WHERE id = ?');
    const ids = column<string>('SELECT id FROM orders').all();
    for (const id of ids) update.run(JSON.stringify(withMonth(parseOrder(byId.get(id)!))), id);
    return ids.length;
  });

  return {
    async load(orders, skus) {
      const addStock = database.prepare('INSERT INTO stock VALUES (?, ?)');
      database.exec('BEGIN');
      for await (const order of orders) set(order);
      for (const sku of skus) addStock.run(sku, INITIAL_STOCK);
      database.exec('COMMIT');
    },
    get: async (id) => byId.all(id).map(parseOrder)[0],
    set: async (order) => set(order),
    delete: async (id) => database.prepare('DELETE FROM orders WHERE id = ?').run(id),
    newestOf: async (customer) => byCustomer.all(customer).map(parseOrder),
    newestBefore: async (date) => before.all(+date).map(parseOrder),
    revenue: async (start, end) =>
      between.all(+start, +end).reduce((cents, json) => cents + centsOf(parseOrder(json)), 0),
    checkOut: async (order) => checkOut(order),
    count: async () => count('orders').get()!,
    countIn: async (country) => inCountry.get(country)!,
    addMonths: async () => addMonths(),
    async indexMonths(month) {
      database.exec("CREATE INDEX by_month ON orders (json ->> 'month')");
      return count("orders WHERE json ->> 'month' = ?").get(month)!;
    },
    backUp: (directory) => database.backup(prepareFile(directory)),
    *orders() {
      for (const json of select('').iterate()) yield parseOrder(json);
    },
    stock: () => database.prepare<[], [string, number]>('SELECT * FROM stock').raw().all(),
    countEmails: async () => count('emails').get()!,
    close: async () => database.close(),
  };
}
