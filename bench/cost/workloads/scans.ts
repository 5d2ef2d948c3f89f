/**
 * The scan workloads. Each operation reads the 100 orders of one customer, with their keys and
 * their parsed JSON values, in key order. `list` stores a customer's orders together, and `query`
 * finds them through a secondary index.
 */
import type Database from 'better-sqlite3';
import { type Driver, expectEqual, type Workload } from './workload.ts';

interface Order {
  readonly customer: string;
  readonly number: number;
  readonly status: string;
  readonly text: string;
}

const ORDERS_PER_CUSTOMER = 100;
/** Successive operations are this many customers apart, so that they do not read adjacent data. */
const CUSTOMER_STRIDE = 37;

const keyInGroup = ({ number }: Order) => `order ${String(number).padStart(3, '0')}`;
const plainKey = (order: Order) => `${keyInGroup(order)} of ${order.customer}`;

export const list: Workload = {
  sqlite({ db }, { size }) {
    db.exec(`CREATE TABLE orders (
      customer TEXT, key TEXT, value TEXT NOT NULL, PRIMARY KEY (customer, key)
    ) WITHOUT ROWID`);
    return scanSqlite(db, size, keyInGroup);
  },
  async ringlet({ cluster }, { size }) {
    const map = cluster.map<Order>('orders');
    const orders = createOrders(size);
    await map.setMany(orders.map((order) => [[order.customer, keyInGroup(order)], order] as const));
    return scanMap(size, (customer) => map.entries({ group: customer }));
  },
};

export const query: Workload = {
  sqlite({ db }, { size }) {
    db.exec(`
      CREATE TABLE orders (customer TEXT NOT NULL, key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
      CREATE INDEX orders_by_customer ON orders (customer)`);
    return scanSqlite(db, size, plainKey);
  },
  async ringlet({ cluster }, { size }) {
    const map = cluster.map<Order>('orders', { indexes: { byCustomer: 'customer' } });
    await map.setMany(createOrders(size).map((order) => [plainKey(order), order] as const));
    return scanMap(size, (customer) => map.entries({ index: 'byCustomer', equals: customer }));
  },
};

function scanSqlite(
  db: Database.Database,
  customerCount: number,
  keyOf: (order: Order) => string,
): Driver {
  const insert = db.prepare('INSERT INTO orders (customer, key, value) VALUES (?, ?, ?)');
  db.transaction(() => {
    for (const order of createOrders(customerCount)) {
      insert.run(order.customer, keyOf(order), JSON.stringify(order));
    }
  })();
  db.pragma('wal_checkpoint(TRUNCATE)');
  const select = db.prepare<[string], { key: string; value: string }>(
    'SELECT key, value FROM orders WHERE customer = ? ORDER BY key',
  );
  return {
    perform(operation) {
      const customer = customerAt(operation, customerCount);
      const orders: Order[] = select.all(customer).map(({ value }) => JSON.parse(value));
      check(orders, customer);
    },
  };
}

function scanMap(
  customerCount: number,
  entriesOf: (customer: string) => AsyncIterable<readonly [unknown, Order]>,
): Driver {
  return {
    async perform(operation) {
      const customer = customerAt(operation, customerCount);
      const orders: Order[] = [];
      for await (const [, order] of entriesOf(customer)) orders.push(order);
      check(orders, customer);
    },
  };
}

function createOrders(customerCount: number): Order[] {
  return Array.from({ length: customerCount * ORDERS_PER_CUSTOMER }, (_, index) => ({
    customer: `customer ${index % customerCount}`,
    number: Math.floor(index / customerCount),
    status: 'open',
    text: 'x'.repeat(40),
  }));
}

function customerAt(operation: number, customerCount: number): string {
  return `customer ${(operation * CUSTOMER_STRIDE) % customerCount}`;
}

function check(orders: readonly Order[], customer: string): void {
  expectEqual('The number of orders', orders.length, ORDERS_PER_CUSTOMER);
  for (const [position, order] of orders.entries()) {
    expectEqual("An order's customer", order.customer, customer);
    expectEqual("An order's number", order.number, position);
  }
}
